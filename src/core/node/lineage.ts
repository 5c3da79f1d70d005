/** What this node concludes when it hears which log another one has (log/lineage.ts). */

import { takeoverMs } from '../fencing/budget.js';
import { isHeld, slowRenewalMs } from '../fencing/lease.js';
import { isUnarmed } from '../fencing/watchdog-control.js';
import { isSuperseded, noteForcedIndex } from '../log/forced-quorum.js';
import {
  conflictWith,
  describeConflict,
  hasChangedSince,
  idleSinceMsOf,
  isOverruled,
  lineageOf,
  noteOverruled,
} from '../log/lineage.js';
import { forcedIndexOf } from '../log/log.js';
import { sometimes } from '../marks.js';
import { type Effect, notice } from '../protocol/effects.js';
import { nodeName, votesOf } from '../state/electorate.js';
import { areForeign, type Lineage } from '../state/lineage.js';
import type { ClusterPart, Turn } from './local-node.js';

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
  if (fromId === cluster.selfId) {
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
    idleSinceMs: idleSinceMsOf(lineage, replica.conflicts.get(fromId), nowMs),
    heardMs: nowMs,
  };
  if (replica.conflicts.get(fromId)?.kind !== kind)
    notice(effects, 'store', 'error', describeConflict(replica, conflict, nodeName(cluster.configured, fromId)).text);
  sometimes('logs-conflict');
  replica.conflicts.set(fromId, conflict);
  // A node with an empty log believes the first cluster that it hears.
  if (kind === 'foreign' && replica.lastForced.index === lineage.forcedIndex)
    replica.lastForced = { index: 0, nodeId: cluster.selfId };
}

/** Bounds what a faulty member can make this node remember and announce. */
const maxAbsent = 128;

/**
 * Handles a pulse or a disk slot of a node that corosync.conf does not list. Nodes that were removed after a forced quorum may be a
 * quorum according to their own files, so they count for the choice between the two logs, and for nothing else. Returns true
 * if the sender needs an answer.
 * @param isWorking the sender may be running resources
 */
export function hearRemoved(
  cluster: ClusterPart,
  heard: {
    readonly fromId: number;
    readonly lineage: Lineage;
    readonly isCurrent: boolean;
    readonly isWorking: boolean;
  },
  nowMs: number,
  effects: Effect[],
): boolean {
  const { replica, times } = cluster;
  const { fromId, lineage, isCurrent, isWorking } = heard;
  // A node that has set its forced log aside still has to say that this is void.
  if ((lineage.forcedIndex ?? 0) >= forcedIndexOf(replica.log))
    return (lineage.overruled?.throughIndex ?? 0) < (replica.overruled?.throughIndex ?? 0);
  const { removed } = replica;
  if (areForeign(lineageOf(replica), lineage) || (removed.size >= maxAbsent && !removed.has(fromId))) return true;
  if (isCurrent && isWorking) removed.set(fromId, { heardMs: nowMs, activeUntilMs: nowMs + takeoverMs(times.boundMs) });
  else if (!removed.has(fromId)) removed.set(fromId, null);
  hearLineage(cluster, heard, nowMs, effects);
  return true;
}

/**
 * A forced log that has been in use for this long with corosync's votes is the working cluster. Removed nodes that were
 * booted out of its earshot must not reset it.
 */
export const establishedMs = 86_400_000;

/** Updates what this node announces about its forced log. It must be called after every event. */
export function noteProvisional({ cluster, nowMs }: Turn): void {
  const { replica, acting, watchdog, otherIds } = cluster;
  const { forcedIndex, electorate } = replica.log.committed;
  if (forcedIndex === undefined || electorate === undefined) return;
  const isEstablished = !electorate.isForced && nowMs - (acting.knownAllSinceMs ?? nowMs) >= establishedMs;
  const listenedIds = new Set([...otherIds, ...replica.removed.keys()]);
  const absentIds = [...listenedIds].filter((id) => votesOf(electorate, [id]) === 0).slice(0, maxAbsent);
  const isIdle = replica.view === null && isUnarmed(watchdog);
  const next = isEstablished && !isIdle ? undefined : ({ absentIds, isIdle, hearsAll: true } as const);
  const last = replica.provisional;
  if (last?.isIdle === next?.isIdle && last?.absentIds.join() === next?.absentIds.join()) return;
  replica.provisional = next;
  replica.announced = null;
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
  // A forced side that cannot hear of the overruling would keep running the resources.
  const isHeard = provisional !== undefined && (provisional.hearsAll || provisional.absentIds.includes(cluster.selfId));
  if (isNews && isHeard && hasContinued(cluster, forcedIndex, provisional.isIdle, nowMs))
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
  if (acting.knownAllSinceMs === null || tookPart || !isHeld(lease, nowMs)) return false;
  const hasRunLong =
    progress.atMs - acting.knownAllSinceMs >= times.boundMs && nowMs - lease.echoedMs < slowRenewalMs(lease);
  return isForcedIdle || hasRunLong || hasChangedSince(replica.log, forcedIndex);
}
