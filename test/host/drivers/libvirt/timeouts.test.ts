/** The timeouts of operations on VMs. */

import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { Bus } from '../../../../src/host/drivers/dbus/bus.js';
import { Libvirt } from '../../../../src/host/drivers/libvirt/libvirt.js';
import { VmDriver } from '../../../../src/host/drivers/libvirt/vm-driver.js';
import type { ProcessRequest } from '../../../../src/host/os/process.js';
import type { ResourceDefinition } from '../../../../src/ports/resource-driver.js';
import { domainStates, FakeLibvirt } from '../../../fixtures/drivers/fake-libvirt.js';
import { PrivateBus, ServiceError } from '../../../fixtures/drivers/private-bus.js';

const definition = `<domain type='kvm'><name>100</name><uuid>11111111-2222-3333-4444-555555555555</uuid></domain>`;
const vm: ResourceDefinition = { sid: 'vm:100', agent: '', parameters: {}, definition };

/** A node with one VM. Its virsh runs until `virsh.end` resolves, and then fails. */
async function start(t: Test, answerMs = 5_000) {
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
  /** The timeout of the first call of each method. */
  const limitsMs = new Map<string, number>();
  const watched: Pick<Bus, 'call' | 'watch'> = {
    watch: (watch) => bus.watch(watch),
    call: (call) => {
      if (!limitsMs.has(call.member)) limitsMs.set(call.member, call.timeoutMs);
      return bus.call(call);
    },
  };
  const virsh = { requests: [] as ProcessRequest[], end: Promise.resolve() };
  const driver = new VmDriver(new Libvirt(watched, { answerMs }), {
    migrateUri: () => 'qemu+ssh://{node}/system',
    times: { startMs: 200, stopMs: 50, pressAgainMs: 20, pollMs: 5 },
    runVirsh: async (_, request) => {
      virsh.requests.push(request);
      await virsh.end;
      return { kind: 'exit', status: 1, stdout: '', stderr: 'aborted', truncated: false };
    },
  });
  return { libvirt, driver, limitsMs, virsh, domain: libvirt.define(definition) };
}

t.test('libvirt gets the whole timeout of a start, and never less than for any call', async (t) => {
  const { driver, limitsMs, domain } = await start(t);
  t.match(await driver.run('start', vm, 900_000), { outcome: 'running' });
  t.ok(Number(limitsMs.get('Create')) > 800_000);
  await driver.run('stop', vm);
  limitsMs.clear();
  await driver.run('start', vm, 1);
  t.same([limitsMs.get('Create'), domain.state], [5_000, domainStates.running]);
});

t.test('the lookup of a new VM leaves libvirtd the time to start', async (t) => {
  const { driver, limitsMs } = await start(t, 20_000);
  await driver.vms.find('vm:100');
  t.ok(Number(limitsMs.get('DomainLookupByName')) > 60_000);
  t.equal(limitsMs.get('GetXMLDesc'), 20_000);
});

t.test('a start in progress is awaited until its timeout', async (t) => {
  const { driver, domain } = await start(t);
  domain.state = [3, 11];
  const started = driver.run('start', vm, 60_000);
  await sleep(600);
  domain.state = domainStates.running;
  t.match(await started, { outcome: 'running' });
});

t.test('a start waits for a hung libvirt only until its timeout', async (t) => {
  const { libvirt, driver } = await start(t, 100);
  libvirt.isHung = true;
  const started = driver.run('start', vm, 150);
  await Promise.race([started, sleep(5_000, null, { ref: false })]);
  libvirt.isHung = false;
  t.match(await started, { outcome: 'error' });
});

t.test('the queries of a monitor wait until its timeout', async (t) => {
  const { libvirt, driver, limitsMs, domain } = await start(t);
  domain.state = domainStates.running;
  t.match(await driver.run('monitor', vm, 300_000), { outcome: 'running' });
  for (const member of ['DomainLookupByUUID', 'HasManagedSaveImage', 'GetJobStats']) {
    t.ok(Number(limitsMs.get(member)) > 5_000, member);
  }
  libvirt.isHung = true;
  t.match(await driver.run('monitor', vm, 100), { outcome: 'unclear', detail: /no answer within 0\.\d+ s/ });
});

t.test('a guest gets the whole timeout of a stop', async (t) => {
  const { driver, domain } = await start(t);
  Object.assign(domain, { state: domainStates.running, presses: 15 });
  t.match(await driver.run('stop', vm, 60_000), { outcome: 'stopped' });
  t.same(domain.state, domainStates.shutDown);
});

t.test('a migration is throttled, and virsh outlasts its timeout a little', async (t) => {
  const { driver, virsh, domain } = await start(t);
  domain.state = domainStates.running;
  await driver.migrate(vm, 'node2');
  await driver.migrate({ ...vm, timeoutMigrateS: 7_200 }, 'node2');
  t.ok(virsh.requests[0]?.args.includes('--auto-converge'));
  t.same(
    virsh.requests.map(({ timeoutMs }) => timeoutMs),
    [1_260_000, 7_260_000],
  );
});

t.test('a migration can be cancelled before its job exists', async (t) => {
  const { libvirt, driver, virsh, domain } = await start(t);
  domain.state = domainStates.running;
  const onProgress = () => undefined;
  const early = await driver.migrate(vm, 'node2', { cancelled: AbortSignal.abort(), onProgress });
  t.match(early, { outcome: 'running', detail: /cancelled before it began/ });
  t.same(virsh.requests, []);

  const cancel = new AbortController();
  let refusals = 3;
  const aborted = new Promise<void>((resolve) => {
    libvirt.onAbort = () => {
      if (refusals-- > 0) throw new ServiceError('org.libvirt.Error', 'no job is active on the domain');
      resolve();
    };
  });
  virsh.end = aborted.then(() => sleep(20));
  const migration = driver.migrate(vm, 'node2', { cancelled: cancel.signal, onProgress });
  while (virsh.requests.length === 0) await sleep(5);
  cancel.abort();
  await sleep(50);
  t.equal(refusals, 3, 'another job may be running');
  domain.isLeaving = true;
  await aborted;
  domain.isLeaving = false;
  t.match(await migration, { outcome: 'running' });
  t.ok(refusals < 0, 'the abort is repeated until libvirt accepts it');
});
