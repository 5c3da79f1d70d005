import type { Electorate } from '../state/electorate.js';
import { areEnough, nodesToExclude } from './exclusion.js';
import { nodeToRestart } from './large-packets.js';
import { badLinks, isLosingPulses, type LinkReport, pulseMs } from './links.js';

/**
 * Decides when this node leaves the ring ("aside"): it stops its own corosync, so that the others can form a ring
 * without it, and starts it again when its links have recovered (§2.5).
 *
 * A node only ever decides for itself. If it decides wrongly, or not at all, no other node loses its lease.
 */
export interface Aside {
  state: AsideState;
  /** -Infinity: this agent has never left the ring. */
  sinceMs: number;
  /** How long corosync has delivered nothing because of this node, see `noteUnrest`. */
  unrestMs: number;
  checkedMs: number;
  /** When this node became eligible to rejoin the ring; null while it is not. */
  readySinceMs: number | null;
  /** Number of returns that did not last. */
  returns: number;
  /** The node leaves only to restart its corosync, see `nodeToRestart`. */
  isRestart: boolean;
  /** How long corosync has been stuck while it was this node's turn to restart it. */
  stuckMs: number;
  /** Number of such restarts, and the time of the last one. */
  restarts: number;
  restartedMs: number;
}

export type AsideState =
  /** Corosync is running, or was not stopped by the agent. */
  | 'in'
  /** Corosync was asked to stop. */
  | 'leaving'
  /** Corosync is stopped. */
  | 'aside'
  /** Corosync was asked to start. */
  | 'returning';

const transitions: Readonly<Record<AsideState, readonly AsideState[]>> = {
  in: ['leaving'],
  // The command may fail. The node then checks its links again before it retries.
  leaving: ['aside', 'in'],
  // An operator may start corosync manually.
  aside: ['returning', 'in'],
  returning: ['in'],
};

/** Heartbeats come every second. If no quorum has been heard for this long, corosync is not delivering. */
export const lateMs = 2_500;
/** A command to stop or start corosync has failed if it has had no effect after this time. */
const repeatMs = 20_000;
/**
 * The links have to be good for this long before the node rejoins. The time doubles with each return that does not
 * last.
 */
const goodBeforeReturnMs = 30_000;
const longestWaitMs = 600_000;
/**
 * If the node would lose its lease before that, it is enough that no link has counted against it for this long. A bad
 * link counts only against the end that should leave, even if that end does not know yet. The others keep their leases
 * even if the links fail again. But each attempt disrupts them, so it is made only `hurriedReturns` times in a row.
 */
const goodBeforeHurriedReturnMs = 4_000;
const hurriedReturns = 3;
/** Time from the start of corosync until the node is granted leases again, on top of `settleMs`. */
const startMs = 5_000;
/** A node that has been back for this long has returned for good. */
const backForGoodMs = 3_600_000;
/**
 * The others can briefly appear to lack quorum when this agent has just started and has not heard all of them yet, or
 * when their reports are lost. So the condition must persist for this long.
 */
const neededForMs = 8_000;
/** If too many nodes have left the ring, they rejoin one at a time, this far apart. */
const returnGapMs = 4_000;

/** @param returns null unless this node had left the ring when its previous agent exited */
export function newAside(returns: number | null, nowMs: number): Aside {
  return {
    state: returns === null ? 'in' : 'aside',
    sinceMs: returns === null ? Number.NEGATIVE_INFINITY : nowMs,
    unrestMs: 0,
    checkedMs: 0,
    readySinceMs: null,
    returns: returns ?? 0,
    isRestart: false,
    stuckMs: 0,
    restarts: 0,
    restartedMs: Number.NEGATIVE_INFINITY,
  };
}

/** Returns how often this node has restarted its corosync because of large packets, unless that was long ago. */
export function recentRestarts({ restarts, restartedMs }: Aside, nowMs: number): number {
  return nowMs - restartedMs < backForGoodMs ? restarts : 0;
}

/**
 * Returns how long a lease has to be to outlast a corosync restart, during which the others may grant nothing. With
 * default times, the node is back in a view 8 s after corosync has stopped.
 */
export function restartTakesMs(settleMs: number): number {
  return settleMs + 3_000;
}

/** True if this node is outside the ring, and nothing keeps it from rejoining within seconds. */
export function isAboutToReturn({ state, isRestart, readySinceMs, returns }: Aside): boolean {
  return state === 'returning' || isRestart || (readySinceMs !== null && returns < hurriedReturns);
}

