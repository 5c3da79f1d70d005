import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { Bus } from '../../../../src/host/drivers/dbus/bus.js';
import { findMoveProblems } from '../../../../src/host/drivers/libvirt/checks/moves.js';
import { joinDefinition } from '../../../../src/host/drivers/libvirt/definitions/definition.js';
import { Libvirt } from '../../../../src/host/drivers/libvirt/libvirt.js';
import { VmDriver } from '../../../../src/host/drivers/libvirt/vm-driver.js';
import type { VmDriverOptions } from '../../../../src/host/drivers/libvirt/vm-host.js';
import { type CommandRunner, runProcess } from '../../../../src/host/os/process.js';
import { isAboutLeaving } from '../../../../src/ports/finding.js';
import type { ResourceDefinition } from '../../../../src/ports/resource-driver.js';
import { domainEvents, domainStates, FakeLibvirt, takeSnapshot } from '../../../fixtures/drivers/fake-libvirt.js';
import { PrivateBus } from '../../../fixtures/drivers/private-bus.js';
import { putIntoPath } from '../../../fixtures/host/fake-programs.js';
import { holdLocks } from '../../../fixtures/host/storage-host.js';

const definition = `<domain type='kvm'><name>100</name><uuid>11111111-2222-3333-4444-555555555555</uuid><memory unit='GiB'>2</memory><vcpu>4</vcpu></domain>`;
/** As libvirt returns it. */
const full = definition.replace('</domain>', '<clock/></domain>');
const vm: ResourceDefinition = { sid: 'vm:100', agent: '', parameters: {}, definition };

/** A node with libvirt, and a driver that does not wait long for anything. */
async function start(t: Test, answerMs = 5_000, options: Partial<VmDriverOptions> = {}) {
  const server = new PrivateBus();
  await server.start();
  const libvirt = new FakeLibvirt();
  const service = await libvirt.start(server.socketPath);
  const bus = new Bus({ socketPath: server.socketPath, pauseMs: 50 });
  t.teardown(async () => {
    bus.close();
    service.stop();
    await server.remove();
  });
  const times = { startMs: 200, stopMs: 2_000, pressAgainMs: 20, pollMs: 5 };
  const newDriver = () =>
    new VmDriver(new Libvirt(bus, { answerMs }), { migrateUri: () => 'qemu+ssh://{node}/system', times, ...options });
  return { bus, libvirt, service, newDriver, driver: newDriver() };
}

/** A VM with a disk that does not answer until `disk.isSilent` is false. */
function vmOnDisk(t: Test) {
  const directory = t.testdir({ 'a.img': 'x' });
  const devices = `<devices><disk type='file' device='disk'><source file='${directory}/a.img'/></disk></devices>`;
  const machine = { ...vm, definition: definition.replace('</domain>', `${devices}</domain>`) };
  const disk = { isSilent: true };
  const run: CommandRunner = async (name, request) =>
    disk.isSilent && name.startsWith('disk:')
      ? { kind: 'timeout', survivors: [], stdout: '', stderr: '', truncated: false }
      : runProcess(request);
  return { directory, machine, disk, run };
}

/** libvirt translates its errors into the language of its host. */
const languages = ['English', 'German'] as const;

for (const language of languages)
  t.test(`a VM starts on a node that did not know it (${language})`, async (t) => {
    const { libvirt, driver } = await start(t);
    libvirt.isGerman = language === 'German';
    t.match(await driver.run('monitor', vm), { outcome: 'stopped' });
    t.match(await driver.run('start', vm), { outcome: 'running' });
    t.match(await driver.run('start', vm), { outcome: 'running' });
    t.match(await driver.run('monitor', vm), { outcome: 'running', definition: undefined });
    t.match(await driver.run('stop', vm), { outcome: 'stopped' });
    t.match(await driver.run('stop', vm), { outcome: 'stopped' });
    t.same(libvirt.calls, ['Define 100', 'Create 100', 'Shutdown 100']);
  });

t.test(
  'a guest that is still booting is asked to shut down again, and an unresponsive one is powered off',
  async (t) => {
    const { libvirt, driver } = await start(t);
    const domain = libvirt.define(definition);
    domain.state = domainStates.running;
    domain.presses = 3;
    t.match(await driver.run('stop', vm), { outcome: 'stopped' });
    t.notOk(libvirt.calls.includes('Destroy 100'));
    domain.state = domainStates.running;
    domain.presses = Number.POSITIVE_INFINITY;
    t.match(await driver.run('stop', vm, 50), { outcome: 'stopped', detail: /did not shut down in time/ });
    domain.state = domainStates.running;
    libvirt.calls.length = 0;
    t.match(await driver.run('stop', vm, 0), { outcome: 'stopped', wasForced: true, detail: /was powered off/ });
    t.same(libvirt.calls, ['Destroy 100']);
  },
);

t.test('the state that libvirt reports for a VM decides what happens to it', async (t) => {
  const { libvirt, driver } = await start(t);
  const domain = libvirt.define(definition);
  const cases = [
    ['running', 'running', /it is running/],
    ['pausedByUser', 'running', /it was paused manually/],
    ['arriving', 'unclear', /it is being live-migrated/],
    ['crashed', 'stopped', /crashed/],
    ['shutDown', 'stopped', /has shut down/],
    ['diskFull', 'running', /disks is full/],
  ] as const;
  for (const [state, outcome, detail] of cases) {
    domain.state = domainStates[state];
    const result = await driver.run('monitor', vm);
    t.match(result, { outcome, detail }, state);
    const paused = state === 'diskFull' ? 'storage' : state === 'pausedByUser' ? 'other' : undefined;
    t.equal(result.paused, paused, 'probes spare a paused VM');
  }
  t.same(libvirt.calls, ['Resume 100'], 'it resumes as soon as its disk has room');
  domain.state = domainStates.arriving;
  t.match(await driver.run('start', vm), { outcome: 'unclear' });
  t.same(libvirt.calls, ['Resume 100'], 'a VM that is migrating in is left alone');
});

