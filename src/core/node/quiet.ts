/**
 * Skips the heartbeats that have no news (§2.1). Pulses already carry the leases, and every node has to handle each
 * multicast, after which corosync passes its token around. A pulse names the sender's last heartbeat as still current,
 * and then counts as its repetition.
 *
 * - An idle cluster multicasts only its load reports. Invariant: a node skips them all only while the newest pulses of all
 *   members say that they are idle. So one node that misses a pulse, a heartbeat or a lease ends that for all.
 * - At other times, the nodes of a large cluster take turns. Invariant: they do so only while corosync delivers.
 */

import { isHeld, stampOf } from '../fencing/lease.js';
import { lateMs } from '../links/aside.js';
import { overdueMs, type Pulse, pulseMs } from '../links/links.js';
import { lastIndex } from '../log/log.js';
import { isQuorate } from '../log/membership.js';
import { hasCaughtUp } from '../log/replica.js';
import { awakeOf } from '../lrm/lrm.js';
import { asksForReset } from '../manager/unstoppable.js';
import type { Heartbeat } from '../protocol/messages.js';
import { hasDevice } from '../state/electorate.js';
import type { ClusterPart, LocalNode } from './local-node.js';
import { reportOf } from './members.js';

/** Only a multicast shows that corosync still delivers. Load reports normally come sooner. */
const longestQuietMs = 12_000;
/** After anything unusual, the cluster is not idle for this long. */
const settleMs = 5_000;
/** A working corosync delivers a message within this time. */
const inFlightMs = 250;
/** Pulses are echoed up to a second later than heartbeats, which a shorter lease cannot spare. */
const shortestLeaseMs = 20_000;
/** The work that heartbeats cause grows with the square of the number of nodes, and matters from this many on. */
const largeClusterNodes = 6;
/** A node that takes turns sends one of this many heartbeats, which is enough to count as live even without pulses. */
const turns = 3;

/** Returns what this node's next pulses say about its heartbeats. */
export function offerOf(node: LocalNode, cluster: ClusterPart, nowMs: number): Pick<Pulse, 'currentSeq' | 'isIdle'> {
  const { quiet, lease } = cluster;
  if (!isAllWell(node, cluster, nowMs)) quiet.troubleMs = nowMs;
  quiet.isIdle = nowMs - quiet.troubleMs >= settleMs;
  if (quiet.isIdle) return { currentSeq: lease.deliveredSeq, isIdle: true };
  return takesTurns(node, cluster, nowMs) ? { currentSeq: lease.deliveredSeq } : {};
}

/** Must be called for each pulse that is the newest of its sender. */
export function hearCurrent(cluster: ClusterPart, fromId: number, pulse: Pulse, nowMs: number): void {
  const heartbeat = cluster.peers.get(fromId)?.heartbeat;
  const isHere = heartbeat?.incarnation === pulse.incarnation && heartbeat.seq >= (pulse.currentSeq ?? Infinity);
  if (isHere) noteRepetition(cluster, fromId, nowMs);
  if (isHere && pulse.isIdle) cluster.quiet.idleIds.add(fromId);
  else cluster.quiet.idleIds.delete(fromId);
}

/** Returns true if the periodic heartbeat need not be sent, and then counts it as delivered. */
export function skipHeartbeat(node: LocalNode, cluster: ClusterPart, next: Heartbeat, nowMs: number): boolean {
  const { message } = cluster.heartbeats.last;
  if (message === null || next.load !== null) return false;
  if (!areAllIdle(node, cluster, nowMs) && !isTurnOfOthers(node, cluster, nowMs)) return false;
  if (hasNews(next, message)) return false;
  cluster.heartbeats.last.atMs = nowMs;
  noteRepetition(cluster, cluster.selfId, nowMs);
  return true;
}

/** Returns the echoes for a heartbeat. A large cluster leaves out those that arrive with its pulses. */
export function echoesOf(cluster: ClusterPart, nowMs: number): Heartbeat['echoes'] {
  const echoes = [...cluster.grants.echoes].map(([nodeId, echo]) => ({ nodeId, ...echo }));
  const areAllNeeded = !isLarge(cluster) || !doPulsesSuffice(cluster);
  return areAllNeeded ? echoes : echoes.filter(({ nodeId }) => !getsPulses(cluster, nodeId, nowMs));
}

/** With a quorum device, every heartbeat is a proof of quorum (log/quorum-hold.ts). */
function doPulsesSuffice({ electorate, lease }: ClusterPart): boolean {
  return !hasDevice(electorate) && lease.leaseMs >= shortestLeaseMs;
}

function isLarge({ otherIds }: ClusterPart): boolean {
  return otherIds.length + 1 >= largeClusterNodes;
}

/** A new agent reports a missing node only after a few seconds, and cannot wait that long for its first lease. */
const firstPulses = 6;

