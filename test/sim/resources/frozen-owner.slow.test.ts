/**
 * A node freezes as it is given a resource, before it arms its watchdog, so it outlives its fencing. It wakes in its old view,
 * and only the lack of a lease keeps it from starting the resource a second time.
 */

import t from 'tap';
import type { WorldOptions } from '../../../src/sim/world/options.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterAtHome, until } from '../../fixtures/corosync/cluster-at-home.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';

/** The last node is the one that is frozen. */
async function withFrozenOwner(nodes: number, options: Partial<WorldOptions>): Promise<World> {
  const world = newWorld({ seed: 1, nodes, options: { fenceBoundMs: 60_000, ...options } });
  await world.run(30_000);
  world.request('node1', { ...add('vm:9'), nodeId: nodes }).catch(() => undefined);
  await world.runUntil(() => world.state.services['vm:9']?.state === 'started', world.nowMs + 5_000);
  world.node(nodes).stopAgent();
  await world.runFor(200);
  world.node(nodes).corosync.stop();
  return world;
}

t.test('a quorum device gives it no lease against a partner that cannot store the log', async (t) => {
  const world = await withFrozenOwner(2, { deviceVotes: 1 });
  await world.runFor(120_000);
  t.ok(world.node(1).running.has('vm:9'));
  world.node(1).disk.full = true;
  world.request('node1', { type: 'options-set', changes: {} }).catch(() => undefined);
  await world.runFor(3_000);
  world.node(2).continueAgent();
  world.node(2).corosync.advance();
  await world.runFor(15_000);
  t.strictSame(world.violations, []);
});

for (const partner of ['off', 'frozen', 'restarted'] as const)
  t.test(`its old view gets no lease by a quorum device while the partner is ${partner}`, async (t) => {
    const world = await withFrozenOwner(2, { deviceVotes: 1 });
    await world.runFor(120_000);
    t.ok(world.node(1).running.has('vm:9'));
    if (partner === 'off') world.node(1).powerOff();
    else if (partner === 'frozen') world.node(1).stopAgent();
    else {
      // It can form no view.
      world.node(1).disk.full = true;
      world.node(1).killAgent(500);
      await world.runFor(3_000);
    }
    world.node(2).continueAgent();
    world.node(2).corosync.advance();
    await world.runFor(20_000);
    t.strictSame(world.violations, []);
  });

for (const isolated of ['stop', 'keep'] as const)
  t.test(
    `an agent that has forgotten the declaration gives it no lease over the disk: isolated=${isolated}`,
    async (t) => {
      const world = await withFrozenOwner(3, { hasPulseDisk: true, tokenMs: 3_650, consensusMs: 4_380 });
      await world.runFor(20_000);
      world.request('node1', { type: 'options-set', changes: { isolated } }).catch(() => undefined);
      await world.runFor(30_000);
      world.node(2).disk.full = true;
      await world.runFor(20_000);
      world.node(2).killAgent(500);
      await world.runFor(2_000);
      world.node(3).continueAgent();
      await world.runFor(15_000);
      world.node(2).disk.full = false;
      await world.runFor(15_000);
      t.equal(world.where('vm:9').length, 1);
      t.strictSame(world.violations, []);
    },
  );

t.test('isolated=keep does not keep it once its resources wait for its fencing', async (t) => {
  const world = await withFrozenOwner(2, { deviceVotes: 1, hasPulseDisk: true });
  await world.runFor(30_000);
  world.request('node1', { type: 'options-set', changes: { isolated: 'keep' } }).catch(() => undefined);
  await until(world, 'vm:9 waits for the fencing', () => world.state.services['vm:9']?.state === 'fence');
  world.node(1).killAgent(500);
  world.networkOff(2);
  await world.runFor(2_000);
  // Its next agent has not stored that the assignment was committed.
  world.node(2).killAgent(500);
  world.node(2).corosync.advance();
  await world.runFor(120_000);
  t.ok(world.node(1).running.has('vm:9'));
  t.strictSame(world.violations, []);
});

t.test('a run before the last stop gives it no right to a restart, with a disk and a quorum device', async (t) => {
  const world = await clusterAtHome(1, 2, { deviceVotes: 1, tokenMs: 1_000, consensusMs: 1_200 });
  const request = (requested: 'started' | 'stopped'): void =>
    void world.request('node1', { type: 'resource-set', sid: 'vm:2', changes: { requested }, unset: [] });
  const owner = world.node(2);
  request('stopped');
  await world.runFor(35_000);
  request('started');
  await until(world, 'vm:2 is assigned', () => world.state.services['vm:2']?.state === 'started');
  owner.stopAgent();
  await world.runFor(200);
  owner.corosync.stop();
  world.networkOff(2);
  await world.runFor(100_000);
  t.ok(world.node(1).running.has('vm:2'));
  owner.corosync.advance();
  owner.continueAgent();
  await world.runFor(8_000);
  world.quorumDevice.setReach(1, false);
  await world.runFor(30_000);
  t.strictSame(world.violations, []);
});
