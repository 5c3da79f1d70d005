import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { Bus } from '../../src/host/drivers/dbus/bus.js';
import { Libvirt } from '../../src/host/drivers/libvirt/libvirt.js';
import { VmDriver } from '../../src/host/drivers/libvirt/vm-driver.js';
import { ContainerDriver } from '../../src/host/drivers/systemd/container-driver.js';
import { Systemd } from '../../src/host/drivers/systemd/systemd.js';
import { UnitDriver } from '../../src/host/drivers/systemd/unit-driver.js';
import { HostLoadMeter } from '../../src/host/load-meter.js';
import type { ResourceDefinition, ResourceDriver } from '../../src/ports/resource-driver.js';
import { FakeSystemd } from '../fixtures/drivers/fake-systemd.js';
import { PrivateBus } from '../fixtures/drivers/private-bus.js';

const mebibyte = 1024 ** 2;

/** A node with a fake systemd, and with control groups and processes that are only files. */
async function start(t: Test) {
  const server = new PrivateBus();
  await server.start();
  const systemd = new FakeSystemd();
  await systemd.start(server.socketPath);
  const bus = new Bus({ socketPath: server.socketPath });
  t.teardown(async () => {
    bus.close();
    await server.remove();
  });
  const root = t.testdir({});
  const options = { systemdDirectory: root, controlGroups: root };
  const client = new Systemd(bus);
  const drivers: ResourceDriver[] = [
    new UnitDriver(client, options),
    new ContainerDriver(client, bus, options),
    new VmDriver(new Libvirt(bus), { migrateUri: () => '', root }),
  ];
  return { systemd, root, ...meterOf(drivers) };
}

/** Returns a meter whose clock is frozen, except that each measurement comes ten seconds after the last. */
function meterOf(drivers: readonly ResourceDriver[]) {
  let nowMs = 0;
  const searches = new Set<{ readonly type: string }>();
  for (const driver of drivers) {
    const find = driver.findUsage?.bind(driver) ?? (async () => null);
    driver.findUsage = (definition) => {
      const search = { type: driver.type };
      searches.add(search);
      return find(definition).finally(() => searches.delete(search));
    };
  }
  const meter = new HostLoadMeter(new Map(drivers.map((driver) => [driver.type, driver])), () => nowMs);
  const measure = async (resources: readonly ResourceDefinition[], types = drivers.map(({ type }) => type)) => {
    const told = meter.services(resources);
    // Each resource takes the meter one turn, and perhaps a search.
    for (let turns = 0; turns <= resources.length; turns++) {
      await turn();
      while ([...searches].some(({ type }) => types.includes(type))) await sleep(1);
    }
    nowMs += 10_000;
    return told;
  };
  return { meter, measure };
}

function resource(sid: string, more: Partial<ResourceDefinition> = {}): ResourceDefinition {
  return { sid, agent: '', parameters: {}, definition: '', ...more };
}

/** Writes files of one directory. */
function write(directory: string, files: Readonly<Record<string, string>>): void {
  mkdirSync(directory, { recursive: true });
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
}

function cpuStat(usedS: number): Record<string, string> {
  return { 'cpu.stat': `usage_usec ${usedS * 1e6}\nuser_usec 1\nsystem_usec 2\n` };
}

const memory = {
  'memory.current': `${100 * mebibyte}\n`,
  'memory.stat': `anon 1\nfile ${50 * mebibyte}\ninactive_anon 3\nactive_file 4\ninactive_file ${30 * mebibyte}\n`,
};

t.test('the usage of units and containers comes from their cgroups', async (t) => {
  const { systemd, root, meter, measure } = await start(t);
  const groups = { web: join(root, 'system.slice/web.service'), ct: 'machine.slice/systemd-nspawn@box.service' };
  const runs = { active: 'active', sub: 'running' };
  systemd.add('web.service', { ...runs, properties: { ControlGroup: ['s', '/system.slice/web.service'] } });
  systemd.add('systemd-nspawn@box.service', { ...runs, properties: { ControlGroup: ['s', `/${groups.ct}`] } });
  const limits = { 'cpu.max': '150000 100000\n', 'memory.max': `${512 * mebibyte}\n` };
  write(groups.web, { ...cpuStat(100), ...memory, ...limits });
  write(join(root, groups.ct), { ...cpuStat(7), ...memory, 'cpu.max': 'max 100000\n', 'memory.max': 'max\n' });
  write(join(root, 'machine.slice/systemd-nspawn@stranger.service'), cpuStat(7));
  const here = [resource('unit:site', { parameters: { unit: 'web.service' } }), resource('ct:box'), resource('ocf:ip')];

  t.same(await measure(here), [], 'nothing is known yet');
  write(groups.web, cpuStat(105));
  t.same(await measure(here), [], 'an average needs two measurements');
  const memoryBytes = 70 * mebibyte;
  const web = { sid: 'unit:site', cpus: 0.5, memoryBytes, maxCpus: 1.5, maxMemoryBytes: 512 * mebibyte };
  const box = { sid: 'ct:box', cpus: 0, memoryBytes, maxCpus: 0, maxMemoryBytes: 0 };
  t.same(await measure(here), [web, box]);
  t.equal(meter.otherGuests(here), 1, 'the stranger');
  t.equal(meter.otherGuests([...here, resource('ct:dead')]), 1, 'a managed guest that has died hides no other');
  t.equal(systemd.count('Get ControlGroup'), 2, 'systemd is not asked again');

  write(groups.web, cpuStat(2));
  await measure(here);
  t.match(await measure(here), [{ cpus: 0.2 }, box], 'a restart counts from zero again');
  rmSync(groups.web, { recursive: true });
  systemd.add('web.service');
  await measure(here);
  t.same(await measure(here), [box], 'it has stopped');
  rmSync(join(root, groups.ct, 'memory.current'));
  await measure(here);
  t.same(await measure(here), [], 'the kernel does not account for memory');
  t.equal(systemd.count('Get ControlGroup'), 2);
});

