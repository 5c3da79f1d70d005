/** Two nodes are validated at the same time, for instance by a loop in a shell that does not wait. */

import t from 'tap';
import { ask, withDevices } from '../../fixtures/sim/cluster-with-devices.js';

t.test('only one node is powered off for a validation', async (t) => {
  const { world, shots } = await withDevices(1);
  const nodes = [world.node(2), world.node(3)];
  for (const { nodeId } of nodes) await ask(world, { type: 'node-maintenance', nodeId, enabled: true });
  await world.runFor(20_000);
  for (const { nodeId, bootId } of nodes) {
    world.request('node1', { type: 'node-power', nodeId, bootId, phase: 'off', testedLevel: 2 }).catch(() => undefined);
  }
  await world.runFor(1_200_000);
  t.equal(shots.length, 1);
  t.strictSame(
    world.nodes.map(({ up }) => up),
    [true, true, true],
  );
  t.equal(world.where('vm:1').length, 1);
});
