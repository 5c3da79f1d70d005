/** Keeps the answer of this node's ok-to-stop hooks current while it is in maintenance. */

import type { Problem } from '../../core/problem.js';
import { bounded, type OkToStop } from '../../core/protocol/rolling-reboot.js';
import type { Clock } from '../../ports/clock.js';

/** The pause between an answer and the next question. Ceph's client takes about half a second of CPU. */
const gapMs = 15_000;

const unknown: OkToStop = { answer: 'unknown' };
const yes: OkToStop = { answer: 'yes' };

export class OkToStopWatch {
  readonly #ask: () => Promise<Problem | null>;
  readonly #clock: Clock;
  #answer = unknown;
  /** What the answer was given under. */
  #basis: string | null = null;
  #isAsking = false;
  #dueMs = 0;

  constructor(ask: () => Promise<Problem | null>, clock: Clock) {
    this.#ask = ask;
    this.#clock = clock;
  }

  /** @param basis an answer is void once this changes; null while nobody needs one */
  advance(basis: string | null): OkToStop {
    if (basis !== this.#basis) {
      this.#basis = basis;
      this.#answer = unknown;
      this.#dueMs = 0;
    }
    if (basis !== null && !this.#isAsking && this.#clock.bootMs() >= this.#dueMs) void this.#askFor(basis);
    return this.#answer;
  }

  async #askFor(basis: string): Promise<void> {
    this.#isAsking = true;
    const refusal = await this.#ask();
    this.#isAsking = false;
    if (basis !== this.#basis) return;
    this.#answer = refusal === null ? yes : { answer: 'no', problem: bounded(refusal) };
    this.#dueMs = this.#clock.bootMs() + gapMs;
  }
}
