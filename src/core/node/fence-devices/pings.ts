/**
 * Pings a silent node that a fence device could power off (§2.7). Pulses alone come once a second, so a short
 * `fence-silence` would rest on two or three packets, and would outlast the end of an interruption by up to a second.
 */

import { overdueMs, type Pulse } from '../../links/links.js';
import type { Effect } from '../../protocol/effects.js';
import type { ClusterPart, LocalNode } from '../local-node.js';
import { linkReports } from '../pulses.js';
import { networkMs, requiredSilenceMs } from './hearing.js';

/** Returns the nodes whose pulse is overdue, until the leader has had time to act on their silence. */
export function nodesToPing(node: LocalNode, cluster: ClusterPart, nowMs: number): number[] {
  if (node.log.committed.fenceDevices === undefined) return [];
  const untilMs = requiredSilenceMs(node, cluster) + cluster.times.budget.rideThroughMs;
  return cluster.otherIds.filter((nodeId) => {
    const heardMs = networkMs(cluster, nodeId);
    // After an outage of this node, the silence is counted again.
    return nowMs - heardMs > overdueMs && nowMs - Math.max(heardMs, cluster.hearing.quorumSinceMs) < untilMs;
  });
}

export function sendPings(node: LocalNode, cluster: ClusterPart, nowMs: number, effects: Effect[]): void {
  for (const toId of nodesToPing(node, cluster, nowMs))
    effects.push({ type: 'pulse', toId, pulse: ping('request', node, cluster, nowMs) });
}

/** A ping is only a sign of life. It renews no lease, and does not count for the quality of the link. */
export function onPing(
  node: LocalNode,
  cluster: ClusterPart,
  { fromId, pulse }: { readonly fromId: number; readonly pulse: Pulse },
  nowMs: number,
  effects: Effect[],
): void {
  if (!cluster.otherIds.includes(fromId)) return;
  cluster.hearing.pingMs.set(fromId, nowMs);
  if (pulse.ping === 'request')
    effects.push({ type: 'pulse', toId: fromId, pulse: ping('reply', node, cluster, nowMs) });
}

function ping(kind: 'request' | 'reply', { options }: LocalNode, cluster: ClusterPart, nowMs: number): Pulse {
  const { incarnation, bootId } = options;
  const reports = linkReports(cluster, nowMs).slice(0, 1);
  return { incarnation, bootId, ping: kind, number: cluster.links.sent, seq: 0, electorate: '', echo: null, reports };
}
