/** An operator changes or removes a fence device while it is power-cycling its node. */

import t from 'tap';
import { ask, beginTest, deviceOf, withDevices } from '../../fixtures/sim/cluster-with-devices.js';

const other = { id: 'node3/2', nodeId: 3, level: 2, agent: 'fence_ipmilan', parameters: { ip: 'node2' } };

t.test('a device that was changed during its validation is not valid', async (t) => {
  const { world, shots } = await withDevices(1, 5);
  t.equal(await beginTest(world, 3, 2), 'done');
  await world.runUntil(() => world.state.nodes[3]?.power?.phase === 'on', world.nowMs + 30_000);
  // While the node boots, the address is changed to that of node2.
  await ask(world, { type: 'fence-device-set', mode: 'set', device: other });
  await world.runFor(60_000);
  const device = deviceOf(world, 'node3/2');
  t.notOk(device?.machine === 'machine3' && device.parameters.ip === 'node2', 'this address was never validated');
  // If the device were trusted, the loss of node3 would power off node2.
  await ask(world, { type: 'node-maintenance', nodeId: 3, enabled: false });
  await world.runFor(30_000);
  t.equal(world.where('vm:3')[0]?.name, 'node3');
  shots.length = 0;
  world.networkOff(3);
  await world.runFor(60_000);
  t.notOk(shots.includes('node2'), 'node2 is healthy');
  t.same(world.violations, [], 'no resource runs twice');
});

t.test('a node is powered on again although its device was removed or changed meanwhile', async (t) => {
  for (const change of ['remove', 'set'] as const) {
    const { world, shots } = await withDevices(1);
    world.networkOff(3);
    await world.runUntil(() => shots.length > 0, world.nowMs + 20_000);
    const device = { ...other, parameters: { ip: 'node3', ipport: '623' } };
    if (change === 'remove') await ask(world, { type: 'fence-device-remove', id: device.id });
    else await ask(world, { type: 'fence-device-set', mode: 'set', device });
    await world.runFor(1_200_000);
    t.equal(world.node(3).up, true, change);
  }
});
