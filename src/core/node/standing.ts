/** Computes this node's standing, which says whether it may start a resource (§2.8). lrm/standing.ts has the table. */

import { isHeld } from '../fencing/lease.js';
import { awaitsOverruled } from '../log/lineage.js';
import { declaresReleased, entriesAfter, registeredBoundMs } from '../log/log.js';
import { hasCaughtUp } from '../log/replica.js';
import type { Standing } from '../lrm/standing.js';
import type { Entry } from '../protocol/messages.js';
import { mayBeReset } from './fenced-boot.js';
import { withoutNetworkMs } from './heartbeat-disk/exchange.js';
import { isIsolated, othersView } from './heartbeat-disk/isolation.js';
import { type ClusterPart, hasHeartbeatDisk, type LocalNode } from './local-node.js';
import { stopsAll } from './shutdown/shutdown.js';

export function standingOf(node: LocalNode, cluster: ClusterPart, nowMs: number): Standing {
  if (isIsolated(cluster)) return 'isolated';
  if (stopsAll(node, cluster, nowMs) || cluster.shutdownWatch.stopsAll) return 'leaving';
  if (mayBeReset(cluster) || node.log.committed.disarm?.phase === 'disarmed') return 'detached';
  if (hasCaughtUp(cluster.replica)) return isProtected(node, cluster, nowMs) ? 'active' : 'unprotected';
  return isKept(node, cluster, nowMs) && isProtected(node, cluster, nowMs) ? 'kept' : 'detached';
}

/**
 * True if whatever starts here now is dead before the others fail it over. The node must hold a lease with its watchdog
 * armed on it. And it must not have announced that it starts nothing more: a lease proves that this boot was not
 * fenced, but not that it has kept its resources.
 */
function isProtected(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  return (
    cluster.watchdog.state === 'armed' &&
    isHeld(cluster.lease, nowMs) &&
    isBoundKnown(node, cluster) &&
    !cluster.watchdog.declaredFenced &&
    !awaitsOverruled(cluster.replica, nowMs) &&
    !declaresReleased(node.log, cluster.selfId, node.options.bootId) &&
    node.shutdown === null &&
    node.end === null
  );
}

/**
 * Do the others know this boot and its bound? If this node is lost, they wait for the registered bound. The lease of a
 * longer one could outlast that wait.
 */
export function isBoundKnown(node: LocalNode, cluster: ClusterPart): boolean {
  const [{ log, options }, { selfId, times }] = [node, cluster];
  const registeredMs = registeredBoundMs(log, selfId, options.bootId) ?? unappliedBoundMs(node, cluster);
  // A halted log registers no longer bound, and the lease stays within the shorter one (times.ts).
  return registeredMs !== null && (registeredMs >= times.boundMs || log.halt !== null);
}

/**
 * An agent whose log was halted may have stored a commit index from before the registration of its boot. The next one has
 * to take over the watchdog before it has a view. A bound is stored only after the registration, and is never longer than
 * the registered one (times.ts). Returns null in all other cases.
 */
function unappliedBoundMs(
  { log: { record }, options: { bootId } }: LocalNode,
  { replica }: ClusterPart,
): number | null {
  if (replica.view !== null || record.bound?.bootId !== bootId) return null;
  const registers = ({ command }: Entry): boolean => command.type === 'node-up' && command.bootId === bootId;
  return entriesAfter(record, record.commitIndex).some(registers) ? record.bound.boundMs : null;
}

/**
 * True if the network is down here and no other view is known, or if the others have a view and `isolated=keep` leaves
 * the resources here (§2.6).
 */
function isKept(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  if (!hasHeartbeatDisk(node) || cluster.replica.view !== null) return false;
  if (othersView(cluster, nowMs) !== null) return node.log.committed.options.isolated === 'keep';
  return cluster.isolation.others !== null || withoutNetworkMs(cluster, nowMs) !== null;
}
