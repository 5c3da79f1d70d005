import t from 'tap';
import { livesOutside } from '../../../src/core/node/heartbeat-disk/exchange.js';
import type { WorldOptions } from '../../../src/sim/world/options.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterAtHome, isAtHome, lostIn, untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';

const seeds = [1, 2, 3];
const cutAll = (world: World): void => world.partition(world.nodes.map(({ nodeId }) => [nodeId]));

t.test('an isolated node hands its resources over, and is not reset', async (t) => {
  for (const nodes of [3, 5]) {
    for (const seed of seeds) {
      const world = await clusterAtHome(seed, nodes);
      world.partition([world.nodes.slice(0, -1).map(({ nodeId }) => nodeId), [nodes]]);
      const seconds = (await untilElsewhere(world, nodes)) ?? Number.POSITIVE_INFINITY;
      t.ok(seconds <= 30, `seed ${seed}, ${nodes} nodes: elsewhere after ${seconds} s`);
      await world.runFor(120_000);
      t.strictSame(lostIn(world), [], `seed ${seed}, ${nodes} nodes`);
      world.heal();
      await world.runFor(60_000);
      t.equal(world.node(nodes).agent?.node.cluster?.replica.view?.members.length, nodes, 'it is back');
      t.same(world.violations, []);
    }
  }
});

t.test('a short fault does not stop the resources of the isolated node', async (t) => {
  for (const seed of seeds) {
    const world = await clusterAtHome(seed);
    world.partition([[1, 2], [3]]);
    await world.runFor(15_000);
    world.heal();
    await world.runFor(60_000);
    t.ok(world.nodes.every(isAtHome), `seed ${seed}`);
  }
});

t.test('a node that learns of no other view keeps running until its lease ends', async (t) => {
  const world = await clusterAtHome(1);
  let fewest = 3;
  cutAll(world);
  world.setHeartbeatDisk([1, 2, 3], { hangs: true });
  for (let second = 0; second < 25; second++) {
    await world.runFor(1_000);
    fewest = Math.min(fewest, world.nodes.filter(isAtHome).length);
  }
  world.setHeartbeatDisk([1, 2, 3], null);
  await world.runFor(60_000);
  t.equal(fewest, 3);
  t.strictSame(lostIn(world), []);
});

t.test('with isolated=keep, an isolated node keeps running', async (t) => {
  for (const seed of seeds) {
    const world = await clusterAtHome(seed);
    await Promise.all([
      world.request('node1', { type: 'options-set', changes: { isolated: 'keep' } }),
      world.runFor(5_000),
    ]);
    world.partition([[1, 2], [3]]);
    await world.runFor(60_000);
    world.node(3).killAgent(300);
    await world.runFor(120_000);
    t.ok(world.nodes.every(isAtHome), `seed ${seed}: its resource keeps running`);
    world.heal();
    await world.runFor(60_000);
    t.ok(world.nodes.every(isAtHome), `seed ${seed}: also after the return`);
    t.strictSame(lostIn(world), [], `seed ${seed}`);
    t.same(world.violations, []);
  }
});

t.test('with isolated=keep, an isolated node restarts a resource that crashes', async (t) => {
  const world = await clusterAtHome(1);
  await Promise.all([
    world.request('node1', { type: 'options-set', changes: { isolated: 'keep' } }),
    world.runFor(5_000),
  ]);
  world.networkOff(3);
  await world.runFor(120_000);
  world.node(3).setRunning('vm:3', false);
  await world.runFor(30_000);
  t.ok(world.nodes.every(isAtHome));
  t.same(world.violations, []);
});

t.test(
  "a node's report that it has released its resources counts only for the view that it was outside of",
  async (t) => {
    const world = await clusterAtHome(1);
    world.partition([[1, 2], [3]]);
    await world.runFor(60_000);
    // Its slot keeps saying that it runs nothing.
    world.setHeartbeatDisk([3], { fails: true });
    world.heal();
    await world.runFor(60_000);
    const move = { type: 'resource-move', sid: 'vm:3', kind: 'relocate', nodeId: 3 } as const;
    await Promise.all([world.request('node1', move), world.runFor(30_000)]);
    t.ok(isAtHome(world.node(3)), 'it runs its resource again');
    world.partition([[1, 2], [3]]);
    await world.runFor(30_000);
    t.strictSame(
      world.where('vm:3').map(({ name }) => name),
      ['node3'],
    );
    await world.runFor(120_000);
    t.same(world.violations, []);
  },
);

