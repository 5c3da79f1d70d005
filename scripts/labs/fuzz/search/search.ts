/** Decides which plan runs next: those that were given, then fresh draws and mutations of the plans that were kept. */

import type { FuzzPlan } from '../../../../src/sim/fuzz/plan.js';
import { swarmPlan } from '../../../../src/sim/fuzz/swarm.js';
import { Random } from '../../../../src/sim/world/time.js';
import type { Reached } from '../worker.js';
import { fill, mutate } from './mutations.js';
import { Novelty } from './novelty.js';
import { Population } from './population.js';

/** Only a fresh plan has a new cluster, with other features, sizes and constants. */
const freshShare = 0.35;
/** Until the population has this many members, every plan is fresh. */
const fewestMembers = 20;

export class Search {
  readonly population = new Population();
  readonly totals = { runs: 0, simulatedMs: 0, activeMs: 0 };
  readonly #novelty = new Novelty();
  readonly #random: Random;
  readonly #given: FuzzPlan[];

  constructor(seed: number, given: readonly FuzzPlan[]) {
    this.#random = new Random(seed);
    this.#given = [...given];
  }

  get hasGivenPlans(): boolean {
    return this.#given.length > 0;
  }

  next(): FuzzPlan {
    const random = this.#random;
    const given = this.#given.shift();
    if (given !== undefined) return this.#novelty.choose([given]);
    const isFresh = this.population.members.length < fewestMembers || random.chance(freshShare);
    const [parent, other] = isFresh ? [] : [this.population.pick(random), this.population.pick(random)];
    if (parent && other) return this.#bestOf(random.pick([1, 3]) ?? 1, () => mutate(parent, other, random));
    const plan = this.#bestOf(random.pick([1, 8, 30]) ?? 1, () => swarmPlan(random.int(1, 999_999_999)));
    return random.chance(0.4) ? fill(plan, { random }) : plan;
  }

  /** Some plans are taken as they come, because a long and calm one has little novelty, but tests the most promises. */
  #bestOf(count: number, draw: () => FuzzPlan): FuzzPlan {
    return this.#novelty.choose([draw(), ...Array.from({ length: count - 1 }, draw)]);
  }

  /** A plan that breaks a rule is not kept, or its children would report the same violation again and again. */
  note(plan: FuzzPlan, reached: Reached): void {
    this.totals.runs++;
    this.totals.simulatedMs += reached.simulatedMs;
    this.totals.activeMs += reached.activeMs;
    if (reached.violation === null) this.population.note({ plan, reached });
  }
}
