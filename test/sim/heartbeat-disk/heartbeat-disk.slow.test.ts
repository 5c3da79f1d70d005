import t from 'tap';
import type { World } from '../../../src/sim/world/world.js';
import { clusterAtHome, isAtHome, lostIn, untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';

const seeds = [1, 2, 3];
const cutAll = (world: World): void => world.partition(world.nodes.map(({ nodeId }) => [nodeId]));

t.test('ten minutes without any network, with restarted agents, cost no healthy node anything', async (t) => {
  for (const seed of seeds) {
    const world = await clusterAtHome(seed);
    cutAll(world);
    await world.runFor(60_000);
    for (const nodeId of [1, 2]) world.node(nodeId).killAgent(300);
    await world.runFor(180_000);
    world.node(2).killAgent(300);
    world.node(3).endAgent(300);
    await world.runFor(360_000);
    t.strictSame(lostIn(world), [], `seed ${seed}`);
    t.ok(world.nodes.every(isAtHome), `seed ${seed}: all resources keep running`);
    world.heal();
    await world.runFor(30_000);
    t.ok(
      world.nodes.every((node) => isAtHome(node) && node.agent?.node.cluster?.replica.view?.members.length === 3),
      `seed ${seed}: afterwards everything keeps running`,
    );
    t.same(world.violations, []);
  }
});

t.test(
  'the resources of a node that dies during a total network outage fail over when the network is back',
  async (t) => {
    for (const seed of seeds) {
      const world = await clusterAtHome(seed);
      cutAll(world);
      await world.runFor(60_000);
      world.node(3).powerOff();
      await world.runFor(200_000);
      t.strictSame(lostIn(world), [], `seed ${seed}`);
      world.heal();
      const seconds = (await untilElsewhere(world, 3)) ?? Number.POSITIVE_INFINITY;
      t.ok(seconds < 15, `seed ${seed}: taken over ${seconds} s after the return`);
      t.same(world.violations, []);
    }
  },
);

t.test('a disk that fails, hangs or is slow does no harm while the network works', async (t) => {
  for (const fault of [{ fails: true }, { hangs: true }, { writeMs: 25_000 }, { tornRate: 0.5 }]) {
    for (const nodeIds of [[3], [1, 2, 3]]) {
      const world = await clusterAtHome(1);
      world.setHeartbeatDisk(nodeIds, fault);
      await world.runFor(60_000);
      world.node(3).killAgent(300);
      await world.runFor(120_000);
      const name = `${JSON.stringify(fault)} on ${nodeIds.join(' ')}`;
      t.strictSame(lostIn(world), [], name);
      t.ok(world.nodes.every(isAtHome), name);
    }
  }
});

t.test('without network, only the node whose disk fails is reset', async (t) => {
  for (const seed of seeds) {
    const world = await clusterAtHome(seed);
    cutAll(world);
    await world.runFor(30_000);
    world.setHeartbeatDisk([3], { fails: true });
    await world.runFor(200_000);
    t.strictSame(lostIn(world), [3], `seed ${seed}`);
  }
});

t.test('a slow disk is good enough, if a write takes up to 6 s', async (t) => {
  for (const seed of seeds) {
    const world = await clusterAtHome(seed);
    world.setHeartbeatDisk([1, 2, 3], { writeMs: 6_000 });
    cutAll(world);
    await world.runFor(300_000);
    t.strictSame(lostIn(world), [], `seed ${seed}`);
  }
});

t.test('a resource that dies during a total network outage is restarted on its node', async (t) => {
  for (const seed of seeds) {
    const world = await clusterAtHome(seed);
    cutAll(world);
    await world.runFor(60_000);
    world.node(2).setRunning('vm:2', false);
    await world.runFor(30_000);
    t.ok(world.nodes.every(isAtHome), `seed ${seed}`);
    world.heal();
    await world.runFor(30_000);
    t.ok(world.nodes.every(isAtHome), `seed ${seed}: also afterwards`);
    t.same(world.violations, []);
  }
});
