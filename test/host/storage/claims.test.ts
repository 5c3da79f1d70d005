/** Which disks, files and addresses conflict, as the real drivers find them. */

import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { findClaims } from '../../../src/agent/claims.js';
import { newResource } from '../../../src/core/state/apply/resources.js';
import type { Claim } from '../../../src/core/state/claim-index.js';
import { conflictBetween } from '../../../src/core/state/claims.js';
import { emptyState } from '../../../src/core/state/cluster-state.js';
import { settingDefaults } from '../../../src/core/state/settings.js';
import { claimOnAddress, claimsOnParameters } from '../../../src/host/drivers/ocf/claims.js';
import { locateFileSystem } from '../../../src/host/drivers/ocf/file-system.js';
import { parseMetaData } from '../../../src/host/drivers/ocf/metadata.js';
import { Storage } from '../../../src/host/storage/storage.js';
import { siteNumber } from '../../fixtures/core/data-site.js';
import { exitWith, nodeWithVm, vmUuid, vmWith } from '../../fixtures/host/storage-host.js';

function conflict(claims: readonly Claim[], others: readonly Claim[]): boolean {
  const state = emptyState();
  const blank = { type: 'resource-add', nodeId: null, agent: '', parameters: {}, definition: '' } as const;
  const resource = (sid: string, own: readonly Claim[]) =>
    newResource(state, { ...blank, ...settingDefaults, requested: 'started', sid, claims: own }, 1);
  return conflictBetween(state, resource('vm:a', claims), resource('vm:b', others)) !== null;
}

/** By name: its folder below /sys/devices, its attributes, and the devices below it. */
const devices: Readonly<Record<string, readonly [string, Readonly<Record<string, string>>, ...string[]]>> = {
  sdb: ['sdb', { 'device/wwid': 'naa.1' }],
  sdb1: ['sdb/sdb1', { partition: '1' }],
  sdb2: ['sdb/sdb2', { partition: '2' }],
  sdc: ['sdc', { 'device/wwid': 'naa.1' }],
  sdd: ['sdd', { 'device/wwid': 'naa.2' }],
  mpath: ['dm-0', { 'dm/uuid': 'mpath-31' }, 'sdb', 'sdc'],
  'mpath-part1': ['dm-1', { 'dm/uuid': 'part1-mpath-31' }, 'dm-0'],
  'vg-a': ['dm-2', { 'dm/uuid': `LVM-${'g'.repeat(32)}${'a'.repeat(32)}`, 'dm/name': 'vg-a' }, 'sdb/sdb2'],
  'vg-b': ['dm-3', { 'dm/uuid': `LVM-${'g'.repeat(32)}${'b'.repeat(32)}`, 'dm/name': 'vg-b' }, 'sdb/sdb2'],
  drbd0: ['drbd0', {}],
  drbd1: ['drbd1', {}],
  vdb: ['vdb', {}],
};

/** Returns a host with those devices, and with `nas:/vms` mounted on /a and, under another name of its server, on /b. */
function hostWithDisks(t: Test) {
  const root = t.testdir();
  const at = (path: string): string => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    return join(root, path);
  };
  const names = Object.keys(devices);
  for (const [name, [folder, attributes, ...slaves]] of Object.entries(devices)) {
    for (const [file, text] of Object.entries({ size: '1', ...attributes }))
      writeFileSync(at(`sys/devices/${folder}/${file}`), `${text}\n`);
    for (const [i, slave] of slaves.entries())
      symlinkSync(at(`sys/devices/${slave}`), at(`sys/devices/${folder}/slaves/${i}`));
    symlinkSync(at(`sys/devices/${folder}`), at(`sys/dev/block/8:${names.indexOf(name)}`));
  }
  writeFileSync(at(`run/udev/data/b8:${names.indexOf('sdd')}`), 'S:disk/by-id/x\nE:ID_FS_TYPE=ocfs2\n');
  const mounts = [
    '1 0 254:1 / / rw - ext4 /dev/vda1 rw',
    '2 1 0:50 / /a rw - nfs4 nas:/vms rw,addr=192.0.2.9',
    '3 1 0:51 / /b rw - nfs4 filer:/vms rw,addr=192.0.2.9',
  ].join('\n');
  const run = async (_: string, { args }: { readonly args: readonly string[] }) => {
    const path = (args.at(-1) ?? '').replace('/link', '/a/db.raw');
    const minor = names.indexOf(path.replace('/dev/', ''));
    const facts = minor < 0 ? '81a4 0 0 7 1' : `61b0 8 ${minor.toString(16)} 1 0`;
    return exitWith(0, [path.endsWith('/') ? '' : path, facts, mounts].join('\0'));
  };
  return { root, run };
}

