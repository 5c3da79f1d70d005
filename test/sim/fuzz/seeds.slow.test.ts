import t from 'tap';
import { runPlan } from '../../../src/sim/fuzz/run.js';
import { swarmPlan } from '../../../src/sim/fuzz/swarm.js';

t.test('random faults break no rule', async (t) => {
  for (let seed = 700_000; seed < 700_120; seed++) {
    const { violation } = await runPlan(swarmPlan(seed));
    t.equal(violation?.rule, undefined, `seed ${seed}: ${violation?.text ?? 'no violation'}`);
  }
});

t.test('a node that is isolated again just as it rejoins hands over before its lease ends', async (t) => {
  // It takes a window of some milliseconds, which this seed hits.
  const { violation } = await runPlan(swarmPlan(5_266_030));
  t.equal(violation, null);
});

t.test('a node keeps a short lease when a booting node with a bad link takes its place in the ring', async (t) => {
  // Corosync has to form that ring before the agent of the booting node runs.
  const { violation } = await runPlan(swarmPlan(5_436_895));
  t.equal(violation, null);
});

t.test('a node that is outside the view keeps its lease while the next view waits for the quorum device', async (t) => {
  const { violation } = await runPlan(swarmPlan(5_418_992));
  t.equal(violation, null);
});

t.test(
  'a VM without storage is evacuated to a node that cannot stop another one, if that is all there is',
  async (t) => {
    // The reset of that node waits for an absent node, or would leave another VM without a node.
    for (const seed of [102_491, 111_065]) t.equal((await runPlan(swarmPlan(seed))).violation, null);
  },
);

t.test('no VM is evacuated to a node that has never heard a beacon while another node hears them', async (t) => {
  const { violation } = await runPlan(swarmPlan(110_265));
  t.equal(violation, null);
});

t.test('the bound begins again when grants resume on the heartbeat disk after a long break', async (t) => {
  const { violation } = await runPlan(swarmPlan(300_358, { nodes: 3 }));
  t.equal(violation, null);
});

const stackSeeds = {
  10641: 'a leader takes no acknowledgement from a node that has a forced log',
  2855: 'the recovery of a requirement does not wait for the last writes of a killed dependant',
  120193: 'an evacuation by kill does not wait for a dependant that cannot be stopped',
  123373: 'a stop waits for a dependant that was ignored until a moment ago',
  51454: 'a killed dependant is recognised after an agent restart',
};

for (const [seed, promise] of Object.entries(stackSeeds)) {
  t.test(promise, async (t) => {
    const { violation } = await runPlan(swarmPlan(Number(seed), { workload: 'stack' }));
    t.equal(violation, null);
  });
}

t.test('a dependant may wait for the last writes of its killed requirement', async (t) => {
  for (const seed of [891_772, 894_846]) t.equal((await runPlan(swarmPlan(seed))).violation, null);
});
