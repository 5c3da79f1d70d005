/**
 * Keeps logs apart that are not copies of one another: those of two clusters, and the two sides of a forced quorum that
 * have both progressed. Their nodes treat each other as powered off, which only removes votes and grants. Neither log
 * is replaced until an operator sets it aside.
 */

import { type Problem, problem } from '../problem.js';
import { isDeviceQuorum, isQuorum, nodeName } from '../state/electorate.js';
import { areForeign, identityOf, isVoid, type Lineage, type Overruled } from '../state/lineage.js';
import { changedMsOf, entriesAfter, forcedIndexOf, type Log } from './log.js';
import type { Peers } from './membership.js';
import type { Conflict, Replica, ViewContext } from './replica.js';

/** A wall clock before the year 2004 or beyond 3000 is wrong. */
export const plausibleWallMs = { from: 2 ** 40, to: 2 ** 45 };
/** A node with another log counts for this long after it was last heard. */
const conflictMs = 12_000;

/** Returns what this node announces. Every message needs it, so it is cached. */
export function lineageOf(replica: Replica): Lineage {
  const { log, lastForced, overruled, announced } = replica;
  if (announced?.record === log.record && announced.lastForced === lastForced) return announced.lineage;
  const { forcedIndex } = log.committed;
  const unapplied = log.halt === null ? [] : entriesAfter(log.record, log.record.commitIndex);
  const lineage: Lineage = {
    ...(forcedIndex !== undefined && { forcedIndex }),
    ...identityOf(
      log.committed,
      unapplied.map(({ command }) => command),
    ),
    ...(replica.provisional !== undefined && { provisional: replica.provisional }),
    ...(overruled !== undefined && { overruled }),
    ...(lastForced.index > forcedIndexOf(log) && hasChangedSince(log, lastForced.index) && { contests: true }),
  };
  replica.announced = { record: log.record, lastForced, lineage };
  return lineage;
}

/** True if a user has changed this log after quorum was forced elsewhere. A forced index is a time, unless a clock was wrong. */
export function hasChangedSince(log: Log, forcedIndex: number): boolean {
  return forcedIndex > plausibleWallMs.from && changedMsOf(log) > forcedIndex;
}

export function isOverruled({ overruled, log }: Replica): boolean {
  return isVoid(overruled, forcedIndexOf(log));
}

export function noteOverruled(replica: Replica, overruled: Overruled): void {
  if (overruled.throughIndex <= (replica.overruled?.throughIndex ?? 0)) return;
  replica.overruled = overruled;
  replica.announced = null;
  if (isVoid(overruled, replica.lastForced.index)) replica.lastForced = { index: 0, nodeId: replica.selfId };
}

/** Returns why this node and the sender of a message must not share a view; null if they may. */
export function conflictWith(replica: Replica, peers: Peers, other: Lineage): Conflict['kind'] | null {
  const own = lineageOf(replica);
  if (areForeign(own.hosts === undefined && own.clusterId === undefined ? prevailing(peers) : own, other))
    return 'foreign';
  const [ownIndex, otherIndex] = [own.forcedIndex ?? 0, other.forcedIndex ?? 0];
  if (ownIndex === otherIndex) return null;
  if (isVoid(own.overruled, ownIndex) !== isVoid(own.overruled, otherIndex)) return 'overruled';
  return (ownIndex < otherIndex ? own : other).contests ? 'contested' : null;
}

/** A node with an empty log joins the cluster to which most of its peers belong. */
function prevailing(peers: Peers): Lineage {
  const known = [...peers.values()].flatMap(({ heartbeat }) => (heartbeat?.hosts === undefined ? [] : heartbeat));
  const [first = {}] = known;
  if (!known.some((each) => areForeign(first, each))) return first;
  const weightOf = (one: (typeof known)[number]): number =>
    2 * known.filter((each) => !areForeign(one, each)).length + Number(one.epoch > 0);
  return known.reduce((best, each) => (weightOf(each) > weightOf(best) ? each : best));
}

export function currentConflicts({ conflicts }: Replica, nowMs: number): Conflict[] {
  return [...conflicts.values()].filter(
    ({ heardMs, activeUntilMs }) => nowMs < Math.max(heardMs + conflictMs, activeUntilMs),
  );
}

/** Returns `idleSinceMs` of a conflict with a node that has just announced this. */
export function idleSinceMsOf({ provisional }: Lineage, last: Conflict | undefined, nowMs: number): number | null {
  if (!provisional?.isIdle) return null;
  return last !== undefined && nowMs < last.heardMs + conflictMs ? (last.idleSinceMs ?? nowMs) : nowMs;
}

