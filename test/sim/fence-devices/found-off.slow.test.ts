/** A node that has lost power is fenced by reading its BMC, as soon as corosync has dropped it. */

import t from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
import { protocolVersion } from '../../../src/core/versions.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';
import { ask, withDevices } from '../../fixtures/sim/cluster-with-devices.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

/** As `cluster create` sets them. */
const [tokenMs, consensusMs] = [1_625, 1_950];

async function upgraded(seed: number, fenceSilenceS = 20) {
  const cluster = await withDevices(seed, 3, { tokenMs, consensusMs });
  await ask(cluster.world, { type: 'cluster-version', version: protocolVersion });
  await ask(cluster.world, { type: 'options-set', changes: { fenceSilenceS } });
  await cluster.world.runFor(10_000 + cluster.world.random.int(0, 999));
  return cluster;
}

function proofsOn(world: World, nodeId: number): string[] {
  const commands: Command[] = world.node(nodeId).agent?.node.log.record.entries.map(({ command }) => command) ?? [];
  return commands.flatMap((command) => (command.type === 'node-fenced' ? command.proof : []));
}

function readingsOf(world: World, nodeId: number): number[] {
  return world.nodes.filter(({ agent }) => agent?.node.cluster?.power.readings.has(nodeId)).map((each) => each.nodeId);
}

t.test('the failover does not wait for fence-silence, and the node is powered on again', async (t) => {
  for (const [lostId, readerId] of [
    [3, 1],
    [1, 2],
  ] as const) {
    const { world } = await upgraded(lostId);
    world.node(lostId).powerOff();
    await world.runFor(tokenMs + consensusMs + 1_500);
    t.strictSame(proofsOn(world, 2), ['found-off']);
    t.not(await untilElsewhere(world, lostId), null);
    t.strictSame(readingsOf(world, lostId), [readerId], 'only the next leader has read the BMC');
    await world.runFor(120_000);
    t.match(world.state.nodes[lostId], { state: 'online', power: undefined });
  }
});

t.test('an isolated node gets its whole fence-silence', async (t) => {
  const { world, shots } = await upgraded(1);
  world.networkOff(3);
  await world.runFor(18_000);
  t.strictSame(readingsOf(world, 3), [1]);
  t.strictSame([shots, proofsOn(world, 1)], [[], []]);
  await untilElsewhere(world, 3);
  t.strictSame([shots, proofsOn(world, 1)], [['node3'], ['device']]);
});

t.test('one reading of off proves nothing', async (t) => {
  const { world } = await upgraded(1);
  world.bmcs.behave('node3', { lies: true });
  world.networkOff(3);
  const offReadings = () => world.node(1).agent?.node.cluster?.power.readings.get(3)?.offReadings;
  await world.runUntil(() => offReadings() === 1, world.nowMs + 5_000);
  world.bmcs.behave('node3', null);
  await world.runFor(10_000);
  t.equal(offReadings(), 1);
  t.strictSame(proofsOn(world, 1), []);
});

t.test('readings do not count once the node has been heard, and their device is distrusted', async (t) => {
  const { world } = await withDevices(1, 3, { tokenMs: 5_000, consensusMs: 6_000 });
  await ask(world, { type: 'cluster-version', version: protocolVersion });
  await ask(world, { type: 'options-set', changes: { fenceSilenceS: 30 } });
  world.bmcs.behave('node3', { lies: true });
  world.networkOff(3);
  await world.runFor(4_500);
  t.equal(world.node(1).agent?.node.cluster?.power.readings.get(3)?.offReadings, 2);
  world.networkOn(3);
  await world.runFor(35_000);
  t.equal(world.state.fenceDevices?.['node3/2']?.machine, null);
  world.networkOff(3);
  await world.runFor(20_000);
  t.match(world.state.nodes[3], { state: 'unknown' });
  t.strictSame(proofsOn(world, 1), []);
});

t.test('a device that has misread its node is not asked', async (t) => {
  const { world } = await upgraded(1);
  world.bmcs.behave('node3', { lies: true });
  const misreadings = () => world.node(1).agent?.node.cluster?.deviceChecks.done.get('node3/2')?.misreadings;
  await world.runUntil(() => misreadings() === 1, world.nowMs + 400_000);
  world.networkOff(3);
  await world.runFor(15_000);
  t.strictSame([readingsOf(world, 3), proofsOn(world, 1)], [[], []]);
});

for (const [how, lose, isOff] of [
  ['powered off', (world: World) => world.node(3).powerOff(), true],
  ['only isolated', (world: World) => world.networkOff(3), false],
] as const) {
  t.test(`a VM vanishes while a node in maintenance is ${how}`, async (t) => {
    const { world, shots } = await upgraded(1);
    await ask(world, { ...add('vm:9'), nodeId: 1 });
    await ask(world, { type: 'node-maintenance', nodeId: 3, enabled: true });
    await world.runFor(60_000);
    lose(world);
    await world.runFor(120_000);
    world.resources.traces.set(`${world.node(1).bootId}/vm:9`, 'vanished');
    world.node(1).setRunning('vm:9', false);
    await world.runFor(120_000);
    t.equal(world.where('vm:9').length, isOff ? 1 : 0);
    t.equal(world.node(3).up, !isOff, 'it is left as it is');
    t.strictSame([shots, world.violations], [[], []]);
    if (isOff) return;
    const shown = statusOf(world.node(1)).services.find(({ sid }) => sid === 'vm:9');
    t.match(shown?.detail, /if node3 is powered off, run 'holdfast confirm-off node3'/);
    world.node(3).powerOff();
    await world.runFor(45_000);
    t.equal(world.where('vm:9').length, 1, 'a later reading finds it off');
  });
}
