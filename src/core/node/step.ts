import { isHeld, stamp } from '../fencing/lease.js';
import { onWatchdog } from '../fencing/watchdog-control.js';
import { pulseMs } from '../links/links.js';
import { participants } from '../log/compatibility.js';
import { beginForce, expireForce, yieldIfSuperseded } from '../log/forced-quorum.js';
import { lastIndex } from '../log/log.js';
import { isInquorate, isQuorate, ringVoteOf } from '../log/membership.js';
import { refuseMessage } from '../log/refusing.js';
import { leaveView } from '../log/replica.js';
import { onAck, onAppend, onCommit, onRefusal, onRequest, onStartView, refuse } from '../log/replication.js';
import { considerResync, onStateTransfer } from '../log/resync.js';
import { onSaved, onSaveFailed } from '../log/saving.js';
import { considerView, onDoViewChange, onFetch, onLogPart, onStartViewChange } from '../log/view-change.js';
import { onChanged, onOutcome, onProgress } from '../lrm/outcome.js';
import { contain, expireBugs, noteBug } from '../protocol/bugs.js';
import type { Effect } from '../protocol/effects.js';
import type { Message } from '../protocol/messages.js';
import { isQuorum } from '../state/electorate.js';
import { act, followElectorate, watchLease } from './acting.js';
import { raiseClusterVersion } from './cluster-version.js';
import { onConfiguration, reconfigure } from './configuration.js';
import { actWithoutLrm, restartIfBroken, withLrm } from './containment.js';
import { onCorosyncEvent } from './corosync-events.js';
import { onPowered } from './fence-devices/calls.js';
import { checkDevices, onChecked } from './fence-devices/checks.js';
import { isPinging, noteHearing, withFenceDevices } from './fence-devices/contained.js';
import { readSilentNodes } from './fence-devices/found-off.js';
import { afterDiskPulse, beforeHearing } from './fence-devices/hearing.js';
import { onPing, sendPings } from './fence-devices/pings.js';
import { continuePowerCycles } from './fence-devices/power-cycles.js';
import { untilReadingMs } from './fence-devices/power-off.js';
import { watchLostVms } from './fence-devices/suspension.js';
import { resetIfFenced } from './fenced-boot.js';
import { limitEchoes } from './grants.js';
import { onDiskPulse, writeDiskPulse } from './heartbeat-disk/exchange.js';
import { considerIsolation } from './heartbeat-disk/isolation.js';
import {
  hastenHeartbeat,
  heartbeatMs,
  isRepetition,
  onHeartbeat,
  onReport,
  sendHeartbeat,
  watchHold,
} from './heartbeats.js';
import { noteFitness } from './leads-last.js';
import { keepLeaseOnly, outlivesBug } from './lease-only.js';
import { hearLineage, noteProvisional } from './lineage.js';
import { type ClusterPart, isLeaseOnly, type LocalNode, type NodeEvent, type Now, type Turn } from './local-node.js';
import { manage } from './manager-turn.js';
import { noteProgress, stallOf } from './progress.js';
import { attendLinks, onPulse } from './pulses.js';
import { followsDeviceVote } from './quorum-device/vote.js';
import { isRoutine, keepResting } from './rest.js';
import { logRisks } from './risks.js';
import { onSetAside } from './set-aside.js';
import { awaitsEcho, reliesOnDisk } from './short-lease.js';
import { onEnd } from './shutdown/agent-end.js';
import { followClusterShutdown } from './shutdown/cluster-shutdown.js';
import { resetIfUnstoppable } from './shutdown/self-reset.js';
import { onShutdown } from './shutdown/shutdown.js';
import { followTimes, noteStoredBound, onRetimed } from './times.js';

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
  if (event.type === 'message' && !isOfThisLog(cluster, event, nowMs, effects)) return;
  if (event.type === 'pulse' || event.type === 'disk-pulse') {
    onAnyPulse(node, cluster, event, nowMs, effects);
    // Nothing else can have become due, and the next tick checks soon.
    if (!awaitsEcho(cluster, nowMs)) return;
  }
  watchHold(cluster, nowMs);
  if (event.type === 'tick' && !onTick(node, cluster, event, nowMs, effects)) return;
  if (isAckForOther(cluster, event)) return;
  const isRepeated = isRepetition(cluster, event, nowMs);
  const first = newTurn(node, cluster, now, effects);
  onEvent(first, event);
  // Such a heartbeat only extends leases. The next turn does that in time, with everything else that has become due.
  if (isRepeated && effects.length === 0 && !cluster.heartbeats.isDue) {
    if (shouldTickEarly(node, cluster, nowMs)) {
      handle(node, cluster, { type: 'tick', isEarly: true }, now, effects);
      return;
    }
    if (!awaitsEcho(cluster, nowMs)) return;
  }
  const isQuiet = isRepeated || quietEvents.has(event.type) || (event.type === 'report' && cluster.quiet.isIdle);
  if (isQuiet && keepResting(first, event)) return;
  onCorosyncEvent(node, cluster, event, nowMs, effects);
  noteForce(node, cluster, nowMs);
  const turn = newTurn(node, cluster, now, effects);
  afterEvent(turn);
  if (event.type === 'tick') afterTick(turn);
  if (!isQuiet || !isRoutine(turn)) cluster.busyMs = nowMs;
}

