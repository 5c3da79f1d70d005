/** A node that is a VM is powered off for good before its resources start elsewhere, and is never resumed. */

import t from 'tap';
import { protocolVersion } from '../../../src/core/versions.js';
import { recordWithDevices } from '../../../src/sim/fuzz/fence-device-faults.js';
import type { WorldOptions } from '../../../src/sim/world/options.js';
import { reportsOf } from '../../../src/sim/world/reports.js';
import type { World } from '../../../src/sim/world/world.js';
import { untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';
import { shutdown, start } from '../../fixtures/sim/cluster-shutdown.js';
import { ask, beginTest, deviceOf, withDevices } from '../../fixtures/sim/cluster-with-devices.js';

async function vms(areHypervisors = true, more: Partial<WorldOptions> = {}, size = 3) {
  const nodes = Array.from({ length: size }, (_, i) => ({ nodeId: i + 1, name: `node${i + 1}`, isVm: true }));
  const cluster = await withDevices(1, size, { nodes, initial: recordWithDevices(areHypervisors), ...more });
  await ask(cluster.world, { type: 'cluster-version', version: protocolVersion });
  await cluster.world.runFor(10_000);
  return cluster;
}

const proofsOf = ({ declarations }: World) => declarations.map(({ proof }) => proof);

function statusOn(world: World, nodeId: number) {
  const node = world.node(nodeId);
  if (node.agent === null) throw new Error('there is no agent');
  return reportsOf(node, node.agent).status();
}

t.test('a paused or saved node is powered off first, and boots afresh', async (t) => {
  for (const [lostId, isSaved] of [
    [3, false],
    [3, true],
    [1, true],
  ] as const) {
    const { world, shots } = await vms();
    const { bootId } = world.node(lostId);
    world.node(lostId).pause(isSaved);
    await world.runFor(12_000);
    t.strictSame([shots, proofsOf(world)], [[`node${lostId}`], ['device']]);
    await world.runFor(120_000);
    t.not(world.node(lostId).bootId, bootId);
    t.match(world.state.nodes[lostId], { state: 'online', power: undefined, isSuspended: undefined });
    t.strictSame(world.violations, []);
  }
});

t.test('while the hypervisor refuses, the failover waits and says why', async (t) => {
  const { world } = await vms();
  world.bmcs.behave('node3', { refuses: true });
  world.node(3).pause();
  await world.runFor(400_000);
  t.strictSame(proofsOf(world), []);
  const { nodes, warnings } = statusOn(world, 2);
  t.match(nodes[2], { isSuspended: true, takeoverInMs: null });
  t.match(warnings.find(({ code }) => code === 'node-suspended')?.text, /^node3 was paused or saved/);
  t.match(warnings.map(({ text }) => text).join('\n'), /node3\/2, because it refuses, because the VM is locked/);
  world.bmcs.behave('node3', null);
  await world.runFor(20_000);
  t.strictSame(proofsOf(world), ['device'], 'the power-off follows soon after the lock has gone');
});

t.test('the wait outlasts the leader, the hypervisor and a resume without a network', async (t) => {
  const { world } = await vms();
  world.bmcs.behave('node3', { refuses: true });
  world.node(3).pause(true);
  await world.runFor(15_000);
  world.bmcs.behave('node3', { silent: true });
  world.node(1).killAgent(500);
  await world.runFor(200_000);
  world.networkOff(3);
  world.node(3).resume();
  await world.runFor(20_000);
  t.strictSame(proofsOf(world), []);
  t.ok(world.node(3).running.size > 0, 'it still has its lease');
  world.node(3).powerOff();
  const { bootId } = world.node(3);
  t.equal(await ask(world, { type: 'node-fenced', nodeId: 3, bootId, proof: 'operator' }), 'done');
  t.not(await untilElsewhere(world, 3), null);
  t.strictSame(world.violations, []);
});

t.test('a single reading before the view counts, as when a host saves its guests and shuts down', async (t) => {
  const { world } = await vms(true, { tokenMs: 3_650, consensusMs: 4_380 });
  world.node(3).pause(true);
  await world.runFor(4_000);
  world.bmcs.behave('node3', { silent: true });
  await world.runFor(120_000);
  t.strictSame([proofsOf(world), world.state.nodes[3]?.isSuspended], [[], true]);
  const repaired = {
    id: 'node3/2',
    nodeId: 3,
    level: 2,
    agent: 'libvirt',
    parameters: { ip: 'node3', private_key: 'new' },
  };
  t.equal(
    await ask(world, { type: 'fence-device-set', device: repaired, mode: 'set' }),
    'done',
    'its key can be changed',
  );
});

t.test('a node that is suspended during a cluster shutdown is powered off at the start', async (t) => {
  const { world, shots } = await vms();
  for (const sid of world.node(3).running) world.setBehaviour(sid, { stopMs: [60_000, 60_000] });
  await ask(world, shutdown());
  world.node(3).pause();
  await world.runFor(100_000);
  t.strictSame(shots, []);
  await ask(world, start);
  await world.runFor(100_000);
  t.strictSame([shots, world.violations], [['node3'], []]);
});

t.test('a node that is resumed in time keeps its resources', async (t) => {
  const { world, shots } = await vms();
  const before = [...world.node(3).running];
  world.bmcs.behave('node3', { refuses: true });
  world.node(3).pause();
  await world.runFor(100_000);
  world.node(3).resume();
  await world.runFor(150_000);
  t.strictSame([shots, proofsOf(world), world.resets, [...world.node(3).running]], [[], [], [], before]);
  t.match(world.state.nodes[3], { state: 'online', isSuspended: undefined, power: undefined });
});

t.test(
  'a pause that no leader has seen does not count towards the takeover time, even after a failed reading',
  async (t) => {
    const { world } = await vms();
    world.bmcs.behave('node3', { refuses: true });
    world.node(3).pause();
    world.networkOff(3);
    // With the heartbeats of the two others cut too, nothing is decided. Their silence towards node3 still grows.
    world.networkOff(2);
    await world.runFor(30_000);
    world.node(3).resume();
    world.networkOn(2);
    await world.runFor(10_000);
    world.bmcs.behave('node3', { silent: true });
    await world.runFor(2_500);
    world.bmcs.behave('node3', { silent: false });
    await world.runUntil(() => world.declarations.length > 0, world.nowMs + 120_000);
    t.strictSame(proofsOf(world), ['takeover']);
    t.strictSame(
      world.resets.map(({ node }) => node),
      ['node3'],
      'it was reset before',
    );
  },
);

t.test('with the hypervisor unreachable, the watchdog failover takes as long as without a device', async (t) => {
  const { world } = await vms();
  world.bmcs.behave('node3', { silent: true });
  const lostMs = world.nowMs;
  world.networkOff(3);
  await world.runFor(63_000);
  t.strictSame(proofsOf(world), ['takeover']);
  t.ok((world.declarations[0]?.atMs ?? 0) - lostMs > 59_000);
});

t.test('a new view or leader needs only one failed reading of its own', async (t) => {
  for (const [restartedId, afterMs] of [
    [1, 25_000],
    [1, 40_000],
    [1, 55_000],
    [2, 50_000],
  ] as const) {
    const { world } = await vms(true, {}, 5);
    world.bmcs.behave('node3', { silent: true });
    const lostMs = world.nowMs;
    world.networkOff(3);
    await world.runFor(afterMs);
    world.node(restartedId).killAgent(500);
    await world.runUntil(() => world.declarations.length > 0, lostMs + Math.max(63_000, afterMs + 17_000));
    await world.runFor(1_000);
    t.strictSame(proofsOf(world), ['takeover'], `node${restartedId} after ${afterMs} ms`);
    t.equal(world.state.nodes[3]?.hasFailedReading, undefined);
  }
});

t.test('a new leader asks the hypervisor that its predecessor could not reach', async (t) => {
  const { world } = await vms(true, {}, 5);
  world.bmcs.behave('node3', { silent: true });
  world.node(3).pause();
  await world.runFor(59_000);
  t.equal(world.state.nodes[3]?.hasFailedReading, true);
  // The next view begins after the takeover time.
  world.node(1).powerOff();
  // The new leader's first reading is still in flight then.
  await world.runFor(8_000);
  t.notOk(proofsOf(world).includes('takeover'), 'it waits for that reading');
  world.node(2).killAgent(100);
  world.bmcs.behave('node3', { silent: false, refuses: true });
  await world.runFor(200_000);
  t.match(world.state.nodes[3], { isSuspended: true });
  t.notOk(proofsOf(world).includes('takeover'));
});

t.test('a virtual BMC powers on only a VM that it has powered off', async (t) => {
  const saved = await vms(false);
  saved.world.node(3).pause(true);
  await saved.world.runFor(300_000);
  t.equal(saved.world.node(3).isSaved, true, 'it is not resumed');
  t.ok(
    saved.lines.some((line) => /node3 will not be powered on, because it is a VM that may have been saved/.test(line)),
  );

  const late = await vms(false);
  // The reading of a silent node is missed, so the power-off finds it off.
  late.world.bmcs.behave('node3', { silent: true });
  late.world.node(3).pause(true);
  await late.world.runFor(3_000);
  late.world.bmcs.behave('node3', null);
  await late.world.runFor(300_000);
  t.strictSame([proofsOf(late.world), late.world.node(3).isSaved], [['device'], true]);

  const { world } = await vms(false);
  world.node(3).pause();
  await world.runFor(120_000);
  t.match(world.state.nodes[3], { state: 'online', bootId: world.node(3).bootId });
  t.equal(world.node(3).boots, 2);
});

t.test('a VM that is not back after its one power-on is left to the operator', async (t) => {
  const { world, lines } = await vms(false);
  world.networkOff(3);
  await world.runFor(20_000);
  world.node(3).pause(true);
  await world.runFor(100_000);
  t.equal(world.node(3).isSaved, true);
  t.match(lines.join('\n'), /node3 will not be powered on, because .* power it on manually/);
});

t.test('a virtual BMC that powers off too late in a validation powers the VM on again', async (t) => {
  const { world } = await vms(false);
  world.bmcs.behave('node3', { lagMs: 90_000 });
  await beginTest(world, 3, 2);
  await world.runFor(3_000);
  world.bmcs.behave('node3', null);
  await world.runFor(300_000);
  t.match(world.node(3), { up: true, boots: 2 });
});

t.test('a hypervisor is validated like any device', async (t) => {
  const { world, shots } = await vms();
  await ask(world, { type: 'fence-device-judged', ids: ['node3/2'], machine: null, problem: '' });
  t.equal(await beginTest(world, 3, 2), 'done');
  await world.runFor(120_000);
  t.strictSame([shots, deviceOf(world, 'node3/2')?.machine], [['node3'], 'machine3']);
});

t.test('a node survives the stall that the status names, and not a much longer one', async (t) => {
  for (const [extraMs, isShot] of [
    [0, false],
    [4_000, true],
  ] as const) {
    const { world, shots } = await vms();
    const { survivedStallMs = 0 } = statusOn(world, 3);
    t.equal(survivedStallMs, 3_000);
    world.node(3).pause();
    await world.runFor(survivedStallMs + extraMs);
    world.node(3).resume();
    await world.runFor(30_000);
    t.equal(shots.length + world.resets.length > 0, isShot);
  }
});