function enter(aside: Aside, to: AsideState, nowMs: number): void {
  if (!transitions[aside.state].includes(to)) return;
  aside.state = to;
  aside.sinceMs = nowMs;
  aside.readySinceMs = null;
  aside.unrestMs = 0;
  aside.stuckMs = 0;
  if (to === 'in') aside.isRestart = false;
}

export interface RingSituation {
  readonly selfId: number;
  /** The agent is connected to corosync. */
  readonly connected: boolean;
  /** When corosync last delivered heartbeats from a quorum. */
  readonly deliveredMs: number;
  /** How long corosync may need to form a new ring after a node was lost. */
  readonly settleMs: number;
  /** The same without the wait for a quorum device. A node that loses packets tolerates a silent ring for no longer. */
  readonly patienceMs: number;
  readonly electorate: Electorate;
  /** Time until this node's lease expires; 0 or less if it holds none. */
  readonly leaseLeftMs: number;
  /** The last part of the lease is needed to hand over the resources, so a return has to succeed this much earlier. */
  readonly handOverMs: number;
  /** Another node says that this one should leave. */
  readonly isExcludedByOthers: boolean;
  /** All current reports, including this node's own. */
  readonly reports: readonly LinkReport[];
  readonly nowMs: number;
}

export type AsideCommand = 'stop' | 'start';

/** Returns what to do with this node's corosync; null for nothing. It is called about once a second. */
export function considerRing(aside: Aside, situation: RingSituation): AsideCommand | null {
  const { nowMs, connected } = situation;
  switch (aside.state) {
    case 'in':
      noteUnrest(aside, situation);
      if (!connected) return null;
      if (aside.unrestMs >= situation.patienceMs && isStillAtFault(situation)) return command(aside, 'leaving', nowMs);
      return aside.stuckMs >= situation.settleMs * 2 ** recentRestarts(aside, nowMs) ? restart(aside, nowMs) : null;
    case 'leaving':
      if (!connected) enter(aside, 'aside', nowMs);
      else if (nowMs - aside.sinceMs >= repeatMs) {
        enter(aside, 'in', nowMs);
        // It has never left, so this does not count as a return.
        aside.sinceMs = Number.NEGATIVE_INFINITY;
      }
      return null;
    case 'aside':
      if (connected) enter(aside, 'in', nowMs);
      return !connected && (isRestarted(aside, situation) || mayReturn(aside, situation))
        ? command(aside, 'returning', nowMs)
        : null;
    case 'returning':
      if (connected) enter(aside, 'in', nowMs);
      if (connected || nowMs - aside.sinceMs < repeatMs) return null;
      aside.sinceMs = nowMs;
      return 'start';
  }
}

function command(aside: Aside, to: 'leaving' | 'returning', nowMs: number): AsideCommand {
  if (to === 'leaving') aside.returns = nowMs - aside.sinceMs < backForGoodMs ? aside.returns + 1 : 0;
  enter(aside, to, nowMs);
  return to === 'leaving' ? 'stop' : 'start';
}

function restart(aside: Aside, nowMs: number): AsideCommand {
  aside.restarts = recentRestarts(aside, nowMs) + 1;
  aside.restartedMs = nowMs;
  enter(aside, 'leaving', nowMs);
  aside.isRestart = true;
  return 'stop';
}

/**
 * Corosync has to stay down until the others have noticed that their links to it are down. They do so within half a
 * token timeout, and `settleMs` is more than two. If another link has gone bad meanwhile, the ring may be better off
 * without this node.
 */
function isRestarted(aside: Aside, { selfId, electorate, reports, settleMs, nowMs }: RingSituation): boolean {
  if (!aside.isRestart || nowMs - aside.sinceMs < settleMs / 2) return false;
  aside.isRestart = !nodesToExclude(reports, electorate, selfId).includes(selfId);
  return aside.isRestart;
}

/**
 * Accumulates the time in which corosync delivers nothing while this node is one of those that should leave. A broken
 * ring may deliver for a few seconds now and then, so at all other times the sum decays at a quarter of the rate. After
 * the loss of a node, the ring is silent for less than `patienceMs`, unless it waits for a quorum device.
 *
 * It is urgent if another node has left in place of this one, because that node can rejoin only while it holds a lease.
 * The time then counts double, and also while the ring works.
 */
