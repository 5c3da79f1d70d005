/** Lets callers share one run of a program. Starting it costs far more than one more question. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { readMountPoints } from '../../os/mounts.js';

export class Batch<Key, Answer> {
  readonly #ask: (keys: readonly Key[]) => Promise<Answer>;
  #next: { readonly keys: Set<Key>; readonly answer: Promise<Answer> } | null = null;
  #last: Promise<unknown> = Promise.resolve();

  constructor(ask: (keys: readonly Key[]) => Promise<Answer>) {
    this.#ask = ask;
  }

  /** Resolves with an answer that covers these keys, and was sought after this call. Only one run is in progress at a time. */
  ask(keys: Iterable<Key>): Promise<Answer> {
    this.#next ??= this.#open();
    for (const key of keys) this.#next.keys.add(key);
    return this.#next.answer;
  }

  #open() {
    const keys = new Set<Key>();
    const answer = this.#last
      .then(() => nextTurn())
      .then(() => {
        this.#next = null;
        return this.#ask([...keys]);
      });
    this.#last = answer.catch(() => undefined);
    return { keys, answer };
  }
}

/** The mount table is read again after this time. */
const mountsMs = 10_000;

/** Keeps questions about different file systems apart, so that one that hangs holds up only its own. */
export class BatchesByMount<Key, Answer> {
  readonly #ask: (keys: readonly Key[], mountPoint: string) => Promise<Answer>;
  readonly #batches = new Map<string, Batch<Key, Answer>>();
  #table: { readonly pointOf: Promise<(path: string) => string>; readonly readMs: number } | null = null;

  constructor(ask: (keys: readonly Key[], mountPoint: string) => Promise<Answer>) {
    this.#ask = ask;
  }

  async ask(path: string, key: Key): Promise<Answer> {
    const readMs = performance.now();
    if (this.#table === null || readMs - this.#table.readMs > mountsMs)
      this.#table = { pointOf: readMountPoints(), readMs };
    const point = (await this.#table.pointOf)(path);
    const batch = this.#batches.get(point) ?? new Batch((keys: readonly Key[]) => this.#ask(keys, point));
    this.#batches.set(point, batch);
    return batch.ask([key]);
  }
}
