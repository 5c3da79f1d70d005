/**
 * Hunts many bugs in one campaign. The search is that of `npm run fuzz`, and knows nothing about them. Each run has the bugs
 * switched on that have not been found yet, and a violation is traced to one of them by bisection.
 */

import type { FuzzPlan } from '../../../src/sim/fuzz/plan.js';
import { cutAfter } from '../../../src/sim/fuzz/shrink.js';
import { Random } from '../../../src/sim/world/time.js';
import { cpuMinutes, type Runner } from '../fuzz/runner.js';
import type { Search } from '../fuzz/search/search.js';
import type { Violation } from '../fuzz/worker.js';

/** With fewer bugs or faults, a violation may come this much later. */
export const lateMs = 10_000;

export interface Find {
  /** Null: the plan breaks a rule without any bug. */
  readonly bug: number | null;
  readonly plan: FuzzPlan;
  readonly violation: Violation;
}

export class Hunt {
  /** The bugs that have not been found yet. */
  readonly open: Set<number>;
  readonly #search: Search;
  readonly #onFind: (find: Find) => void;
  readonly #random = new Random(1);

  constructor(bugs: readonly number[], search: Search, onFind: (find: Find) => void) {
    this.open = new Set(bugs);
    this.#search = search;
    this.#onFind = onFind;
  }

  /** Several runners may work at once. */
  async work(runner: Pick<Runner, 'run'>, untilMinutes: number): Promise<void> {
    while (this.open.size > 0 && cpuMinutes() < untilMinutes) {
      const plan = this.#search.next();
      // One bug may hide another, so some runs leave out a third of them.
      const isPartial = !this.#search.hasGivenPlans && this.open.size > 1 && this.#random.chance(0.5);
      let bugs = [...this.open].filter(() => !isPartial || this.#random.chance(0.67));
      let reached = await runner.run(plan, bugs);
      while (reached.violation !== null) {
        const { bug } = (await this.#trace(runner, plan, bugs, reached.violation)) ?? { bug: null };
        if (bug === null) break;
        bugs = bugs.filter((each) => this.open.has(each));
        reached = await runner.run(plan, bugs);
      }
      this.#search.note(plan, reached);
    }
  }

  /** Returns null if it takes several of the bugs to break the rule. */
  async #trace(
    runner: Pick<Runner, 'run'>,
    whole: FuzzPlan,
    bugs: readonly number[],
    first: Violation,
  ): Promise<Find | null> {
    const plan = cutAfter(whole, first);
    const { violation } = await runner.run(plan, [], first.atMs + lateMs);
    const find = violation === null ? await bisect(runner, plan, bugs, first) : { bug: null, plan, violation };
    if (find !== null && (find.bug === null || this.open.delete(find.bug))) this.#onFind(find);
    return find;
  }
}

async function bisect(
  runner: Pick<Runner, 'run'>,
  plan: FuzzPlan,
  bugs: readonly number[],
  violation: Violation,
): Promise<Find | null> {
  if (bugs.length <= 1) return bugs[0] === undefined ? null : { bug: bugs[0], plan, violation };
  const middle = Math.floor(bugs.length / 2);
  for (const half of [bugs.slice(0, middle), bugs.slice(middle)]) {
    const { violation: inHalf } = await runner.run(plan, half, violation.atMs + lateMs);
    if (inHalf !== null) return bisect(runner, plan, half, inHalf);
  }
  return null;
}
