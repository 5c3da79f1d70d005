/**
 * A node is isolated, and something else goes wrong before it has handed over. With a heartbeat disk, it is never
 * reset.
 */

import t from 'tap';
import { stallOf } from '../../../src/core/node/progress.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterAtHome, isAtHome, lostIn, until, untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

async function keepingCluster(): Promise<World> {
  const world = await clusterAtHome(1);
  await Promise.all([
    world.request('node1', { type: 'options-set', changes: { isolated: 'keep' } }),
    world.runFor(1_000),
  ]);
  return world;
}

const secondFaults: Readonly<Record<string, (world: World) => void>> = {
  'lose their network': (world) => world.networkOff(2),
  'cannot store their view': (world) => Object.assign(world.node(1).disk, { full: true }),
};
for (const [name, strike] of Object.entries(secondFaults))
  t.test(`the others ${name}, so the node keeps its resources`, async (t) => {
    const world = await clusterAtHome(1);
    world.networkOff(3);
    await until(world, 'node1 leaves it out', () => {
      return world.node(1).agent?.node.cluster?.replica.leadership?.members.length === 2;
    });
    await until(world, 'corosync orders that', () => world.node(1).corosync.outgoing.length === 0);
    strike(world);
    await world.runFor(120_000);
    t.strictSame(lostIn(world), []);
    t.ok(world.nodes.every(isAtHome));
    t.strictSame(world.violations, []);
  });

t.test('a leader that has lost its partner and waits for the quorum device sees no progress', async (t) => {
  const world = await clusterAtHome(1, 2, { deviceVotes: 1, deviceTimeoutMs: 10_000, deviceSyncTimeoutMs: 30_000 });
  world.node(2).powerOff();
  await world.runFor(45_000);
  const node = world.node(1).agent?.node;
  t.equal(node?.cluster && stallOf(node, node.cluster)?.cause, 'no-commit');
  await world.runFor(90_000);
  t.equal(node?.cluster && stallOf(node, node.cluster), null);
});

t.test('a node that is isolated again just as it rejoins stops its resources before its lease ends', async (t) => {
  // The lease has to end before the announcement of the others' view is too old to count.
  const world = await clusterAtHome(1, 3, { fenceBoundMs: 20_000 });
  const cluster = () => world.node(3).agent?.node.cluster;
  world.networkOff(3);
  await until(world, 'node3 hears of the view without it', () => cluster()?.isolation.others != null);
  world.networkOn(3);
  await until(world, 'node3 enters the next view', () => cluster()?.replica.view != null);
  t.strictSame([cluster()?.isolation.phase, cluster()?.replica.view?.isEstablished], ['none', false]);
  world.networkOff(3);
  // Otherwise the members of that view would renew its lease over the disk.
  world.setHeartbeatDisk([3], { fails: true });
  await world.runFor(60_000);
  t.strictSame([world.resets, world.violations], [[], []]);
  t.notOk(isAtHome(world.node(3)));
  t.equal(world.where('vm:3').length, 1);
});

t.test('a resource whose start has failed is stopped for the hand-over', async (t) => {
  const world = await clusterAtHome(1);
  const halfStarted = { kind: 'fail', half: true } as const;
  world.setBehaviour('vm:3', {
    fault: ({ operation, nodeId }) => (operation === 'start' && nodeId === 3 ? halfStarted : null),
  });
  await Promise.all([
    world.request('node1', { type: 'resource-set', sid: 'vm:3', changes: { maxRestart: 0 }, unset: [] }),
    world.runFor(1_000),
  ]);
  world.node(3).setRunning('vm:3', false);
  await until(world, 'it is being started again', () => {
    return [...(world.node(3).agent?.node.cluster?.lrm.operations.values() ?? [])].some(
      (each) => each.operation === 'start',
    );
  });
  world.networkOff(3);
  await world.runFor(120_000);
  t.strictSame(lostIn(world), []);
  t.equal(world.where('vm:3').length, 1);
  t.notOk(isAtHome(world.node(3)));
});

t.test('the target of a migration hands over once the leader says that nothing arrives', async (t) => {
  const world = await clusterAtHome(1);
  world.setBehaviour('vm:1', { migrateMs: [15_000, 15_000] });
  world.request('node1', { type: 'resource-move', sid: 'vm:1', kind: 'migrate', nodeId: 3 }).catch(() => undefined);
  await world.runFor(2_000);
  world.networkOff(3);
  await world.runFor(120_000);
  t.strictSame(lostIn(world), []);
  t.notOk(isAtHome(world.node(3)));
  t.strictSame(world.violations, []);
});

t.test('a node that has handed over does not claim to restart its resources', async (t) => {
  const world = await clusterAtHome(1);
  world.networkOff(3);
  await world.runFor(60_000);
  const { detail } = statusOf(world.node(3)).services.find(({ sid }) => sid === 'vm:3') ?? {};
  t.equal(detail, 'stopped, because this node is isolated');
});

