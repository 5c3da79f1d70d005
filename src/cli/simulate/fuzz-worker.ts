/** The thread that runs seeds for `holdfast simulate --fuzz`. */

import { parentPort } from 'node:worker_threads';
import { runPlan, violationOf } from '../../sim/fuzz/run.js';
import { shrink } from '../../sim/fuzz/shrink.js';
import { addSums, emptySum, type FuzzFinding, type FuzzSum, sumOf } from '../../sim/fuzz/sum.js';
import { type FuzzMix, swarmPlan } from '../../sim/fuzz/swarm.js';
import { scheduleLine } from '../../sim/schedule.js';

/** The seeds that a thread runs. */
export interface FuzzOrder {
  readonly from: number;
  readonly to: number;
  readonly mix: FuzzMix;
  /** Shrinks the schedule of the first violation. */
  readonly shrinks: boolean;
}

async function runSeeds({ from, to, mix, shrinks }: FuzzOrder): Promise<FuzzSum> {
  let sum = emptySum;
  for (let seed = from; seed <= to; seed++) {
    const startedMs = performance.now();
    const plan = swarmPlan(seed, mix);
    const outcome = await runPlan(plan);
    const cpuMs = performance.now() - startedMs;
    const { violation } = outcome;
    const findings: FuzzFinding[] = [];
    if (violation !== null) {
      const shortened = shrinks && sum.findings.length === 0 ? (await shrink(plan, violation, violationOf)).plan : null;
      const schedule = shortened?.faults.map(scheduleLine) ?? [];
      const steps = plan.faults.length;
      findings.push({ seed, nodes: plan.nodes.length, mix, violation, steps, schedule, plan: shortened ?? plan });
    }
    sum = addSums(sum, sumOf(outcome, cpuMs, findings));
  }
  return sum;
}

parentPort?.on('message', (order: FuzzOrder) => {
  runSeeds(order).then(
    (reply) => parentPort?.postMessage(reply),
    // An unhandled error ends the thread, and the campaign receives it.
    (error) => setImmediate(() => Promise.reject(error)),
  );
});
