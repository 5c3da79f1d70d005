import { HoldfastError } from '../core/errors.js';
import type { NodeEvent } from '../core/node/local-node.js';
import type { Problem } from '../core/problem.js';
import type { DurableRecord, ReplacedLog } from '../core/protocol/durable-record.js';
import type { Store } from '../ports/store.js';

interface Listener {
  readonly event: (event: NodeEvent) => void;
  readonly archived: (replaced: ReplacedLog, name: string) => void;
  readonly nowMs: () => number;
  /** Called for each successful save. */
  readonly took: (ms: number) => void;
  /** The store has failed in a way that its contract does not allow. */
  readonly failed: (error: Error) => void;
}

/** Saves one record at a time. Of those that arrive during a save, only the newest is saved next. */
export class RecordSaver {
  /** Why the last save failed; null if it succeeded. */
  problem: Problem | null = null;
  readonly #store: Store;
  readonly #listener: Listener;
  #isSaving = false;
  #done: Promise<void> = Promise.resolve();
  /** Invariant: nothing is saved while one of these is not on disk. */
  readonly #unarchived: ReplacedLog[] = [];
  #next: DurableRecord | null = null;

  constructor(store: Store, listener: Listener) {
    this.#store = store;
    this.#listener = listener;
  }

  /** Resolves when all saves so far have succeeded or failed. */
  get done(): Promise<void> {
    return this.#done;
  }

  /** It is written before the next save. */
  archive(replaced: ReplacedLog): void {
    this.#unarchived.push(replaced);
  }

  save(record: DurableRecord): void {
    this.#next = record;
    if (this.#isSaving) return;
    this.#isSaving = true;
    this.#done = this.#saveAll().catch(this.#listener.failed);
  }

  async #saveAll(): Promise<void> {
    for (let record = this.#next; record !== null; record = this.#next) {
      this.#next = null;
      try {
        for (const replaced of [...this.#unarchived]) {
          const name = await this.#store.archive(replaced);
          this.#unarchived.shift();
          this.#listener.archived(replaced, name);
        }
        const beganMs = this.#listener.nowMs();
        await this.#store.save(record);
        this.#listener.took(this.#listener.nowMs() - beganMs);
        this.problem = null;
        this.#listener.event({ type: 'saved', record });
      } catch (error) {
        if (!(error instanceof HoldfastError)) throw error;
        this.problem = error.problem;
        this.#listener.event({ type: 'save-failed', detail: error.message });
      }
    }
    this.#isSaving = false;
  }
}
