/**
 * Liveness while a fault lasts: once a healthy quorum has existed for the promised time, every resource that it could
 * run is running, and no VM stays on a degraded node.
 */

import { typeOf } from '../../../core/names.js';
import { isLrmBroken } from '../../../core/node/local-node.js';
import type { ServiceRecord } from '../../../core/state/cluster-state.js';
import { allRequirementsOf } from '../../../core/state/dependencies.js';
import { hypervisorsOf } from '../../../core/state/fence-devices.js';
import { partialReleaseSince } from '../../../core/state/needed-version.js';
import type { Fault } from '../../faults.js';
import { isFloatingIp, needsStorageAndNetwork, storageOf } from '../../world/health.js';
import type { SimNode } from '../../world/node.js';
import type { World } from '../../world/world.js';
import { type Conditions, type Group, nodesHitBy } from '../conditions.js';
import { couldTake, freeNodes, matesOf, shouldRun, waitsForOperator, without } from '../eligibility.js';
import type { Excuse, Pleas } from '../excuses.js';
import { deviceMs, mostLeftOut, newViewMs, takeoverMs } from '../promises.js';
import { Spans } from '../spans.js';
import type { Verdict } from '../verdict.js';
import { type RulesInForce, rulesInForce } from './placement.js';

/** After the proof: a probe, a start, and two samples of the checker. */
const startMs = 10_000;
/**
 * A monitor finds a crash within its interval. That is not part of a failover, but may take longer than the shortest
 * one.
 */
const restartMs = 25_000;
/** The longest back-off before a resource in error is retried, plus the start after it. */
const backOffMs = 300_000;
/** A slow operation ends within this time after its fault. */
const slowestMs = 40_000;
/** A resource that has run for this long after a failed operation has no back-off left from it. */
const recoveredMs = 20_000;
/** A fault counts after 30 s, another node must be better for 25 s, each is reported up to 10 s late, and the VM has to move. */
const evacuationMs = 100_000;
/** A missing carrier counts after 12 s, and is found up to 7 s late. Then the stack has to stop. */
const cutOffMs = 45_000;
/** A BMC may carry out a power-off a minute late, and the power-on run that waits for it may begin again with another leader. */
const lateOffMs = 150_000;
/** A reading of a hypervisor that no longer answers has failed by then, and the resource has started. */
const failedReadingMs = 35_000;
/** A node that is faulty, and still holds a lease, has this long to recover or to lose it. */
const sickMs = 60_000;
/** A failover waits for the probes of the other nodes for at most this long. */
const probeWaitMs = 10_000;
/** A recovery waits for this long until its dependants have stopped. */
const dependantWaitMs = 10_000;
/** An isolated node keeps its lease for at most this long to finish its hand-over. */
const lateHandOverMs = 600_000;
/** A node counts as up for this long after its last write to the heartbeat disk. */
const slotLifeMs = 12_000;
/** Under `max-booting`, a VM keeps its turn for 30 s after its start. */
const bootingMs = 35_000;

/** The time that a resource may be down. */
interface Allowance {
  /** The longest during this outage: a shorter fence bound does not apply to a boot that was lost before it. */
  readonly promisedMs: number;
  /** For how long it has waited for one of the workers that `max_workers` allows. */
  readonly queuedMs: number;
  /** For how long it has been overdue in a ring that another node keeps breaking. */
  readonly overdueMs: number;
}

/** The next monitor sees the first good health probe. */
const probeSeenMs = 12_000;

