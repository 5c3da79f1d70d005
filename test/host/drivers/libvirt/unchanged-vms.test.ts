/** An unchanged VM costs few calls, and nothing that happens to it is noticed later for that. */

import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import type { Bus } from '../../../../src/host/drivers/dbus/bus.js';
import { Libvirt } from '../../../../src/host/drivers/libvirt/libvirt.js';
import { UnchangedVms } from '../../../../src/host/drivers/libvirt/unchanged-vms.js';
import { VmDriver } from '../../../../src/host/drivers/libvirt/vm-driver.js';
import type { ResourceDefinition } from '../../../../src/ports/resource-driver.js';
import { domainEvents, domainStates } from '../../../fixtures/drivers/fake-libvirt.js';
import { nodeWithVm, vmWith } from '../../../fixtures/host/storage-host.js';

const statusFile = 'run/libvirt/qemu/web.xml';
const definitionFile = 'etc/libvirt/qemu/web.xml';

/** The VM runs, and has been monitored until that is routine. No event is sent unless a test does so. */
async function start(t: Test) {
  const root = t.testdir();
  const rewrite = (file: string, text = '') => {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, 'new'), text);
    renameSync(join(root, 'new'), join(root, file));
  };
  rewrite(statusFile);
  rewrite(definitionFile);
  const { bus, libvirt, vm: added } = await nodeWithVm(t, {}, vmWith());
  const calls: string[] = [];
  const signals: ((event: number) => void)[] = [];
  const domain = libvirt.define(added.definition);
  domain.state = domainStates.running;
  const path = `/org/libvirt/QEMU/domain/_${domain.uuid.replaceAll('-', '_')}`;
  const counting: Pick<Bus, 'call' | 'watch'> = {
    call: (call) => {
      calls.push(call.member);
      return bus.call(call);
    },
    watch: ({ onSignal }) => void signals.push((event) => onSignal('DomainEvent', [path, event], '')),
  };
  const clock = { nowMs: 0 };
  const unchangedVms = new UnchangedVms(counting, root, () => clock.nowMs);
  const driver = new VmDriver(new Libvirt(unchangedVms), { migrateUri: () => '', unchangedVms, root });
  const custody = { role: 'owner', index: 0, ranElsewhereIndex: 0, lateEdit: 'discard' } as const;
  const { definition } = await driver.vms.find(added.sid);
  const vm: ResourceDefinition = { ...added, definition, place: 'here', custody };
  const monitor = (timeoutMs?: number) => driver.run('monitor', vm, timeoutMs);
  const callsOf = async (work: () => Promise<unknown>) => {
    calls.length = 0;
    await work();
    return [...calls];
  };
  for (let i = 0; i < 2; i++) await monitor();
  t.same(await callsOf(monitor), ['GetJobStats'], 'a routine monitor is one call');
  const readXml = () => new Libvirt(unchangedVms).definitionOf(path);
  return { root, readXml, rewrite, libvirt, domain, driver, vm, monitor, callsOf, signals, clock };
}

type Node = Awaited<ReturnType<typeof start>>;

t.test('a sync and a check read no definition again', async (t) => {
  const { driver, vm, callsOf } = await start(t);
  const both = async () => [await driver.vms.definitions.sync(vm), await driver.check(vm)];
  await both();
  const asked = (await callsOf(both)).filter((member) => /XML|Lookup|^Get$/.test(member));
  t.same(asked, []);
});

const traces: Readonly<Record<string, (node: Node) => unknown>> = {
  'its status file': ({ rewrite }) => rewrite(statusFile),
  'an event': ({ signals }) => signals.map((send) => send(domainEvents.resumed)),
  'an event before another read': async ({ signals, readXml }) => {
    for (const send of signals) send(domainEvents.resumed);
    await readXml();
  },
  'the next sync': ({ driver, vm }) => driver.vms.definitions.sync(vm),
  'old age': ({ clock }) => Object.assign(clock, { nowMs: 600_000 }),
};

for (const [name, leave] of Object.entries(traces)) {
  t.test(`a pause is noticed through ${name} alone`, async (t) => {
    const node = await start(t);
    node.domain.state = domainStates.pausedByUser;
    await leave(node);
    for (let i = 0; i < 3; i++) t.match(await node.monitor(), { outcome: 'running', paused: 'other' });
  });
}

t.test('a crash, a migration and a hung libvirt are noticed without any trace', async (t) => {
  const { libvirt, domain, monitor, callsOf } = await start(t);
  const settle = async () => {
    domain.state = domainStates.running;
    for (let i = 0; i < 3; i++) await monitor();
    t.same(await callsOf(monitor), ['GetJobStats']);
  };
  domain.state = domainStates.migrated;
  t.match(await monitor(), { outcome: 'stopped', hasVanished: true });
  await settle();
  domain.state = domainStates.crashed;
  t.match(await monitor(), { outcome: 'stopped' });
  await settle();
  libvirt.isHung = true;
  t.match(await monitor(100), { outcome: 'unclear' });
});

t.test('an edit, the autostart flag and a block job are noticed without an event', async (t) => {
  const { root, rewrite, libvirt, domain, driver, vm, monitor } = await start(t);
  const findings = async () => (await driver.check(vm)).map(({ text }) => text).join();
  t.notMatch(await findings(), /whenever the node boots/);
  domain.autostart = true;
  mkdirSync(join(root, 'etc/libvirt/qemu/autostart'));
  symlinkSync('../web.xml', join(root, 'etc/libvirt/qemu/autostart/web.xml'));
  t.match(await findings(), /whenever the node boots/);
  rewrite(statusFile, "<blockjobs active='yes'>");
  await monitor();
  await monitor();
  t.match(driver.guests.migrationBlockers(), [{ reason: /a block job/ }]);
  libvirt.define(vm.definition.replace('</uuid>', '</uuid><title>edited</title>'));
  rewrite(definitionFile);
  t.match(await monitor(), { definition: /edited/ });
});

t.test('a VM that this node does not simply run is always monitored in full', async (t) => {
  const { root, driver, vm, monitor, callsOf } = await start(t);
  for (const other of [{ place: 'assigned' }, { place: 'elsewhere' }, { isToResume: true }] as const) {
    await monitor();
    t.ok((await callsOf(() => driver.run('monitor', { ...vm, ...other }))).includes('GetState'));
  }
  rmSync(join(root, statusFile));
  for (let i = 0; i < 3; i++) t.ok((await callsOf(monitor)).includes('GetXMLDesc'), 'it has no status file');
});
