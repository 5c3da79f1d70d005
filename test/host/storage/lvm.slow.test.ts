import { spawnSync } from 'node:child_process';
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { firstRecord } from '../../../src/agent/data/record.js';
import { type CommandRunner, runProcess } from '../../../src/host/os/process.js';
import { packageFile } from '../../../src/host/package-files.js';
import { HostStartGuard } from '../../../src/host/start-guard.js';
import { BlockStacks } from '../../../src/host/storage/block-stack.js';
import { Storage } from '../../../src/host/storage/storage.js';
import { parseMappedName } from '../../../src/host/storage/volume-groups.js';
import type { StartRuling } from '../../../src/ports/start-guard.js';
import { siteNumber } from '../../fixtures/core/data-site.js';
import { FakeLvm, type FakeVolume } from '../../fixtures/host/fake-lvm.js';
import { exitWith, noAnswer, nodeWithVm, vmWith } from '../../fixtures/host/storage-host.js';

const definition = vmWith("<source dev='/dev/vms/db'/>");
const first = { letter: 'a', extent: 0 };
const restored = { letter: 'b', extent: 4 };
const thin = { ...first, attributes: 'Vwi-XXtz--' };

function lvmWith(t: Test, metadata: FakeVolume | null, mapping: FakeVolume | null, controller?: string): FakeLvm {
  const lvm = new FakeLvm(t.testdir()).install(controller);
  lvm.setMetadata(metadata);
  lvm.map(mapping);
  return lvm;
}

async function node(t: Test, { root }: FakeLvm) {
  const disks = { hanging: '' };
  const run: CommandRunner = async (name, request) => {
    if (!name.startsWith('disk:')) return runProcess(request);
    return request.args.at(-1) === disks.hanging ? noAnswer : exitWith(0);
  };
  return { disks, ...(await nodeWithVm(t, { root, run }, definition)) };
}

t.test('an inactive volume passes the check, is activated for a start, and deactivated after the stop', async (t) => {
  const lvm = lvmWith(t, first, null);
  const { driver, vm } = await node(t, lvm);
  t.same([await driver.check(vm), await driver.remarks(vm), lvm.mapping], [[], [], null]);
  t.has((await driver.locateDisks(vm)).get('/dev/vms/db'), { kind: 'device', id: `lvm:${'g'.repeat(32)} vms-db` });
  t.match(await driver.run('start', vm), { outcome: 'running' });
  t.same(lvm.mapping, first);
  const diskLocations = firstRecord(vm, await driver.locateDisks(vm), siteNumber(1));
  await driver.run('stop', { ...vm, diskLocations, requires: ['ocf:vg'] });
  t.same(lvm.mapping, first, 'another resource may have activated it');
  await driver.run('stop', { ...vm, diskLocations });
  t.equal(lvm.mapping, null);
});

for (const [what, changed] of Object.entries({ 'created again': restored, moved: { ...first, extent: 9 } })) {
  t.test(`a volume that another node has ${what} gets a fresh mapping, and counts as the same disk`, async (t) => {
    const lvm = lvmWith(t, first, first);
    const { driver, vm } = await node(t, lvm);
    const diskLocations = firstRecord(vm, await driver.locateDisks(vm), siteNumber(1));
    lvm.setMetadata(changed);
    const elsewhere = { ...vm, diskLocations, unsharedDisks: 'refuse', site: siteNumber(2) } as const;
    t.match(await (await node(t, lvm)).driver.run('start', elsewhere), { outcome: 'running' });
    t.same(lvm.mapping, changed);
  });
}

t.test('a volume of a cloned node is another disk, although LVM has the same UUIDs for it', async (t) => {
  const lvm = lvmWith(t, first, first);
  const { driver, vm } = await node(t, lvm);
  const diskLocations = firstRecord(vm, await driver.locateDisks(vm), siteNumber(1));
  const elsewhere = { ...vm, diskLocations, unsharedDisks: 'refuse', site: siteNumber(2) } as const;
  for (const [wwid, detail] of [
    ['naa.600b', /is on other storage/],
    ['', /unknown whether/],
  ] as const) {
    lvm.write('sys/dev/block/8:16/device/wwid', wwid);
    t.match(await driver.run('start', elsewhere), { outcome: 'unable', detail });
  }
});