/** A node that has just booted is idle until its first view. So being idle counts no sooner than being silent does. */
function staysIdle({ idleSinceMs, heardMs }: Conflict): boolean {
  return idleSinceMs !== null && heardMs - idleSinceMs >= conflictMs;
}

/** Returns the removed nodes that are heard now, and are working or have a log that conflicts with this one. */
export function rivalRemovedIds({ removed, conflicts }: Replica, nowMs: number): number[] {
  return [...removed].flatMap(([nodeId, work]) =>
    [work, conflicts.get(nodeId)].some((sign) => sign != null && nowMs < sign.heardMs + conflictMs) ? nodeId : [],
  );
}

/** True until an overruled node has stopped or been reset. Its lease came from its own votes, so no silence here proves that. */
export function awaitsOverruled({ conflicts }: Replica, nowMs: number): boolean {
  return conflicts.size > 0 && [...conflicts.values()].some(({ activeUntilMs }) => nowMs < activeUntilMs);
}

/**
 * Returns why these nodes must not begin to work while they hear another log; null if they may. A cluster that is
 * working is never stopped by one.
 */
export function whyInConflict(replica: Replica, liveIds: readonly number[], context: ViewContext): string | null {
  const { configured, participants, nowMs } = context;
  const conflicts = currentConflicts(replica, nowMs);
  if (conflicts.length === 0 || liveIds.some((nodeId) => participants.get(nodeId)?.heartbeat?.epoch)) return null;
  const { committed, electorate } = replica.log;
  const isRegistered = (nodeId: number): boolean =>
    committed.nodes[nodeId] !== undefined &&
    committed.nodes[nodeId].bootId === participants.get(nodeId)?.heartbeat?.bootId;
  const blocks = (other: Conflict): boolean => {
    const { kind, lineage, mayHaveView, activeUntilMs } = other;
    // An overruled node may have started resources before it heard of that.
    if (kind !== 'foreign') return (kind === 'contested' || nowMs < activeUntilMs) && !liveIds.some(isRegistered);
    // Quorum may have been forced on a reinstalled node, which now runs this cluster's resources.
    if (isQuorum(configured, liveIds)) {
      const mayRun = mayHaveView && !staysIdle(other);
      return mayRun && (lineage.forcedIndex ?? 0) > forcedIndexOf(replica.log) && !liveIds.some(isRegistered);
    }
    // Corosync's quorum may rest on the votes of the other cluster's nodes.
    return (
      mayHaveView || !(isDeviceQuorum(configured, liveIds) || (electorate?.isForced && liveIds.some(isRegistered)))
    );
  };
  const conflict = conflicts.find(blocks);
  return conflict === undefined
    ? null
    : describeConflict(replica, conflict, nodeName(configured, conflict.nodeId)).text;
}

const setAside = "run 'holdfast store set-aside'";
const compare = "compare 'holdfast export --store' on both sides";

/** A working majority refuses to set its log aside, and an overruled force is void for good. So it takes another force. */
function howToChoose(forced: string): string {
  const restore = 'copy corosync.conf from the majority if nodes were removed';
  const keepMajority = `to keep the majority's log, ${setAside} ${forced}, and ${restore}`;
  return `${compare}; ${keepMajority}; to keep the forced log, power off the majority, and run 'holdfast force-quorum' ${forced}`;
}

export const overruledHere = problem(
  'quorum was forced on this node, but the others have continued without it, so it starts nothing',
  howToChoose('here'),
);

/** @param names the nodes with the other log */
export function describeConflict(
  replica: Replica,
  { kind, lineage }: Pick<Conflict, 'kind' | 'lineage'>,
  names: string,
): Problem {
  if (kind === 'foreign') {
    const ids = `cluster id ${lineage.clusterId ?? 'none'} there, ${lineageOf(replica).clusterId ?? 'none'} here`;
    return problem(
      `the log on ${names} belongs to another cluster (${ids}), so the two sides ignore each other`,
      `${setAside} on each node that came from another cluster`,
    );
  }
  if (kind === 'contested') {
    return problem(
      `the logs here and on ${names} have forked, because quorum was forced on one side and the other has accepted changes since`,
      `${compare}, and ${setAside} on each node of the side that you give up, which also needs the other side's corosync.conf`,
    );
  }
  if (isOverruled(replica)) return overruledHere;
  return problem(
    `quorum was forced on ${names}, but the cluster has continued without that log, so nothing starts there`,
    howToChoose('there'),
  );
}