t.test('an old hand-over in the slot of its target does not cancel a migration', async (t) => {
  const world = await clusterAtHome(1, 5);
  world.setBehaviour('vm:3', { stopMs: [6_000, 6_000] });
  world.networkOff(3);
  const slotOf3 = () => world.node(2).agent?.node.cluster?.disk.slots.get(3);
  await until(world, 'node3 hands over', () => slotOf3()?.pulse.isHandingOver === true);
  world.setHeartbeatDisk([3], { fails: true });
  world.networkOn(3);
  await world.runFor(200_000);
  world.setBehaviour('vm:2', { migrateMs: [60_000, 60_000] });
  world.request('node1', { type: 'resource-move', sid: 'vm:2', kind: 'migrate', nodeId: 3 }).catch(() => undefined);
  await world.runFor(8_000);
  world.node(3).endAgent(2_000);
  await world.runFor(60_000);
  t.ok(world.node(3).running.has('vm:2'));
});

/** Isolates node3 during a long migration to it. */
async function isolateTarget(world: World): Promise<void> {
  world.setBehaviour('vm:2', { migrateMs: [120_000, 120_000] });
  world.request('node1', { type: 'resource-move', sid: 'vm:2', kind: 'migrate', nodeId: 3 }).catch(() => undefined);
  await world.runFor(2_000);
  world.networkOff(3);
}

for (const fenceBoundMs of [14_000, 60_000]) {
  const times = { fenceBoundMs, tokenMs: 1_000, consensusMs: 1_200 };

  t.test(`a migration that would outlast its isolated target's lease is cancelled (${fenceBoundMs} ms)`, async (t) => {
    // With a short lease, the phases of the pulses matter.
    for (const seed of fenceBoundMs === 14_000 ? [1, 2, 3, 4] : [1]) {
      const world = await clusterAtHome(seed, 3, times);
      await isolateTarget(world);
      await world.runFor(fenceBoundMs);
      t.strictSame([world.resets, world.violations], [[], []]);
      t.ok(isAtHome(world.node(2)));
      t.equal(world.where('vm:3').length, 1);
    }
  });

  t.test(`a kept target keeps its lease until its source is proved dead (${fenceBoundMs} ms)`, async (t) => {
    const world = await clusterAtHome(1, 5, times);
    world.request('node1', { type: 'options-set', changes: { isolated: 'keep' } }).catch(() => undefined);
    await isolateTarget(world);
    await world.runFor(4_000);
    world.node(2).powerOff();
    await world.runFor(150_000);
    t.strictSame([world.resets, world.violations], [[], []]);
    t.equal(world.where('vm:2').length, 1);
  });
}

for (const isolated of ['stop', 'keep'])
  t.test(`with isolated=${isolated}, the target of a migration hands over once its source is dead`, async (t) => {
    const world = await (isolated === 'keep' ? keepingCluster() : clusterAtHome(1));
    world.setBehaviour('vm:2', { migrateMs: [15_000, 15_000] });
    world.request('node1', { type: 'resource-move', sid: 'vm:2', kind: 'migrate', nodeId: 3 }).catch(() => undefined);
    await world.runFor(2_000);
    world.networkOff(3);
    world.node(2).powerOff();
    world.node(2).powerOn();
    await world.runFor(120_000);
    t.strictSame([world.resets, world.violations], [[], []]);
    t.equal(world.where('vm:2').length, 1);
  });

t.test('with isolated=keep, a node is not kept if its new agent may not start what is down', async (t) => {
  const world = await keepingCluster();
  world.networkOff(3);
  await world.runFor(30_000);
  world.node(3).killAgent(500);
  world.node(3).setRunning('vm:3', false);
  await world.runFor(90_000);
  t.equal(world.where('vm:3').length, 1);
  t.strictSame(world.violations, []);
});

t.test('with isolated=keep, a node is not kept once its new agent has stopped the resources', async (t) => {
  const world = await keepingCluster();
  world.networkOff(3);
  await world.runFor(30_000);
  world.node(3).killAgent(500);
  await world.runFor(10_000);
  world.pulseDisk?.behave(3, { writeMs: 12_000 });
  await until(world, 'a slow disk makes it stop', () => !isAtHome(world.node(3)));
  world.pulseDisk?.behave(3, null);
  await world.runFor(90_000);
  t.equal(world.where('vm:3').length, 1);
});

t.test('with isolated=keep, a node hands over when it gives up restarting a resource', async (t) => {
  const world = await keepingCluster();
  world.networkOff(3);
  await world.runFor(30_000);
  world.setBehaviour('vm:3', {
    fault: ({ operation, nodeId }) => (operation === 'start' && nodeId === 3 ? { kind: 'fail' } : null),
  });
  world.node(3).setRunning('vm:3', false);
  await world.runFor(90_000);
  t.equal(world.where('vm:3').length, 1);
  t.strictSame(lostIn(world), []);
});

t.test('with isolated=keep, a node that never hears of a new resource hands over', async (t) => {
  const world = await keepingCluster();
  world.request('node1', { ...add('vm:9'), nodeId: 3 }).catch(() => undefined);
  await until(world, 'vm:9 is assigned', () => world.state.services['vm:9']?.state === 'started');
  world.networkOff(3);
  await world.runFor(90_000);
  t.equal(world.where('vm:9').length, 1);
  t.equal(world.where('vm:3').length, 1);
  t.strictSame(lostIn(world), []);
  t.strictSame(world.violations, []);
});

