/**
 * The single answer to "can the cluster decide?" (§2.8): it can if this node has recently seen it commit, or seen that
 * no commit is pending. Neither a view nor corosync's quorum shows that, because both outlive a leader that has
 * stopped.
 */

import { lastIndex } from '../log/log.js';
import { isQuorate } from '../log/membership.js';
import { hasCaughtUp, isSettledLeader } from '../log/replica.js';
import { hasDevice } from '../state/electorate.js';
import type { ClusterPart, LocalNode, Turn } from './local-node.js';
import { hasCurrentView, reportOf } from './members.js';
import type { Progress } from './memory.js';
import { followsDeviceVote, lacksDeviceVote } from './quorum-device/vote.js';

/**
 * After this time without progress, changes are refused and the status says so. A busy leader or a slow disk has
 * recovered by then.
 */
export const stalledAfterMs = 10_000;

/** Must be called after every event that may have changed the view or the log. */
export function noteProgress({ node, cluster, nowMs }: Turn): void {
  const { replica, heartbeats } = cluster;
  const progress: Progress = cluster.progress;
  const { view, leadership } = replica;
  const { record } = node.log;
  const isIdle = leadership === null ? lastIndex(record) === record.commitIndex : isSettledLeader(replica);
  const isWorking =
    hasCaughtUp(replica) && !awaitsDeviceView(cluster) && (isIdle || record.commitIndex !== progress.commitIndex);
  // A view proves nothing beyond the last heartbeat of its leader.
  if (isWorking && view?.epoch === record.enteredEpoch && reportOf(cluster, view.leaderId) !== null)
    progress.atMs = Math.max(progress.atMs, heartbeats.heardMs.get(view.leaderId) ?? 0);
  progress.commitIndex = record.commitIndex;
  progress.stalledMs = nowMs - progress.atMs;
}

/**
 * True if there is a quorum device and a member of the view is missing, or any voter while there is no view. The next view may
 * then have to wait for minutes (§3).
 */
export function awaitsDeviceView({ replica: { view }, electorate, peers }: ClusterPart): boolean {
  return hasDevice(electorate) && (view?.members ?? electorate.nodes).some(({ nodeId }) => !peers.has(nodeId));
}

export interface Stall {
  readonly cause: 'no-quorum' | 'no-device-vote' | 'no-view' | 'no-commit';
  /** A clause for the operator. */
  readonly text: string;
}

/** Returns why this node cannot get anything committed now; null if it can, as far as it knows. */
export function stallOf(node: LocalNode, cluster: ClusterPart): Stall | null {
  if (lacksDeviceVote(node, cluster) && followsDeviceVote(node, cluster))
    return { cause: 'no-device-vote', text: 'this node cannot reach the quorum device: use another node' };
  if (!isQuorate(node.membership)) return { cause: 'no-quorum', text: 'there is no quorum' };
  const { replica, progress } = cluster;
  if (!hasCurrentView(cluster))
    return { cause: 'no-view', text: replica.waitingFor ?? 'the cluster is still forming: try again' };
  if (progress.stalledMs < stalledAfterMs) return null;
  if (node.log.halt !== null) {
    const halted = `the log is halted before entry ${node.log.record.commitIndex + 1}`;
    const leader = reportOf(cluster, replica.view?.leaderId ?? 0);
    const isPast = leader !== null && !leader.isLogHalted && leader.commitIndex > node.log.record.commitIndex;
    return { cause: 'no-commit', text: isPast ? `${halted} on this node: use another node` : halted };
  }
  const text = `the cluster has committed nothing for ${Math.round(progress.stalledMs / 1_000)} s: check corosync and the nodes' disks`;
  return { cause: 'no-commit', text: replica.waitingFor ?? text };
}
