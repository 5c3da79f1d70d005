/**
 * All incidents that this node knows. Nodes that were down have missed some, so they gossip: each sends a digest every
 * few seconds, and while two digests differ, both nodes also send records, a batch at a time.
 */

import { createHash } from 'node:crypto';
import { HoldfastError } from '../core/errors.js';
import type { IncidentGossip } from '../core/protocol/messages.js';
import type { ArchiveIncident } from '../ports/archives.js';
import type { IncidentStore } from '../ports/incident-store.js';
import type { Notification } from '../ports/notifier.js';
import type { Committed, Records } from './committed.js';
import { type DoubleRun, doubleRunPrefix, withResources } from './double-runs.js';
import { endOf, type Folded, fold, idOf, isFailed, isUnseen, seriesFor } from './fold.js';
import { follow } from './follow.js';
import { nearMissKind } from './near-misses.js';
import type { ViewStart } from './outage.js';
import {
  earlierOf,
  type IncidentRecord,
  lastEventMs,
  merge,
  type Observation,
  parseRecord,
  recordLimits,
  subjectOf,
  textOf,
} from './record.js';
import { keptMs, recordsToDrop } from './retention.js';
import { type Incident, incidentFrom } from './story.js';

/** While nodes differ, one batch in this many has the records that changed last. The others cycle through all. */
const latestEvery = 3;
/** The size of a batch of records, in characters. A longer record is sent alone. */
const partCharacters = 16_384;
/** Changed records are written together after this time. */
const saveDelayMs = 2_000;
/** How many superseded lines the file may hold before it is rewritten. */
const mostOutdated = 1_000;

/** A node that releases its resources because it is shutting down is off within this time. */
const shutdownMs = 60_000;

const repeatingKinds: ReadonlySet<string> = new Set(['services', 'trouble', 'restart', 'forced-stop', nearMissKind]);

/** A record changes with each resource that recovers, so its text and hash are computed lazily. */
interface Kept {
  readonly record: IncidentRecord;
  line: Line | null;
}

interface Line {
  readonly text: string;
  readonly hash: bigint;
}

/** A reset of this node, as far as the node itself has explained it. */
export interface OwnReset {
  /** The id of the boot that ended; only the kernel's part of it if the agent left no notes. */
  readonly bootId: string;
  /** Null if the node was shut down on purpose. */
  readonly cause: string | null;
  /** Its last sign of life, if there is one. */
  readonly aliveMs?: number | null;
}

export interface Outlived extends DoubleRun {
  readonly node: string | null;
}

/** A notification about something that is not in the log. */
export type Fault = Pick<Notification, 'id' | 'status' | 'node' | 'title'>;

export interface BookOptions {
  readonly ownResets: () => readonly OwnReset[];
  readonly store: IncidentStore;
  readonly clock: { wallMs(): number; after(delayMs: number, run: () => void): () => void };
  readonly log: { warn(detail: object, text: string): void };
}

export class IncidentBook {
  readonly #options: BookOptions;
  readonly #kept = new Map<string, Kept>();
  readonly #open = new Set<string>();
  /** All records, oldest first; null after a change. */
  #sorted: readonly IncidentRecord[] | null = null;
  /** The file may still contain records that were dropped earlier. */
  #isPruned = false;
  /** How far the stored records have followed the log. */
  #marks: readonly Mark[];
  #view: ViewStart | null = null;
  /** Another node has sent a different digest since this node's last gossip. */
  #differs = false;
  /** The id of the last record that was sent. */
  #sentId = '';
  /** The number of batches since the digests began to differ. */
  #partsSent = 0;
  #unsaved = new Set<string>();
  #lines = 0;
  /** The file has to be rewritten. */
  #isCleared = false;
  #isSaving = false;
  #problem: string | null = null;

  /** @param lines those of the store, oldest first */
  constructor(options: BookOptions, lines: readonly string[] = []) {
    this.#options = options;
    this.#lines = lines.length;
    for (const line of lines) {
      const record = parseRecord(line);
      // The last line for an id is the newest one.
      if (record !== null) this.#keep(record);
    }
    this.#marks = marksOf(this.all());
  }

