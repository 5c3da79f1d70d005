/** `holdfast check`: checks which nodes can run a resource, and fixes its findings on this node on request. */

import { sharingRemarks } from '../agent/data/record.js';
import { HoldfastError } from '../core/errors.js';
import { isExpectedToFail } from '../core/explain/obstacles.js';
import { isUsable } from '../core/fencing/watchdog-control.js';
import { compareText, typeOf } from '../core/names.js';
import { nameOfChoice } from '../core/placement/rules.js';
import { textsOf } from '../core/problem.js';
import type { Obstacle } from '../core/protocol/messages.js';
import type { ClusterState, ServiceRecord } from '../core/state/cluster-state.js';
import { hashOf } from '../core/state/digest.js';
import { mayRun } from '../core/state/service-states.js';
import { newestDefinitionOn, unstoredProblem } from '../core/state/unstored.js';
import { isAboutLeaving, obstacleFieldsOf } from '../ports/finding.js';
import type { ResourceDefinition, ResourceDriver } from '../ports/resource-driver.js';
import type { Protection } from '../ports/watchdog.js';
import { brokenLinkWarnings } from '../status/migration-network.js';
import { type HostAccess, noHosts } from './changes/planned-change.js';
import { conflictsOn } from './conflicts.js';
import { type InspectedAgent, isWitnessNode, lacksOf, obstaclesOf, refuseIfClosed } from './controlled-agent.js';
import { agentNamed, driverOf } from './drivers.js';
import { fixFindings, fixFlaw } from './fixes.js';
import { newSid, serviceNamed } from './known-names.js';
import { testMigrationLinks } from './migration-links.js';

/** The resource to check. Those that are already managed need only their sid. */
export interface CheckRequest {
  readonly sid: string;
  readonly agent?: string;
  readonly parameters?: Readonly<Record<string, string>>;
  /** Fix what can be fixed on this node. */
  readonly fix?: boolean;
}

export interface CheckReport {
  readonly sid: string;
  /** Sentences about what was fixed, and about what else may harm the resource although it can run. */
  readonly warnings: readonly string[];
  /** All nodes, by name; only this one if the resource is not managed yet. */
  readonly nodes: readonly {
    readonly node: string;
    /** Null if that cannot be determined now. */
    readonly canRun: boolean | null;
    /** The findings, each with its remedy, as clauses. */
    readonly findings: readonly string[];
    /** The check has just run. Otherwise the findings are those that the node has reported last. */
    readonly isFresh: boolean;
  }[];
}

/** A definition that the check has fixed, for the agent to store. */
export interface Redefinition {
  readonly before: string;
  readonly after: string;
}

