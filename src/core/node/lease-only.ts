/**
 * All that a node does after an exception that no smaller part has contained: it renews its lease and those of the
 * others, until a new agent takes over. What this file calls is the lease's path, and lease-path.md names it.
 *
 * Invariant: the node acts like an agent without a view whose disk does not work. It stores, acknowledges, starts and
 * stops nothing, and reports no silence. So nothing rests on the state that the exception may have left half changed.
 */

import { grant, noteDelivery, noteEcho, slowRenewalMs, stamp } from '../fencing/lease.js';
import { isCounting, onWatchdog } from '../fencing/watchdog-control.js';
import type { DiskPulse } from '../links/heartbeat-disk.js';
import { type Pulse, pulseMs } from '../links/links.js';
import { lineageOf } from '../log/lineage.js';
import { forcedIndexOf } from '../log/log.js';
import { heard } from '../log/membership.js';
import { leaveView } from '../log/replica.js';
import { contain, containmentOf, reportsOfBugs } from '../protocol/bugs.js';
import type { Effect } from '../protocol/effects.js';
import type { Heartbeat } from '../protocol/messages.js';
import { followElectorate, renewLease, watchLease } from './acting.js';
import { guardWithoutLrm } from './containment.js';
import { resetIfFenced } from './fenced-boot.js';
import { grantFor, type LeaseRequest } from './grants.js';
import { noteSlot, plainDiskPulse } from './heartbeat-disk/exchange.js';
import { onOwnHeartbeat, watchHold } from './heartbeats.js';
import { hearLineage, noteProvisional } from './lineage.js';
import { hasHeartbeatDisk, type NodeEvent, type Turn } from './local-node.js';
import type { Heartbeats } from './memory.js';
import { reliesOnDisk } from './short-lease.js';
import { onEnd, prepareEnd } from './shutdown/agent-end.js';
import { onShutdown } from './shutdown/shutdown.js';
import { whyShutdownWaits } from './shutdown/staying.js';
import { limitLease } from './times.js';

/**
 * True if the effect is carried out although its step has ended with an exception. The watchdog's recorded state has to
 * stay true, and a committed entry stays committed. The others are dropped, as by a crash.
 */
export function outlivesBug({ type }: Effect): boolean {
  return type.startsWith('watchdog-') || ['last-words', 'notice', 'applied'].includes(type);
}

/** Takes the place of everything in step.ts. The event may be the one that has thrown there. */
export function keepLeaseOnly(turn: Turn, event: NodeEvent): void {
  const { node, cluster } = turn;
  leaveView(cluster.replica);
  followElectorate(turn);
  onEvent(turn, event);
  limitLease(node, cluster);
  renewLease(node, cluster);
  optional(turn, 'fenced', resetIfFenced);
  guardWithoutLrm(turn, cluster.watchdog.state !== 'idle');
  send(turn, event.type === 'tick');
  if (event.type !== 'tick') return;
  optional(turn, 'lease warnings', watchLease);
  optional(turn, 'exit', prepareEnd);
  optional(turn, 'restart', restartWhenDue);
}

/** Runs work that leases do not always need. */
function optional(turn: Turn, subject: string, run: (turn: Turn) => void): void {
  contain(turn, 'lease-only', subject, run);
}

function onEvent(turn: Turn, event: NodeEvent): void {
  const { node, cluster, nowMs, effects } = turn;
  switch (event.type) {
    case 'pulse':
      if (event.pulse.ping === undefined && cluster.otherIds.includes(event.fromId))
        hear(turn, { fromId: event.fromId, sender: event.pulse, path: 'network', nowMs }, event.pulse.echo);
      return;
    case 'disk-pulse':
      optional(turn, 'heartbeat disk', () => {
        const { fromId, pulse } = event;
        const echo = pulse.echoes.find(({ nodeId }) => nodeId === cluster.selfId);
        if (noteSlot(node, cluster, fromId, pulse, nowMs) === 'written')
          hear(turn, { fromId, sender: pulse, path: 'disk', nowMs }, echo);
      });
      return;
    case 'message':
      if (event.message.type === 'heartbeat') onHeartbeat(turn, event.fromId, event.message);
      return;
    case 'watchdog':
      onWatchdog(cluster.watchdog, event.event, nowMs, effects);
      return;
    case 'request': {
      const message = 'nothing was changed because this agent has hit a bug, and is about to restart: ask another node';
      effects.push({ type: 'refused', requestId: event.requestId, code: 'HF_INTERNAL', message });
      return;
    }
    case 'end':
      optional(turn, 'exit', onEnd);
      return;
    case 'shutdown':
      optional(turn, 'exit', () => onShutdown(turn, event.kind));
  }
}

function onHeartbeat(turn: Turn, fromId: number, heartbeat: Heartbeat): void {
  const { cluster, nowMs } = turn;
  const heartbeats: Heartbeats = cluster.heartbeats;
  heartbeats.heardMs.set(fromId, nowMs);
  // A new agent has little time for its first lease.
  if (heard(cluster.peers, fromId, heartbeat, nowMs)) heartbeats.isDue = true;
  if (fromId === cluster.selfId) {
    noteDelivery(cluster.lease, heartbeat.incarnation, heartbeat.seq);
    optional(turn, 'waivers', () => {
      watchHold(cluster, nowMs);
      onOwnHeartbeat(turn, heartbeat);
    });
    return;
  }
  const echo = heartbeat.echoes.find(({ nodeId }) => nodeId === cluster.selfId);
  hear(turn, { fromId, sender: heartbeat, path: 'network', nowMs }, echo);
}

