import { type Peer, silentAfterMs } from './membership.js';

/**
 * The hold: how long this node has held quorum without a gap. It matters only with a quorum device.
 *
 * A quorum device votes but stores nothing. Take two nodes and a device. Corosync on node 1 is suspended. Node 2 gets
 * the device's vote, continues alone and commits commands. Then node 2 dies, corosync on node 1 resumes, and the device
 * votes for node 1. Node 1 has quorum, but it lacks those commands and cannot learn of them. It must not start a view.
 *
 * A node that has held quorum ever since its last view is safe from that: as long as it had the device's vote, no other
 * node can have continued without it. So a view that needs the device's vote may start with such a node among its
 * members (device-views.ts).
 *
 * Corosync's quorum flag is not enough to know that. Node 1 saw quorum before its corosync was suspended, and heard
 * nothing to the contrary until it got the vote back. The proof is a heartbeat of this node that corosync has delivered
 * back to it while reporting quorum. If these proofs are missing for too long, there was a gap.
 *
 * A VM that is paused misses no proof, because its clock stops too. But the device votes for another ring only after it
 * has dropped the connection to this node. So on a VM, the end of that connection is a gap as well.
 */
export interface QuorumHold {
  /** Since when quorum has been proved in the current ring, with no proof missing; null if it is not proved now. */
  sinceMs: number | null;
  /** Send time of the newest heartbeat that proved quorum. */
  provedMs: number;
  /** The last view that this node was in, if it has held quorum without a gap ever since; 0 if there was a gap. */
  unbrokenEpoch: number;
  /** The view that this node is in, and when it entered its epoch. The epoch is 0 if it is in none. */
  viewEpoch: number;
  viewSinceMs: number;
  /** The last view in which there was a gap. No later proof makes up for it, see `expireHold`. */
  brokenEpoch: number;
  /** The last view whose commits may not have waited for this node, see `giveUpHold`. */
  givenUpEpoch: number;
  /** The peers that were still in this node's view after its last gap, with the epoch of that view. See `confirmPeer`. */
  readonly confirmed: Map<number, number>;
  /**
   * For each node outside the ring, since when it has been in none of this node's rings while this node has held quorum
   * without a gap. It may have had the device's vote between two rings: long enough for a lease, but not for a view.
   */
  readonly apartSinceMs: Map<number, number>;
  /**
   * The rest of this node's last ring is too small for a view. So every view without this node needs a new ring, and waits
   * there for longer than `expireHold` does, even if this agent has left corosync's group.
   */
  isAwaited: boolean;
  /** Names the connection to the device; null if there is none. Undefined if this node cannot be paused. */
  connectionId: string | null | undefined;
}

/** What an agent leaves of its hold to the next one of the same boot, see node/quorum-device/succession.ts. */
export interface InheritedHold {
  readonly provedMs: number;
  readonly unbrokenEpoch: number;
  readonly confirmed: readonly (readonly [nodeId: number, epoch: number])[];
  readonly connectionId?: string | null;
}

/** This node's view, and when it answered the candidate. */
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
    givenUpEpoch: 0,
    confirmed: new Map(),
    apartSinceMs: new Map(),
    isAwaited: false,
    connectionId: undefined,
  };
}

/** @param viewEpoch the last view in the store, which an operator may have replaced with an older copy */
export function inheritHold(hold: QuorumHold, inherited: InheritedHold, viewEpoch: number): void {
  const { provedMs, unbrokenEpoch, confirmed, connectionId } = inherited;
  if (unbrokenEpoch > viewEpoch) return;
  Object.assign(hold, { provedMs, unbrokenEpoch, connectionId, isAwaited: true });
  for (const [nodeId, epoch] of confirmed) hold.confirmed.set(nodeId, epoch);
}

/**
 * Must be called when this node has lost quorum. That is not a gap yet: the others wait longer than `expireHold` does
 * before they start a view without this node.
 */
export function suspendHold(hold: QuorumHold): void {
  hold.sinceMs = null;
  hold.apartSinceMs.clear();
}

/** Must be called when this node has left corosync's group. The others in its ring see that, and need not wait. */
export function breakHold(hold: QuorumHold): void {
  suspendHold(hold);
  if (!hold.isAwaited) dropProofs(hold);
}

