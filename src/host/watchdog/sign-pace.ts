/** The deadlines of the signs of life in a validation. */

import { minValidationTimeoutS } from './timing.js';
import type { Step } from './validation-record.js';

type Sign = Extract<Step, { step: 'alive' }>;

/** A sign of life is overdue after this many times the longest recent interval between two signs. */
const patience = 3;
/** Number of recent intervals. */
const remembered = 16;
/** A short timeout is over before there are that many. */
const fewestIntervals = 4;
/** Other programs may delay a write to a fast disk by this much. */
const minOverdueMs = 750;
/** With a longer time, a reset one timeout after the last pet would not stay within the margin of the verdict. */
const maxOverdueMs = 1_800;

/**
 * Decides when the next sign of life is overdue. Each sign records that time. A slow disk gets more time, but then the
 * time of the reset is known less exactly.
 */
export class SignPace {
  #intervalsMs: readonly number[] = [];
  #lastMs: number;
  #overdueMs: number;
  #nextOverdueMs: number;

  readonly #neededIntervals: number;

  /** @param petMs end of the last pet. All instants here are CLOCK_BOOTTIME milliseconds. */
  constructor(petMs: number, timeoutS: number) {
    this.#neededIntervals = timeoutS < minValidationTimeoutS ? fewestIntervals : remembered;
    this.#lastMs = petMs;
    this.#overdueMs = petMs + maxOverdueMs;
    this.#nextOverdueMs = this.#overdueMs;
  }

  /** Time by which the step that is being written has to be on disk. */
  get overdueMs(): number {
    return this.#overdueMs;
  }

  /** Returns the next sign of life. Must be called only when the previous step is on disk. */
  next(nowMs: number): Sign {
    this.#intervalsMs = [...this.#intervalsMs, nowMs - this.#lastMs].slice(-remembered);
    this.#lastMs = nowMs;
    this.#overdueMs = this.#nextOverdueMs;
    this.#nextOverdueMs = nowMs + this.#allowanceMs();
    return { step: 'alive', bootMs: nowMs, untilMs: this.#nextOverdueMs };
  }

  #allowanceMs(): number {
    if (this.#intervalsMs.length < this.#neededIntervals) return maxOverdueMs;
    return Math.min(maxOverdueMs, Math.max(minOverdueMs, patience * Math.max(...this.#intervalsMs)));
  }
}
