/** A device is valid only if the node under test has booted again, and on the same hardware. */

import t from 'tap';
import { ask, beginTest, deviceOf, withDevices } from '../../fixtures/sim/cluster-with-devices.js';

t.test("the outlet of a node's network switch is not a fence device for the node", async (t) => {
  const { world } = await withDevices(1);
  // Node1 leads all the time, so it alone calls the devices.
  const port = world.node(1).agent?.fenceDevices;
  if (port === undefined) throw new Error('node1 has no agent');
  const run = port.run.bind(port);
  let power: 'on' | 'off' = 'on';
  let isPlugged = true;
  port.run = async (device, action, limitMs) => {
    if (device.parameters.ip !== 'switch') return run(device, action, limitMs);
    if (action !== 'status') {
      power = action;
      if (action === 'off') world.networkOff(3);
      else if (isPlugged) world.networkOn(3);
    }
    await run({ ...device, parameters: { ip: 'node1' } }, 'status', limitMs);
    return { power };
  };
  const device = { id: 'node3/1', nodeId: 3, level: 1, agent: 'fence_apc_snmp', parameters: { ip: 'switch' } };
  t.equal(await ask(world, { type: 'fence-device-set', mode: 'set', device }), 'done');
  t.equal(await beginTest(world, 3, 1), 'done');
  // A node that a device has powered off is watched for a minute.
  await world.runFor(120_000);
  t.equal(world.node(3).boots, 1, 'the node was never off');
  t.equal(deviceOf(world, 'node3/1')?.machine, null);
  // If the device were trusted, vm:3 would start elsewhere while node3 still runs it.
  await ask(world, { type: 'node-maintenance', nodeId: 3, enabled: false });
  await world.runFor(30_000);
  t.equal(world.where('vm:3')[0]?.name, 'node3');
  isPlugged = false;
  world.networkOff(3);
  await world.runFor(60_000);
  t.same(world.violations, [], 'no resource runs twice');
});

t.test('a device is not validated for the host that replaces the one under test', async (t) => {
  const { world } = await withDevices(1);
  t.equal(await beginTest(world, 3, 2), 'done');
  await world.runUntil(() => world.state.nodes[3]?.power?.phase === 'on', world.nowMs + 30_000);
  world.replace(3);
  await world.runFor(60_000);
  t.not(deviceOf(world, 'node3/2')?.machine, 'machine3b', 'it was never seen to power off that host');
});
