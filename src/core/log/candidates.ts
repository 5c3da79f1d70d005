/**
 * Which agent leads (§3). All agents decide from the same heartbeats, including their own, so they agree without an
 * election.
 */

import type { StartViewChange } from '../protocol/messages.js';
import { isPossible } from './epochs.js';
import { isLive, type Peer, silentAfterMs } from './membership.js';
import type { Replica, ViewContext } from './replica.js';

/**
 * Every node considers an agent alive that was heard this recently. Between this time and `silentAfterMs`, two nodes
 * may disagree.
 */
const surelyLiveMs = silentAfterMs / 2;

/**
 * An agent that missed a forced quorum or lacks the quorum device's vote may not know that it is in a quorum. A witness may be
 * slow, and reach no BMC. A broken node cannot decide (node/leads-last.ts).
 */
function precedes(a: Peer, b: Peer): boolean {
  const byForce = (b.heartbeat?.forcedIndex ?? 0) - (a.heartbeat?.forcedIndex ?? 0);
  const byRole = Number(a.heartbeat?.leadsLast ?? false) - Number(b.heartbeat?.leadsLast ?? false);
  return (byForce || byRole || a.nodeId - b.nodeId) < 0;
}

/**
 * Should this node lead? Agents that cannot store the log are skipped: a leader that forgets which epoch it has entered
 * could lead the same epoch twice.
 */
export function isCandidate(replica: Replica, context: ViewContext): boolean {
  const self = context.participants.get(replica.selfId);
  if (!replica.storing || self === undefined) return false;
  for (const peer of context.participants.values()) {
    const isAble = isLive(peer, replica.selfId, context.nowMs) && peer.heartbeat?.storing !== false;
    if (isAble && precedes(peer, self) && !replica.distrusted.has(peer.nodeId)) return false;
  }
  return true;
}

/**
 * Returns why this node does not follow a candidate, as a clause that could follow "but", or null if it does. If every
 * member could make itself the leader, every member could decide where resources run.
 */
export function whyNotFollow(
  { distrusted, lastForced, force }: Replica,
  candidateId: number,
  { epoch, forcedIndex = 0 }: StartViewChange,
  { participants, nowMs }: ViewContext,
): string | null {
  if (!isPossible(epoch)) return `there is no epoch ${epoch}`;
  if (distrusted.has(candidateId)) return 'the log of its last view was invalid';
  if (force === null && forcedIndex < lastForced.index) return 'it has missed a forced quorum';
  const candidate = participants.get(candidateId);
  const isBetter = (peer: Peer): boolean =>
    peer.heartbeat?.storing === true &&
    nowMs - peer.heardMs <= surelyLiveMs &&
    !distrusted.has(peer.nodeId) &&
    candidate !== undefined &&
    precedes(peer, candidate);
  const better = [...participants.values()].find(isBetter);
  return better === undefined ? null : `the node with id ${better.nodeId} takes precedence`;
}
