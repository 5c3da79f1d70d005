/** What the status says about a fence device that has failed and works again, and a validation that no command completes. */

import t from 'tap';
import type { World } from '../../../src/sim/world/world.js';
import { ask, deviceOf, withDevices } from '../../fixtures/sim/cluster-with-devices.js';
import { controlOf, statusOf } from '../../fixtures/sim/simulated-status.js';

const id = 'node2/2';
const failingOn = (world: World): string[] | undefined =>
  statusOf(world.node(1))
    .fenceDevices.find((device) => device.id === id)
    ?.failures.map(({ node }) => node)
    .sort();

async function checked(world: World) {
  const [devices] = await Promise.all([controlOf(world.node(3)).checkFenceDevices('node2'), world.runFor(15_000)]);
  return devices.find((device) => device.id === id);
}

t.test('a device that was silent when it was needed counts as working once it has powered its node on', async (t) => {
  const { world } = await withDevices(1, 3, { bootMs: [8_000, 8_000] });
  world.bmcs.behave('node2', { silent: true });
  world.node(2).holdOff();
  while (world.nowMs < 400_000 && !failingOn(world)?.includes('node1')) await world.runFor(1_000);
  t.ok(failingOn(world)?.includes('node1'));
  world.bmcs.behave('node2', null);
  t.ok(await world.runUntil(() => world.node(2).up, world.nowMs + 400_000));
  await world.runFor(5_000);
  t.notOk(failingOn(world)?.includes('node1'), 'while the node is still booting');
});

t.test('a check asks the device now, and brings what all nodes report up to date', async (t) => {
  const { world } = await withDevices(1);
  await ask(world, { type: 'cluster-version', version: 3 });
  world.bmcs.behave('node2', { silent: true });
  t.match(await checked(world), { power: null, problem: /did not answer/ });
  await world.runFor(1_000_000);
  t.same(failingOn(world), ['node1', 'node2', 'node3']);
  world.bmcs.behave('node2', null);
  t.match(await checked(world), { power: 'on', problem: null });
  await world.runFor(10_000);
  t.same(failingOn(world), []);

  world.bmcs.behave('node2', { silent: true });
  await checked(world);
  await world.runFor(100_000);
  world.bmcs.behave('node2', null);
  await world.runFor(130_000);
  t.same(failingOn(world), [], 'after a short outage, it is retried soon without a command');
});

t.test('the leader validates its own devices, and gets its resources back', async (t) => {
  const { world, shots } = await withDevices(1);
  await ask(world, { type: 'cluster-version', version: 3 });
  await ask(world, { type: 'node-maintenance', nodeId: 1, enabled: true });
  await world.runFor(20_000);
  const { bootId } = world.node(1);
  await ask(world, { type: 'node-power', nodeId: 1, bootId, phase: 'off', testedLevel: 2, endsMaintenance: true });
  const isMisplaced = (): boolean => world.state.nodes[1]?.power !== undefined && world.node(1).running.size > 0;
  t.notOk(await world.runUntil(isMisplaced, world.nowMs + 200_000), 'not before the cycle is over');
  t.same([shots, [...world.node(1).running], deviceOf(world, 'node1/2')?.problem], [['node1'], ['vm:1'], '']);
  t.same([world.state.nodes[1]?.crashes, world.violations], [undefined, []]);
});
