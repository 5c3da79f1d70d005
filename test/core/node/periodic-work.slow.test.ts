/** A node of an idle cluster does little, and is late with nothing that matters. */

import t from 'tap';
import type { ClusterPart } from '../../../src/core/node/local-node.js';
import type { World } from '../../../src/sim/world/world.js';
import { clusterAtHome, isAtHome } from '../../fixtures/corosync/cluster-at-home.js';

async function idle(): Promise<World> {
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

t.test('an idle node is not busy, and the manager has a round only when one is due', async (t) => {
  const world = await idle();
  for (const nodeId of [1, 2])
    t.equal(
      new Set(await samples(world, nodeId, 60_000, ({ newsMs }) => newsMs)).size,
      1,
      `node ${nodeId} has no news`,
    );
  const roundsMs = [...new Set(await samples(world, 1, 60_000, ({ manager }) => manager.lastRound.atMs))];
  const gapsMs = roundsMs.slice(1).map((atMs, i) => atMs - (roundsMs[i] ?? 0));
  t.ok(gapsMs.length >= 10 && gapsMs.every((ms) => ms >= 5_000 && ms <= 6_100), `${gapsMs}`);
});

t.test('the checks of fence devices are at most a tick late', async (t) => {
  const world = await idle();
  world.giveBmcs(true);
  await world.runFor(60_000);
  const checkedMs = await samples(
    world,
    1,
    1_000_000,
    ({ deviceChecks }) => deviceChecks.done.get('node2/1')?.atMs ?? 0,
  );
  const [first = 0, ...later] = new Set(checkedMs);
  t.ok(later.length >= 3);
  for (const [i, atMs] of later.entries()) t.ok(atMs - (later[i - 1] ?? first) < 304_000, `check ${i + 1}`);
});

t.test('the watchdog gets every renewal of the lease', async (t) => {
  const spentMs = await samples(await idle(), 2, 30_000, ({ lease, watchdog }, nowMs) => {
    return nowMs + lease.leaseMs - watchdog.givenDeadlineMs;
  });
  t.ok(Math.max(...spentMs) <= 3_100, `${Math.max(...spentMs)} ms of the lease were spent`);
});

t.test('a resource that crashes is restarted after its next monitor', async (t) => {
  for (const afterMs of [0, 3_000, 6_000]) {
    const world = await idle();
    const node = world.node(2);
    await world.runFor(afterMs);
    node.setRunning('vm:2', false);
    const dueInMs = (node.agent?.node.cluster?.lrm.resources.get('vm:2')?.nextMonitorMs ?? 0) - node.clock.bootMs();
    const isReported = () => world.node(1).agent?.node.cluster?.peers.get(2)?.heartbeat?.lrm.down !== undefined;
    t.ok(await world.runUntil(isReported, world.nowMs + dueInMs + 1_500), 'the leader hears of it');
    t.ok(await world.runUntil(() => isAtHome(node), world.nowMs + 5_000), 'it runs again');
  }
});
