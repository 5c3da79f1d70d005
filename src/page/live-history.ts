/** The history of a live cluster, from the status and the events of one of its agents. */

import type { Proof } from '../core/fencing/proofs.js';
import { isProof } from '../core/fencing/proofs.js';
import { capitalized } from '../core/text.js';
import type { AgentEvent, IsolationStatus, NodeStatus, StatusReport } from '../status/report.js';
import { isKept, isUp } from '../status/running.js';
import { conditions } from '../status/states.js';
import {
  type History,
  type LogEntry,
  lateMs,
  type Mark,
  mostEntries,
  type NodeView,
  type OpenSpan,
  type Phase,
  type PowerPhase,
  type Span,
  type Start,
} from './history.js';
import { markOf, shot } from './text/fence-devices.js';
import { label } from './text/labels.js';
import { withdrawn } from './text/outage.js';

/** A time in which a node had no network, and lived on the heartbeat disk. */
export interface Outage {
  readonly nodeId: number;
  readonly fromMs: number;
  /** When it was last seen to last. */
  readonly toMs: number;
}

/** Returns the outages, with those that this status shows added or extended. */
export function withOutagesOf(status: StatusReport, known: readonly Outage[]): readonly Outage[] {
  const present = status.nodes.flatMap((node) => {
    const { kind, ms = null } = isolationOf(node, status) ?? {};
    return kind === 'no-network' ? { nodeId: node.nodeId, fromMs: status.wallMs - (ms ?? 0), toMs: status.wallMs } : [];
  });
  const isOver = (old: Outage): boolean =>
    !present.some(({ nodeId, fromMs }) => nodeId === old.nodeId && fromMs <= old.toMs);
  return [...known.filter(isOver), ...present].slice(-mostEntries);
}

/** @param events oldest first, as are the outages that the page has seen. The log has no record of those. */
export function liveHistory(status: StatusReport, events: readonly AgentEvent[], outages: readonly Outage[]): History {
  const nodes = status.nodes.map((node) => nodeView(node, status));
  const past = historyOf(events, nodes, status.wallMs, interruptionsOf(status, outages));
  return { isLive: true, nowMs: status.wallMs, nodes, ...past, log: events.slice(-mostEntries).map(logEntry) };
}

// ---- the present ----

function nodeView(node: NodeStatus, status: StatusReport): NodeView {
  const { nodeId, name, takeoverInMs } = node;
  const phase = phaseOf(node, status);
  const { held, remainingMs, leaseMs } = status.lease;
  const isOwn = nodeId === status.local.nodeId;
  return {
    nodeId,
    name,
    state: capitalized(conditions[node.condition].words),
    phase,
    // Only a node's own agent knows its lease.
    lease: isOwn && held && phase !== 'idle' && phase !== 'proved' ? { leftMs: remainingMs, lengthMs: leaseMs } : null,
    takeoverInMs: phase === 'lost' ? takeoverInMs : null,
    switching: powerPhaseOf(node, status),
    cutOff: isolationOf(node, status),
    resources: node.services,
  };
}

/** An isolated node knows more about itself than its log does. */
const isolationPhases: Readonly<Record<IsolationStatus['kind'], Phase>> = {
  'no-network': 'apart',
  empty: 'idle',
  kept: 'apart',
  waiting: 'ending',
  stopping: 'ending',
  withdrawn: 'proved',
};

/** About another node, this one only knows that it is alive, and what the options let it do. */
function isolationOf(node: NodeStatus, status: StatusReport): IsolationStatus | null {
  if (node.nodeId === status.local.nodeId) return status.cutOff;
  if (status.cutOff?.kind === 'no-network' && node.heardOnDiskOnly) return status.cutOff;
  const isLost = node.state === 'unknown' || node.state === 'fence';
  if (!isLost || !node.heardOnDiskOnly || node.services === 0) return null;
  return { kind: isKept(node, status) ? 'kept' : 'stopping', ms: null };
}