t.test('a node that has handed over starts nothing after a view that ends before its first commit', async (t) => {
  for (const seed of seeds) {
    // With the lowest id it leads the new view, and has the log of the others before it knows what they have committed.
    const world = await clusterAtHome(seed);
    world.networkOff(1);
    await world.runFor(60_000);
    t.notOk(isAtHome(world.node(1)), `seed ${seed}: it has handed over`);
    world.networkOn(1);
    await world.runUntil(() => world.node(1).agent?.node.cluster?.replica.view != null, world.nowMs + 30_000);
    world.networkOff(1);
    await world.runFor(120_000);
    t.equal(world.where('vm:1').length, 1);
    t.same(world.violations, []);
    world.networkOn(1);
    await world.runFor(30_000);
    const move = { type: 'resource-move', sid: 'vm:1', kind: 'relocate', nodeId: 1 } as const;
    await Promise.all([world.request('node1', move), world.runFor(30_000)]);
    t.ok(isAtHome(world.node(1)), 'once it has caught up, it runs resources again');
  }
});

t.test('nothing is started elsewhere before the isolated node has stopped all of it', async (t) => {
  const world = await clusterAtHome(1);
  world.setBehaviour('vm:3', { stopMs: [8_000, 8_000] });
  world.partition([[1, 2], [3]]);
  const seconds = (await untilElsewhere(world, 3)) ?? Number.POSITIVE_INFINITY;
  t.ok(seconds > 28 && seconds < 40, `elsewhere after ${seconds} s`);
  t.strictSame(lostIn(world), []);
  t.same(world.violations, []);
});

t.test('a node that has left the ring stops nothing, because it returns in time', async (t) => {
  // The second time, more than a third of the lease has passed, and the node has time to return.
  for (const [seed, healS] of seeds.flatMap((each) => [[each, 5] as const, [each, 20] as const])) {
    const world = await clusterAtHome(seed);
    const started = world.state.services['vm:3']?.uid;
    world.setLinks([[1, 3]], false);
    const hasLeft = (): boolean => world.nodes.some(({ agent }) => agent?.node.cluster?.aside.state === 'aside');
    t.ok(await world.runUntil(hasLeft, world.nowMs + 60_000), `seed ${seed}: a node has stepped aside`);
    let fewest = 3;
    for (let second = 0; second < 80; second++) {
      if (second === healS) world.heal();
      await world.runFor(1_000);
      fewest = Math.min(fewest, world.nodes.filter(isAtHome).length);
    }
    t.equal(fewest, 3, `seed ${seed}: all resources have run all the time`);
    t.equal(world.state.services['vm:3']?.uid, started, `seed ${seed}`);
  }
});

const partialFaults: Readonly<Record<string, (world: World) => void>> = {
  'whose link to the leader stays broken': (world) => world.setLinks([[1, 3]], false),
  'whose link to another member stays broken': (world) => world.setLinks([[2, 3]], false),
  'that loses 20 % of its packets': (world) => lose(world, 0.2),
  'that loses 60 % of its packets': (world) => lose(world, 0.6),
  'whose corosync hangs': (world) => world.node(3).corosync.stop(),
};

function lose(world: World, rate: number): void {
  world.network.setLoss(3, rate);
  world.network.changed();
}

for (const [name, fault] of Object.entries(partialFaults)) {
  t.test(`a node ${name} hands its resources over, and is not reset`, async (t) => {
    for (const times of [{}, { fenceBoundMs: 15_000, tokenMs: 1_000, consensusMs: 1_200 }]) {
      const world = await clusterAtHome(1, 3, times);
      fault(world);
      t.not(await untilElsewhere(world, 3), null);
      await world.runFor(60_000);
      t.strictSame(lostIn(world), []);
      t.same(world.violations, []);
    }
  });
}

t.test('a node that has handed over while its corosync hung starts nothing in its old view', async (t) => {
  const world = await clusterAtHome(1);
  world.node(3).corosync.stop();
  t.not(await untilElsewhere(world, 3), null);
  // It hears no more of the later view.
  world.setHeartbeatDisk([3], { fails: true });
  await world.runFor(15_000);
  world.node(3).corosync.advance();
  await world.runFor(40_000);
  t.equal(world.node(3).agent?.node.cluster?.isolation.phase, 'none', 'it is back');
  t.strictSame([lostIn(world), world.where('vm:3').length, world.violations], [[], 1, []]);
});

t.test('a node that has left the ring is not reset, however late its link recovers', async (t) => {
  for (let healS = 22; healS <= 38; healS += 4) {
    const world = await clusterAtHome(1);
    world.setLinks([[1, 3]], false);
    await world.runUntil(() => world.node(3).agent?.node.cluster?.aside.state === 'aside', world.nowMs + 60_000);
    await world.runFor(healS * 1_000);
    world.heal();
    await world.runFor(50_000);
    t.strictSame([lostIn(world), world.where('vm:3').length, world.violations], [[], 1, []], `after ${healS} s`);
  }
});

t.test("a node's report that it runs nothing does not rest on old probes", async (t) => {
  for (const seed of seeds) {
    const world = await clusterAtHome(seed);
    const stopped = { ...add('vm:9', { requested: 'stopped' }), nodeId: 3 };
    await Promise.all([world.request('node1', stopped), world.runFor(10_000)]);
    // An operator starts it by hand, just before the node is isolated.
    world.node(3).setRunning('vm:9', true);
    world.partition([[1, 2], [3]]);
    await world.runFor(100_000);
    const run = { type: 'resource-set', sid: 'vm:9', changes: { requested: 'started' }, unset: [] } as const;
    await Promise.all([world.request('node1', run), world.runFor(100_000)]);
    t.same(world.violations, [], `seed ${seed}`);
  }
});

