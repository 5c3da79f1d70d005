import { HoldfastError } from '../core/errors.js';
import type { NodeEvent } from '../core/node/local-node.js';
import type { DurableRecord } from '../core/protocol/durable-record.js';
import type { Store } from '../ports/store.js';

interface Listener {
  readonly event: (event: NodeEvent) => void;
  /** The store has failed in a way that its contract does not allow. */
  readonly failed: (error: Error) => void;
}

/** Saves one record at a time. Of those that arrive during a save, only the newest is saved next. */
export class RecordSaver {
  /** Why the last save failed; null if it succeeded. */
  problem: string | null = null;
  readonly #store: Store;
  readonly #listener: Listener;
  #isSaving = false;
  #next: DurableRecord | null = null;

  constructor(store: Store, listener: Listener) {
    this.#store = store;
    this.#listener = listener;
  }

  save(record: DurableRecord): void {
    this.#next = record;
    if (this.#isSaving) return;
    this.#isSaving = true;
    this.#saveAll().catch(this.#listener.failed);
  }

  async #saveAll(): Promise<void> {
    for (let record = this.#next; record !== null; record = this.#next) {
      this.#next = null;
      try {
        await this.#store.save(record);
        this.problem = null;
        this.#listener.event({ type: 'saved', record });
      } catch (error) {
        if (!(error instanceof HoldfastError)) throw error;
        this.problem = error.message;
        this.#listener.event({ type: 'save-failed', detail: error.message });
      }
    }
    this.#isSaving = false;
  }
}
