/**
 * When a failover or an evacuation may take longer than promised: the test of each excuse, and its bounds. ../excuses.ts has
 * their reasons. The first one that applies is counted.
 */

import { typeOf } from '../../../core/names.js';
import { isLrmBroken } from '../../../core/node/local-node.js';
import type { ServiceRecord } from '../../../core/state/cluster-state.js';
import { needsStorageAndNetwork, storageOf } from '../../world/health.js';
import type { SimNode } from '../../world/node.js';
import { requirementsOf } from '../eligibility.js';
import { bootingMs, deviceMs, mostLeftOut, newViewMs, probeWaitMs, startMs } from '../promises.js';
import { lateOffMs, recoveredMs } from './history.js';
import type { OutageExcuse, OutageFacts } from './outage.js';

/** The longest back-off before a resource in error is retried, plus the start after it. */
const backOffMs = 300_000;
/** A slow operation ends within this time after its fault. */
const slowestMs = 40_000;
/** One that hangs times out after this time. */
const hungMs = 240_000;
/** A reading of a hypervisor that no longer answers has failed by then, and the resource has started. */
const failedReadingMs = 35_000;
/** A node that is faulty, and still holds a lease, has this long to recover or to lose it. */
const sickMs = 60_000;
/** A recovery waits for this long until its dependants have stopped. */
const dependantWaitMs = 10_000;
/** An isolated node keeps its lease for at most this long to finish its hand-over. */
const lateHandOverMs = 600_000;
/** A node counts as up for this long after its last write to the heartbeat disk. */
const slotLifeMs = 12_000;
/** The next monitor sees the first good health probe. */
const probeSeenMs = 12_000;

/** Only for a cause that the run has injected, and for which the manual says that Holdfast waits. It ends with that fault. */
const whileTheFaultLasts = (): number => Number.POSITIVE_INFINITY;
const promisedTime = ({ promisedMs }: OutageFacts): number => promisedMs;
const afterTheFault = { limitMs: whileTheFaultLasts, graceMs: promisedTime } as const;

const commonExcuses: readonly OutageExcuse[] = [
  { name: 'conf-differs', holds: ({ conditions, group }) => !conditions.isConfigured(group), ...afterTheFault },
  {
    name: 'operator-sets-log-aside',
    holds: ({ conditions, group }) => conditions.isContested(group),
    ...afterTheFault,
  },
  { name: 'log-may-be-stale', holds: ({ conditions, group }) => conditions.mayBeStale(group), ...afterTheFault },
  { name: 'slow-operation', holds: (facts) => facts.members.some(({ sid }) => isSlowed(facts, sid)), ...afterTheFault },
  { name: 'failing-resource', holds: hasJustFailed, limitMs: whileTheFaultLasts, graceMs: () => 0 },
  { name: 'start-refused', holds: isRefused, ...afterTheFault },
];

export const evacuationExcuses: readonly OutageExcuse[] = [
  ...commonExcuses,
  { name: 'mute-switch', holds: hasUnprovenMuteSwitch, ...afterTheFault },
];

