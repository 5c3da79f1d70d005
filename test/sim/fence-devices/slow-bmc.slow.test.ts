/** Some BMCs need 46 s to power a node off (reported). They do so even if the caller has given up. */

import t from 'tap';
import { deviceProblems } from '../../../src/core/node/fence-devices/checks.js';
import { untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';
import { ask, beginTest, deviceOf, withDevices } from '../../fixtures/sim/cluster-with-devices.js';

t.test('a validation does not leave a node with a slow BMC powered off', async (t) => {
  const { world, shots } = await withDevices(1);
  world.bmcs.behave('node3', { lagMs: 20_000 });
  await beginTest(world, 3, 2);
  await world.runFor(1_500_000);
  t.strictSame(shots, ['node3']);
  t.equal(world.node(3).up, true);
});

t.test('nor does a validation whose leader changes before the node is off', async (t) => {
  const lagMs = 5_000;
  // The view of the next leader begins just before the node goes off, and it queries the BMC just after that.
  for (const earlyMs of [700, 750, 800, 850, 900]) {
    const { world, shots } = await withDevices(1, 5);
    world.bmcs.behave('node5', { lagMs });
    await beginTest(world, 5, 2);
    await world.runUntil(() => shots.length > 0, world.nowMs + 10_000);
    await world.runFor(lagMs - earlyMs);
    world.node(1).killAgent();
    await world.runFor(200_000);
    t.equal(world.node(5).up, true, `the leader is lost ${earlyMs} ms before the node is off`);
  }
});

t.test('nor does power fencing, after which the node has reset itself', async (t) => {
  // The lease lasts 10.5 s, and the node is running again a second after its reset.
  const { world } = await withDevices(1, 3, { fenceBoundMs: 25_000, offAfterResetMs: [200, 1_000] });
  world.bmcs.behave('node3', { lagMs: 20_000 });
  world.networkOff(3);
  await world.runFor(1_500_000);
  t.equal(world.node(3).up, true);
});

t.test(
  'nor does a power-off that has timed out, after which the reset of the node looks like its success',
  async (t) => {
    const { world, shots } = await withDevices(1, 3, { fenceBoundMs: 36_000, offAfterResetMs: [12_000, 12_000] });
    world.bmcs.behave('node3', { lagMs: 45_000 });
    world.networkOff(3);
    await world.runUntil(() => !world.node(3).up, world.nowMs + 60_000);
    world.bmcs.behave('node3', { lagMs: 300 });
    world.networkOn(3);
    await world.runFor(300_000);
    t.strictSame(shots, ['node3']);
    t.equal(world.node(3).up, true);
  },
);

t.test('nor does a power-off that hits the next boot, because the node came back by itself', async (t) => {
  for (const lagMs of [2_000, 5_000, 20_000]) {
    const { world, shots } = await withDevices(1, 3, { bootMs: [100, 200] });
    world.bmcs.behave('node1', { lagMs });
    world.networkOff(1);
    await world.runUntil(() => shots.length > 0, world.nowMs + 30_000);
    world.node(1).powerOff();
    world.networkOn(1);
    world.node(1).powerOn();
    await world.runFor(200_000);
    t.strictSame(shots, ['node1'], `after ${lagMs} ms`);
    t.equal(world.node(1).up, true);
  }
});

t.test('a slow BMC, and one that shares the NIC of its host, is validated and then fences', async (t) => {
  const device = { id: 'node3/2', nodeId: 3, level: 2, agent: 'fence_redfish', parameters: { ip: 'node3' } };
  for (const behaviour of [{ lagMs: 30_000 }, { linkOutageMs: 5_000 }, { linkOutageMs: 30_000 }]) {
    const what = JSON.stringify(behaviour);
    const { world, lines } = await withDevices(1, 3, { tokenMs: 3_650, consensusMs: 4_380 });
    await ask(world, { type: 'fence-device-set', mode: 'set', device });
    t.equal(deviceOf(world, device.id)?.machine, null);
    world.bmcs.behave('node3', behaviour);
    await beginTest(world, 3, 2);
    await world.runFor(180_000);
    t.match(deviceOf(world, device.id), { machine: 'machine3', problem: '' }, what);
    const cluster = world.node(1).agent?.node.cluster;
    t.same(cluster && deviceProblems(cluster).filter(({ id }) => id === device.id), []);
    await ask(world, { type: 'node-maintenance', nodeId: 3, enabled: false });
    await world.runFor(30_000);
    world.networkOff(3);
    const seconds = (await untilElsewhere(world, 3)) ?? Number.POSITIVE_INFINITY;
    t.ok(seconds < 50, `${what}: failover after ${seconds} s`);
    t.ok(lines.some((line) => line.includes('node3 is fenced: its fence devices')));
    await world.runFor(120_000);
    t.equal(world.node(3).up, true);
    t.same(world.violations, []);
  }
});

t.test('a BMC that is slower than the watchdog is not validated, and the reason says so', async (t) => {
  const { world } = await withDevices(1);
  world.bmcs.behave('node3', { lagMs: 80_000 });
  await beginTest(world, 3, 2);
  await world.runFor(400_000);
  t.match(deviceOf(world, 'node3/2'), { machine: null, problem: /within 60 s, so it is too slow [^(]*$/ });
  t.equal(world.node(3).up, true);
});

t.test('a level that hangs delays the next one by 15 s at most', async (t) => {
  const { world, lines } = await withDevices(1);
  const device = { id: 'node3/1', nodeId: 3, level: 1, agent: 'fence_ipmilan', parameters: { ip: 'nowhere' } };
  await ask(world, { type: 'fence-device-set', mode: 'set', device });
  world.leader()?.agent?.decide([{ type: 'fence-device-judged', ids: [device.id], machine: 'machine3', problem: '' }]);
  await world.runFor(1_000);
  world.networkOff(3);
  await world.runFor(24_000);
  t.ok(lines.some((line) => line.includes('by its fence device node3/1')));
  t.ok(lines.some((line) => line.includes('node3 is fenced: its fence devices')));
});

t.test('a validation of the leader outlasts a power-off that lands late', async (t) => {
  const { world, shots } = await withDevices(1);
  world.bmcs.behave('node1', { lagMs: 40_000 });
  t.equal(await beginTest(world, 1, 2), 'done');
  t.strictSame(shots, ['node1']);
  // It goes down for another reason, so the next leader finds it off.
  world.bmcs.behave('node1', { lagMs: 0 });
  world.node(1).powerOff();
  await world.runFor(200_000);
  t.ok(world.node(1).up);
});