function hear(
  turn: Turn,
  request: LeaseRequest & { readonly sender: Heartbeat | Pulse | DiskPulse },
  echo: Pulse['echo'] | undefined,
): void {
  const { node, cluster, nowMs, effects } = turn;
  const { fromId, sender, path } = request;
  const isCurrent = path === 'network' || !cluster.peers.has(fromId);
  const compare = (): void => hearLineage(cluster, { fromId, lineage: sender, isCurrent }, nowMs, effects);
  // A quorum that was forced without this node may have to end its lease, so that news must not be skipped.
  if ((sender.forcedIndex ?? 0) > forcedIndexOf(node.log)) compare();
  else optional(turn, 'other logs', compare);
  if (cluster.replica.conflicts.has(fromId)) return;
  if (echo != null) noteEcho(cluster.lease, fromId, echo.incarnation, echo.seq, sender.electorate);
  // An exception in a rule for nodes outside the view must not cost the members their leases.
  optional(turn, 'grants', () => {
    if (grantFor(node, cluster, request) !== null) grant(cluster.grants, fromId, sender.incarnation, sender.seq, nowMs);
  });
}

/** Asks for a lease on every path once a second, and echoes the requests of the others. */
function send(turn: Turn, isTick: boolean): void {
  const { node, cluster, nowMs, effects } = turn;
  const { links, lease, grants, replica, otherIds } = cluster;
  const heartbeats: Heartbeats = cluster.heartbeats;
  const isPulseDue = isTick && nowMs - links.sentMs >= pulseMs;
  if (isPulseDue) {
    optional(turn, 'other logs', noteProvisional);
    links.sentMs = nowMs;
    const { incarnation, bootId } = node.options;
    const electorate = cluster.electorate.version ?? '';
    const pulse = { incarnation, bootId, number: ++links.sent, seq: stamp(lease, nowMs), electorate, reports: [] };
    for (const toId of otherIds)
      effects.push({
        type: 'pulse',
        toId,
        pulse: { ...pulse, echo: grants.echoes.get(toId) ?? null, ...lineageOf(replica) },
      });
  }
  if (isTick) {
    const write = (): void => {
      const pulse = plainDiskPulse(node, cluster, stamp(lease, nowMs));
      effects.push({ type: 'disk-pulse', pulse: { ...pulse, cannotRestart: true } });
    };
    optional(turn, 'heartbeat disk', () => {
      if (hasHeartbeatDisk(node) && (isPulseDue || reliesOnDisk(node, cluster, nowMs))) write();
    });
  }
  if (!(isPulseDue || heartbeats.isDue) || !cluster.peers.has(cluster.selfId)) return;
  heartbeats.isDue = false;
  effects.push({ type: 'send', message: plainHeartbeat(turn) });
}

/** It is in no view, so the manager uses none of its reports. They claim nothing all the same. */
function plainHeartbeat({ node, cluster, nowMs }: Turn): Heartbeat {
  const { options, log } = node;
  const { replica, times, watchdog, heartbeats } = cluster;
  return {
    type: 'heartbeat',
    incarnation: options.incarnation,
    bootId: options.bootId,
    protocol: replica.protocol,
    logVersion: log.version,
    fenceBoundMs: times.boundMs,
    protection: heartbeats.last.message?.protection ?? options.protectionLabel,
    seq: stamp(cluster.lease, nowMs),
    epoch: 0,
    enteredEpoch: log.record.enteredEpoch,
    commitIndex: log.record.commitIndex,
    storing: false,
    electorate: cluster.electorate.version ?? '',
    configured: heartbeats.last.message?.configured ?? '',
    stored: null,
    echoes: [...cluster.grants.echoes].map(([nodeId, echo]) => ({ nodeId, ...echo })),
    silences: [],
    lrm: {
      ...{ results: [], strays: [], probedThrough: -1, lookedThrough: -1, revision: 0, migratesLive: [] },
      ...{ canRun: false, active: false, mode: 'active', leaving: false, empty: false, released: false },
      exposed: watchdog.state !== 'armed' && watchdog.state !== 'idle',
    },
    load: null,
    bugs: reportsOfBugs(node.bugs),
    ...lineageOf(replica),
  };
}

/**
 * A young agent has probably hit the same bug as its predecessor, and waits for `restartAfterMs`. But if its lease is not being renewed, a successor that can join a view is its only chance.
 */
const withoutLeaseMs = 10_000;

function restartWhenDue({ node, cluster, nowMs, effects }: Turn): void {
  const { watchdog, lease } = cluster;
  if (node.end !== null) return;
  const isAtRisk = isCounting(watchdog) && nowMs - lease.echoedMs >= slowRenewalMs(lease);
  const ageMs = nowMs - node.options.startedMs;
  const { name, restartAfterMs = 0 } = containmentOf('core');
  const isDue = ageMs >= (isAtRisk ? withoutLeaseMs : restartAfterMs);
  // No new agent follows in a shutdown, which can only finish without this one.
  if (node.shutdown === null ? !isDue : whyShutdownWaits(node, cluster, nowMs) !== null) return;
  const reason = `${name} has failed: ${node.bugs.broken.get('core')?.message}`;
  effects.push({ type: 'restart', reason, record: null });
}
