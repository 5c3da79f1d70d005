/**
 * A node with little lease left cannot afford the usual pace of one turn and one pulse a second. That is the case with a
 * short fence bound, after an agent restart, and late in any outage.
 */

import { isCounting } from '../fencing/watchdog-control.js';
import { overdueMs } from '../links/links.js';
import { withFenceDevices } from './fence-devices/contained.js';
import { hearsQuorum } from './fence-devices/hearing.js';
import { isIsolated } from './heartbeat-disk/isolation.js';
import { type ClusterPart, hasHeartbeatDisk, type LocalNode } from './local-node.js';

const shortMs = 10_000;

function isLeaseShort({ lease, watchdog }: ClusterPart, nowMs: number): boolean {
  return lease.deadlineMs - nowMs < shortMs && isCounting(watchdog);
}

/** True if an echo has to renew the lease when it arrives, and not at the next tick. */
export function awaitsEcho(cluster: ClusterPart, nowMs: number): boolean {
  return isLeaseShort(cluster, nowMs) && nowMs - cluster.lease.echoedMs > overdueMs;
}

/**
 * True if this node writes to the heartbeat disk on every tick. A slot is read only after a write, so at the usual pace
 * an echo takes up to 3 s.
 */
export function reliesOnDisk(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  if (!hasHeartbeatDisk(node)) return false;
  if (doesPeerAwaitAnswer(cluster, nowMs)) return true;
  // A node that hands over gets its grants only there, however good its links are.
  if (isIsolated(cluster)) return isLeaseShort(cluster, nowMs);
  const hears = (): boolean => hearsQuorum(cluster, nowMs, overdueMs);
  return isLeaseShort(cluster, nowMs) && !withFenceDevices(node, cluster, nowMs, hears, false);
}

/**
 * True if an isolated node may need an answer before a short lease ends: the cancellation of a migration while it hands
 * over, or grants for as long as its watchdog stays armed after that.
 */
function doesPeerAwaitAnswer({ disk }: ClusterPart, nowMs: number): boolean {
  for (const { atMs, pulse } of disk.slots.values()) {
    const isWaiting = pulse.isHandingOver === true || pulse.withdrawn?.isArmed === true;
    if (isWaiting && atMs !== null && nowMs - atMs < shortMs) return true;
  }
  return false;
}