/**
 * Of a node with another log, only heartbeats are handled, as signs of life. Its other messages need not say which log
 * they belong to, since each follows one that does.
 */
function isOfThisLog(
  cluster: ClusterPart,
  { fromId, message }: NodeEvent & { type: 'message' },
  nowMs: number,
  effects: Effect[],
): boolean {
  if (message.type === 'heartbeat' || message.type === 'start-view-change' || message.type === 'do-view-change')
    hearLineage(cluster, { fromId, lineage: message, isCurrent: true }, nowMs, effects);
  return message.type === 'heartbeat' || !cluster.replica.conflicts.has(fromId);
}

/** Does what is never urgent. */
function afterTick(turn: Turn): void {
  turn.cluster.fullTickMs = turn.nowMs;
  considerResync(turn.cluster.replica, turn, turn.effects);
  contain(turn, 'reporting', 'risks', logRisks);
  expireBugs(turn.bugs, turn.node.log.halt !== null, turn.nowMs);
  restartIfBroken(turn);
}

const quietEvents: ReadonlySet<NodeEvent['type']> = new Set(['tick', 'outcome', 'pulse', 'disk-pulse'] as const);

function onAnyPulse(
  node: LocalNode,
  cluster: ClusterPart,
  event: NodeEvent & { type: 'pulse' | 'disk-pulse' },
  nowMs: number,
  effects: Effect[],
): void {
  if (event.type === 'disk-pulse') {
    onDiskPulse(node, cluster, event.fromId, event.pulse, nowMs, effects);
    noteHearing(node, cluster, nowMs, () => afterDiskPulse(node, cluster, event.fromId, event.pulse, nowMs));
    return;
  }
  noteHearing(node, cluster, nowMs, beforeHearing);
  if (event.pulse.ping === undefined) onPulse(node, cluster, event.fromId, event.pulse, nowMs, effects);
  else noteHearing(node, cluster, nowMs, () => onPing(node, cluster, event, nowMs, effects));
}

/** Sends what bypasses corosync. Returns false if the tick has nothing more to do. */
function onTick(
  node: LocalNode,
  cluster: ClusterPart,
  { isEarly }: NodeEvent & { type: 'tick' },
  nowMs: number,
  effects: Effect[],
): boolean {
  const wasCalm = isCalm(node, cluster, nowMs);
  if (!wasCalm) noteHearing(node, cluster, nowMs, () => sendPings(node, cluster, nowMs, effects));
  if (isEarly || nowMs - cluster.links.sentMs >= pulseMs) {
    writeDiskPulse(node, cluster, attendLinks(node, cluster, nowMs, effects), effects);
    // The heartbeat shares this tick from now on.
    if (wasCalm) hastenHeartbeat(cluster.heartbeats, nowMs);
    return true;
  }
  if (reliesOnDisk(node, cluster, nowMs)) writeDiskPulse(node, cluster, stamp(cluster.lease, nowMs), effects);
  return !wasCalm;
}

/**
 * True if this node should send its next pulses and heartbeat now, along with a heartbeat that has just arrived. So all
 * nodes soon send together. After a message, corosync passes its token around up to 30 times, which is most of an idle
 * cluster's CPU time. It then does that once a second, and not once for each node.
 */
function shouldTickEarly(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  return nowMs - cluster.links.sentMs >= pulseMs / 2 && isCalm(node, cluster, nowMs);
}

/** Corosync delivers every acknowledgement to all nodes, but only the leader needs them. */
function isAckForOther({ replica }: ClusterPart, event: NodeEvent): boolean {
  const isAck = event.type === 'message' && event.message.type === 'ack';
  return isAck && replica.leadership === null && replica.refusedView === null;
}