t.test('two VMs conflict if they write to the same blocks, under whatever names', async (t) => {
  const { driver, vm } = await nodeWithVm(t, hostWithDisks(t), vmWith());
  const claimsOf = async (source: string, nodeId: number) => {
    const element = source.startsWith('/')
      ? `<source ${source.startsWith('/dev') ? 'dev' : 'file'}='${source}'/>`
      : source;
    const type = element.includes('protocol') ? 'network' : 'file';
    const definition = vmWith(element)
      .replace("type='file'", `type='${type}'`)
      .replace(vmUuid, `${nodeId}${vmUuid.slice(1)}`);
    const resource = { ...vm, definition };
    const claims = await findClaims(driver, resource, await driver.locateDisks(resource), siteNumber(nodeId));
    return claims.filter(({ kind }) => kind !== 'workload');
  };
  const rbd = (name: string, ...hosts: readonly string[]) =>
    `<source protocol='rbd' name='${name}'>${hosts.map((host) => `<host name='${host}'/>`).join('')}</source>`;
  const iscsi = (name: string, host: string) =>
    `<source protocol='iscsi' name='${name}'><host name='${host}'/></source>`;
  const overlapping = [
    ['/dev/sdb', '/dev/sdb'],
    ['/dev/sdb', '/dev/sdc'],
    ['/dev/sdc', '/dev/sdb1'],
    ['/dev/mpath', '/dev/sdc'],
    ['/dev/mpath', '/dev/sdb2'],
    ['/dev/mpath-part1', '/dev/sdb1'],
    ['/dev/vg-a', '/dev/sdb2'],
    ['/dev/vg-a', '/dev/mpath'],
    ['/dev/drbd0', '/dev/drbd0'],
    ['/a/db.raw', '/b/db.raw'],
    ['/a/db.raw', '/link'],
    [rbd('vms/db', 'm1', 'm2'), rbd('vms/db', 'm3', 'm2')],
    [rbd('vms/db', 'm1'), rbd('vms/db')],
    [iscsi('iqn.t', 'one'), iscsi('iqn.t/0', 'two')],
  ];
  const apart = [
    ['/dev/sdb', '/dev/sdd'],
    ['/dev/sdb1', '/dev/sdb2'],
    ['/dev/mpath-part1', '/dev/sdb2'],
    ['/dev/vg-a', '/dev/vg-b'],
    ['/dev/vg-a', '/dev/sdb1'],
    ['/dev/drbd0', '/dev/drbd1'],
    ['/a/db.raw', '/a/web.raw'],
    ['/dev/vdb', '/dev/vdb'],
    ['/var/db.raw', '/var/db.raw'],
    ['/dev/sdb', "<source dev='/dev/sdb'/><readonly/>"],
    ["<source dev='/dev/sdb'/><shareable/>", "<source dev='/dev/sdb'/><shareable/>"],
    [
      "<source file='/a/1'/><backingStore type='file'><source file='/a/base'/></backingStore>",
      "<source file='/a/2'/><backingStore type='file'><source file='/a/base'/></backingStore>",
    ],
    [rbd('vms/db', 'm1'), rbd('vms/web', 'm1')],
    [rbd('vms/db', 'm1'), rbd('vms/db', 'other-cluster')],
    [iscsi('iqn.t/1', 'one'), iscsi('iqn.t/2', 'one')],
  ];
  for (const pair of [...overlapping, ...apart]) {
    const [a = '', b = ''] = pair;
    t.equal(conflict(await claimsOf(a, 1), await claimsOf(b, 2)), overlapping.includes(pair), `${a} and ${b}`);
  }
  for (const own of ['/dev/vdb', '/var/db.raw'])
    t.ok(conflict(await claimsOf(own, 1), await claimsOf(own, 1)), `${own} on one node`);
});

