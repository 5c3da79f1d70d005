/**
 * Monitors one storage by reading its disks, and derives its condition from the results. A read may hang for ever, so
 * nothing here waits for it, and no other read starts before it has finished, because that would hang too.
 */

import type { Clock } from '../../ports/clock.js';
import type { StorageCondition } from '../../ports/storage-watch.js';

export type Answer =
  /** `cached` may have come from this node's memory. `missing` says nothing about the storage. */
  | { readonly kind: 'read' | 'cached' | 'missing' }
  /** The path leads through a symbolic link, perhaps to other storage. */
  | { readonly kind: 'link'; readonly target: string }
  /**
   * `error` is null after a timeout. With `refusal`, the cause may be the reader's own permissions or configuration.
   */
  | { readonly kind: 'failed'; readonly error: string | null; readonly refusal?: string };

type Failure = Extract<Answer, { kind: 'failed' }>;

export interface StorageReader {
  /**
   * Resolves once `read` can be called. Both reject with an error whose message is for `StorageCondition.error`.
   * @param onEnd receives such an error if the reader must be reopened
   */
  open(onEnd: (error: Error) => void): Promise<void>;
  read(disk: string): Promise<Answer>;
  close(): void;
}

/** Checks a disk through `read`, and may override its answer. It may read another device in the disk's place. */
export type Question = (read: (device?: string) => Promise<Answer>) => Promise<Answer>;

export class StorageProbe {
  readonly #reader: StorageReader;
  readonly #clock: Pick<Clock, 'bootMs'>;
  #condition: Omit<StorageCondition, 'place'> = { answeredMs: null, watchedMs: null, error: null };
  #questions: ReadonlyMap<string, Question> = new Map();
  /** The last answer for each disk. */
  readonly #answers = new Map<string, Answer>();
  /** Counts the rounds, so that each disk gets its turn. */
  #turn = 0;
  #hasWorked = false;
  #isWaiting = false;

  constructor(reader: StorageReader, clock: Pick<Clock, 'bootMs'>) {
    this.#reader = reader;
    this.#clock = clock;
  }

  get condition(): Omit<StorageCondition, 'place'> {
    return this.#condition;
  }

  get isWaiting(): boolean {
    return this.#isWaiting;
  }

  /** Returns the target of the first symbolic link in a path; undefined if there is none, or if it is not known yet. */
  targetOf(path: string): string | undefined {
    const answer = this.#answers.get(path);
    return answer?.kind === 'link' ? answer.target : undefined;
  }

  /** Starts a round of checks, keyed by disk, unless the last one is still in progress. */
  ask(questions: ReadonlyMap<string, Question>): void {
    this.#questions = questions;
    for (const disk of this.#answers.keys()) if (!questions.has(disk)) this.#answers.delete(disk);
    if (this.#isWaiting) return;
    this.#isWaiting = true;
    this.#round()
      .catch((error: Error) => this.#noteEnd(error))
      .finally(() => {
        this.#isWaiting = false;
      });
  }

  close(): void {
    this.#questions = new Map();
    this.#reader.close();
  }

  /**
   * One real read proves that the storage works. Without one, all disks are read, and a failure outweighs a cached
   * answer.
   */
  async #round(): Promise<void> {
    await this.#reader.open((error) => this.#noteEnd(error));
    if (this.#condition.watchedMs === null) {
      this.#condition = { ...this.#condition, watchedMs: this.#clock.bootMs(), error: null };
    }
    let failure: Failure | null = null;
    let best: 'read' | 'cached' | null = null;
    for (const disk of this.#order()) {
      if (best === 'read' && this.#answers.has(disk)) continue;
      const answer = await this.#questions.get(disk)?.((device = disk) => this.#reader.read(device));
      if (answer === undefined) continue;
      const wasRead = this.#wasRead(disk);
      this.#answers.set(disk, answer);
      if (answer.kind === 'read') {
        best = 'read';
        this.#noteAnswer(true);
      } else if (answer.kind === 'cached') {
        best ??= 'cached';
      } else if (answer.kind === 'failed' && best !== 'read') {
        if (failure === null || failure.refusal !== undefined) failure = answer;
        // The other disks may take long to fail, which would look like a hang.
        if (wasRead) this.#noteFailure(answer);
        if (answer.error === null) break;
      }
    }
    if (best === 'read') return;
    if (failure !== null) this.#noteFailure(failure);
    else this.#noteAnswer(best === 'cached');
  }

  /** Returns the next disk in turn, then those that were readable last time, then the others. */
  #order(): string[] {
    const disks = [...this.#questions.keys()];
    const next = disks.splice(this.#turn++ % disks.length, 1);
    return [...next, ...disks.filter((disk) => this.#wasRead(disk)), ...disks.filter((disk) => !this.#wasRead(disk))];
  }

  #wasRead(disk: string): boolean {
    return this.#answers.get(disk)?.kind === 'read';
  }

  #noteAnswer(hasDisks: boolean): void {
    this.#hasWorked ||= hasDisks;
    const { watchedMs } = this.#condition;
    this.#condition = {
      answeredMs: this.#clock.bootMs(),
      watchedMs,
      error: null,
      ...(!hasDisks && { isAbsent: true }),
    };
  }

  #noteEnd({ message }: Error): void {
    this.#condition = { answeredMs: this.#condition.answeredMs, watchedMs: null, error: message };
  }

  #noteFailure({ error, refusal }: Failure): void {
    const { answeredMs, watchedMs } = this.#condition;
    this.#condition = { answeredMs, watchedMs, error, ...(refusal !== undefined && !this.#hasWorked && { refusal }) };
  }
}
