/** The heartbeat disk is not taken away from a node whose lease depends on it. */

import t from 'tap';
import { checkingDrivers } from '../../fixtures/configuration.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ask } from '../../fixtures/sim/cluster-with-devices.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';

t.test('no command changes the disk of a kept node, until that has handed over', async (t) => {
  const cluster = await ServedCluster.start(t, checkingDrivers, 1, {
    options: { hasPulseDisk: true, fenceBoundMs: 60_000 },
    nodeOptions: { followsDiskOption: true },
  });
  const { world } = cluster;
  const exitOf = async (...args: string[]) => (await cluster.holdfast(...args)).exitCode;
  await ask(world, { type: 'options-set', changes: { heartbeatDisk: cluster.path('first'), isolated: 'keep' } });
  await ask(world, { ...add('vm:1'), nodeId: 3 });
  const present = `heartbeat-disk=${cluster.path('second')}`;
  t.equal(await exitOf('options', present), 0, 'all nodes learn of it');
  await world.runFor(20_000);
  world.networkOff(3);
  await world.runFor(120_000);
  const { stdout: exported } = await cluster.holdfast('export');
  const file = cluster.write('cluster.toml', exported.replace(cluster.path('second'), ''));
  for (const args of [
    ['options', 'heartbeat-disk='],
    ['options', 'heartbeat-disk=', 'isolated=stop'],
    ['disk', 'set', cluster.path('third')],
    ['apply', '--yes', file],
  ]) {
    const { stderr } = await cluster.holdfast(...args);
    t.match(stderr, /the heartbeat disk cannot be changed now, because node3 is unreachable/);
  }
  t.equal(await exitOf('options', present), 0, 'the same disk is no change');
  await world.runFor(90_000);
  t.ok(world.node(3).running.has('vm:1'));

  t.equal(await exitOf('options', 'isolated=stop'), 0);
  await world.runFor(60_000);
  t.equal(await exitOf('options', 'heartbeat-disk='), 0);
  await world.runFor(90_000);
  t.same([world.where('vm:1').length, world.resets, world.violations], [1, [], []]);
});
