import t from 'tap';
import type { DiskPulse } from '../../../src/core/links/heartbeat-disk.js';
import { onDiskPulse } from '../../../src/core/node/heartbeat-disk/exchange.js';
import type { SimNodeOptions } from '../../../src/sim/world/options.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';

/** An agent that is in a view, and a pulse of node2 that was written by another agent of the same boot. */
async function scene(nodeOptions: Partial<SimNodeOptions> = {}) {
  const world = newWorld({ seed: 1, nodes: 3, options: { hasPulseDisk: true }, nodeOptions });
  await world.run(10_000);
  const node = world.node(1).agent?.node;
  const cluster = node?.cluster;
  if (!node || !cluster) throw new Error('node1 has no agent');
  // As at the first read.
  cluster.disk.slots.clear();
  const epoch = cluster.replica.view?.epoch ?? 0;
  const pulse: DiskPulse = {
    incarnation: 'an agent of long ago',
    bootId: world.node(2).bootId,
    number: 7,
    seq: 1_000_000,
    electorate: '',
    echoes: [],
    leads: null,
    withdrawn: { epoch, commitIndex: 1_000 },
  };
  return { node, cluster, pulse, nowMs: world.node(1).clock.bootMs() };
}

t.test('a slot counts for nothing before it has changed', async (t) => {
  const { node, cluster, pulse, nowMs } = await scene();
  const grantedMs = cluster.grants.lastGrantMs.get(2);
  onDiskPulse(node, cluster, 2, pulse, nowMs, []);
  onDiskPulse(node, cluster, 2, pulse, nowMs, []);
  t.equal(cluster.isolation.withdrawn.size, 0);
  t.equal(cluster.grants.lastGrantMs.get(2), grantedMs);
  onDiskPulse(node, cluster, 2, { ...pulse, number: 8 }, nowMs, []);
  t.equal(cluster.isolation.withdrawn.size, 1);
  t.equal(cluster.grants.lastGrantMs.get(2), nowMs);
});

t.test('nor does a slot of the next disk, after the cluster option has changed', async (t) => {
  const { node, cluster, pulse, nowMs } = await scene({ followsDiskOption: true });
  const { committed } = node.log;
  for (const [number, heartbeatDisk] of ['/a', '/b', '', ''].entries()) {
    committed.options = { ...committed.options, heartbeatDisk };
    onDiskPulse(node, cluster, 2, { ...pulse, number: 7 + number }, nowMs, []);
    t.equal(cluster.isolation.withdrawn.size, 0, `on '${heartbeatDisk}'`);
  }
});

t.test('a late write by a former agent does not hide the current one', async (t) => {
  const { node, cluster, pulse, nowMs } = await scene();
  const present = (number: number): void =>
    onDiskPulse(
      node,
      cluster,
      2,
      { ...pulse, incarnation: 'the next one', number, seq: number, withdrawn: null },
      nowMs,
      [],
    );
  for (const number of [7, 8]) present(number);
  // This agent was started after the former one had gone, and does not know it.
  onDiskPulse(node, cluster, 2, { ...pulse, number: 900 }, nowMs, []);
  present(9);
  t.strictSame(cluster.grants.echoes.get(2), { incarnation: 'the next one', seq: 9 });
  onDiskPulse(node, cluster, 2, { ...pulse, number: 899 }, nowMs, []);
  t.strictSame(
    cluster.grants.echoes.get(2),
    { incarnation: 'the next one', seq: 9 },
    'what was overtaken counts for nothing',
  );
});