t.test('a VM whose libvirt does not answer is left alone', async (t) => {
  const { libvirt, driver } = await start(t, 100);
  libvirt.define(definition).state = domainStates.running;
  libvirt.isHung = true;
  t.match(await driver.run('monitor', vm), { outcome: 'unclear', detail: /no answer within 0.1 s/ });
  libvirt.isHung = false;
  for (const lostAnswers of [1, 2, 3, 4, 5]) {
    libvirt.lostAnswers = lostAnswers;
    t.match(await driver.run('monitor', vm), { outcome: 'unclear' }, `${lostAnswers} answers are lost`);
    libvirt.lostAnswers = 0;
  }
});

for (const language of languages)
  t.test(`a start and a stop survive a libvirt that hangs or dies (${language})`, async (t) => {
    const { libvirt, driver } = await start(t, 100);
    libvirt.isGerman = language === 'German';
    for (const [operation, outcome] of [
      ['start', 'running'],
      ['stop', 'stopped'],
    ] as const) {
      libvirt.isHung = true;
      const hung = driver.run(operation, vm);
      await sleep(250);
      libvirt.isHung = false;
      t.match(await hung, { outcome }, `${operation} while it hangs`);
    }
    for (const lostAnswers of [1, 2, 3, 4, 5, 6]) {
      libvirt.lostAnswers = lostAnswers;
      t.match(await driver.run('start', vm), { outcome: 'running' });
      libvirt.lostAnswers = lostAnswers;
      t.match(await driver.run('stop', vm), { outcome: 'stopped' });
    }
    t.equal(libvirt.calls.filter((call) => call === 'Create 100').length, 7, 'each start starts it once');
    for (const lostAnswers of [1, 2, 3, 4, 5, 6, 7, 8]) {
      libvirt.domains.clear();
      libvirt.lostAnswers = lostAnswers;
      t.match(await driver.run('start', vm), { outcome: 'running' }, `${lostAnswers} answers to a new node are lost`);
    }
    await driver.run('stop', vm);
    libvirt.lostStarts = 1;
    t.match(await driver.run('start', vm), { outcome: 'running' }, 'libvirtd ended before it began');
  });

t.test('a start in progress counts as begun', async (t) => {
  const { libvirt, driver } = await start(t);
  const domain = libvirt.define(definition);
  domain.state = [3, 11];
  t.match(await driver.run('start', vm), { outcome: 'error', detail: /being started/ });
  setTimeout(() => {
    domain.state = domainStates.running;
  }, 20);
  t.match(await driver.run('start', vm), { outcome: 'running' });
  t.same(libvirt.calls, []);
});

t.test('without libvirt-dbus no start begins, but one may have begun before it was removed', async (t) => {
  const { libvirt, service, driver } = await start(t);
  libvirt.define(definition);
  libvirt.onCreate = () => {
    libvirt.isHung = true;
    service.stop();
  };
  t.match(await driver.run('start', vm), { outcome: 'error' });
  t.equal(libvirt.domains.get('100')?.state, domainStates.running);
  t.match(await driver.run('start', vm), { outcome: 'unable', detail: /no libvirt-dbus/ });
});

t.test('without libvirt-dbus, the process of a VM shows that it is running', async (t) => {
  const { service, driver } = await start(t, 5_000, {
    root: t.testdir({ run: { libvirt: { qemu: { '100.pid': '42' } } }, proc: { 42: {} } }),
  });
  service.stop();
  t.match(await driver.run('monitor', vm), { outcome: 'unclear', detail: /its process is running here/ });
  t.match(await driver.run('stop', vm), { outcome: 'unclear' });
  rmSync(join(t.testdirName, 'run/libvirt/qemu/100.pid'));
  t.match(await driver.run('monitor', vm), { outcome: 'unable' });
});

t.test(
  'a VM that is migrating away does not count as running, even if an earlier agent began the migration',
  async (t) => {
    const { libvirt, driver } = await start(t);
    const domain = libvirt.define(definition);
    domain.state = domainStates.running;
    domain.isLeaving = true;
    t.match(await driver.run('monitor', vm), { outcome: 'unclear' });
    domain.isLeaving = false;
    t.match(await driver.run('monitor', vm), { outcome: 'running' });
  },
);

t.test('a change that was made with virsh reaches the cluster', async (t) => {
  const { libvirt, driver, newDriver } = await start(t);
  await driver.run('start', vm);
  const domain = libvirt.define(definition);
  const changed = full.replace('<vcpu>4', '<vcpu>8');
  domain.definition = changed;
  t.equal((await driver.run('monitor', vm)).definition, changed);
  t.equal((await driver.run('monitor', vm)).definition, changed, 'until the cluster has it');
  const now = { ...vm, definition: changed };
  t.equal((await driver.run('monitor', now)).definition, undefined);
  t.equal((await newDriver().run('monitor', now)).definition, undefined, 'a new agent sees no change either');
  await driver.run('stop', now);
  domain.definition = full;
  t.match(await driver.run('start', now), { outcome: 'running', definition: full }, 'changed while it was off');
});

