import t from 'tap';
import { runPlan } from '../../src/sim/fuzz/run.js';
import { swarmPlan } from '../../src/sim/fuzz/swarm.js';

/**
 * Two nodes and a quorum device: one loses its store, which may have been the newer one, and no command lets the operator
 * continue with the other. A seed has to leave this list as soon as it passes.
 */
const twoNodeFaults: ReadonlyMap<number, string> = new Map([
  [700_048, 'stays-off'],
  [700_083, 'stays-off'],
]);

t.test('random faults break no rule', async (t) => {
  for (let seed = 700_000; seed < 700_120; seed++) {
    const { violation } = await runPlan(swarmPlan(seed));
    t.equal(violation?.rule, twoNodeFaults.get(seed), `seed ${seed}: ${violation?.text ?? 'no violation'}`);
  }
});
