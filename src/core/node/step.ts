import { stamp } from '../fencing/lease.js';
import { pulseMs } from '../links/links.js';
import { participants } from '../log/compatibility.js';
import { expireForce } from '../log/forced-quorum.js';
import { isQuorate, ringVoteOf } from '../log/membership.js';
import { refuse } from '../log/replication.js';
import { noteBug } from '../protocol/bugs.js';
import type { Effect } from '../protocol/effects.js';
import { isQuorum } from '../state/electorate.js';
import { standsBack } from './cluster-version.js';
import { onConfiguration } from './configuration.js';
import { onCorosyncEvent } from './corosync-events.js';
import { onAnyPulse, onEvent } from './events.js';
import { noteHearing, withFenceDevices } from './fence-devices/contained.js';
import { sendPings } from './fence-devices/pings.js';
import { untilReadingMs } from './fence-devices/power-off.js';
import { writeDiskPulse } from './heartbeat-disk/exchange.js';
import { hastenHeartbeat, untilHeartbeatMs, watchHold } from './heartbeats.js';
import { keepLeaseOnly, outlivesBug } from './lease-only.js';
import { hearLineage } from './lineage.js';
import { type ClusterPart, isLeaseOnly, type LocalNode, type NodeEvent, type Now, type Turn } from './local-node.js';
import { hasMadeNews, isNews } from './news.js';
import { isBusy, runParts } from './periodic-work.js';
import { attendLinks } from './pulses.js';
import { awaitsEcho, reliesOnDisk } from './short-lease.js';

/**
 * The core of one node. It applies one event to the node's state, and returns the effects for the agent to carry out.
 * The time comes from the caller. The core has no clock, no randomness and no I/O, so the same events always have the
 * same result, in production as in the simulator.
 */
export function step(node: LocalNode, event: NodeEvent, now: Now): Effect[] {
  let effects: Effect[] = [];
  if (event.type === 'configuration') onConfiguration(node, event.configuration, effects);
  const { cluster } = node;
  if (cluster === null) return beforeConfiguration(event, effects);
  const { bugs } = node;
  bugs.failpoint?.('agent', '');
  if (!isLeaseOnly(node)) {
    try {
      handle(node, cluster, event, now, effects);
    } catch (error) {
      effects = effects.filter(outlivesBug);
      noteBug({ bugs, effects, nowMs: now.bootMs }, 'core', '', error);
    }
  }
  if (isLeaseOnly(node)) {
    onCorosyncEvent(node, cluster, event, now.bootMs, effects);
    keepLeaseOnly(newTurn(node, cluster, now, effects), event);
  }
  if (bugs.notices.length > 0) effects.push(...bugs.notices.splice(0));
  return effects;
}

/** Does all the work of a healthy node. Whatever throws in here, the node keeps its lease (lease-only.ts). */
function handle(node: LocalNode, cluster: ClusterPart, event: NodeEvent, now: Now, effects: Effect[]): void {
  const nowMs = now.bootMs;
  node.bugs.failpoint?.('core', '');
  if (event.type === 'message' && !isForThisNode(cluster, event, nowMs, effects)) return;
  watchHold(cluster, nowMs);
  const followUp = apply(node, cluster, event, now, effects);
  if (followUp === 'none') return;
  onCorosyncEvent(node, cluster, event, nowMs, effects);
  noteForce(node, cluster, nowMs);
  if (followUp === 'news') cluster.newsMs = nowMs;
  const turn = newTurn(node, cluster, now, effects);
  if (standsBack(turn)) return;
  runParts(turn, followUp === 'tick');
  if (hasMadeNews(turn)) cluster.newsMs = nowMs;
}

/** `none`: the event has at most extended a lease, which the next tick renews in time. `due`: the parts that are due run. */
type FollowUp = 'none' | 'due' | 'tick' | 'news';

function apply(node: LocalNode, cluster: ClusterPart, event: NodeEvent, now: Now, effects: Effect[]): FollowUp {
  const nowMs = now.bootMs;
  if (event.type === 'tick') return onTick(node, cluster, false, nowMs, effects);
  if (event.type === 'pulse' || event.type === 'disk-pulse') {
    onAnyPulse(node, cluster, event, nowMs, effects);
    return awaitsEcho(cluster, nowMs) ? 'due' : 'none';
  }
  const wasNews = isNews(cluster, event, nowMs);
  onEvent(newTurn(node, cluster, now, effects), event);
  if (wasNews) return 'news';
  if (event.type !== 'message' || effects.length > 0 || cluster.heartbeats.isDue) return 'due';
  if (shouldTickEarly(node, cluster, nowMs)) return onTick(node, cluster, true, nowMs, effects);
  return awaitsEcho(cluster, nowMs) ? 'due' : 'none';
}

