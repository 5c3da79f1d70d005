/** Records what corosync says about its connection, its ring and its process group. */

import { joined, newMembership, sameRing, settleReach } from '../log/membership.js';
import { breakHold, startRing, suspendHold } from '../log/quorum-hold.js';
import { leaveView } from '../log/replica.js';
import { type Effect, notice } from '../protocol/effects.js';
import { isDeviceQuorum } from '../state/electorate.js';
import type { ClusterPart, LocalNode, NodeEvent } from './local-node.js';

/** Ignores all other events. */
export function onCorosyncEvent(
  node: LocalNode,
  cluster: ClusterPart,
  event: NodeEvent,
  nowMs: number,
  effects: Effect[],
): void {
  switch (event.type) {
    case 'configuration':
      if (!cluster.connected) cluster.connectedMs = nowMs;
      cluster.connected = !event.isRemembered;
      break;
    case 'quorum':
      onQuorum(node, cluster, event, effects);
      break;
    case 'ring':
      node.membership.ring = event.ring;
      break;
    case 'group':
      node.membership.group = event.members.map((member) => member.nodeId);
      for (const member of event.joined) joined(cluster.peers, member.nodeId, nowMs);
      break;
    case 'disconnected':
      onDisconnected(node, cluster, event.reason, effects);
      break;
    default:
      return;
  }
  settleReach(node.membership);
  syncPeers(node, cluster, nowMs);
}

function onQuorum(
  node: LocalNode,
  cluster: ClusterPart,
  event: NodeEvent & { type: 'quorum' },
  effects: Effect[],
): void {
  const before = node.membership.quorum;
  if (!event.quorate) suspendHold(cluster.replica.hold);
  else if (!sameRing(before?.ring ?? null, event.ring)) startRing(cluster.replica.hold, event.members);
  node.membership.quorum = event;
  const { electorate, selfId } = cluster;
  const otherIds = event.members.filter((nodeId) => nodeId !== selfId);
  // During a change of the votes, the others may already count by the new ones alone.
  cluster.replica.hold.isAwaited =
    otherIds.length === 0 || !(electorate.former || isDeviceQuorum(electorate, otherIds));
  const members = event.members.join(' ');
  if (before?.quorate !== event.quorate || before.members.join(' ') !== members) {
    const text = `this node has ${event.quorate ? 'quorum' : 'no quorum'} (reachable node ids: ${members})`;
    notice(effects, 'cluster', event.quorate ? 'info' : 'error', text, { quorate: event.quorate, members });
  }
}

/** Keeps one peer for each reachable agent. */
function syncPeers(node: LocalNode, cluster: ClusterPart, nowMs: number): void {
  const present = node.membership.reach;
  for (const nodeId of cluster.peers.keys()) if (!present.includes(nodeId)) cluster.peers.delete(nodeId);
  for (const nodeId of present) if (!cluster.peers.has(nodeId)) joined(cluster.peers, nodeId, nowMs);
}

function onDisconnected(node: LocalNode, cluster: ClusterPart, reason: string, effects: Effect[]): void {
  node.membership = newMembership();
  cluster.connected = false;
  leaveView(cluster.replica);
  breakHold(cluster.replica.hold);
  cluster.peers.clear();
  notice(effects, 'cluster', 'error', `the connection to corosync was lost (${reason}): reconnecting`);
}