/** Follow-up work from an event is done by then, since all gaps between two turns of the same work are shorter. */
const calmAfterMs = 400;

/**
 * Is all well, and has nothing happened for a while? Then a tick has nothing more to do unless a heartbeat is due.
 * This saves an idle node most of its work. What becomes due by time alone, such as a monitor, is at most a second late.
 */
function isCalm(node: LocalNode, cluster: ClusterPart, nowMs: number): boolean {
  const { replica, heartbeats, lease } = cluster;
  return (
    nowMs - heartbeats.last.atMs < heartbeatMs &&
    nowMs - cluster.busyMs > calmAfterMs &&
    // During a view change, each step of it becomes due by time.
    replica.view?.epoch === node.log.record.enteredEpoch &&
    heartbeats.last.awaitsNone &&
    isHeld(lease, nowMs) &&
    node.shutdown === null &&
    node.end === null &&
    node.log.committed.shutdown?.phase !== 'stopping' &&
    lastIndex(node.log.record) === node.log.record.commitIndex &&
    !isPinging(node, cluster, nowMs) &&
    !reliesOnDisk(node, cluster, nowMs)
  );
}

/** The tick interval while there is something to do. */
const busyTickMs = 250;

/** Returns when the core needs its next tick, in milliseconds from now. When all is well, that is the next heartbeat or pulse. */
export function nextTickMs(node: LocalNode, nowMs: number): number {
  const { cluster } = node;
  if (cluster === null) return busyTickMs;
  const pulseDueMs = Math.max(0, cluster.links.sentMs + pulseMs - nowMs);
  if (isLeaseOnly(node)) return Math.min(busyTickMs, pulseDueMs);
  if (isCalm(node, cluster, nowMs)) return Math.min(cluster.heartbeats.last.atMs + heartbeatMs - nowMs, pulseDueMs);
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

function onEvent(turn: Turn, event: NodeEvent): void {
  const { cluster, nowMs, effects } = turn;
  switch (event.type) {
    case 'message':
      onMessage(turn, event.fromId, event.message);
      break;
    case 'malformed':
      refuseMessage(cluster.replica, event.fromId, event.detail, turn, effects);
      return;
    case 'saved':
      onSaved(cluster.replica, event.record, nowMs, effects);
      noteStoredBound(cluster.times, event.record);
      break;
    case 'save-failed':
      onSaveFailed(cluster.replica, event.detail, nowMs, effects);
      break;
    case 'outcome':
      withLrm(turn, () => onOutcome(cluster.lrm, event.outcome, nowMs, effects));
      break;
    case 'changed':
      withLrm(turn, () => onChanged(cluster.lrm, event.sid, nowMs));
      break;
    case 'progress':
      withLrm(turn, () => onProgress(cluster.lrm, event.operationId, event.detail, event.isWaiting));
      break;
    case 'watchdog':
      onWatchdog(cluster.watchdog, event.event, nowMs, effects);
      break;
    case 'protection':
      cluster.watchdog.label = event.label;
      break;
    case 'retimed':
      onRetimed(cluster.times, event.problem, nowMs, effects);
      break;
    case 'powered':
      contain(turn, 'fence-devices', 'answers', () => onPowered(cluster.power, event.callId, event.answer, nowMs));
      contain(turn, 'fence-devices', 'checks', () => onChecked(turn, event.callId, event.answer));
      break;
    case 'request':
      onLocalRequest(turn, event);
      break;
    case 'report':
      onReport(cluster.heartbeats, event.report, turn.nowMs);
      break;
    case 'set-aside':
      onSetAside(turn);
      break;
    case 'end':
      onEnd(turn);
      break;
    case 'shutdown':
      onShutdown(turn, event.kind);
      break;
  }
}

function onMessage(turn: Turn, fromId: number, message: Message): void {
  const { node, cluster, nowMs, effects } = turn;
  const { replica } = cluster;
  switch (message.type) {
    case 'heartbeat':
      noteHearing(node, cluster, nowMs, beforeHearing);
      onHeartbeat(turn, fromId, message);
      break;
    case 'start-view-change':
      onStartViewChange(replica, fromId, message, turn, effects);
      break;
    case 'do-view-change':
      onDoViewChange(replica, fromId, message, turn, effects);
      break;
    case 'fetch':
      onFetch(replica, fromId, message, effects);
      break;
    case 'log-part':
      onLogPart(replica, fromId, message, turn, effects);
      break;
    case 'start-view':
      onStartView(replica, fromId, message, turn, effects);
      break;
    case 'append':
      onAppend(replica, fromId, message, effects);
      break;
    case 'ack':
      onAck(replica, fromId, message, turn, effects);
      break;
    case 'commit':
      onCommit(replica, fromId, message, effects);
      break;
    case 'request':
      if (message.command.type !== 'quorum-forced') onRequest(replica, fromId, message, turn, effects);
      else if (stallOf(node, cluster) !== null)
        beginForce(replica, message.command.offIds, { nodeId: fromId, requestId: message.requestId }, nowMs);
      break;
    case 'state-transfer':
      onStateTransfer(replica, fromId, message, turn, effects);
      break;
    case 'refusal':
      onRefusal(replica, fromId, message, effects);
      break;
  }
}

/** Forwards a local user's request to the leader. */
function onLocalRequest(
  { node, cluster, effects }: Turn,
  { requestId, command }: NodeEvent & { type: 'request' },
): void {
  const stall = command.type === 'quorum-forced' ? null : stallOf(node, cluster);
  if (stall === null) effects.push({ type: 'send', message: { type: 'request', requestId, command } });
  else refuse(requestId, 'HF_NO_QUORUM', `nothing was changed: ${stall.text}`, effects);
}

/** Does everything that may have become due, whatever the event was. Each comment explains the position of its call. */
function afterEvent(turn: Turn): void {
  // First: all other calls read the view or the electorate.
  updateView(turn);
  // Before `sendHeartbeat`, which sends the echoes. It reads the progress that the previous step has noted.
  limitEchoes(turn.node, turn.cluster, turn.nowMs);
  // Before `continuePowerCycles` and `act`, which read how long the cluster has been stalled.
  noteProgress(turn);
  // Before `manage`, which reads the age of the shutdown, and `act`. It reads the progress.
  withLrm(turn, followClusterShutdown);
  // Before `manage`, which uses what they have found.
  contain(turn, 'fence-devices', 'readings', readSilentNodes);
  contain(turn, 'fence-devices', 'hypervisors', watchLostVms);

  // These five propose only while nothing awaits its commit (`isSettledLeader`), so their order is their priority. A new cluster
  // needs its version before the manager's first decision.
  contain(turn, 'manager', 'votes', reconfigure);
  contain(turn, 'manager', 'cluster version', raiseClusterVersion);
  contain(turn, 'manager', 'proposals', manage);
  contain(turn, 'fence-devices', 'power cycles', continuePowerCycles);
  contain(turn, 'fence-devices', 'checks', checkDevices);

  // After those five, whose exceptions it counts, and before `sendHeartbeat`.
  contain(turn, 'reporting', 'fitness', noteFitness);
  // Before `watchLease`: it sets the length of the lease, which must stay within the registered fence bound (§2.3).
  followTimes(turn);
  // Before `considerIsolation` and `act`, which read the deadline of the renewed lease.
  watchLease(turn);
  // Before `act`, which starts nothing once `declaredFenced` is set.
  resetIfFenced(turn);
  if (withLrm(turn, actAndReport)) return;
  actWithoutLrm(turn);
  sendHeartbeat(turn);
}

function actAndReport(turn: Turn): void {
  // No later call depends on it. It reads the LRM's resources as the previous `act` has left them.
  resetIfUnstoppable(turn);
  // Before `act`, which derives the standing and the need for the watchdog from the phase of the isolation.
  considerIsolation(turn);
  act(turn);
  // Last: it reports the bound from `followTimes`, and the state of the LRM and the watchdog from `act`.
  sendHeartbeat(turn);
}

/** Leaves a view that this node must not stay in, updates who votes and who has to echo, and advances a view change. */
function updateView(turn: Turn): void {
  const { node, cluster, effects } = turn;
  // A view may begin before a new agent has heard from corosync's quorum service, which has a socket of its own.
  const hasNoQuorum = node.membership.quorum !== null && isInquorate(node.membership);
  if (hasNoQuorum && !followsDeviceVote(node, cluster)) leaveView(cluster.replica);
  yieldIfSuperseded(cluster.replica, effects);
  noteProvisional(turn);
  // It reads the view that is left after the checks above.
  followElectorate(turn);
  considerView(cluster.replica, turn, effects);
}
