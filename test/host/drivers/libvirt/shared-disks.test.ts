/** Two nodes, each with its own mount table, inspect real files. */

import { mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { firstRecord } from '../../../../src/agent/health/shared-disks.js';
import { compareLocations, type DiskOwner } from '../../../../src/core/state/disk-locations.js';
import { identifyDevice } from '../../../../src/host/health/device-identity.js';
import { type CommandRunner, runProcess } from '../../../../src/host/os/process.js';
import { Storage } from '../../../../src/host/storage/storage.js';
import { nodeWithVm } from '../../../fixtures/host/storage-host.js';

const node1 = { nodeId: 1, node: 'node1' };
const timeout = { kind: 'timeout', survivors: [], stdout: '', stderr: '', truncated: false } as const;

function write(file: string, content = ''): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, content);
}

/** Gives a node a root file system, and `TYPE SOURCE` at a directory. */
function mount(root: string, point: string, what: string | null): void {
  const more = what === null ? '' : `2 1 8:17 / ${point} rw - ${what} rw\n`;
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
});

/** A node with libvirt. `hangs` is a path that gives no answer. */
async function node(t: Test, root: string, devices: string, hangs?: string) {
  const run: CommandRunner = async (_, request) =>
    hangs !== undefined && request.args.includes(hangs) ? timeout : runProcess(request);
  const uuid = '11111111-2222-3333-4444-555555555555';
  const definition = `<domain type='kvm'><name>100</name><uuid>${uuid}</uuid><devices>${devices}</devices></domain>`;
  return nodeWithVm(t, { root, run }, definition);
}

const disk = (file: string, more = '') => `<disk type='file' device='disk'><source file='${file}'/>${more}</disk>`;

t.test('no other node starts a VM from its own file of that name', async (t) => {
  const root = t.testdir({ 'vm.img': '' });
  mount(root, '', null);
  const { libvirt, driver, vm } = await node(t, root, disk(`${root}/vm.img`));
  const diskLocations = firstRecord(await driver.locateDisks(vm), node1);
  const guarded = { ...vm, diskLocations, unsharedDisks: 'refuse' } as const;
  t.match(await driver.run('start', { ...guarded, nodeId: 2 }), {
    outcome: 'unable',
    detail: /vm\.img is not shared \(node1 has it on the root file system.*--unshared-disks replicated/,
  });
  t.notOk(libvirt.calls.includes('Create 100'));
  const allowed = [
    { nodeId: 1 },
    { nodeId: 2, unsharedDisks: 'warn' },
    { nodeId: 2, unsharedDisks: 'replicated' },
  ] as const;
  for (const change of allowed) {
    t.match(await driver.run('start', { ...guarded, ...change }), { outcome: 'running' }, JSON.stringify(change));
    t.match(await driver.run('start', { ...guarded, nodeId: 2 }), { outcome: 'running' }, 'what runs is not denied');
    await driver.run('stop', vm, 0);
  }
});

t.test('the record follows a disk into a snapshot, and a volume whose pool is inactive', async (t) => {
  const root = t.testdir({ 'base.img': '', 'overlay.img': '', 'template.img': '' });
  mount(root, '', null);
  const below = (name: string, more = '') => `<backingStore><source file='${root}/${name}'/>${more}</backingStore>`;
  const volume = "<disk type='volume'><source pool='p' volume='v'/></disk>";
  const before = await node(t, root, disk(`${root}/base.img`, below('template.img')));
  const diskLocations = firstRecord(await before.driver.locateDisks(before.vm), node1);
  const { driver, vm } = await node(
    t,
    root,
    disk(`${root}/overlay.img`, below('base.img', below('template.img'))) + volume,
  );
  const located = await driver.locateDisks({ ...vm, diskLocations });
  t.same([...located.keys()], [`${root}/overlay.img`, 'p/v', `${root}/base.img`]);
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