t.test('a restarted agent keeps no node before it has caught up in a view', async (t) => {
  const world = await keepingCluster();
  const isGranted = (nodeId: number) => world.node(2).agent?.node.cluster?.grants.lastGrantMs.has(nodeId);
  world.networkOff(3);
  await world.runFor(30_000);
  t.ok(isGranted(3));
  world.networkOff(2);
  world.node(2).killAgent(300);
  await world.runFor(10_000);
  t.strictSame([isGranted(1), isGranted(3)], [true, false], 'its predecessor may have reported the silence of node3');
});

t.test('an idle node that never hears of its new resource hands over', async (t) => {
  const world = await clusterAtHome(1);
  const set = (requested: 'started' | 'stopped') =>
    world.request('node1', { type: 'resource-set', sid: 'vm:3', changes: { requested }, unset: [] });
  await Promise.all([set('stopped'), world.runFor(30_000)]);
  set('started').catch(() => undefined);
  const isAssigning = (): boolean =>
    world.node(1).disk.record?.entries.at(-1)?.command.type === 'service-state' &&
    world.state.services['vm:3']?.state === 'request_start' &&
    world.node(1).agent?.node.log.record.entries.some(({ index }) => index > world.node(1).commitIndex) === true;
  await until(world, 'vm:3 is being assigned', isAssigning);
  world.networkOff(3);
  t.ok(((await untilElsewhere(world, 3)) ?? Number.POSITIVE_INFINITY) < 25, 'without the takeover time');
  t.match(world.trueLog.find(({ command }) => command.type === 'node-released')?.command, { nodeId: 3 });
  t.strictSame(world.violations, []);
});

t.test('an agent that was restarted during a network outage hands over', async (t) => {
  const world = await clusterAtHome(1);
  await restartWhileIsolated(world);
  await world.runFor(180_000);
  t.strictSame(lostIn(world), []);
  t.notOk(isAtHome(world.node(3)));
  t.equal(world.where('vm:3').length, 1);
  world.node(3).shutDown('poweroff');
  await world.runFor(60_000);
  t.strictSame(lostIn(world), [3], 'a shutdown does not hang: the agent ends with the watchdog armed');
  t.strictSame(world.violations, []);
});

t.test('a restarted agent self-fences if its store lacks a resource that runs there', async (t) => {
  const world = await clusterAtHome(1);
  world.node(3).disk.full = true;
  await Promise.all([world.request('node1', { ...add('vm:9'), nodeId: 3 }), world.runFor(10_000)]);
  t.ok(world.node(3).running.has('vm:9'));
  await restartWhileIsolated(world);
  await until(world, 'it has stopped what it knows', () => !isAtHome(world.node(3)));
  await world.runFor(5_000);
  t.match(JSON.stringify(statusOf(world.node(3)).warnings), /It is stopping its resources/);
  await world.runFor(180_000);
  t.strictSame(lostIn(world), [3]);
  t.equal(world.where('vm:9').length, 1);
  t.strictSame(world.violations, []);
});

/** The agent of node3 restarts while the switch is off. Then the other nodes get their network back. */
async function restartWhileIsolated(world: World): Promise<void> {
  for (const nodeId of [1, 2, 3]) world.networkOff(nodeId);
  await world.runFor(20_000);
  world.node(3).killAgent(300);
  await world.runFor(20_000);
  for (const nodeId of [1, 2]) world.networkOn(nodeId);
}

t.test('a restarted agent that withdraws late in a short lease gets its grants in time', async (t) => {
  for (let seed = 1; seed <= 6; seed++) {
    const world = await clusterAtHome(seed, 3, { fenceBoundMs: 15_000, tokenMs: 1_000, consensusMs: 1_200 });
    world.setBehaviour('vm:3', { stopMs: [2_000, 2_000] });
    await restartWhileIsolated(world);
    await world.runFor(60_000);
    t.strictSame([lostIn(world), world.violations], [[], []], `seed ${seed}`);
    t.notOk(isAtHome(world.node(3)));
  }
});

t.test('a node that has handed over to a view that could not commit is not fenced by the next one', async (t) => {
  const options = { hasPulseDisk: true, fenceBoundMs: 20_000 };
  const { world, host, others } = await clusterWithService({ seed: 1, nodes: 3, options }, 3);
  await world.runFor(5_000);
  world.networkOff(host.name);
  await world.runUntil(() => host.agent?.node.cluster?.isolation.phase !== 'none', world.nowMs + 60_000);
  for (const node of others) {
    node.disk.hangsUntilMs = world.nowMs + 30_000;
    node.killAgent(300);
  }
  await world.runFor(50_000);
  t.match(world.state.nodes[3], { releasedBootId: host.bootId });
  t.strictSame(world.state.nodes[3]?.fencedBootIds, []);
  t.equal(world.where('vm:1').length, 1);
});
