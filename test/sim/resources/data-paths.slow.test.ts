/** The data rule where nodes differ in the paths that they list, or a path exists only while another resource runs. */

import t, { type Test } from 'tap';
import type { DiskLocation } from '../../../src/core/state/disk-locations.js';
import type { ResourceDefinition, ResourceDriver } from '../../../src/ports/resource-driver.js';
import type { World } from '../../../src/sim/world/world.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';

type Located = Pick<ResourceDefinition, 'sid'> & Partial<ResourceDefinition>;
type Found = Readonly<Record<string, Omit<DiskLocation, 'path'> | null>>;

const drivers = ['vm', 'ct', 'ocf'].map(
  (type): ResourceDriver => ({
    type,
    validate: async () => undefined,
    run: () => Promise.reject(new Error('the simulator runs it')),
    monitorIntervalMs: async () => 10_000,
  }),
);
const onNas = { kind: 'network', storage: 'nas:/data', id: 'export:nas:/data', inode: '7' } as const;
const onLun = { kind: 'local', storage: 'the file system /srv/db', id: 'directory:2 1.5', inode: '2' } as const;
const mountPoint = { kind: 'root', storage: 'the root file system', id: '', inode: '9', isEmpty: true } as const;
const agent = ['--agent', 'ocf:heartbeat:Filesystem'];

async function clusterWith(t: Test, find: (resource: Located, nodeId: number, world: World) => Found) {
  const cluster = await ServedCluster.start(t, drivers, 1, { options: { hasChecks: true } });
  const { world } = cluster;
  world.resources.disks.locate = (resource, nodeId) =>
    new Map(Object.entries(find(resource, nodeId, world)).map(([path, found]) => [path, found && { ...found, path }]));
  const nodesOf = (sid: string): string[] => world.where(sid).map(({ name }) => name);
  const run = async (...args: string[]): Promise<string> => {
    const { exitCode, stdout, stderr } = await cluster.holdfast(...args);
    t.equal(exitCode, 0, `${args.join(' ')}: ${stderr}`);
    await world.runFor(30_000);
    return stdout + stderr;
  };
  return { cluster, world, nodesOf, run };
}

t.test('a container does not start on a node whose settings lack one of its binds', async (t) => {
  const { world, nodesOf, run, cluster } = await clusterWith(t, (_, nodeId) => ({
    '/machines/db/': onNas,
    ...(nodeId !== 2 && { '/mnt/db/': onNas }),
  }));
  await run('add', 'ct:db', '--node', 'node1');
  t.match((await cluster.holdfast('check', 'ct:db')).stdout, /node2 would start it without its directory \/mnt\/db/);
  await run('maintenance', 'enable', 'node3');
  await run('maintenance', 'enable', 'node1');
  t.same(nodesOf('ct:db'), ['node1']);
  await run('maintenance', 'disable', 'node3');
  t.same(nodesOf('ct:db'), ['node3']);
  t.equal(world.state.services['ct:db']?.diskLocations?.length, 2);
});

t.test('a VM does not start on a node that lacks the directory of its TPM', async (t) => {
  const { nodesOf, run, cluster } = await clusterWith(t, (_, nodeId) => ({ '/mnt/tpm/': nodeId === 1 ? onNas : null }));
  await run('add', 'vm:db', '--node', 'node1');
  t.match((await cluster.holdfast('check', 'vm:db')).stdout, /its directory \/mnt\/tpm\/ is missing on node2/);
  await run('maintenance', 'enable', 'node1');
  t.same(nodesOf('vm:db'), ['node1']);
});

t.test('an empty mount point is not taken for the data of a stack', async (t) => {
  const { nodesOf, run } = await clusterWith(t, ({ sid }, nodeId, world) => {
    const isMounted = world.where('ocf:fs').some((node) => node.nodeId === nodeId);
    return sid === 'ct:db' ? { '/srv/db/': isMounted ? onLun : mountPoint } : {};
  });
  await run('add', 'ocf:fs', ...agent, '--stack', 'db', '--node', 'node2');
  t.notMatch(await run('add', 'ct:db', '--stack', 'db'), /not shared/);
  t.same(nodesOf('ct:db'), ['node2']);
  await run('stop', 'stack:db');
  await run('data', 'accept', 'ct:db', 'node2', '--yes');
  await run('start', 'stack:db');
  t.same(nodesOf('ct:db'), ['node2'], 'nor when the data is accepted while it is unmounted');
  await run('relocate', 'ocf:fs', 'node3');
  t.same(nodesOf('ct:db'), ['node3']);
});

t.test('another name for a local device does not let other nodes use their own', async (t) => {
  const { world, nodesOf, run } = await clusterWith(t, ({ parameters }, nodeId) => ({
    [parameters?.device ?? '']: { kind: 'local', storage: 'the local device sdb', id: `wwid:${nodeId}`, inode: '' },
  }));
  await run('add', 'ocf:fs', ...agent, 'device=/dev/sdb1', '--node', 'node1');
  await run('stop', 'ocf:fs');
  await run('maintenance', 'enable', 'node1');
  await run('set', 'ocf:fs', 'device=/dev/disk/by-label/data', '--state', 'started');
  await world.runFor(120_000);
  t.same(nodesOf('ocf:fs'), []);
  await run('maintenance', 'disable', 'node1');
  await world.runFor(180_000);
  t.same(nodesOf('ocf:fs'), ['node1']);
});

t.test('an export names the node of storage without an identity', async (t) => {
  const { run } = await clusterWith(t, () => ({ '/dev/vdb': { kind: 'unknown', storage: 'vdb', id: '', inode: '5' } }));
  await run('add', 'vm:db');
  t.match(await run('export'), /^node = "node1"$/m);
});
