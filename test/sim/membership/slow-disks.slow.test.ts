/** A disk that takes seconds for each write. */

import t from 'tap';
import { oldestVersion, protocolVersion } from '../../../src/core/versions.js';
import { add } from '../../fixtures/core/add-resource.js';
import { until } from '../../fixtures/corosync/cluster-at-home.js';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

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

for (const [slowId, delayMs] of [
  [2, 3_200],
  [2, 20_000],
  [1, 6_000],
] as const) {
  t.test(
    `node${slowId} keeps its lease through a view change while a write takes ${delayMs} ms, and is named`,
    async (t) => {
      const { world } = await clusterWithService({ seed: 1, nodes: 3 }, slowId);
      world.node(slowId).disk.delayMs = delayMs;
      world.node(3).endAgent(500);
      await world.runFor(60_000);
      const { epoch, warnings } = statusOf(world.node(3));
      t.match(
        warnings.filter(({ about }) => about === 'store'),
        [{ text: `node${slowId} has a slow disk` }],
      );
      await world.runFor(60_000);
      t.equal(statusOf(world.node(3)).epoch, epoch, 'the view lasts');
      world.node(slowId).disk.delayMs = 0;
      await world.runFor(60_000);
      t.strictSame(
        statusOf(world.node(3)).warnings.filter(({ about }) => about === 'store'),
        [],
      );
      t.strictSame([world.resets, world.violations], [[], []]);
    },
  );
}

t.test('restarted agents grant each other leases while their disks allow no view', async (t) => {
  const { world } = await clusterWithService({ seed: 1, nodes: 3 }, 1);
  for (const node of world.nodes) {
    node.disk.delayMs = 30_000;
    node.endAgent(500);
  }
  await world.runFor(60_000);
  t.strictSame([world.leader(), world.resets, world.violations], [null, [], []]);
});

t.test('freeze-limit expires although another agent keeps causing view changes', async (t) => {
  const { world } = await clusterWithService({ seed: 1, nodes: 5 }, 2);
  await Promise.all([world.request(1, { type: 'options-set', changes: { freezeLimitS: 60 } }), world.runFor(1_000)]);
  world.node(2).shutDown('reboot', 1_000_000);
  await world.runFor(20_000);
  t.equal(world.state.services['vm:1']?.state, 'freeze');
  for (let i = 0; i < 8; i++) {
    world.node(5).endAgent(500);
    await world.runFor(10_000);
  }
  t.equal(world.where('vm:1').length, 1);
});

t.test('a restarted agent gets a lease while its slow disk delays the view that it wants to lead', async (t) => {
  const { world } = await clusterWithService({ seed: 1, nodes: 3, nodeOptions: { fenceBoundMs: 15_000 } }, 1);
  world.node(1).disk.delayMs = 9_000;
  world.node(1).endAgent(1_000);
  await world.runFor(30_000);
  t.strictSame([world.resets, world.violations], [[], []]);
});

t.test('during an upgrade, a restarted agent with a slow disk still grants its partner a lease', async (t) => {
  const { world } = await clusterWithService({ seed: 1, nodes: 2, nodeOptions: { protocol: oldestVersion } }, 2);
  world.node(1).protocol = protocolVersion;
  world.node(1).disk.delayMs = 6_000;
  world.node(1).endAgent(500);
  await world.runFor(90_000);
  t.strictSame([world.resets, world.violations], [[], []]);
});

t.test('during an upgrade, both agents may restart while one disk is slow', async (t) => {
  const { world } = await clusterWithService({ seed: 1, nodes: 2, nodeOptions: { protocol: oldestVersion } }, 2);
  await Promise.all([world.request(1, add('vm:2')), world.runFor(10_000)]);
  world.node(1).disk.delayMs = 6_000;
  for (const node of world.nodes) {
    node.protocol = protocolVersion;
    node.endAgent(500);
  }
  await world.runFor(90_000);
  t.strictSame([world.resets, world.violations], [[], []]);
});
