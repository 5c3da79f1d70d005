import t from 'tap';
import { runPlan } from '../../../src/sim/fuzz/run.js';
import { swarmPlan } from '../../../src/sim/fuzz/swarm.js';

t.test('random faults break no rule', async (t) => {
  for (let seed = 700_000; seed < 700_040; seed++) {
    const { violation } = await runPlan(swarmPlan(seed));
    t.equal(violation?.rule, undefined, `seed ${seed}: ${violation?.text ?? 'no violation'}`);
  }
});