/**
 * Of a node with another log, only heartbeats are handled, as signs of life. Its other messages need not say which log
 * they belong to, since each follows one that does.
 */
function isForThisNode(
  cluster: ClusterPart,
  { fromId, message }: NodeEvent & { type: 'message' },
  nowMs: number,
  effects: Effect[],
): boolean {
  const { conflicts, leadership, refusedView } = cluster.replica;
  if (message.type === 'heartbeat' || message.type === 'start-view-change' || message.type === 'do-view-change')
    hearLineage(cluster, { fromId, lineage: message, isCurrent: true }, nowMs, effects);
  // Corosync delivers every acknowledgement to all nodes, but only the leader needs them.
  if (message.type === 'ack' && leadership === null && refusedView === null) return false;
  return message.type === 'heartbeat' || !conflicts.has(fromId);
}

/**
 * Sends what bypasses corosync.
 * @param isEarly the pulses are sent now, although they are not due yet
 */
function onTick(node: LocalNode, cluster: ClusterPart, isEarly: boolean, nowMs: number, effects: Effect[]): FollowUp {
  const isNeeded = untilHeartbeatMs(cluster.heartbeats, nowMs) <= 0 || isBusy(node, cluster, nowMs);
  if (isNeeded) noteHearing(node, cluster, nowMs, () => sendPings(node, cluster, nowMs, effects));
  if (isEarly || nowMs - cluster.links.sentMs >= pulseMs) {
    writeDiskPulse(node, cluster, attendLinks(node, cluster, nowMs, effects), effects);
    // The heartbeat shares this tick from now on.
    if (!isNeeded) hastenHeartbeat(cluster.heartbeats, nowMs);
    return 'tick';
  }
  if (reliesOnDisk(node, cluster, nowMs)) writeDiskPulse(node, cluster, stamp(cluster.lease, nowMs), effects);
  // It may have been planned while the node was still busy.
  return isNeeded ? 'tick' : 'none';
}

/**
 * True if this node should send its next pulses and heartbeat now, along with a heartbeat that has just arrived. So all
 * nodes soon send together. After a message, corosync passes its token around up to 30 times, which is most of an idle
 * cluster's CPU time. It then does that once a second, and not once for each node.
 */
function shouldTickEarly(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  const isBetween = nowMs - cluster.links.sentMs >= pulseMs / 2 && untilHeartbeatMs(cluster.heartbeats, nowMs) > 0;
  return isBetween && !isBusy(node, cluster, nowMs);
}

/** The tick interval of a busy node. */
const busyTickMs = 250;

/** Returns when the core needs its next tick, in milliseconds from now. When all is well, that is the next heartbeat or pulse. */
export function nextTickMs(node: LocalNode, nowMs: number): number {
  const { cluster } = node;
  if (cluster === null) return busyTickMs;
  const pulseDueMs = Math.max(0, cluster.links.sentMs + pulseMs - nowMs);
  if (isLeaseOnly(node)) return Math.min(busyTickMs, pulseDueMs);
  const heartbeatDueMs = untilHeartbeatMs(cluster.heartbeats, nowMs);
  if (heartbeatDueMs > 0 && !isBusy(node, cluster, nowMs)) return Math.min(heartbeatDueMs, pulseDueMs);
  const readingDueMs = withFenceDevices(node, cluster, nowMs, () => untilReadingMs(cluster.power, nowMs), busyTickMs);
  return Math.min(busyTickMs, pulseDueMs, readingDueMs);
}

/** Corosync has not answered yet, so this node does not even know its id. */
function beforeConfiguration(event: NodeEvent, effects: Effect[]): Effect[] {
  if (event.type === 'request') {
    const why = 'nothing was changed, because corosync has not answered yet: check corosync-quorumtool -s';
    refuse(event.requestId, 'HF_NO_QUORUM', why, effects);
  }
  return effects;
}

/** Must be called when the ring, the electorate or the request to force quorum may have changed. */
function noteForce({ membership, log }: LocalNode, { replica }: ClusterPart, nowMs: number): void {
  expireForce(replica, nowMs);
  const { electorate } = log;
  const ringIds = membership.quorum?.members;
  membership.isForced =
    ringIds !== undefined &&
    (replica.force !== null || (electorate?.isForced === true && isQuorum(electorate, ringIds)));
}

export function newTurn(node: LocalNode, cluster: ClusterPart, now: Now, effects: Effect[]): Turn {
  return {
    node,
    cluster,
    effects,
    bugs: node.bugs,
    configured: cluster.configured,
    rideThroughMs: cluster.times.budget.rideThroughMs,
    participants: participants(cluster.replica, cluster.peers),
    pulseSenders: cluster.links.heard,
    quorate: isQuorate(node.membership),
    vote: ringVoteOf(node.membership),
    nowMs: now.bootMs,
    wallMs: now.wallMs,
  };
}
