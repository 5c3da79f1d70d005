/** The conditions under which a node outside the view gets leases over the heartbeat disk (§2.6). ../grants.ts has the table. */

import { slowRenewalMs } from '../../fencing/lease.js';
import { hasCaughtUp } from '../../log/replica.js';
import { awakeOf } from '../../lrm/lrm.js';
import { isRunning, isStopped } from '../../lrm/states.js';
import { provedDead, type ServiceRecord } from '../../state/cluster-state.js';
import { type ClusterPart, hasHeartbeatDisk, type LocalNode } from '../local-node.js';
import { isHolder } from '../members.js';

/**
 * True if the node has handed over with its watchdog still armed, and holds nothing. No break in its grants is too long
 * then, because no failover depends on the silence of this boot.
 */
export function isReleasedArmed(node: LocalNode, cluster: ClusterPart, nodeId: number): boolean {
  const pulse = cluster.disk.slots.get(nodeId)?.pulse;
  if (pulse?.withdrawn?.isArmed !== true) return false;
  // The log still lists the released source of a migration while it waits for the target.
  return !isHolder(node, cluster, nodeId) || node.log.committed.nodes[nodeId]?.releasedBootId === pulse.bootId;
}

/** True if the node's slot says that it needs more time for its hand-over. */
export function asksForTime({ disk }: ClusterPart, nodeId: number): boolean {
  return disk.slots.get(nodeId)?.pulse.needsTime === true;
}

/**
 * Returns about the longest lease of the nodes on the disk, by which a break in their grants is judged. A node outside the view
 * keeps its longer one when `fence-bound` is shortened.
 */
export function longestDiskLeaseMs({ log }: LocalNode, { disk, lease, times }: ClusterPart): number {
  const boundsMs = [...disk.slots.keys()].map((nodeId) => log.committed.nodes[nodeId]?.fenceBoundMs ?? 0);
  const excessMs = Math.max(...boundsMs) - times.boundMs;
  return lease.leaseMs + Math.max(0, excessMs);
}

/** While this node sees no view that can commit, a node outside cannot hand over, so its lease must not expire. */
export function isStalled({ replica, progress, lease, peers }: ClusterPart): boolean {
  const isChanging = replica.view?.epoch !== replica.log.record.enteredEpoch;
  // If too few agents are left for the next view, this one lingers without a leader.
  const lacksMember = replica.view?.members.some(({ nodeId }) => !peers.has(nodeId)) === true;
  return isChanging || lacksMember || !hasCaughtUp(replica) || progress.stalledMs > slowRenewalMs(lease);
}

/**
 * True if `isolated=keep` leaves the resources on this node although it is outside the view. It does not if one of them
 * would run nowhere: the node cannot restart it, or it is moving, about to start or waiting for the node to be fenced,
 * which the node may never have learned. Nor does it keep the target of a migration whose source is dead: outside the
 * view, that node cannot report whether the VM has arrived.
 */
export function isKeptByOption(node: LocalNode, cluster: ClusterPart, nodeId: number): boolean {
  const { log } = node;
  if (!hasHeartbeatDisk(node) || log.committed.options.isolated !== 'keep') return false;
  if (nodeId === cluster.selfId ? cannotRestart(cluster) : cluster.disk.slots.get(nodeId)?.pulse.cannotRestart)
    return false;
  const isPending = ({ state, running }: ServiceRecord): boolean =>
    state === 'relocate' || state === 'request_stop' || state === 'fence' || (state === 'started' && !running);
  // Until the source is proved dead, the target could not withdraw, and would be reset instead.
  const hasDeadSource = ({ state, nodeId: sourceId, bootId }: ServiceRecord): boolean =>
    state === 'fence' && provedDead(log.committed, sourceId, bootId);
  const waitsForNode = (service: ServiceRecord): boolean =>
    service.nodeId === nodeId
      ? isPending(service)
      : service.targetId === nodeId && service.targetBootId !== null && hasDeadSource(service);
  return !Object.values(log.committed.services).some(
    (service) => service.requested === 'started' && waitsForNode(service),
  );
}

/**
 * Outside a view, an agent restarts only what it has seen running (lrm/standing.ts), and only until it gives up or begins to hand
 * its resources over.
 */
export function cannotRestart({ replica, lrm, isolation }: ClusterPart): boolean {
  const isDown = ({ sid, state }: ServiceRecord): boolean => {
    const local = lrm.resources.get(sid);
    if (state !== 'started' || local === undefined || isRunning(local)) return false;
    if (isolation.phase !== 'none') return true;
    return local.request.failure !== null || (isStopped(local) && local.runningSinceMs === 0);
  };
  return !hasCaughtUp(replica) && awakeOf(lrm).some(isDown);
}
