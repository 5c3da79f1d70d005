import { deviceValue, type Electorate, quorumValue } from '../state/electorate.js';

/**
 * The lease that keeps this node alive, and the grants that this node gives to others (§2.1).
 *
 *     this node                                     another member of the view
 *     stamp: note the time, take number 7
 *     send heartbeat 7               ───────────▶   grant: note the time, remember 7
 *     noteEcho: it has echoed 7      ◀───────────   send its own heartbeat, which echoes 7
 *     renew: a quorum has echoed 7, so the lease
 *     lasts until stamp of 7 + leaseMs
 *
 * Fencing is safe because the time on the left is always earlier than the time on the right. The lease counts from
 * before the heartbeat was sent, and the other node's silence counts from after it arrived. However slow the network
 * is, the lease therefore expires long before that silence reaches the takeover time (takeover.ts).
 */
export interface Lease {
  readonly selfId: number;
  readonly incarnation: string;
  /** Length of the next renewal, see node/times.ts. */
  leaseMs: number;
  nextSeq: number;
  /** Our heartbeats with the times of their stamps, in ascending order. Old ones are dropped, see `heartbeatsKept`. */
  sent: { readonly seq: number; readonly atMs: number }[];
  /** For each other node: the newest of our heartbeats that it has echoed, and its version of the electorate. */
  readonly echoed: Map<number, { readonly seq: number; readonly version: string }>;
  /** The newest of our heartbeats that corosync has delivered back to us. */
  deliveredSeq: number;
  /** The agents whose echo is needed together with the votes of a quorum device; null if those may not be counted now. */
  echoerIds: readonly number[] | null;
  /** For each of those agents, the newest of our heartbeats that needs no echo from it, see node/quorum-device/lease.ts. */
  readonly waived: Map<number, number>;
  /**
   * A lease that rests on the device's vote is this much shorter, because the vote may be this much older than the
   * others assume.
   */
  excessMs: number;
  /** Send time of our newest heartbeat that enough nodes have echoed; 0 if there is none. */
  echoedMs: number;
  /** When the lease expires. It never decreases. 0 if no lease was ever held. */
  deadlineMs: number;
}

/**
 * Enough for the longest fence bound, 10 minutes, at one heartbeat and one pulse per second. The echo of a dropped
 * heartbeat renews nothing, so dropping too many could only make a lease expire early.
 */
const heartbeatsKept = 1_200;

export function newLease(selfId: number, incarnation: string, leaseMs: number): Lease {
  return {
    selfId,
    incarnation,
    leaseMs,
    nextSeq: 1,
    sent: [],
    echoed: new Map(),
    deliveredSeq: 0,
    echoerIds: null,
    waived: new Map(),
    excessMs: 0,
    echoedMs: 0,
    deadlineMs: 0,
  };
}

/**
 * Returns the sequence number for the next heartbeat and notes the time. It must be called before the heartbeat is
 * sent: a stamp taken later could be later than the grants, and the lease would outlast the others' wait.
 */
export function stamp(lease: Lease, nowMs: number): number {
  const seq = lease.nextSeq++;
  lease.sent.push({ seq, atMs: nowMs });
  if (lease.sent.length > 2 * heartbeatsKept) lease.sent.splice(0, heartbeatsKept);
  return seq;
}

/**
 * Records that another node has echoed our heartbeat `seq`, and so has granted us a lease. `version` names the
 * electorate in that node's log.
 *
 * An echo may arrive late, for instance because corosync was stopped and held it back. That is harmless: the lease
 * counts from the stamp of the echoed heartbeat, not from the arrival of the echo. Only an echo meant for an earlier
 * agent would be dangerous, because each agent counts from 1 again. It could pass for the echo of a newer heartbeat, so
 * it is ignored.
 */
