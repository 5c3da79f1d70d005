/** A watchdog that needs longer to reset its node than a lease lasts. */

import t from 'tap';
import { clusterWithService } from '../fixtures/sim/simulated-cluster.js';

for (const fenceBoundMs of [14_000, 60_000])
  t.test(`it is armed all the same, and fences a frozen node in time: bound ${fenceBoundMs} ms`, async (t) => {
    const nodeOptions = { kappa: 2.75, minTimeoutS: 6 };
    const { world } = await clusterWithService({ seed: 1, nodes: 3, nodeOptions, options: { fenceBoundMs } }, 2);
    const [sid = ''] = world.node(2).running;
    world.node(2).stopAgent();
    await world.runFor(70_000);
    t.same([world.resets.map(({ nodeId }) => nodeId), world.where(sid).length, world.violations], [[2], 1, []]);
  });