export const failoverExcuses: readonly OutageExcuse[] = [
  ...commonExcuses,
  { name: 'broken-driver', holds: awaitsBrokenDriver, ...afterTheFault },
  { name: 'broken-owner', holds: hasBrokenOwner, ...afterTheFault },
  { name: 'unprotected-owner', holds: isUnprovable, limitMs: whileTheFaultLasts, graceMs: () => startMs },
  { name: 'hypervisor-refuses', holds: hasSuspendedOwner, limitMs: whileTheFaultLasts, graceMs: () => startMs },
  {
    name: 'hypervisor-refuses',
    holds: hasWatchedOwner,
    // Another leader begins the watch again.
    limitMs: (facts) => 2 * watchedMs(facts) + failedReadingMs,
    graceMs: () => startMs,
  },
  {
    name: 'isolated-node-unasked',
    holds: awaitsIsolatedNode,
    limitMs: whileTheFaultLasts,
    graceMs: () => slotLifeMs + probeWaitMs + startMs,
  },
  { name: 'late-hand-over', holds: (facts) => handOverMs(facts) > 0, limitMs: handOverMs, graceMs: promisedTime },
  {
    name: 'unstoppable',
    holds: awaitsViewForReset,
    // The wait for the quorum device begins again with each ring.
    limitMs: ({ world }) => 3 * (newViewMs(world) + deviceMs(world)),
    graceMs: promisedTime,
  },
  { name: 'sick-owner', holds: hasSickOwner, limitMs: ({ promisedMs }) => promisedMs + sickMs, graceMs: () => 0 },
  {
    name: 'kept-until-view',
    holds: isKeptForNow,
    limitMs: ({ promisedMs }) => promisedMs + sickMs - startMs,
    graceMs: () => startMs,
  },
  { name: 'workers-hang', holds: doWorkersHang, limitMs: whileTheFaultLasts, graceMs: () => startMs },
  { name: 'dependant-stops', holds: awaitsDependant, limitMs: () => 2 * dependantWaitMs, graceMs: null },
  { name: 'slow-probe', holds: awaitsProbe, limitMs: () => hungMs, graceMs: null },
  {
    name: 'requirement-unready',
    holds: (facts) => earlierOf(facts).some((sid) => isUnready(facts, sid)),
    // Each may have to be started a second time.
    limitMs: (facts) => 2 * readyMs(facts, earlierOf(facts), probeSeenMs),
    graceMs: null,
  },
  {
    name: 'max-booting',
    holds: awaitsBootingVms,
    limitMs: (facts) => 2 * readyMs(facts, othersOfType(facts, 'vm'), bootingMs),
    graceMs: null,
  },
  {
    name: 'no-free-worker',
    holds: (facts) => hasNoWorker(facts, 0),
    // Each of the others may go first once.
    limitMs: (facts) => slowestMs * othersOfType(facts, typeOf(facts.service.sid)).length,
    graceMs: null,
  },
];

// ---- operations that go wrong ----

function hasJustFailed({ history, members, promisedMs }: OutageFacts): boolean {
  return members.some(({ sid }) => history.failureAgeMs(sid) < (history.mayBackOff(sid) ? backOffMs : promisedMs));
}

function isSlowed({ world, history }: OutageFacts, sid: string): boolean {
  return history.failureAgeMs(sid) < slowestMs && [...world.resources.pending].some((each) => each.sid === sid);
}

/** True if a start or a stop has failed for a cause that lies in the resource or in a node, and is no fault of one operation. */
function isRefused({ world: { nodes, resources, supplies, nowMs }, service, members }: OutageFacts): boolean {
  const hasFailed = ({ sid, state, failedStarts, stopFailed }: ServiceRecord): boolean =>
    (state === 'started' && resources.failing.has(sid)) || state === 'error' || failedStarts !== 0 || stopFailed;
  const lackedStorage = ({ nodeId }: SimNode): boolean => {
    const storage = supplies.storage(nodeId, storageOf(service.sid));
    return storage.state !== 'works' || nowMs - storage.sinceMs < backOffMs;
  };
  return (
    members.some((each) => hasFailed(each) && (each.sid.startsWith('fa:') || resources.refused.has(each.sid))) ||
    (hasFailed(service) && needsStorageAndNetwork(service.sid) && nodes.some(lackedStorage))
  );
}

/** Only a failover gives up on a probe. */
function awaitsBrokenDriver({ world, service }: OutageFacts): boolean {
  return (
    service.state === 'request_start' && world.nodes.some(({ agent, bugs }) => agent !== null && bugs.has('driver'))
  );
}

