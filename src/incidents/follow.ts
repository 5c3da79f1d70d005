/**
 * Derives incidents from the committed commands of the log. All nodes see the same commands in the same order, so all
 * arrive at the same incidents, regardless of leader changes and restarts.
 */

import { userOf } from '../core/protocol/origin.js';
import { isShutDown, tookPart } from '../core/state/cluster-shutdown.js';
import { type Command, isSameHost, partsOf, type ServiceRecord } from '../core/state/cluster-state.js';
import { mayRun } from '../core/state/service-states.js';
import { isNew } from '../core/state/workloads.js';
import type { Committed, Records } from './committed.js';
import { followOutage, openOutage, type ViewStart } from './outage.js';
import { type Fate, hasSeen, type IncidentRecord, recordLimits } from './record.js';

/** Resources that fail within this time probably have the same cause, so they form one incident. */
const togetherMs = 15_000;
/** A resource that is enabled this soon after it was disabled has only been retried. */
const retryMs = 300_000;

export function follow(records: Records, committed: Committed, view: ViewStart): void {
  const { entry } = committed;
  const { command, origin } = entry;
  const user = origin === null ? null : userOf(origin.requestId);
  if (origin !== null && user !== null) noteChange(records, committed, { user, node: committed.nameOf(origin.nodeId) });
  for (const part of partsOf(command)) {
    followPart(records, committed, part);
    followOutage(records, committed, part, view);
  }
}

function followPart(records: Records, committed: Committed, command: Command): void {
  switch (command.type) {
    case 'node-state':
    case 'node-fenced':
    case 'node-released':
    case 'node-up':
      followNode(records, committed, command);
      break;
    case 'node-power':
      if (command.phase === 'off' && command.testedLevel === null) notePowerOff(records, committed, command.nodeId);
      break;
    case 'service-state':
      followService(records, committed, command);
      if (command.state === 'started') noteTakeover(records, committed, command.sid);
      break;
    case 'service-found':
      noteTakeover(records, committed, command.sid);
      break;
    case 'service-running':
      settle(records, committed, command.sid, 'runs');
      break;
    case 'resource-stop':
    case 'resource-remove':
    case 'service-forget':
      settle(records, committed, command.sid, 'left');
      break;
    case 'resource-set':
      if (command.changes.requested === 'started') reopen(records, committed, command.sid);
      else if (command.changes.requested !== undefined) settle(records, committed, command.sid, 'left');
      break;
    default:
      break;
  }
}

/** Returns the record with one more event. Another node may already have gossiped this one. */
function add(record: IncidentRecord, { entry }: Committed, changes: Partial<IncidentRecord>): IncidentRecord {
  if (hasSeen(record, entry)) return record;
  return { ...record, ...changes, events: record.events + 1, throughIndex: entry.index };
}

function begin(
  { entry }: Committed,
  facts: Pick<IncidentRecord, 'kind' | 'node'> & Partial<IncidentRecord>,
): IncidentRecord {
  const { index, wallMs } = entry;
  return { id: String(index), atMs: Math.max(0, wallMs), endedMs: null, events: 1, throughIndex: index, ...facts };
}

// ---- user changes ----

function noteChange(records: Records, committed: Committed, by: NonNullable<IncidentRecord['by']>): void {
  const { entry, text, nameOf } = committed;
  const { command, wallMs } = entry;
  records.put(
    begin(committed, {
      kind: 'change',
      node: 'nodeId' in command && command.nodeId !== null ? nameOf(command.nodeId) : null,
      text: text.slice(0, recordLimits.textCharacters),
      command: command.type,
      ...('sid' in command ? { sid: command.sid } : {}),
      by,
      endedMs: Math.max(0, wallMs),
    }),
  );
}

// ---- nodes ----