t.test('a change that was made on another node takes effect at the next start', async (t) => {
  const { libvirt, driver, newDriver } = await start(t);
  await driver.run('start', vm);
  const changed = { ...vm, definition: full.replace('<vcpu>4', '<vcpu>8') };
  t.equal((await driver.run('monitor', changed)).definition, undefined);
  await driver.run('stop', changed);
  await driver.run('start', changed);
  t.match(libvirt.domains.get('100')?.definition, /<vcpu>8/);
  await driver.run('stop', vm);
  t.match(await newDriver().run('start', vm), { outcome: 'running', definition: undefined });
  t.match(libvirt.domains.get('100')?.definition, /<vcpu>4/, 'an agent that has never seen the old one');
});

for (const language of languages)
  t.test(`the reason why a VM cannot run on this node is reported (${language})`, async (t) => {
    const { libvirt, driver } = await start(t);
    libvirt.isGerman = language === 'German';
    const directory = t.testdir({ 'a.img': '' });
    const withDisk = (name: string): ResourceDefinition => {
      const disk = `<disk type='file' device='disk'><source file='${directory}/${name}'/></disk>`;
      return { ...vm, definition: definition.replace('</domain>', `<devices>${disk}</devices></domain>`) };
    };
    libvirt.define(definition).refusal = 'any words, in any language';
    t.match(await driver.run('start', vm), { outcome: 'error', detail: /any words, in any language/ });
    t.match(await driver.run('start', withDisk('b.img')), {
      outcome: 'unable',
      detail: /b\.img is missing.*any words/,
    });
    await holdLocks(t, join(directory, 'a.img'));
    const locked = { outcome: 'unable', detail: /another VM, .* has its disk open/ };
    t.match(await driver.run('start', withDisk('a.img')), locked);
    const other = { ...vm, sid: 'vm:other', definition: definition.replace('11111111', '99999999') };
    t.match(await driver.run('start', other), { outcome: 'unable', detail: /another VM named/ });
    libvirt.domains.clear();
    libvirt.definitionRefusal = 'any words';
    t.match(await driver.run('start', vm), { outcome: 'unable', detail: /rejects its definition/ });
  });

t.test('a VM is added by its name', async (t) => {
  const { libvirt, driver } = await start(t);
  libvirt.define(definition);
  t.same(await driver.vms.find('vm:100'), { definition: full, cpus: 4, memoryMiB: 2048 });
  libvirt.define(
    definition.replace('100', 'odd').replace('<uuid>1', '<uuid>f').replace('<memory', '<unclosed><memory'),
  );
  await t.rejects(driver.vms.find('vm:odd'), { code: 'HF_ARGUMENT' });
  await t.rejects(driver.vms.find('vm:db'), {
    code: 'HF_NOT_FOUND',
    message: /'holdfast guests', or .*'virsh define'/,
  });
});

t.test('a check finds what a VM lacks on this node, and what would start it at boot', async (t) => {
  const { libvirt, driver } = await start(t);
  t.same(await driver.check(vm), [], 'libvirt need not know it yet');
  const disk = t.testdir({ 'a.img': '' });
  const devices = `<devices>
    <disk type='file' device='disk'><source file='${disk}/a.img'/></disk>
    <disk type='file' device='disk'><source file='${disk}/b.img'/></disk>
    <disk type='file' device='cdrom'><source file='${disk}/c.iso'/></disk>
    <interface type='bridge'><source bridge='lo'/></interface>
    <interface type='bridge'><source bridge='no-such-bridge'/></interface></devices>`;
  const large = definition.replace('>2<', '>9000000<').replace('</domain>', `${devices}</domain>`);
  const findings = await driver.check({ ...vm, definition: large });
  t.match(findings, [
    { text: `its disk ${disk}/b.img is missing: mount its storage, or restore the file`, effect: 'cannot-run-yet' },
    { text: /^the network bridge no-such-bridge is missing/, effect: 'cannot-run-yet' },
    { text: /^it needs 9216000000 MiB of memory/, effect: 'cannot-run-yet' },
  ]);
  // Whether libvirt would migrate it depends on the file system of the test directory.
  t.match(findings.at(-1), { text: /c\.iso in its drive .*is missing/, effect: 'starts-incomplete' });
  t.equal(findings.filter(({ effect }) => effect !== 'cannot-migrate-away').length, 4);

  const domain = libvirt.define(definition);
  domain.state = domainStates.running;
  t.same(await driver.check(vm), []);
  domain.autostart = true;
  const [atBoot, ...others] = await driver.check(vm);
  t.match(atBoot, { text: /whenever the node boots.*: run 'virsh autostart --disable 100'$/, effect: 'unsafe' });
  t.same(others, []);
  await atBoot?.fix?.();
  t.notOk(domain.autostart);
  t.same(await driver.check(vm), []);
});

t.test('a VM is not reported as stopped while a start of an earlier agent may be queued', async (t) => {
  for (const isCarriedOut of [true, false]) {
    let nowMs = 1_000;
    const notesDirectory = mkdtempSync(join(tmpdir(), 'holdfast-notes-'));
    t.teardown(() => rmSync(notesDirectory, { recursive: true }));
    const { libvirt, driver, newDriver } = await start(t, 5_000, { notesDirectory, nowMs: () => nowMs });
    const queued: (() => void)[] = [];
    libvirt.queuedStarts = queued;
    void driver.run('start', vm, 5_000);
    while (queued.length === 0) await sleep(5);
    const next = newDriver();
    nowMs += 59_000;
    for (const operation of ['monitor', 'stop'] as const)
      t.match(await next.run(operation, vm), { outcome: 'unclear' });
    if (isCarriedOut) queued[0]?.();
    else nowMs += 1_000;
    t.match(await next.run('stop', vm), { outcome: 'stopped' });
    t.equal(libvirt.calls.includes('Shutdown 100'), isCarriedOut);
  }
});

