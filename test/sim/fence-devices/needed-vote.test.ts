/** A validation does not power off a node whose vote the others need, although the log shows all nodes online. */

import t from 'tap';
import { beginTest, withDevices } from '../../fixtures/sim/cluster-with-devices.js';

t.test('the leader cancels a validation while another node cannot store the log', async (t) => {
  const { world, shots } = await withDevices(1);
  world.node(3).disk.full = true;
  t.equal(await beginTest(world, 2, 2), 'done');
  await world.runFor(30_000);
  t.same([shots, world.state.nodes[2]?.power], [[], undefined]);
});
