import { setImmediate } from 'node:timers/promises';
import type { Checks } from '../agent/checks.js';
import { sharingRemarks } from '../agent/health/shared-disks.js';
import type { Decision } from '../agent/history.js';
import { HoldfastError } from '../core/errors.js';
import type { StayingService } from '../core/explain/blocked.js';
import { type Explanation, explain } from '../core/explain/explanation.js';
import { type Preview, previewSteps } from '../core/explain/preview.js';
import { planSpread, type Spread } from '../core/explain/spreading.js';
import { type ManagerInput, placementOf, servicesOf } from '../core/manager/round.js';
import { compareText, typeOf } from '../core/names.js';
import { livesOutside } from '../core/node/heartbeat-disk/exchange.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import { isWitness } from '../core/node/members.js';
import { stallOf } from '../core/node/progress.js';
import { quorumWithout } from '../core/node/risks.js';
import { compileRules } from '../core/placement/compiled-rules.js';
import { whyTooSmall } from '../core/placement/reasons.js';
import type { CompiledRules } from '../core/placement/rules.js';
import type { Obstacle } from '../core/protocol/messages.js';
import { tryOut } from '../core/state/apply/apply.js';
import type { ClusterState, Command, Group, Rule, ServiceRecord } from '../core/state/cluster-state.js';
import { mayRun } from '../core/state/service-states.js';
import { type ClusterOptions, settingsOf } from '../core/state/settings.js';
import type { IncidentBook } from '../incidents/book.js';
import type { Incident } from '../incidents/story.js';
import type { FenceDevices } from '../ports/fence-devices.js';
import type { ChannelReport } from '../ports/notifier.js';
import type { AgentDescription, Finding, ResourceDefinition, ResourceDriver } from '../ports/resource-driver.js';
import type { ResetsReport } from '../resets/report.js';
import { stoppingWith, warningsAfter } from '../status/blocked.js';
import { supplyObstacles } from '../status/health.js';
import { diskReport } from '../status/heartbeat-disk/report.js';
import { cutOffOf, cutOffWarning } from '../status/isolation.js';
import { lossReport } from '../status/losses.js';
import type {
  AgentEvent,
  DiskReport,
  LossReport,
  StatusReport,
  StatusSummary,
  TimingReport,
} from '../status/report.js';
import { planFenceAdd, planFenceRemove, planFenceSet, planFenceValidate } from './changes/fence-devices.js';
import { forcedQuorumPlan, planForcedQuorum } from './changes/forced-quorum.js';
import { planCancel, planConfirmOff, planMaintenance, planMove } from './changes/nodes.js';
import { type ChangeContext, type PlannedChange, planned, ruleInput, saidOnce } from './changes/planned-change.js';
import { planGroup, planGroupRemove, planRule, planRuleRemove, shownGroup, shownRule } from './changes/policies.js';
import { agentNamed, driverOf, planAdd, planRemove, planSet, planStop } from './changes/resources.js';
import { planFinishUpgrade } from './changes/upgrade.js';
import type {
  AgentControl,
  CheckReport,
  CheckRequest,
  Committed,
  DecisionAnswer,
  DecisionFilter,
  ForcedQuorumPlan,
  History,
  ListPreview,
  Mutation,
  Refusal,
  Rehearsal,
  ResourceConfig,
  RuleReport,
  StoredDefinition,
} from './control.js';
import { findDecisions } from './decision-search.js';
import { mendFindings, mendFlaw } from './fixes.js';
import { groupNamed, newSid, ruleNamed, serviceNamed } from './known-names.js';
import { knownNode } from './known-nodes.js';
import { finishRetry, planRetry } from './retry.js';

/** The part of `Agent` that is needed here. */
export interface ControlledAgent {
  readonly node: LocalNode;
  readonly revision: number;
  /** To corosync. */
  readonly connected: boolean;
  readonly checks: Checks;
  readonly fenceDevices: FenceDevices;
  managerInput(): ManagerInput | null;
  request(command: Command, user: string | null): Promise<number>;
  whyTooNew(command: Command): string | null;
  subscribe(listener: (event: AgentEvent) => void): () => void;
  decisions(limit: number): readonly Decision[];
  eventsAfter(number: number): readonly AgentEvent[];
  prepareShutdown(kind: 'reboot' | 'poweroff'): Promise<void>;
}

