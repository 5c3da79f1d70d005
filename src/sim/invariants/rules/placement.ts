/**
 * Checks that resources are placed as the strict rules demand. It reads the rules as the user wrote them. Two things
 * come from the code under test: which rules are not in force because they contradict each other, and in which states a
 * resource may run or is waiting for a node.
 */

import { compileRules } from '../../../core/placement/compiled-rules.js';
import type { Entry } from '../../../core/protocol/messages.js';
import type {
  ClusterState,
  Command,
  NodeAffinityRule,
  Rule,
  ServiceRecord,
} from '../../../core/state/cluster-state.js';
import { currentIdsOf } from '../../../core/state/drbd.js';
import { mayRun, seeksNode } from '../../../core/state/service-states.js';
import { newestDefinitionOn } from '../../../core/state/unstored.js';
import type { World } from '../../world/world.js';
import { hasOtherWriter } from './claims.js';
import { lacksData } from './data.js';

export interface RulesInForce {
  /** For each resource, the node names that each of its strict node-affinity rules allows. */
  readonly allowed: ReadonlyMap<string, readonly ReadonlySet<string>[]>;
  readonly apart: readonly Rule[];
  readonly together: readonly Rule[];
  readonly nodeRules: readonly NodeAffinityRule[];
  /** Nothing is placed on these nodes: witnesses, and those that a forced quorum has left without a vote. */
  readonly idleIds: readonly number[];
  /** True if the resource cannot start on the node, whatever the rules say. */
  readonly isUnfit: (sid: string, nodeId: number) => boolean;
}

export function rulesInForce(
  state: ClusterState,
  world?: Pick<World, 'witnessIds' | 'resources' | 'drbd'>,
): RulesInForce {
  const services = Object.values(state.services);
  const nodeNames = Object.values(state.nodes).map(({ name }) => name);
  const rules = Object.values(state.rules);
  const input = { rules, groups: Object.values(state.groups), services, nodeNames };
  const dropped = new Set(compileRules(input).dropped.map(({ ruleId }) => ruleId));
  const inForce = [...rules, ...groupRules(state), ...stackRules(services)].filter(
    ({ id, disabled }) => !disabled && !dropped.has(id),
  );
  const nodeRules = inForce.filter((rule) => rule.type === 'node-affinity');
  const allowed = new Map<string, ReadonlySet<string>[]>();
  for (const rule of nodeRules) {
    if (!rule.strict) continue;
    const names = allowedBy(rule, nodeNames);
    for (const sid of rule.resources) allowed.set(sid, [...(allowed.get(sid) ?? []), names]);
  }
  const voteless = state.electorate?.isForced ? state.electorate.nodes.filter(({ votes }) => votes === 0) : [];
  return {
    isUnfit: (sid, nodeId) =>
      world?.resources.isUnfit(sid, nodeId) === true ||
      lacksReplica(state, world?.drbd, sid, nodeId) ||
      hasOtherWriter(state, world?.resources.san, sid, nodeId) ||
      lacksData(state, world?.resources.disks, sid, nodeId) ||
      (newestDefinitionOn(state.services[sid]) ?? nodeId) !== nodeId ||
      (world?.resources.blockingId(sid) ?? nodeId) !== nodeId,
    idleIds: [...(world?.witnessIds ?? []), ...voteless.map(({ nodeId }) => nodeId)],
    allowed,
    nodeRules,
    apart: inForce.filter((rule) => rule.type === 'resource-affinity' && rule.affinity === 'negative'),
    together: inForce.filter((rule) => rule.type === 'resource-affinity' && rule.affinity === 'positive'),
  };
}

/** The liveness check demands that the record lists both nodes again in the end. */
function lacksReplica(state: ClusterState, drbd: World['drbd'] | undefined, sid: string, nodeId: number): boolean {
  const service = state.services[sid];
  if (sid !== drbd?.sid || service === undefined) return false;
  return !drbd.isUpToDate(nodeId) || !currentIdsOf(state, service).includes(nodeId);
}

function allowedBy(rule: NodeAffinityRule, nodeNames: readonly string[]): ReadonlySet<string> {
  const listed = new Set(rule.nodes.map(({ name }) => name));
  return rule.affinity === 'positive' ? listed : new Set(nodeNames.filter((name) => !listed.has(name)));
}

