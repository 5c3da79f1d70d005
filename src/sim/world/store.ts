/** The disk of a node, which survives its agents and its boots, and the store port that writes to it. */

import { HoldfastError } from '../../core/errors.js';
import type { DurableRecord } from '../../core/protocol/durable-record.js';
import type { LoadResult, Store } from '../../ports/store.js';
import type { Random, Range, Timeline } from './time.js';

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

  lose(): void {
    this.record = null;
    this.damaged = true;
  }

  finish(record: DurableRecord): void {
    this.unsynced = null;
    if (!this.full) this.#write(record);
  }

  /** Records are immutable, so the disk needs no copy. */
  #write(record: DurableRecord): void {
    this.record = record;
    this.damaged = false;
  }
}

export interface StoreSurroundings {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly disk: SimDisk;
  readonly saveMs: Range;
  readonly isAlive: () => boolean;
  readonly deliver: (run: () => void) => void;
  readonly misuse: (text: string) => void;
}

export class SimStore implements Store {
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

  #saved(record: DurableRecord, resolve: () => void, reject: (error: Error) => void): void {
    const { disk, isAlive, deliver } = this.#world;
    if (!isAlive()) return;
    this.#saving = false;
    disk.finish(record);
    if (!disk.full) deliver(resolve);
    else
      deliver(() =>
        reject(new HoldfastError('HF_STORE', 'cannot write the simulated store: no space is left (ENOSPC)')),
      );
  }
}