/** Reports that need more than the agent: the watchdog of this node, and its earlier resets. */
export interface Reports {
  readonly status: () => StatusReport;
  readonly summary: () => StatusSummary;
  readonly timing: () => TimingReport;
  readonly resets: () => ResetsReport;
  /** Resolves with the number of unexpected resets that were new. */
  readonly acknowledgeResets: () => Promise<number>;
  readonly testNotifications: () => Promise<readonly ChannelReport[]>;
  /** Absent: nobody keeps them. */
  readonly incidents?: Pick<IncidentBook, 'tell' | 'changes' | 'acknowledge'>;
}

/**
 * Answers the status socket. A requested change is checked as far as this node can (`planMove` and its like), and then
 * goes into the log.
 */
export class LocalControl implements AgentControl {
  readonly #agent: ControlledAgent;
  readonly #drivers: ReadonlyMap<string, ResourceDriver>;
  readonly #reports: Reports;
  #test: Promise<readonly ChannelReport[]> | null = null;

  constructor(agent: ControlledAgent, drivers: ReadonlyMap<string, ResourceDriver>, reports: Reports) {
    this.#agent = agent;
    this.#drivers = drivers;
    this.#reports = reports;
  }

  get revision(): number {
    return this.#agent.revision;
  }

  get isCurrent(): boolean {
    const { node } = this.#agent;
    return node.cluster !== null && stallOf(node, node.cluster) === null;
  }

  status(): StatusReport {
    return this.#reports.status();
  }

  summary(): StatusSummary {
    return this.#reports.summary();
  }

  timing(): TimingReport {
    return this.#reports.timing();
  }

