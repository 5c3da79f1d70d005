/** The protection that a node reports follows the watchdog that is in use. */

import t from 'tap';
import { SimKeeper } from '../../src/sim/world/watchdog.js';
import { clusterAtHome } from '../fixtures/corosync/cluster-at-home.js';
import { newWorld } from '../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../fixtures/sim/simulated-status.js';

t.test('all nodes learn of a fallback to softdog, and the node warns of it', async (t) => {
  const world = await clusterAtHome(1);
  const protection = 'protected (not by hardware)';
  Object.assign(SimKeeper.prototype, { protection: () => protection });
  t.teardown(() => Reflect.deleteProperty(SimKeeper.prototype, 'protection'));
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

t.test('the resets of a burn-in in a new cluster do not count as crashes', async (t) => {
  const world = newWorld({ seed: 1, nodes: 3 });
  await world.runFor(20_000);
  world.node(3).powerOff();
  world.node(3).powerOn();
  await world.runFor(40_000);
  t.same([world.state.nodes[3]?.fencedBootIds.length, world.state.nodes[3]?.crashes], [1, undefined]);
});