t.test('a start that has timed out may still be queued', async (t) => {
  let nowMs = 1_000;
  const { libvirt, driver } = await start(t, 2_000, { nowMs: () => nowMs });
  const queued: (() => void)[] = [];
  libvirt.queuedStarts = queued;
  const started = driver.run('start', vm, 2_000);
  while (queued.length === 0) await sleep(5);
  nowMs += 120_000;
  t.not((await started).outcome, 'running');
  t.match(await driver.run('stop', vm), { outcome: 'unclear' });
});

t.test('a VM that has left this node without Holdfast is reported as vanished, and not started', async (t) => {
  const { libvirt, driver, newDriver } = await start(t, 5_000, { notesDirectory: t.testdir() });
  const assigned: ResourceDefinition = { ...vm, place: 'assigned' };
  const ends = [
    ['migrated', true],
    ['unknown', true],
    ['crashed', undefined],
    ['shutDown', undefined],
    ['saved', undefined],
    ['undefined', true],
  ] as const;
  for (const [end, hasVanished] of ends) {
    const next = newDriver();
    await newDriver().run('start', vm);
    const domain = libvirt.define(definition);
    if (end === 'undefined') libvirt.domains.clear();
    else domain.state = domainStates[end];
    libvirt.calls.length = 0;
    for (const operation of hasVanished ? (['monitor', 'start', 'stop'] as const) : (['monitor'] as const)) {
      t.match(await next.run(operation, assigned), { outcome: 'stopped', hasVanished }, `${operation} when ${end}`);
    }
    t.same(libvirt.calls, []);
  }
  t.match(await driver.run('monitor', vm), { hasVanished: undefined }, 'the manager has all nodes probe for it');
  t.match(await driver.run('start', assigned), { outcome: 'running' });
  libvirt.domains.clear();
  const upgraded = (await start(t)).driver;
  t.match(await upgraded.run('monitor', { ...vm, place: 'here' }), { hasVanished: true }, 'older agents left no note');
});

t.test('a VM that the operator is migrating still runs here', async (t) => {
  const { libvirt, driver } = await start(t);
  Object.assign(libvirt.define(definition), { state: domainStates.running, isLeaving: true });
  t.match(await driver.run('monitor', { ...vm, place: 'here' }), { outcome: 'running' });
});

t.test('bad definitions are refused', async (t) => {
  const { driver } = await start(t);
  for (const bad of ['', '<domain/>', '<domain>', '<network><name>a</name></network>', 'x'.repeat(70_000)]) {
    await t.rejects(driver.validate({ ...vm, definition: bad }), { code: 'HF_ARGUMENT' });
  }
  await t.rejects(driver.validate({ ...vm, parameters: { a: 'b' } }), {
    code: 'HF_ARGUMENT',
    message: /virsh edit 100/,
  });
  await driver.validate(vm);
});

t.test('a running VM is live-migrated to another node', async (t) => {
  const { libvirt, driver } = await start(t);
  const domain = libvirt.define(definition);
  const put = putIntoPath(t);
  const virsh = (script: string): void => put('virsh', script);
  const directory = t.testdir();
  domain.state = domainStates.running;
  virsh(`echo "error: unable to connect to $6" >&2; exit 1`);
  t.match(await driver.migrate(vm, 'node2'), { outcome: 'running', detail: /qemu\+ssh:\/\/node2\/system/ });
  virsh('kill -9 $$');
  t.match(await driver.migrate(vm, 'node2'), { outcome: 'running' });
  t.same(libvirt.calls, [], 'no migration has begun');
  domain.isLeaving = true;
  await driver.migrate(vm, 'node2');
  t.same(libvirt.calls, ['AbortJob 100'], 'the end of virsh does not end the migration');
  virsh(`until [ -e ${join(directory, 'ended')} ]; do sleep 0.01; done; exit 1`);
  domain.isLeaving = true;
  const words: string[] = [];
  const cancel = new AbortController();
  const onProgress = (detail: string): void => {
    words.push(detail);
    if (words.length === 2) cancel.abort();
    domain.leftBytes /= 4;
  };
  libvirt.onAbort = () => {
    domain.isLeaving = false;
    writeFileSync(join(directory, 'ended'), '');
  };
  t.match(await driver.migrate(vm, 'node2', { cancelled: cancel.signal, onProgress }), { outcome: 'running' });
  t.same(words, ['0 % of its memory is copied, 1024 MiB left', '75 % of its memory is copied, 256 MiB left']);
  domain.isLeaving = true;
  t.match(await driver.run('monitor', { ...vm, isCalledBack: true }), { outcome: 'unclear' });
  t.notOk(domain.isLeaving, 'a move that an earlier agent has begun can be cancelled, too');
  virsh(`touch ${join(directory, 'begun')}; while [ -e ${join(directory, 'begun')} ]; do sleep 0.01; done`);
  const migration = driver.migrate(vm, 'node2');
  while (!existsSync(join(directory, 'begun'))) await sleep(5);
  domain.state = domainStates.migrated;
  rmSync(join(directory, 'begun'));
  t.match(await migration, {
    outcome: 'stopped',
    hasVanished: undefined,
    detail: /now running on node2/,
  });
  virsh('exit 1');
  t.match(await driver.migrate(vm, 'node2'), { outcome: 'stopped', hasVanished: true }, 'another migration came first');
});