for (const [what, metadata] of Object.entries({
  removed: null,
  'held open': restored,
  thin: { ...thin, letter: 'b' },
})) {
  t.test(`no VM starts on the stale mapping of a volume that is ${what}`, async (t) => {
    const lvm = lvmWith(t, metadata, first);
    if (what === 'held open') lvm.write('open');
    const { driver, libvirt, vm } = await node(t, lvm);
    t.match(await driver.run('start', vm), { outcome: 'unable', detail: /stale/ });
    t.notOk(libvirt.calls.includes('Create web'));
  });
}

const obstacles = [
  [null, /missing from the volume group vms/],
  [{ ...first, attributes: '-wi-XX--p-' }, /lacks a physical volume/],
  [{ ...first, attributes: '-ri-XX----' }, /is read-only/],
  [{ ...first, attributes: '-wI-XX----' }, /pvmove/],
  [thin, /inactive thin volume/],
  [{ ...first, lock: 'sanlock' }, /lvmlockd/],
] as const;
for (const [metadata, text] of obstacles) {
  t.test(`a check says no: ${text.source}`, async (t) => {
    const { driver, vm } = await node(t, lvmWith(t, metadata, null));
    t.matchOnly(await driver.check(vm), [{ text, remedy: String, effect: 'cannot-run-yet' }]);
  });
}

t.test('a thin volume on a LUN is named, and starts on no second node', async (t) => {
  const { driver, vm } = await node(t, lvmWith(t, thin, thin));
  t.match(await driver.remarks(vm), [/its thin pool is corrupted if two nodes activate it/]);
  const diskLocations = firstRecord(vm, await driver.locateDisks(vm), siteNumber(1));
  const guarded = { ...vm, diskLocations, unsharedDisks: 'refuse' } as const;
  t.match(await driver.run('start', { ...guarded, site: siteNumber(2) }), {
    outcome: 'unable',
    detail: /only one node/,
  });
  t.match(await driver.run('start', { ...guarded, site: siteNumber(1) }), { outcome: 'running' });
});

t.test('a volume on a local disk stays active', async (t) => {
  const lvm = lvmWith(t, first, first, 'pci0/ata1/host0');
  const { driver, vm } = await node(t, lvm);
  const diskLocations = firstRecord(vm, await driver.locateDisks(vm), siteNumber(1));
  await driver.run('start', vm);
  await driver.run('stop', { ...vm, diskLocations });
  t.same(lvm.mapping, first);
});

t.test('an inactive volume is probed and monitored through its physical volume', async (t) => {
  const lvm = lvmWith(t, first, null);
  const { driver, vm, disks } = await node(t, lvm);
  disks.hanging = '/dev/sdb';
  t.match(await driver.run('start', vm), { outcome: 'unable', detail: /does not answer/ });
  const unused = { mount: undefined, stack: undefined, isInUse: () => false, isHung: () => false };
  const disk = { ...unused, name: '/dev/vms/db', stacks: new BlockStacks(lvm.root) };
  const monitoring = await new Storage(undefined, lvm.root).monitoringOf(disk);
  t.equal(monitoring?.place, '/dev/vms');
  const answer = await monitoring?.question(async (device) => ({ kind: 'failed', error: `EIO on ${device}` }));
  t.same(answer, { kind: 'failed', error: 'EIO on /dev/sdb' });
});

t.test('the names in /dev/mapper have doubled hyphens', async (t) => {
  t.same(parseMappedName('my--san-vm--1'), { group: 'my-san', volume: 'vm-1' });
  t.same(['mpatha', 'a--b'].map(parseMappedName), [null, null]);
});

