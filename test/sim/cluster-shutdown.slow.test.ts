/** The shutdown and start of the whole cluster (§9), one schedule for each thing that can go wrong. */

import t from 'tap';
import type { World } from '../../src/sim/world/world.js';
import {
  application,
  inChain,
  phaseOf,
  places,
  shutdown,
  start,
  stopsInOrder,
  within,
} from '../fixtures/sim/cluster-shutdown.js';
import { ask } from '../fixtures/sim/cluster-with-devices.js';
import { detailOf, request, warningsOf } from '../fixtures/sim/workloads.js';

const ups = shutdown({ powersOff: true, autoStart: true });
const nowhere = '- - - -';
const areOff = (world: World): boolean => world.nodes.every(({ up }) => !up);
const harm = (world: World): unknown[] => [...world.resets, ...world.violations];
const slowStop = (seconds: number) => ({ stopMs: [seconds * 1_000, seconds * 1_000] as const });

t.test('resources stop in order, the nodes power off, and everything returns to its node by itself', async (t) => {
  const { world, events, poweredOff, home } = await application();
  await request(world, { type: 'options-set', changes: { scheduler: 'static', rebalanceOnStart: true } }, ups);
  t.match(warningsOf(world), /the cluster is shutting down .* and then the nodes power off/);
  t.ok(await within(world, 30, () => areOff(world)));
  t.equal(inChain(events.splice(0)), stopsInOrder);
  for (const node of world.nodes) {
    node.powerOn();
    await world.runFor(180_000);
    if (node.nodeId !== 2) continue;
    t.equal(places(world), nowhere, 'all wait for node3, or for vm:db on it');
    t.match(warningsOf(world), /waits up to 4\d\d s for node3/);
    t.match(detailOf(world, 'vm:db'), /node3 is not back yet/);
  }
  t.equal(inChain(events), '+vm:db@3 +vm:app@2 +vm:web@1');
  t.same([places(world), phaseOf(world)], [home, 'running']);
  t.same([...harm(world), ...poweredOff], []);
});

t.test('without --auto-start, power cuts in any order start nothing, and count as no crashes', async (t) => {
  const { world, events, poweredOff, home } = await application();
  await request(world, shutdown());
  t.ok(await within(world, 15, () => phaseOf(world) === 'stopped'));
  t.notOk(world.nodes.some(({ isWatchdogArmed }) => isWatchdogArmed));
  t.match(await ask(world, { type: 'disarm', mode: 'freeze' }), /cannot be disarmed/);
  for (const nodeId of [2, 1, 3]) {
    world.node(nodeId).powerOff();
    await world.runFor(100_000);
  }
  for (const node of world.nodes) node.powerOn();
  await world.runFor(100_000);
  t.same([places(world), detailOf(world, 'vm:db')], [nowhere, 'waiting: the cluster was shut down']);
  t.notOk(Object.values(world.state.nodes).some(({ crashes }) => crashes !== undefined));
  await request(world, start);
  t.ok(await within(world, 30, () => phaseOf(world) === 'running'));
  t.equal(places(world), home);
  t.equal(inChain(events), `${stopsInOrder} +vm:db@3 +vm:app@2 +vm:web@1`);
  t.same([...harm(world), ...poweredOff], []);
});

t.test('a node that never returns holds up its resources only for the wait', async (t) => {
  const { world } = await application();
  await request(world, shutdown({ powersOff: true, autoStart: true, nodeWaitS: 120 }));
  await within(world, 30, () => areOff(world));
  for (const nodeId of [1, 2]) world.node(nodeId).powerOn();
  await world.runFor(110_000);
  t.equal(places(world), nowhere);
  await world.runFor(60_000);
  t.match(places(world), /^[12] 2 1 [12]$/);
  t.same([phaseOf(world), harm(world)], ['running', []]);
});

t.test('the leader is lost during the shutdown: nothing fails over, and it is not powered on', async (t) => {
  const { world, events, poweredOff, home } = await application();
  world.setBehaviour('vm:web', slowStop(20));
  await request(world, ups);
  world.node(1).powerOff();
  t.ok(await within(world, 90, () => areOff(world)));
  t.equal(inChain(events), stopsInOrder);
  for (const nodeId of [2, 3]) world.node(nodeId).powerOn();
  await world.runFor(400_000);
  t.same([places(world), world.node(1).up], ['3 2 - 3', false], 'vm:web waits for its node');
  world.node(1).powerOn();
  t.ok(await within(world, 60, () => places(world) === home));
  t.same([...harm(world), ...poweredOff], []);
});

t.test('a node that was fenced just before is not powered on again after it has powered off', async (t) => {
  const { world } = await application();
  world.networkOff(3);
  await within(world, 30, () => !world.node(3).up);
  world.node(1).killAgent(500);
  await within(world, 60, () => world.node(3).up);
  world.networkOn(3);
  await within(world, 20, () => world.state.nodes[3]?.state === 'online');
  t.ok(world.state.nodes[3]?.power, 'its power cycle is not over');
  await request(world, shutdown());
  await within(world, 30, () => phaseOf(world) === 'stopped');
  world.node(3).powerOff();
  t.notOk(await within(world, 200, () => world.node(3).up));
});

t.test('the switch loses power halfway: each node stops its own resources, and none is reset', async (t) => {
  for (const settings of [shutdown(), ups]) {
    const { world } = await application();
    world.setBehaviour('vm:db', slowStop(100));
    await request(world, settings);
    world.partition([[1], [2], [3]]);
    await world.runFor(120_000);
    t.same([places(world), areOff(world), harm(world)], [nowhere, settings === ups, []]);
  }
});

