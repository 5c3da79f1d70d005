import { assert } from '../errors.js';
import { sometimes } from '../marks.js';
import type { Failpoint } from '../protocol/bugs.js';
import type { DurableRecord } from '../protocol/durable-record.js';
import type { Entry, Snapshot } from '../protocol/messages.js';
import { apply } from '../state/apply/apply.js';
import {
  type ApplyResult,
  batchPartTypes,
  type ClusterState,
  type Command,
  copyState,
  emptyState,
  isFenced,
  type NodeRecord,
} from '../state/cluster-state.js';
import type { Electorate } from '../state/electorate.js';
import { versionNeededBy, versionOfState } from '../state/needed-version.js';
import { oldestVersion } from '../versions.js';
import { keepFacts } from './dropped-entries.js';
import { withPossibleEpochs } from './epochs.js';

/**
 * The log of one node (§3): the entries that it has stored, and the state that follows from the committed ones. This
 * file keeps the log consistent. Which entries are committed is decided in replication.ts.
 */
export interface Log {
  record: DurableRecord;
  /** The result of all commands up to `record.commitIndex`. Nothing may act on a newer command. */
  committed: ClusterState;
  /**
   * The last electorate in the log, committed or not; null if there is none yet. View changes, commits and leases use
   * it. A change of the electorate counts as soon as it is in the log, because other nodes may already have committed
   * it.
   */
  electorate: Electorate | null;
  /** See `versionOfRecord`. */
  version: number;
  /**
   * Not null while the entry after `record.commitIndex` is committed, and applying it throws. The node still stores
   * entries and takes part in views and leases, none of which needs the state to be current.
   */
  halt: { readonly error: unknown; isRetryDue: boolean } | null;
  /** By node id, the last `node-released` entry that this agent has applied. Their order has to outlast a compaction. */
  readonly releasedAt: Map<number, number>;
  /** The committed entries whose command was refused, and so has changed nothing. */
  readonly refused: WeakSet<Entry>;
  readonly options: LogOptions;
}

/** Only the simulator sets these. */
export interface LogOptions {
  readonly failpoint?: Failpoint;
  /** The log is allowed to grow to this many entries before the committed ones are folded into the snapshot. */
  readonly entriesKept?: number;
}

const defaultEntriesKept = 256;
/** Every save writes all entries. So a batch with more parts is folded into the snapshot as soon as it is committed. */
const partsKept = 16;

/** Returns the record of a node that has nothing stored. `lost` means that it once had a store. */
export function blankRecord(lost: boolean): DurableRecord {
  return {
    enteredEpoch: 0,
    enteredFor: 0,
    viewEpoch: 0,
    valid: false,
    lost,
    snapshot: { index: 0, state: emptyState() },
    entries: [],
    commitIndex: 0,
  };
}

/**
 * Replaces the record with a changed copy. Nearly every event reads it, which is slow if V8 has seen many shapes of it.
 * So the fields keep one order, and the literal does not begin with a spread, which makes a new shape each time.
 */
export function amend(log: Log, changes: Partial<DurableRecord>): void {
  const changed = { ...log.record, ...changes };
  const { enteredEpoch, enteredFor, viewEpoch, valid, lost, snapshot, entries, commitIndex, ...optional } = changed;
  log.record = { enteredEpoch, enteredFor, viewEpoch, valid, lost, snapshot, entries, commitIndex, ...optional };
}

export function openLog(stored: DurableRecord, options: LogOptions = {}): Log {
  const record = withPossibleEpochs(stored);
  const log: Log = {
    record: { ...record, commitIndex: record.snapshot.index },
    committed: copyState(record.snapshot.state),
    electorate: null,
    version: versionOfRecord(record),
    halt: null,
    releasedAt: new Map(),
    refused: new WeakSet(),
    options,
  };
  commitTo(log, record.commitIndex, () => undefined);
  noteElectorate(log);
  return log;
}

