/**
 * The promise of evacuation: no VM or floating IP stays on a degraded node while another node could take it.
 * ../failover/excuses.ts has the exceptions.
 */

import type { ServiceRecord } from '../../../core/state/cluster-state.js';
import { isFloatingIp, needsStorageAndNetwork, storageOf } from '../../world/health.js';
import type { World } from '../../world/world.js';
import type { Conditions, Group } from '../conditions.js';
import { couldTake, isManagedToRun, matesOf, membersOf, without } from '../eligibility.js';
import { evacuationExcuses } from '../failover/excuses.js';
import type { OutageHistory } from '../failover/history.js';
import { Outage } from '../failover/outage.js';
import { evacuationMs } from '../promises.js';
import type { Verdict } from '../verdict.js';

export class DegradedNodeChecker {
  readonly #world: World;
  readonly #conditions: Conditions;
  readonly #history: OutageHistory;
  readonly #verdict: Verdict;
  /** The resources whose own node lacks something, while a quorum has a node with all that they need. */
  readonly #outages = new Map<string, Outage>();

  constructor(world: World, conditions: Conditions, history: OutageHistory, verdict: Verdict) {
    this.#world = world;
    this.#conditions = conditions;
    this.#history = history;
    this.#verdict = verdict;
  }

  /** Call this after each sample of the history. */
  check(): void {
    const { group, ringless } = this.#history;
    for (const service of Object.values(this.#world.state.services)) {
      const { sid } = service;
      if (ringless !== undefined) {
        if (this.#history.isServed(sid, ringless)) this.#outages.get(sid)?.restart();
      } else if (group && this.#isDegraded(service, group) && this.#refuges(service, group).length > 0)
        this.#holdToPromise(service, group);
      else this.#outages.delete(sid);
    }
  }

  #holdToPromise(service: ServiceRecord, group: Group): void {
    const [world, conditions, history] = [this.#world, this.#conditions, this.#history];
    const { sid, nodeId } = service;
    const outage = this.#outages.get(sid) ?? new Outage(evacuationExcuses, world);
    this.#outages.set(sid, outage);
    this.#verdict.exercised.add('no-evacuation');
    const promisedMs = evacuationMs(world, isFloatingIp(sid));
    outage.promisedMs = promisedMs;
    const [steady] = outage.isOverdue ? history.inOneRing(promisedMs) : [];
    const members = membersOf(world.state, history.rules, service);
    const facts = { world, conditions, history, service, members, owners: [], group, promisedMs };
    const pleas = outage.sample(steady ? [facts, { ...facts, group: steady }] : [facts], history.elapsedMs);
    if (steady === undefined || nodeId === null || !steady.includes(nodeId)) return;
    const refuge = this.#refuges(service, steady).find((id) => world.supplies.healthyForMs(sid, id) >= promisedMs);
    if (refuge === undefined) return;
    const text = `${sid} has stayed on degraded node ${nodeId} for ${Math.round(promisedMs / 1_000)} s, although node ${refuge} could take it`;
    this.#verdict.alarm('no-evacuation', text, pleas);
  }

  /** Only the faults that the default policy always acts on: a pulled cable, and a storage error that pauses the VM. */
  #isDegraded(service: ServiceRecord, group: Group): boolean {
    const { state, supplies } = this.#world;
    const { sid, nodeId, rescue, failedMoves, drbd } = service;
    const policy = state.options.uselessNodes;
    if (nodeId === null || !group.includes(nodeId) || policy === 'tell') return false;
    if (service.state !== 'started' || failedMoves > 0 || !isManagedToRun(state, service)) return false;
    if (isFloatingIp(sid)) {
      const runsBeside = (member: ServiceRecord): boolean =>
        this.#history.running.hasHeld(member.sid) && member.nodeId === nodeId && member.failedMoves === 0;
      return (
        supplies.carrier(nodeId).state !== 'works' && membersOf(state, this.#history.rules, service).every(runsBeside)
      );
    }
    // A VM is evacuated at most once an hour.
    if (!needsStorageAndNetwork(sid) || rescue !== undefined) return false;
    // On DRBD it cannot migrate live, and only `on-degraded=restart` allows an interruption.
    if (drbd !== undefined && policy !== 'all') return false;
    const { running, writesUntilMs } = this.#world.node(nodeId);
    // A VM that was killed counts as running until its last writes have arrived, but there is nothing to evacuate.
    if (!running.has(sid) || writesUntilMs.has(sid)) return false;
    const storage = supplies.storage(nodeId, storageOf(sid)).state;
    return storage === 'fails' || (storage === 'works' && supplies.uplink(nodeId).state === 'unplugged');
  }

  #refuges({ sid, nodeId: hostId }: ServiceRecord, group: Group): number[] {
    const { state, supplies } = this.#world;
    const isFit = (nodeId: number): boolean =>
      nodeId !== hostId &&
      state.nodes[nodeId]?.maintenance === false &&
      !this.#history.mayGoOff(nodeId) &&
      supplies.healthyForMs(sid, nodeId) > 0;
    const { rules } = this.#history;
    const mates = matesOf(sid, rules);
    if (mates.some((each) => !isFloatingIp(sid) || needsStorageAndNetwork(each))) return [];
    const rest = [sid, ...mates].reduce(without, state);
    return group.filter(
      (nodeId) => isFit(nodeId) && [sid, ...mates].every((each) => couldTake(rest, rules, each, nodeId)),
    );
  }
}
