/** Two nodes, each with its own mount table, inspect real files. */

import { mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { firstRecord } from '../../../../src/agent/data/record.js';
import { dataRefusal } from '../../../../src/core/state/data-evidence.js';
import { compareLocations, type DiskOwner } from '../../../../src/core/state/disk-locations.js';
import { identifyDevice } from '../../../../src/host/health/device-identity.js';
import { type CommandRunner, runProcess } from '../../../../src/host/os/process.js';
import { Storage } from '../../../../src/host/storage/storage.js';
import { siteNumber } from '../../../fixtures/core/data-site.js';
import { nodeWithVm } from '../../../fixtures/host/storage-host.js';

const node1 = { nodeId: 1, node: 'node1' };
const timeout = { kind: 'timeout', survivors: [], stdout: '', stderr: '', truncated: false } as const;

function write(file: string, content = ''): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, content);
}

/** Gives a node a root file system, and `TYPE SOURCE [OPTIONS]` at a directory. */
function mount(root: string, point: string, what: string | null): void {
  const [type, source, options = 'rw'] = what?.split(' ') ?? [];
  const more = what === null ? '' : `2 1 8:17 / ${point} rw - ${type} ${source} ${options}\n`;
  write(join(root, 'proc/self/mountinfo'), `1 0 8:1 / / rw - ext4 /dev/sda1 rw\n${more}`);
}

t.test('the same path is the same disk only on the same storage', async (t) => {
  const top = t.testdir({ a: { 'vm.img': '' }, b: { 'vm.img': '' } });
  let number = 0;
  const locate = async ([directory, what, isContainer]: Node) => {
    const root = join(top, `node${number++}`);
    mount(root, join(top, directory), what);
    if (isContainer) write(join(root, 'run/systemd/container'));
    const link = join(root, 'disk');
    symlinkSync(join(top, directory, 'vm.img'), link);
    const found = await (await new Storage(undefined, root).volumeOf(link)).identify();
    if (!found) throw new Error(`${link} is not located`);
    return { path: link, ...found };
  };
  type Node = readonly [directory: string, mount: string | null, isContainer?: true];
  const alone: DiskOwner = { sid: 'vm:1' };
  const dependant: DiskOwner = { sid: 'vm:1', requires: ['ocf:fs'] };
  const [nas, xfs] = ['nfs4 nas:/vms', 'xfs /dev/sdb1'];
  const cases: readonly (readonly [string, Node, Node, DiskOwner, string])[] = [
    ['root file systems, even of cloned nodes', ['a', null], ['a', null], dependant, 'different'],
    ['data disks, even of cloned nodes', ['a', xfs], ['a', xfs], alone, 'different'],
    ['a file system that a resource mounts', ['a', xfs], ['a', xfs], dependant, 'same'],
    ['a local one, although it requires a resource', ['a', xfs], ['b', xfs], dependant, 'different'],
    ['one export', ['a', nas], ['b', nas], alone, 'same'],
    ['another export', ['a', nas], ['b', 'nfs4 backup:/vms'], alone, 'different'],
    ['a server with two names', ['a', nas], ['a', 'nfs 192.0.2.1:/vms'], alone, 'unknown'],
    [
      'two names of one address',
      ['a', `${nas} addr=192.0.2.1`],
      ['a', 'nfs 192.0.2.1:/vms addr=192.0.2.1'],
      alone,
      'same',
    ],
    [
      'two exports of one address',
      ['a', `${nas} addr=192.0.2.1`],
      ['b', 'nfs nas:/old addr=192.0.2.1'],
      alone,
      'different',
    ],
    [
      'a server on each node',
      ['a', 'nfs localhost:/vms addr=127.0.0.1'],
      ['a', 'nfs localhost:/vms addr=127.0.0.1'],
      alone,
      'unknown',
    ],
    ['a node that is the server', ['a', xfs], ['a', nas], alone, 'unknown'],
    ['a file below an empty mount point', ['a', nas], ['b', null], alone, 'different'],
    ['inodes that the client makes up', ['a', 'cifs //nas/vms'], ['b', 'cifs //alias/vms'], alone, 'unknown'],
    ['an unknown type', ['a', 'fuse.other x'], ['b', 'fuse.other x'], alone, 'unknown'],
    ['containers with one directory of their host', ['a', xfs, true], ['a', xfs, true], alone, 'same'],
    ['containers with a directory each', ['a', xfs, true], ['b', xfs, true], alone, 'different'],
  ];
  for (const [what, first, second, owner, expected] of cases) {
    t.equal(compareLocations({ ...(await locate(first)), ...node1 }, await locate(second), 2, owner), expected, what);
  }
  const before = { ...(await locate(['a', xfs, true])), ...node1 };
  renameSync(join(top, 'b/vm.img'), join(top, 'a/vm.img'));
  t.equal(compareLocations(before, await locate(['a', xfs, true]), 2, alone), 'same', 'a restored file');
});