export function noteEcho(lease: Lease, fromId: number, incarnation: string, seq: number, version: string): void {
  if (incarnation !== lease.incarnation || fromId === lease.selfId || seq >= lease.nextSeq) return;
  // Pulses overtake heartbeats. The version in an old message must not count for the echo of a newer one.
  if (seq >= (lease.echoed.get(fromId)?.seq ?? 0)) lease.echoed.set(fromId, { seq, version });
}

/**
 * Records that corosync has delivered our own heartbeat to us, which proves that corosync was working after it was
 * sent. Returns the time of its stamp, or null if it was an earlier agent's or is too old.
 */
export function noteDelivery(lease: Lease, incarnation: string, seq: number): number | null {
  if (incarnation !== lease.incarnation || seq >= lease.nextSeq) return null;
  lease.deliveredSeq = Math.max(lease.deliveredSeq, seq);
  return stampOf(lease, seq);
}

/**
 * Extends the lease as far as the echoes allow, and returns true if it grew. Corosync's quorum flag is not needed: the
 * nodes that have echoed are a quorum, and none of them fails over this node's resources.
 */
export function renew(lease: Lease, electorate: Electorate): boolean {
  const byNodes = extend(lease, echoedByNodes(lease, electorate), lease.leaseMs);
  return extend(lease, echoedWithDevice(lease, electorate), lease.leaseMs - lease.excessMs) || byNodes;
}

function extend(lease: Lease, seq: number | undefined, lengthMs: number): boolean {
  const stampMs = seq === undefined || seq === 0 ? null : stampOf(lease, seq);
  if (stampMs === null) return false;
  lease.echoedMs = Math.max(lease.echoedMs, stampMs);
  if (stampMs + lengthMs <= lease.deadlineMs) return false;
  lease.deadlineMs = stampMs + lengthMs;
  return true;
}

/** Searches from the end, because callers nearly always want one of the newest. */
export function stampOf({ sent }: Lease, seq: number): number | null {
  return sent.findLast((heartbeat) => heartbeat.seq === seq)?.atMs ?? null;
}

/** The newest of our heartbeats that nodes with a quorum of votes have echoed. Our own vote counts. */
function echoedByNodes(lease: Lease, electorate: Electorate): number | undefined {
  return quorumValue(electorate, countingEchoes(lease, electorate).set(lease.selfId, lease.nextSeq - 1));
}

/**
 * The newest of our heartbeats that counts where the nodes need the votes of a quorum device.
 *
 * The device echoes nothing, so two other things stand in for its echo. All reachable agents must have echoed the
 * heartbeat unless that is waived, because any of them may know that this node was declared fenced. And corosync must
 * have delivered the heartbeat back to us while it reported quorum. If no other agent is left, this is the only sign
 * that corosync still works: after a SIGSTOP, its last quorum status is stale.
 */
function echoedWithDevice(lease: Lease, electorate: Electorate): number | undefined {
  if (lease.echoerIds === null) return undefined;
  const reached = countingEchoes(lease, electorate).set(lease.selfId, lease.deliveredSeq);
  for (const [nodeId, seq] of lease.waived) reached.set(nodeId, Math.max(seq, reached.get(nodeId) ?? 0));
  return deviceValue(electorate, [...new Set([...lease.echoerIds, lease.selfId])], reached);
}

/**
 * The echoes of the nodes whose log holds the same version of the electorate as ours.
 *
 * Suppose that the votes change and this node learns of it late. If all echoes counted, it could keep renewing its
 * lease under the old votes. The others wait only one takeover time after the change is committed. Then only the new
 * votes count, and a quorum of them could declare this node fenced while it is alive.
 *
 * This rule prevents that. The change is committed when a quorum of the old votes has stored it. From then on, the
 * echoes of that quorum carry the new version, and the rest is too small to renew a lease under the old votes.
 */
function countingEchoes(lease: Lease, electorate: Electorate): Map<number, number> {
  const counting = new Map<number, number>();
  for (const [nodeId, { seq, version }] of lease.echoed) {
    if (version === (electorate.version ?? '')) counting.set(nodeId, seq);
  }
  return counting;
}

