/** The thread that runs plans in the bundle of instrument/build.ts, and reports what each has reached. */

import { parentPort } from 'node:worker_threads';
import type { FuzzPlan } from '../../../src/sim/fuzz/plan.js';
import { runPlan } from '../../../src/sim/fuzz/run.js';
import type { FuzzViolation } from '../../../src/sim/invariants/verdict.js';
import { type Situation, Situations } from './search/situations.js';

declare const branchHits: Uint32Array;
declare const plantedBugs: Uint8Array;

export interface Job {
  readonly plan: FuzzPlan;
  /** The planted bugs to switch on. */
  readonly bugs: readonly number[];
  /** The run ends at this simulated time, without a verdict on the rest. */
  readonly untilMs: number;
}

export interface Violation extends Omit<FuzzViolation, 'rule'> {
  /** `crash`: the simulator has thrown, or the run does not end. */
  readonly rule: FuzzViolation['rule'] | 'crash';
}

export interface Reached {
  readonly violation: Violation | null;
  /** By the index of a counter or the name of a situation, when the run first got there. */
  readonly firstMs: ReadonlyMap<number | Situation, number>;
  /** The number of branches that ran. Unlike CPU time, it does not depend on the machine. */
  readonly cost: number;
  readonly simulatedMs: number;
  /** The simulated time within ten seconds of a fault or a command. */
  readonly activeMs: number;
}

/** The code at the top of each module has run once, for all plans. */
const atLoad = branchHits.slice();

async function run({ plan, bugs, untilMs }: Job): Promise<Reached> {
  branchHits.set(atLoad);
  plantedBugs.fill(0);
  for (const bug of bugs) plantedBugs[bug] = 1;
  const firstMs = new Map<number | Situation, number>();
  const situations = new Situations((name, atMs) => void (firstMs.has(name) || firstMs.set(name, atMs)));
  const isNoted = new Uint8Array(branchHits.length);
  let sliceMs = 0;
  const noteBranches = (nowMs: number): void => {
    for (let counter = 0; counter < isNoted.length; counter++) {
      if (branchHits[counter] === 0 || isNoted[counter] === 1) continue;
      isNoted[counter] = 1;
      firstMs.set(counter, sliceMs);
    }
    sliceMs = nowMs;
  };
  const violation = await runPlan(plan, {
    untilMs,
    watch: (event, world) => (event.type === 'check' ? noteBranches(world.nowMs) : situations.note(event, world)),
  }).then(
    (outcome) => {
      situations.noteOutcome(outcome);
      return outcome.violation;
    },
    (error) => ({ atMs: sliceMs, rule: 'crash', text: String(error?.stack ?? error) }) as const,
  );
  noteBranches(sliceMs);
  const cost = branchHits.reduce((sum, hits) => sum + hits, 0);
  return { violation, firstMs, cost, simulatedMs: sliceMs, activeMs: situations.activeMs };
}

parentPort?.on('message', (job: Job) => void run(job).then((reached) => parentPort?.postMessage(reached)));
