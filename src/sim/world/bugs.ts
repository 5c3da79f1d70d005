/** Exceptions that are planted in the agents of a node. They survive restarts and reboots, as a real bug does. */

import type { BugPart, Failpoint } from '../../core/protocol/bugs.js';

export const plantedName = 'PlantedBug';

export interface PlantedBug {
  readonly part: BugPart;
  /** Absent: every subject. */
  readonly subject?: string;
  /** It throws only this often. Absent: until it is removed. */
  readonly times?: number;
}

export class PlantedBugs {
  readonly #planted = new Map<BugPart, { readonly subject: string | undefined; left: number }>();

  plant({ part, subject, times = Number.POSITIVE_INFINITY }: PlantedBug): void {
    this.#planted.set(part, { subject, left: times });
  }

  get isEmpty(): boolean {
    return this.#planted.size === 0;
  }

  clear(): void {
    this.#planted.clear();
  }

  readonly failpoint: Failpoint = (part, subject) => {
    const bug = this.#planted.size === 0 ? undefined : this.#planted.get(part);
    if (bug === undefined || (bug.subject ?? subject) !== subject) return;
    if (--bug.left <= 0) this.#planted.delete(part);
    throw plantedError;
  };
}

/** One instance, because a stack trace for each of thousands of exceptions would dominate a run. */
export const plantedError = Object.assign(new Error('planted'), { name: plantedName });
