/**
 * Two nodes, of which one is being validated when the other is lost. If both were powered off, nothing could power them
 * on again.
 */

import t from 'tap';
import { ask, beginTest, withDevices } from '../../fixtures/sim/cluster-with-devices.js';

const twoNodes = { deviceVotes: 1, fenceBoundMs: 25_000 };

t.test('a leader that a validation may power off fences no other node', async (t) => {
  const { world, shots } = await withDevices(1, 2, twoNodes);
  world.bmcs.behave('node1', { lagMs: 18_000 });
  t.equal(await beginTest(world, 1, 2, 'node2'), 'done');
  world.quorumDevice.setReach(2, false);
  world.networkOff(2);
  await world.runUntil(() => !world.node(1).up, world.nowMs + 60_000);
  t.same([...new Set(shots)], ['node1'], 'node2 is lost for longer than that takes');
  world.quorumDevice.setReach(2, true);
  world.networkOn(2);
  await world.runFor(300_000);
  t.same([world.node(1).up, world.node(2).up], [true, true]);
});

t.test('no node is powered off for a validation while another node is missing', async (t) => {
  const { world, shots, lines } = await withDevices(1, 3);
  await ask(world, { type: 'node-maintenance', nodeId: 3, enabled: true });
  await world.runFor(20_000);
  const { bootId } = world.node(3);
  void world.request('node1', { type: 'node-power', nodeId: 3, bootId, phase: 'off', testedLevel: 2 });
  await world.runUntil(() => world.state.nodes[3]?.power !== undefined, world.nowMs + 1_000);
  // The devices are queried first, which takes some time.
  world.node(2).killAgent();
  await world.runFor(10_000);
  t.same(shots, []);
  t.ok(lines.some((line) => line.includes('is cancelled, because another node is unreachable')));
  t.equal(world.state.fenceDevices?.['node3/2']?.machine, 'machine3', 'it proves as much as before');
  t.equal(world.state.nodes[3]?.power, undefined);
});