/**
 * Returns the protocol version that an agent needs to read all of this log. Entries count whether they are committed or not, and
 * also if a later one has undone them: an agent that joins is sent them all.
 */
export function versionOfRecord({ snapshot, entries }: DurableRecord): number {
  return versionWith(entries, versionOfState(snapshot.state));
}

function versionWith(entries: readonly Entry[], version: number): number {
  return entries.reduce((newest, { command }) => Math.max(newest, versionNeededBy(command)), version);
}

function noteElectorate(log: Log): void {
  const uncommitted = entriesAfter(log.record, log.record.commitIndex).findLast(
    ({ command }) => command.type === 'electorate',
  );
  const command = uncommitted?.command;
  log.electorate = command?.type === 'electorate' ? command.electorate : (log.committed.electorate ?? null);
}

/** Returns the index at which quorum was last forced in this log; 0 if it never was. */
export function forcedIndexOf({ committed }: Log): number {
  return committed.forcedIndex ?? 0;
}

export function lastIndex(record: DurableRecord): number {
  return record.snapshot.index + record.entries.length;
}

/**
 * True if this node has never stored anything but the first electorate. If that is true of every node, nothing else was
 * ever committed.
 */
export function isBlank(record: DurableRecord): boolean {
  if (record.lost || record.snapshot.index > 0) return false;
  return (
    record.entries.length === 0 || (record.entries.length === 1 && record.entries[0]?.command.type === 'electorate')
  );
}

/**
 * True if no entry raises this log to `oldestVersion`. A blank one has to stay blank until a quorum has stored it, and gets its
 * version then (node/cluster-version.ts).
 */
export function isOutdated({ record }: Log): boolean {
  const raises = ({ command }: Entry): boolean =>
    command.type === 'cluster-version' && command.version >= oldestVersion;
  return versionOfState(record.snapshot.state) < oldestVersion && !record.entries.some(raises) && !isBlank(record);
}

export function entriesAfter(record: DurableRecord, index: number): readonly Entry[] {
  assert(
    index >= record.snapshot.index,
    `the entries after ${index} are already in the snapshot (${record.snapshot.index})`,
  );
  return record.entries.slice(index - record.snapshot.index);
}

/** Returns what was committed after this index; null if the log no longer has all of it. */
export function committedAfter(
  { snapshot, entries, commitIndex }: DurableRecord,
  index: number,
): readonly Entry[] | null {
  return index < snapshot.index ? null : entries.slice(index - snapshot.index, commitIndex - snapshot.index);
}

/**
 * Enters an epoch for one candidate. That must happen only once per epoch: two leaders of the same epoch could each
 * commit another command at the same index.
 */
export function enterEpoch(log: Log, epoch: number, candidateId: number): void {
  assert(epoch > log.record.enteredEpoch, `epoch ${epoch} is entered after epoch ${log.record.enteredEpoch}`);
  amend(log, { enteredEpoch: epoch, enteredFor: candidateId });
}

/** Do these entries continue the log without a gap? A gap means that a message was lost. */
export function follows(record: DurableRecord, entries: readonly Entry[]): boolean {
  return entries.every((entry, i) => entry.index === lastIndex(record) + 1 + i);
}

export function append(log: Log, entries: readonly Entry[]): void {
  assert(follows(log.record, entries), `entry ${entries[0]?.index} does not follow ${lastIndex(log.record)}`);
  amend(log, { entries: [...log.record.entries, ...entries] });
  log.version = versionWith(entries, log.version);
  if (entries.some(({ command }) => command.type === 'electorate')) noteElectorate(log);
}

/** A log that one node transfers to another. */
export interface LogTransfer {
  /** The view in which this log was stored, or the new view that starts with it. */
  readonly viewEpoch: number;
  readonly storingIds?: readonly number[] | undefined;
  readonly snapshot: Snapshot | null;
  /** `entries` holds the whole log after this index. If there is a snapshot, it ends at this index. */
  readonly afterIndex: number;
  readonly entries: readonly Entry[];
}