/** A lease that was not renewed for this long is running out. At least two heartbeats have gone unechoed by then. */
export const renewalLateMs = 2_500;

/** The same with a heartbeat disk, whose pulses take longer but still renew the lease. */
export function slowRenewalMs({ leaseMs }: Lease): number {
  return Math.max(renewalLateMs, leaseMs / 4);
}

export function isHeld(lease: Lease, nowMs: number): boolean {
  return nowMs < lease.deadlineMs;
}

/** The leases that this node grants to others, and how long ago each node got its last grant. */
export interface Grants {
  /** When this agent started. It does not know what an earlier agent of this node has granted. */
  readonly startedMs: number;
  /** Time of the last grant to each other node. Entries are never removed, since fencing rests on them. */
  readonly lastGrantMs: Map<number, number>;
  /** The agent that got that grant. */
  readonly lastIncarnations: Map<number, string>;
  /** The newest heartbeat granted to each member of the view. Our heartbeats echo these. */
  readonly echoes: Map<number, { readonly incarnation: string; readonly seq: number }>;
  /** When each node may last have renewed its lease without an echo from this one, see node/quorum-device/lease.ts. */
  readonly waivedMs: Map<number, number>;
}

export function newGrants(startedMs: number): Grants {
  return { startedMs, lastGrantMs: new Map(), lastIncarnations: new Map(), echoes: new Map(), waivedMs: new Map() };
}

/** Grants a lease for a heartbeat that was just delivered. The caller decides whether its sender is entitled to one. */
export function grant(grants: Grants, nodeId: number, incarnation: string, seq: number, nowMs: number): void {
  const known = grants.echoes.get(nodeId);
  if (known !== undefined && known.incarnation === incarnation && known.seq >= seq) return;
  grants.lastGrantMs.set(nodeId, nowMs);
  grants.lastIncarnations.set(nodeId, incarnation);
  grants.echoes.set(nodeId, { incarnation, seq });
}

/** A node that has had no grant for this long must rejoin a view before it gets another. */
export const lastingMs = 5_000;

/**
 * Has this node been granting leases to that agent without a break?
 *
 * If so, the grants may continue even while that node is outside the view, because the leader declares it fenced only
 * after a much longer silence. A node outside the view that has had no grant for `lastingMs` gets no more until a new
 * view includes it. So no grant can overtake a report of that silence.
 */
export function isGranting(grants: Grants, nodeId: number, incarnation: string, nowMs: number): boolean {
  return grants.lastIncarnations.get(nodeId) === incarnation && hasGrantedWithin(lastingMs, grants, nodeId, nowMs);
}

function hasGrantedWithin(periodMs: number, grants: Grants, nodeId: number, nowMs: number): boolean {
  return nowMs - (grants.lastGrantMs.get(nodeId) ?? Number.NEGATIVE_INFINITY) < periodMs;
}

/**
 * Stops echoing to nodes outside the view. The leader may declare an outsider fenced based on the silence that the
 * members report, so no member may keep granting it leases.
 * @param sparedMs outsiders that were granted a lease this recently are exempt, see `isGranting`; 0 exempts none
 */
export function echoOnlyTo(grants: Grants, viewMembers: ReadonlySet<number>, sparedMs: number, nowMs: number): void {
  for (const nodeId of grants.echoes.keys()) {
    if (!viewMembers.has(nodeId) && !hasGrantedWithin(sparedMs, grants, nodeId, nowMs)) grants.echoes.delete(nodeId);
  }
}

/**
 * Returns the time since this node's last grant to another. Silence counts from the start of this agent at the
 * earliest: its predecessor may have granted a lease just before it exited. With a quorum device, it also counts only
 * from `quorateSinceMs`, see takeover.ts.
 */
export function silenceMs(grants: Grants, nodeId: number, nowMs: number, quorateSinceMs = 0): number {
  return Math.max(0, nowMs - Math.max(grants.startedMs, grants.lastGrantMs.get(nodeId) ?? 0, quorateSinceMs));
}
