/**
 * All incidents that this node knows. Nodes that were down have missed some, so they gossip: each sends a digest every
 * few seconds, and while two digests differ, both nodes also send records, a batch at a time.
 */

import { createHash } from 'node:crypto';
import { HoldfastError } from '../core/errors.js';
import type { IncidentGossip } from '../core/protocol/messages.js';
import type { IncidentStore } from '../ports/incident-store.js';
import type { Notification } from '../ports/notifier.js';
import { type Committed, follow, type Records } from './follow.js';
import {
  earlierOf,
  type IncidentRecord,
  isFailure,
  merge,
  type Observation,
  parseRecord,
  recordLimits,
  textOf,
} from './record.js';
import { type Incident, incidentFrom, isWorthNotifying } from './story.js';

const keptMs = 365 * 86_400_000;
/**
 * The limit for each kind of record. A script may change thousands of resources, and must not displace the failures.
 */
const mostKept = { failures: 1_000, others: 3_000 } as const;
/** The size of a batch of records, in characters. A longer record is sent alone. */
const partCharacters = 16_384;
/** Changed records are written together after this time. */
const saveDelayMs = 2_000;
/** How many superseded lines the file may hold before it is rewritten. */
const mostOutdated = 1_000;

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
}

/** A notification about something that is not in the log. */
export type Fault = Pick<Notification, 'id' | 'status' | 'node' | 'title'>;

export interface BookOptions {
  readonly ownResets: () => readonly OwnReset[];
  readonly store: IncidentStore;
  readonly clock: { wallMs(): number; after(delayMs: number, run: () => void): () => void };
  readonly log: { warn(detail: object, text: string): void };
}