function noteUnrest(aside: Aside, situation: RingSituation): void {
  const { deliveredMs, patienceMs, selfId, electorate, reports, nowMs } = situation;
  const passedMs = Math.min(nowMs - aside.checkedMs, lateMs);
  aside.checkedMs = nowMs;
  const isUrgent = reports.some(({ inRing, hasLease }) => !inRing && hasLease);
  const isExcluded = (): boolean => believesOthers(situation) || nodesToExclude(reports, electorate).includes(selfId);
  const isUnrest = (nowMs - deliveredMs > lateMs || isUrgent) && isExcluded();
  const speed = isUnrest ? (isUrgent ? 2 : 1) : -1 / 4;
  // A silence is detected only after `lateMs`. That time counts too, or a series of short outages would never add up.
  const unseenMs = isUnrest && !isUrgent && nowMs - passedMs - deliveredMs <= lateMs ? lateMs : 0;
  // The pulses lost in a short outage are counted as missing only when it ends, so the sum must outlast that moment.
  aside.unrestMs = Math.min(Math.max(0, aside.unrestMs + speed * passedMs + unseenMs), patienceMs + pulseMs);
  const isStuck = nodeToRestart(reports, electorate) === selfId;
  aside.stuckMs = Math.max(0, aside.stuckMs + (isStuck ? passedMs : -passedMs / 4));
}

/**
 * A link counts as bad for up to half a minute after its last lost pulse. If something else disrupts the ring in that
 * time, leaving would not help, and the lease may expire before the node can rejoin. So it must be losing pulses now,
 * on a link to a node that stays in the ring.
 */
function isStillAtFault(situation: RingSituation): boolean {
  const { selfId, electorate, reports } = situation;
  if (believesOthers(situation)) return true;
  const excluded = nodesToExclude(reports, electorate);
  const staying = reports.filter(({ nodeId, inRing, hasLease }) => (inRing || hasLease) && !excluded.includes(nodeId));
  const stayingIds = staying.map(({ nodeId }) => nodeId);
  return excluded.includes(selfId) && isLosingPulses(reports, selfId, stayingIds);
}

/**
 * A node that was away may have an outdated electorate in its log, and so decide wrongly. Without a lease it has
 * nothing to lose, so it also leaves when another node selects it.
 */
function believesOthers({ isExcludedByOthers, leaseLeftMs }: RingSituation): boolean {
  return isExcludedByOthers && leaseLeftMs <= 0;
}

/**
 * Decides whether this node may rejoin the ring. There are three reasons:
 * - Its links have been good for long enough.
 * - The others have no quorum without it.
 * - The ring would be better off without another node, because links that do not involve this one have gone bad.
 */
function mayReturn(aside: Aside, situation: RingSituation): boolean {
  const { selfId, electorate, reports, nowMs, leaseLeftMs, handOverMs, settleMs } = situation;
  const excluded = nodesToExclude(reports, electorate, selfId);
  if (excluded.includes(selfId)) {
    aside.readySinceMs = null;
    return false;
  }
  aside.readySinceMs ??= nowMs;
  const readyMs = nowMs - aside.readySinceMs;
  const goodLongEnoughMs = Math.min(goodBeforeReturnMs * 2 ** aside.returns, longestWaitMs);
  // corosync.conf may have been corrected meanwhile. The only way to find out is to rejoin.
  if (believesOthers(situation)) return readyMs >= goodLongEnoughMs;
  const idsOf = (some: readonly LinkReport[]): number[] => some.map(({ nodeId }) => nodeId);
  // If it hears too few nodes, its links are not good. But it may be that only the pulses are blocked.
  if (!areEnough(electorate, idsOf(reports))) return readyMs >= longestWaitMs;
  const inRing = reports.filter((report) => report.inRing && report.nodeId !== selfId);
  if (!areEnough(electorate, idsOf(inRing))) {
    const before = reports.filter(({ inRing, nodeId }) => !inRing && nodeId < selfId && !excluded.includes(nodeId));
    // A short lease expires within `neededForMs`. If another node reports that it has left in place of this one, there
    // is no doubt.
    const isReplaced = reports.some(({ nodeId, inRing, hasLease }) => !inRing && hasLease && excluded.includes(nodeId));
    return readyMs >= (isReplaced ? 0 : neededForMs) + before.length * returnGapMs;
  }
  const withSelf = reports.filter(
    ({ nodeId }) => nodeId === selfId || inRing.some((report) => report.nodeId === nodeId),
  );
  const isLate = leaseLeftMs > 0 && leaseLeftMs <= handOverMs + settleMs + startMs;
  const isLastChance = isLate && aside.returns < hurriedReturns;
  if (isLastChance && readyMs >= goodBeforeHurriedReturnMs) return true;
  if (badLinks(withSelf).some(({ a, b }) => a === selfId || b === selfId)) return readyMs >= settleMs;
  return readyMs >= goodLongEnoughMs;
}