t.test('the usage of a VM comes from its process, and libvirt is not queried', async (t) => {
  const { root, meter, measure } = await start(t);
  const definition =
    '<domain><name>my db</name><uuid>11111111-2222-3333-4444-555555555555</uuid><memory unit="GiB">2</memory><vcpu>4</vcpu></domain>';
  const here = [resource('vm:100', { definition })];
  const state = (userTicks: number) => ({
    stat: `145 (a ) 1 (b) S 1 144 144 0 -1 138412416 6976 0 0 0 ${userTicks} 50 0 0 20 0 4 0 1459515 1540456448 44704\n`,
    status: 'Name:\tqemu\nVmHWM:\t  999999 kB\nVmRSS:\t  1024 kB\nThreads:\t4\n',
  });
  const files = { 'my db.pid': '145', 'my db.xml': '', 'other.pid': '146', 'other.xml': '', 'driver.pid': '9' };
  write(join(root, 'run/libvirt/qemu'), files);
  write(join(root, 'proc/145'), state(1_000));
  await measure(here);
  write(join(root, 'proc/145'), state(3_500));
  await measure(here);
  const load = { sid: 'vm:100', cpus: 2.5, memoryBytes: mebibyte, maxCpus: 4, maxMemoryBytes: 2048 * mebibyte };
  t.same(await measure(here), [load]);
  t.equal(meter.otherGuests(here), 1);
  t.equal(meter.otherGuests([resource('vm:dead', { definition: definition.replace('my db', 'dead') })]), 2);
  rmSync(join(root, 'proc/145'), { recursive: true });
  await measure(here);
  t.same(await measure(here), []);
});

t.test('a hung systemd blocks nothing, and its figures disappear', async (t) => {
  const usage = { cpuMs: 0, memoryBytes: 1, maxCpus: 0, maxMemoryBytes: 0 };
  const driver = (type: string, findUsage: ResourceDriver['findUsage']) =>
    ({ type, findUsage }) as unknown as ResourceDriver;
  const hung = new Promise<never>(() => undefined);
  const { measure } = meterOf([
    driver('unit', async ({ sid }) => (sid === 'unit:new' ? hung : () => usage)),
    driver('ct', async () => Promise.reject(new Error('no answer'))),
    driver('vm', async () => () => usage),
  ]);
  const sids = (told: readonly { readonly sid: string }[]) => told.map(({ sid }) => sid);
  const here = [resource('unit:old'), resource('vm:1'), resource('ct:a')];
  await measure(here);
  await measure(here);
  t.same(sids(await measure(here)), ['unit:old', 'vm:1']);
  const more = [resource('unit:new'), ...here];
  for (let round = 0; round < 11; round++) {
    t.same(sids(await measure(more, ['vm', 'ct'])), ['unit:old', 'vm:1'], 'the last figures, for two minutes');
  }
  await measure(more, ['vm', 'ct']);
  t.same(sids(await measure(more, ['vm', 'ct'])), ['vm:1']);
});

t.test('a figure that other agents would reject is not reported', async (t) => {
  const read = () => ({ cpuMs: 0, memoryBytes: 1, maxCpus: 0, maxMemoryBytes: 2 ** 61 });
  const { measure } = meterOf([{ type: 'vm', findUsage: async () => read } as unknown as ResourceDriver]);
  for (let round = 0; round < 3; round++) t.same(await measure([resource('vm:1')]), []);
});

t.test('a node reports its huge pages, and the ARC above its minimum as free', async (t) => {
  const pages = { nr_hugepages: '100\n', free_hugepages: '60\n', resv_hugepages: '10\n' };
  const root = t.testdir({
    proc: { meminfo: 'Hugepagesize:       2048 kB\n', spl: { kstat: { zfs: {} } } },
    sys: { kernel: { mm: { hugepages: { 'hugepages-2048kB': pages, 'hugepages-1048576kB': { nr_hugepages: '0' } } } } },
  });
  const meter = new HostLoadMeter(new Map(), undefined, root);
  const pool = { pageKiB: 2_048, isDefault: true, bytes: 200 * mebibyte, freeBytes: 100 * mebibyte, canGrow: false };
  t.same(meter.node().hugePages, [pool]);
  mkdirSync(join(root, 'etc/libvirt/hooks/qemu.d/reserve'), { recursive: true });
  t.same(meter.node().hugePages, [{ ...pool, canGrow: true }]);
  const usedWith = (minBytes: number): number => {
    const rows = `hdr_size    4    1\nc_min       4    ${minBytes}\nsize        4    ${2 ** 50}\n`;
    writeFileSync(join(root, 'proc/spl/kstat/zfs/arcstats'), rows);
    return meter.node().usedMemoryBytes;
  };
  t.equal(usedWith(mebibyte), 0);
  t.ok(usedWith(2 ** 50) > 0);
});