export async function checkResource(
  agent: InspectedAgent,
  drivers: ReadonlyMap<string, ResourceDriver>,
  request: CheckRequest,
  hosts: HostAccess = noHosts,
): Promise<{ readonly report: CheckReport; readonly fixed: Redefinition | null }> {
  const { sid: given, agent: typed = '', parameters = {}, fix = false } = request;
  const { cluster, log } = agent.node;
  const { nodes } = log.committed;
  if (isWitnessNode(agent, cluster?.selfId ?? 0))
    throw new HoldfastError('HF_CONFLICT', 'this node is a witness, and runs no resources: run this on another node');
  const known = managed(log.committed, given);
  const sid = known?.sid ?? newSid(given, typed);
  const driver = driverOf({ drivers }, sid);
  const agentName = await agentNamed(driver, typed);
  const found = known === undefined ? await driver.vms?.find(sid) : known;
  const resource = known ?? { sid, agent: agentName, parameters, definition: found?.definition ?? '' };
  if (known === undefined) await driver.validate(resource);
  const { warnings, fixed } = await fixResource(agent, driver, resource, fix);
  // Once it is added, the other nodes report this.
  const located = known === undefined ? await agent.checks.locateDisks(resource).catch(() => null) : null;
  if (located !== null) warnings.push(...sharingRemarks({ sid, unsharedDisks: 'refuse' }, located));
  warnings.push(...((await driver.remarks?.(resource).catch(() => [])) ?? []));
  const self = { node: nodes[cluster?.selfId ?? 0]?.name ?? 'this node', isFresh: true };
  const lacks = lacksOf(agent, cluster?.selfId ?? 0, sid);
  const refusals = ownRefusals(agent);
  const unstored = known?.unstored && unstoredProblem(log.committed, sid, known.unstored);
  if (unstored !== undefined) warnings.push(unstored.text);
  const sourceIds = typeOf(sid) === 'vm' ? [known?.nodeId ?? cluster?.selfId ?? 0] : [];
  warnings.push(...(await testMigrationLinks(agent, hosts, sourceIds)));
  // The agent's copy in a worker has been replaced by now.
  if (agent.node.cluster !== null) warnings.push(...textsOf(brokenLinkWarnings(agent.node.cluster, sourceIds)));
  const conflicts = await conflictsOn(agent, driver, known ?? resource, located);
  const forbidding = (nodeId: number): Objection[] => [
    ...conflicts.flatMap(({ text, nodeId: allowedId }) => (allowedId === nodeId ? [] : { text, prevents: true })),
    ...ruleRefusals(agent, sid, nodeId),
    ...((newestDefinitionOn(known) ?? nodeId) === nodeId
      ? []
      : [{ text: 'it lacks the newest definition', prevents: true }]),
  ];
  const replies = known === undefined ? [] : await checkOnAllHosts(agent, hosts, sid);
  const own = await agent.checks.of(agent.node.log.committed.services[sid] ?? resource).then(
    (findings) => {
      warnings.push(...textsOf(findings.filter(isAboutLeaving)));
      const obstacles = findings
        .filter((each) => !isAboutLeaving(each))
        .map((each) => ({ text: each.text, ...obstacleFieldsOf(each) }));
      return { ...self, ...verdictOn([...refusals, ...forbidding(cluster?.selfId ?? 0), ...obstacles, ...lacks]) };
    },
    (error: Error) => ({
      ...self,
      canRun: refusals.length > 0 ? false : null,
      findings: [...refusals.map(({ text }) => text), error.message],
    }),
  );
  const others = Object.values(known === undefined ? {} : nodes).filter(
    ({ nodeId, state }) => nodeId !== cluster?.selfId && state !== 'gone' && !isWitnessNode(agent, nodeId),
  );
  const reports = others.map(({ nodeId, name: node }) => {
    const load = agent.node.cluster?.peers.get(nodeId)?.load;
    if (load == null) return { node, isFresh: false, canRun: null, findings: ['it is unreachable'] };
    const objections = [...reportedRefusals(agent, nodeId), ...forbidding(nodeId), ...obstaclesOf(agent, nodeId, sid)];
    const { canRun, findings } = verdictOn(objections);
    const reply = replies.find((each) => each.node === node);
    const { problem = unanswered } = reply?.sightings?.find(({ about }) => about === sid) ?? {};
    if (reply === undefined || problem === null || !canRun)
      return { node, isFresh: problem === null, canRun, findings };
    // A node reports only obstacles, so having none does not show that it has checked the resource.
    return { node, isFresh: false, canRun: null, findings: [...findings, problem] };
  });
  return { report: { sid, warnings, nodes: [own, ...reports].sort((a, b) => compareText(a.node, b.node)) }, fixed };
}

/** Its node observes it for the check. If that shows anything new, the others have to compare themselves again. */
async function checkOnAllHosts(agent: InspectedAgent, hosts: HostAccess, sid: string) {
  const footprint = () => hashOf(agent.node.log.committed.services[sid]?.footprint);
  const ask = async () => {
    const replies = await hosts.askHosts({ kind: 'precheck', resources: [], checked: sid });
    agent.refresh?.();
    return replies;
  };
  const [before, replies] = [footprint(), await ask()];
  return footprint() === before ? replies : ask();
}