/**
 * Must be called when a VM has another connection to the device, or none. It may have been paused for any time, in any
 * view up to this epoch.
 */
export function noteDeviceConnection(hold: QuorumHold, id: string | null, enteredEpoch: number): void {
  if (id === hold.connectionId) return;
  hold.connectionId = id;
  suspendHold(hold);
  dropProofs(hold);
  hold.brokenEpoch = Math.max(hold.brokenEpoch, enteredEpoch);
}

/**
 * Must be called before this node reports that it cannot store the log. The others then commit without it, up to this
 * epoch.
 */
export function giveUpHold(hold: QuorumHold, epoch: number): void {
  dropProofs(hold);
  hold.brokenEpoch = Math.max(hold.brokenEpoch, epoch);
  hold.givenUpEpoch = Math.max(hold.givenUpEpoch, epoch);
}

function dropProofs(hold: QuorumHold): void {
  hold.unbrokenEpoch = 0;
  // An idle node gets here with most events, and `clear` allocates.
  if (hold.confirmed.size > 0) hold.confirmed.clear();
}

/** Must be called when corosync has formed another ring. Quorum has to be proved in it again, but there was no gap. */
export function startRing(hold: QuorumHold, members: readonly number[]): void {
  hold.sinceMs = null;
  for (const nodeId of members) hold.apartSinceMs.delete(nodeId);
}

/**
 * Checks for missing proofs. It must be called before each event is handled: the event may be a proof that a suspended
 * corosync has held back. Such a proof comes too late, because another node may have had the device's vote meanwhile. A
 * gap is therefore final for the view in which it happened.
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
    dropProofs(hold);
    if (hold.apartSinceMs.size > 0) hold.apartSinceMs.clear();
  }
  // A view cannot start without quorum, so it counts as a proof until the first heartbeat comes back. That proof dates
  // from when this node entered the epoch, since the message that starts the view may have been held back too.
  const sinceProofInViewMs = Math.min(sinceProofMs, nowMs - hold.viewSinceMs);
  if (sinceProofInViewMs > gapMs) hold.brokenEpoch = Math.max(hold.brokenEpoch, view.epoch);
}

/**
 * Records that a heartbeat of this node came back while corosync reported quorum. `inViewEpoch` is the view that the
 * heartbeat was sent in, if it is established and this node is still in it, and otherwise 0. `absentIds` are the voters
 * outside the ring.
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
  if (inViewEpoch > hold.brokenEpoch && hold.connectionId !== null) hold.unbrokenEpoch = inViewEpoch;
}

/**
 * Records that a peer is still in this node's established view, and has entered no later epoch. After a gap, this shows
 * that the peer did not continue without this node, and it cannot do so before the next gap. So the next view does not
 * need its log, even if its store is lost by then.
 * @param echoedMs send time of the heartbeat that the peer has echoed. It dates the peer's own heartbeat, which a
 * suspended corosync may have held back.
 */
export function confirmPeer(hold: QuorumHold, nodeId: number, epoch: number, echoedMs: number): void {
  const isFresh = hold.sinceMs !== null && echoedMs >= hold.sinceMs && hold.connectionId !== null;
  if (isFresh && epoch > hold.givenUpEpoch) hold.confirmed.set(nodeId, epoch);
}

/** Returns the peers that were confirmed in the view of this epoch. */
export function confirmedIn(hold: QuorumHold, viewEpoch: number): number[] {
  return [...hold.confirmed].flatMap(([nodeId, epoch]) => (epoch === viewEpoch ? nodeId : []));
}

/** Returns how long quorum has been proved in the current ring. */
export function heldMs(hold: QuorumHold, nowMs: number): number {
  return hold.sinceMs === null ? 0 : nowMs - hold.sinceMs;
}

/**
 * Returns how long a peer in the ring has had no proof of quorum, since this node would have received that heartbeat
 * too. Time counts only while this node has had its own proofs: its own agent or corosync may have been the frozen one.
 */
export function unprovedMs({ sinceMs, provedMs }: QuorumHold, { heardMs }: Peer): number {
  return sinceMs === null ? 0 : provedMs - Math.max(heardMs, sinceMs);
}
