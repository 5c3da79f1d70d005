/** The plans that were the first to reach something, and the choice of the next one to mutate. */

import type { FuzzPlan } from '../../../../src/sim/fuzz/plan.js';
import type { Random } from '../../../../src/sim/world/time.js';
import type { Reached } from '../worker.js';
import type { Situation } from './situations.js';

/** The index of a branch's counter, or a situation. */
export type Goal = number | Situation;

export interface Member {
  readonly plan: FuzzPlan;
  readonly reached: Reached;
}

/** A member, and a moment at which it does something that few runs do. */
export interface Parent extends Member {
  readonly rareMs: number;
}

/** There are far more states than branches, and most differ little. */
const stateWeight = 0.1;

export function isState(goal: Goal): boolean {
  return typeof goal === 'string' && goal.startsWith('state ');
}

export class Population {
  readonly members: Member[] = [];
  /** By goal, the number of runs that have reached it, and the cheapest member that does. */
  readonly #goals = new Map<Goal, { runs: number; member: Member }>();

  has(goal: Goal): boolean {
    return this.#goals.has(goal);
  }

  get goals(): Goal[] {
    return [...this.#goals.keys()];
  }

  /** Keeps the plan if it reaches a new goal, or a rare one much more cheaply. */
  note(member: Member): void {
    let isKept = false;
    for (const goal of member.reached.firstMs.keys()) {
      const known = this.#goals.get(goal) ?? { runs: 0, member };
      this.#goals.set(goal, known);
      known.runs++;
      if (member.reached.cost < 0.7 * known.member.reached.cost) known.member = member;
      isKept ||= known.member === member;
    }
    if (isKept) this.members.push(member);
  }

  /**
   * Prefers goals that few runs have reached. The children of a parent mostly reach its goal again, which makes the goal
   * less rare, so the search moves on by itself.
   */
  pick(random: Random): Parent | undefined {
    let total = 0;
    let picked: Parent | undefined;
    for (const [goal, { runs, member }] of this.#goals) {
      const weight = (isState(goal) ? stateWeight : 1) / (runs * runs * Math.sqrt(member.reached.cost));
      total += weight;
      if (random.next() * total < weight) picked = { ...member, rareMs: member.reached.firstMs.get(goal) ?? 0 };
    }
    return picked;
  }
}
