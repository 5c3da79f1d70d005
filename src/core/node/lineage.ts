/** What this node concludes when it hears which log another one has (log/lineage.ts). */

import { takeoverMs } from '../fencing/budget.js';
import { isHeld, slowRenewalMs } from '../fencing/lease.js';
import { isSuperseded, noteForcedIndex } from '../log/forced-quorum.js';
import { conflictWith, describeConflict, hasChangedSince, isOverruled, noteOverruled } from '../log/lineage.js';
import { forcedIndexOf } from '../log/log.js';
import { type Effect, notice } from '../protocol/effects.js';
import { nodeName } from '../state/electorate.js';
import type { Lineage } from '../state/lineage.js';
import { lineageSince, storesLineage } from '../state/needed-version.js';
import type { ClusterPart } from './local-node.js';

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
