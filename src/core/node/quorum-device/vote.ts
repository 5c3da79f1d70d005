/**
 * Corosync counts the vote of a quorum device only on the nodes that reach the device, so one node of a quorate ring
 * may have no quorum (§3). Every commit needs that node, so it follows the others. The vote gives it no lease, and it
 * gets no resources.
 */

import { isInquorate } from '../../log/membership.js';
import { hasDevice } from '../../state/electorate.js';
import type { ClusterPart, LocalNode } from '../local-node.js';
import { isWitness, reportOf } from '../members.js';

export function lacksDeviceVote({ membership }: LocalNode, { electorate }: ClusterPart): boolean {
  return hasDevice(electorate) && isInquorate(membership);
}

/**
 * True if this member reports that it lacks the vote. Its silence does not count, because it holds no quorum
 * (fencing/takeover.ts).
 */
export function reportsNoDeviceVote(cluster: ClusterPart, nodeId: number): boolean {
  if (!hasDevice(cluster.electorate) || isWitness(cluster, nodeId)) return false;
  const report = reportOf(cluster, nodeId);
  return report?.leadsLast === true && report.cannotDecide === undefined;
}

/** True if the leader of this node's view is in its ring, and has the vote. */
export function followsDeviceVote(node: LocalNode, { replica, peers, electorate, selfId }: ClusterPart): boolean {
  const leaderId = replica.view?.leaderId ?? selfId;
  const heartbeat = peers.get(leaderId)?.heartbeat;
  if (leaderId === selfId || heartbeat == null || heartbeat.leadsLast) return false;
  const isInRing = node.membership.quorum?.members.includes(leaderId) === true;
  return isInRing && hasDevice(electorate);
}
