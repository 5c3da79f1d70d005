/** A node that has handed over its resources joins a view that knows nothing of that. It must not start them again. */

import t from 'tap';
import type { World } from '../../../src/sim/world/world.js';
import { clusterAtHome, until } from '../../fixtures/corosync/cluster-at-home.js';

const clusterOf = (world: World, nodeId: number) => world.node(nodeId).agent?.node.cluster;
const replicaOf = (world: World, nodeId: number) => clusterOf(world, nodeId)?.replica;

t.test('a view that no quorum has stored ends no isolation, since the release may still be committed', async (t) => {
  for (let seed = 1; seed <= 8; seed++) {
    const world = await clusterAtHome(seed);
    world.networkOff(3);
    await until(world, 'node1 proposes the release', () => {
      const { leadership, log } = replicaOf(world, 1) ?? {};
      const isProposing = (leadership?.nextIndex ?? 0) > (log?.record.commitIndex ?? 0) + 1;
      return isProposing && clusterOf(world, 1)?.isolation.withdrawn.size === 1;
    });
    world.networkOff(1);
    world.networkOn(3);
    await until(world, 'node3 joins node2', () => replicaOf(world, 3)?.view != null);
    world.node(2).killAgent(500);
    world.networkOff(3);
    world.networkOn(1);
    await world.runFor(40_000);
    t.strictSame(world.violations, [], `seed ${seed}`);
  }
});

t.test('a view that a stalled corosync has held back ends no isolation from a later one', async (t) => {
  const world = await clusterAtHome(1);
  world.networkOff(3);
  await until(world, 'node3 leaves its view', () => replicaOf(world, 3)?.view === null);
  await world.runFor(500);
  world.setNetworkOptions({ skewMs: [1, 3] });
  world.networkOn(3);
  await until(world, 'node1 starts a view of all', () => {
    const leadership = replicaOf(world, 1)?.leadership;
    return leadership?.phase === 'starting' && leadership.members.length === 3;
  });
  await until(world, 'corosync orders it', () => world.node(1).corosync.outgoing.length === 0);
  t.equal(replicaOf(world, 3)?.view, null);
  world.node(3).corosync.stop();
  await world.runFor(2_500);
  world.networkOff(3);
  await until(world, 'vm:3 fails over', () => world.where('vm:3').some(({ nodeId }) => nodeId !== 3));
  world.node(3).corosync.advance();
  await world.runFor(20_000);
  t.strictSame(world.violations, []);
});

t.test('members catch up although every commit message is lost', async (t) => {
  const world = await clusterAtHome(1);
  for (const { agent } of world.nodes.slice(1)) {
    const dispatch = agent?.dispatch.bind(agent);
    if (agent)
      agent.dispatch = (event) => (event.type === 'message' && event.message.type === 'commit') || dispatch?.(event);
  }
  world.node(3).powerOff();
  await until(world, 'vm:3 fails over', () => world.where('vm:3').length === 1);
  world.node(2).setRunning('vm:2', false);
  await world.runFor(20_000);
  t.equal(world.where('vm:2')[0]?.nodeId, 2);
});