/** A group counts as a rule for those of its members that no node-affinity rule names. */
function groupRules(state: ClusterState): NodeAffinityRule[] {
  const named = Object.values(state.rules).filter((rule) => rule.type === 'node-affinity' && !rule.disabled);
  const explicit = new Set(named.flatMap(({ resources }) => resources));
  return Object.values(state.groups).map((group) => ({
    id: `ha-group-${group.name}`,
    type: 'node-affinity',
    resources: Object.values(state.services).flatMap((service) =>
      service.group === group.name && !explicit.has(service.sid) ? [service.sid] : [],
    ),
    nodes: group.nodes,
    strict: group.restricted,
    affinity: 'positive',
    disabled: false,
    comment: '',
  }));
}

function stackRules(services: readonly ServiceRecord[]): Rule[] {
  return [...new Set(services.flatMap(({ stack }) => stack || []))].map((name) => ({
    id: `stack:${name}`,
    type: 'resource-affinity',
    resources: services.flatMap(({ sid, stack }) => (stack === name ? sid : [])),
    affinity: 'positive',
    disabled: false,
    comment: '',
  }));
}

/** Returns the strict rule that keeps the resource off that node now; null: none does. */
export function breachAt(state: ClusterState, rules: RulesInForce, sid: string, nodeId: number): string | null {
  const name = state.nodes[nodeId]?.name ?? '';
  if (rules.allowed.get(sid)?.some((names) => !names.has(name)) === true) {
    return `a strict rule does not allow ${sid} on ${name}`;
  }
  for (const rule of rules.apart) {
    if (!rule.resources.includes(sid)) continue;
    const other = rule.resources.find((each) => each !== sid && isAt(state.services[each], nodeId));
    if (other !== undefined) return `rule ${rule.id} keeps ${sid} apart from ${other}, which is on ${name}`;
  }
  return null;
}

/** True if the resource may run on that node, or is moving there. */
export function isAt(service: ServiceRecord | undefined, nodeId: number): boolean {
  if (service === undefined) return false;
  const comes = service.state === 'migrate' || service.state === 'relocate';
  return (mayRun(service.state) && service.nodeId === nodeId) || (comes && service.targetId === nodeId);
}

/**
 * Checks placements when they are committed. A resource that stays where it is, comes back there or is found running
 * there is not placed. So a change of the rules only matters for resources that are placed after it.
 */
export class PlacementChecker {
  readonly #violate: (text: string, sid: string) => void;
  readonly #wasFoundOn: (sid: string, nodeId: number) => boolean;
  readonly #before = new Map<string, ServiceRecord>();
  #rules: RulesInForce | null = null;
  #rulesOf = '';

  /** @param wasFoundOn returns true if the resource truly runs on that node, or did a moment ago */
  constructor(violate: (text: string, sid: string) => void, wasFoundOn: (sid: string, nodeId: number) => boolean) {
    this.#violate = violate;
    this.#wasFoundOn = wasFoundOn;
  }

  /** @param state the true state after this entry */
  committed({ command, index }: Entry, state: ClusterState): void {
    if (command.type === 'service-state') this.#check(command, index, state);
    if (command.type === 'batch') for (const each of Object.values(state.services)) this.#before.set(each.sid, each);
    if (!('sid' in command)) return;
    const service = state.services[command.sid];
    if (service === undefined) this.#before.delete(command.sid);
    else this.#before.set(command.sid, service);
  }

  #check(command: Command & { type: 'service-state' }, index: number, state: ClusterState): void {
    const service = state.services[command.sid];
    const before = this.#before.get(command.sid);
    if (service?.uid !== index || before === undefined) return;
    const nodeId = newPlace(before, service);
    if (nodeId === null || this.#wasFoundOn(service.sid, nodeId)) return;
    const breach = breachAt(state, this.#current(state), service.sid, nodeId);
    if (breach !== null) this.#violate(`entry ${index} breaks a rule: ${breach}`, service.sid);
  }

  #current(state: ClusterState): RulesInForce {
    const key = `${state.configurationIndex} ${Object.keys(state.nodes).join(' ')}`;
    if (this.#rules === null || this.#rulesOf !== key) this.#rules = rulesInForce(state);
    this.#rulesOf = key;
    return this.#rules;
  }
}

/** Returns the node to which a change of state sends the resource; null if it is no placement. */
export function newPlace(before: ServiceRecord, { state, nodeId, targetId }: ServiceRecord): number | null {
  if (state === 'migrate' || state === 'relocate') return targetId;
  return state === 'started' && (seeksNode(before.state) || before.state === 'stopped') ? nodeId : null;
}
