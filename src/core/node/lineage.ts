/** What this node concludes when it hears which log another one has (log/lineage.ts), and how an operator ends a conflict. */

import { takeoverMs } from '../fencing/budget.js';
import { isHeld, slowRenewalMs } from '../fencing/lease.js';
import { isCounting } from '../fencing/watchdog-control.js';
import { setAside } from '../log/archiving.js';
import { isSuperseded, noteForcedIndex } from '../log/forced-quorum.js';
import {
  conflictWith,
  currentConflicts,
  describeConflict,
  hasChangedSince,
  isOverruled,
  noteOverruled,
} from '../log/lineage.js';
import { forcedIndexOf } from '../log/log.js';
import { type Problem, problem } from '../problem.js';
import { type Effect, notice } from '../protocol/effects.js';
import { isQuorum, nodeName } from '../state/electorate.js';
import type { Lineage } from '../state/lineage.js';
import { lineageSince, storesLineage } from '../state/needed-version.js';
import type { ClusterPart, Turn } from './local-node.js';
import { memberIds } from './members.js';

/**
 * Must be called before a heartbeat, a pulse or a message of a view change is handled.
 * @param isCurrent false for a slot of the heartbeat disk that may be years old
 */
export function hearLineage(
  cluster: ClusterPart,
  { fromId, lineage, isCurrent }: { readonly fromId: number; readonly lineage: Lineage; readonly isCurrent: boolean },
  nowMs: number,
  effects: Effect[],
): void {
  const { replica, peers } = cluster;
  if (replica.protocol < lineageSince || fromId === cluster.selfId) {
    noteForcedIndex(replica, fromId, lineage.forcedIndex);
    return;
  }
  let kind = conflictWith(replica, peers, lineage);
  if (kind !== 'foreign' && (lineage.forcedIndex !== undefined || lineage.overruled !== undefined)) {
    hearOfForce(cluster, fromId, lineage, nowMs);
    kind = conflictWith(replica, peers, lineage);
  }
  if (!isCurrent) return;
  if (kind === null) {
    replica.conflicts.delete(fromId);
    return;
  }
  const mayRun = kind === 'overruled' && !lineage.provisional?.isIdle && !isOverruled(replica);
  const boundMs = peers.get(fromId)?.heartbeat?.fenceBoundMs ?? cluster.times.boundMs;
  const conflict = {
    activeUntilMs: mayRun ? nowMs + takeoverMs(boundMs) : 0,
    nodeId: fromId,
    kind,
    lineage,
    mayHaveView: peers.get(fromId)?.heartbeat?.epoch !== 0,
    heardMs: nowMs,
  };
  if (replica.conflicts.get(fromId)?.kind !== kind)
    notice(effects, 'store', 'error', describeConflict(replica, conflict, nodeName(cluster.configured, fromId)).text);
  replica.conflicts.set(fromId, conflict);
  // A node with an empty log believes the first cluster that it hears.
  if (kind === 'foreign' && replica.lastForced.index === lineage.forcedIndex)
    replica.lastForced = { index: 0, nodeId: cluster.selfId };
}

function hearOfForce(
  cluster: ClusterPart,
  fromId: number,
  { forcedIndex = 0, overruled, provisional }: Lineage,
  nowMs: number,
): void {
  const { replica } = cluster;
  const afterIndex = forcedIndexOf(replica.log);
  if (overruled !== undefined) noteOverruled(replica, overruled);
  const isNews = forcedIndex > afterIndex && !isSuperseded(replica);
  if (
    isNews &&
    provisional?.absentIds.includes(cluster.selfId) &&
    hasContinued(cluster, forcedIndex, provisional.isIdle, nowMs)
  )
    noteOverruled(replica, { afterIndex, throughIndex: forcedIndex });
  noteForcedIndex(replica, fromId, forcedIndex);
}

/**
 * True if this node's side is working, and goes first. The operator has confirmed that this node was off, so whatever it
 * has done in this boot came after the force. If the forced side is working too, one of them has to be reset. That is
 * this side, unless it has accepted a change or has run for long enough to take over all resources.
 */
function hasContinued(
  { replica, lease, acting, progress, times }: ClusterPart,
  forcedIndex: number,
  isForcedIdle: boolean,
  nowMs: number,
): boolean {
  const tookPart = replica.forceAskedMs !== null && replica.forceAskedMs >= progress.atMs;
  if (acting.knownAllSinceMs === null || tookPart || !isHeld(lease, nowMs) || !storesLineage(replica.log.committed))
    return false;
  const hasRunLong =
    progress.atMs - acting.knownAllSinceMs >= times.boundMs && nowMs - lease.echoedMs < slowRenewalMs(lease);
  return isForcedIdle || hasRunLong || hasChangedSince(replica.log, forcedIndex);
}

/** Returns why an operator may not set this node's log aside now; null if that is safe. */
export function whyNotSetAside({ replica, watchdog, configured }: ClusterPart, nowMs: number): Problem | null {
  if (currentConflicts(replica, nowMs).length === 0)
    return problem('this node hears no node with another log', 'start the nodes whose log you want to keep first');
  if (replica.view !== null && isQuorum(configured, memberIds({ replica })))
    return problem(
      'a working majority of the cluster has the log of this node',
      "run this on the nodes that 'holdfast status' names",
    );
  if (isCounting(watchdog))
    return problem('this node may be running resources of its log', 'stop them first, or reboot it');
  return replica.storing ? null : problem('this node cannot write the archive', 'repair its disk first');
}

export function onSetAside({ cluster, nowMs, effects }: Turn): void {
  const { replica } = cluster;
  if (whyNotSetAside(cluster, nowMs) !== null) return;
  const fork = currentConflicts(replica, nowMs).find(({ kind }) => kind !== 'foreign');
  // The other side waits for this forced log until it hears that it is void.
  if (fork?.lineage.contests)
    noteOverruled(replica, { afterIndex: fork.lineage.forcedIndex ?? 0, throughIndex: forcedIndexOf(replica.log) });
  setAside(replica, fork === undefined ? 'foreign' : 'forked', effects);
}