export class FailoverChecker {
  readonly #world: World;
  readonly #conditions: Conditions;
  readonly #verdict: Verdict;
  readonly #failedMs: ReadonlyMap<string, number>;
  /** A quorum could run the resource, and it runs on no node that this quorum can hear. */
  readonly #down: Spans<string>;
  /** A quorum has a node with all that the VM needs, and its own node lacks something. */
  readonly #degraded: Spans<string>;
  /** The node is in a quorum, and its power cycle is still open. */
  readonly #cycling: Spans<number>;
  /** By node: the log has it as suspended. Its fence device does not carry out commands. It answers while the node is lost. */
  readonly #suspended: Spans<number>;
  readonly #refusing: Spans<number>;
  readonly #answering: Spans<number>;
  readonly #obstacles: Spans<Excuse>;
  /** The start waits for a node whose driver throws. Only a failover gives up on a probe. */
  readonly #unprobed: Spans<string>;
  /** A start or a stop of the resource has failed. */
  readonly #failed: Spans<string>;
  /** The resource is down, and only an operator can prove its node dead. */
  readonly #unprovable: Spans<string>;
  /** It is assigned, and is not running yet. */
  readonly #starting: Spans<string>;
  /** The resource is down, and its isolated node has yet to hand it over. */
  readonly #kept: Spans<string>;
  /** Its stop has failed on an isolated node, whose lease is renewed over the disk while the view awaits the quorum device. */
  readonly #unstopped: Spans<string>;
  /** The resource is down, and its isolated node is busy with another one that has to be released with it. */
  readonly #late: Spans<string>;
  /** That has not lasted for too long. */
  readonly #heldBack: Spans<string>;
  readonly #recovering: Spans<string>;
  /** It awaits its first start, and an isolated node that is up does not know of it. */
  readonly #unasked: Spans<string>;
  /** An exception keeps the node's agent from proving anything about its resources. */
  readonly #broken: Spans<number>;
  /** By node: corosync has it in the ring of the healthy quorum, or does not. */
  readonly #inRing: Spans<number>;
  readonly #outside: Spans<number>;
  /** It runs, and the log says so. */
  readonly #running: Spans<string>;
  /** An operation on it is in progress, which a recent fault may have slowed down. */
  readonly #slowed: Spans<string>;
  /** By resource, the time up to which its failed operations no longer explain a delay. */
  readonly #forgottenMs = new Map<string, number>();
  /** The resources that have left their node outside Holdfast, and have not been running where the log says since. */
  readonly #vanished = new Set<string>();
  readonly #shuttingDownIds = new Set<number>();
  readonly #allowances = new Map<string, Allowance>();
  #checkedMs = 0;
  /** When a healthy quorum last had no working ring. A ring may stop delivering, and resume without forming again. */
  #ringlessMs = Number.NEGATIVE_INFINITY;

  /** @param failedMs when an operation on each resource last went wrong */
  constructor(world: World, conditions: Conditions, verdict: Verdict, failedMs: ReadonlyMap<string, number>) {
    this.#world = world;
    this.#conditions = conditions;
    this.#verdict = verdict;
    this.#failedMs = failedMs;
    this.#down = new Spans(world);
    this.#degraded = new Spans(world);
    this.#cycling = new Spans(world);
    this.#suspended = new Spans(world);
    this.#refusing = new Spans(world);
    this.#answering = new Spans(world);
    this.#obstacles = new Spans(world);
    this.#failed = new Spans(world);
    this.#unprovable = new Spans(world);
    this.#starting = new Spans(world);
    this.#kept = new Spans(world);
    this.#unstopped = new Spans(world);
    this.#unprobed = new Spans(world);
    this.#late = new Spans(world);
    this.#heldBack = new Spans(world);
    this.#recovering = new Spans(world);
    this.#unasked = new Spans(world);
    this.#broken = new Spans(world);
    this.#inRing = new Spans(world);
    this.#outside = new Spans(world);
    this.#running = new Spans(world);
    this.#slowed = new Spans(world);
  }

