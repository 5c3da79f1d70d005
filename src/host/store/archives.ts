/** The replaced logs of this node, in `archive/`. Each entry also holds the files of the store as they were. */

import { existsSync } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { lastIndex } from '../../core/log/log.js';
import type { ReplacedLog } from '../../core/protocol/durable-record.js';
import type { ClusterState } from '../../core/state/cluster-state.js';
import { type Loss, lossSteps } from '../../core/state/configured.js';
import type { ArchiveNote, Archives } from '../../ports/archives.js';
import { storeError, syncDirectory, writeDurably } from '../os/files.js';
import { inSlices, isMissing, readShelved, Shelf } from './shelf.js';

/** Of the archives that have lost the same, or nothing, the first is kept and this many of the latest. */
export const repeatsKept = 4;

/** What else a node remembers of its cluster. The agent that sets a foreign log aside may write these until it ends. */
const belongings = ['incidents'];
/** This file is in an archive until they have been moved there. */
const claimFile = 'claims-incidents';

export class FileArchives implements Archives {
  notes: readonly ArchiveNote[] = [];
  readonly #stateDir: string;
  readonly #shelf: Shelf;
  #settling: Promise<unknown> = Promise.resolve();

  constructor(stateDir: string) {
    this.#stateDir = stateDir;
    this.#shelf = new Shelf(stateDir, 'archive');
  }

  /**
   * Must be called before the incidents are read.
   * @param warn is told if the archives cannot be listed, which must not keep an agent from starting
   * @throws HF_STORE if the incidents of another cluster cannot be moved away
   */
  async open(warn: (error: Error) => void): Promise<void> {
    const entries = (await this.#shelf.list().catch(warn)) ?? [];
    this.notes = entries.flatMap(({ name, note }) =>
      note?.archived ? { name, atMs: note.atMs, ...note.archived } : [],
    );
    for (const { name } of entries) {
      const path = join(this.#stateDir, name);
      if (existsSync(join(path, claimFile)))
        await this.#moveBelongings(path).catch((error: unknown) => Promise.reject(storeError('write', path, error)));
    }
  }

  async #moveBelongings(path: string): Promise<void> {
    for (const file of belongings)
      await rename(join(this.#stateDir, file), join(path, file)).catch((error: unknown) => {
        if (!isMissing(error)) throw error;
      });
    await syncDirectory(this.#stateDir);
    await rm(join(path, claimFile));
    await syncDirectory(path);
  }

  async add(
    { reason, record, state, unapplied, successor }: ReplacedLog,
    saveIn: (path: string) => Promise<void>,
  ): Promise<string> {
    const loss = successor && (await inSlices(lossSteps(state, successor, true, unapplied)));
    const archived = { reason, loss, isSettled: false };
    const { name, note } = await this.#shelf.add({ index: lastIndex(record), state }, { archived }, async (path) => {
      await saveIn(path);
      if (reason === 'foreign') await writeDurably(join(path, claimFile), () => '');
    });
    this.notes = [...this.notes, { name, atMs: note.atMs, ...archived }];
    return name;
  }

  async compare(name: string, successor: ClusterState, isRelated: boolean): Promise<Loss> {
    return inSlices(lossSteps(await readShelved(join(this.#stateDir, name)), successor, isRelated));
  }

  settle(name: string, loss: Loss): Promise<void> {
    const done = this.#settling.then(() => this.#settle(name, loss));
    this.#settling = done.catch(() => undefined);
    return done;
  }

  async #settle(name: string, loss: Loss): Promise<void> {
    const reason = this.notes.find((note) => note.name === name)?.reason;
    if (reason === undefined) return;
    const archived = { reason, loss, isSettled: true };
    await this.#shelf.amend(name, { archived });
    this.notes = this.notes.map((note) => (note.name === name ? { ...note, ...archived } : note));
    if (reason !== 'diverged' && (reason !== 'forced' || loss.count > 0)) return;
    const repeats = this.notes.filter(
      (note) =>
        note.isSettled && note.reason === reason && note.loss?.digest === loss.digest && note.loss.count === loss.count,
    );
    for (const repeat of repeats.slice(1, -repeatsKept)) {
      await this.#shelf.remove(repeat.name);
      this.notes = this.notes.filter((note) => note !== repeat);
    }
  }
}