t.test('a VM whose disk hangs is neither started nor migrated, and is killed only while the disk hangs', async (t) => {
  const { directory, machine, disk, run } = vmOnDisk(t);
  const { libvirt, driver } = await start(t, 5_000, { run });
  const domain = libvirt.define(machine.definition);
  t.match(await driver.run('start', machine), {
    outcome: 'unable',
    detail: /a\.img does not answer: check this node's connection/,
  });
  domain.state = domainStates.running;
  putIntoPath(t)('virsh', 'exit 0');
  t.match(await driver.migrate(machine, 'node2'), { outcome: 'running', detail: /a live migration would freeze it/ });
  t.same(libvirt.calls, ['Define 100']);
  const forStorage = { ...machine, isStoppedForStorage: true };
  disk.isSilent = false;
  t.match(await driver.run('stop', forStorage, 0), { outcome: 'running' }, 'its disk answers again');
  disk.isSilent = true;
  t.match(await driver.run('stop', forStorage, 0), { outcome: 'killed' });
  disk.isSilent = false;
  t.match(await driver.run('start', machine), { outcome: 'running' });
  disk.isSilent = true;
  const again = await driver.run('stop', forStorage, 0);
  t.ok(again.outcome === 'killed' && again.waitMs > 119_000, 'the time since the first kill does not count');
  disk.isSilent = false;
  rmSync(join(directory, 'a.img'));
  domain.state = domainStates.migrated;
  t.match(await driver.migrate(machine, 'node2'), { outcome: 'stopped' }, 'a disk that gives an error does not hang');
});

t.test('a kill for lost storage fails if libvirt stays silent, so that the node can be reset', async (t) => {
  const { machine, disk, run } = vmOnDisk(t);
  const { libvirt, driver } = await start(t, 200, { run, times: { pollMs: 5, killMs: 1_500 } });
  const domain = libvirt.define(machine.definition);
  domain.state = domainStates.running;
  const kill = () => driver.run('stop', { ...machine, isStoppedForStorage: true }, 0);
  libvirt.lostAnswers = 1;
  t.match(await kill(), { outcome: 'killed' }, 'a restart of libvirtd is no reason');
  domain.state = domainStates.running;
  libvirt.isHung = true;
  t.match(await kill(), { outcome: 'error', detail: /libvirt has not killed it/ });
  disk.isSilent = false;
  t.match(await kill(), { outcome: 'unclear' }, 'nor is a silent libvirt alone');
});

t.test('a VM that is paused on an I/O error is resumed when it has arrived', async (t) => {
  const { libvirt, driver } = await start(t);
  const domain = libvirt.define(definition);
  domain.state = domainStates.diskFull;
  const place = (name: string) => join(t.testdir(), name);
  const [begun, ended] = [place('begun'), place('ended')];
  putIntoPath(t)('virsh', `touch ${begun}; until [ -e ${ended} ]; do sleep 0.01; done`);
  const move = driver.migrate(vm, 'node2');
  while (!existsSync(begun)) await sleep(5);
  domain.state = domainStates.migrated;
  writeFileSync(ended, '');
  t.match(await move, { outcome: 'stopped', paused: 'storage' });
  // On the other node, libvirt reports it as paused by a user.
  domain.state = domainStates.pausedByUser;
  t.match(await driver.run('monitor', vm), { outcome: 'running', paused: 'other' }, 'perhaps an operator has');
  const resumed = await driver.run('monitor', { ...vm, isToResume: true });
  t.strictSame([resumed.outcome, resumed.paused], ['running', undefined]);
  t.same(domain.state, domainStates.running);
});

t.test('saved memory is used only if the VM has certainly not run elsewhere since', async (t) => {
  const { libvirt, driver, newDriver } = await start(t);
  const domain = libvirt.define(definition);
  domain.isSaved = true;
  domain.state = domainStates.saved;
  t.match(
    await driver.check({ ...vm, place: 'being-added' }),
    [{ text: /saved memory state on this node/, effect: 'unsafe' }],
    'while it is added',
  );
  t.same(await driver.check({ ...vm, place: 'nowhere' }), []);
  t.match(await driver.run('start', { ...vm, place: 'here' }), { outcome: 'running' });
  t.ok(libvirt.calls.includes('Restore 100'), 'an operator has saved it where it runs');
  libvirt.calls.length = 0;

  domain.state = domainStates.shutDown;
  domain.isSaved = true;
  t.match(await driver.run('start', vm), { outcome: 'running' });
  t.notOk(libvirt.calls.includes('Restore 100'), 'it may have run elsewhere meanwhile');

  domain.isSaved = true;
  await newDriver().run('monitor', vm);
  t.notOk(domain.isSaved, 'it has arrived from another node, and would resume from old memory after a crash');
  domain.state = [3, 3];
  domain.isSaved = true;
  await newDriver().run('monitor', vm);
  t.ok(domain.isSaved, 'it is being saved');
});

t.test('a killed VM counts as stopped only if its disks answer', async (t) => {
  const { directory, machine, disk, run } = vmOnDisk(t);
  const { libvirt, driver, newDriver } = await start(t, 5_000, { run, notesDirectory: join(directory, 'notes') });
  const domain = libvirt.define(machine.definition);
  domain.state = domainStates.running;
  const killed = { outcome: 'killed', detail: /was powered off, and these disks do not answer: .*a\.img/ };
  const first = await driver.run('stop', machine, 0);
  t.match(first, killed);
  const next = await newDriver().run('monitor', machine);
  t.match(next, { outcome: 'killed' }, 'the next agent knows it');
  if (first.outcome !== 'killed' || next.outcome !== 'killed') return t.fail();
  t.ok(next.waitMs <= first.waitMs && first.waitMs <= 120_000 && next.waitMs > 0, 'the rest of the time');
  disk.isSilent = false;
  t.match(await newDriver().run('monitor', machine), { outcome: 'stopped' });

  disk.isSilent = true;
  t.match(await newDriver().run('monitor', machine), { outcome: 'stopped' }, 'it was killed long ago');
  domain.state = domainStates.crashed;
  t.match(await newDriver().run('monitor', { ...machine, place: 'here' }), { outcome: 'killed' }, 'QEMU was killed');
  disk.isSilent = false;
  t.match(await driver.run('stop', machine), { outcome: 'stopped' });
  disk.isSilent = true;
  domain.state = domainStates.running;
  t.match(await driver.run('stop', machine), { outcome: 'stopped' }, 'it has shut down in order');
});