  /** Never rejects: incidents that cannot be read must not keep an agent from starting. */
  static async open(options: BookOptions): Promise<IncidentBook> {
    try {
      return new IncidentBook(options, await options.store.load());
    } catch (error) {
      options.log.warn({ err: error }, `earlier incidents cannot be read: ${(error as Error).message}`);
      return new IncidentBook(options);
    }
  }

  /** All records, oldest first. */
  all(): readonly IncidentRecord[] {
    this.#sorted ??= [...this.#kept.values()].map(({ record }) => record).sort(byTime);
    return this.#sorted;
  }

  open(): readonly IncidentRecord[] {
    return [...this.#open].flatMap((id) => this.#kept.get(id)?.record ?? []).sort(byTime);
  }

  put(record: IncidentRecord): void {
    this.#keep(record);
    this.#isPruned = false;
    this.#saveSoon(record.id);
  }

  /** For a record that may repeat an earlier failure. */
  putInSeries(record: IncidentRecord): void {
    this.put(this.#inSeries(record));
  }

  /** Call it after a record that no other node can derive from the log. That saves two rounds of digests. */
  spread(): void {
    this.#differs = true;
  }

  /** This host has dropped the log that it had alone. Its records are not about the cluster that it joins. */
  clear(): void {
    for (const id of [...this.#kept.keys()]) this.#drop(id);
    [this.#marks, this.#view, this.#isCleared] = [[], null, true];
    // The agent may be restarted soon after a join.
    this.#saveSoon(null, 0);
  }

  /** Processes the next committed command. A restarted agent sees the last ones again. */
  follow(committed: Committed): void {
    const { index, epoch, wallMs } = committed.entry;
    if (this.#view?.epoch !== epoch) this.#view = { epoch, index, wallMs };
    if (this.#marks.some((mark) => mark.index === index || (mark.index > index && mark.wallMs >= wallMs))) return;
    follow(this.#derived, committed, this.#view);
  }

  /** The records as they are derived from the log, and from this node's faults. */
  readonly #derived: Records = {
    all: () => this.all(),
    open: () => this.open(),
    lastWith: (sid) => this.#lastWith(sid),
    put: (record) => this.putInSeries(record),
  };

  /** Each `holdfast start` calls this and adds a record, so `all` would have to sort every time. */
  #lastWith(sid: string): IncidentRecord | null {
    let last: IncidentRecord | null = null;
    for (const { record } of this.#kept.values())
      if (record.services?.[sid] !== undefined && (last === null || byTime(record, last) >= 0)) last = record;
    return last;
  }

  /** A record is a repeat or not from its start, unless more resources join it. */
  #inSeries(record: IncidentRecord): IncidentRecord {
    if (!repeatingKinds.has(record.kind)) return record;
    const known = this.#kept.get(record.id)?.record;
    if (known !== undefined && subjectOf(known) === subjectOf(record))
      return known.series === undefined ? record : { ...record, series: known.series };
    const { series: _, ...alone } = record;
    const series = seriesFor(alone, this.all());
    return series === undefined ? alone : { ...alone, series };
  }

  noteFault({ id, status, node, title }: Fault, beganMs: number): void {
    const known = this.#kept.get(id)?.record;
    if (status === 'problem') {
      this.#derived.put({
        id,
        kind: 'trouble',
        atMs: beganMs,
        endedMs: null,
        events: 1,
        throughIndex: 0,
        node,
        text: title,
      });
    } else if (known !== undefined) {
      this.put({ ...known, endedMs: this.#options.clock.wallMs(), events: known.events + 1 });
    }
  }

  /** Each agent reports all archives of its node again. */
  noteArchive({ id, atMs, node, title, archive: name, loss: { count, changes } }: ArchiveIncident): void {
    if (this.#kept.has(id) || atMs < this.#options.clock.wallMs() - keptMs) return;
    const archive = { name, count, changes: [...changes] };
    this.put({ id, kind: 'archive', atMs, endedMs: atMs, events: 1, throughIndex: 0, node, text: title, archive });
  }

  /**
   * Records that a fenced boot was still running resources `agoMs` ago, when these had been started elsewhere. Returns
   * null if its fencing is not known here yet.
   */
  noteOutlived(bootId: string, agoMs: number, sids: readonly string[]): Outlived | null {
    const loss = this.all().findLast((record) => isAboutBoot(record, bootId) && record.proved !== undefined);
    if (loss?.proved === undefined) return null;
    const { node, proved, events } = loss;
    const atMs = Math.max(proved.atMs, Math.round(this.#options.clock.wallMs() - agoMs));
    if (loss.outlivedMs === undefined) this.put({ ...loss, outlivedMs: atMs - proved.atMs, events: events + 1 });
    const run = { proof: proved.proof, afterMs: atMs - proved.atMs, sids };
    if (sids.length === 0) return { node, ...run };
    // Every survivor gives it the same id.
    const id = `${doubleRunPrefix}${createHash('sha256').update(bootId).digest('hex').slice(0, 8)}`;
    const known = this.#kept.get(id)?.record;
    const first = { id, kind: 'double-run', atMs, endedMs: atMs, events: 0, throughIndex: 0, node, bootId };
    const named = withResources(node, known?.doubleRun ?? run, sids);
    const base = known ?? first;
    if (named.doubleRun.sids.length !== known?.doubleRun?.sids.length)
      this.put({ ...base, ...named, events: base.events + 1 });
    return { node, ...named.doubleRun };
  }

  /** Returns what the survivors know if this boot has outlived its fencing; otherwise null. */
  outlived(bootId: string): Outlived | null {
    const loss = this.all().findLast((record) => isAboutBoot(record, bootId) && record.outlivedMs !== undefined);
    if (loss?.proved === undefined) return null;
    const run = this.all().find((record) => record.bootId === loss.bootId && record.doubleRun)?.doubleRun;
    return { node: loss.node, proof: loss.proved.proof, afterMs: loss.outlivedMs ?? 0, sids: [], ...run };
  }

  observe(id: string, observation: Observation): void {
    const known = this.#kept.get(id)?.record;
    if (known !== undefined) this.put({ ...known, observed: earlierOf(known.observed, observation) ?? observation });
  }

  /** Only the node that was reset knows why, and until when it was alive. */
  #explainOwnResets(): void {
    const resets = this.#options.ownResets();
    if (resets.length === 0) return;
    for (const record of this.all()) {
      // The node may have been unreachable for a while earlier in that boot.
      if (record.kind !== 'node' || record.back?.hasBooted === false) continue;
      const reset = resets.find(({ bootId }) => isAboutBoot(record, bootId));
      if (reset === undefined) continue;
      const { cause, aliveMs = null } = reset;
      const why = cause === null ? { isPlanned: true } : { cause: cause.slice(0, recordLimits.textCharacters) };
      const isExplained =
        record.cause !== undefined || record.isPlanned || (cause === null && outlived(record, aliveMs));
      const found = {
        ...(!isExplained && why),
        ...(record.aliveMs === undefined && aliveMs !== null && { aliveMs }),
      };
      if (Object.keys(found).length > 0) this.put({ ...record, ...found, events: record.events + 1 });
    }
  }

  /** Returns the failure in which this boot of a node ended; null if there is none. */
  failureOfBoot(bootId: string): Incident | null {
    const isLoss = (record: IncidentRecord) => isAboutBoot(record, bootId) && record.back?.hasBooted !== false;
    const found = this.#folded().findLast((each) => isFailed(each) && each.records.some(isLoss));
    return found === undefined ? null : incidentFrom(found);
  }

  /** A restarted agent has forgotten its faults. Those that persist are recorded again. */
  endFaultsOf(node: string): void {
    const own = this.open().filter(({ id, kind }) => kind === 'trouble' && id.startsWith(`${node}-`));
    const endedMs = this.#options.clock.wallMs();
    for (const record of own) this.put({ ...record, endedMs, events: record.events + 1 });
  }

  /** Returns the newest unacknowledged failures, oldest first. */
  unseen(most: number): readonly Incident[] {
    return this.#folded().filter(isUnseen).slice(-most).map(incidentFrom);
  }

  /** Returns what users have changed, oldest first. */
  changes(): readonly Incident[] {
    return this.all()
      .filter(({ kind }) => kind === 'change')
      .map((lead) => incidentFrom({ form: 'series', lead, records: [lead] }));
  }

  /** Returns the incidents for display, oldest first. For `sinceMs` see `AgentControl`. */
  tell(sinceMs: number): readonly Incident[] {
    const nowMs = this.#options.clock.wallMs();
    // A loss that is not over is listed at once. It raises no alarm until it has lasted.
    return fold(this.all(), Number.POSITIVE_INFINITY)
      .filter((each) => (endOf(each) ?? nowMs) >= sinceMs || isUnseen(each))
      .map(incidentFrom)
      .sort((a, b) => a.beganMs - b.beganMs);
  }

  /**
   * Acknowledges these incidents, or all. Returns the number of those that were new.
   * @throws HF_NOT_FOUND, and acknowledges none, if one of the ids is unknown
   */
  acknowledge(ids: readonly string[] | null, by: NonNullable<IncidentRecord['by']>): number {
    const all = this.#folded();
    // An id stays valid when its record is folded into another incident.
    const isNamed = (each: Folded, id: string) => idOf(each) === id || each.records.some((record) => record.id === id);
    const unknown = ids?.find((id) => !this.#kept.has(id) && !all.some((each) => isNamed(each, id)));
    if (unknown !== undefined) {
      const text = `there is no incident ${unknown}: 'holdfast incidents' lists them with their ids`;
      throw new HoldfastError('HF_NOT_FOUND', text);
    }
    const acknowledged = { ...by, atMs: this.#options.clock.wallMs() };
    const fresh = all.filter((each) => isUnseen(each) && (ids?.some((id) => isNamed(each, id)) ?? true));
    for (const record of fresh.flatMap(({ records }) => records))
      if (record.acknowledged === undefined) this.put({ ...record, acknowledged });
    return fresh.length;
  }

  /** Returns all but the changes. */
  #folded(): readonly Folded[] {
    const records = this.all().filter(({ kind }) => kind !== 'change');
    return fold(records, this.#options.clock.wallMs());
  }

  // ---- gossip ----

  /** Returns what this node gossips now. */
  news(): IncidentGossip {
    this.#explainOwnResets();
    if (!this.#isPruned) for (const { id } of recordsToDrop(this.all(), this.#options.clock.wallMs())) this.#drop(id);
    this.#isPruned = true;
    const digest = this.#digest;
    if (!this.#differs) {
      this.#partsSent = 0;
      this.#sentId = '';
      return { digest, records: [] };
    }
    this.#differs = false;
    return { digest, records: this.#nextPart() };
  }

  hear({ digest, records }: IncidentGossip): void {
    if (digest === this.#digest) return;
    for (const line of records) {
      const record = parseRecord(line);
      if (record === null) continue;
      const known = this.#kept.get(record.id)?.record;
      const merged = known === undefined ? record : merge(known, record);
      if (known === undefined || textOf(merged) !== textOf(known)) this.put(merged);
    }
    if (digest !== this.#digest) this.#differs = true;
  }

  get #digest(): string {
    let sum = 0n;
    for (const kept of this.#kept.values()) sum ^= lineOf(kept).hash;
    return sum.toString(16);
  }

  #nextPart(): string[] {
    const all = [...this.#kept.values()];
    if (this.#partsSent++ % latestEvery === 0) {
      const changes = all.map((kept) => ({
        kept,
        atMs: Math.max(lastEventMs(kept.record), kept.record.acknowledged?.atMs ?? 0),
      }));
      return batchOf(changes.sort((a, b) => b.atMs - a.atMs).map(({ kept }) => kept)).map((each) => lineOf(each).text);
    }
    all.sort((a, b) => byTime(b.record, a.record));
    const at = all.findIndex(({ record }) => record.id === this.#sentId) + 1;
    const batch = batchOf([...all.slice(at), ...all.slice(0, at)]);
    this.#sentId = batch.at(-1)?.record.id ?? '';
    return batch.map((each) => lineOf(each).text);
  }

  // ---- the records ----

  #keep(record: IncidentRecord): void {
    this.#drop(record.id);
    this.#kept.set(record.id, { record, line: null });
    if (record.endedMs === null) this.#open.add(record.id);
  }

  #drop(id: string): void {
    this.#sorted = null;
    this.#kept.delete(id);
    this.#open.delete(id);
  }

  // ---- the file ----

  #saveSoon(id: string | null, delayMs = saveDelayMs): void {
    if (id !== null) this.#unsaved.add(id);
    if (this.#isSaving) return;
    this.#isSaving = true;
    this.#options.clock.after(delayMs, () => void this.#save());
  }

  async #save(): Promise<void> {
    const ids = [...this.#unsaved];
    const wasCleared = this.#isCleared;
    this.#unsaved.clear();
    this.#isCleared = false;
    try {
      const changed = ids.flatMap((id) => this.#kept.get(id) ?? []);
      if (wasCleared || this.#lines + changed.length > this.#kept.size + mostOutdated) {
        const all = [...this.#kept.values()].map((each) => lineOf(each).text);
        await this.#options.store.replace(all);
        this.#lines = all.length;
      } else {
        await this.#options.store.append(changed.map((each) => lineOf(each).text));
        this.#lines += changed.length;
      }
      this.#problem = null;
    } catch (error) {
      for (const id of ids) this.#unsaved.add(id);
      this.#isCleared ||= wasCleared;
      this.#warn(error, 'new incidents are not stored yet');
    }
    this.#isSaving = false;
    const [next] = this.#unsaved;
    if (next !== undefined || this.#isCleared) this.#saveSoon(null);
  }

  /** Logs a problem once, until it changes. */
  #warn(error: unknown, what: string): void {
    const text = `${what}: ${error instanceof Error ? error.message : String(error)}`;
    if (text !== this.#problem) this.#options.log.warn({ err: error }, text);
    this.#problem = text;
  }
}

/** Returns the first records, as many as fit into one batch. */
function batchOf(all: readonly Kept[]): readonly Kept[] {
  let characters = 0;
  const end = all.findIndex((kept, at) => {
    characters += lineOf(kept).text.length;
    return at > 0 && characters > partCharacters;
  });
  return end < 0 ? all : all.slice(0, end);
}

function lineOf(kept: Kept): Line {
  if (kept.line === null) {
    const text = textOf(kept.record);
    kept.line = { text, hash: createHash('sha256').update(text).digest().readBigUInt64BE() };
  }
  return kept.line;
}

/** A position in the log. */
interface Mark {
  readonly index: number;
  readonly wallMs: number;
}

/**
 * Returns how far the records have followed the log. That is one mark, unless an index is damaged or a clock was wrong.
 * See `hasSeen` for why a mark needs both.
 */
function marksOf(records: readonly IncidentRecord[]): Mark[] {
  const all = records.map((record) => ({ index: record.throughIndex, wallMs: lastEventMs(record) }));
  const marks: Mark[] = [];
  for (const mark of all.sort((a, b) => b.index - a.index))
    if (mark.wallMs > (marks.at(-1)?.wallMs ?? -1)) marks.push(mark);
  return marks;
}

/** True if the node kept running after it was isolated. Then a later shutdown is not the cause of its loss. */
function outlived({ proved }: IncidentRecord, aliveMs: number | null): boolean {
  return proved?.proof === 'withdrawal' && aliveMs !== null && aliveMs - proved.atMs > shutdownMs;
}

/** The agent knows the whole boot id only if it left notes in that boot. */
function isAboutBoot({ kind, bootId = '' }: IncidentRecord, endedBootId: string): boolean {
  return kind === 'node' && `.${bootId}`.endsWith(`.${endedBootId}`);
}

function byTime(a: IncidentRecord, b: IncidentRecord): number {
  return a.atMs - b.atMs || a.throughIndex - b.throughIndex || (a.id < b.id ? -1 : 1);
}
