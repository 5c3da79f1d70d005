/** A node of an idle cluster does little, and is late with nothing that matters. */

import t from 'tap';
import type { ClusterPart } from '../../../src/core/node/local-node.js';
import type { World } from '../../../src/sim/world/world.js';
import { clusterAtHome, isAtHome } from '../../fixtures/corosync/cluster-at-home.js';

async function resting(): Promise<World> {
  const world = await clusterAtHome(1, 3, { hasPulseDisk: false, monitorsHealth: true });
  await world.runFor(40_000);
  return world;
}

/** Returns what a node has at each quarter of a second of this time. */
async function samples(
  world: World,
  nodeId: number,
  spanMs: number,
  read: (cluster: ClusterPart, nowMs: number) => number,
) {
  const all: number[] = [];
  for (let ms = 0; ms < spanMs; ms += 250) {
    await world.runFor(250);
    const { agent, clock } = world.node(nodeId);
    all.push(agent?.node.cluster ? read(agent.node.cluster, clock.bootMs()) : Number.NaN);
  }
  return all;
}

const fullTicksIn = async (world: World, nodeId: number, spanMs: number): Promise<number> =>
  new Set(await samples(world, nodeId, spanMs, ({ fullTickMs }) => fullTickMs)).size;

t.test('the leader and the others do all their work only with each load report', async (t) => {
  const world = await resting();
  for (const nodeId of [1, 2]) {
    const ticks = await fullTicksIn(world, nodeId, 60_000);
    t.ok(ticks >= 6 && ticks <= 8, `node ${nodeId}: ${ticks} in a minute`);
  }
});

t.test('the watchdog gets every renewal of the lease', async (t) => {
  const spentMs = await samples(await resting(), 2, 30_000, ({ lease, watchdog }, nowMs) => {
    return nowMs + lease.leaseMs - watchdog.givenDeadlineMs;
  });
  t.ok(Math.max(...spentMs) <= 3_100, `${Math.max(...spentMs)} ms of the lease were spent`);
});

t.test('a resource that crashes is restarted after its next monitor', async (t) => {
  for (const afterMs of [0, 3_000, 6_000]) {
    const world = await resting();
    const node = world.node(2);
    await world.runFor(afterMs);
    node.setRunning('vm:2', false);
    const dueInMs = (node.agent?.node.cluster?.lrm.resources.get('vm:2')?.nextMonitorMs ?? 0) - node.clock.bootMs();
    const isReported = () => world.node(1).agent?.node.cluster?.peers.get(2)?.heartbeat?.lrm.down !== undefined;
    t.ok(await world.runUntil(isReported, world.nowMs + dueInMs + 1_500), 'the leader hears of it');
    t.ok(await world.runUntil(() => isAtHome(node), world.nowMs + 5_000), 'it runs again');
  }
});

t.test('the leader does not rest while a VM lacks its storage', async (t) => {
  const world = await resting();
  for (const { nodeId } of world.nodes) world.supplies.setStorage(nodeId, '/srv/a', 'fails');
  await world.runFor(120_000);
  t.ok((await fullTicksIn(world, 1, 30_000)) >= 29);
});
