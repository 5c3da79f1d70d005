/** The bad links in the status. */

import t from 'tap';
import type { World } from '../../src/sim/world/world.js';
import { clusterAtHome } from '../fixtures/corosync/cluster-at-home.js';
import { statusOf } from '../fixtures/sim/simulated-status.js';

/** Returns the links that node1 reports as bad, for every 100 ms of the next 10 s. */
async function reportedLinks(world: World): Promise<string[]> {
  const samples: string[] = [];
  for (let i = 0; i < 100; i++) {
    await world.runFor(100);
    samples.push(
      statusOf(world.node(1))
        .badLinks.map(({ nodes }) => nodes.join('-'))
        .join(),
    );
  }
  return samples;
}

t.test('the network is never blamed for a node that has lost power', async (t) => {
  for (const seed of [1, 2, 3]) {
    const world = await clusterAtHome(seed);
    world.node(3).powerOff();
    t.strictSame(new Set(await reportedLinks(world)), new Set(['']), `seed ${seed}`);
  }
});

t.test('a broken link between two running nodes is reported without interruption', async (t) => {
  for (const [a, b] of [
    [1, 3],
    [2, 3],
  ] as const) {
    const world = await clusterAtHome(1);
    world.setLinks([[a, b]], false);
    await world.runFor(7_000);
    t.strictSame(new Set(await reportedLinks(world)), new Set([`node${a}-node${b}`]));
  }
});
