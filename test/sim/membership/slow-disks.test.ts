/** A disk that takes seconds for each write, but not long enough to count as failed. */

import t from 'tap';
import { until } from '../../fixtures/corosync/cluster-at-home.js';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';

const probe = { type: 'group-remove', name: 'probe' } as const;

for (const [name, nodes, slowIds] of [
  ['a single node', 1, [1]],
  ['the leader', 3, [1]],
  ['both followers', 3, [2, 3]],
  ['every node', 3, [1, 2, 3]],
] as const) {
  t.test(`a view is established although a write takes 4 s on ${name}`, async (t) => {
    const { world } = await clusterWithService({ seed: 1, nodes }, 1);
    for (const nodeId of slowIds) world.node(nodeId).disk.delayMs = 4_000;
    world.node(nodes).killAgent(300);
    await world.runFor(40_000);
    const before = world.node(1).agent?.node.log.record.commitIndex ?? Number.NaN;
    world.request(1, probe).catch(() => undefined);
    await world.runFor(20_000);
    t.ok((world.node(1).agent?.node.log.record.commitIndex ?? 0) > before, 'a change is committed');
    t.strictSame(world.violations, []);
  });
}

t.test('an agent that was restarted before its answer is asked again after 3 s', async (t) => {
  const { world } = await clusterWithService({ seed: 1, nodes: 2 }, 1);
  const replicaOf = (nodeId: number) => world.node(nodeId).agent?.node.cluster?.replica;
  const { corosync } = world.node(2);
  world.node(2).killAgent(300);
  await until(world, 'node2 has stored the epoch', () => replicaOf(2)?.answer != null);
  corosync.outgoing.length = 0;
  world.node(2).killAgent(0);
  await world.runFor(5_000);
  t.equal(replicaOf(2)?.view?.isEstablished, true);
});
