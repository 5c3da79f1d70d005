/** Checks that the stored schedule of a bug breaks a rule with the bug, and none up to that moment without it. */

import { existsSync } from 'node:fs';
import type { FuzzPlan } from '../../../src/sim/fuzz/plan.js';
import { readPlan } from '../fuzz/corpus.js';
import type { Runner } from '../fuzz/runner.js';
import { lateMs } from './hunt.js';
import type { Mutant } from './mutants.js';

/** A change of timing can make a schedule miss its bug. It usually hits again with other delays in the world. */
const seedsToTry = 40;

export interface Replayed {
  /** The plan that has found the bug; null if none has. */
  readonly plan: FuzzPlan | null;
  readonly text: string;
}

/** @param bug the mutant's index in the runner's build */
export async function replay(runner: Runner, { name, schedule }: Mutant, bug: number): Promise<Replayed> {
  const remedy = `run 'npm run mutants -- --hunt --update ${name}'`;
  if (!existsSync(schedule)) return { plan: null, text: `it has no schedule: ${remedy}` };
  const stored = readPlan(schedule);
  for (let tried = 0; tried < seedsToTry; tried++) {
    const plan = { ...stored, seed: stored.seed + tried };
    const { violation } = await runner.run(plan, [bug]);
    if (violation === null) continue;
    const { violation: anyway } = await runner.run(plan, [], violation.atMs + lateMs);
    if (anyway !== null)
      return { plan: null, text: `with seed ${plan.seed}, ${anyway.rule} is broken without the bug` };
    const drift = tried === 0 ? '' : ` (only with seed ${plan.seed}, which --update stores)`;
    return { plan, text: `${violation.rule}${drift}` };
  }
  return { plan: null, text: `its schedule no longer finds it: ${remedy}` };
}