/** True if the node has just said that this node's pulses arrive. */
function getsPulses({ links, peers, selfId }: ClusterPart, nodeId: number, nowMs: number): boolean {
  const heard = links.heard.get(nodeId);
  if (heard === undefined || heard.newest <= firstPulses) return false;
  if (heard.incarnation !== peers.get(nodeId)?.incarnation) return false;
  const known = links.reports.get(nodeId);
  if (known === undefined || nowMs - known.madeMs > lateMs) return false;
  return !known.report.missing.some((missing) => missing.nodeId === selfId);
}

/** A power-off rests on fresh reports of silence, and a self-reset on a fresh delivery. */
function needsFreshReports({ log }: LocalNode, { heartbeats, lrm }: ClusterPart): boolean {
  return (log.committed.fenceDevices !== undefined && !heartbeats.last.awaitsNone) || awakeOf(lrm).some(asksForReset);
}

function takesTurns(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  const { lease, quiet } = cluster;
  if (!isLarge(cluster) || !doPulsesSuffice(cluster) || nowMs - quiet.deliveredMs > overdueMs) return false;
  if (nowMs - (stampOf(lease, lease.deliveredSeq) ?? -Infinity) > turns * pulseMs + lateMs) return false;
  return !needsFreshReports(node, cluster);
}

function isTurnOfOthers(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  const { links, heartbeats, peers, selfId } = cluster;
  if ((links.sent + selfId) % turns === 0 || nowMs - heartbeats.last.sentMs > (turns - 0.5) * pulseMs) return false;
  if (!takesTurns(node, cluster, nowMs)) return false;
  return [...peers.keys()].every((nodeId) => nodeId === selfId || getsPulses(cluster, nodeId, nowMs));
}

/** True if the newest pulses of all reachable agents say that they are idle. */
function haveAllSaidIdle({ quiet, peers, selfId }: ClusterPart): boolean {
  if (!quiet.isIdle) return false;
  for (const nodeId of peers.keys()) if (nodeId !== selfId && !quiet.idleIds.has(nodeId)) return false;
  return true;
}

function areAllIdle(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  const hasSentRecently = nowMs - cluster.heartbeats.last.sentMs < longestQuietMs;
  return hasSentRecently && haveAllSaidIdle(cluster) && isAllWell(node, cluster, nowMs);
}

function isAllWell(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  const { replica, lease, heartbeats, peers, selfId } = cluster;
  const { committed, record } = node.log;
  if (!doPulsesSuffice(cluster)) return false;
  const members = replica.view?.epoch === record.enteredEpoch ? replica.view.members : [];
  return (
    members.length > 1 &&
    members.length === peers.size &&
    isQuorate(node.membership) &&
    hasCaughtUp(replica) &&
    lastIndex(record) === record.commitIndex &&
    heartbeats.last.awaitsNone &&
    (lease.deliveredSeq === heartbeats.last.message?.seq || nowMs - heartbeats.last.sentMs < inFlightMs) &&
    isHeld(lease, nowMs) &&
    !cluster.leaseWatch.isRunningOut &&
    !cluster.badLinks.present &&
    node.shutdown === null &&
    node.end === null &&
    committed.shutdown === undefined &&
    !needsFreshReports(node, cluster) &&
    members.every(({ nodeId }) => nodeId === selfId || isInTouch(cluster, nodeId, nowMs))
  );
}

/** True if both the pulses and the heartbeats of a member arrive. */
function isInTouch(cluster: ClusterPart, nodeId: number, nowMs: number): boolean {
  const heardMs = cluster.links.heard.get(nodeId)?.atMs ?? 0;
  const heartbeatMs = cluster.heartbeats.heardMs.get(nodeId) ?? 0;
  return nowMs - Math.min(heardMs, heartbeatMs) <= overdueMs && reportOf(cluster, nodeId) !== null;
}

/** What pulses carry too, and the load report, which the others keep. */
const noNews: ReadonlySet<string> = new Set(['seq', 'echoes', 'load', 'silences'] satisfies (keyof Heartbeat)[]);

/** A silence is news only when it is long enough for a failover, and then the heartbeat is not a periodic one. */
function hasNews(next: Heartbeat, last: Heartbeat): boolean {
  const keys = Object.keys(next) as (keyof Heartbeat)[];
  if (keys.length !== Object.keys(last).length) return true;
  const awaited = ({ silences }: Heartbeat): string => silences.map(({ nodeId }) => nodeId).join();
  const differs = (key: keyof Heartbeat): boolean =>
    next[key] !== last[key] && !noNews.has(key) && JSON.stringify(next[key]) !== JSON.stringify(last[key]);
  return keys.some(differs) || awaited(next) !== awaited(last);
}

function noteRepetition({ heartbeats, peers }: ClusterPart, nodeId: number, nowMs: number): void {
  const peer = peers.get(nodeId);
  if (peer !== undefined) peer.heardMs = nowMs;
  heartbeats.heardMs.set(nodeId, nowMs);
}
