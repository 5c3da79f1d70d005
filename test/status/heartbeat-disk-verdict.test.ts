import t from 'tap';
import { textsOf } from '../../src/core/problem.js';
import type { World } from '../../src/sim/world/world.js';
import { heartbeatDiskWarnings } from '../../src/status/heartbeat-disk/report.js';
import { heartbeatDiskStatus } from '../../src/status/heartbeat-disk/verdict.js';
import { newWorld } from '../fixtures/sim/simulated-cluster.js';

// The simulated disk never reports a fault to its agent, so every fault here is detected by listening.

async function cluster(nodes = 3): Promise<World> {
  const world = newWorld({ seed: 1, nodes, options: { fenceBoundMs: 60_000, hasPulseDisk: true } });
  await world.run(30_000);
  return world;
}

function statusOn(world: World, nodeId: number) {
  const part = world.node(nodeId).agent?.node.cluster;
  return part ? heartbeatDiskStatus(part) : null;
}

const statesOn = (world: World, nodeId: number) =>
  statusOn(world, nodeId)
    ?.nodes.map(({ state }) => state)
    .join(' ');
const statesOnAll = (world: World) => [...new Set(world.nodes.map(({ nodeId }) => statesOn(world, nodeId)))];

t.test('all nodes are ok with and without a network', async (t) => {
  const world = await cluster();
  await world.runFor(20_000);
  t.equal(statesOn(world, 1), 'ok ok ok');
  world.partition([[1], [2], [3]]);
  const seen = new Set<string | undefined>();
  for (let second = 0; second < 90; second++) {
    await world.runFor(1_000);
    seen.add(statesOn(world, 1));
  }
  t.strictSame([...seen], ['ok ok ok']);
  t.equal(statusOn(world, 1)?.isReachedByMajority, true);
  world.setHeartbeatDisk([3], { fails: true });
  await world.runFor(15_000);
  t.equal(statesOn(world, 1), 'ok ok unknown', 'a node that is heard on neither path');
});

const warningsOn = (world: World, nodeId: number) =>
  (['failed', 'missing', 'slow'] as const).flatMap((fault) => heartbeatDiskWarnings(statusOn(world, nodeId), fault));

t.test('a node whose writes reach no other node has failed, on every node', async (t) => {
  const world = await cluster();
  t.strictSame(statesOnAll(world), ['ok ok ok']);
  world.setHeartbeatDisk([3], { fails: true });
  await world.runFor(25_000);
  t.strictSame(statesOnAll(world), ['ok ok failed']);
  t.match(textsOf(warningsOn(world, 3)), [
    /^node3 cannot reach .*: \/shared accepts writes, but node3 exchanges no heartbeats through it with node1 and node2: check/,
  ]);
  world.setHeartbeatDisk([3], null);
  await world.runFor(5_000);
  t.strictSame(statesOnAll(world), ['ok ok ok']);
});

t.test('a node that hears all others has failed if none hears it', async (t) => {
  const world = await cluster();
  world.setHeartbeatDisk([1], { tornRate: 1 });
  await world.runFor(25_000);
  t.strictSame(statesOnAll(world), ['failed ok ok']);
});

t.test('a node that is off is unknown, and neither its loss nor its boot raises a warning', async (t) => {
  const world = await cluster();
  const warnings = new Set<string>();
  const watch = async (seconds: number): Promise<void> => {
    for (let i = 0; i < 4 * seconds; i++) {
      await world.runFor(250);
      for (const { nodeId } of world.nodes) for (const { text } of warningsOn(world, nodeId)) warnings.add(text);
    }
  };
  world.node(3).powerOff();
  await watch(30);
  t.equal(statesOn(world, 1), 'ok ok unknown');
  t.strictSame(
    statusOn(world, 1)?.nodes.map((node) => node.isUnreachable),
    [undefined, undefined, true],
  );
  world.node(3).powerOn();
  await watch(60);
  t.strictSame(statesOnAll(world), ['ok ok ok']);
  t.strictSame([...warnings], []);
});

t.test('the only node of a cluster needs no confirmation', async (t) => {
  t.equal(statesOn(await cluster(1), 1), 'ok');
});
