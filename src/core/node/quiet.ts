/**
 * An idle cluster multicasts only when something changes (§2.1). Pulses already carry the leases, and after each
 * multicast corosync passes its token around, which is most of an idle cluster's CPU time.
 *
 * A pulse names the sender's last heartbeat as still current, and then counts as its repetition. Invariant: a node skips
 * a heartbeat only while the newest pulses of all members do that. So one node that misses a pulse, a heartbeat or a
 * lease makes all of them multicast every second again.
 */

import { isHeld } from '../fencing/lease.js';
import { overdueMs, type Pulse } from '../links/links.js';
import { lastIndex } from '../log/log.js';
import { isQuorate } from '../log/membership.js';
import { hasCaughtUp } from '../log/replica.js';
import { awakeOf } from '../lrm/lrm.js';
import { asksForReset } from '../manager/unstoppable.js';
import type { Heartbeat } from '../protocol/messages.js';
import { hasDevice } from '../state/electorate.js';
import { quietSince } from '../state/needed-version.js';
import type { ClusterPart, LocalNode } from './local-node.js';
import { reportOf } from './members.js';

/** Only a multicast shows that corosync still delivers. Load reports normally come sooner. */
const longestQuietMs = 12_000;
/** After anything unusual, heartbeats continue for this long. */
const settleMs = 5_000;
/** A working corosync delivers a message within this time. */
const inFlightMs = 250;
/** Pulses are echoed up to a second later than heartbeats, which a shorter lease cannot spare. */
const shortestLeaseMs = 20_000;

/** Returns the heartbeat that this node's next pulses name as current; undefined if it needs heartbeats. */
export function currentSeqOf(node: LocalNode, cluster: ClusterPart, nowMs: number): number | undefined {
  const { quiet, lease } = cluster;
  if (!isAllWell(node, cluster, nowMs)) quiet.troubleMs = nowMs;
  quiet.isOffered = nowMs - quiet.troubleMs >= settleMs;
  return quiet.isOffered ? lease.deliveredSeq : undefined;
}

function isAllWell(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  const { replica, lease, heartbeats, peers, selfId } = cluster;
  const { committed, record } = node.log;
  // With a quorum device, every heartbeat is a proof of quorum (log/quorum-hold.ts).
  if ((committed.clusterVersion ?? 0) < quietSince || hasDevice(cluster.electorate)) return false;
  const members = replica.view?.epoch === record.enteredEpoch ? replica.view.members : [];
  return (
    members.length > 1 &&
    members.length === peers.size &&
    isQuorate(node.membership) &&
    hasCaughtUp(replica) &&
    lastIndex(record) === record.commitIndex &&
    heartbeats.last.awaitsNone &&
    (lease.deliveredSeq === heartbeats.last.message?.seq || nowMs - heartbeats.last.sentMs < inFlightMs) &&
    lease.leaseMs >= shortestLeaseMs &&
    isHeld(lease, nowMs) &&
    !cluster.leaseWatch.isRunningOut &&
    !cluster.badLinks.present &&
    node.shutdown === null &&
    node.end === null &&
    committed.shutdown === undefined &&
    // A self-reset needs a fresh delivery.
    !awakeOf(cluster.lrm).some(asksForReset) &&
    members.every(({ nodeId }) => nodeId === selfId || isInTouch(cluster, nodeId, nowMs))
  );
}

/** True if both the pulses and the heartbeats of a member arrive. */
function isInTouch(cluster: ClusterPart, nodeId: number, nowMs: number): boolean {
  const pulseMs = cluster.links.heard.get(nodeId)?.atMs ?? 0;
  const heartbeatMs = cluster.heartbeats.heardMs.get(nodeId) ?? 0;
  return nowMs - Math.min(pulseMs, heartbeatMs) <= overdueMs && reportOf(cluster, nodeId) !== null;
}

/** Must be called for each pulse that is the newest of its sender. */
export function hearCurrent(cluster: ClusterPart, fromId: number, pulse: Pulse, nowMs: number): void {
  const heartbeat = cluster.peers.get(fromId)?.heartbeat;
  const isHere = heartbeat?.incarnation === pulse.incarnation && heartbeat.seq >= (pulse.currentSeq ?? Infinity);
  if (isHere) {
    cluster.quiet.offeringIds.add(fromId);
    noteRepetition(cluster, fromId, nowMs);
  } else cluster.quiet.offeringIds.delete(fromId);
}

/** Returns true if the heartbeat that is due need not be sent, and then counts it as delivered. */
export function skipHeartbeat(node: LocalNode, cluster: ClusterPart, next: Heartbeat, nowMs: number): boolean {
  const { quiet, heartbeats, peers, selfId } = cluster;
  const { message, sentMs } = heartbeats.last;
  if (!quiet.isOffered || message === null || next.load !== null || nowMs - sentMs >= longestQuietMs) return false;
  for (const nodeId of peers.keys()) if (nodeId !== selfId && !quiet.offeringIds.has(nodeId)) return false;
  if (!isAllWell(node, cluster, nowMs) || newsOf(next) !== newsOf(message)) return false;
  noteRepetition(cluster, selfId, nowMs);
  return true;
}

/** Leaves out what pulses carry too, and the load report, which the others keep. */
function newsOf(heartbeat: Heartbeat): string {
  return JSON.stringify({ ...heartbeat, seq: 0, echoes: null, load: null });
}

function noteRepetition({ heartbeats, peers }: ClusterPart, nodeId: number, nowMs: number): void {
  const peer = peers.get(nodeId);
  if (peer !== undefined) peers.set(nodeId, { ...peer, heardMs: nowMs });
  heartbeats.heardMs.set(nodeId, nowMs);
}