/** A single node with a working uplink hears no beacons either, so it may be the one that has lost the network. */
function hasUnprovenMuteSwitch({ world: { nodes, supplies }, group }: OutageFacts): boolean {
  const working = nodes.filter(
    ({ nodeId, agent, options }) => agent !== null && !options.isWitness && supplies.uplink(nodeId).state === 'works',
  );
  return working.length < 2 && group.some((nodeId) => supplies.uplink(nodeId).state === 'mute');
}

// ---- no proof that it has stopped ----

function hasBrokenOwner({ conditions, owners, group }: OutageFacts): boolean {
  return owners.some(
    (node) =>
      node.agent !== null && isLrmBroken(node.agent.node) && group.some((id) => conditions.mayBeHeard(node, id)),
  );
}

function isUnprovable({ world, history, service, owners, group }: OutageFacts): boolean {
  const { sid, state, nodeId, bootId } = service;
  const wasUnmanaged = state === 'request_start' && bootId !== null && !group.includes(nodeId ?? 0);
  // libvirt accepts a migration on a node that runs nothing else, and so has no armed watchdog.
  const mayHaveMoved =
    history.vanished.has(sid) && world.nodes.some((node) => !group.includes(node.nodeId) && !node.options.isWitness);
  return wasUnmanaged || mayHaveMoved || owners.some((node) => world.state.nodes[node.nodeId]?.unprotected);
}

/** Returns the ids of the owners that have a hypervisor as their fence device, and are lost but not fenced yet. */
function lostVmIds({ world, history, owners }: OutageFacts): number[] {
  return owners.flatMap(({ nodeId }) => {
    const record = world.state.nodes[nodeId];
    const isAwaited =
      record !== undefined && record.state !== 'online' && !record.fencedBootIds.includes(record.bootId);
    return isAwaited && history.hasHypervisor(nodeId) ? nodeId : [];
  });
}

function hasSuspendedOwner(facts: OutageFacts): boolean {
  const { world, history } = facts;
  const wasSuspended = (id: number): boolean =>
    history.pausedIds.has(id) && world.state.nodes[id]?.isSuspended === true;
  return lostVmIds(facts).some((id) => wasSuspended(id) && history.refusing.heldWithin(id, lateOffMs));
}

function watchedMs({ world, promisedMs }: OutageFacts): number {
  return promisedMs + newViewMs(world);
}

/** True if its hypervisor has refused and has answered lately, but has not answered for the whole watch yet. */
function hasWatchedOwner(facts: OutageFacts): boolean {
  const { refusing, answering } = facts.history;
  const [forMs, latelyMs] = [watchedMs(facts), watchedMs(facts) + failedReadingMs];
  return lostVmIds(facts).some(
    (id) => refusing.heldWithin(id, latelyMs) && answering.heldWithin(id, latelyMs) && !answering.hasHeld(id, forMs),
  );
}

function hasSickOwner({ world, conditions, owners, promisedMs }: OutageFacts): boolean {
  return owners.some(
    ({ nodeId }) =>
      conditions.present.heldWithin(nodeId, promisedMs) &&
      !conditions.healthy.hasHeld(nodeId, promisedMs) &&
      world.state.nodes[nodeId]?.state === 'online',
  );
}

// ---- isolated nodes ----

function isolatedOwnerId({ conditions, service: { nodeId }, group }: OutageFacts): number | null {
  return nodeId !== null && !group.includes(nodeId) && conditions.onDisk.hasHeld(nodeId) ? nodeId : null;
}

/** Its lease is renewed over the disk until the view begins. Only a break of half a lease shows that it is not kept. */
function isKeptForNow({ world, conditions, owners, group }: OutageFacts): boolean {
  return (
    world.state.options.isolated === 'keep' &&
    conditions.needsDevice(group) &&
    owners.some(({ nodeId }) => !group.includes(nodeId) && conditions.onDisk.hasHeld(nodeId))
  );
}