// ---- libvirt's hook

function hookOn(lvm: FakeLvm, xml = definition) {
  const { root } = lvm;
  cpSync(packageFile('src/package'), join(root, 'usr/lib/holdfast/src/package'), { recursive: true });
  for (const file of ['etc/corosync/corosync.conf', 'var/lib/holdfast/log']) lvm.write(file);
  const directories = { runtimeDirectory: join(root, 'run/holdfast'), stateDirectory: join(root, 'var/lib/holdfast') };
  const guard = new HostStartGuard({ ...directories, onProblem: (text) => t.fail(text) });
  return {
    rule(...rulings: readonly Pick<StartRuling, 'verdict' | 'volumes'>[]): Promise<void> {
      guard.enforce(rulings.map((ruling) => ({ sid: 'vm:web', definition, refusal: 'not here', ...ruling })));
      return guard.stored;
    },
    /** Returns the refusal, or null. */
    call(operation: string, limitS = ''): string | null {
      const env = { HOLDFAST_GUARD_ROOT: root, HOLDFAST_LVM_LIMIT_S: limitS };
      const args = [packageFile('src/package/start-guard-hook'), 'web', operation, 'begin', '-'];
      const { status, stdout, stderr } = spawnSync('/bin/sh', args, { input: xml, encoding: 'utf8', env });
      if (stdout !== '') throw new Error(`libvirt would take this for XML: ${stdout}`);
      return status === 0 ? null : stderr;
    },
  };
}

t.test('virsh start gets a fresh mapping, but only for a managed VM on its owner', async (t) => {
  const lvm = lvmWith(t, restored, first);
  const { rule, call } = hookOn(lvm);
  await rule();
  t.same([call('prepare'), call('release'), lvm.mapping], [null, null, first], 'unmanaged');
  await rule({ verdict: 'refuse' });
  t.match([call('prepare'), lvm.mapping], [/not here/, first]);
  await rule({ verdict: 'allow', volumes: 'keep' });
  t.same([call('prepare'), call('release'), lvm.mapping], [null, null, restored]);
  await rule({ verdict: 'allow' });
  t.same([call('release'), lvm.mapping], [null, restored], 'an older agent has written the list');
  await rule({ verdict: 'allow', volumes: 'release' });
  t.same([call('release'), lvm.mapping], [null, null]);
  await rule();
  t.same([call('prepare'), lvm.mapping], [null, restored], "it still starts after 'holdfast remove'");
});

t.test('an incoming migration gets a fresh mapping, unless two nodes must not share the volume', async (t) => {
  const lvm = lvmWith(t, { ...restored, attributes: 'owi-XXs---' }, first);
  const { rule, call } = hookOn(lvm);
  await rule({ verdict: 'refuse' });
  call('migrate');
  t.match(call('prepare'), /has a snapshot/);
  lvm.setMetadata(restored);
  t.same([call('prepare'), lvm.mapping], [null, restored]);
});

t.test('a thin volume, which counts as not shared, takes no incoming migration', async (t) => {
  const { rule, call } = hookOn(lvmWith(t, thin, thin));
  await rule({ verdict: 'refuse', volumes: 'local' });
  call('migrate');
  t.match(call('prepare'), /two nodes must not use it at once/);
});

t.test('the hook never activates a thin volume or one under lvmlockd, and gives up on a hung LVM', async (t) => {
  const lvm = lvmWith(t, thin, null);
  const { rule, call } = hookOn(lvm);
  await rule({ verdict: 'allow' });
  t.same([call('prepare'), lvm.mapping], [null, null]);
  lvm.setMetadata({ ...first, lock: 'dlm' });
  t.same([call('prepare'), lvm.mapping], [null, null]);
  lvm.write('hangs');
  t.match(call('prepare', '1'), /does not answer/);
});

