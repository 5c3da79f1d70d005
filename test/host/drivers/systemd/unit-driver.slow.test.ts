import { readdirSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { Bus } from '../../../../src/host/drivers/dbus/bus.js';
import { busErrors, DBusError } from '../../../../src/host/drivers/dbus/messages.js';
import { findBootStart } from '../../../../src/host/drivers/systemd/boot-start.js';
import { ContainerDriver } from '../../../../src/host/drivers/systemd/container-driver.js';
import { Systemd } from '../../../../src/host/drivers/systemd/systemd.js';
import { UnitDriver } from '../../../../src/host/drivers/systemd/unit-driver.js';
import { runChild } from '../../../../src/host/os/process.js';
import { Inspections } from '../../../../src/host/storage/inspections.js';
import { inspectPath } from '../../../../src/host/storage/paths.js';
import type { ResourceDefinition } from '../../../../src/ports/resource-driver.js';
import { commands, FakeSystemd, type FakeUnit } from '../../../fixtures/drivers/fake-systemd.js';
import { PrivateBus } from '../../../fixtures/drivers/private-bus.js';

/** With this, only signals can wake the driver. */
const neverMs = 2 ** 31 - 1;

async function start(t: Test, pollMs = neverMs) {
  const server = new PrivateBus();
  await server.start();
  const fake = new FakeSystemd();
  await fake.start(server.socketPath);
  const bus = new Bus({ socketPath: server.socketPath, pauseMs: 50 });
  t.teardown(async () => {
    bus.close();
    await server.remove();
  });
  const systemd = new Systemd(bus, pollMs);
  const options = { systemdDirectory: tmpdir(), times: { proveMs: 100, stopAgainMs: 50, killedMs: 1_000 } };
  const units = new UnitDriver(systemd, options);
  const containers = new ContainerDriver(systemd, bus, options);
  return { server, fake, systemd, units, containers };
}

function resource(sid: string, parameters: Record<string, string> = {}): ResourceDefinition {
  return { sid, agent: '', parameters, definition: '' };
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await sleep(5);
}

const nginx = resource('unit:nginx.service');

/** True if the driver waits for the end of a start. */
function isWaiting(fake: FakeSystemd): boolean {
  const started = fake.calls.indexOf('StartUnit nginx.service');
  const hasProbed = started !== -1 && fake.calls.includes('ListUnitsByNames nginx.service', started);
  return hasProbed && fake.count('Subscribe') > 0;
}

t.test('a unit starts, runs and stops', async (t) => {
  const { fake, units } = await start(t);
  fake.add('nginx.service');
  t.match(await units.run('monitor', nginx), { outcome: 'stopped' });
  t.match(await units.run('start', nginx), {
    outcome: 'running',
    detail: 'start of unit:nginx.service: it is running',
  });
  t.match(await units.run('monitor', nginx), { outcome: 'running' });
  t.match(await units.run('stop', nginx), { outcome: 'stopped' });
  t.match(await units.run('monitor', nginx), { outcome: 'stopped' });
});

t.test('a job that takes time', async (t) => {
  const { fake, units } = await start(t);
  fake.add('nginx.service', { onStart: 'waits' });
  const started = units.run('start', nginx);
  await until(() => isWaiting(fake));
  fake.end('nginx.service', 'active');
  t.match(await started, { outcome: 'running' });
});

t.test('a change of a running unit is reported once', async (t) => {
  const { fake, units } = await start(t);
  const changed: string[] = [];
  units.onChange((sid) => changed.push(sid));
  for (const name of ['nginx.service', 'other.service']) fake.add(name);
  await units.run('start', nginx);
  await until(() => changed.length === 1); // the first signals may have been missed
  fake.change('other.service', 'active');
  fake.change('nginx.service', 'failed');
  await until(() => changed.length === 2);
  t.same(changed, ['unit:nginx.service', 'unit:nginx.service']);
  t.match(await units.run('monitor', nginx), { outcome: 'stopped' });
  fake.change('nginx.service', 'active');
  fake.end('other.service', 'active');
  await units.run('monitor', nginx);
  t.same(changed.slice(2), ['unit:nginx.service'], 'a start by hand is reported too');
});

t.test('systemd gets time to restart a unit that has exited', async (t) => {
  const { fake, units } = await start(t, 20);
  const unit = fake.add('nginx.service', { active: 'activating', sub: 'auto-restart' });
  const looked = units.run('monitor', nginx);
  await until(() => fake.count('ListUnitsByNames') > 1);
  Object.assign(unit, { active: 'active', sub: 'running' });
  t.match(await looked, { outcome: 'running' });
});

t.test('a unit that exits right after its start is already being watched', async (t) => {
  const { fake, units } = await start(t);
  const changed: string[] = [];
  units.onChange((sid) => changed.push(sid));
  fake.add('nginx.service', { onStart: 'waits' });
  const started = units.run('start', nginx);
  await until(() => isWaiting(fake) && changed.length === 1);
  fake.end('nginx.service', 'active');
  fake.change('nginx.service', 'failed');
  await until(() => changed.length === 2);
  await started;
  t.equal(changed[1], 'unit:nginx.service');
});

t.test('a signal that is lost costs only time', async (t) => {
  const { fake, units } = await start(t, 20);
  const unit = fake.add('nginx.service', { onStart: 'waits' });
  const started = units.run('start', nginx);
  await until(() => fake.count('StartUnit') === 1);
  Object.assign(unit, { active: 'active', job: 0 });
  t.match(await started, { outcome: 'running' });
});

t.test('a start that takes too long', async (t) => {
  const { fake, units } = await start(t, 20);
  fake.add('nginx.service', { onStart: 'waits' });
  const detail = 'start of unit:nginx.service: it did not start within 0.1 s';
  t.match(await units.run('start', nginx, 100), { outcome: 'error', detail });
});

t.test('the bus is killed and restarted during a start', async (t) => {
  const { server, fake, units } = await start(t, 20);
  fake.add('nginx.service', { onStart: 'waits' });
  const started = units.run('start', nginx);
  await until(() => isWaiting(fake));
  await server.kill();
  await server.start();
  await fake.start(server.socketPath);
  fake.end('nginx.service', 'active');
  t.match(await started, { outcome: 'running' });
});

t.test('calls are retried if the bus or systemd restarts', async (t) => {
  const { server, fake, units } = await start(t);
  fake.add('nginx.service', { active: 'active' });
  const restartBus = async () => {
    await server.kill();
    await server.start();
  };
  for (const restart of [restartBus, () => fake.stop()]) {
    fake.isHung = true;
    const looks = fake.count('ListUnitsByNames');
    const monitored = units.run('monitor', nginx);
    await until(() => fake.count('ListUnitsByNames') > looks);
    await restart();
    fake.isHung = false;
    await fake.start(server.socketPath);
    t.match(await monitored, { outcome: 'running' });
  }
});

t.test('a service whose program fails was active for a moment', async (t) => {
  const { fake, units } = await start(t);
  // The exit status, the outcome, and the reason.
  const rows = [
    [3, 'failed', 'its program exited with status 3'],
    [203, 'unable', 'its program is missing or cannot be run'],
  ] as const;
  for (const [status, outcome, reason] of rows) {
    const properties = {
      Type: ['s', 'simple'],
      Result: ['s', 'exit-code'],
      ExecMainStatus: ['i', status],
    } as const;
    fake.add('nginx.service', { onStart: 'fails', properties });
    const detail = `${reason}: see 'journalctl -u nginx.service'`;
    const failed = { outcome, detail: `start of unit:nginx.service: ${detail}` };
    t.match(await units.run('start', nginx), failed);
    t.match(await units.run('monitor', nginx), {
      outcome: 'stopped',
      detail: `monitor of unit:nginx.service: ${detail}`,
    });
    t.match(await units.run('start', nginx), failed);
    t.match(fake.calls.slice(fake.calls.lastIndexOf('ResetFailedUnit nginx.service')), [
      'ResetFailedUnit nginx.service',
      'StartUnit nginx.service',
    ]);
  }
});

t.test('a unit that systemd is about to restart has failed, and must be stopped', async (t) => {
  const { fake, units } = await start(t);
  const properties = { Type: ['s', 'simple'], Result: ['s', 'exit-code'], ExecMainStatus: ['i', 203] } as const;
  fake.add('nginx.service', { onStart: 'loops', properties });
  t.match(await units.run('start', nginx), { outcome: 'failed' });
  t.match(await units.run('monitor', nginx), { outcome: 'failed' });
  t.match(await units.run('stop', nginx), { outcome: 'stopped' });
});

t.test('a unit that is missing or masked is a reason to try another node', async (t) => {
  const { fake, units } = await start(t);
  for (const [load, reason] of [
    ['not-found', 'Unit nginx.service not found.'],
    ['masked', 'Unit nginx.service is masked.'],
  ] as const) {
    const unit = fake.add('nginx.service', { load });
    const refused = { outcome: 'unable', detail: `start of unit:nginx.service: ${reason} Fix that` };
    const { detail, ...result } = await units.run('start', nginx);
    t.match({ ...result, detail: detail.slice(0, refused.detail.length) }, refused);
    t.match(await units.run('monitor', nginx), { outcome: 'stopped' });
    t.match(await units.run('stop', nginx), { outcome: 'stopped' });
    unit.active = 'active';
    t.match(await units.run('monitor', nginx), { outcome: 'running' }, 'its file was removed while it ran');
    t.match(await units.run('start', nginx), { outcome: 'running' });
  }
});

t.test('a unit that exits before it is asked to stop', async (t) => {
  const { fake, units } = await start(t);
  fake.add('nginx.service', { active: 'active', onStop: 'gone' });
  t.match(await units.run('stop', nginx), { outcome: 'stopped' });
});

t.test('a unit that does not stop is killed at the deadline', async (t) => {
  const { fake, units } = await start(t);
  for (const [timeoutMs, detail] of [
    [100, 'it did not stop within 0.1 s, and was killed'],
    [0, 'it was killed'],
  ] as const) {
    fake.add('nginx.service', { active: 'active', sub: 'running', onStop: 'deaf', processes: ['nginx'] });
    t.match(await units.run('stop', nginx, timeoutMs), {
      outcome: 'stopped',
      wasForced: true,
      detail: `stop of unit:nginx.service: ${detail}`,
    });
    t.equal(fake.units.get('nginx.service')?.active, 'inactive', 'it no longer counts as failed');
  }
});

t.test('a unit has stopped only when its processes are gone', async (t) => {
  const { fake, units } = await start(t);
  const unit = fake.add('nginx.service', { active: 'failed', processes: ['worker'] });
  t.match(await units.run('monitor', nginx), { outcome: 'failed' });
  t.match(await units.run('stop', nginx), { outcome: 'stopped' });
  Object.assign(unit, { active: 'inactive', processes: ['left by KillMode=process'] });
  t.match(await units.run('stop', nginx), { outcome: 'stopped' });
  t.same(unit.processes, []);
  Object.assign(unit, { active: 'failed' });
  // A process that hangs in the kernel survives.
  Object.defineProperty(unit, 'processes', { get: () => ['writer'], set: () => undefined });
  const detail = 'stop of unit:nginx.service: 1 (writer) survived SIGKILL';
  t.match(await units.run('stop', nginx), { outcome: 'error', detail });
});

t.test('a monitor operation waits for a unit that is being stopped outside Holdfast', async (t) => {
  const { fake, units } = await start(t);
  fake.add('nginx.service', { active: 'deactivating', job: 7 });
  const monitored = units.run('monitor', nginx);
  await until(() => fake.count('ListUnitsByNames') === 1 && fake.count('Subscribe') === 1);
  fake.end('nginx.service', 'inactive');
  t.match(await monitored, { outcome: 'stopped' });
  fake.add('nginx.service', { active: 'deactivating' });
  t.match(await units.run('monitor', nginx, 50), { outcome: 'unclear' }, 'it may still run');
});

t.test('500 monitor operations are one call, and one bad name does not spoil the others', async (t) => {
  const { fake, units } = await start(t);
  const names = Array.from({ length: 500 }, (_, index) => `web-${index}.service`);
  for (const name of names) fake.add(name, { active: name.endsWith('7.service') ? 'active' : 'inactive' });
  const monitor = (name: string) => units.run('monitor', resource(`unit:${name}`));
  const results = await Promise.all(names.map(monitor));
  t.same(
    results.map(({ outcome }) => outcome),
    names.map((name) => (name.endsWith('7.service') ? 'running' : 'stopped')),
  );
  t.equal(fake.count('ListUnitsByNames'), 1);
  const some = await Promise.all(['web-7.service', 'refused.service', 'web-8.service'].map(monitor));
  t.same(
    some.map(({ outcome }) => outcome),
    ['running', 'unclear', 'stopped'],
  );
});

t.test('without systemd or without D-Bus, the result says what is missing', async (t) => {
  const bus = new Bus({ socketPath: '/nowhere/bus', pauseMs: 50 });
  t.teardown(() => bus.close());
  const run = (systemdDirectory: string, operation: 'start' | 'stop' | 'monitor') =>
    new UnitDriver(new Systemd(bus), { systemdDirectory }).run(operation, nginx);
  for (const operation of ['start', 'stop', 'monitor'] as const) {
    t.match(await run('/nowhere', operation), { outcome: 'unable', detail: /systemd is not running/ });
  }
  // The unit may run, so no other node may start it.
  for (const operation of ['stop', 'monitor'] as const) {
    const detail = /D-Bus is not available .*: install and start dbus/;
    t.match(await run(tmpdir(), operation), { outcome: 'unclear', detail });
  }
  t.match(await run(tmpdir(), 'start'), { outcome: 'unclear', detail: /systemd does not answer/ });
});

t.test('definitions are checked', async (t) => {
  const { units, containers } = await start(t);
  await units.validate(nginx);
  await units.validate(resource('unit:srv.mount'));
  await units.validate(resource('unit:db', { unit: 'postgresql@15-main.service' }));
  await containers.validate(resource('ct:web-1.example'));
  const refused: [ResourceDefinition, RegExp][] = [
    [resource('unit:nginx'), /did you mean nginx.service/],
    [resource('unit:backup.timer'), /name a .service or a .mount/],
    [resource('unit:db', { unit: 'postgresql@.service' }), /name a .service or a .mount/],
    [resource('unit:db', { unit: 'a/b.service' }), /name a .service or a .mount/],
    [resource('unit:nginx.service', { port: '80' }), /has no parameter port/],
    [{ ...nginx, agent: 'ocf:heartbeat:nginx' }, /needs no resource agent/],
  ];
  for (const [definition, message] of refused) {
    await t.rejects(units.validate(definition), { code: 'HF_ARGUMENT', message });
    t.match(await units.run('start', definition), { outcome: 'unable' });
  }
  for (const definition of [resource('ct:a..b'), resource('ct:web-'), resource('ct:web', { a: 'b' })]) {
    await t.rejects(containers.validate(definition), { code: 'HF_ARGUMENT' });
  }
});

t.test('no container is added that systemd-nspawn refuses, but one that exists stays manageable', async (t) => {
  const { fake, containers } = await start(t);
  for (const name of ['a', '0', 'a--b.c-1.D', 'x'.repeat(64)]) await containers.validate(resource(`ct:${name}`));
  // What `systemd-nspawn --machine` of systemd 252 calls invalid.
  for (const name of ['web_1', '-a', 'a-', 'a-.b', 'a.-b', '.a', 'a.', 'a..b', 'x'.repeat(65)]) {
    await t.rejects(containers.validate(resource(`ct:${name}`)), {
      code: 'HF_ARGUMENT',
      message: /for example ct:web-1$/,
    });
  }
  fake.add('systemd-nspawn@web_1.service', { active: 'active', sub: 'running' });
  const known = resource('ct:web_1');
  t.match(await containers.run('monitor', known), { outcome: 'running' });
  t.match(await containers.run('stop', known), { outcome: 'stopped' });
});

t.test('units that start at boot', async (t) => {
  const { fake, systemd } = await start(t);
  const add = (name: string, properties: Record<string, readonly [string, unknown]>) => fake.add(name, { properties });
  add('graphical.target', {});
  add('multi-user.target', { WantedBy: ['as', ['graphical.target']] });
  add('enabled.service', { UnitFileState: ['s', 'enabled'], WantedBy: ['as', ['multi-user.target']] });
  add('idle.service', { WantedBy: ['as', ['other.service']] });
  add('other.service', { WantedBy: ['as', ['idle.service']] });
  add('listens.socket', { UnitFileState: ['s', 'enabled'] });
  add('listens.service', { TriggeredBy: ['as', ['listens.socket']] });
  add('needed.service', { WantedBy: ['as', ['idle.service']], RequiredBy: ['as', ['multi-user.target']] });
  add('srv.mount', { UnitFileState: ['s', 'generated'], RequiredBy: ['as', ['multi-user.target']] });
  const found = (unit: string) => findBootStart(systemd, unit);
  t.equal(await found('idle.service'), null);
  t.match(await found('enabled.service'), {
    reason: 'it is enabled',
    remedy: "run 'systemctl disable enabled.service'",
  });
  t.match(await found('listens.service'), {
    reason: 'listens.socket starts it',
    remedy: "run 'systemctl disable --now listens.socket'",
  });
  t.match(await found('needed.service'), { reason: 'multi-user.target needs it' });
  t.match(await found('srv.mount'), { remedy: /noauto/ });
  for (const kind of ['BoundBy', 'UpheldBy', 'OnSuccessOf']) {
    add(`${kind}.service`, { [kind]: ['as', ['enabled.service']] });
    t.match(await found(`${kind}.service`), { reason: 'enabled.service needs it' });
  }
});

t.test('a check finds units that are missing or masked, and fixes those that start at boot', async (t) => {
  const { fake, units, containers } = await start(t);
  fake.add('graphical.target');
  fake.add('a.service');
  fake.add('b.service', { load: 'masked' });
  fake.add('c.service', { properties: { UnitFileState: ['s', 'enabled'] } });
  t.same(await units.check(resource('unit:a.service')), []);
  t.match(await units.check(resource('unit:b.service')), [
    { text: /masked: run 'systemctl unmask/, effect: 'cannot-run-yet' },
  ]);
  t.match(await units.check(resource('unit:none.service')), [
    { text: /^there is no none.service/, effect: 'cannot-run-yet' },
  ]);
  const [atBoot] = await units.check(resource('unit:c.service'));
  t.match(atBoot, { text: /\(it is enabled\): run 'systemctl disable c.service'$/, effect: 'unsafe' });
  await atBoot?.fix?.();
  t.same(await units.check(resource('unit:c.service')), []);
  fake.add('a.service', { active: 'active', sub: 'running' });
  t.match(await units.check({ ...resource('unit:a.service'), place: 'elsewhere' }), [{ text: /so it runs twice/ }]);
  fake.add(webUnit);
  t.match(await containers.check(web), [{ text: /^there is no container web/, effect: 'cannot-run-yet' }]);
});

const web = resource('ct:web');
const webUnit = 'systemd-nspawn@web.service';

t.test('the data of a container is its root and what it binds, and that of a mount unit is its source', async (t) => {
  const { server, fake, systemd } = await start(t);
  const root = t.testdir({
    web: {},
    uploads: {},
    'web.raw': '',
    etc: { systemd: { nspawn: {} } },
  });
  const bus = new Bus({ socketPath: server.socketPath });
  t.teardown(() => bus.close());
  const containers = new ContainerDriver(systemd, bus, { root });
  const found = async (driver: UnitDriver, definition: ResourceDefinition) =>
    [...(await driver.locateDisks(definition))].map(([path, location]) => [path.replace(root, ''), location !== null]);
  t.same(await found(containers, web), [['/var/lib/machines/web/', false]]);
  fake.images.add('web');
  fake.imagePath = `${root}/web.raw`;
  t.same(await found(containers, web), [['/web.raw', true]]);
  fake.imagePath = `${root}/web`;
  const binds = `[Files]\r\nBind = ${root}/uploads:/srv\r\nBind=/dev/fuse\n#Bind=/old\nBindReadOnly=/usr\n`;
  writeFileSync(`${root}/etc/systemd/nspawn/web.nspawn`, binds);
  t.same(await found(containers, web), [
    ['/web/', true],
    ['/uploads/', true],
  ]);
  writeFileSync(`${root}/web/init`, '');
  const isEmpty = async (name: string) =>
    (await inspectPath(`${root}/${name}/`, new Inspections(runChild), '/')).isEmpty;
  t.same([await isEmpty('web'), await isEmpty('uploads')], [false, true]);

  const [units, mount] = [new UnitDriver(systemd, { systemdDirectory: tmpdir() }), resource('unit:srv.mount')];
  t.same([units.hasDisks(mount), units.hasDisks(nginx)], [true, false]);
  fake.add('srv.mount', {
    properties: { FragmentPath: ['s', `${root}/unit`], DropInPaths: ['as', [`${root}/drop-in`]] },
  });
  writeFileSync(`${root}/unit`, '[Mount]\nWhat=tmpfs\n');
  t.same(await found(units, mount), [['srv.mount', false]]);
  for (const source of [`${root}/uploads`, 'nas:/srv']) {
    writeFileSync(`${root}/drop-in`, `[Mount]\nWhat=${source}\n`);
    t.same(await found(units, mount), [['srv.mount', true]]);
  }
});

t.test('a container starts and stops', async (t) => {
  const { fake, containers } = await start(t);
  const detail = 'start of ct:web: there is no container web: put it in /var/lib/machines/web';
  t.match(await containers.run('start', web), { outcome: 'unable', detail });
  fake.images.add('web');
  fake.add(webUnit);
  t.match(await containers.run('start', web), { outcome: 'running' });
  t.match(await containers.run('monitor', web), { outcome: 'running' });
  t.match(await containers.run('stop', web), { outcome: 'stopped' });
  t.equal(fake.count('KillMachine'), 0);
});

t.test('a container whose start the guard refuses is not a duplicate', async (t) => {
  // No job ends here, so no signal wakes the driver.
  const { fake, containers } = await start(t, 20);
  fake.add(webUnit, { active: 'activating', sub: 'start-pre' });
  const result = containers.run('monitor', web);
  await sleep(200);
  fake.change(webUnit, 'inactive');
  t.match(await result, { outcome: 'stopped' });
});

t.test("a stop request that a container's init has missed is repeated", async (t) => {
  const { fake, containers } = await start(t);
  fake.add(webUnit, { active: 'active', sub: 'running', onStop: 'lost' });
  const detail = 'stop of ct:web: it has stopped';
  t.match(await containers.run('stop', web), { outcome: 'stopped', detail });
  t.match(
    fake.calls.filter((call) => call.startsWith('Kill')),
    ['KillMachine web leader 37'],
  );
});

t.test('a container that does not stop is killed at the deadline', async (t) => {
  const { fake, containers } = await start(t);
  fake.add(webUnit, { active: 'active', sub: 'running', onStop: 'deaf' });
  t.match(await containers.run('stop', web, 200), { outcome: 'stopped', detail: /was killed$/ });
  t.equal(
    fake.calls.findLast((call) => call.startsWith('Kill')),
    `KillUnit ${webUnit}`,
  );
});

t.test('a monitor with a timeout does not wait longer for a hung systemd', async (t) => {
  const { fake, systemd } = await start(t);
  fake.add('nginx.service');
  // A call that is never answered would be repeated for a minute, and keep this process alive.
  systemd.stateOf = () => new Promise(() => undefined);
  const units = new UnitDriver(systemd, { systemdDirectory: tmpdir(), times: { answerMs: 10 } });
  const result = await Promise.race([units.run('monitor', nginx, 50), sleep(5_000, null, { ref: false })]);
  t.match(result, { outcome: 'unclear', detail: /within the monitor timeout/ });
});

t.test('a start or a monitor with a timeout outlasts a call that systemd does not answer', async (t) => {
  const { fake, systemd, units } = await start(t);
  fake.add('nginx.service');
  const waitFor = systemd.waitFor.bind(systemd);
  const method = { destination: 'systemd', path: '/', interface: 'Manager', member: 'ListUnitsByNames' };
  for (const operation of ['start', 'monitor'] as const) {
    systemd.waitFor = async () => {
      systemd.waitFor = waitFor;
      throw new DBusError(busErrors.noReply, 'no answer', method);
    };
    t.match(await units.run(operation, nginx, 600_000), { outcome: 'running' }, operation);
  }
});

t.test("a timeout that systemd's own limit undercuts gets a remark", async (t) => {
  const { fake, units } = await start(t);
  fake.add('nginx.service');
  t.same(await units.remarks({ ...nginx, timeoutStartS: 90, timeoutStopS: 600 }), []);
  t.match(await units.remarks({ ...nginx, timeoutStartS: 91 }), [
    /its start after 90 s.*: set TimeoutStartSec=91 with/,
  ]);
});

const [exited, killed] = [[1, 1] as const, [2, 15] as const];
const docker = { ExecStart: commands({ line: '/usr/bin/docker run --rm app' }) };
const oneshot = { Type: ['s', 'oneshot'] } as const;
const crashed = (code: number) => ({ ExecMainExitTimestampMonotonic: ['t', 99n], ExecMainCode: ['i', code] }) as const;
const wasActive = { InactiveExitTimestampMonotonic: ['t', 1n], ActiveExitTimestampMonotonic: ['t', 50n] } as const;
const stop = (end: readonly [number, number], line = '/bin/stop') => ({ ExecStop: commands({ line, end }) });

const failedUnits: readonly (readonly [string, boolean, FakeUnit['properties']])[] = [
  ['its stop command fails', false, stop(exited)],
  ['its stop command is killed', false, stop(killed)],
  ['its optional stop command is killed', true, stop(killed, '-/bin/stop')],
  ['its stop command fails after a crash', true, { ...stop(exited), ...crashed(2) }],
  ['only its cleanup fails', true, { ExecStopPost: commands({ line: '/bin/clean', end: exited }) }],
  ['its daemon is killed after a timeout', true, { ...wasActive, Result: ['s', 'timeout'] }],
  ['the optional stop of its container is killed', false, { ...docker, ...stop(killed, '-/bin/stop') }],
  ['the optional stop of its container fails', true, { ...docker, ...stop(exited, '-/bin/stop') }],
  ['its container has exited, so the stop fails', true, { ...docker, ...stop(exited), ...crashed(1) }],
  ['its client was killed, and the stop fails', false, { ...docker, ...stop(exited), ...crashed(2) }],
  [
    'the last stop of its container fails',
    false,
    { ...docker, ExecStopPost: commands({ line: '/bin/rm', end: exited }) },
  ],
  ['its client is killed after a timeout', false, { ...docker, ...wasActive, Result: ['s', 'timeout'] }],
  ['it has no main process, and systemd has forgotten its commands', false, { ...oneshot, ...wasActive }],
  ['it has no main process, and has never started', true, oneshot],
];

for (const [what, isStopped, properties] of failedUnits) {
  t.test(`a unit ${isStopped ? 'has stopped' : 'has failed to stop'} if ${what}`, async (t) => {
    const { fake, units, systemd } = await start(t);
    fake.add('nginx.service', { active: 'active', onStop: 'fails', properties });
    t.equal((await units.run('stop', nginx)).outcome, isStopped ? 'stopped' : 'error');
    if (isStopped) return;
    const next = new UnitDriver(systemd, { systemdDirectory: tmpdir() });
    t.match(await next.run('monitor', nginx), { outcome: 'failed', detail: "'systemctl reset-failed nginx.service'" });
    t.equal((await next.run('stop', nginx)).outcome, 'error');
    await systemd.resetFailed('nginx.service');
    t.equal((await next.run('monitor', nginx)).outcome, 'stopped');
  });
}

t.test('a forced stop does not kill the client of a container engine', async (t) => {
  const { fake, units } = await start(t);
  fake.add('nginx.service', { active: 'active', onStop: 'deaf', processes: ['docker stop app'], properties: docker });
  t.equal((await units.run('stop', nginx, 0)).outcome, 'error');
  t.equal(fake.count('KillUnit'), 0);
});

t.test('a workload that Holdfast cannot see is pointed out', async (t) => {
  const { fake, units } = await start(t);
  const remarksOn = (properties: FakeUnit['properties']) => {
    fake.add('nginx.service', { properties });
    return units.remarks(nginx);
  };
  const cleanup = { ExecStopPost: commands({ line: '/usr/bin/docker rm --force app' }) };
  t.same(await remarksOn({}), []);
  t.same(await remarksOn({ ExecStart: commands({ line: '/usr/bin/podman run --cgroups=split -d app' }) }), []);
  t.same(await remarksOn({ ...docker, ...cleanup }), []);
  t.match(await remarksOn(docker), [/through docker, outside its control group.*ExecStopPost=/]);
  t.match(await remarksOn({ ExecStart: commands({ line: '/bin/sh -c cd /srv;docker compose up' }) }), [
    /through docker/,
  ]);
  t.match(await remarksOn({ ...docker, ...cleanup, ...oneshot }), [/a crash goes unnoticed/]);
  t.match(await remarksOn(oneshot), [/has no main process/]);
  t.match(await remarksOn({ ...oneshot, ConsistsOf: ['as', ['pg@15.service']] }), [
    /wrapper.*add 'unit:pg-15 unit=pg@15.service' instead/,
  ]);
});

t.test('a unit overlaps with its aliases, its wrapper and its parts', async (t) => {
  const { fake, units } = await start(t);
  fake.add('pg.service', { properties: { ...oneshot, ConsistsOf: ['as', ['pg@15.service']] } });
  fake.add('app.service');
  const properties = { Names: ['as', ['db.service']], PartOf: ['as', ['pg.service', 'app.service']] } as const;
  fake.add('pg@15.service', { properties });
  t.same(await units.claimsOf(resource('unit:db', { unit: 'pg@15.service' })), [
    { kind: 'workload', id: 'the unit pg@15.service', parents: ['the unit pg.service'] },
    { kind: 'workload', id: 'the unit db.service' },
  ]);
  t.match(await units.claimsOf(resource('unit:pg.service')), [
    { id: 'the unit pg.service' },
    { id: 'the unit pg@15.service' },
  ]);
});

const wrapper = resource('unit:pg.service');
const part = 'pg@15.service';
const names = (...units: readonly string[]) => ['as', units] as const;

/** The properties of pg.service. Each ties the part to it in another way. */
const ties: Readonly<Record<string, FakeUnit['properties']>> = {
  'PartOf= of a wrapper': { ...oneshot, ConsistsOf: names(part) },
  'a target': { ...oneshot, ConsistsOf: names('pg.target') },
  'BindsTo=': { Wants: names(part), BoundBy: names(part) },
  'PropagatesStopTo=': { ...oneshot, PropagatesStopTo: names(part) },
  'Requires=': { ...oneshot, Wants: names(part), RequiredBy: names(part) },
};

async function startWithPart(t: Test, properties: FakeUnit['properties'], ofPart: Partial<FakeUnit>) {
  const all = await start(t);
  const whole = all.fake.add('pg.service', { active: 'active', properties });
  all.fake.add('pg.target', { active: 'active', properties: { ConsistsOf: names(part, 'pg.service') } });
  return { ...all, whole, server: all.fake.add(part, { active: 'active', ...ofPart }) };
}

for (const [name, properties] of Object.entries(ties)) {
  t.test(`a unit has stopped when its part has: ${name}`, async (t) => {
    const { fake, units, whole } = await startWithPart(t, properties, { onStop: 'deaf', refusesStop: true });
    let isOver = false;
    const stop = units.run('stop', wrapper).finally(() => {
      isOver = true;
    });
    await until(() => isOver || fake.count(`StopUnit ${part}`) >= 2);
    t.same([whole.active, isOver], ['inactive', false]);
    t.match(await units.run('monitor', wrapper, 100), { outcome: 'unclear' });
    fake.end(part, 'inactive');
    t.match(await stop, { outcome: 'stopped', wasForced: undefined });
    t.match(await units.run('monitor', wrapper), { outcome: 'stopped' });
  });

  t.test(`a part that runs without its unit is found and stopped: ${name}`, async (t) => {
    const { units, whole, server } = await startWithPart(t, properties, {});
    whole.active = 'inactive';
    t.match(await units.run('monitor', wrapper), { outcome: 'failed', detail: /its part pg@15.service/ });
    t.match(await units.run('stop', wrapper), { outcome: 'stopped' });
    t.equal(server.active, 'inactive');
  });
}

const wrapped = { ...oneshot, ConsistsOf: names(part) };

t.test('a part that outlasts the timeout is killed, unless its workload is elsewhere', async (t) => {
  const { fake, units, whole } = await startWithPart(t, wrapped, { onStop: 'deaf', processes: ['postgres'] });
  t.match(await units.run('stop', wrapper, 0), { outcome: 'stopped', wasForced: true });
  t.same(
    fake.calls.filter((call) => call.startsWith('KillUnit')),
    [`KillUnit ${part}`],
  );
  whole.active = 'active';
  fake.add(part, { active: 'active', onStop: 'deaf', properties: docker });
  t.match(await units.run('stop', wrapper, 0), { outcome: 'error', detail: /its part pg@15.service: it is still/ });
});

t.test('the failed stop of a part is that of its unit, until an operator has checked', async (t) => {
  const properties = { ExecStop: commands({ line: '/usr/bin/pg_ctl stop', end: [1, 1] }) };
  const { units, server } = await startWithPart(t, wrapped, { onStop: 'fails', properties });
  t.match(await units.run('stop', wrapper), { outcome: 'error', detail: /reset-failed pg@15.service/ });
  t.match(await units.run('monitor', wrapper), { outcome: 'failed' });
  server.active = 'inactive';
  t.match(await units.run('monitor', wrapper), { outcome: 'stopped' });
});

t.test('a start that cannot work has begun if a part is running', async (t) => {
  const failure = { Type: ['s', 'simple'], Result: ['s', 'exit-code'], ExecMainStatus: ['i', 203] } as const;
  const { units, whole } = await startWithPart(t, { ...failure, Wants: names(part), ConsistsOf: names(part) }, {});
  Object.assign(whole, { active: 'inactive', onStart: 'fails' });
  t.match(await units.run('start', wrapper), { outcome: 'failed' });
});

t.test('a part that the unit does not start may run without it, and keeps what it leaves behind', async (t) => {
  const { fake, units, whole, server } = await startWithPart(t, { ConsistsOf: names(part) }, { processes: ['sshd'] });
  whole.active = 'inactive';
  for (const operation of ['monitor', 'stop'] as const)
    t.match(await units.run(operation, wrapper), { outcome: 'stopped' });
  t.equal(server.active, 'active');
  whole.active = 'active';
  t.match(await units.run('stop', wrapper), { outcome: 'stopped' });
  t.same([server.active, fake.count('KillUnit')], ['inactive', 0]);
});

t.test('a part that is a resource of its own is left to that resource', async (t) => {
  const { systemd, whole, server } = await startWithPart(t, wrapped, {});
  let resources = [resource('unit:db', { unit: part })];
  const units = new UnitDriver(systemd, { systemdDirectory: tmpdir(), resources: () => resources });
  whole.active = 'inactive';
  for (const operation of ['monitor', 'stop'] as const)
    t.match(await units.run(operation, wrapper), { outcome: 'stopped' });
  t.equal(server.active, 'active');
  resources = [];
  t.match(await units.run('monitor', wrapper), { outcome: 'failed' });
});

t.test('needrestart finds a file for each unit that runs here', async (t) => {
  const { fake, systemd } = await start(t);
  const notesDirectory = t.testdir();
  const newDriver = () => new UnitDriver(systemd, { systemdDirectory: tmpdir(), notesDirectory });
  fake.add('nginx.service');
  await newDriver().run('start', nginx);
  t.same(readdirSync(notesDirectory), ['restarts-unit-nginx.service', 'unit-nginx.service']);
  await newDriver().run('stop', nginx);
  t.same(readdirSync(notesDirectory), []);
});

t.test('a generated service that starts at boot is traced to its source', async (t) => {
  const { fake, systemd } = await start(t);
  const source = { UnitFileState: ['s', 'generated'], SourcePath: ['s', '/etc/web.container'] } as const;
  fake.add('web.service', { properties: { ...source, WantedBy: ['as', ['graphical.target']] } });
  t.match(await findBootStart(systemd, 'web.service'), { remedy: /\[Install\] from \/etc\/web.container/ });
});

t.test('the images of containers are listed, without that of the host', async (t) => {
  const { fake, containers } = await start(t);
  fake.images.add('box');
  t.same(await containers.listGuests(), [{ sid: 'ct:box', title: '', isRunning: false }]);
});
