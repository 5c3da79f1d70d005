/**
 * A lease that rests on a quorum device's vote needs the echo of every participant (§3). An agent that is frozen or has
 * no view echoes nothing, and must not do more harm than one that is off. So its echo is waived where it cannot be
 * counting this node's silence.
 *
 * Both sides rely on the order in which corosync delivers heartbeats, which is the same for them while the ring works.
 * A corosync that resumes may deliver only the node's own old heartbeats, so nothing from before the current hold is
 * evidence.
 */

import { isHeld } from '../../fencing/lease.js';
import { type Peer, silentAfterMs } from '../../log/membership.js';
import { unprovedMs } from '../../log/quorum-hold.js';
import { deviceCounts } from '../../log/replica.js';
import type { Heartbeat } from '../../protocol/messages.js';
import { isHeldByOther } from '../../state/cluster-state.js';
import { hasDevice } from '../../state/electorate.js';
import type { ClusterPart, LocalNode, Turn } from '../local-node.js';

/** After `silentAfterMs` without a proof of quorum, an agent restarts its takeover timers. The margin covers clock drift. */
const frozenMs = silentAfterMs + 500;

/**
 * Returns the agents that have to echo a heartbeat in addition to the device's vote; null if that vote gives no lease
 * now.
 */
export function echoersOf(turn: Turn): number[] | null {
  const { electorate, replica, lease } = turn.cluster;
  const { view, hold } = replica;
  // During a gap, the others may have declared this node fenced, and may no longer be there to say so.
  const isStale = view !== null && hold.brokenEpoch >= view.epoch && !isHeld(lease, turn.nowMs);
  return deviceCounts(electorate, turn) && !isStale ? [...turn.participants.keys()] : null;
}

/** Must be called when a heartbeat of this node has proved its quorum. */
export function waiveEchoes(
  { lease, replica, peers, electorate }: ClusterPart,
  { seq }: Heartbeat,
  nowMs: number,
): void {
  const { view, hold } = replica;
  if (!hasDevice(electorate)) return;
  // After a lapse, the members of its view may have declared this node fenced, and it would start what that view assigns to it.
  const objectors = view === null || isHeld(lease, nowMs) ? [] : view.members;
  for (const peer of peers.values()) {
    if (peer.nodeId === lease.selfId || objectors.some(({ nodeId }) => nodeId === peer.nodeId)) continue;
    const isListening = grantsByListening(peer) && Math.min(hold.provedMs, peer.heardMs) > (hold.sinceMs ?? nowMs);
    if (isListening || unprovedMs(hold, peer) > frozenMs) lease.waived.set(peer.nodeId, seq);
  }
}

/** Must be called for each heartbeat of another node. While this agent has no view, hearing one counts as a grant. */
export function noteWaiver(
  { log }: LocalNode,
  cluster: ClusterPart,
  fromId: number,
  heartbeat: Heartbeat,
  nowMs: number,
): void {
  const self = cluster.peers.get(cluster.selfId);
  if (self === undefined || !grantsByListening(self)) return;
  // The silence towards a node id has to count for the host that had it before. The new one runs nothing.
  if (hasDevice(cluster.electorate) && !isHeldByOther(log.committed, fromId, heartbeat.bootId))
    cluster.grants.waivedMs.set(fromId, nowMs);
}

function grantsByListening({ heartbeat }: Peer): boolean {
  return heartbeat?.epoch === 0;
}