function followNode(
  records: Records,
  committed: Committed,
  command: Extract<Command, { type: 'node-state' | 'node-fenced' | 'node-released' | 'node-up' }>,
): void {
  const { entry, state, nameOf } = committed;
  const name = nameOf(command.nodeId);
  const atMs = Math.max(0, entry.wallMs);
  const isGone = command.type === 'node-state' && command.state === 'gone';
  // A resource may still be down when its node is lost again.
  const open = records
    .open()
    .find((record) => record.kind === 'node' && record.node === name && (isGone || record.back === undefined));
  if (command.type === 'node-up') {
    // A node also sends `node-up` when its times change.
    if (open === undefined) return;
    const hasBooted = open.bootId !== command.bootId;
    const isReplaced = !isSameHost(open.bootId ?? command.bootId, command.bootId);
    records.put(ended(add(open, committed, { back: { atMs, hasBooted }, ...(isReplaced && { isReplaced }) }), atMs));
    return;
  }
  if (isGone) {
    if (open !== undefined) records.put(add(open, committed, { endedMs: atMs }));
    return;
  }
  const isFirst = open === undefined;
  const isReleased = command.type === 'node-released';
  // A node that shuts down reports that it runs nothing before it leaves. One that was lost reports that over the
  // heartbeat disk. A node in maintenance is powered off on purpose.
  const lost = state.nodes[command.nodeId];
  const isInShutdown =
    openOutage(records)?.stoppedMs !== undefined &&
    (isShutDown(state) || command.type === 'node-fenced' || tookPart(state, command.nodeId, lost?.bootId ?? ''));
  const isPlanned = isReleased || isInShutdown || lost?.maintenance === true || lost?.power?.testedLevel != null;
  const record = open ?? begin(committed, { kind: 'node', node: name, ...(isPlanned ? { isPlanned } : {}) });
  const bootId = 'bootId' in command ? command.bootId : state.nodes[command.nodeId]?.bootId;
  const silentMs = isFirst && !isReleased ? (committed.silentMs?.(command.nodeId) ?? null) : null;
  const known = {
    ...(silentMs === null ? {} : { heardMs: Math.max(0, atMs - silentMs) }),
    ...(record.bootId === undefined && bootId !== undefined ? { bootId } : {}),
    // The first proof is the one that allowed the failover. A node that has released its resources may be fenced later.
    ...(command.type === 'node-fenced'
      ? { proved: record.proved ?? { atMs, proof: command.proof }, ...lostWith(records, record, committed, 'fence') }
      : {}),
    ...(command.type === 'node-fenced' && command.proof !== 'reboot' && heldBy(command.bootId, record, committed)),
    ...(isReleased && !isFirst
      ? { proved: { atMs, proof: 'withdrawal' }, ...lostWith(records, record, committed, 'recovery') }
      : {}),
  };
  records.put(isFirst ? { ...record, ...known } : add(record, committed, known));
}

/** If the proof turns out to be wrong, these are the resources that may have run twice. */
function heldBy(bootId: string, { takeovers }: IncidentRecord, { state }: Committed): Partial<IncidentRecord> {
  const held = Object.values(state.services)
    .filter((service) => mayRun(service.state) && (service.bootId === bootId || service.targetBootId === bootId))
    .slice(0, recordLimits.services);
  return held.length === 0
    ? {}
    : { takeovers: { ...Object.fromEntries(held.map(({ sid }) => [sid, false])), ...takeovers } };
}

/** The start counts from its request, because a resource may write long before it is reported running. */
function noteTakeover(records: Records, { entry, state }: Committed, sid: string): void {
  const resource = state.services[sid];
  // A new resource may be one that was removed since, under another name. The log no longer has that one to compare.
  const mayReplace = resource !== undefined && isNew(state, resource);
  for (const record of records.open()) {
    const { takeovers } = record;
    // A node that is catching up may have got the record by gossip, and still be following earlier starts.
    if (takeovers === undefined || record.back !== undefined || entry.index < Number(record.id)) continue;
    const candidates = mayReplace ? Object.keys(takeovers).filter((each) => state.services[each] === undefined) : [];
    const taken = [sid, ...candidates].filter((each) => takeovers[each] === false);
    // Released agents do not count this event, and `merge` keeps it either way.
    if (taken.length > 0)
      records.put({ ...record, takeovers: { ...takeovers, ...Object.fromEntries(taken.map((each) => [each, true])) } });
  }
}

function notePowerOff(records: Records, committed: Committed, nodeId: number): void {
  const name = committed.nameOf(nodeId);
  const open = records.open().find(({ kind, node, back }) => kind === 'node' && node === name && back === undefined);
  if (open !== undefined) records.put(add(open, committed, { powerOffAskedMs: Math.max(0, committed.entry.wallMs) }));
}

/**
 * The commands that declare a node fenced or released also change the state of its resources. After a release or a quick
 * reboot, no other command shows that they are down.
 */
function lostWith(
  records: Records,
  record: IncidentRecord,
  { entry, state }: Committed,
  now: 'fence' | 'recovery',
): Partial<IncidentRecord> {
  const fate: Fate = { state: 'away', node: null, atMs: Math.max(0, entry.wallMs) };
  const open = records.open();
  const away = Object.values(state.services)
    .filter((service) => service.state === now && service.uid === entry.index)
    .filter(({ sid }) => !open.some(({ services }) => isUnsettled(services?.[sid])));
  if (away.length === 0) return {};
  const { services = {}, uncounted = 0 } = record;
  const followed = away.slice(0, recordLimits.services - Object.keys(services).length);
  const rest = away.length - followed.length;
  return {
    services: { ...services, ...Object.fromEntries(followed.map(({ sid }) => [sid, fate])) },
    ...(rest > 0 ? { uncounted: uncounted + rest } : {}),
  };
}

// ---- resources ----

