/** A resource starts and arrives only where its data is, however old the periodic checks are. */

import t, { type Test } from 'tap';
import type { ResourceDriver } from '../../../src/ports/resource-driver.js';
import type { DiskPlace } from '../../../src/sim/world/disk-locations.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';

const drivers = ['vm', 'ct'].map(
  (type): ResourceDriver => ({
    type,
    validate: async () => undefined,
    run: () => Promise.reject(new Error('the simulator runs it')),
    monitorIntervalMs: async () => 10_000,
  }),
);

async function clusterWith(t: Test, sid: string, places: readonly DiskPlace[]) {
  const cluster = await ServedCluster.start(t, drivers, 1, { options: { hasChecks: true } });
  const { world } = cluster;
  const swap = (nodeId: number, place: DiskPlace): void => world.resources.disks.set(sid, nodeId, place);
  for (const [at, place] of places.entries()) swap(at + 1, place);
  const { stderr } = await cluster.holdfast('add', sid, '--node', 'node1');
  await world.runFor(20_000);
  /** Returns the nodes that run it at any time within these seconds. */
  const seenFor = async (seconds: number): Promise<string[]> => {
    const seen = new Set<string>();
    for (let step = 0; step < 2 * seconds; step++) {
      await world.runFor(500);
      for (const { name } of world.where(sid)) seen.add(name);
    }
    return [...seen];
  };
  return { cluster, world, swap, seenFor, warnings: stderr };
}

t.test('a live migration asks its target, whose last check has found nothing', async (t) => {
  const { cluster, swap, seenFor } = await clusterWith(t, 'vm:db', ['lun', 'lun', 'lun']);
  swap(2, 'other-lun');
  t.match(await cluster.holdfast('migrate', 'vm:db', 'node2'), { exitCode: 0 });
  t.same(await seenFor(15), ['node1']);
  t.match(cluster.log.join('\n'), /node2 cannot take it, because its disk \/vms\/vm:db.qcow2 is on other storage/);
  t.match(await cluster.holdfast('migrate', 'vm:db', 'node2'), { exitCode: 3, stderr: /is on other storage/ });
  await cluster.holdfast('migrate', 'vm:db', 'node3');
  t.same(await seenFor(15), ['node1', 'node3']);
});

t.test('a target that does not answer gets no VM', async (t) => {
  const { cluster, world, seenFor } = await clusterWith(t, 'vm:db', ['lun', 'lun', 'lun']);
  Object.assign(world.node(2).drivers.get('vm') ?? {}, { locateDisks: () => new Promise(() => undefined) });
  await cluster.holdfast('migrate', 'vm:db', 'node2');
  t.same(await seenFor(45), ['node1']);
  t.match(cluster.log.join('\n'), /node2 cannot take it, because it has not confirmed within 30 s/);
});

for (const unsharedDisks of ['refuse', 'replicated']) {
  t.test(`a live migration waits until its target is ready, with --unshared-disks ${unsharedDisks}`, async (t) => {
    const { cluster, world, seenFor } = await clusterWith(t, 'vm:db', ['lun', 'lun', 'lun']);
    await cluster.holdfast('set', 'vm:db', '--unshared-disks', unsharedDisks);
    let finish = (): void => undefined;
    const work = () =>
      new Promise<void>((resolve) => {
        finish = resolve;
      });
    for (const nodeId of [1, 2])
      Object.assign(world.node(nodeId).drivers.get('vm') ?? {}, { arrivalWorkFor: () => work });
    await cluster.holdfast('migrate', 'vm:db', 'node2');
    t.same(await seenFor(15), ['node1']);
    finish();
    t.same(await seenFor(12), ['node1', 'node2']);
  });
}

t.test('a failover avoids a node that reports an older replica, without a warning', async (t) => {
  for (const [olderId, expected] of [
    [2, 'node3'],
    [3, 'node2'],
  ] as const) {
    const { cluster, world, seenFor } = await clusterWith(t, 'vm:db', ['lun', 'lun', 'lun']);
    const check = async () => [{ text: 'it would lose more', effect: 'starts-incomplete', isAboutData: true }];
    Object.assign(world.node(olderId).drivers.get('vm') ?? {}, { check });
    await world.runFor(65_000);
    t.notMatch((await cluster.holdfast('status')).stdout, /lose more/);
    world.node(1).powerOff();
    await world.runFor(90_000);
    t.same(await seenFor(1), [expected]);
  }
});

t.test('a local container stays on its node, and add, check and status name the command', async (t) => {
  const { cluster, world, seenFor, warnings } = await clusterWith(t, 'ct:web', ['root', 'root', 'root']);
  const named = /\/vms\/ct:web.qcow2 is not shared .*'holdfast set ct:web --unshared-disks replicated'/;
  t.match(warnings, named);
  t.match((await cluster.holdfast('check', 'ct:web')).stdout, named);
  const { stdout } = await cluster.holdfast('status');
  t.match(stdout, /ct:web cannot start on node2 and node3, because its disk/);
  t.match(stdout, named);
  await cluster.holdfast('maintenance', 'enable', 'node1');
  t.same(await seenFor(30), ['node1']);
  await cluster.holdfast('set', 'ct:web', '--unshared-disks', 'replicated');
  await world.runFor(30_000);
  t.same(await seenFor(1), ['node2']);
});

t.test('other storage under a stopped resource has to be accepted once', async (t) => {
  const { cluster, world, swap, seenFor } = await clusterWith(t, 'vm:db', ['lun', 'lun', 'lun']);
  t.match(await cluster.holdfast('data', 'accept', 'vm:db', 'node2', '--yes'), {
    exitCode: 3,
    stderr: /running on node1/,
  });
  await cluster.holdfast('stop', 'vm:db');
  await world.runFor(10_000);
  for (const nodeId of [1, 2]) swap(nodeId, 'other-lun');
  swap(3, 'root');
  await cluster.holdfast('start', 'vm:db');
  t.same(await seenFor(60), []);
  t.match((await cluster.holdfast('status')).stdout, /'holdfast data accept vm:db node1'/);
  t.match(await cluster.holdfast('data', 'accept', 'vm:db', 'node1'), {
    exitCode: 2,
    stderr: /left behind.*add --yes/s,
  });
  t.match(await cluster.holdfast('data', 'accept', 'vm:db', 'node1', '--yes'), { exitCode: 0 });
  await world.runFor(180_000);
  t.same(await seenFor(1), ['node1']);
  await cluster.holdfast('maintenance', 'enable', 'node1');
  t.same(await seenFor(30), ['node1', 'node2'], 'the new LUN is shared too');
});