t.test('a running VM keeps its claim on a disk that its definition has lost', async (t) => {
  const { driver, vm, libvirt } = await nodeWithVm(t, hostWithDisks(t), vmWith());
  libvirt.run(libvirt.define(vm.definition), vmWith("<source dev='/dev/sdb'/>"));
  const disksOf = async (place: 'assigned' | 'nowhere') =>
    (await driver.claimsOf({ ...vm, place })).flatMap(({ name }) => name ?? []);
  t.same([await disksOf('assigned'), await disksOf('nowhere')], [['/dev/sdb'], []]);
});

t.test('a mount claims its device, unless it is read-only or made for clusters', async (t) => {
  const { root, run } = hostWithDisks(t);
  const claimsOf = async (device: string, fstype: string, options = '') => {
    const resource = { sid: 'ocf:fs', agent: 'ocf:heartbeat:Filesystem', definition: '' };
    const located = await locateFileSystem(new Storage(run, root), {
      ...resource,
      parameters: { device, fstype, options },
    });
    return [...located.values()].flatMap((found) => found?.claims ?? []).map(({ id }) => id);
  };
  t.same(await claimsOf('/dev/sdb1', 'ext4'), ['wwid:naa.1 part 1']);
  t.same(await claimsOf('/dev/sdb1', 'auto', 'errors=remount-ro'), ['wwid:naa.1 part 1']);
  t.same(await claimsOf('/dev/sdb1', 'ext4', 'ro,rw'), ['wwid:naa.1 part 1']);
  t.same(await claimsOf('/dev/sdb1', 'ext4', 'noatime,ro'), []);
  t.same(await claimsOf('/dev/sdb1', 'gfs2'), []);
  t.same(await claimsOf('/dev/sdd', 'auto'), [], 'udev has found OCFS2');
  t.same(await claimsOf('nas:/vms', 'nfs'), []);
});

t.test('an address is claimed in any spelling, whatever the agent and the other parameters', async (t) => {
  const idOf = (agent: string, parameters: Readonly<Record<string, string>>) =>
    claimOnAddress({ sid: 'ocf:ip', agent: `ocf:heartbeat:${agent}`, parameters, definition: '' })?.id;
  t.equal(idOf('IPaddr2', { ip: '192.0.2.7', cidr_netmask: '24' }), 'the address 192.0.2.7');
  t.equal(idOf('IPaddr', { ip: '192.0.2.7', nic: 'eth1' }), 'the address 192.0.2.7');
  t.equal(idOf('IPv6addr', { ipv6addr: '2001:DB8:0::7' }), idOf('IPaddr2', { ip: '2001:db8::7' }));
  t.equal(idOf('IPaddr2', { ip: '192.0.2.7', network_namespace: 'blue' }), 'the address 192.0.2.7 in blue');
  t.equal(idOf('IPaddr2', { ip: 'fe80::1', nic: 'eth1:0' }), 'the address fe80::1 on eth1');
});

t.test('only the unique parameters identify a workload, and their values stay secret', async (t) => {
  const parameter = (name: string, unique: number, usual = '') =>
    `<parameter name="${name}" unique="${unique}"><content type="string" default="${usual}"/></parameter>`;
  const parameters = parameter('config', 1) + parameter('pid', 1, '/run/a') + parameter('user', 0);
  const metaData = parseMetaData(
    `<resource-agent name="a"><parameters>${parameters}</parameters><actions/></resource-agent>`,
  );
  const claimsOf = (given: Readonly<Record<string, string>>) =>
    claimsOnParameters({ sid: 'ocf:a', agent: 'ocf:test:a', parameters: given, definition: '' }, metaData);
  const first = claimsOf({ config: 'hunter2' });
  t.ok(conflict(first, claimsOf({ config: 'hunter2', user: 'www', pid: '/run/a' })));
  t.notOk(conflict(first, claimsOf({ config: 'other' })));
  t.notMatch(JSON.stringify(first), 'hunter2');
  t.same(claimsOf({ user: 'www' }), []);
});