t.test('a disk without a file counts as silent only if the VM had to be killed', async (t) => {
  const disk = `<devices><disk type='network' device='disk'><source protocol='rbd' name='pool/a'/></disk></devices>`;
  const machine: ResourceDefinition = {
    ...vm,
    place: 'here',
    definition: definition.replace('</domain>', `${disk}</domain>`),
  };
  const { libvirt, driver } = await start(t, 5_000);
  const domain = libvirt.define(machine.definition);
  domain.state = domainStates.crashed;
  t.match(await driver.run('monitor', machine), { outcome: 'stopped' }, 'it starts again at once');
  domain.state = domainStates.running;
  t.match(await driver.run('stop', machine, 0), { outcome: 'killed' });
});

t.test('a VM that libvirt has forgotten is still running', async (t) => {
  const root = t.testdir({ run: { libvirt: { qemu: { '100.pid': '42' } } }, proc: { '42': {} } });
  const { libvirt, driver } = await start(t, 5_000, { root });
  libvirt.define(definition);
  for (const operation of ['monitor', 'stop'] as const) {
    t.match(await driver.run(operation, vm), { outcome: 'unclear', detail: /its process is running/ });
  }
});

t.test('the UEFI variables of a VM are on the node that starts it', async (t) => {
  const file = '/var/lib/libvirt/qemu/nvram/100_VARS.fd';
  const nodes = await Promise.all(
    [1, 2].map(async (node) => {
      const root = join(t.testdirName, `node${node}`);
      mkdirSync(join(root, dirname(file)), { recursive: true });
      return { ...(await start(t, 5_000, { root })), file: join(root, file) };
    }),
  );
  const [one, two] = nodes;
  if (one === undefined || two === undefined) return t.fail();
  const uefi = definition.replace('</domain>', "<os firmware='efi'/></domain>");
  one.libvirt.define(uefi);
  writeFileSync(one.file, `first${'\xff'.repeat(100_000)}`);
  let { definition: stored } = await one.driver.vms.find('vm:100');
  const machine = (isHere = false): ResourceDefinition => ({
    ...vm,
    definition: stored,
    place: isHere ? 'here' : 'nowhere',
  });
  const take = (result: { readonly definition?: string }) => {
    stored = result.definition ?? stored;
  };
  t.notMatch(one.libvirt.domains.get('100')?.definition, /holdfast/);

  take(await two.driver.run('start', machine()));
  t.match(readFileSync(two.file, 'utf8'), /^first/, 'the first start elsewhere');
  t.notMatch(two.libvirt.domains.get('100')?.definition, /holdfast/, 'libvirt needs no copy of them');
  writeFileSync(two.file, 'changed by the guest');
  take((await two.driver.vms.definitions.sync(machine(true))).change ?? {});
  const second = two.libvirt.domains.get('100');
  if (second !== undefined) second.state = [5, 0];
  take(await one.driver.run('start', machine()));
  t.match(readFileSync(one.file, 'utf8'), 'changed by the guest', 'the second node was lost');

  writeFileSync(one.file, 'changed at the end');
  take(await one.driver.run('stop', machine()));
  take(await two.driver.run('start', machine()));
  t.match(readFileSync(two.file, 'utf8'), 'changed at the end', 'it was stopped in order');
  await two.driver.run('stop', machine());
  writeFileSync(two.file, 'changed by hand');
  take(await two.driver.run('start', machine()));
  t.match(readFileSync(two.file, 'utf8'), 'changed by hand', 'while it was off');
  t.equal((await two.driver.run('monitor', machine(true))).definition, undefined);
});

t.test('adding a VM reports what it would lose', async (t) => {
  const notes = "<domstatus><blockjobs active='yes'/></domstatus>";
  const { libvirt, driver } = await start(t, 5_000, { root: t.testdir({ run: { libvirt: { qemu: {} } } }) });
  t.same(await driver.remarks(vm), []);
  writeFileSync(join(t.testdirName, 'run/libvirt/qemu/100.xml'), notes);
  const devices = `<os firmware='efi'/><devices><tpm><backend type='emulator'/></tpm><hostdev type='pci'/></devices>`;
  takeSnapshot(libvirt.define(definition), 'one');
  const equipped = { ...vm, definition: definition.replace('</domain>', `${devices}</domain>`) };
  t.match(await driver.remarks(equipped), [/a move waits until a block job/]);
  const refusalOf = async (resource: ResourceDefinition) => (await driver.check(resource)).find(isAboutLeaving);
  t.match(await refusalOf(vm), { text: /snapshots/, effect: 'cannot-migrate-away' });
  t.match(await refusalOf(equipped), { text: /host device/, effect: 'cannot-migrate-away' });
});

const diskWith = (driver: string) =>
  `<disk type='file' device='disk'>${driver}<source file='/a.img'/><target dev='vda' bus='virtio'/></disk>`;
