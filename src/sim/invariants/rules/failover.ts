/**
 * The promise of failover: once a healthy quorum has existed for the promised time, every resource that it could run is
 * running. ../failover/excuses.ts has the exceptions.
 */

import type { ServiceRecord } from '../../../core/state/cluster-state.js';
import type { Fault } from '../../faults.js';
import type { SimNode } from '../../world/node.js';
import type { World } from '../../world/world.js';
import { type Conditions, type Group, nodesHitBy } from '../conditions.js';
import { freeNodes, isManagedToRun, membersOf, requirementsOf } from '../eligibility.js';
import { excuseIn } from '../excuses.js';
import { failoverExcuses } from '../failover/excuses.js';
import type { OutageHistory } from '../failover/history.js';
import { Outage } from '../failover/outage.js';
import { failoverMs, probeWaitMs, startMs } from '../promises.js';
import type { Verdict } from '../verdict.js';

export class FailoverChecker {
  readonly #world: World;
  readonly #conditions: Conditions;
  readonly #history: OutageHistory;
  readonly #verdict: Verdict;
  /** The resources that a quorum could run, and that run on no node that this quorum can hear. */
  readonly #outages = new Map<string, Outage>();
  readonly #shuttingDownIds = new Set<number>();

  constructor(world: World, conditions: Conditions, history: OutageHistory, verdict: Verdict) {
    this.#world = world;
    this.#conditions = conditions;
    this.#history = history;
    this.#verdict = verdict;
  }

  /** A new fault on the node of a resource begins a new failover. */
  noteFault(fault: Fault): void {
    if (fault.kind === 'vanish') this.#history.vanished.add(fault.sid);
    this.#restartOn(nodesHitBy(fault));
  }

  /** So does the end of a shutdown, which may come long after its request. */
  #noteShutdowns(): void {
    for (const { nodeId, up, agent } of this.#world.nodes) {
      if (agent?.stopRequest) this.#shuttingDownIds.add(nodeId);
      else if (agent !== null) this.#shuttingDownIds.delete(nodeId);
      else if (!up && this.#shuttingDownIds.delete(nodeId)) this.#restartOn([nodeId]);
    }
  }

  #restartOn(nodeIds: readonly number[]): void {
    for (const { sid, nodeId, targetId } of Object.values(this.#world.state.services))
      if (nodeIds.some((id) => id === nodeId || id === targetId)) this.#outages.get(sid)?.restart();
  }

  /** Call this after each sample of the history. */
  check(): void {
    const { state } = this.#world;
    const { group, ringless } = this.#history;
    this.#noteShutdowns();
    for (const service of Object.values(state.services)) {
      const { sid } = service;
      if (ringless !== undefined) {
        if (this.#history.isServed(sid, ringless)) this.#outages.get(sid)?.restart();
      } else if (group !== undefined && this.#isDown(service, group) && this.#targetFor(service, group))
        this.#holdToPromise(service, group);
      else this.#outages.delete(sid);
    }
    for (const sid of this.#outages.keys()) if (state.services[sid] === undefined) this.#outages.delete(sid);
  }

  #holdToPromise(service: ServiceRecord, group: Group): void {
    const [world, conditions, history] = [this.#world, this.#conditions, this.#history];
    const { sid, nodeId, targetId, state, reason } = service;
    const outage = this.#outages.get(sid) ?? new Outage(failoverExcuses, world);
    this.#outages.set(sid, outage);
    if (nodeId !== null && !conditions.healthy.hasHeld(nodeId)) this.#verdict.exercised.add('no-failover');
    const promisedMs = Math.max(outage.promisedMs, failoverMs(world));
    outage.promisedMs = promisedMs;
    const owners = [nodeId, targetId].flatMap((id) => (id === null ? [] : world.node(id)));
    const [steady] = outage.isOverdue ? history.inOneRing(promisedMs) : [];
    const bound = steady ?? (outage.isOverdue ? this.#despiteBystander(owners, promisedMs) : undefined);
    const members = membersOf(world.state, history.rules, service);
    const facts = { world, conditions, history, service, members, owners, group, promisedMs };
    const pleas = outage.sample(bound ? [facts, { ...facts, group: bound }] : [facts], history.elapsedMs);
    const target = bound && this.#targetFor(service, bound);
    // After an excuse, a ring that keeps breaking has to work for long enough again.
    if (target === undefined || steady !== undefined || excuseIn(pleas) !== undefined) outage.ringWorkedMs = 0;
    else if (history.inOneRing(promisedMs, history.elapsedMs).length > 0) outage.ringWorkedMs += history.elapsedMs;
    if (bound === undefined || target === undefined) return;
    const text = `${sid} has been down for ${Math.round(promisedMs / 1_000)} s (${state}: ${reason}), although ${target} could run it, and these nodes are healthy: ${conditions.names(bound)}`;
    const isInterrupted = steady === undefined && outage.ringWorkedMs < probeWaitMs + startMs;
    this.#verdict.alarm('no-failover', text, { ...pleas, 'ring-interrupted': isInterrupted });
  }

  #isDown(service: ServiceRecord, group: Group): boolean {
    // The shutdown policy makes a frozen resource wait for its node.
    const isWanted = isManagedToRun(this.#world.state, service) && service.state !== 'freeze';
    return isWanted && !this.#history.isServed(service.sid, group);
  }

  /** Returns the name of a node in the group that could start the resource now. */
  #targetFor(service: ServiceRecord, group: Group): string | undefined {
    const world = this.#world;
    // The log shows a killed VM as running, but it must not restart before its last writes have arrived.
    const isKilled = ({ sid }: ServiceRecord): boolean => world.nodes.some((node) => node.writesUntilMs.has(sid));
    if (requirementsOf(world.state, service).some(isKilled)) return undefined;
    return freeNodes(world.state, this.#history.rules, service).find(
      ({ nodeId, maintenance, fencedBootIds }) =>
        group.includes(nodeId) &&
        !maintenance &&
        !this.#history.mayGoOff(nodeId) &&
        !fencedBootIds.includes(world.node(nodeId).bootId) &&
        world.supplies.healthyForMs(service.sid, nodeId) > 0,
    )?.name;
  }

  /**
   * Returns the healthy quorum if its ring has changed only because of nodes that have nothing to do with the resource. An owner
   * that comes and goes gets a lease each time, and a view that needs the quorum device begins its wait again with each ring.
   */
  #despiteBystander(owners: readonly SimNode[], promisedMs: number): Group | undefined {
    if (!owners.every(({ nodeId }) => this.#history.isSteady(nodeId, promisedMs))) return undefined;
    return this.#history.inOneRing(promisedMs, 0).find((group) => !this.#conditions.needsDevice(group));
  }
}