const unanswered = 'its agent has not answered, or is too old to check it on request';

type Objection = Pick<Obstacle, 'text' | 'prevents' | 'concerns'>;

/** Returns the restricted group or strict rule that keeps the resource off the node. */
function ruleRefusals(agent: InspectedAgent, sid: string, nodeId: number): Objection[] {
  const input = agent.managerInput();
  const choice = input?.rules.sets.get(sid)?.choice;
  if (choice == null || choice.classes.flat().includes(input?.state.nodes[nodeId]?.name ?? '')) return [];
  return [{ text: `${nameOfChoice(choice)} does not allow this node`, prevents: true }];
}

/** Returns why this node runs no resources at all. It knows more about that than its heartbeat says. */
function ownRefusals(agent: InspectedAgent): Objection[] {
  const { cluster, options } = agent.node;
  if (options.isObserving) return [];
  const failure = cluster === null || isUsable(cluster.watchdog) ? null : cluster.watchdog.detail;
  const cause = failure ?? cluster?.refusal ?? options.refusal;
  if (cause === null) return reportedRefusals(agent, cluster?.selfId ?? 0);
  return [{ text: `this node gets no new resources: ${cause}`, prevents: true }];
}

/** Returns why a node runs no resources at all, according to its heartbeat. */
function reportedRefusals({ node }: InspectedAgent, nodeId: number): Objection[] {
  const heartbeat = node.cluster?.peers.get(nodeId)?.heartbeat;
  if (heartbeat == null || heartbeat.lrm.canRun) return [];
  const is = (protection: Protection) => heartbeat.protection === protection;
  const because = (cause: string) => [{ text: `${cause}: 'holdfast status' there says what to do`, prevents: true }];
  if (is('UNPROTECTED (no watchdog)')) return because('the node has no usable watchdog');
  // Before a take-over and in a disarmed cluster, no node accepts resources. The question is then which ones will.
  if (is('not needed (observing)') || heartbeat.lrm.mode === 'disarm') return [];
  const unvalidated = is('UNPROTECTED (unvalidated)') ? ', and its watchdog is not validated' : '';
  return because(`the node gets no new resources${unvalidated}`);
}

/** Fixes a resource on this node if that is requested. */
async function fixResource(
  agent: InspectedAgent,
  driver: ResourceDriver,
  resource: ResourceDefinition | ServiceRecord,
  fix: boolean,
): Promise<{ readonly warnings: string[]; readonly fixed: Redefinition | null }> {
  const service = 'state' in resource ? resource : null;
  // The cluster would be unable to store a new definition.
  if (fix && service !== null) refuseIfClosed(agent);
  const wish = { fix, isReal: true };
  const fixed = fix ? await fixFindings(await agent.checks.of(resource), wish) : [];
  const { definition, warnings } = await fixFlaw(driver, resource, wish, otherNodeOf(agent, service));
  const isRedefined = service !== null && definition !== service.definition;
  return {
    warnings: [...fixed, ...warnings],
    fixed: isRedefined ? { before: service.definition, after: definition } : null,
  };
}

/** Returns the name of the node that may run a resource, unless that is this one. */
function otherNodeOf(agent: InspectedAgent, service: ServiceRecord | null): string | null {
  if (service === null || !mayRun(service.state) || service.nodeId === agent.node.cluster?.selfId) return null;
  return agent.node.log.committed.nodes[service.nodeId ?? 0]?.name ?? null;
}

function managed(state: ClusterState, sid: string): ServiceRecord | undefined {
  try {
    return serviceNamed(state, sid);
  } catch (error) {
    if (error instanceof HoldfastError && error.code === 'HF_NOT_FOUND') return undefined;
    throw error;
  }
}

function verdictOn(findings: readonly Objection[]) {
  return { canRun: !findings.some(isExpectedToFail), findings: findings.map(({ text }) => text) };
}