/** No log grows by this many entries while a node is away: at 1 000 a second, that takes 35 years. */
const furthestAhead = 2 ** 40;

/**
 * Returns why this cannot be the log of a later view of this cluster, or null if it can. The result completes the
 * sentence "its log …". A log from another node must be validated before it is installed.
 *
 * Committed entries never change, so every later log has them.
 */
export function flawOf(record: DurableRecord, { snapshot, afterIndex, entries }: LogTransfer): string | null {
  if (snapshot !== null && snapshot.index !== afterIndex)
    return `does not begin after its snapshot (${snapshot.index})`;
  if (entries.some((entry, i) => entry.index !== afterIndex + 1 + i)) return `has a gap after entry ${afterIndex}`;
  const end = afterIndex + entries.length;
  if (end < record.commitIndex) return `ends at entry ${end}, but ${record.commitIndex} is committed`;
  // Entries without a snapshot may follow a forced quorum that this node has missed. `install` rejects those.
  if (snapshot !== null && end > Math.max(record.commitIndex, snapshot.state.forcedIndex ?? 0) + furthestAhead)
    return `ends at entry ${end}, which is implausibly high`;
  const replaced = entries.find(({ index, epoch }) => {
    if (index <= record.snapshot.index || index > record.commitIndex) return false;
    return record.entries[index - record.snapshot.index - 1]?.epoch !== epoch;
  });
  return replaced === undefined ? null : `replaces the committed entry ${replaced.index}`;
}

/**
 * Replaces everything that is not committed on this node with another node's log. Returns false and changes nothing if
 * entries are missing between the two.
 */
export function install(log: Log, transfer: LogTransfer): boolean {
  const flaw = flawOf(log.record, transfer);
  assert(flaw === null, `the log of view ${transfer.viewEpoch} ${flaw}`);
  const reached = Math.max(log.record.commitIndex, transfer.snapshot?.index ?? 0);
  if (reached < transfer.afterIndex) return false;
  if (transfer.snapshot !== null && transfer.snapshot.index > log.record.commitIndex)
    installSnapshot(log, transfer.snapshot);
  const { storingIds: _, ...base } = log.record;
  const { viewEpoch, storingIds } = transfer;
  const kept = base.entries.slice(0, base.commitIndex - base.snapshot.index);
  const fresh = transfer.entries.filter((entry) => entry.index > base.commitIndex);
  assert(
    follows({ ...base, entries: kept }, fresh),
    `the log of view ${transfer.viewEpoch} has a gap after ${base.commitIndex}`,
  );
  if (base.entries.slice(kept.length).some(({ epoch }, i) => fresh[i]?.epoch !== epoch)) sometimes('entries-replaced');
  log.record = base;
  amend(log, { viewEpoch, entries: [...kept, ...fresh], ...(storingIds && { storingIds }) });
  log.version = versionOfRecord(log.record);
  noteElectorate(log);
  return true;
}

/** Replaces the committed state, and keeps the entries after it. */
export function installSnapshot(log: Log, snapshot: Snapshot): void {
  sometimes('snapshot-installed');
  log.committed = copyState(snapshot.state);
  amend(log, { snapshot, entries: entriesAfter(log.record, snapshot.index), commitIndex: snapshot.index });
  log.halt = null;
  log.version = versionOfRecord(log.record);
  noteElectorate(log);
}

/** Replays the stored, committed commands, for instance to learn which were refused. */
export function replay(
  { snapshot, entries, commitIndex }: DurableRecord,
  onApplied: (entry: Entry, result: ApplyResult, state: ClusterState) => void,
): ClusterState {
  const state = copyState(snapshot.state);
  for (const entry of entries) {
    if (entry.index > commitIndex) break;
    onApplied(entry, apply(state, entry.command, entry.index), state);
  }
  return state;
}