t.test('a block device is identified by the name that all nodes share', async (t) => {
  const root = t.testdir();
  let minor = 0;
  const device = (place: string, attributes: Record<string, string>, slave?: string) => {
    const folder = join(root, 'sys/devices', place);
    for (const [name, value] of Object.entries({ dev: '', ...attributes })) write(join(folder, name), `${value}\n`);
    for (const name of ['sys/dev/block', `sys/devices/${place}/slaves`])
      mkdirSync(join(root, name), { recursive: true });
    if (slave !== undefined) symlinkSync(join(root, 'sys/devices', slave), join(folder, 'slaves/below'));
    symlinkSync(folder, join(root, `sys/dev/block/8:${++minor}`));
    return identifyDevice(`8:${minor}`, root);
  };
  const [sata, lun] = ['pci0/ata1/host0/block/sda', 'platform/host3/session1/block/sdb'];
  const group = 'g'.repeat(32);
  const volume = { 'dm/uuid': `LVM-${group}${'v'.repeat(32)}`, 'dm/name': 'vg-web' };
  t.match(await device(sata, { 'device/wwid': 'naa.5' }), { kind: 'local' });
  t.has(await device(lun, { 'device/wwid': 'naa.6' }), { kind: 'device', id: 'wwid:naa.6' });
  t.has(await device(`${lun}/sdb2`, { partition: '2' }), { kind: 'device', id: 'wwid:naa.6 part 2' });
  t.has(await device('virtual/block/dm-0', volume, lun), { kind: 'device', id: `lvm:${group} vg-web` });
  const mapped = async (place: string, letter: string) => ({
    path: '/dev/vg/web',
    ...(await device(place, { ...volume, 'dm/uuid': `LVM-${group}${letter.repeat(32)}` }, lun)),
  });
  const recorded = { ...(await mapped('virtual/block/dm-7', 'a')), ...node1 };
  const stale = await mapped('virtual/block/dm-8', 'b');
  t.equal(compareLocations(recorded, stale, 2, { sid: 'vm:1' }), 'different', 'a stale mapping');
  t.equal(compareLocations({ ...recorded, inode: '' }, stale, 2, { sid: 'vm:1' }), 'same', 'a released record');
  t.match(await device('virtual/block/dm-1', volume, sata), { kind: 'local' });
  t.match(await device('virtual/block/zd0', {}), { kind: 'local' });
  t.match(await device('virtual/block/drbd0', {}, sata), { kind: 'unknown' });
  t.match(await device('virtual/block/dm-2', volume, 'virtual/block/drbd0'), { kind: 'device' });
  write(join(root, 'sys/bus/rbd/devices/3/pool'), 'vms');
  write(join(root, 'sys/bus/rbd/devices/3/name'), 'web');
  t.has(await device('rbd/3/block/rbd3', {}), { kind: 'device', id: 'rbd:vms/web' });
  const array = await device('virtual/block/md1', { 'md/uuid': '0001-02' }, lun);
  t.has(array, { kind: 'device', id: 'md:0001-02', backends: ['wwid:naa.6'] });
  t.has(await device('virtual/block/dm-3', { 'dm/uuid': 'mpath-36' }, lun), {
    backends: ['multipath:mpath-36', 'wwid:naa.6'],
  });
  t.has(await device('pci0/0000:00:05.0/virtio2/block/vdb', { serial: 'db' }), { kind: 'device', id: 'virtio:db' });
  t.has(await device('pci0/0000:00:06.0/virtio3/block/vdc', {}), { kind: 'unknown', inode: '0000:00:06.0' });
  t.has(await device('pci0/0000:00:07.0/host2/target2:0:1/2:0:1:0/block/sdc', {}), { inode: '0000:00:07.0 0:1:0' });
  t.has(await device('virtual/block/loop0', { 'loop/backing_file': '/srv/a.img' }), {
    kind: 'local',
    id: 'loop:/srv/a.img',
  });
});