  disks(): DiskReport {
    return diskReport(this.#agent.node.cluster);
  }

  forcedQuorumPlan(): ForcedQuorumPlan {
    return forcedQuorumPlan(this.#agent.node, this.#cluster, this.#managerInput().nowMs);
  }

  resources(): readonly ResourceConfig[] {
    return Object.values(this.#state.services)
      .sort((a, b) => (a.sid < b.sid ? -1 : 1))
      .map(configOf);
  }

  resource(sid: string): ResourceConfig {
    return configOf(this.#service(sid));
  }

  definition(name: string): StoredDefinition {
    const service = this.#service(name);
    const { sid, nodeId } = service;
    const definition = this.#drivers.get(typeOf(sid))?.definitions?.show(service);
    if (definition === undefined) {
      const text = `the cluster keeps no definition of ${sid}, because only VMs have one: run 'holdfast config ${sid}' for its settings`;
      throw new HoldfastError('HF_ARGUMENT', text);
    }
    return { sid, owner: this.#state.nodes[nodeId ?? 0]?.name ?? null, definition };
  }

  groups(): readonly Group[] {
    return Object.values(this.#state.groups)
      .sort((a, b) => (a.name < b.name ? -1 : 1))
      .map(shownGroup);
  }

  group(name: string): Group {
    return shownGroup(groupNamed(this.#state, name));
  }

  rules(): readonly RuleReport[] {
    const compiled = this.#compiledRules();
    return Object.values(this.#state.rules)
      .sort((a, b) => (a.id < b.id ? -1 : 1))
      .map((rule) => reportOn(rule, compiled));
  }

  rule(id: string): RuleReport {
    return reportOn(ruleNamed(this.#state, id), this.#compiledRules());
  }

  options(): ClusterOptions {
    return this.#state.options;
  }

  explain(sid: string): Explanation {
    const input = this.#managerInput();
    const explanation = explain(input, this.#service(sid));
    const { node } = this.#agent;
    const cutOff = node.cluster && cutOffOf(node, node.cluster, input.nowMs);
    if (cutOff === null) return explanation;
    // The log only tells what was decided before.
    const sentence = cutOffWarning(cutOff).text;
    const first = `${sentence.charAt(0).toUpperCase()}${sentence.slice(1)}.`;
    return { ...explanation, sentences: [first, ...explanation.sentences] };
  }

  loss(node: string): LossReport {
    return lossReport(this.#managerInput(), knownNode(this.#state, node).nodeId);
  }

  spread(interrupts: boolean): Spread {
    this.#refuseIfClosed();
    if (this.#state.disarm !== null) {
      throw new HoldfastError(
        'HF_CONFLICT',
        "nothing can be moved while the cluster is disarmed: run 'holdfast arm' first",
      );
    }
    return planSpread(this.#managerInput(), interrupts);
  }

  async check(request: CheckRequest, user?: string): Promise<CheckReport> {
    const { sid: given, agent: typed = '', parameters = {}, fix = false } = request;
    const { cluster, log } = this.#agent.node;
    const { nodes } = log.committed;
    if (this.#isWitness(cluster?.selfId ?? 0))
      throw new HoldfastError('HF_CONFLICT', 'this node is a witness, and runs no resources: run this on another node');
    const known = this.#managed(given);
    const sid = known?.sid ?? newSid(given, typed);
    const driver = driverOf({ drivers: this.#drivers }, sid);
    const agent = await agentNamed(driver, typed);
    const found = known === undefined ? await driver.find?.(sid) : known;
    const resource = known ?? { sid, agent, parameters, definition: found?.definition ?? '' };
    if (known === undefined) await driver.validate(resource);
    const warnings = await this.#mend(resource, fix, user ?? null);
    // Once it is added, the other nodes report this.
    const located = known === undefined ? await this.#agent.checks.locateDisks(resource).catch(() => null) : null;
    if (located !== null) warnings.push(...sharingRemarks({ sid, unsharedDisks: 'refuse' }, located));
    warnings.push(...((await driver.remarks?.(resource).catch(() => [])) ?? []));
    const self = { node: nodes[cluster?.selfId ?? 0]?.name ?? 'this node', isFresh: true };
    const lacks = this.#lacksOf(cluster?.selfId ?? 0, sid);
    const own = await this.#agent.checks.of(resource).then(
      (findings) => ({ ...self, ...verdictOn([...findings, ...lacks]) }),
      (error: Error) => ({ ...self, canRun: null, findings: [error.message] }),
    );
    const others = Object.values(known === undefined ? {} : nodes).filter(
      ({ nodeId, state }) => nodeId !== cluster?.selfId && state !== 'gone' && !this.#isWitness(nodeId),
    );
    const reports = others.map(({ nodeId, name: node }) => {
      const load = cluster?.peers.get(nodeId)?.load;
      if (load == null) return { node, isFresh: false, canRun: null, findings: ['it is out of reach'] };
      return { node, isFresh: false, ...verdictOn(this.#obstaclesOf(nodeId, sid)) };
    });
    return { sid, warnings, nodes: [own, ...reports].sort((a, b) => compareText(a.node, b.node)) };
  }

  /** Mends a resource on this node if that is wanted. Returns what there is to say about it. */
  async #mend(resource: ResourceDefinition | ServiceRecord, fix: boolean, user: string | null): Promise<string[]> {
    const service = 'state' in resource ? resource : null;
    // The cluster could not store a new definition.
    if (fix && service !== null) this.#refuseIfClosed();
    const wish = { fix, isReal: true };
    const mended = fix ? await mendFindings(await this.#agent.checks.of(resource), wish) : [];
    const driver = driverOf({ drivers: this.#drivers }, resource.sid);
    const { definition, warnings } = await mendFlaw(driver, resource, wish, this.#otherNodeOf(service));
    if (service !== null && definition !== service.definition) {
      const command = { type: 'resource-set', sid: service.sid, changes: { definition }, unset: [] } as const;
      await this.#agent.request(command, user);
    }
    return [...mended, ...warnings];
  }

  /** Returns the name of the node that may run a service, unless that is this one. */
  #otherNodeOf(service: ServiceRecord | null): string | null {
    if (service === null || !mayRun(service.state) || service.nodeId === this.#agent.node.cluster?.selfId) return null;
    return this.#state.nodes[service.nodeId ?? 0]?.name ?? null;
  }

  async agents(): Promise<readonly string[]> {
    const found = await Promise.all([...this.#drivers.values()].map((driver) => driver.agents?.() ?? []));
    return found.flat().sort(compareText);
  }

  async describeAgent(agent: string): Promise<AgentDescription> {
    const driver = this.#drivers.get(typeOf(agent));
    if (driver?.describeAgent !== undefined) return driver.describeAgent(agent);
    throw new HoldfastError('HF_NOT_FOUND', `this node has no resource agent ${agent}: GET /v1/agents lists them`);
  }

  decisions(filter: DecisionFilter): DecisionAnswer {
    const latest = this.#agent.decisions(Number.POSITIVE_INFINITY);
    return findDecisions(latest, this.#reports.incidents?.changes() ?? [], filter, Date.now());
  }

  history(afterNumber: number): History {
    return { agent: this.#agent.node.options.incarnation, events: this.#agent.eventsAfter(afterNumber) };
  }

  resets(): ResetsReport {
    return this.#reports.resets();
  }

  acknowledgeResets(): Promise<number> {
    return this.#reports.acknowledgeResets();
  }

  incidents(sinceMs: number): readonly Incident[] {
    return this.#reports.incidents?.tell(sinceMs) ?? [];
  }

  acknowledgeIncidents(ids: readonly string[] | null, user: string): number {
    const { cluster, log } = this.#agent.node;
    const node = log.committed.nodes[cluster?.selfId ?? 0]?.name ?? 'this node';
    return this.#reports.incidents?.acknowledge(ids, { user, node }) ?? 0;
  }

  testNotifications(): Promise<readonly ChannelReport[]> {
    this.#test ??= this.#reports.testNotifications().finally(() => {
      this.#test = null;
    });
    return this.#test;
  }

  subscribe(listener: (event: AgentEvent) => void): () => void {
    return this.#agent.subscribe(listener);
  }

  previewShutdown(kind: 'reboot' | 'poweroff'): readonly StayingService[] {
    return stoppingWith(this.#managerInput(), this.#agent.node.cluster?.selfId ?? 0, kind);
  }

  prepareShutdown(kind: 'reboot' | 'poweroff'): Promise<void> {
    return this.#agent.prepareShutdown(kind);
  }

  async mutate(mutation: Mutation, user?: string): Promise<Committed> {
    if (mutation.type !== 'force-quorum') this.#refuseIfClosed();
    const { command, then, warnings, ...answer } = await this.#plan(mutation, this.#state, true);
    const staying = command.type === 'node-maintenance' ? warningsAfter(this.#managerInput(), command) : [];
    if (answer.unchanged) return { index: this.#agent.node.log.record.commitIndex, ...answer, warnings };
    const by = user ?? null;
    const first = await this.#agent.request(command, by);
    const index = then === undefined ? first : await finishRetry(this.#agent, answer.subject, then, by);
    return { index, ...answer, warnings: saidOnce([...warnings, ...staying]) };
  }

  async preview(mutation: Mutation): Promise<Preview> {
    if (mutation.type === 'force-quorum') {
      await this.#plan(mutation, this.#state);
      const { risks: warnings } = this.forcedQuorumPlan();
      return { refused: null, before: {}, after: {}, moves: [], unplaced: [], staying: [], warnings };
    }
    this.#refuseIfClosed();
    const { refusals, ...preview } = await this.previewAll([mutation]);
    const [refusal] = refusals;
    if (refusal !== undefined) throw new HoldfastError(refusal.code, refusal.message);
    return preview;
  }

  async previewAll(mutations: readonly Mutation[]): Promise<ListPreview> {
    this.#refuseIfClosed();
    const refusals: Refusal[] = [];
    const warnings: string[] = [];
    const changes: PlannedChange[] = [];
    let state = this.#state;
    for (const [at, mutation] of mutations.entries()) {
      try {
        const change = await this.#plan(mutation, state);
        const { result, after } = tryOut(state, change.command);
        if (!result.ok) throw new HoldfastError(result.code, result.message);
        state = after;
        changes.push(change);
        warnings.push(...change.warnings);
      } catch (error) {
        if (!(error instanceof HoldfastError)) throw error;
        refusals.push({ at, code: error.code, message: error.message });
      }
      // A long list takes a while, and must not delay heartbeats.
      if (mutations.length > 1) await setImmediate();
    }
    const steps = [changes.map(({ command }) => command), changes.flatMap(({ then }) => then ?? [])];
    const preview = await unhurried(previewSteps(this.#managerInput(), steps));
    return { ...preview, warnings: saidOnce([...warnings, ...preview.warnings]), refusals };
  }

  async rehearse(mutations: readonly Mutation[]): Promise<Rehearsal> {
    this.#refuseIfClosed();
    const warnings: string[][] = [];
    let state = this.#state;
    try {
      for (const mutation of mutations) {
        const change = await this.#plan(mutation, state);
        const { result, after } = tryOut(state, change.command);
        if (!result.ok) throw new HoldfastError(result.code, result.message);
        state = after;
        warnings.push(saidOnce(change.warnings));
        // A list of thousands of rules takes a while, and must not delay heartbeats.
        await setImmediate();
      }
      return { warnings, refusal: null };
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      return { warnings, refusal: { code: error.code, message: error.message } };
    }
  }

  /** The manager has them, and compiles them only when something has changed. Without corosync there is no manager. */
  #compiledRules(): CompiledRules {
    return this.#agent.managerInput()?.rules ?? compileRules(ruleInput(this.#state, this.#nodeNames));
  }

  /** Real changes and dry runs are planned here alike, so both are refused with the same error. */
  async #plan(mutation: Mutation, state: ClusterState, isReal = false): Promise<PlannedChange> {
    const change = await this.#planByType(mutation, state, isReal);
    const tooNew = this.#agent.whyTooNew(change.command);
    if (tooNew !== null) throw new HoldfastError('HF_CONFLICT', tooNew);
    return change;
  }

  async #planByType(mutation: Mutation, state: ClusterState, isReal: boolean): Promise<PlannedChange> {
    const context = this.#context(state, isReal);
    switch (mutation.type) {
      case 'add':
        return planAdd(context, mutation);
      case 'set':
        return planSet(context, mutation);
      case 'remove':
        return planRemove(context, mutation);
      case 'stop':
        return planStop(context, mutation);
      case 'move':
        return planMove(context, mutation);
      case 'retry':
        return planRetry(context, mutation);
      case 'cancel':
        return planCancel(context, mutation);
      case 'group-add':
      case 'group-set':
        return planGroup(context, mutation);
      case 'group-remove':
        return planGroupRemove(context, mutation);
      case 'rule-add':
      case 'rule-set':
        return planRule(context, mutation);
      case 'rule-remove':
        return planRuleRemove(context, mutation);
      case 'options':
        return planned('', { type: 'options-set', changes: mutation.changes });
      case 'maintenance':
        return planMaintenance(context, mutation);
      case 'disarm':
        return planned('', { type: 'disarm', mode: mutation.mode });
      case 'arm':
        return planned('', { type: 'arm' });
      case 'upgrade-finish':
        return planFinishUpgrade(this.#cluster, mutation.force);
      case 'force-quorum':
        return planForcedQuorum(this.#agent.node, this.#cluster, mutation.off, this.#managerInput().nowMs);
      case 'confirm-off':
        return planConfirmOff(context, mutation);
      case 'fence-add':
        return planFenceAdd(context, mutation);
      case 'fence-set':
        return planFenceSet(context, mutation);
      case 'fence-remove':
        return planFenceRemove(context, mutation);
      case 'fence-validate':
        return planFenceValidate(context, mutation);
    }
  }

  /** @throws HF_NO_QUORUM if the cluster takes no changes now. A preview would then show what cannot happen. */
  #refuseIfClosed(): void {
    const { node } = this.#agent;
    if (node.cluster === null) throw clusterUnknown();
    const stall = stallOf(node, node.cluster);
    if (stall !== null) throw new HoldfastError('HF_NO_QUORUM', `nothing was changed: ${stall.text}`);
  }

  #managed(sid: string): ServiceRecord | undefined {
    try {
      return serviceNamed(this.#state, sid);
    } catch (error) {
      if (error instanceof HoldfastError && error.code === 'HF_NOT_FOUND') return undefined;
      throw error;
    }
  }

  /** Without corosync, this node knows only its stored state, which may lack a resource that exists. */
  #service(sid: string): ServiceRecord {
    try {
      return serviceNamed(this.#state, sid);
    } catch (error) {
      throw this.#agent.node.cluster === null ? clusterUnknown() : error;
    }
  }

  #managerInput(): ManagerInput {
    const input = this.#agent.managerInput();
    if (input === null) throw clusterUnknown();
    return input;
  }

  get #cluster(): ClusterPart {
    const { cluster } = this.#agent.node;
    if (cluster === null) throw clusterUnknown();
    return cluster;
  }

  #isWitness(nodeId: number): boolean {
    const { cluster } = this.#agent.node;
    return cluster !== null && isWitness(cluster, nodeId);
  }

  get #state(): ClusterState {
    return this.#agent.node.log.committed;
  }

  get #nodeNames(): readonly string[] {
    const voters = this.#agent.node.cluster?.electorate.nodes ?? [];
    return voters.map(({ name }) => name);
  }

  /** Returns all that a node has reported against running the resource. */
  #obstaclesOf(nodeId: number, sid: string): Obstacle[] {
    const checked = this.#agent.node.cluster?.peers.get(nodeId)?.load?.obstacles ?? [];
    return [...checked.filter((each) => each.sid === sid), ...this.#lacksOf(nodeId, sid)];
  }

  #lacksOf(nodeId: number, sid: string): Obstacle[] {
    return supplyObstacles(this.#agent.managerInput()?.loads ?? new Map(), nodeId, sid);
  }

  #context(state: ClusterState, isReal: boolean): ChangeContext {
    const { cluster } = this.#agent.node;
    const peers = cluster?.peers;
    return {
      state,
      nodeNames: this.#nodeNames,
      drivers: this.#drivers,
      lrmOf: (nodeId) => peers?.get(nodeId)?.heartbeat?.lrm ?? null,
      obstaclesOf: (nodeId, sid) => this.#obstaclesOf(nodeId, sid),
      whyTooSmall: (nodeId, sid) => {
        const input = this.#agent.managerInput();
        const context = input && placementOf(input, servicesOf(input));
        const node = context?.node(nodeId);
        return context && node ? whyTooSmall(context, sid, node) : null;
      },
      livesOutside: (nodeId) => cluster !== null && livesOutside(cluster, nodeId, this.#managerInput().nowMs),
      fenceDevices: this.#agent.fenceDevices,
      quorumWithout: (nodeId) => cluster && quorumWithout(this.#agent.node, cluster, nodeId),
      selfId: cluster?.selfId ?? null,
      isWitness: (nodeId) => this.#isWitness(nodeId),
      checks: this.#agent.checks,
      isReal,
    };
  }
}

/** Does long work in parts, so that it does not delay heartbeats. */
async function unhurried<Result>(work: Generator<undefined, Result>): Promise<Result> {
  for (let part = work.next(); ; part = work.next()) {
    if (part.done) return part.value;
    await setImmediate();
  }
}

function verdictOn(findings: readonly Pick<Finding, 'text' | 'prevents'>[]) {
  return { canRun: !findings.some(({ prevents }) => prevents), findings: findings.map(({ text }) => text) };
}

function reportOn(rule: Rule, { dropped, warnings }: CompiledRules): RuleReport {
  return {
    rule: shownRule(rule),
    dropped: dropped.find((note) => note.ruleId === rule.id)?.reason ?? null,
    warnings: warnings.filter((note) => note.ruleId === rule.id).map((note) => note.reason),
  };
}

function configOf(service: ServiceRecord): ResourceConfig {
  const { sid, agent, parameters, requested: state } = service;
  return { sid, agent, parameters, state, ...settingsOf(service) };
}

function clusterUnknown(): HoldfastError {
  const text = "corosync does not answer, so nothing is known of the cluster: check 'corosync-quorumtool -s'";
  return new HoldfastError('HF_NO_QUORUM', text);
}
