/** The disk of a node, which survives its agents and its boots, and the store port that writes to it. */

import { HoldfastError } from '../../core/errors.js';
import type { DurableRecord, ReplacedLog } from '../../core/protocol/durable-record.js';
import { type ClusterState, emptyState } from '../../core/state/cluster-state.js';
import { type Loss, lossOf } from '../../core/state/configured.js';
import type { ArchiveIncident, ArchiveNote, Archives } from '../../ports/archives.js';
import type { LoadResult, Store } from '../../ports/store.js';
import type { Random, Range, Scheduler } from './time.js';

export class SimDisk {
  record: DurableRecord | null;
  /** The store cannot be read any more, and nothing has been stored since. */
  damaged = false;
  /** Saves fail because there is no space. */
  full = false;
  /** Additional duration of each save. */
  delayMs = 0;
  /** Nothing is written before this time. */
  hangsUntilMs = 0;
  /** Chance that a power loss during a save damages the store. */
  tornRate = 0;
  /** The record that is being written. If the writer is interrupted, it may or may not reach the disk. */
  unsynced: DurableRecord | null = null;
  /** The store is not the one that this node had, and the cluster has not brought it up to date since. */
  swapped: 'empty' | 'foreign' | null = null;
  readonly archives: ReplacedLog[] = [];
  /** One for each archive. */
  readonly notes: ArchiveNote[] = [];
  /** By the name of the archive. */
  readonly incidents = new Map<string, ArchiveIncident>();
  /** Called when an agent's write replaces a record. */
  onOverwrite: ((was: DurableRecord, is: DurableRecord) => void) | null = null;

  constructor(record: DurableRecord | null) {
    this.record = record;
  }

  load(): LoadResult {
    if (this.damaged) return { outcome: 'damaged', detail: 'simulated: its checksum does not match' };
    return this.record === null ? { outcome: 'empty' } : { outcome: 'loaded', record: this.record };
  }

  /** The agent or the node dies, perhaps in the middle of a save. */
  cutOff(random: Random, powerLoss: boolean): void {
    const { unsynced } = this;
    this.unsynced = null;
    if (unsynced === null || this.full) return;
    if (powerLoss && random.chance(this.tornRate)) this.lose();
    else if (random.chance(0.5)) this.#write(unsynced);
  }

  /** It has this cluster's log, with all that this node has acknowledged. */
  get isIntact(): boolean {
    return this.record?.valid === true && this.swapped === null;
  }

  /** The node is reinstalled, or gets the system disk of another cluster's host. An agent drops a solitary log by itself. */
  swap(record: DurableRecord | null, isSolitary = false): void {
    this.record = record;
    this.damaged = false;
    this.swapped = record === null || isSolitary ? 'empty' : 'foreign';
  }

  lose(): void {
    this.swapped = null;
    this.record = null;
    this.damaged = true;
  }

  finish(record: DurableRecord): void {
    this.unsynced = null;
    if (!this.full) this.#write(record);
  }

  /** Records are immutable, so the disk needs no copy. */
  #write(record: DurableRecord): void {
    if (this.record !== null) this.onOverwrite?.(this.record, record);
    if (record.valid === (this.swapped === 'empty')) this.swapped = null;
    this.record = record;
    this.damaged = false;
  }
}

export interface StoreSurroundings {
  readonly timeline: Scheduler;
  readonly random: Random;
  readonly disk: SimDisk;
  readonly saveMs: Range;
  readonly wallMs: () => number;
  readonly isAlive: () => boolean;
  readonly deliver: (run: () => void) => void;
  readonly misuse: (text: string) => void;
}

export class SimStore implements Store, Archives {
  readonly #world: StoreSurroundings;
  #saving = false;

  constructor(world: StoreSurroundings) {
    this.#world = world;
  }

  async load(): Promise<LoadResult> {
    return this.#world.disk.load();
  }

  save(record: DurableRecord): Promise<void> {
    const { timeline, random, disk, saveMs, isAlive, misuse } = this.#world;
    if (!isAlive()) return new Promise(() => undefined);
    if (this.#saving) misuse('saves overlap');
    this.#saving = true;
    disk.unsynced = record;
    const hangsMs = Math.max(0, disk.hangsUntilMs - timeline.nowMs);
    return new Promise((resolve, reject) => {
      timeline.after(hangsMs + disk.delayMs + random.within(saveMs), () => this.#saved(record, resolve, reject));
    });
  }

  archive(replaced: ReplacedLog): Promise<string> {
    const { timeline, random, disk, saveMs, isAlive, deliver } = this.#world;
    return new Promise((resolve, reject) => {
      timeline.after(Math.max(0, disk.hangsUntilMs - timeline.nowMs) + disk.delayMs + random.within(saveMs), () => {
        if (!isAlive()) return;
        const number = disk.full ? null : disk.archives.push(replaced);
        const { reason, state, successor } = replaced;
        const loss = successor && lossOf(state, successor, true, replaced.unapplied);
        const atMs = Math.floor(this.#world.wallMs());
        if (number !== null) disk.notes.push({ name: `archive-${number}`, atMs, reason, loss, isSettled: false });
        deliver(() => (number === null ? reject(noSpace()) : resolve(`archive-${number}`)));
      });
    });
  }

  get notes(): readonly ArchiveNote[] {
    return this.#world.disk.notes;
  }

  compare(name: string, successor: ClusterState, isRelated: boolean): Promise<Loss> {
    const { disk, timeline, deliver } = this.#world;
    const state = disk.archives[disk.notes.findIndex((note) => note.name === name)]?.state ?? emptyState();
    return new Promise((resolve) =>
      timeline.after(1, () => deliver(() => resolve(lossOf(state, successor, isRelated)))),
    );
  }

  async settle(name: string, loss: Loss): Promise<void> {
    const { notes, full } = this.#world.disk;
    if (full) throw noSpace();
    for (const [at, note] of notes.entries()) if (note.name === name) notes[at] = { ...note, loss, isSettled: true };
  }

  #saved(record: DurableRecord, resolve: () => void, reject: (error: Error) => void): void {
    const { disk, isAlive, deliver } = this.#world;
    if (!isAlive()) return;
    this.#saving = false;
    disk.finish(record);
    if (!disk.full) deliver(resolve);
    else deliver(() => reject(noSpace()));
  }
}

function noSpace(): HoldfastError {
  return new HoldfastError('HF_STORE', 'cannot write the simulated store: no space is left (ENOSPC)');
}
