import { mkdirSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { domainStates } from '../../../fixtures/drivers/fake-libvirt.js';
import { drive, runningVm, sid, vmXml } from '../../../fixtures/drivers/vm-nodes.js';

const hostModel = "<cpu mode='host-model'/>";
const expanded = "<cpu mode='custom' check='full'><model>EPYC</model><feature policy='require' name='new'/></cpu>";

t.test('the other nodes compare the CPU with which a VM runs, until it is restarted', async (t) => {
  const { cluster, a, b } = await runningVm(t, vmXml('', hostModel));
  a.domain.live = vmXml('', expanded);
  b.refusals.set('hypervisor-cpu-compare', 'unknown CPU feature: new');
  await cluster.sync();
  const obstacle = {
    text: /cannot migrate here live.*unknown CPU feature: new/,
    effect: 'cannot-migrate-here',
  };
  t.match(await b.check(), [obstacle]);
  a.libvirt.define(vmXml('', "<cpu mode='custom'><model>Nehalem</model></cpu>"));
  await cluster.sync();
  t.match(await b.check(), [obstacle], 'the new model takes effect only at the next start');
  await cluster.stop();
  t.same(await b.check(), []);
  await cluster.startOn(a);
  await cluster.sync();
  t.same(await b.check(), []);
});

t.test('what its own node lacks too is no obstacle', async (t) => {
  const { cluster, a, b } = await runningVm(t, vmXml('', hostModel));
  a.domain.live = vmXml('', expanded);
  for (const node of [a, b]) node.refusals.set('hypervisor-cpu-compare', 'unknown CPU feature: new');
  await cluster.sync();
  t.same(await b.check(), []);
});

t.test('a VM with several cores does not migrate to a QEMU that would add the flag ht', async (t) => {
  const cpu = (check: string, cores: number, more = '') =>
    `<cpu mode='custom' check='${check}'><model>Nehalem</model><topology sockets='2' cores='${cores}' threads='1'/>${more}</cpu>`;
  for (const [cores, more, qemuVersion, count] of [
    [2, '', 10_000_000, 1],
    [2, '', 7_002_000, 0],
    [1, '', 10_000_000, 0],
    [2, "<feature policy='require' name='ht'/>", 10_000_000, 0],
  ] as const)
    await t.test(`${cores} cores${more}, to ${qemuVersion}`, async (t) => {
      const { cluster, a, b } = await runningVm(t, vmXml('', cpu('none', cores)));
      a.domain.live = vmXml('', cpu('full', cores, more));
      b.libvirt.qemuVersion = qemuVersion;
      await cluster.sync();
      t.equal((await b.check()).filter(({ text }) => text.includes('CPU flag ht')).length, count);
    });
});

t.test('a libvirt that does not answer has refused nothing', async (t) => {
  const { cluster, a, b } = await runningVm(t, vmXml('', hostModel));
  a.domain.live = vmXml('', expanded);
  await cluster.sync();
  b.refusals.set('all', 'failed to connect');
  t.same(await b.check(), []);
});

t.test('devices that only the running VM has are checked on the other nodes, and named', async (t) => {
  const { cluster, a, b } = await runningVm(t);
  const disk = "<disk type='file' device='disk'><source file='/no/b.img' index='2'/><target dev='vdb'/></disk>";
  const nic = "<interface type='bridge'><mac address='2:0:0:0:0:1'/><source bridge='absent'/></interface>";
  a.domain.live = vmXml(`${disk}${nic}${drive('/no/c.iso')}<hostdev type='pci'/>`);
  await cluster.sync();
  t.match(await a.check(), [
    { text: /it uses a host device/, effect: 'cannot-migrate-away' },
    { text: /disk \/no\/b.img is attached to the running VM only/, effect: 'advice' },
  ]);
  t.match(await b.check(), [
    { text: /its disk \/no\/b.img is missing/, effect: 'cannot-migrate-here' },
    { text: /bridge absent is missing/, effect: 'cannot-migrate-here' },
    { text: /b.img is attached to the running VM only/, effect: 'starts-incomplete' },
    { text: /medium \/no\/c.iso/, effect: 'starts-incomplete' },
  ]);
  a.domain.live = vmXml();
  await cluster.sync();
  t.same([await a.check(), await b.check(), cluster.state], [[], [], {}]);
});

t.test('a medium that only the running VM has is named, even where its file is present', async (t) => {
  const { cluster, a, b } = await runningVm(t);
  const medium = drive(process.execPath);
  a.domain.live = vmXml(medium);
  await cluster.sync();
  t.match(await b.check(), [{ text: /is inserted in the running VM only/, effect: 'starts-incomplete' }]);
  a.libvirt.define(vmXml(medium));
  await cluster.sync();
  t.same(await b.check(), []);
});

t.test('a leftover medium does not keep a running VM from migrating', async (t) => {
  const { cluster, a, b } = await runningVm(t);
  a.domain.live = vmXml(drive('/no/c.iso'));
  await cluster.migrateTo(b);
  t.match(b.domain.live, "<source startupPolicy='optional' file='/no/c.iso'/>");
});

t.test('virtiofs prevents a migration only with an old libvirt', async (t) => {
  const { a } = await runningVm(t, vmXml("<filesystem><driver type='virtiofs'/></filesystem>"));
  t.match(await a.check(), [{ text: /virtiofs/, effect: 'cannot-migrate-away' }]);
  a.libvirt.version = 11_003_000;
  t.same(await a.check(), []);
});

t.test('each libvirt validates the definition, and keeps no copy of it', async (t) => {
  const { cluster, b } = await runningVm(t);
  const recheck = async () => {
    cluster.nowMs += 60_000;
    utimesSync(join(b.root, 'var/lib/dpkg/status'), cluster.nowMs, cluster.nowMs);
    return b.check();
  };
  t.same([await b.check(), await b.check(), b.libvirt.calls], [[], [], []]);
  t.same(b.commands, ['domxml-to-native'], 'once');
  b.refusals.set('domxml-to-native', 'not for this kind of NIC');
  t.same([await recheck(), b.libvirt.domains.size], [[], 0], 'only a refused definition is proof');
  b.libvirt.definitionRefusal = 'spice is not supported';
  t.match(await recheck(), [{ text: /rejects its definition \(spice is not supported\)/, effect: 'cannot-run' }]);
  b.libvirt.definitionRefusal = null;
  t.same(await recheck(), []);
});

t.test('a node must have the addresses on which a VM listens', async (t) => {
  const listening = (address: string) => [
    `<graphics type='vnc' listen='${address}'/>`,
    `<graphics type='spice'><listen type='address' address='${address}'/></graphics>`,
    `<serial type='tcp'><source mode='bind' host='${address}' service='4555'/></serial>`,
  ];
  const { b } = await runningVm(t);
  const check = (device: string) => b.driver.check({ ...b.resource(), definition: vmXml(device) });
  for (const device of [...listening('192.0.2.1'), ...listening('2001:db8::1')])
    t.match(await check(device), [
      { text: /it listens on .*, which is no address of this node/, effect: 'cannot-run-yet' },
    ]);
  for (const device of ['0.0.0.0', '::', '127.0.0.2', 'localhost'].flatMap(listening)) t.same(await check(device), []);
  t.same(await check("<serial type='tcp'><source mode='connect' host='192.0.2.1'/></serial>"), []);
  b.write('/proc/sys/net/ipv4/ip_nonlocal_bind', '1\n');
  t.same(await check(listening('192.0.2.1').join('')), []);
});

t.test('a refused start is remembered until something changes, and never keeps the VM down', async (t) => {
  const { cluster, a, b } = await runningVm(t);
  const fail = async () => {
    await cluster.stop();
    b.libvirt.hook = () => false;
    t.match(await cluster.startOn(b), { outcome: 'error' });
    await cluster.startOn(a);
    await cluster.sync();
    const found = await b.check();
    t.match(found, [{ text: /its last start here has failed \(Hook script/, effect: 'last-resort' }]);
    return found[0];
  };
  const changes = [
    async () => (await b.check())[0]?.fix?.(),
    () => utimesSync(join(b.root, 'var/lib/dpkg/status'), 1, 1),
    () => a.libvirt.define(vmXml().replace('1024', '2048')) && cluster.sync(),
  ];
  for (const change of changes) {
    await fail();
    await change();
    t.same(await b.check(), []);
  }
});

t.test('a refused migration is remembered for its target, for an hour', async (t) => {
  const { cluster, a, b } = await runningVm(t);
  a.refusals.set('migrate', 'no route to host');
  await cluster.migrateTo(b);
  t.match(await a.check(), [{ text: /to node1 has failed \(no route to host\)/, targets: ['node1'] }]);
  cluster.nowMs += 3_600_000;
  t.same(await a.check(), []);
});

t.test('shared directories are located like disks', async (t) => {
  const { a } = await runningVm(t);
  const [own, other] = [join(a.root, 'srv/own'), join(a.root, 'srv/other')];
  for (const each of [own, other]) mkdirSync(each);
  const share = (dir: string, more = '') => `<filesystem type='mount'><source dir='${dir}'/>${more}</filesystem>`;
  a.write('/proc/self/mountinfo', '1 1 0:9 / / rw - ext4 /dev/sda1 rw\n');
  const definition = vmXml(share(own) + share(`${other}/`) + share(a.root, '<readonly/>') + share('/no/files'));
  const located = await a.driver.locateDisks({ ...a.resource(), definition });
  t.same([...located.keys()], [`${own}/`, `${other}/`, '/no/files/']);
  t.match([...located.values()], [{ kind: 'root' }, { kind: 'root' }, null]);
  t.not(located.get(`${own}/`)?.inode, located.get(`${other}/`)?.inode, 'each stands for itself');
});

// ---- jobs ----

for (const [job, isBlockJob] of [
  ['backup', true],
  ['none', true],
  ['dump', false],
] as const)
  t.test(`a stop for a move aborts no job that has just begun (${job})`, async (t) => {
    const { a } = await runningVm(t);
    const stop = () => a.driver.run('stop', { ...a.resource('assigned'), sparesJob: true });
    a.setJob(job, isBlockJob);
    t.match(await stop(), { outcome: 'running', hasJob: true, detail: /of it is running$/ });
    t.same([a.domain.state, a.driver.guests.migrationBlockers().length], [domainStates.running, 1]);
    a.setJob('none');
    t.match(await stop(), { outcome: 'stopped' });
  });

for (const [job, isBlockJob, words] of [
  ['backup', true, 'a backup'],
  ['none', true, 'a block job'],
  ['snapshot', false, 'a snapshot'],
  ['dump', false, 'a memory dump'],
] as const)
  t.test(`a migration waits for ${words}, and never aborts it`, async (t) => {
    const { cluster, a, b } = await runningVm(t);
    a.setJob(job, isBlockJob);
    await a.driver.run('monitor', a.resource());
    const shortcut = `end the job there with 'virsh ${job === 'none' ? 'blockjob web DISK --abort' : 'domjobabort web'}'`;
    t.same(a.driver.guests.migrationBlockers(), [{ sid, reason: `${words} of it is running`, shortcut }]);
    const cancel = new AbortController();
    const cancelled = await cluster.migrateTo(b, { cancelled: cancel.signal, onProgress: () => cancel.abort() });
    t.match(cancelled, { outcome: 'running' });
    await a.driver.run('monitor', { ...a.resource('assigned'), isCalledBack: true });
    t.same([a.libvirt.calls.includes('AbortJob web'), a.commands.includes('migrate')], [false, false]);

    const said: unknown[] = [];
    const onProgress = (...progress: unknown[]) => said.push(progress);
    const migration = cluster.migrateTo(b, { cancelled: new AbortController().signal, onProgress });
    while (said.length === 0) await sleep(2);
    a.setJob('none');
    t.match(await migration, { outcome: 'stopped' });
    t.same(said.slice(0, 2), [
      [`waiting until ${words} of it has ended`, true],
      ['its job has ended', false],
    ]);
    t.same(a.driver.guests.migrationBlockers(), []);
  });

t.test('a job that begins in the last moment is no failed migration, and is not aborted either', async (t) => {
  const { cluster, a, b } = await runningVm(t);
  const cancel = new AbortController();
  a.refusals.get = (command) => {
    if (command !== 'migrate') return undefined;
    a.setJob('backup');
    a.domain.isDumping = true;
    return 'cannot acquire state change lock';
  };
  const said: string[] = [];
  const onProgress = (detail: string) => said.push(detail) && cancel.abort();
  await cluster.migrateTo(b, { cancelled: cancel.signal, onProgress });
  t.same([said, a.libvirt.calls.includes('AbortJob web')], [['waiting until a backup of it has ended'], false]);
  t.same(await a.check(), []);
});

t.test('a job keeps a VM on its node only while it runs there and is managed', async (t) => {
  const { a } = await runningVm(t);
  const blockedAfter = async (change: () => unknown): Promise<number> => {
    a.domain.state = domainStates.running;
    a.setJob('backup');
    await a.driver.run('monitor', a.resource());
    await change();
    return a.driver.guests.migrationBlockers().length;
  };
  t.equal(await blockedAfter(() => undefined), 1);
  t.equal(await blockedAfter(() => a.driver.run('stop', a.resource('assigned'))), 0);
  t.equal(await blockedAfter(() => a.driver.vms.definitions.sync(a.resource('nowhere'))), 0);
});