t.test('a mapping that cannot be read is not trusted', async (t) => {
  const lvm = lvmWith(t, restored, first);
  const { rule, call } = hookOn(lvm);
  await rule({ verdict: 'allow' });
  lvm.write('sbin/dmsetup', '#!/bin/sh\nexit 1\n');
  t.match(call('prepare'), /cannot read the mapping/);
  lvm.write('sbin/dmsetup', '#!/bin/sh\necho No devices found\n');
  t.match(call('prepare'), /what dmsetup reports about .* is not understood/);
});

t.test(
  'the hook activates a volume that has grown onto a new LUN, but not on a report that it cannot read',
  async (t) => {
    const lvm = lvmWith(t, first, null);
    const { rule, call } = hookOn(lvm);
    await rule({ verdict: 'allow' });
    lvm.write('stale-hints');
    t.same([call('prepare'), lvm.mapping], [null, first]);
    lvm.map(null);
    lvm.write('prefixes');
    t.match([call('prepare'), lvm.mapping], [/what lvs reports about .* is not understood/, null]);
  },
);

t.test('the volume of a libvirt pool is refreshed, and stays active', async (t) => {
  const lvm = lvmWith(t, restored, first);
  lvm.write('run/libvirt/storage/san.xml', '<target>\n  <path>/dev/vms</path>\n</target>\n');
  const { rule, call } = hookOn(lvm, vmWith("<source pool='san' volume='db'/>"));
  await rule({ verdict: 'allow', volumes: 'release' });
  t.same([call('prepare'), call('release'), lvm.mapping], [null, null, restored]);
});

t.test('an ignored VM is not guarded, but gets a fresh mapping, and a local one needs no LVM', async (t) => {
  const lvm = lvmWith(t, restored, first);
  const { rule, call } = hookOn(lvm);
  await rule({ verdict: 'allow', volumes: 'local' });
  t.same([call('prepare'), lvm.mapping], [null, first]);
  await rule({ verdict: 'allow', volumes: 'ignored' });
  rmSync(join(lvm.root, 'run/holdfast'), { recursive: true });
  t.same([call('prepare'), call('release'), lvm.mapping], [null, null, restored], 'also before the agent has started');
});

t.test('snapshots are read again before a start, and a read-only origin is left active', async (t) => {
  const origin = { ...first, attributes: 'owi-XXs---' };
  const lvm = lvmWith(t, origin, origin);
  const { rule, call } = hookOn(lvm);
  await rule({ verdict: 'allow', volumes: 'release' });
  const reader = hookOn(lvm, vmWith("<source dev='/dev/vms/db'/>\n      <readonly/>"));
  reader.call('migrate');
  t.same(
    [reader.call('prepare'), reader.call('stopped'), reader.call('release'), lvm.mapping],
    [null, null, null, origin],
  );
  lvm.write('open');
  t.match(call('prepare'), /cannot reload the snapshots/);
});

t.test('a volume under pvmove starts only on the node that moves it', async (t) => {
  const lvm = lvmWith(t, { ...first, attributes: '-wI-XX----' }, first);
  const { rule, call } = hookOn(lvm);
  await rule({ verdict: 'allow' });
  const { driver, vm } = await node(t, lvm);
  t.match(call('prepare'), /pvmove --abort/);
  t.match(await driver.check(vm), [{ text: /pvmove/ }], 'a mapping does not make it the mover');
  lvm.write('dev/mapper/vms-pvmove0');
  lvm.map(null);
  t.same(await driver.check(vm), [], 'the mover has released it');
  t.equal(call('prepare'), null);
});

for (const [what, attributes] of Object.entries({
  'is to be merged': 'Owi-XXs---',
  'skips activation': '-wi-XX---k',
})) {
  t.test(`a released volume that ${what} is activated again`, async (t) => {
    const lvm = lvmWith(t, { ...first, attributes }, null);
    const { driver, vm } = await node(t, lvm);
    t.same(await driver.check(vm), []);
    await driver.run('start', vm);
    t.has(lvm.mapping, first);
  });
}
