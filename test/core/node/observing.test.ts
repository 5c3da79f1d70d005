/** A node that only observes leaves corosync alone, because the other HA manager would reset it otherwise. */

import t from 'tap';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';

t.test('a bad link makes a node leave the ring, unless it only observes', async (t) => {
  for (const isObserving of [false, true]) {
    const world = newWorld({ seed: 1, nodes: 3 });
    await world.run(10_000);
    const nodes = world.nodes.flatMap(({ agent }) => agent?.node ?? []);
    if (isObserving) for (const { options } of nodes) Object.assign(options, { isObserving });
    world.setLinks([[2, 3]], false);
    const hasLeft = () => nodes.some(({ cluster }) => cluster?.aside.state !== 'in');
    t.equal(await world.runUntil(hasLeft, world.nowMs + 120_000), !isObserving);
  }
});