function phaseOf(node: NodeStatus, status: StatusReport): Phase {
  const { lease, local, watchdog } = status;
  const cutOff = isolationOf(node, status);
  if (cutOff !== null) return isolationPhases[cutOff.kind];
  if (node.nodeId === local.nodeId) {
    if (watchdog.state !== 'armed') return 'idle';
    return lease.leaseMs - lease.remainingMs > lateMs ? 'ending' : 'held';
  }
  if (node.state === 'fenced' || node.state === 'released') return 'proved';
  if (node.state === 'gone') return 'idle';
  if (node.state === 'unknown' || node.state === 'fence') return node.services > 0 ? 'lost' : 'idle';
  if (isSilent(node, status)) return node.services > 0 ? 'lost' : 'idle';
  // If this node does not hear it, the log is all that is known.
  return node.lrm === 'active' || (node.lrm === 'unknown' && node.services > 0) ? 'held' : 'idle';
}

/** Without quorum, or until the quorum device has decided, nothing is committed, so the log still has the node online. */
function isSilent(node: NodeStatus, { cluster, local }: StatusReport): boolean {
  const isLate = node.lastHeardAgoMs === null || node.lastHeardAgoMs > lateMs;
  return isUp(node) && (!cluster.quorate || node.lrm === 'unknown') && node.name !== local.name && isLate;
}

function powerPhaseOf(node: NodeStatus, { fenceDevices }: StatusReport): PowerPhase | null {
  if (node.power === 'on') return 'on';
  const own = fenceDevices.filter((device) => device.node === node.name);
  const used = own.filter(({ state }) => state === 'validated');
  // All devices of a level are needed.
  const fails = used.every(({ level }) => own.some((device) => device.level === level && device.failures.length > 0));
  if (node.power === 'off') return fails && used.length > 0 ? 'fails' : 'off';
  return node.state === 'unknown' && !node.heardOnDiskOnly && !fails ? 'soon' : null;
}

// ---- the past ----

export function logEntry({ number, wallMs, level, text, detail: { sid } }: AgentEvent): LogEntry {
  return { number, atMs: wallMs, level, node: null, sid: typeof sid === 'string' ? sid : null, text };
}

/** Returns the spans that are not in the log, because nothing could be committed then. */
function interruptionsOf(status: StatusReport, known: readonly Outage[]): Span[] {
  const outages = withOutagesOf(status, known).map(({ nodeId, fromMs, toMs }): Span => {
    return { nodeId, phase: 'apart', fromMs, toMs: toMs === status.wallMs ? null : toMs, cause: label('networkDown') };
  });
  const silences = status.nodes.flatMap((node): Span | [] => {
    const { nodeId, lastHeardAgoMs } = node;
    if (!isSilent(node, status) || phaseOf(node, status) !== 'lost' || lastHeardAgoMs === null) return [];
    return { nodeId, phase: 'lost', fromMs: status.wallMs - lastHeardAgoMs, toMs: null, cause: label('noHeartbeat') };
  });
  return [...outages, ...silences];
}

/** Puts a span in the place of the part of its node's life that it covers. */
function overlaid(spans: readonly Span[], over: Span): Span[] {
  const rest = spans.flatMap((span) => {
    const [fromMs, toMs] = [span.fromMs, span.toMs ?? Number.POSITIVE_INFINITY];
    const endMs = over.toMs ?? Number.POSITIVE_INFINITY;
    if (span.nodeId !== over.nodeId || toMs <= over.fromMs || fromMs >= endMs) return [span];
    const cause = fromMs < over.fromMs && span.phase === 'held' ? label('networkBack') : span.cause;
    return [
      ...(fromMs < over.fromMs ? [{ ...span, toMs: over.fromMs }] : []),
      ...(toMs > endMs ? [{ ...span, fromMs: endMs, cause }] : []),
    ];
  });
  return [...rest, over].sort((a, b) => a.fromMs - b.fromMs);
}