/** True if only a reset of its isolated node can end it, and no view exists yet that could take over that node's resources. */
function awaitsViewForReset(facts: OutageFacts): boolean {
  const { world, conditions, service, group } = facts;
  const nodeId = isolatedOwnerId(facts);
  if (nodeId === null || !conditions.needsDevice(group)) return false;
  return world.state.nodes[nodeId]?.state === 'online' && world.node(nodeId).hasFailedToStop(service.sid);
}

/** True if it awaits its first start, and an isolated node that is up has not said whether it runs there. */
function awaitsIsolatedNode({ world, conditions, service, group }: OutageFacts): boolean {
  if (!service.state.startsWith('request_start') || service.isInterrupted) return false;
  // An agent that has started outside a view cannot vouch for anything, and a node that keeps its resources does not.
  const isUnreported = ({ commitIndex, agent, running }: SimNode): boolean =>
    (world.state.options.isolated === 'keep' && running.size > 0) ||
    commitIndex < service.addedIndex ||
    agent?.node.cluster?.acting.hasKnownAll === false;
  const probes = [...world.resources.pending].filter((each) => each.operation === 'monitor' && each.isAlive());
  const isOlder = (sid: string): boolean => (world.state.services[sid]?.addedIndex ?? 0) <= service.addedIndex;
  // A slot has room for only so many pending probes or stops. An idle node still vouches for what is older than the rest.
  const isSlotFull = ({ nodeId, isWatchdogArmed, stuckCount }: SimNode): boolean =>
    (isWatchdogArmed && stuckCount > mostLeftOut) ||
    probes.filter((each) => each.nodeId === nodeId && (isWatchdogArmed || isOlder(each.sid))).length > mostLeftOut;
  const isIsolated = (node: SimNode): boolean =>
    node.agent !== null && !group.includes(node.nodeId) && conditions.mayBeOnDisk(node);
  return world.nodes.some((node) => isIsolated(node) && (isUnreported(node) || isSlotFull(node)));
}

/**
 * Returns for how long the resource may wait for a late hand-over; 0 if there is none. It waits long only for resources with
 * which it belongs together, and for one more lease if its node cannot vouch for it alone.
 */
function handOverMs(facts: OutageFacts): number {
  const { world, history, service, members } = facts;
  const nodeId = isolatedOwnerId(facts);
  if (nodeId === null) return 0;
  const { running, commitIndex, longestBoundMs, stuckCount } = world.node(nodeId);
  const busy = Object.values(world.state.services).filter(
    ({ sid, nodeId: ownerId }) =>
      running.has(sid) || (ownerId === nodeId && (isSlowed(facts, sid) || history.failureAgeMs(sid) < recoveredMs)),
  );
  const related = [...members, ...requirementsOf(world.state, service)];
  // A node that has not heard of the resource does not know that it is down.
  if (busy.some((each) => related.includes(each) || commitIndex < service.addedIndex))
    return lateHandOverMs + longestBoundMs;
  const isTooMuch = Math.max(busy.length, stuckCount) > mostLeftOut;
  return isTooMuch || busy.some((each) => each.nodeId !== nodeId) ? longestBoundMs : 0;
}

// ---- queues ----

function othersOfType({ world, service }: OutageFacts, type: string): string[] {
  return Object.keys(world.state.services).filter((sid) => sid !== service.sid && typeOf(sid) === type);
}

/** A node restarts what lies between the resource and an indirect requirement, and the log does not show that. */
function earlierOf({ world, service }: OutageFacts): string[] {
  return [...service.after, ...requirementsOf(world.state, service).map(({ sid }) => sid)];
}

function isUnready({ world }: OutageFacts, sid: string): boolean {
  return !world.resources.isReady(sid, world.nowMs - probeSeenMs);
}

/** Returns the time that these resources need to get ready, one after the other. A broken probe is a fault that lasts. */
function readyMs({ world: { resources } }: OutageFacts, sids: readonly string[], eachMs: number): number {
  if (sids.some((sid) => resources.neverGetsReady(sid))) return whileTheFaultLasts();
  return sids.reduce((sum, sid) => sum + eachMs + (resources.traits.get(sid)?.readyMs ?? 0), 0);
}