t.test('a node retracts its report when a resource that it has stopped runs again', async (t) => {
  const world = await clusterAtHome(1);
  await Promise.all([world.request('node1', { ...add('ct:9'), nodeId: 3 }), world.runFor(15_000)]);
  world.partition([[1, 2], [3]]);
  await world.runFor(11_000);
  // The leader receives the report later.
  world.setHeartbeatDisk([1], { hangs: true });
  const phase = (): string | undefined => world.node(3).agent?.node.cluster?.isolation.phase;
  t.ok(await world.runUntil(() => phase() === 'withdrawn', world.nowMs + 20_000));
  await world.runFor(2_000);
  world.node(3).setRunning('ct:9', true);
  await world.runFor(15_000);
  t.notOk(world.node(3).running.has('ct:9'), 'it was stopped again');
  world.setHeartbeatDisk([1], null);
  await world.runFor(30_000);
  t.same(world.violations, []);
});

t.test('probes of stopped resources do not arm the watchdog of a node that has released its resources', async (t) => {
  for (let seed = 1; seed <= 20; seed++) {
    let notices = 0;
    const log: WorldOptions['log'] = ({ text }) => {
      if (text.startsWith('this node has released its resources')) notices++;
    };
    const world = await clusterAtHome(seed, 3, { resources: () => ({ monitorMs: [2, 15] }), log });
    for (let i = 10; i < 22; i++) {
      world.request('node1', { ...add(`vm:${i}`, { requested: 'stopped' }), nodeId: 1 }).catch(() => undefined);
    }
    await world.runFor(83_000 + seed * 2_000);
    world.partition([[1, 2], [3]]);
    await world.runFor(100_000);
    t.strictSame(lostIn(world), [], `seed ${seed}`);
    t.equal(notices, 1, `seed ${seed}: it says once that nothing runs there`);
  }
});

t.test('a node whose corosync has died hands its resources over', async (t) => {
  const world = await clusterAtHome(1);
  world.node(3).corosync.kill('killed');
  await world.runFor(120_000);
  t.strictSame(lostIn(world), []);
  t.equal(world.where('vm:3').length, 1);
});

t.test('a resource that is added before the report arrives does not invalidate it', async (t) => {
  const world = await clusterAtHome(1);
  world.partition([[1, 2], [3]]);
  await world.runFor(13_000);
  await Promise.all([world.request('node1', add('vm:50')), world.runFor(1_000)]);
  t.ok(((await untilElsewhere(world, 3)) ?? Number.POSITIVE_INFINITY) < 20);
  await world.runFor(100_000);
  world.heal();
  await world.runFor(30_000);
  t.strictSame(lostIn(world), []);
});

/** Node 3 is isolated, and is kept. */
async function kept(seed: number): Promise<World> {
  const world = await clusterAtHome(seed);
  const keep = { type: 'options-set', changes: { isolated: 'keep' } } as const;
  await Promise.all([world.request('node1', keep), world.runFor(5_000)]);
  world.partition([[1, 2], [3]]);
  await world.runFor(60_000);
  if (!isAtHome(world.node(3))) throw new Error('node3 was not kept');
  return world;
}

t.test('a kept node keeps running when the disk is away for 12 s, or slow', async (t) => {
  for (const seed of seeds) {
    const world = await kept(seed);
    world.setHeartbeatDisk([3], { hangs: true });
    await world.runFor(12_000);
    world.setHeartbeatDisk([3], null);
    await world.runFor(60_000);
    world.setHeartbeatDisk([1, 2, 3], { writeMs: 3_000 });
    await world.runFor(300_000);
    t.ok(isAtHome(world.node(3)), `seed ${seed}`);
  }
});

t.test('a kept node keeps running when the agents of the others are restarted', async (t) => {
  const world = await kept(1);
  world.node(1).endAgent(300);
  await world.runFor(60_000);
  world.node(2).endAgent(300);
  await world.runFor(100_000);
  t.ok(isAtHome(world.node(3)));
});

t.test('an isolated node is known to be alive, and a dead one is not', async (t) => {
  for (const isDead of [false, true]) {
    const world = await clusterAtHome(1);
    const lives = (): boolean => {
      const { agent, clock } = world.node(1);
      const cluster = agent?.node.cluster ?? null;
      return cluster !== null && livesOutside(cluster, 3, clock.bootMs());
    };
    if (isDead) world.node(3).powerOff();
    else world.partition([[1, 2], [3]]);
    for (let second = 0; second < 60; second++) {
      await world.runFor(1_000);
      if (isDead) t.notOk(lives(), `dead, after ${second} s`);
      else if (second >= 8) t.ok(lives(), `cut off, after ${second} s`);
    }
  }
});