const withDisk = (driver: string, cpus = 4) =>
  full.replace('<vcpu>4', `<vcpu>${cpus}`).replace('</domain>', `<devices>${diskWith(driver)}</devices></domain>`);
const waiting = "<driver cache='none' error_policy='stop' rerror_policy='stop'/>";

const passing = "<driver error_policy='enospace'/>";

t.test('a VM without an error policy is started so that it pauses, and its definition stays as it is', async (t) => {
  const { libvirt, driver } = await start(t);
  const machine = { ...vm, definition: withDisk('<driver/>') };
  const domain = libvirt.define(machine.definition);
  const advice = async () => (await driver.check(machine)).filter(({ text }) => /error policy/.test(text));
  libvirt.run(domain, domain.definition);
  t.match(await advice(), [{ text: /its disk vda would pass .*'holdfast restart vm:100'/, effect: 'advice' }]);
  await driver.run('stop', machine);
  t.match(await driver.run('start', machine), { outcome: 'running', definition: undefined });
  t.same([domain.live, domain.definition], [withDisk(waiting), machine.definition]);
  t.same(await advice(), []);
  t.equal((await driver.run('monitor', machine)).definition, undefined, 'that is no edit');
});

t.test('that run has what libvirt has added to the definition', async (t) => {
  const { libvirt, driver } = await start(t);
  await driver.run('start', { ...vm, definition: withDisk('<driver/>').replace('<clock/>', '') });
  t.match(libvirt.domains.get('100')?.live, /error_policy='stop'.*<clock\/>/s);
});

