/** The protection that a node reports follows the watchdog that is in use. */

import t from 'tap';
import { SimKeeper } from '../../src/sim/world/watchdog.js';
import { clusterAtHome } from '../fixtures/corosync/cluster-at-home.js';
import { statusOf } from '../fixtures/sim/simulated-status.js';

t.test('all nodes learn of a fallback to softdog, and the node warns of it', async (t) => {
  const world = await clusterAtHome(1);
  const protection = 'protected (not by hardware)';
  Object.assign(SimKeeper.prototype, { protection: () => protection });
  await world.runFor(3_000);
  const { nodes, warnings } = statusOf(world.node(1));
  t.same(
    nodes.map((node) => node.protection),
    [protection, protection, protection],
  );
  t.match(
    warnings.filter(({ about }) => about === 'watchdog'),
    [{ level: 'warning' }],
  );
});
