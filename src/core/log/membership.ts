/** The reachable nodes: whether they have quorum, and each agent's last heartbeat. */

import type { HealthReport, Heartbeat, NodeReport } from '../protocol/messages.js';
import { quorumVotes, type Votes, votesOf } from '../state/electorate.js';

/** Identifies a corosync ring: the set of nodes that deliver the same messages in the same order. */
export interface RingId {
  readonly nodeId: number;
  readonly seq: number;
}

/**
 * The membership as corosync reports it. Its quorum service and its process groups are two sockets, with no ordering
 * between them. So the two are matched by the ring that they refer to.
 */
export interface Membership {
  /** From the quorum service; null until it has answered. */
  quorum: { readonly quorate: boolean; readonly ring: RingId; readonly members: readonly number[] } | null;
  /**
   * The votes in corosync's configuration, including the quorum device's only while corosync counts them. Null without
   * a device.
   */
  counted: Votes | null;
  /** The ring in which the process group delivers messages now. */
  ring: RingId | null;
  /** The nodes whose agent is in the process group. */
  group: readonly number[];
  /** The agents that a message sent now will reach. `settleReach` derives it from the other fields. */
  reach: readonly number[];
  /** This ring is a quorum by an operator's decision, whatever corosync says (forced-quorum.ts). */
  isForced: boolean;
}

export function newMembership(): Membership {
  return { quorum: null, counted: null, ring: null, group: [], reach: [], isForced: false };
}

export function sameRing(a: RingId | null, b: RingId | null): boolean {
  return a !== null && b !== null && a.nodeId === b.nodeId && a.seq === b.seq;
}

/** Do both corosync services refer to the same ring? */
export function isSettled(membership: Membership): boolean {
  return membership.quorum !== null && sameRing(membership.quorum.ring, membership.ring);
}

/** True if the ring in which messages are delivered now has quorum. */
export function isQuorate(membership: Membership): boolean {
  return isSettled(membership) && !isInquorate(membership);
}

/**
 * True if this node certainly has no quorum. While corosync changes from one ring to the next, neither this nor
 * `isQuorate` is true: a view survives that moment, but its leader orders nothing new.
 */
export function isInquorate(membership: Membership): boolean {
  return !membership.isForced && lacksVotes(membership);
}

/** The ring's status according to corosync: inquorate, quorate, or quorate with the quorum device's vote. */
export type RingVote = 'none' | 'quorum' | 'device';

export function ringVoteOf(membership: Membership): RingVote {
  if (!isSettled(membership) || lacksVotes(membership)) return 'none';
  return (membership.counted?.deviceVotes ?? 0) > 0 ? 'device' : 'quorum';
}

function lacksVotes({ quorum, counted }: Membership): boolean {
  return quorum === null || !quorum.quorate || !hasVotes(quorum.members, counted);
}

/**
 * Corosync's quorum flag does not prove the vote of a quorum device. It also calls a ring quorate that has too few
 * votes: with `two_node`, or after an operator has lowered the expected votes. The device may then vote for other
 * nodes. So where there is one, the votes in the ring are counted here as well.
 */
function hasVotes(members: readonly number[], counted: Votes | null): boolean {
  return counted === null || votesOf(counted, members) + (counted.deviceVotes ?? 0) >= quorumVotes(counted);
}

/** Must be called after every change of the membership. */
export function settleReach(membership: Membership): void {
  const ring = membership.quorum?.members ?? [];
  const { group } = membership;
  membership.reach = isSettled(membership) ? group.filter((nodeId) => ring.includes(nodeId)) : group;
}

/** A reachable agent and its latest reports. This node's own agent is a peer too. */
export interface Peer {
  readonly nodeId: number;
  /** Null until its first heartbeat since it became reachable. */
  readonly incarnation: string | null;
  /** The newest heartbeat of this incarnation. */
  readonly heartbeat: Heartbeat | null;
  /** The newest load report. Most heartbeats carry none. */
  readonly load: NodeReport | null;
  /** When that report arrived. */
  readonly loadMs: number;
  /** When it was last heard, or became reachable. */
  heardMs: number;
}

export type Peers = Map<number, Peer>;

/**
 * An agent that has been silent for this long, although its corosync is in the ring, is stopped or stuck. Views are
 * formed without it. The time allows for three lost heartbeats. A wrong guess costs a view change and is never unsafe.
 */
export const silentAfterMs = 3_500;

export function joined(peers: Peers, nodeId: number, nowMs: number): void {
  peers.set(nodeId, { nodeId, incarnation: null, heartbeat: null, load: null, loadMs: nowMs, heardMs: nowMs });
}

/** Records a heartbeat. Returns true if it is the first one of this incarnation. */
export function heard(peers: Peers, nodeId: number, heartbeat: Heartbeat, nowMs: number): boolean {
  const known = peers.get(nodeId);
  if (known === undefined) return false;
  const load = heartbeat.load ?? known.load;
  const loadMs = heartbeat.load === null ? known.loadMs : nowMs;
  peers.set(nodeId, { nodeId, incarnation: heartbeat.incarnation, heartbeat, load, loadMs, heardMs: nowMs });
  return known.incarnation !== heartbeat.incarnation;
}

export function isLive(peer: Peer, selfId: number, nowMs: number): boolean {
  return peer.nodeId === selfId || nowMs - peer.heardMs <= silentAfterMs;
}

/** True if the agent only renews leases (node/lease-only.ts). */
export function isPeerLeaseOnly(peer: Peer | undefined): boolean {
  return peer?.heartbeat?.bugs?.some(({ part }) => part === 'core') === true;
}

/** Returns the live peers that can answer a view change, lowest node id first. */
export function livePeers(peers: Peers, selfId: number, nowMs: number): Peer[] {
  return [...peers.values()]
    .filter((peer) => isLive(peer, selfId, nowMs) && !isPeerLeaseOnly(peer))
    .sort((a, b) => a.nodeId - b.nodeId);
}

/** Load reports come every ten seconds. */
const oldLoadMs = 25_000;

export interface LastReport extends NodeReport {
  /** The `supplies` of a stale report. They may count against the node as a target, but never for it or for an evacuation. */
  readonly staleSupplies?: HealthReport;
}

/**
 * Returns the last load report of each node. A stale one has no `supplies`: a wrong answer could move resources to a node
 * that has neither storage nor network.
 */
export function loadsOf(peers: Peers, nowMs: number): Map<number, LastReport> {
  const loads = new Map<number, LastReport>();
  for (const { nodeId, load, loadMs } of peers.values()) {
    if (load === null) continue;
    const { supplies, ...rest } = load;
    const isCurrent = supplies === undefined || nowMs - loadMs < oldLoadMs;
    loads.set(nodeId, isCurrent ? load : { ...rest, staleSupplies: supplies });
  }
  return loads;
}