t.test('on storage without O_DIRECT it starts with the page cache, and still pauses', async (t) => {
  const warnings: string[] = [];
  const { libvirt, driver } = await start(t, 5_000, { warn: (text) => void warnings.push(text) });
  libvirt.lacksDirectIo = true;
  const file = `${t.testdir({ 'a.img': 'x' })}/a.img`;
  const onFile = (element: string) => withDisk(element).replace('/a.img', file);
  t.match(await driver.run('start', { ...vm, definition: onFile('<driver/>') }), { outcome: 'running' });
  t.equal(libvirt.domains.get('100')?.live, onFile(waiting.replace(" cache='none'", '')));
  t.match(warnings, [/^vm:100 did not start with cache='none' \(.*O_DIRECT/]);
});

t.test('such a VM resumes from saved memory only where it has last run, and leaves none behind', async (t) => {
  for (const place of ['here', 'elsewhere'] as const) {
    const { libvirt, driver } = await start(t);
    const domain = Object.assign(libvirt.define(withDisk('<driver/>')), { isSaved: true, state: domainStates.saved });
    await driver.run('start', { ...vm, definition: domain.definition, place });
    t.same([libvirt.calls.includes('Restore 100'), domain.isSaved], [place === 'here', false], place);
  }
});

t.test('a VM whose disks pass errors to the guest is fixed where it runs', async (t) => {
  const { libvirt, driver, newDriver } = await start(t, 5_000, { root: t.testdir() });
  const uefi = (driver: string, cpus = 4) =>
    withDisk(driver, cpus).replace('<devices>', "<os firmware='efi'/><devices>");
  const stored = (xml: string): ResourceDefinition => ({
    ...vm,
    definition: joinDefinition({ xml, state: { variables: 'QUJD' } }),
  });
  const domain = libvirt.define(uefi(passing));
  domain.state = domainStates.running;
  const before = stored(uefi(passing));
  await driver.run('monitor', before);
  const flaw = driver.vms.flawOf(before);
  if (flaw === null) return t.fail();
  t.match(flaw.text, /^if its storage fails, its disk vda would pass the errors to the guest/);
  domain.definition = `${uefi(passing, 8)}\n`;
  const after = stored(uefi(waiting, 8));
  t.equal(await flaw.fix(), after.definition, 'it keeps its UEFI variables, and what an operator has just changed');
  t.equal(domain.definition, `${uefi(waiting, 8)}\n`);
  t.same(libvirt.calls, ['Define 100'], 'it runs on');
  for (const each of [driver, newDriver()]) t.equal((await each.run('monitor', after)).definition, undefined);
  t.equal(driver.vms.flawOf(after), null);
  libvirt.definitionRefusal = 'any words';
  await t.rejects(flaw.fix(), { code: 'HF_ARGUMENT', message: /rejects .*any words/ });
});

t.test('a stopped VM is fixed in its newest definition', async (t) => {
  const { libvirt, driver, newDriver } = await start(t);
  const machine = { ...vm, definition: withDisk(passing, 8) };
  const newest = withDisk(waiting, 8);
  t.equal(await driver.vms.flawOf(machine)?.fix(), newest, 'libvirt here does not know it');
  const domain = libvirt.define(withDisk(passing, 2));
  t.equal(await driver.vms.flawOf(machine)?.fix(), newest, 'it has run here long ago');
  for (const each of [newDriver(), driver]) {
    domain.definition = withDisk(passing, 2);
    t.match(await each.run('start', { ...vm, definition: newest }), { outcome: 'running', definition: undefined });
    t.equal(domain.definition, newest);
    await each.run('stop', { ...vm, definition: newest });
  }
  await driver.run('start', machine);
  await driver.run('stop', machine);
  domain.definition = withDisk(passing, 16);
  t.equal(await driver.vms.flawOf(machine)?.fix(), withDisk(waiting, 16), 'an operator has changed it here since');
  t.equal(domain.definition, withDisk(waiting, 16));
});

t.test('obstacles to migration are known before maintenance', async (t) => {
  const { bus, libvirt, driver } = await start(t);
  const domain = libvirt.define(definition);
  const refusals = async () =>
    (await driver.check({ sid: 'vm:100', agent: '', parameters: {}, definition })).filter(isAboutLeaving);
  t.same(await refusals(), []);
  takeSnapshot(domain, 'one');
  t.match(await refusals(), [
    { text: /^it cannot be live-migrated, because it has snapshots: /, effect: 'cannot-migrate-away' },
  ]);
  putIntoPath(t)(
    'virsh',
    'case "$2" in *node3*) echo "error: Host key verification failed." >&2; exit 1;; esac; echo "<capabilities></capabilities>"',
  );
  const settings = { migrateUri: 'qemu+ssh://{node}/system', nodes: ['node2', 'node3'], sids: ['vm:100', 'vm:gone'] };
  t.match(await findMoveProblems(settings, new Libvirt(bus)), [
    [
      'warning',
      {
        text: /^VMs cannot be live-migrated to node3, .*Host key verification failed.*: run "virsh --connect 'qemu\+ssh:\/\/node3/,
      },
    ],
  ]);
  t.same(await findMoveProblems({ ...settings, sids: [] }, new Libvirt(bus)), [], 'there is nothing to move');
});

t.test('libvirt events are passed on for managed VMs', async (t) => {
  const { libvirt, service, driver } = await start(t);
  const [monitors, syncs]: [string[], string[]] = [[], []];
  driver.onChange((sid) => monitors.push(sid));
  await driver.run('monitor', vm);
  const { uuid } = libvirt.define(definition);
  await driver.check(vm);
  driver.vms.definitions.onChange((sid) => syncs.push(sid));
  const emit = async (uuid: string, event: number): Promise<void> => {
    const path = `/org/libvirt/QEMU/domain/_${uuid.replaceAll('-', '_')}`;
    service.emit('/org/libvirt/QEMU', 'org.libvirt.Connect', 'DomainEvent', ['oii', path, event, 0]);
    // The answers come after the signal.
    await driver.check(vm);
  };
  await emit(uuid.replace('1', '9'), domainEvents.started);
  t.same([monitors, syncs], [[], []]);
  await emit(uuid, domainEvents.defined);
  t.same([monitors.length, syncs.length], [0, 1]);
  await emit(uuid, domainEvents.started);
  await emit(uuid, domainEvents.stopped);
  t.same([monitors, syncs.length], [['vm:100', 'vm:100'], 3]);
});

t.test('a duplicate is not resumed, and its definition is not stored', async (t) => {
  const { libvirt, driver } = await start(t);
  libvirt.define(definition.replace('<vcpu>4', '<vcpu>1')).state = domainStates.diskFull;
  const result = await driver.run('monitor', { ...vm, place: 'elsewhere' });
  t.equal(result.outcome, 'running');
  t.equal(result.definition, undefined);
  t.same(libvirt.calls, []);
});

t.test('a VM that does not execute is resumed or counts as down, unless a user or a job has paused it', async (t) => {
  const { libvirt, driver } = await start(t);
  const domain = libvirt.define(definition);
  const monitor = async (state: keyof typeof domainStates, isHere = true) => {
    domain.state = domainStates[state];
    const { outcome } = await driver.run('monitor', { ...vm, place: isHere ? 'here' : 'nowhere' });
    return [outcome, ...libvirt.calls.splice(0)];
  };
  t.same(await monitor('pausedByUser'), ['running']);
  t.same(await monitor('pausedForSnapshot'), ['running']);
  t.same(await monitor('pausedByQemu'), ['running', 'Resume 100']);
  t.same(await monitor('suspended'), ['running', 'PMWakeup 100']);
  t.same(await monitor('pausedByQemu', false), ['running'], 'a copy that is not assigned here is only observed');
  domain.needsReset = true;
  t.same(await monitor('pausedByQemu'), ['failed', 'Resume 100']);
  t.same(await monitor('pausedByWatchdog'), ['failed']);
  domain.isDumping = true;
  t.same(await monitor('pausedByWatchdog'), ['running']);
  t.match(await driver.run('stop', vm), { outcome: 'stopped', wasForced: true });
  t.same(libvirt.calls, ['Destroy 100'], 'a hung guest cannot shut down');
});

t.test('a failed ping of the guest agent counts only if the guest is to blame', async (t) => {
  const output = { stdout: '', stderr: 'error: Guest agent is not responding\n', truncated: false };
  let end: Awaited<ReturnType<typeof runProcess>> = { kind: 'exit', status: 0, ...output };
  const { libvirt, driver } = await start(t, 5_000, { runVirsh: async () => end });
  const channel = "<devices><channel type='unix'><target name='org.qemu.guest_agent.0'/></channel></devices>";
  const withAgent = { ...vm, definition: definition.replace('</domain>', `${channel}</domain>`) };
  t.match(driver.vms.guestAgent.obstacleOf(vm), /no channel/);
  t.equal(driver.vms.guestAgent.obstacleOf(withAgent), null);
  const domain = libvirt.define(withAgent.definition);
  domain.state = domainStates.running;
  const ping = () => driver.vms.guestAgent.ping(withAgent, 5_000);
  t.equal(await ping(), null);
  end = { kind: 'exit', status: 1, ...output };
  t.equal(await ping(), 'Guest agent is not responding');
  domain.state = domainStates.pausedForSnapshot;
  await t.rejects(ping(), /not responding/);
  Object.assign(domain, { state: domainStates.running, definition });
  await t.rejects(ping(), /no channel/, 'the channel was added after its start');
  end = { kind: 'timeout', survivors: [], ...output };
  await t.rejects(ping(), /no answer/);
});