export class IncidentBook implements Records {
  readonly #options: BookOptions;
  readonly #kept = new Map<string, Kept>();
  readonly #open = new Set<string>();
  /** All records, oldest first; null after a change. */
  #sorted: readonly IncidentRecord[] | null = null;
  /** The file may still contain records that were dropped earlier. */
  #isPruned = false;
  /** Log index of the last command that was followed. */
  #throughIndex = 0;
  /** Another node has sent a different digest since this node's last gossip. */
  #differs = false;
  /** The id of the last record that was sent. */
  #sentId = '';
  #unsaved = new Set<string>();
  #lines = 0;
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
    for (const { record } of this.#kept.values())
      this.#throughIndex = Math.max(this.#throughIndex, record.throughIndex);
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

  lastWith(sid: string): IncidentRecord | null {
    return this.all().findLast(({ services }) => services?.[sid] !== undefined) ?? null;
  }

  put(record: IncidentRecord): void {
    this.#keep(record);
    this.#isPruned = false;
    this.#saveSoon(record.id);
  }

  /** Processes the next committed command. A restarted agent sees the last ones again. */
  follow(committed: Committed): void {
    const { index } = committed.entry;
    if (index <= this.#throughIndex) return;
    this.#throughIndex = index;
    follow(this, committed);
  }

  noteFault({ id, status, node, title }: Fault, beganMs: number): void {
    const known = this.#kept.get(id)?.record;
    if (status === 'problem') {
      this.put({ id, kind: 'trouble', atMs: beganMs, endedMs: null, events: 1, throughIndex: 0, node, text: title });
    } else if (known !== undefined) {
      this.put({ ...known, endedMs: this.#options.clock.wallMs(), events: known.events + 1 });
    }
  }

  observe(id: string, observation: Observation): void {
    const known = this.#kept.get(id)?.record;
    if (known !== undefined) this.put({ ...known, observed: earlierOf(known.observed, observation) ?? observation });
  }

  /** Only the node that was reset knows why. */
  #explainOwnResets(): void {
    const resets = this.#options.ownResets();
    if (resets.length === 0) return;
    for (const record of this.all()) {
      const { kind, bootId = '', cause, isPlanned, events } = record;
      const reset = kind === 'node' ? resets.find((each) => `.${bootId}`.endsWith(`.${each.bootId}`)) : undefined;
      if (reset === undefined || cause !== undefined || isPlanned === true) continue;
      const found =
        reset.cause === null ? { isPlanned: true } : { cause: reset.cause.slice(0, recordLimits.textCharacters) };
      this.put({ ...record, ...found, events: events + 1 });
    }
  }

  /** A restarted agent has forgotten its faults. Those that persist are recorded again. */
  endFaultsOf(node: string): void {
    const own = this.open().filter(({ id, kind }) => kind === 'trouble' && id.startsWith(`${node}-`));
    const endedMs = this.#options.clock.wallMs();
    for (const record of own) this.put({ ...record, endedMs, events: record.events + 1 });
  }

  /** Returns the newest unacknowledged failures, oldest first. */
  unseen(most: number): readonly Incident[] {
    const nowMs = this.#options.clock.wallMs();
    const records = this.all().filter((record) => isUnseen(record) && isWorthNotifying(record, nowMs));
    return records.slice(-most).map(incidentFrom);
  }

  /** Returns what users have changed, oldest first. */
  changes(): readonly Incident[] {
    return this.all()
      .filter(({ kind }) => kind === 'change')
      .map(incidentFrom);
  }

  /** Returns the incidents for display, oldest first. For `sinceMs` see `AgentControl`. */
  tell(sinceMs: number): readonly Incident[] {
    const nowMs = this.#options.clock.wallMs();
    return this.all()
      .filter((record) => (record.endedMs ?? nowMs) >= sinceMs || isUnseen(record))
      .filter((record) => isWorthNotifying(record, nowMs))
      .map(incidentFrom);
  }

  /**
   * Acknowledges these incidents, or all. Returns the number of those that were new.
   * @throws HF_NOT_FOUND, and acknowledges none, if one of the ids is unknown
   */
  acknowledge(ids: readonly string[] | null, by: NonNullable<IncidentRecord['by']>): number {
    const unknown = ids?.find((id) => !this.#kept.has(id));
    if (unknown !== undefined) {
      const text = `there is no incident ${unknown}: 'holdfast incidents' lists them with their ids`;
      throw new HoldfastError('HF_NOT_FOUND', text);
    }
    const atMs = this.#options.clock.wallMs();
    const fresh = this.all().filter(
      (record) => isUnseen(record) && isWorthNotifying(record, atMs) && (ids?.includes(record.id) ?? true),
    );
    for (const record of fresh) this.put({ ...record, acknowledged: { ...by, atMs } });
    return fresh.length;
  }

  // ---- gossip ----

  /** Returns what this node gossips now. */
  news(): IncidentGossip {
    this.#explainOwnResets();
    if (!this.#isPruned) this.#prune();
    this.#isPruned = true;
    const digest = this.#digest;
    if (!this.#differs) return { digest, records: [] };
    this.#differs = false;
    return { digest, records: this.#nextPart() };
  }

  hear({ digest, records }: IncidentGossip): void {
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

  /** Cycles through all records, newest first. */
  #nextPart(): string[] {
    const all = [...this.#kept.values()].sort((a, b) => byTime(b.record, a.record));
    const at = all.findIndex(({ record }) => record.id === this.#sentId) + 1;
    const part: string[] = [];
    let characters = 0;
    for (const kept of [...all.slice(at), ...all.slice(0, at)]) {
      const { text } = lineOf(kept);
      characters += text.length;
      if (part.length > 0 && characters > partCharacters) break;
      part.push(text);
      this.#sentId = kept.record.id;
    }
    return part;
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

  /** Every node keeps the same records: these rules depend only on the records, and on the time within a year. */
  #prune(): void {
    const all = this.all();
    const sinceMs = this.#options.clock.wallMs() - keptMs;
    const failures = all.filter(isFailure);
    const others = all.filter((record) => !isFailure(record));
    const excess = [
      ...failures.slice(0, Math.max(0, failures.length - mostKept.failures)),
      ...others.slice(0, Math.max(0, others.length - mostKept.others)),
      ...all.filter((record) => record.atMs < sinceMs && record.endedMs !== null),
      ...partsOfOthers(all),
    ];
    for (const { id } of excess) this.#drop(id);
  }

  // ---- the file ----

  #saveSoon(id: string): void {
    this.#unsaved.add(id);
    if (this.#isSaving) return;
    this.#isSaving = true;
    this.#options.clock.after(saveDelayMs, () => void this.#save());
  }

  async #save(): Promise<void> {
    const ids = [...this.#unsaved];
    this.#unsaved.clear();
    try {
      const changed = ids.flatMap((id) => this.#kept.get(id) ?? []);
      if (this.#lines + changed.length > this.#kept.size + mostOutdated) {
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
      this.#warn(error, 'new incidents are not stored yet');
    }
    this.#isSaving = false;
    const [next] = this.#unsaved;
    if (next !== undefined) this.#saveSoon(next);
  }

  /** Logs a problem once, until it changes. */
  #warn(error: unknown, what: string): void {
    const text = `${what}: ${error instanceof Error ? error.message : String(error)}`;
    if (text !== this.#problem) this.#options.log.warn({ err: error }, text);
    this.#problem = text;
  }
}

function lineOf(kept: Kept): Line {
  if (kept.line === null) {
    const text = textOf(kept.record);
    kept.line = { text, hash: createHash('sha256').update(text).digest().readBigUInt64BE() };
  }
  return kept.line;
}

/** A node that missed the start of an incident may have opened its own with a later command. */
function partsOfOthers(all: readonly IncidentRecord[]): IncidentRecord[] {
  /** For each lost boot of a node, the last log index of the incidents so far. */
  const through = new Map<string, number>();
  const byIndex = all
    .filter(({ kind, throughIndex }) => kind === 'node' && throughIndex > 0)
    .sort((a, b) => Number(a.id) - Number(b.id));
  return byIndex.filter(({ id, node, bootId, throughIndex }) => {
    const boot = `${node} ${bootId}`;
    const known = through.get(boot) ?? 0;
    through.set(boot, Math.max(known, throughIndex));
    return Number(id) <= known;
  });
}

/** It still has to be acknowledged. */
function isUnseen(record: IncidentRecord): boolean {
  return isFailure(record) && record.acknowledged === undefined;
}

function byTime(a: IncidentRecord, b: IncidentRecord): number {
  return a.atMs - b.atMs || a.throughIndex - b.throughIndex || (a.id < b.id ? -1 : 1);
}
