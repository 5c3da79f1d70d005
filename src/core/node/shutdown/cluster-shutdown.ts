/**
 * This node's part in the shutdown of the whole cluster (§9). The manager stops the resources in order. But the battery
 * does not wait for a quorum, so a node that has lost the others, or has run out of time, finishes on its own.
 */

import { allStopped } from '../../lrm/report.js';
import { pastDeadlineMs } from '../../manager/cluster-shutdown.js';
import { notice } from '../../protocol/effects.js';
import { isShutDown, tookPart } from '../../state/cluster-shutdown.js';
import type { ClusterPart, LocalNode, Turn } from '../local-node.js';
import { isWitness } from '../members.js';
import type { ShutdownWatch } from '../memory.js';
import { stalledAfterMs } from '../progress.js';

/** After this time without progress, the others are taken to be gone for good. An ordinary view change is far shorter. */
export const abandonedMs = 30_000;
/** The leader has had time to commit the end of a shutdown that ran out of time. */
const lastCallMs = pastDeadlineMs + 5_000;

/** The other nodes, and the command that waits, have this long to learn that the shutdown is complete. */
const noticeMs = 2_000;

/** It is called after every event. */
export function followClusterShutdown(turn: Turn): void {
  const { node, cluster, nowMs } = turn;
  const watch: ShutdownWatch = cluster.shutdownWatch;
  const { committed } = node.log;
  const index = committed.shutdown?.index ?? 0;
  if (watch.index !== index) Object.assign(watch, { index, sinceMs: nowMs });
  watch.stoppedMs = committed.shutdown?.phase === 'stopped' ? (watch.stoppedMs ?? nowMs) : null;
  // The stored log of an agent that has never caught up may be stale: the cluster may have been started since.
  if (!isShutDown(committed) || !cluster.acting.hasKnownAll) {
    watch.stopsAll = false;
    return;
  }
  const { lease, progress } = cluster;
  const isLeaseShort = lease.deadlineMs - nowMs < (2 * lease.leaseMs) / 3;
  const isCutOff = progress.stalledMs >= stalledAfterMs || (isLeaseShort && cluster.leaseWatch.isRunningOut);
  watch.stopsAll = isCutOff || nowMs >= (shutdownDeadlineMs(node, cluster) ?? Number.POSITIVE_INFINITY);
  if (isPowerOffDue(turn)) powerOff(turn, watch);
}

/** Returns when all stops here have to have ended; null if there is no such time. */
export function shutdownDeadlineMs({ log: { committed } }: LocalNode, { shutdownWatch }: ClusterPart): number | null {
  const deadlineS = isShutDown(committed) ? committed.shutdown?.deadlineS : null;
  return deadlineS == null ? null : shutdownWatch.sinceMs + deadlineS * 1_000;
}

/** Returns when a node that stops everything has to force its stops, so that it is not reset; null if it need not. */
export function beforeLeaseEndsMs({ shutdownWatch, leaseWatch, lease }: ClusterPart): number | null {
  return shutdownWatch.stopsAll && leaseWatch.isRunningOut ? lease.deadlineMs - lease.leaseMs / 4 : null;
}

function isPowerOffDue({ node, cluster, nowMs }: Turn): boolean {
  const { committed } = node.log;
  const { shutdown } = committed;
  if (shutdown?.powersOff !== true || cluster.shutdownWatch.isPoweringOff || node.shutdown !== null) return false;
  // A later boot reads the same log when the power is back, and must stay on.
  if (!tookPart(committed, cluster.selfId, node.options.bootId) || isWitness(cluster, cluster.selfId)) return false;
  if (nowMs - noticeMs >= (cluster.shutdownWatch.stoppedMs ?? Number.POSITIVE_INFINITY)) return true;
  if (nowMs - lastCallMs >= (shutdownDeadlineMs(node, cluster) ?? Number.POSITIVE_INFINITY)) return true;
  const isIdle = allStopped(cluster.lrm) || cluster.lrm.operations.size === 0;
  return cluster.progress.stalledMs >= abandonedMs && isIdle;
}

function powerOff({ effects }: Turn, watch: ShutdownWatch): void {
  watch.isPoweringOff = true;
  notice(effects, 'node', 'info', 'this node is powering off, because the cluster was shut down');
  effects.push({ type: 'power-off' });
}
