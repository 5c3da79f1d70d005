/** Powering a node back on needs no commit, ends by itself, and leaves alone what an operator has taken over. */

import t from 'tap';
import { entriesAfter } from '../../../src/core/log/log.js';
import type { World } from '../../../src/sim/world/world.js';
import { ask, beginTest, withDevices } from '../../fixtures/sim/cluster-with-devices.js';

async function cutUntilOff(world: World, nodeId: number): Promise<void> {
  world.networkOff(nodeId);
  await world.runUntil(() => !world.node(nodeId).up, world.nowMs + 30_000);
  if (world.node(nodeId).up) throw new Error('the node was not powered off');
}

/** Node3 dies with its power supply, which its BMC shares. */
async function losePowerSupply(world: World): Promise<void> {
  world.bmcs.behave('node3', { silent: true });
  world.node(3).powerOff();
  await world.runFor(300_000);
}

t.test('a node is powered on although the others have quorum and cannot commit', async (t) => {
  for (const fullId of [1, 2]) {
    const { world } = await withDevices(1);
    await cutUntilOff(world, 3);
    world.node(fullId).disk.full = true;
    world.networkOn(3);
    t.ok(await world.runUntil(() => world.node(3).up, world.nowMs + 45_000), `the disk of node${fullId} is full`);
    await world.runFor(120_000);
    t.equal(world.where('vm:3').length, 1);
    t.same(world.violations, []);
  }
});

t.test('a survivor waits for its view before it powers on a node that could take the quorum device', async (t) => {
  const device = { deviceVotes: 1, deviceTimeoutMs: 10_000, deviceSyncTimeoutMs: 30_000 };
  for (const restarts of [false, true]) {
    const { world } = await withDevices(1, 4, device);
    await cutUntilOff(world, 1);
    world.node(4).powerOff();
    if (restarts) world.node(3).endAgent(500);
    t.notOk(await world.runUntil(() => world.node(1).up, world.nowMs + 70_000), `an agent restarts: ${restarts}`);
    t.ok(await world.runUntil(() => world.node(1).up, world.nowMs + 90_000));
  }
});

t.test('a node that was isolated during a power cycle stops powering on', async (t) => {
  const { world } = await withDevices(1, 5, { offAfterResetMs: [200, 1_000] });
  await ask(world, { type: 'node-maintenance', nodeId: 4, enabled: true });
  await world.runFor(20_000);
  await cutUntilOff(world, 5);
  world.networkOff(4);
  world.networkOn(5);
  await world.runFor(180_000);
  t.equal(world.state.nodes[5]?.power, undefined);
  t.not(world.node(4).agent?.node.log.committed.nodes[5]?.power, undefined, 'node4 does not know that');
  world.node(5).shutDown('poweroff');
  await world.runUntil(() => !world.node(5).up, world.nowMs + 120_000);
  t.notOk(await world.runUntil(() => world.node(5).up, world.nowMs + 600_000));
});

t.test('a node that catches up does not mistake a refused validation for a power cycle', async (t) => {
  const { world } = await withDevices(1);
  await ask(world, { type: 'node-maintenance', nodeId: 2, enabled: true });
  await world.runFor(20_000);
  world.bmcs.behave('node1', { silent: true });
  world.networkOff(1);
  await world.runFor(150_000);
  const { bootId } = world.node(2);
  const validation = { type: 'node-power', nodeId: 2, bootId, phase: 'off', testedLevel: 2 } as const;
  t.match(await ask(world, validation, 'node2'), /node1 is unreachable/);
  world.node(2).powerOff();
  await world.runFor(10_000);
  world.networkOn(1);
  t.notOk(await world.runUntil(() => world.node(2).up, world.nowMs + 60_000));
});

t.test('a stalled node does not power on for a refused validation that it has only stored', async (t) => {
  const { world } = await withDevices(1);
  await ask(world, { type: 'node-maintenance', nodeId: 2, enabled: true });
  await world.runFor(20_000);
  const validation = { type: 'node-power', nodeId: 2, bootId: 'earlier', phase: 'off', testedLevel: 2 } as const;
  await Promise.all([t.rejects(world.request('node1', validation), /no longer in boot/), world.runFor(300)]);
  // The commit is written to disk only a moment later, so the restarted agent does not know the outcome.
  world.node(3).killAgent(500);
  for (const nodeId of [1, 2]) world.node(nodeId).powerOff();
  await world.runFor(5_000);
  const record = world.node(3).agent?.node.log.record;
  t.match(record && entriesAfter(record, record.commitIndex).at(-1)?.command, validation);
  t.notOk(await world.runUntil(() => world.node(2).up, world.nowMs + 180_000));
});

t.test('a node whose power returns is powered on, unless it is in maintenance', async (t) => {
  for (const isUnderRepair of [false, true]) {
    const { world } = await withDevices(1);
    await losePowerSupply(world);
    if (isUnderRepair) await ask(world, { type: 'node-maintenance', nodeId: 3, enabled: true });
    await world.runFor(1_000_000);
    t.equal(world.state.nodes[3]?.power === undefined, isUnderRepair);
    world.bmcs.behave('node3', null);
    await world.runFor(400_000);
    t.equal(world.node(3).up, !isUnderRepair);
  }
});

t.test('a device that was never validated powers nothing on', async (t) => {
  for (const losesQuorum of [false, true]) {
    const { world } = await withDevices(1, 5);
    const device = { id: 'node3/3', nodeId: 3, level: 3, agent: 'fence_ipmilan', parameters: { ip: 'node5' } };
    t.equal(await ask(world, { type: 'fence-device-set', mode: 'add', device }), 'done');
    world.node(5).shutDown('poweroff');
    await world.runUntil(() => !world.node(5).up, world.nowMs + 120_000);
    await cutUntilOff(world, 3);
    if (losesQuorum) world.node(4).powerOff();
    await world.runFor(200_000);
    t.strictSame([world.node(3).up, world.node(5).up], [true, false]);
  }
});

t.test('after a failed power-off, the device can be corrected or removed while the node is away', async (t) => {
  const corrected = {
    id: 'node3/2',
    nodeId: 3,
    level: 2,
    agent: 'fence_ipmilan',
    parameters: { ip: 'node3', password: 'new' },
  };
  for (const isRemoved of [false, true]) {
    const { world } = await withDevices(1);
    await losePowerSupply(world);
    const answer = isRemoved
      ? await ask(world, { type: 'fence-device-remove', id: corrected.id })
      : await ask(world, { type: 'fence-device-set', mode: 'set', device: corrected });
    t.equal(answer, 'done');
    world.bmcs.behave('node3', null);
    await world.runFor(400_000);
    t.equal(world.node(3).up, !isRemoved);
    t.equal(world.state.nodes[3]?.power, undefined);
  }
});

t.test('a validation that cannot power its node on gives up, and frees the device', async (t) => {
  const { world } = await withDevices(1);
  await beginTest(world, 3, 2);
  await world.runUntil(() => !world.node(3).up, world.nowMs + 30_000);
  world.bmcs.behave('node3', { silent: true });
  await world.runFor(1_500_000);
  t.equal(await ask(world, { type: 'fence-device-remove', id: 'node3/2' }), 'done');
  t.equal(world.state.nodes[3]?.power, undefined);
});