/** Returns the state after all entries, committed or not. */
export function withAllEntries(log: Log): ClusterState {
  return salvage(log).state;
}

/** The same, with the entries that were left out: those that throw, and the later ones that are refused. */
export function salvage(log: Log, throwing: readonly Entry[] = []): { state: ClusterState; dropped: Entry[] } {
  const state = copyState(log.committed);
  const dropped: Entry[] = [];
  for (const entry of entriesAfter(log.record, log.record.commitIndex)) {
    try {
      if (!throwing.includes(entry) && (applyEntry(log, state, entry).ok || dropped.length === 0)) continue;
    } catch {
      return salvage(log, [...throwing, entry]);
    }
    sometimes('entry-dropped');
    dropped.push(entry);
    keepFacts(state, entry.command);
  }
  return { state, dropped };
}

function applyEntry({ options }: Log, state: ClusterState, { command, index }: Entry): ApplyResult {
  const result = apply(state, command, index);
  options.failpoint?.('entry', String(index));
  return result;
}

/** Returns the latest time, by the leaders' wall clocks, at which a user has changed something; 0 if that is not known. */
export function changedMsOf({ record, refused }: Log, throughIndex = Number.POSITIVE_INFINITY): number {
  let changedMs = record.snapshot.changedMs ?? 0;
  for (const entry of record.entries)
    if (entry.origin !== null && entry.index <= throughIndex && isChange(entry.command) && !refused.has(entry))
      changedMs = Math.max(changedMs, Math.floor(entry.wallMs));
  return changedMs;
}

const changeTypes: ReadonlySet<Command['type']> = new Set([
  ...batchPartTypes,
  'batch',
  'resource-stop',
  'resource-restart',
  'node-maintenance',
  'disarm',
  'arm',
] as const);

/** An agent that is stopped requests an empty change of the options. */
function isChange(command: Command): boolean {
  return command.type === 'options-set' ? Object.keys(command.changes).length > 0 : changeTypes.has(command.type);
}

/** Returns the snapshot that stands for this log up to `index`. */
export function snapshotOf(log: Log, index: number, state: ClusterState): Snapshot {
  const changedMs = changedMsOf(log, index);
  return { index, state, ...(changedMs > 0 && { changedMs }) };
}

const acceptedTails = new WeakMap<DurableRecord, readonly Entry[]>();

/**
 * Returns the uncommitted entries, except those that the state machine refuses wherever they are committed. An entry that
 * throws here may have been applied elsewhere, and leaves no state to judge the later ones by, so all of those count.
 */
export function acceptedTail(log: Log): readonly Entry[] {
  const { record, committed } = log;
  let tail = acceptedTails.get(record);
  if (tail === undefined) {
    const state = copyState(committed);
    let hasThrown = false;
    tail = entriesAfter(record, record.commitIndex).filter((entry) => {
      try {
        return hasThrown || applyEntry(log, state, entry).ok;
      } catch {
        hasThrown = true;
        return true;
      }
    });
    acceptedTails.set(record, tail);
  }
  return tail;
}

export type OnApplied = (entry: Entry, result: ApplyResult) => void;

/**
 * Applies the commands up to `index`, which is committed, or up to the last entry if this node does not have them all.
 */
export function commitTo(log: Log, index: number, onApplied: OnApplied): void {
  if (log.halt?.isRetryDue === false) return;
  const target = Math.min(index, lastIndex(log.record));
  let isLarge = false;
  for (let next = log.record.commitIndex + 1; next <= target; next++) {
    const entry = log.record.entries[next - log.record.snapshot.index - 1];
    assert(entry !== undefined && entry.index === next, `entry ${next} is missing`);
    const result = applyOrHalt(log, entry);
    if (result === null) break;
    amend(log, { commitIndex: next });
    if (!result.ok) log.refused.add(entry);
    if (entry.command.type === 'node-released') log.releasedAt.set(entry.command.nodeId, next);
    onApplied(entry, result);
    isLarge ||= entry.command.type === 'batch' && entry.command.parts.length > partsKept;
  }
  compact(log, isLarge);
}