/** Follows the decisions of the log, from the oldest that is known. */
function historyOf(
  events: readonly AgentEvent[],
  nodes: readonly NodeView[],
  nowMs: number,
  interruptions: readonly Span[],
) {
  const spans: OpenSpan[] = [];
  const marks: Mark[] = [];
  const starts: Start[] = [];
  const present = new Map<number, OpenSpan>();
  /**
   * The node that each resource is assigned to. `proved`: it failed over from a node that was proved to run nothing.
   */
  const places = new Map<string, { readonly nodeId: number; readonly proved: OpenSpan | null }>();
  const fromMs = events[0]?.wallMs ?? nowMs;
  const begin = (nodeId: number, phase: Span['phase'] | null, atMs: number, cause: string): void => {
    const last = present.get(nodeId);
    if (last?.phase === phase) return;
    if (last !== undefined) last.toMs = atMs;
    present.delete(nodeId);
    if (phase === null) return;
    const span: OpenSpan = { nodeId, phase, fromMs: atMs, toMs: null, cause };
    spans.push(span);
    present.set(nodeId, span);
  };
  // Before its first event, a node was in the state that this event ended. Without any event, it was as it is now.
  for (const { nodeId, phase } of nodes) {
    const first = events.find(({ detail }) => detail.nodeId === nodeId && changeOf(detail) !== undefined);
    const now = interruptions.some((each) => each.nodeId === nodeId && each.toMs === null) ? 'held' : phase;
    const then = first === undefined ? now : before[String(first.detail.command)];
    if (then !== undefined && then !== 'idle') begin(nodeId, then, fromMs, '');
  }
  for (const { wallMs, detail } of events) {
    const { command, nodeId, sid } = detail;
    if (typeof nodeId === 'number') {
      const text = command === 'node-power' ? markOf(detail.phase) : null;
      if (text !== null) marks.push({ nodeId, atMs: wallMs, text });
      const change = changeOf(detail);
      // A node that is lost before it reports that it runs nothing was isolated.
      const isIsolated = command === 'node-released' && present.get(nodeId)?.phase === 'lost';
      if (change !== undefined) begin(nodeId, change[0], wallMs, isIsolated ? withdrawn : change[1]);
    }
    if (typeof sid !== 'string') continue;
    const place = places.get(sid);
    if (command === 'service-state' && typeof nodeId === 'number' && place?.nodeId !== nodeId) {
      const last = present.get(place?.nodeId ?? 0);
      places.set(sid, { nodeId, proved: last?.phase === 'proved' ? last : null });
    }
    if (command !== 'service-running' || !place?.proved) continue;
    const { nodeId: fromId, fromMs: provedMs } = place.proved;
    starts.push({ sid, atMs: wallMs, nodeId: place.nodeId, fromId, provedMs });
    places.set(sid, { ...place, proved: null });
  }
  // The current state is certain, whatever the events say.
  for (const { nodeId, phase } of nodes) begin(nodeId, phase === 'idle' ? null : phase, nowMs, '');
  return { spans: interruptions.reduce<readonly Span[]>(overlaid, spans), marks, starts };
}

/** The phase that each command ends. */
const before: Readonly<Record<string, Span['phase']>> = {
  'node-state': 'held',
  'node-fenced': 'lost',
  'node-released': 'held',
};

const provedOff = label('provedOff');
const causes: Readonly<Record<Proof, string>> = {
  takeover: label('fenced'),
  device: shot,
  'found-off': provedOff,
  reboot: provedOff,
  operator: provedOff,
  withdrawal: provedOff,
};

/** Returns the phase that a command of the log starts for its node, and the cause in a few words. */
function changeOf({
  command,
  state,
  proof,
}: AgentEvent['detail']): readonly [Span['phase'] | null, string] | undefined {
  if (command === 'node-up') return ['held', ''];
  if (command === 'node-released') return ['proved', label('shutDown')];
  if (command === 'node-fenced')
    return ['proved', typeof proof === 'string' && isProof(proof) ? causes[proof] : provedOff];
  if (command !== 'node-state') return undefined;
  return state === 'gone' ? [null, ''] : ['lost', label('unreachable')];
}