t.test('with a deadline, a VM that hangs leaves time for those that stop after it', async (t) => {
  const { world, events } = await application();
  world.setBehaviour('vm:web', slowStop(1_000));
  world.setBehaviour('vm:db', slowStop(30));
  await request(world, shutdown({ deadlineS: 90 }));
  t.ok(await within(world, 40, () => events.includes('-vm:db')));
  t.notOk(await within(world, 29, () => events.includes('.vm:db')), 'the database is not forced off');
  t.ok(await within(world, 10, () => phaseOf(world) === 'stopped'));
  t.equal(inChain(events), stopsInOrder);
});

t.test('a stop that never ends does not keep the other resources running beyond the deadline', async (t) => {
  const { world } = await application();
  world.setBehaviour('vm:web', { fault: ({ operation }) => (operation === 'stop' ? { kind: 'hang' } : null) });
  await request(world, shutdown({ deadlineS: 60 }));
  t.ok(await within(world, 40, () => places(world) === '- - 1 -'), 'they have the rest of the time');
  t.ok(await within(world, 50, () => phaseOf(world) === 'stopped'));
  t.same(world.resets, []);
});

t.test('a stop fails: the rest is stopped, and its node keeps its watchdog but does not reset itself', async (t) => {
  const { world } = await application();
  world.setBehaviour('vm:app', { fault: ({ operation }) => (operation === 'stop' ? { kind: 'fail' } : null) });
  await request(world, shutdown());
  t.ok(await within(world, 60, () => phaseOf(world) === 'stopped'));
  await world.runFor(300_000);
  t.same([places(world), harm(world)], ['- 2 - -', []]);
  t.same(
    world.nodes.map(({ isWatchdogArmed }) => isWatchdogArmed),
    [false, true, false],
  );
});

t.test('mains returns halfway: what was stopped starts again, and the rest keeps running', async (t) => {
  const { world, events, home } = await application();
  world.setBehaviour('vm:app', slowStop(20));
  await request(world, ups);
  await within(world, 30, () => events.includes('-vm:app'));
  await request(world, start);
  await world.runFor(120_000);
  t.same([places(world), phaseOf(world), harm(world)], [home, 'running', []]);
  t.equal(inChain(events), '-vm:web .vm:web -vm:app .vm:app +vm:app@2 +vm:web@1');
});

t.test(
  'the battery dies halfway: the nodes stay on after their next boot, and resources wait for theirs',
  async (t) => {
    const { world, poweredOff, home } = await application();
    world.setBehaviour('vm:web', slowStop(20));
    await request(world, shutdown({ powersOff: true, autoStart: true, deadlineS: 30 }));
    for (const node of world.nodes) node.powerOff();
    for (const node of world.nodes) {
      node.powerOn();
      await world.runFor(400_000);
    }
    t.same([places(world), phaseOf(world)], [home, 'running']);
    t.same([...harm(world), ...poweredOff], []);
  },
);

t.test('nodes that their UPS clients power off meanwhile keep the order, and a migration is cancelled', async (t) => {
  const { world, events } = await application();
  world.setBehaviour('vm:other', { migrateMs: [500_000, 500_000] });
  await request(world, { type: 'resource-move', sid: 'vm:other', kind: 'migrate', nodeId: 1 });
  await within(world, 10, () => events.includes('>vm:other'));
  await request(world, shutdown());
  for (const node of world.nodes) node.shutDown('poweroff');
  t.ok(await within(world, 40, () => areOff(world)));
  t.same([inChain(events), world.state.services['vm:other']?.nodeId, harm(world)], [stopsInOrder, 3, []]);
});

t.test('a witness stays on, and one node that reboots on battery does not start the cluster', async (t) => {
  const nodes = [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, isWitness: nodeId === 3 }));
  const { world, home } = await application(1, { nodes }, [2, 1, 2, 1]);
  await request(world, shutdown({ autoStart: true }));
  await within(world, 30, () => phaseOf(world) === 'stopped');
  world.node(1).shutDown('reboot');
  await world.runFor(100_000);
  t.equal(phaseOf(world), 'stopped');
  await request(world, ups);
  await world.runFor(100_000);
  t.same(
    world.nodes.map(({ up }) => up),
    [false, false, true],
  );
  for (const node of world.nodes) node.powerOn();
  t.ok(await within(world, 60, () => places(world) === home));
  t.same(harm(world), []);
});

t.test('a disarmed cluster refuses the shutdown', async (t) => {
  const { world } = await application();
  await request(world, { type: 'disarm', mode: 'freeze' });
  t.match(await ask(world, ups), /disarmed cluster cannot be shut down/);
});

t.test('a node that is removed and soon added again is no longer in maintenance', async (t) => {
  const { world } = await application();
  await request(world, { type: 'node-maintenance', nodeId: 3, enabled: true });
  await world.runFor(30_000);
  world.node(3).shutDown('poweroff');
  await world.runFor(20_000);
  world.configure({ nodes: world.nodeList([1, 2]) });
  await world.runFor(10_000);
  world.configure({ nodes: world.nodeList([1, 2, 3]) });
  world.node(3).powerOn();
  await world.runFor(200_000);
  t.match(world.state.nodes[3], { state: 'online', maintenance: false });
});