  /** A new fault on the node of a resource begins a new failover. */
  noteFault(fault: Fault): void {
    if (fault.kind === 'vanish') this.#vanished.add(fault.sid);
    this.#restartOn(nodesHitBy(fault));
    this.check();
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
    for (const { sid, nodeId, targetId } of Object.values(this.#world.state.services)) {
      if (nodeIds.some((id) => id === nodeId || id === targetId)) this.#down.restart(sid);
    }
  }

  check(): void {
    const { state, nowMs } = this.#world;
    this.#noteShutdowns();
    if (state.fenceDevices !== undefined) this.#noteHypervisors();
    const [group] = this.#inOneRing(0);
    // Nothing is decided while corosync forms a ring, but the takeover time keeps running.
    const [waiting] = group === undefined ? this.#conditions.healthyQuorums(0) : [];
    if (waiting !== undefined) {
      for (const { sid } of Object.values(state.services))
        if (this.#isServed(sid, waiting)) for (const spans of [this.#down, this.#degraded]) spans.restart(sid);
      this.#checkedMs = nowMs;
      this.#ringlessMs = nowMs;
      return;
    }
    for (const { nodeId, power } of Object.values(state.nodes))
      this.#cycling.note(nodeId, power !== undefined && group?.includes(nodeId) === true);
    const ring = group?.[0] === undefined ? undefined : this.#world.node(group[0]).corosync.ring;
    for (const { nodeId, agent, corosync } of this.#world.nodes) {
      this.#inRing.note(nodeId, corosync.ring === ring);
      this.#outside.note(nodeId, corosync.ring !== ring);
      const isHeard = group?.some((id) => this.#conditions.mayBeHeard(this.#world.node(nodeId), id)) === true;
      this.#broken.note(nodeId, isHeard && agent !== null && isLrmBroken(agent.node));
    }
    const hasBrokenDriver = this.#world.nodes.some(({ agent, bugs }) => agent !== null && bugs.has('driver'));
    let known: RulesInForce | undefined;
    const rules = (): RulesInForce => (known ??= rulesInForce(state, this.#world));
    for (const service of Object.values(state.services)) {
      const { sid } = service;
      this.#starting.note(
        sid,
        service.state === 'started' && (!service.running || this.#world.where(sid).length === 0),
      );
      this.#recovering.note(sid, service.state === 'recovery');
      this.#unprobed.note(sid, service.state === 'request_start' && hasBrokenDriver);
      this.#forgetFailures(service);
      if (this.#world.where(sid).some(({ nodeId }) => nodeId === service.nodeId)) this.#vanished.delete(sid);
      const isRetried = service.state === 'started' && this.#world.resources.failing.has(sid);
      this.#failed.note(
        sid,
        isRetried || service.state === 'error' || service.failedStarts !== 0 || service.stopFailed,
      );
      const isWanted =
        group !== undefined &&
        state.disarm === null &&
        state.shutdown === undefined &&
        shouldRun(state, service) &&
        !waitsForOperator(state, service);
      // The shutdown policy makes it wait for its node.
      const isDown = isWanted && service.state !== 'freeze' && !this.#isServed(sid, group);
      this.#down.note(sid, isDown && this.#targets(service, rules(), group).length > 0);
      if (group !== undefined && (this.#down.hasHeld(sid) || this.#degraded.hasHeld(sid))) this.#noteObstacles(group);
      const patienceMs = isDown ? this.#patienceWithHandOver(service, rules(), group) : 0;
      this.#late.note(sid, patienceMs > 0);
      this.#heldBack.note(sid, patienceMs > 0 && !this.#late.hasHeld(sid, patienceMs));
      this.#unasked.note(sid, isDown && this.#awaitsIsolatedNode(service, group));
      this.#unstopped.note(sid, isDown && this.#awaitsViewForReset(service, group));
      if (this.#down.hasHeld(sid)) this.#checkDown(service, rules());
      else this.#allowances.delete(sid);
      const isDegraded = isWanted && this.#isDegraded(service, group);
      this.#degraded.note(sid, isDegraded && this.#refuges(service, rules(), group).length > 0);
      if (this.#degraded.hasHeld(sid)) this.#checkDegraded(service);
    }
    this.#checkedMs = this.#world.nowMs;
  }

  #noteHypervisors(): void {
    const { state, nodes, bmcs } = this.#world;
    for (const { nodeId, name } of nodes) {
      const record = state.nodes[nodeId];
      this.#suspended.note(nodeId, record?.isSuspended === true);
      this.#refusing.note(nodeId, !bmcs.works(name));
      this.#answering.note(nodeId, bmcs.answers(name) && record?.state !== 'online');
    }
  }

  /** A back-off ends when the resource runs again, and does not follow it from a lost node to the next one. */
  #forgetFailures({ sid, state, running }: ServiceRecord): void {
    const { nowMs, resources } = this.#world;
    const isRecent = nowMs - (this.#failedMs.get(sid) ?? Number.NEGATIVE_INFINITY) < slowestMs;
    this.#slowed.note(sid, isRecent && [...resources.pending].some((each) => each.sid === sid));
    this.#running.note(sid, state === 'started' && running && this.#world.where(sid).length > 0);
    if (state === 'fence' || state === 'recovery') this.#forgottenMs.set(sid, nowMs);
    else if (this.#running.hasHeld(sid, recoveredMs)) this.#forgottenMs.set(sid, nowMs - recoveredMs);
  }

  /**
   * Returns the quorums that have been healthy for `forMs`, and have shared a ring for `ringMs`. `DecisionChecker` checks that
   * they get one.
   */
  #inOneRing(forMs: number, ringMs = forMs): Group[] {
    const world = this.#world;
    if (ringMs > 0 && world.nowMs - this.#ringlessMs <= ringMs) return [];
    return this.#conditions.healthyQuorums(forMs).filter((group) => {
      const [ring, ...others] = new Set(group.map((nodeId) => world.node(nodeId).corosync.ring));
      return others.length === 0 && ring?.whole === true && (ringMs === 0 || world.nowMs - ring.freeMs >= ringMs);
    });
  }

  #isServed(sid: string, group: Group): boolean {
    const isHeard = (node: SimNode): boolean =>
      node.agent === null || group.some((id) => this.#conditions.mayBeHeard(node, id));
    // Without a hypervisor as its fence device, nothing is promised for a paused node.
    return this.#world.where(sid).some((node) => isHeard(node) && !(node.isPaused && this.#hasHypervisor(node)));
  }

  #targets(service: ServiceRecord, rules: RulesInForce, group: Group): string[] {
    const { state, supplies, nodes } = this.#world;
    // The log shows a killed VM as running, but it must not restart before its last writes have arrived.
    const isKilled = ({ sid }: ServiceRecord): boolean => nodes.some(({ writesUntilMs }) => writesUntilMs.has(sid));
    if (allRequirementsOf(state, service).some(isKilled)) return [];
    return freeNodes(state, rules, service)
      .filter(({ nodeId, maintenance }) => group.includes(nodeId) && !maintenance && !this.#mayGoOff(nodeId))
      .filter(({ nodeId, fencedBootIds }) => !fencedBootIds.includes(this.#world.node(nodeId).bootId))
      .filter(({ nodeId }) => supplies.healthyForMs(service.sid, nodeId) > 0)
      .map(({ name }) => name);
  }

  /** The promised time begins only when these have ended. */
  #noteObstacles(group: Group): void {
    this.#obstacles.note('conf-differs', !this.#conditions.isConfigured(group));
    this.#obstacles.note('operator-sets-log-aside', this.#conditions.isContested(group));
    this.#obstacles.note('log-may-be-stale', this.#conditions.mayBeStale(group));
    const { nodes, supplies } = this.#world;
    // A single node with a working uplink hears no beacons either, so it may be the one that has lost the network.
    const working = nodes.filter(
      ({ nodeId, agent, options }) => agent !== null && !options.isWitness && supplies.uplink(nodeId).state === 'works',
    );
    const isMute = group.some((nodeId) => supplies.uplink(nodeId).state === 'mute');
    this.#obstacles.note('mute-switch', isMute && working.length < 2);
  }

  /** The node is being drained for its reset, or a power-off may still land. Holdfast has a bounded time to rule that out. */
  #mayGoOff(nodeId: number): boolean {
    if (this.#world.node(nodeId).agent?.node.cluster?.unstoppable.due) return true;
    return this.#cycling.hasHeld(nodeId) && !this.#cycling.hasHeld(nodeId, lateOffMs);
  }

  #hasHypervisor({ nodeId }: SimNode): boolean {
    const { state } = this.#world;
    return hypervisorsOf(state, nodeId, state.nodes[nodeId]?.bootId ?? '').length > 0;
  }

  /** A suspended node is waited for until it is off. Any other VM is watched for the takeover time, unless that is impossible. */
  #awaitsHypervisor(node: SimNode, promisedMs: number): boolean {
    const { nodeId } = node;
    if (!this.#hasHypervisor(node)) return false;
    if (this.#suspended.heldWithin(nodeId, startMs)) return this.#refusing.heldWithin(nodeId, lateOffMs);
    const watchedMs = promisedMs + newViewMs(this.#world);
    return this.#refusing.heldWithin(nodeId, watchedMs + failedReadingMs) && this.#isWatched(nodeId, watchedMs);
  }

  /** True if the hypervisor has answered lately, but not for this long since it or the node was lost. */
  #isWatched(nodeId: number, forMs: number): boolean {
    return this.#answering.heldWithin(nodeId, forMs + failedReadingMs) && !this.#answering.hasHeld(nodeId, forMs);
  }

  #checkDown(service: ServiceRecord, rules: RulesInForce): void {
    const world = this.#world;
    const conditions = this.#conditions;
    const { sid, nodeId, state, reason } = service;
    const before = this.#allowances.get(sid) ?? { promisedMs: restartMs, queuedMs: 0, overdueMs: 0 };
    const promisedMs = Math.max(before.promisedMs, takeoverMs(world) + startMs);
    if (nodeId !== null && !conditions.healthy.hasHeld(nodeId)) this.#verdict.exercised.add('no-failover');
    const queuedMs = before.queuedMs + (this.#isQueued(service) ? world.nowMs - this.#checkedMs : 0);
    this.#allowances.set(sid, { promisedMs, queuedMs, overdueMs: 0 });
    if (!this.#down.hasHeld(sid, promisedMs + queuedMs)) return;
    const owners = [nodeId, service.targetId].flatMap((id) => (id === null ? [] : world.node(id)));
    const [steady] = this.#inOneRing(promisedMs);
    const group = steady ?? this.#despiteBystander(owners, promisedMs);
    const [target] = group === undefined ? [] : this.#targets(service, rules, group);
    if (group === undefined || target === undefined) return;
    if (steady === undefined) {
      const sinceMs = world.nowMs - this.#checkedMs;
      const overdueMs = before.overdueMs + (this.#inOneRing(promisedMs, sinceMs).length > 0 ? sinceMs : 0);
      // After an excuse, the ring has to work for that long again.
      if (overdueMs < startMs + probeWaitMs) {
        this.#allowances.set(sid, { promisedMs, queuedMs, overdueMs });
        return;
      }
    }
    const wasUnmanaged = state === 'request_start' && service.bootId !== null && !group.includes(nodeId ?? 0);
    const isUnprotected = owners.some((node) => world.state.nodes[node.nodeId]?.unprotected);
    // libvirt accepts a migration on a node that runs nothing else, and so has no armed watchdog.
    const mayHaveMoved =
      this.#vanished.has(sid) && world.nodes.some((node) => !group.includes(node.nodeId) && !node.options.isWitness);
    this.#unprovable.note(sid, wasUnmanaged || isUnprotected || mayHaveMoved);
    const isSick = ({ nodeId: id }: SimNode): boolean =>
      conditions.present.heldWithin(id, promisedMs) &&
      !conditions.healthy.hasHeld(id, promisedMs) &&
      world.state.nodes[id]?.state === 'online';
    // Its lease is renewed over the disk until the view begins. Only a break of half a lease shows that it is not kept.
    const isKeptForNow = ({ nodeId: id }: SimNode): boolean =>
      world.state.options.isolated === 'keep' &&
      conditions.needsDevice(group) &&
      !group.includes(id) &&
      conditions.onDisk.hasHeld(id);
    this.#kept.note(sid, owners.some(isKeptForNow));
    const isOverdue = this.#down.hasHeld(sid, promisedMs + queuedMs + sickMs);
    const text = `${sid} has been down for ${Math.round(promisedMs / 1_000)} s (${state}: ${reason}), although ${target} could run it, and these nodes are healthy: ${conditions.names(group)}`;
    this.#verdict.alarm('no-failover', text, {
      ...this.#pleasOf(service, rules, group, promisedMs),
      // The start takes its time after the operator's proof too.
      'unprotected-owner': this.#unprovable.heldWithin(sid, startMs),
      'hypervisor-refuses': owners.some((node) => this.#awaitsHypervisor(node, promisedMs)),
      'isolated-node-unasked': this.#unasked.heldWithin(sid, startMs + probeWaitMs + slotLifeMs),
      'late-hand-over': this.#heldBack.heldWithin(sid, promisedMs),
      unstoppable: this.#unstopped.heldWithin(sid, promisedMs),
      'broken-owner': owners.some((node) => this.#broken.heldWithin(node.nodeId, promisedMs)),
      'sick-owner':
        (!isOverdue && (owners.some(isSick) || this.#kept.heldWithin(sid, startMs))) ||
        owners.some((node) => this.#hasNoWorker(node, sid)),
    });
  }

  /** True if only a reset of its isolated node can end it, and no view exists yet that could take over that node's resources. */
  #awaitsViewForReset({ sid, nodeId }: ServiceRecord, group: Group): boolean {
    if (nodeId === null || group.includes(nodeId) || !this.#conditions.needsDevice(group)) return false;
    const isRenewed = this.#conditions.onDisk.hasHeld(nodeId) && this.#world.state.nodes[nodeId]?.state === 'online';
    return isRenewed && this.#world.node(nodeId).hasFailedToStop(sid);
  }

  /** True if it awaits its first start, and an isolated node that is up has not said whether it runs there. */
  #awaitsIsolatedNode({ state, isInterrupted, addedIndex }: ServiceRecord, group: Group): boolean {
    if (!state.startsWith('request_start') || isInterrupted) return false;
    const world = this.#world;
    // An agent that has started outside a view cannot vouch for anything, and a node that keeps its resources does not.
    const isUnreported = ({ commitIndex, agent, running }: SimNode): boolean =>
      (world.state.options.isolated === 'keep' && running.size > 0) ||
      commitIndex < addedIndex ||
      agent?.node.cluster?.acting.hasKnownAll === false;
    const probes = [...world.resources.pending].filter((each) => each.operation === 'monitor' && each.isAlive());
    // A slot has room for only so many pending probes. An idle node still vouches for what is older than the rest.
    const isOlder = (sid: string): boolean => (world.state.services[sid]?.addedIndex ?? 0) <= addedIndex;
    const isSlotFull = ({ nodeId, isWatchdogArmed }: SimNode): boolean =>
      probes.filter((each) => each.nodeId === nodeId && (isWatchdogArmed || isOlder(each.sid))).length > mostLeftOut;
    const isIsolated = (node: SimNode): boolean =>
      node.agent !== null && !group.includes(node.nodeId) && this.#conditions.mayBeOnDisk(node);
    return world.nodes.some((node) => isIsolated(node) && (isUnreported(node) || isSlotFull(node)));
  }

  /**
   * Returns for how long the resource may wait for a late hand-over; 0 if there is none. It waits long only for resources with
   * which it belongs together, and for one more lease if its node cannot vouch for it alone.
   */
  #patienceWithHandOver(service: ServiceRecord, rules: RulesInForce, group: Group): number {
    const { state, nowMs } = this.#world;
    const { sid, nodeId, addedIndex } = service;
    if (nodeId === null || group.includes(nodeId) || !this.#conditions.onDisk.hasHeld(nodeId)) return 0;
    const { running, commitIndex, longestBoundMs, stuckCount } = this.#world.node(nodeId);
    const isOwn = (each: string): boolean => state.services[each]?.nodeId === nodeId;
    const isBusy = (each: string): boolean =>
      running.has(each) ||
      (isOwn(each) && this.#slowed.hasHeld(each)) ||
      (isOwn(each) && nowMs - (this.#failedMs.get(each) ?? Number.NEGATIVE_INFINITY) < recoveredMs);
    const isAllOrNothing = (state.clusterVersion ?? 0) < partialReleaseSince;
    const related = [sid, ...matesOf(sid, rules), ...allRequirementsOf(state, service).map((each) => each.sid)];
    const busy = Object.keys(state.services).filter(isBusy);
    // A node that has not heard of the resource does not know that it is down.
    if (busy.some((each) => related.includes(each) || commitIndex < addedIndex)) return lateHandOverMs + longestBoundMs;
    const isTooMuch = Math.max(busy.length, stuckCount) > mostLeftOut;
    return isTooMuch || busy.some((each) => isAllOrNothing || !isOwn(each)) ? longestBoundMs : 0;
  }

  /**
   * Returns the healthy quorum if its ring has changed only because of nodes that have nothing to do with the resource. An owner
   * that comes and goes gets a lease each time, and a view that needs the quorum device begins its wait again with each ring.
   */
  #despiteBystander(owners: readonly SimNode[], promisedMs: number): Group | undefined {
    const isSteady = ({ nodeId }: SimNode): boolean =>
      [this.#inRing, this.#outside].some((spans) => spans.hasHeld(nodeId, promisedMs));
    if (!owners.every(isSteady)) return undefined;
    return this.#inOneRing(promisedMs, 0).find((group) => !this.#conditions.needsDevice(group));
  }

  /**
   * True if operations on others of its type hold all workers on its node, or on any node that has to probe it before a
   * start, or if other VMs are booting. A failover also waits for its own probes, but only for `probeWaitMs`.
   */
  #isQueued(service: ServiceRecord): boolean {
    const { sid, nodeId, state, hasVanished, requires, after } = service;
    const world = this.#world;
    const ahead = [...world.resources.pending].filter(
      (each) => each.sid !== sid && typeOf(each.sid) === typeOf(sid) && each.isAlive(),
    );
    const isFull = (id: number | null): boolean =>
      ahead.filter((each) => each.nodeId === id).length >= world.state.options.maxWorkers;
    const { maxBooting } = world.state.options;
    // A quick start may lie between two samples.
    const isNew = (each: string): boolean => this.#running.hasHeld(each) && !this.#running.hasHeld(each, bootingMs);
    const isUnready = (each: string): boolean => !world.resources.isReady(each, world.nowMs - probeSeenMs);
    const isBooting = (each: string): boolean =>
      typeOf(each) === 'vm' && (this.#starting.heldWithin(each, bootingMs) || isNew(each) || isUnready(each));
    if ([...requires, ...after].some(isUnready)) return true;
    // Its node restarts what is in between whenever that probe fails, and the log does not show it.
    if (allRequirementsOf(world.state, service).some((each) => isUnready(each.sid))) return true;
    const booting = Object.keys(world.state.services).filter((each) => each !== sid && isBooting(each));
    if (typeOf(sid) === 'vm' && maxBooting > 0 && booting.length >= maxBooting) return true;
    if (maxBooting > 0 && [...requires, ...after].some(isBooting)) return true;
    if (state === 'recovery' && !hasVanished && this.#recovering.hasHeld(sid, probeWaitMs)) return false;
    if (state === 'recovery' && [...world.resources.pending].some((each) => each.sid === sid && each.isAlive()))
      return true;
    // Its node cannot start it before the probe has ended for which the manager no longer waited.
    const probe = [...world.resources.pending].find(
      (each) => each.sid === sid && each.nodeId === nodeId && each.operation === 'monitor' && each.isAlive(),
    );
    if (state === 'started' && probe && this.#recovering.heldWithin(sid, world.nowMs - probe.beginsMs)) return true;
    if (state === 'request_start' || state === 'recovery') return world.nodes.some((node) => isFull(node.nodeId));
    if (state === 'started' && !this.#starting.hasHeld(sid, dependantWaitMs) && this.#hasStoppingDependant(sid))
      return true;
    return state !== 'fence' && isFull(nodeId);
  }

  #hasStoppingDependant(sid: string): boolean {
    const { state, resources } = this.#world;
    const isDependant = (each: ServiceRecord): boolean =>
      allRequirementsOf(state, each).some((base) => base.sid === sid);
    const stopping = [...resources.pending].flatMap((each) => state.services[each.sid] ?? []);
    return stopping.some((each) => each.state === 'request_stop' && isDependant(each));
  }

  /** True if operations on other VMs, whose storage hangs, hold all the workers that `max_workers` allows. */
  #hasNoWorker({ nodeId }: SimNode, sid: string): boolean {
    const { state, supplies } = this.#world;
    const hangs = (other: ServiceRecord): boolean =>
      other.sid !== sid &&
      other.nodeId === nodeId &&
      needsStorageAndNetwork(other.sid) &&
      ['hangs', 'sticks'].includes(supplies.storage(nodeId, storageOf(other.sid)).state);
    return (
      needsStorageAndNetwork(sid) && Object.values(state.services).filter(hangs).length >= state.options.maxWorkers
    );
  }

  #pleasOf({ sid }: ServiceRecord, rules: RulesInForce, group: Group, promisedMs: number): Pleas {
    this.#noteObstacles(group);
    const { nodes, supplies, resources, nowMs } = this.#world;
    const isFaulty = (each: string): boolean => each.startsWith('fa:') || resources.refused.has(each);
    const hasFailed = (each: string): boolean => {
      const failedMs = this.#failedMs.get(each) ?? Number.NEGATIVE_INFINITY;
      const mayBackOff = failedMs > (this.#forgottenMs.get(each) ?? 0);
      const isRecent = nowMs - failedMs < (mayBackOff ? backOffMs : promisedMs);
      return (
        isRecent ||
        this.#slowed.heldWithin(each, promisedMs) ||
        (isFaulty(each) && this.#failed.heldWithin(each, promisedMs))
      );
    };
    const lackedStorage = nodes.some(({ nodeId }) => {
      const storage = supplies.storage(nodeId, storageOf(sid));
      return needsStorageAndNetwork(sid) && (storage.state !== 'works' || nowMs - storage.sinceMs < backOffMs);
    });
    const cannotProbe = this.#unprobed.heldWithin(sid, promisedMs);
    const hasTried = this.#failed.heldWithin(sid, promisedMs);
    return {
      'conf-differs': this.#obstacles.heldWithin('conf-differs', promisedMs),
      'operator-sets-log-aside': this.#obstacles.heldWithin('operator-sets-log-aside', promisedMs),
      'log-may-be-stale': this.#obstacles.heldWithin('log-may-be-stale', promisedMs),
      'failing-resource': [sid, ...matesOf(sid, rules)].some(hasFailed) || cannotProbe || (lackedStorage && hasTried),
    };
  }

  /** Only the faults that the default policy always acts on: a pulled cable, and a storage error that pauses the VM. */
  #isDegraded({ sid, nodeId, state, rescue, failedMoves, drbd }: ServiceRecord, group: Group): boolean {
    const { supplies } = this.#world;
    if (nodeId === null || !group.includes(nodeId)) return false;
    if (isFloatingIp(sid)) return state === 'started' && failedMoves === 0 && this.#isCutOff(sid, nodeId);
    if (!needsStorageAndNetwork(sid)) return false;
    // A VM is evacuated at most once an hour.
    if (state !== 'started' || rescue !== undefined || failedMoves > 0) return false;
    // On DRBD it cannot migrate live, and only `on-degraded=restart` allows an interruption.
    if (drbd !== undefined && this.#world.state.options.uselessNodes !== 'all') return false;
    const { running, writesUntilMs } = this.#world.node(nodeId);
    // A VM that was killed counts as running until its last writes have arrived, but there is nothing to evacuate.
    if (this.#world.state.options.uselessNodes === 'tell' || !running.has(sid) || writesUntilMs.has(sid)) return false;
    const storage = supplies.storage(nodeId, storageOf(sid)).state;
    return storage === 'fails' || (storage === 'works' && supplies.uplink(nodeId).state === 'unplugged');
  }

  /** True if the address has no carrier, and its whole stack is running beside it. */
  #isCutOff(sid: string, nodeId: number): boolean {
    const { state, supplies } = this.#world;
    if (state.options.uselessNodes === 'tell' || supplies.carrier(nodeId).state === 'works') return false;
    const isSteady = (each: string): boolean =>
      this.#running.hasHeld(each) && state.services[each]?.nodeId === nodeId && state.services[each].failedMoves === 0;
    return [sid, ...matesOf(sid, rulesInForce(state))].every(isSteady);
  }

  #refuges({ sid, nodeId: hostId }: ServiceRecord, rules: RulesInForce, group: Group): number[] {
    const { state, supplies } = this.#world;
    const isFit = (nodeId: number): boolean =>
      nodeId !== hostId &&
      state.nodes[nodeId]?.maintenance === false &&
      !this.#mayGoOff(nodeId) &&
      supplies.healthyForMs(sid, nodeId) > 0;
    const mates = matesOf(sid, rules);
    if (mates.some((each) => !isFloatingIp(sid) || needsStorageAndNetwork(each))) return [];
    const rest = [sid, ...mates].reduce(without, state);
    return group.filter(
      (nodeId) => isFit(nodeId) && [sid, ...mates].every((each) => couldTake(rest, rules, each, nodeId)),
    );
  }

  #checkDegraded(service: ServiceRecord): void {
    const { state, supplies, nodes } = this.#world;
    const { sid, nodeId } = service;
    this.#verdict.exercised.add('no-evacuation');
    // VMs move a few at a time, and each migration takes up to 6 s.
    const viewMs = deviceMs(this.#world) > 0 ? newViewMs(this.#world) + deviceMs(this.#world) : 0;
    const promisedMs =
      viewMs +
      (isFloatingIp(sid) ? cutOffMs : evacuationMs) +
      (Object.keys(state.services).length * 6_000) / state.options.maxWorkers;
    if (!this.#degraded.hasHeld(sid, promisedMs)) return;
    const rules = rulesInForce(state, this.#world);
    const [group] = this.#inOneRing(promisedMs);
    if (group === undefined || nodeId === null || !group.includes(nodeId)) return;
    const refuge = this.#refuges(service, rules, group).find((id) => supplies.healthyForMs(sid, id) >= promisedMs);
    // An agent of the first version cannot read an evacuation in the log.
    if (refuge === undefined || nodes.some(({ protocol }) => protocol < 2)) return;
    const text = `${sid} has stayed on degraded node ${nodeId} for ${Math.round(promisedMs / 1_000)} s, although node ${refuge} could take it`;
    this.#verdict.alarm('no-evacuation', text, {
      ...this.#pleasOf(service, rules, group, promisedMs),
      'mute-switch': this.#obstacles.heldWithin('mute-switch', promisedMs),
    });
  }
}
