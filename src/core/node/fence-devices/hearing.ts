/** How long another node has been silent here, on every path. Only time in which this node could have heard it counts (§2.7). */

import type { DiskPulse } from '../../links/heartbeat-disk.js';
import { isSameHost } from '../../state/cluster-state.js';
import { isDeviceQuorum, isQuorum } from '../../state/electorate.js';
import type { ClusterPart, LocalNode } from '../local-node.js';

/** Pulses come every second and up to 250 ms late. One lost pulse is not an outage. */
const gapMs = 2_500;
/** After a power outage of the whole cluster, some servers take this much longer to boot than others. */
const bootSpreadMs = 300_000;

/** Returns when the node was last heard over the network; 0 if never. */
export function networkMs({ heartbeats, links, hearing }: ClusterPart, nodeId: number): number {
  const pulseMs = links.heard.get(nodeId)?.atMs ?? 0;
  return Math.max(heartbeats.heardMs.get(nodeId) ?? 0, pulseMs, hearing.pingMs.get(nodeId) ?? 0);
}

/** Returns when the node was last heard over the network or the heartbeat disk; 0 if never. */
export function lastHeardMs(cluster: ClusterPart, nodeId: number): number {
  return Math.max(networkMs(cluster, nodeId), cluster.hearing.diskMs.get(nodeId) ?? 0);
}

/**
 * The heartbeat disk does not count here, because it says nothing about this node's own network. A quorum device cannot be heard,
 * so its vote is assumed: with one, `silenceTowards` counts only while this node holds quorum.
 */
export function hearsQuorum(cluster: ClusterPart, nowMs: number, withinMs = gapMs): boolean {
  const { selfId, otherIds, electorate } = cluster;
  const isHeard = (nodeId: number): boolean => {
    const atMs = networkMs(cluster, nodeId);
    return atMs > 0 && nowMs - atMs <= withinMs;
  };
  const heard = [selfId, ...otherIds.filter(isHeard)];
  return isQuorum(electorate, heard) || isDeviceQuorum(electorate, heard);
}

/** Must be called before a heartbeat or pulse is recorded, since it may be the one that ends an outage of this node. */
export function beforeHearing({ log }: LocalNode, cluster: ClusterPart, nowMs: number): void {
  if (log.committed.fenceDevices !== undefined && !hearsQuorum(cluster, nowMs)) cluster.hearing.quorumSinceMs = nowMs;
}

/** Must be called after a slot was read. Another cluster with the same name and key may write to the same slots. */
export function afterDiskPulse(
  { log }: LocalNode,
  { disk, hearing }: ClusterPart,
  fromId: number,
  { bootId }: DiskPulse,
  nowMs: number,
): void {
  const knownId = log.committed.nodes[fromId]?.bootId;
  const isOurs = knownId === undefined || knownId === bootId || isSameHost(knownId, bootId);
  if (isOurs && disk.slots.get(fromId)?.atMs === nowMs) hearing.diskMs.set(fromId, nowMs);
}

/**
 * Returns how long the node has sent no heartbeat and no pulse, over the network or the disk. The count restarts whenever this node
 * has not heard a quorum, so after a switch outage a late port gets the full `fence-silence`.
 */
export function unheardMs(node: LocalNode, cluster: ClusterPart, nodeId: number, nowMs: number): number {
  if (!hearsQuorum(cluster, nowMs)) return 0;
  const { quorumSinceMs, doubtMs } = cluster.hearing;
  const lastMs = lastHeardMs(cluster, nodeId);
  if (lastMs === 0) {
    // If no member has heard it since starting, all may have lost power, and that node may still be booting.
    const isNotBooting = isSilenceReported(cluster, nodeId) || node.log.committed.nodes[nodeId]?.isSuspended === true;
    const graceMs = isNotBooting ? 0 : bootSpreadMs;
    return Math.max(0, nowMs - Math.max(quorumSinceMs + graceMs, doubtMs));
  }
  // Without pulses, no node hears a quorum while the ring forms. `requiredSilenceMs` already allows for that time.
  const sinceMs = Math.max(lastMs, quorumSinceMs - ringAllowanceMs(node, cluster));
  return Math.max(0, nowMs - Math.max(sinceMs, doubtMs));
}

function isSilenceReported({ peers }: ClusterPart, nodeId: number): boolean {
  return [...peers.values()].some(({ heartbeat }) =>
    heartbeat?.silences.some((report) => report.nodeId === nodeId && (report.unheardMs ?? 0) > 0),
  );
}

/**
 * Returns how long a lost node must be silent before it may be powered off. A quorum device adds nothing: two nodes can both
 * believe that they have its vote, but only one of them can commit a power-off.
 */
export function requiredSilenceMs({ log }: LocalNode, { times }: ClusterPart, options = log.committed.options): number {
  // Where pulses are blocked, a healthy node is silent while corosync forms its ring, which may outlast `fence-silence`.
  const ringMs = times.budgetInput.lacksPulses === true ? times.budget.rideThroughMs : 0;
  return Math.max(options.fenceSilenceS * 1_000, ringMs);
}

function ringAllowanceMs(node: LocalNode, cluster: ClusterPart): number {
  return requiredSilenceMs(node, cluster) - node.log.committed.options.fenceSilenceS * 1_000;
}
