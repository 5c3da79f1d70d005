/**
 * Checks who gets memory first: no resource is started in the room that one of a higher priority needs, if that one is ready to
 * start too and fits nowhere else. A requirement has the priority of the dependants that wait for it.
 */

import type { Entry } from '../../../core/protocol/messages.js';
import type { ClusterState, ServiceRecord } from '../../../core/state/cluster-state.js';
import type { World } from '../../world/world.js';
import type { Conditions } from '../conditions.js';
import { couldTake, fitsInMemory, isManagedToRun, matesOf, predecessorsOf, requirementsOf } from '../eligibility.js';
import type { Pleas } from '../excuses.js';
import type { Verdict } from '../verdict.js';
import { isAt, type RulesInForce } from './placement.js';

/** A node that has been in order for this long has reported its memory, and has checked its storage. */
const knownMs = 25_000;

/** The claim of a waiting resource on the memory of a node. */
interface Claim {
  readonly sid: string;
  readonly nodeId: number;
}

export class MemoryOrderChecker {
  readonly #world: World;
  readonly #conditions: Conditions;
  readonly #verdict: Verdict;
  readonly #failedMs: ReadonlyMap<string, number>;
  /**
   * By waiting resource, the claims that have gone before it ever since its record last changed. The manager has seen them,
   * however long its decision takes to be committed.
   */
  readonly #ahead = new Map<string, { readonly uid: number; readonly claims: readonly Claim[] }>();

  /** @param failedMs when an operation on each resource last went wrong */
  constructor(world: World, conditions: Conditions, verdict: Verdict, failedMs: ReadonlyMap<string, number>) {
    this.#world = world;
    this.#conditions = conditions;
    this.#verdict = verdict;
    this.#failedMs = failedMs;
  }

  noteCommit({ command }: Entry, rules: RulesInForce, pleasOf: (sid: string) => Pleas): void {
    const { state } = this.#world;
    const started = command.type === 'service-state' && command.state === 'started' && state.services[command.sid];
    if (started) this.#check(started, rules, pleasOf(started.sid));
    const waiting = Object.values(state.services).filter(isWaiting);
    for (const sid of this.#ahead.keys()) if (!waiting.some((each) => each.sid === sid)) this.#ahead.delete(sid);
    for (const service of waiting.filter(({ memoryMiB }) => memoryMiB > 0)) {
      const { sid, uid } = service;
      const known = this.#ahead.get(sid);
      const all = waiting.flatMap((other) => this.#claimsOf(other, service, rules));
      if (all.length > 0) this.#verdict.exercised.add('memory-out-of-order');
      const hasLasted = (claim: Claim): boolean =>
        known?.uid !== uid || known.claims.some((each) => each.sid === claim.sid && each.nodeId === claim.nodeId);
      this.#ahead.set(sid, { uid, claims: all.filter(hasLasted) });
    }
  }

  #check({ sid, nodeId }: ServiceRecord, rules: RulesInForce, pleas: Pleas): void {
    const world = this.#world;
    // What was found running has not been placed.
    if (world.where(sid).length > 0) return;
    for (const claim of this.#ahead.get(sid)?.claims ?? []) {
      const hasRoom = this.#nodeIdsInOrder().some((id) => couldTake(world.state, rules, claim.sid, id));
      if (claim.nodeId !== nodeId || hasRoom || !this.#nodeIdsInOrder().includes(nodeId)) continue;
      const text = `${sid} gets the memory on node ${nodeId} that ${claim.sid} waits for with a higher priority`;
      this.#verdict.alarm('memory-out-of-order', text, pleas);
    }
  }

  /** Returns the nodes on which `first` has to get memory before `second` does. */
  #claimsOf(first: ServiceRecord, second: ServiceRecord, rules: RulesInForce): Claim[] {
    const { state, supplies } = this.#world;
    const { sid } = first;
    if (first.memoryMiB === 0 || state.options.overcommit) return [];
    // The manager may know of a dependant that the log does not show as waiting yet.
    const atMost = (service: ServiceRecord): number => priorityOf(state, service, () => true);
    const priority = priorityOf(state, first, (each) => isWaiting(each) && isManagedToRun(state, each));
    const set = [second.sid, ...matesOf(second.sid, rules)].flatMap((each) => state.services[each] ?? []);
    if (set.some((each) => atMost(each) >= priority) || !this.#isReady(first, rules)) return [];
    const all = Object.values(state.services);
    const goesFirst = (each: ServiceRecord): boolean =>
      each.requested === 'started' && each.state !== 'started' && atMost(each) >= priority;
    const fits = (nodeId: number): boolean =>
      fitsInMemory(
        state,
        all.filter((each) => isAt(each, nodeId) || this.#world.node(nodeId).running.has(each.sid) || goesFirst(each)),
      );
    return this.#nodeIdsInOrder()
      .filter((id) => couldTake(state, rules, sid, id) && fits(id) && supplies.healthyForMs(sid, id) >= knownMs)
      .map((nodeId) => ({ sid, nodeId }));
  }

  /** True if it waits for nothing but its probes and a node, and nothing has gone wrong with it. */
  #isReady(service: ServiceRecord, rules: RulesInForce): boolean {
    const { state, resources } = this.#world;
    const { sid, requires, after } = service;
    const isTroubled = this.#failedMs.has(sid) || resources.hasFault(sid) || service.failedNodeIds.length > 0;
    const mayRunUnmanaged = service.state === 'request_start' && service.bootId !== null;
    const others = [...requires, ...after, ...matesOf(sid, rules), ...predecessorsOf(state, service)];
    return isManagedToRun(state, service) && others.length === 0 && !isTroubled && !mayRunUnmanaged;
  }

  /** Returns the nodes that take resources; none while some node is neither off nor in order, because its probe may be awaited. */
  #nodeIdsInOrder(): number[] {
    const { nodes, state } = this.#world;
    const [group = []] = this.#conditions.healthyQuorums(knownMs);
    if (nodes.some(({ nodeId, agent }) => agent !== null && !group.includes(nodeId))) return [];
    return group.filter((nodeId) => state.nodes[nodeId]?.state === 'online' && !state.nodes[nodeId].maintenance);
  }
}

function isWaiting({ state }: ServiceRecord): boolean {
  return state === 'request_start' || state === 'request_start_balance' || state === 'recovery';
}

function priorityOf(
  state: ClusterState,
  service: ServiceRecord,
  counts: (dependant: ServiceRecord) => boolean,
): number {
  const dependants = Object.values(state.services).filter(
    (each) => counts(each) && requirementsOf(state, each).includes(service),
  );
  return Math.max(service.priority, ...dependants.map(({ priority }) => priority));
}
