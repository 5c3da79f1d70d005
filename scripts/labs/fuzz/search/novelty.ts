/**
 * Chooses among plans before any of them runs. Drawing a plan costs a thousandth of running it, so the search draws several,
 * and runs the one with the faults, and the pairs of faults and features, that it has tried least.
 */

import type { Fault } from '../../../../src/sim/faults.js';
import type { FuzzPlan } from '../../../../src/sim/fuzz/plan.js';
import { faultsAfterSetUp } from './fitting.js';
import { kindOf } from './situations.js';

/** There are far more pairs than single faults. */
const pairWeight = 0.05;

export class Novelty {
  readonly #tried = new Map<string, number>();
  readonly #drawn = new Map<string, number>();

  /** Returns the plan with the most novelty for its length, and counts it as tried. */
  choose([first, ...others]: readonly [FuzzPlan, ...FuzzPlan[]]): FuzzPlan {
    let best = { plan: first, score: this.#scoreOf(first) };
    for (const plan of others) {
      const score = this.#scoreOf(plan);
      if (score > best.score) best = { plan, score };
    }
    for (const trait of traitsOf(best.plan).keys()) this.#tried.set(trait, (this.#tried.get(trait) ?? 0) + 1);
    return best.plan;
  }

  /** Returns the fresh plan whose outage or episodes have been tried least, so that each gets its share of the runs. */
  chooseBySource([first, ...others]: readonly [FuzzPlan, ...FuzzPlan[]]): FuzzPlan {
    const triedOf = ({ sources = [] }: FuzzPlan): number =>
      Math.min(...sources.map((source) => this.#drawn.get(source) ?? 0)) + sources.length;
    const best = others.reduce((a, b) => (triedOf(b) < triedOf(a) ? b : a), first);
    for (const source of best.sources ?? []) this.#drawn.set(source, (this.#drawn.get(source) ?? 0) + 1);
    return this.choose([best]);
  }

  #scoreOf(plan: FuzzPlan): number {
    let novelty = 0;
    for (const [trait, weight] of traitsOf(plan)) novelty += weight / (1 + (this.#tried.get(trait) ?? 0)) ** 2;
    return novelty / Math.sqrt(plan.faultsEndMs * plan.nodes.length);
  }
}

/** By trait, its weight. */
function traitsOf(plan: FuzzPlan): Map<string, number> {
  const traits = new Map<string, number>();
  const features = [
    ...Object.entries(plan).flatMap(([key, value]) => (value ? key : [])),
    `${plan.nodes.length} nodes`,
  ];
  for (const { fault } of plan.faults) for (const word of wordsIn(fault)) traits.set(`${kindOf(fault)} ${word}`, 1);
  let before = 'set-up';
  for (const { fault } of faultsAfterSetUp(plan)) {
    for (const other of [before, ...features]) traits.set(`${kindOf(fault)} with ${other}`, pairWeight);
    before = kindOf(fault);
  }
  return traits;
}

/** The keys of a fault with their values, as far as those are not numbers or names, of which there is no end. */
function wordsIn(value: Fault | object): string[] {
  return Object.entries(value).flatMap(([key, each]: [string, unknown]) => {
    if (/\d/.test(key)) return [];
    if (typeof each === 'object' && each !== null) return [key, ...wordsIn(each)];
    return /\d/.test(String(each)) ? key : `${key}=${each}`;
  });
}