function awaitsBootingVms(facts: OutageFacts): boolean {
  const { world, history, service } = facts;
  const { maxBooting } = world.state.options;
  if (maxBooting === 0) return false;
  // A quick start may lie between two samples.
  const isNew = (sid: string): boolean => history.running.hasHeld(sid) && !history.running.hasHeld(sid, bootingMs);
  const booting = othersOfType(facts, 'vm').filter(
    (sid) => history.starting.heldWithin(sid, bootingMs) || isNew(sid) || isUnready(facts, sid),
  );
  const isEarlier = (sid: string): boolean => service.requires.includes(sid) || service.after.includes(sid);
  return (typeOf(service.sid) === 'vm' && booting.length >= maxBooting) || booting.some(isEarlier);
}

/** A failover waits for its probes for `probeWaitMs` at most. Any other start waits until they have ended. */
function isBeingProbed({ history, service: { sid, state, hasVanished } }: OutageFacts): boolean {
  if (state === 'recovery') return hasVanished === true || !history.recovering.hasHeld(sid, probeWaitMs);
  return state === 'request_start';
}

function awaitsProbe(facts: OutageFacts): boolean {
  const { world, history, service } = facts;
  const { sid, state, nodeId } = service;
  const own = [...world.resources.pending].filter((each) => each.sid === sid && each.isAlive());
  if (state === 'recovery') return own.length > 0 && isBeingProbed(facts);
  // Its node cannot start it before the probe has ended for which the manager no longer waited.
  const probe = own.find((each) => each.nodeId === nodeId && each.operation === 'monitor');
  return state === 'started' && probe !== undefined && history.recovering.heldWithin(sid, world.nowMs - probe.beginsMs);
}

/** True if operations of at least that age on others of its type hold all workers of its node, or of one that has to probe it. */
function hasNoWorker(facts: OutageFacts, ageMs: number): boolean {
  const { world, service } = facts;
  const { sid, state, nodeId } = service;
  const ahead = [...world.resources.pending].filter(
    (each) =>
      each.sid !== sid &&
      typeOf(each.sid) === typeOf(sid) &&
      each.isAlive() &&
      Math.max(0, world.nowMs - each.beginsMs) >= ageMs,
  );
  const isFull = (id: number | null): boolean =>
    ahead.filter((each) => each.nodeId === id).length >= world.state.options.maxWorkers;
  if (isBeingProbed(facts)) return world.nodes.some((node) => isFull(node.nodeId));
  return state !== 'fence' && state !== 'recovery' && isFull(nodeId);
}

/** True if the operations that hold all workers have outlasted the slowest one, or are those of VMs whose storage hangs. */
function doWorkersHang(facts: OutageFacts): boolean {
  const { world, service, owners } = facts;
  const { state, supplies } = world;
  const hangsOn = (nodeId: number, sid: string): boolean =>
    sid !== service.sid &&
    state.services[sid]?.nodeId === nodeId &&
    needsStorageAndNetwork(sid) &&
    ['hangs', 'sticks'].includes(supplies.storage(nodeId, storageOf(sid)).state);
  const isStuck = ({ nodeId }: SimNode): boolean =>
    Object.keys(state.services).filter((sid) => hangsOn(nodeId, sid)).length >= state.options.maxWorkers;
  return hasNoWorker(facts, slowestMs) || (needsStorageAndNetwork(service.sid) && owners.some(isStuck));
}

function awaitsDependant({ world: { state, resources }, history, service }: OutageFacts): boolean {
  if (service.state !== 'started' || history.starting.hasHeld(service.sid, dependantWaitMs)) return false;
  const busy = [...resources.pending].flatMap(({ sid }) => state.services[sid] ?? []);
  return busy.some((each) => each.state === 'request_stop' && requirementsOf(state, each).includes(service));
}
