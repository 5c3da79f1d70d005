/** The cluster has no quorum any more when a node has to be powered on again. */

import t from 'tap';
import { amend } from '../../../src/core/log/log.js';
import { ask, beginTest, withDevices } from '../../fixtures/sim/cluster-with-devices.js';

t.test('a node is not powered off for a validation if the others need its vote', async (t) => {
  const { world } = await withDevices(1, 2, { deviceVotes: 1 });
  world.quorumDevice.setUp(false);
  await world.runFor(30_000);
  await beginTest(world, 2, 2);
  await world.runFor(1_200_000);
  t.equal(world.node(2).up, true, 'node2 is on');
  t.equal(world.node(1).boots, 1, 'node1 was not reset');
  t.equal(world.where('vm:1').length, 1);
});

t.test('a validation that hits two of three nodes leaves neither of them off', async (t) => {
  const { world } = await withDevices(1);
  // The address of the second device of the level is that of node2.
  const device = { id: 'node3/3', nodeId: 3, level: 2, agent: 'fence_ipmilan', parameters: { ip: 'node2' } };
  await ask(world, { type: 'fence-device-set', mode: 'add', device });
  await beginTest(world, 3, 2);
  await world.runFor(1_200_000);
  t.strictSame(
    world.nodes.map(({ up }) => up),
    [true, true, true],
  );
});

t.test('a lost node does not stay off if another one dies just after the power-off', async (t) => {
  const { world, shots } = await withDevices(1);
  world.networkOff(3);
  await world.runUntil(() => shots.length > 0, world.nowMs + 20_000);
  await world.runFor(1_000);
  world.networkOn(3);
  world.node(2).powerOff();
  await world.runFor(1_200_000);
  t.equal(world.node(3).up, true, 'with it, node1 has quorum again');
});

t.test('a lost node does not stay off if the state machine itself throws on every other node', async (t) => {
  const { world, shots } = await withDevices(1);
  world.networkOff(3);
  await world.runUntil(() => shots.length > 0, world.nowMs + 20_000);
  const logs = [1, 2].flatMap((nodeId) => world.node(nodeId).agent?.node.log ?? []);
  for (const { disk } of world.nodes) disk.delayMs = 100;
  world.request(1, { type: 'group-remove', name: 'any' }).catch(() => undefined);
  await world.runFor(50);
  // The entry has passed the leader's trial, and is being stored. No key can be made of this name.
  const command = { type: 'group-remove', name: Object.create(null) } as const;
  for (const log of logs) {
    const entries = log.record.entries.map((each) =>
      each.command.type === command.type ? { ...each, command } : each,
    );
    amend(log, { entries });
  }
  await world.runFor(20_000);
  t.match([logs.map(({ halt }) => halt?.error instanceof TypeError), world.node(3).up], [[true, true], false]);
  await world.runFor(60_000);
  t.equal(world.node(3).up, true);
});