function applyOrHalt(log: Log, entry: Entry): ApplyResult | null {
  log.halt = null;
  try {
    return applyEntry(log, log.committed, entry);
  } catch (error) {
    // The command may have been applied in part.
    log.committed = replay(log.record, () => undefined);
    sometimes('log-halted');
    log.halt = { error, isRetryDue: false };
    return null;
  }
}

function compact(log: Log, isLarge: boolean): void {
  const { record } = log;
  const { entriesKept = defaultEntriesKept } = log.options;
  const committedEntries = record.commitIndex - record.snapshot.index;
  if (!isLarge && (record.entries.length <= entriesKept || committedEntries <= entriesKept / 2)) return;
  sometimes('log-compacted');
  amend(log, {
    snapshot: snapshotOf(log, record.commitIndex, copyState(log.committed)),
    entries: record.entries.slice(committedEntries),
  });
  log.version = versionOfRecord(log.record);
}

/**
 * Does this log declare the boot fenced? An entry that is not committed counts too: others may already have committed
 * it, so this boot must not be granted a lease any more (§2.4).
 */
export function declaresFenced(log: Log, nodeId: number, bootId: string): boolean {
  if (isFenced(log.committed, nodeId, bootId)) return true;
  if (lastIndex(log.record) === log.record.commitIndex) return false;
  return entriesAfter(log.record, log.record.commitIndex).some((entry) => declares(entry.command, nodeId, bootId));
}

/**
 * Does this log say that the boot has released its resources? As with fencing, an entry that is not committed here counts:
 * others may have committed it, and started those resources.
 */
export function declaresReleased({ committed, record }: Log, nodeId: number, bootId: string): boolean {
  if (committed.nodes[nodeId]?.releasedBootId === bootId) return true;
  if (lastIndex(record) === record.commitIndex) return false;
  return entriesAfter(record, record.commitIndex).some(
    ({ command }) => command.type === 'node-released' && command.nodeId === nodeId && command.bootId === bootId,
  );
}

function declares(command: Command, nodeId: number, bootId: string): boolean {
  return command.type === 'node-fenced' && command.nodeId === nodeId && command.bootId === bootId;
}

/**
 * Returns the boot that the log has for a node. A new release may halt the log at an entry that its predecessor applied
 * long ago, and the leases of the boots that were registered after that entry have to continue.
 */
export function registrationOf(
  { committed, record, halt }: Log,
  nodeId: number,
): Pick<NodeRecord, 'bootId' | 'fenceBoundMs'> | undefined {
  if (halt === null) return committed.nodes[nodeId];
  const later = entriesAfter(record, record.commitIndex).flatMap(({ command }) =>
    command.type === 'node-up' ? command : [],
  );
  const [applied, last] = [committed.nodes[nodeId], later.findLast((command) => command.nodeId === nodeId)];
  return last === undefined || last.bootId === applied?.bootId ? applied : last;
}

/**
 * Returns the fence bound that all others use if this boot of the node is lost, or null if they do not know the boot.
 * While the log has an uncommitted change of it, some may use the old bound and some the new one. The lower one is
 * safe.
 */
export function registeredBoundMs(log: Log, nodeId: number, bootId: string): number | null {
  const known = registrationOf(log, nodeId);
  if (known?.bootId !== bootId) return null;
  let boundMs = known.fenceBoundMs;
  if (lastIndex(log.record) === log.record.commitIndex) return boundMs;
  for (const { command } of entriesAfter(log.record, log.record.commitIndex)) {
    if (command.type === 'node-up' && command.nodeId === nodeId) boundMs = Math.min(boundMs, command.fenceBoundMs);
  }
  return boundMs;
}
