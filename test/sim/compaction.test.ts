/** No decision may depend on whether an entry is still in the log, or has been folded into the snapshot. */

import t from 'tap';
import { World } from '../../src/sim/world/world.js';
import { add } from '../fixtures/core/add-resource.js';

for (const entriesKept of [0, 256])
  t.test(`two of three nodes that reboot together take turns, with ${entriesKept} entries kept`, async (t) => {
    const nodes = [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, entriesKept }));
    const world = new World({ seed: 1, nodes });
    await world.run(5_000);
    void world.request(1, { ...add('vm:1'), nodeId: 1 });
    await world.runFor(10_000);
    // While this awaits its commit, both report that they run nothing. So both releases are committed at once.
    void world.request(1, { type: 'options-set', changes: {} });
    for (const nodeId of [2, 3]) world.node(nodeId).shutDown('reboot');
    await world.runFor(60_000);
    t.strictSame(
      world.nodes.map(({ boots }) => boots),
      [1, 2, 2],
    );
    t.strictSame([world.resets, world.violations], [[], []]);
  });