/** A node with libvirt. `hangs` is a path that gives no answer. */
async function node(t: Test, root: string, devices: string, hangs?: string, os = '') {
  const run: CommandRunner = async (_, request) =>
    hangs !== undefined && request.args.includes(hangs) ? timeout : runProcess(request);
  const uuid = '11111111-2222-3333-4444-555555555555';
  const definition = `<domain type='kvm'><name>100</name><uuid>${uuid}</uuid>${os}<devices>${devices}</devices></domain>`;
  return nodeWithVm(t, { root, run }, definition);
}

const disk = (file: string, more = '') => `<disk type='file' device='disk'><source file='${file}'/>${more}</disk>`;

t.test('no other node starts a VM from its own file of that name', async (t) => {
  const root = t.testdir({ 'vm.img': '' });
  mount(root, '', null);
  const { libvirt, driver, vm } = await node(t, root, disk(`${root}/vm.img`));
  const diskLocations = firstRecord(vm, await driver.locateDisks(vm), siteNumber(1));
  const guarded = { ...vm, diskLocations, unsharedDisks: 'refuse' } as const;
  t.match(await driver.run('start', { ...guarded, site: siteNumber(2) }), {
    outcome: 'unable',
    detail: /vm\.img is not shared \(node1 has it on the root file system.*--unshared-disks replicated/,
  });
  t.notOk(libvirt.calls.includes('Create 100'));
  const allowed = [
    { site: siteNumber(1) },
    { site: siteNumber(2), unsharedDisks: 'warn' },
    { site: siteNumber(2), unsharedDisks: 'replicated' },
  ] as const;
  for (const change of allowed) {
    t.match(await driver.run('start', { ...guarded, ...change }), { outcome: 'running' }, JSON.stringify(change));
    t.match(
      await driver.run('start', { ...guarded, site: siteNumber(2) }),
      { outcome: 'running' },
      'what runs is not denied',
    );
    await driver.run('stop', vm, 0);
  }
});

t.test('the record follows a disk into a snapshot, and a volume whose pool is inactive', async (t) => {
  const root = t.testdir({ 'base.img': '', 'overlay.img': '', 'template.img': '' });
  mount(root, '', null);
  const below = (name: string, more = '') => `<backingStore><source file='${root}/${name}'/>${more}</backingStore>`;
  const volume = "<disk type='volume'><source pool='p' volume='v'/></disk>";
  const before = await node(t, root, disk(`${root}/base.img`, below('template.img')));
  const diskLocations = firstRecord(before.vm, await before.driver.locateDisks(before.vm), siteNumber(1));
  const { driver, vm } = await node(
    t,
    root,
    disk(`${root}/overlay.img`, below('base.img', below('template.img'))) + volume,
  );
  const located = await driver.locateDisks({ ...vm, diskLocations });
  t.same([...located.keys()], [`${root}/overlay.img`, 'p/v', `${root}/base.img`, `${root}/template.img`]);
});

/** The header of a qcow2 image of version 3 with this backing file. */
function overlayOn(base: string): Buffer {
  const header = Buffer.alloc(512);
  header.write('QFI\xfb\0\0\0\x03', 'latin1');
  header.writeBigUInt64BE(128n, 8);
  header.writeUInt32BE(header.write(base, 128), 16);
  header.writeUInt32BE(104, 100);
  return header;
}

t.test('a VM starts only on an equal copy of its base image, whether the definition lists it or not', async (t) => {
  const root = t.testdir({ nas: {} });
  const base = `${root}/base.img`;
  mount(root, `${root}/nas`, 'nfs nas:/vms local_lock=all');
  writeFileSync(`${root}/nas/vm.qcow2`, overlayOn(base));
  const download = (content: string): void => {
    write(`${base}.new`, content);
    renameSync(`${base}.new`, base);
  };
  const listed = `<backingStore><source file='${base}'/></backingStore>`;
  for (const chain of [listed, "<driver type='qcow2'/>"]) {
    const { driver, vm } = await node(t, root, disk(`${root}/nas/vm.qcow2`, chain));
    const read = async () => {
      let located = await driver.locateDisks(vm);
      while (located.get(base)?.content?.digest === '') located = await driver.locateDisks(vm);
      return located;
    };
    download('monday');
    const diskLocations = firstRecord(vm, await read(), siteNumber(1));
    const startOn = async (nodeId: number) => {
      await read();
      return driver.run('start', { ...vm, diskLocations, unsharedDisks: 'refuse', site: siteNumber(nodeId) });
    };
    download('friday');
    t.match(await startOn(2), { outcome: 'unable', detail: /backing file .*base.img differs from that on node1/ });
    t.match(await startOn(1), { outcome: 'unable', detail: /base.img has changed/ });
    download('monday');
    t.match(await startOn(2), { outcome: 'running' });
  }
});

t.test('all that a VM writes to is compared, also without a path', async (t) => {
  const root = t.testdir({ firmware: {}, tpm: {} });
  mount(root, '', null);
  const pool = (type: string, source: string) =>
    `<poolstate><pool type='${type}'><source>${source}</source></pool></poolstate>`;
  write(`${root}/run/libvirt/storage/tank.xml`, pool('zfs', '<name>tank</name>'));
  write(`${root}/run/libvirt/storage/san.xml`, pool('iscsi', "<host name='192.0.2.1'/><device path='iqn.x'/>"));
  const network = (host: string) =>
    `<disk type='network'><source protocol='nbd'>${host}</source><target dev='vda'/></disk>`;
  const cases = [
    ['', `<os firmware='efi'><nvram>${root}/firmware/vars.fd</nvram></os>`, /directory .*firmware\/ is not shared/],
    [
      `<tpm><backend type='emulator'><source type='dir' path='${root}/tpm'/></backend></tpm>`,
      '',
      /tpm\/ is not shared/,
    ],
    [
      `<tpm><backend type='emulator'><source type='file' path='${root}/tpm/s'/></backend></tpm>`,
      '',
      /tpm\/ is not shared/,
    ],
    ["<disk type='nvme'><source type='pci'/><target dev='vda'/></disk>", '', /unknown whether its disk vda/],
    ["<disk type='volume'><source pool='tank' volume='v'/></disk>", '', /unknown whether its disk tank\/v/],
    [network("<host name='localhost'/>"), '', /unknown whether its disk vda/],
    [disk(`${root}/a&#10;b`), '', /unknown whether/],
    [network("<host name='192.0.2.1'/>"), '', null],
    ["<disk type='volume'><source pool='san' volume='unit:0:0:1'/></disk>", '', null],
    ['', "<os firmware='efi'/>", null],
  ] as const;
  for (const [devices, os, expected] of cases) {
    const { driver, vm } = await node(t, root, devices, undefined, os);
    const located = await driver.locateDisks(vm);
    const owner = { ...vm, unsharedDisks: 'refuse', diskLocations: firstRecord(vm, located, siteNumber(1)) } as const;
    t.match(dataRefusal(owner, located, siteNumber(2))?.text ?? null, expected, devices + os);
    t.equal(dataRefusal(owner, located, siteNumber(1)), null);
  }
});

t.test('libvirt is not asked to open a medium or a backing file that hangs', async (t) => {
  const root = t.testdir({ 'vm.img': '' });
  const hanging = [
    [
      "<disk device='cdrom'><source file='/nas/x' startupPolicy='mandatory'/><target dev='sda'/></disk>",
      /medium \/nas\/x.*sda --eject/,
    ],
    [disk('/nas/x', '<readonly/>'), /disk \/nas\/x does not answer/],
    [disk(`${root}/vm.img`, "<backingStore><source file='/nas/x'/></backingStore>"), /\/nas\/x does not answer/],
  ] as const;
  for (const [device, detail] of hanging) {
    const { libvirt, driver, vm } = await node(t, root, disk(`${root}/vm.img`) + device, '/nas/x');
    t.match(await driver.run('start', vm), { outcome: 'unable', detail });
    t.notOk(libvirt.calls.includes('Create 100'));
  }
});

t.test('a leftover medium that hangs is left out of one run, and stays in the definition', async (t) => {
  const root = t.testdir({ 'vm.img': '' });
  const drive = (file: string, name: string) =>
    `<disk type='file' device='cdrom'><source file='${file}' startupPolicy='optional'/><target dev='${name}'/></disk>`;
  const devices = disk(`${root}/vm.img`) + drive('/nas/x', 'sda') + drive(`${root}/vm.img`, 'sdb');
  const { libvirt, driver, vm } = await node(t, root, devices, '/nas/x');
  const started = await driver.run('start', vm);
  t.same([started.outcome, started.definition], ['running', undefined]);
  const { live, definition } = libvirt.domains.get('100') ?? {};
  t.same([live?.includes('/nas/x'), live?.split('<source').length, definition?.includes('/nas/x')], [false, 3, true]);
  t.equal((await driver.run('monitor', { ...vm, place: 'here' })).definition, undefined);
  const notes = join(root, 'run/libvirt/qemu/100.xml');
  write(notes, definition);
  t.match((await driver.migrate(vm, 'node2')).detail, /medium \/nas\/x/, 'it would hang the libvirt of its target');
  write(notes, live ?? '');
  t.match((await driver.migrate(vm, 'node2')).detail, /virsh was run/);
});
