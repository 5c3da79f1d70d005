/** Hands each event to the part of the core that it concerns. What follows from it is in periodic-work.ts. */

import { onWatchdog } from '../fencing/watchdog-control.js';
import { beginForce } from '../log/forced-quorum.js';
import { noteDeviceConnection } from '../log/quorum-hold.js';
import { refuseMessage } from '../log/refusing.js';
import { onAck, onAppend, onCommit, onRefusal, onRequest, onStartView, refuse } from '../log/replication.js';
import { onStateTransfer } from '../log/resync.js';
import { onSaved, onSaveFailed } from '../log/saving.js';
import { onDoViewChange, onFetch, onLogPart, onStartViewChange } from '../log/view-change.js';
import { onChanged, onOutcome, onProgress } from '../lrm/outcome.js';
import { contain } from '../protocol/bugs.js';
import type { Effect } from '../protocol/effects.js';
import type { Message } from '../protocol/messages.js';
import { withLrm } from './containment.js';
import { onPowered } from './fence-devices/calls.js';
import { onChecked } from './fence-devices/checks.js';
import { noteHearing } from './fence-devices/contained.js';
import { afterDiskPulse, beforeHearing } from './fence-devices/hearing.js';
import { onPing } from './fence-devices/pings.js';
import { onDiskPulse } from './heartbeat-disk/exchange.js';
import { onHeartbeat, onReport } from './heartbeats.js';
import type { ClusterPart, LocalNode, NodeEvent, Turn } from './local-node.js';
import { stallOf } from './progress.js';
import { onPulse } from './pulses.js';
import { onSetAside } from './set-aside.js';
import { onEnd } from './shutdown/agent-end.js';
import { onShutdown } from './shutdown/shutdown.js';
import { noteStoredBound, onRetimed } from './times.js';

export function onEvent(turn: Turn, event: NodeEvent): void {
  const { cluster, nowMs, effects } = turn;
  switch (event.type) {
    case 'message':
      onMessage(turn, event.fromId, event.message);
      break;
    case 'malformed':
      refuseMessage(cluster.replica, event.fromId, event.detail, turn, effects);
      return;
    case 'device-connection':
      noteDeviceConnection(cluster.replica.hold, event.id, turn.node.log.record.enteredEpoch);
      break;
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

export function onAnyPulse(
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
