/** A validation may only power off a node on which nothing runs. */

import t from 'tap';
import { ask, beginTest, withDevices } from '../../fixtures/sim/cluster-with-devices.js';

t.test('a node with a resource that is not managed is not powered off', async (t) => {
  const { world, shots } = await withDevices(1);
  await ask(world, { type: 'resource-set', sid: 'vm:3', changes: { requested: 'ignored' }, unset: [] });
  t.ok(world.node(3).running.has('vm:3'));
  t.not(await beginTest(world, 3, 2), 'done');
  await world.runFor(10_000);
  t.strictSame(shots, []);
});

t.test('a node under test gets no resources before it is back', async (t) => {
  const { world } = await withDevices(1);
  world.bmcs.behave('node3', { lagMs: 4_000 });
  t.equal(await beginTest(world, 3, 2), 'done');
  await ask(world, { type: 'node-maintenance', nodeId: 3, enabled: false });
  const { boots } = world.node(3);
  const isHit = await world.runUntil(() => world.node(3).running.size > 0, world.nowMs + 8_000);
  t.notOk(isHit && world.node(3).boots === boots, 'vm:3 moves to a node that is being powered off');
});
