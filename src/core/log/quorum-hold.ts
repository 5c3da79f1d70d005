import { type Peer, silentAfterMs } from './membership.js';

/**
 * The time for which this node has held quorum without a gap. It matters only where there is a quorum device.
 *
 * A quorum device votes but stores nothing. Suppose two nodes and a device. The corosync of node 1 is stopped. Node 2
 * gets the device's vote, goes on alone and commits commands. Then node 2 dies, the corosync of node 1 continues, and
 * the device votes for node 1. Node 1 has a quorum, but it does not know those commands, and nobody is there to tell
 * it. It must not start a view.
 *
 * A node that has held quorum ever since its last view is safe from that: as long as it had the device's vote, no other
 * node can have gone on without it. So a view that needs the device's vote may start with such a node among its
 * members (device-views.ts).
 *
 * Corosync's own word is not enough to know that. Node 1 was told that it had quorum before its corosync was stopped,
 * and nothing told it otherwise until it got the vote back. The proof is a heartbeat of this node that corosync has
 * delivered back to it while saying that there is quorum. If these proofs are missing for too long, there was a gap.
 */
export interface QuorumHold {
  /** Since when quorum has been proved in the present ring, with no proof missing; null if it is not proved now. */
  sinceMs: number | null;
  /** Time at which the newest heartbeat that proved quorum was sent. */
  provedMs: number;
  /** The last view that this node was in, if it has held quorum without a gap ever since; 0 if there was a gap. */
  unbrokenEpoch: number;
  /** The view that this node is in, and the time at which it entered its epoch. The epoch is 0 if it is in none. */
  viewEpoch: number;
  viewSinceMs: number;
  /** The last view in which there was a gap. No later proof makes up for it, see `expireHold`. */
  brokenEpoch: number;
  /**
   * For each node that is not in the ring, since when it has been in none of this node's rings while this node has held quorum
   * without a gap. For so long, it cannot have had quorum itself.
   */
  readonly apartSinceMs: Map<number, number>;
}

/** The view of this node, and the time at which it has answered the candidate. */
export interface ViewEntry {
  readonly epoch: number;
  readonly enteredMs: number;
}

export function newQuorumHold(): QuorumHold {
  return {
    sinceMs: null,
    provedMs: 0,
    unbrokenEpoch: 0,
    viewEpoch: 0,
    viewSinceMs: 0,
    brokenEpoch: 0,
    apartSinceMs: new Map(),
  };
}

/**
 * Must be called when this node has lost quorum. That is no gap yet: the others wait for longer than `expireHold` does before they
 * start a view without this node.
 */
export function suspendHold(hold: QuorumHold): void {
  hold.sinceMs = null;
  hold.apartSinceMs.clear();
}

/** Must be called when the others need not wait: this node has left corosync's group. */
export function breakHold(hold: QuorumHold): void {
  suspendHold(hold);
  hold.unbrokenEpoch = 0;
}

/** Must be called before this node says that it cannot store the log. The others then commit without it, up to this epoch. */
export function giveUpHold(hold: QuorumHold, epoch: number): void {
  hold.unbrokenEpoch = 0;
  hold.brokenEpoch = Math.max(hold.brokenEpoch, epoch);
}

/** Must be called when corosync has formed another ring. Quorum has to be proved in it again, but there was no gap. */
export function startRing(hold: QuorumHold, members: readonly number[]): void {
  hold.sinceMs = null;
  for (const nodeId of members) hold.apartSinceMs.delete(nodeId);
}

/**
 * Looks for missing proofs. It must be called before each event is handled: the event may be a proof that a stopped
 * corosync has held back. Such a proof comes too late, because another node may have had the device's vote meanwhile.
 * Therefore a gap is final for the view that it happened in.
 *
 * `gapMs` is the time that corosync may need to form a new ring. During that time, missing proofs mean nothing.
 */
export function expireHold(hold: QuorumHold, view: ViewEntry, gapMs: number, nowMs: number): void {
  if (view.epoch !== hold.viewEpoch) {
    hold.viewEpoch = view.epoch;
    hold.viewSinceMs = view.enteredMs;
  }
  const sinceProofMs = nowMs - hold.provedMs;
  if (sinceProofMs > silentAfterMs) hold.sinceMs = null;
  if (sinceProofMs > gapMs) {
    hold.unbrokenEpoch = 0;
    hold.apartSinceMs.clear();
  }
  // A view cannot start without quorum. So it counts as a proof until the first heartbeat comes back, from the time at which
  // this node has entered its epoch: the message that starts it may have been held back as well.
  const sinceProofInViewMs = Math.min(sinceProofMs, nowMs - hold.viewSinceMs);
  if (sinceProofInViewMs > gapMs) hold.brokenEpoch = Math.max(hold.brokenEpoch, view.epoch);
}

/**
 * Notes that a heartbeat of this node came back while corosync said that there is quorum. `inViewEpoch` is the view
 * that the heartbeat was sent in, if it is established and this node is still in it, and otherwise 0.
 * `absentIds` are the voters outside the ring.
 */
export function proveHold(
  hold: QuorumHold,
  sentMs: number,
  inViewEpoch: number,
  absentIds: readonly number[],
  nowMs: number,
): void {
  for (const nodeId of absentIds) if (!hold.apartSinceMs.has(nodeId)) hold.apartSinceMs.set(nodeId, nowMs);
  hold.provedMs = Math.max(hold.provedMs, sentMs);
  hold.sinceMs ??= nowMs;
  if (inViewEpoch > hold.brokenEpoch) hold.unbrokenEpoch = inViewEpoch;
}

/** Returns for how long quorum has been proved in the present ring. */
export function heldMs(hold: QuorumHold, nowMs: number): number {
  return hold.sinceMs === null ? 0 : nowMs - hold.sinceMs;
}

/**
 * Returns for how long a peer in the ring has had no proof of quorum, since this node would have received that heartbeat too. Only
 * time counts in which this node has had its own proofs: its agent or its corosync may have been the frozen one.
 */
export function unprovedMs({ sinceMs, provedMs }: QuorumHold, { heardMs }: Peer): number {
  return sinceMs === null ? 0 : provedMs - Math.max(heardMs, sinceMs);
}