function followService(
  records: Records,
  committed: Committed,
  command: Extract<Command, { type: 'service-state' }>,
): void {
  const { entry, nameOf } = committed;
  const { sid, state, nodeId, memo, reason } = command;
  const atMs = Math.max(0, entry.wallMs);
  const node = nodeId === null ? null : nameOf(nodeId);
  const open = records.open();
  const current = open.findLast((record) => isUnsettled(record.services?.[sid]));
  if (state === 'fence' || state === 'recovery') {
    const cause = open.findLast((record) => record.kind === 'node' && record.node === node);
    // A resource that was already down is tracked in that earlier incident.
    if (cause !== undefined && current === undefined) {
      records.put(withFate(cause, committed, sid, { state: 'away', node: null, atMs }));
    }
    return;
  }
  const service = committed.state.services[sid];
  if (service !== undefined && state === 'stopped' && !isWanted(service.requested)) {
    settle(records, committed, sid, 'left');
    return;
  }
  if (current === undefined && (state === 'request_stop' || state === 'relocate') && service?.requested === 'started')
    noteDependant(records, committed, service);
  // A failed start sends the resource to the next node. The manager counts the consecutive failures. A VM that is
  // killed because its storage is hung has failed as well.
  if (state !== 'error' && !(state === 'relocate' && (memo.failedStarts > 0 || memo.rescue === 'kill'))) return;
  const short = reason.slice(0, recordLimits.textCharacters);
  const fate: Fate = { state: 'failed', node, atMs, failure: { atMs, node, reason: short } };
  const together = open.findLast(({ kind, atMs: beganMs }) => kind === 'services' && atMs - beganMs < togetherMs);
  const record = current ?? together;
  if (record !== undefined) records.put(withFate(record, committed, sid, fate));
  else records.put(begin(committed, { kind: 'services', node: null, services: { [sid]: fate } }));
}

/** A resource on a healthy node is stopped while one that it requires is down with a lost node. */
function noteDependant(records: Records, committed: Committed, { sid, requires }: ServiceRecord): void {
  const { entry, state } = committed;
  // The loop also visits what it adds: the ends of a chain are stopped first.
  const required = new Set(requires);
  for (const each of required) for (const next of state.services[each]?.requires ?? []) required.add(next);
  const loss = records
    .open()
    .findLast(({ kind, services }) => kind === 'node' && [...required].some((each) => isUnsettled(services?.[each])));
  if (loss === undefined || hasSeen(loss, entry)) return;
  const atMs = Math.max(0, entry.wallMs);
  const record = withFate(loss, committed, sid, { state: 'away', node: null, atMs });
  const isTracked = record.services?.[sid] !== undefined;
  records.put(isTracked ? { ...record, dependants: { ...record.dependants, [sid]: atMs } } : record);
}

function isWanted(requested: ServiceRecord['requested']): boolean {
  return requested === 'started';
}

function isUnsettled(fate: Fate | undefined): boolean {
  return fate !== undefined && (fate.state === 'away' || fate.state === 'failed');
}

function withFate(record: IncidentRecord, committed: Committed, sid: string, fate: Fate): IncidentRecord {
  const services = record.services ?? {};
  const isFull = services[sid] === undefined && Object.keys(services).length >= recordLimits.services;
  if (isFull) return add(record, committed, { uncounted: (record.uncounted ?? 0) + 1 });
  return add(record, committed, { services: { ...services, [sid]: fate } });
}

/** The resource is running again, or is no longer supposed to. */
function settle(records: Records, committed: Committed, sid: string, how: 'runs' | 'left'): void {
  const record = records.open().findLast(({ services }) => isUnsettled(services?.[sid]));
  if (record === undefined) return;
  const atMs = Math.max(0, committed.entry.wallMs);
  const nodeId = committed.state.services[sid]?.nodeId ?? null;
  const node = how === 'runs' && nodeId !== null ? committed.nameOf(nodeId) : null;
  const failure = record.services?.[sid]?.failure;
  const fate = { state: how, node, atMs, ...(failure === undefined ? {} : { failure }) };
  records.put(ended(withFate(record, committed, sid, fate), atMs));
}

function reopen(records: Records, committed: Committed, sid: string): void {
  const record = records.lastWith(sid);
  const fate = record?.services?.[sid];
  const atMs = Math.max(0, committed.entry.wallMs);
  if (record === null || fate?.state !== 'left' || atMs - fate.atMs >= retryMs) return;
  // Another node may have gossiped what has happened to it since.
  if (hasSeen(record, committed.entry)) return;
  records.put({ ...withFate(record, committed, sid, { ...fate, state: 'away', atMs }), endedMs: null });
}

/** An incident has ended when all its resources are settled, and its node is back. */
function ended(record: IncidentRecord, atMs: number): IncidentRecord {
  const isOver =
    !Object.values(record.services ?? {}).some(isUnsettled) && (record.kind !== 'node' || record.back !== undefined);
  return isOver ? { ...record, endedMs: atMs } : record;
}
