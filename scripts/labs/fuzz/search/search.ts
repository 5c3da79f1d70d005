/** Decides which plan runs next: those that were given, then fresh draws and mutations of the plans that were kept. */

import type { FuzzPlan } from '../../../../src/sim/fuzz/plan.js';
import { swarmPlan } from '../../../../src/sim/fuzz/swarm.js';
import { Random } from '../../../../src/sim/world/time.js';
import type { Reached } from '../worker.js';
import { fill, mutate } from './mutations.js';
import { Novelty } from './novelty.js';
import { Population } from './population.js';

/** Only a fresh plan has a new cluster, with other features, sizes and constants. */
const freshShare = 0.5;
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
    if (parent && other) return this.#novelty.choose(several(random.int(1, 2), () => mutate(parent, other, random)));
    const fresh = (): FuzzPlan => swarmPlan(random.int(1, 999_999_999));
    // A calm outage has little novelty, but tests the most promises.
    if (random.chance(0.65)) return this.#novelty.chooseBySource(several(10, fresh));
    const plan = this.#novelty.choose(several(random.int(1, 20), fresh));
    return random.chance(0.5) ? fill(plan, { random }) : plan;
  }

  /** A plan that breaks a rule is not kept, or its children would report the same violation again and again. */
  note(plan: FuzzPlan, reached: Reached): void {
    this.totals.runs++;
    this.totals.simulatedMs += reached.simulatedMs;
    this.totals.activeMs += reached.activeMs;
    if (reached.violation === null) this.population.note({ plan, reached });
  }
}

function several(count: number, draw: () => FuzzPlan): [FuzzPlan, ...FuzzPlan[]] {
  return [draw(), ...Array.from({ length: count - 1 }, draw)];
}
