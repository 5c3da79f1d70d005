/** What else starts and restarts a unit or its containers, and what keeps it from stopping. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { composeLabels } from '../../../../src/host/drivers/containers/compose.js';
import { UnitContainerObserver } from '../../../../src/host/drivers/containers/unit-container-observer.js';
import { UnitContainers } from '../../../../src/host/drivers/containers/unit-containers.js';
import { Bus } from '../../../../src/host/drivers/dbus/bus.js';
import { Systemd } from '../../../../src/host/drivers/systemd/systemd.js';
import { UnitDriver } from '../../../../src/host/drivers/systemd/unit-driver.js';
import { UnitObserver } from '../../../../src/host/drivers/systemd/unit-observer.js';
import { Storage } from '../../../../src/host/storage/storage.js';
import type { Place, ResourceDefinition } from '../../../../src/ports/resource-driver.js';
import { FakeDocker } from '../../../fixtures/drivers/fake-docker.js';
import { commands, FakeSystemd } from '../../../fixtures/drivers/fake-systemd.js';
import { PrivateBus } from '../../../fixtures/drivers/private-bus.js';

async function start(t: Test) {
  const [server, fake, docker] = [new PrivateBus(), new FakeSystemd(), await FakeDocker.start(t)];
  await server.start();
  await fake.start(server.socketPath);
  const bus = new Bus({ socketPath: server.socketPath, pauseMs: 50 });
  t.teardown(async () => {
    bus.close();
    await server.remove();
  });
  const systemd = new Systemd(bus, 20);
  const parts = new Map<string, readonly string[]>();
  const containers = new UnitContainers(systemd, docker.client, docker.host.engines, {
    proveMs: 5,
    pollMs: 5,
    answerMs: 500,
  });
  const observer = new UnitObserver({
    systemd,
    storage: new Storage(),
    inspector: docker.host.inspector,
    containers: new UnitContainerObserver(systemd, docker.host, containers),
    isResource: () => false,
    controlGroups: docker.root,
  });
  const units = new UnitDriver(systemd, {
    systemdDirectory: tmpdir(),
    times: { stopAgainMs: 20 },
    containers,
    observer,
    guard: { guardsUnits: true, noteParts: (sid, names) => parts.set(sid, names) },
  });
  const addRunning = (line: string) =>
    fake.add('web.service', { properties: { ExecStart: commands({ line }), WorkingDirectory: ['s', '/srv/web'] } });
  return { fake, docker, units, observer, parts, addRunning };
}

function unit(name: string, place: Place = 'here'): ResourceDefinition {
  return { sid: `unit:${name}`, agent: '', parameters: {}, definition: '', place };
}

const web = unit('web.service');

t.test("systemd's restarts are reported once, with the cause if that was seen", async (t) => {
  const { fake, units } = await start(t);
  const service = fake.add('web.service', { properties: { Restart: ['s', 'always'], NRestarts: ['u', 7] } });
  await units.run('start', web);
  t.match(await units.run('monitor', web), { outcome: 'running', restarts: undefined });
  service.properties.NRestarts = ['u', 9];
  t.match(await units.run('monitor', web), { restarts: { count: 2, supervisor: 'systemd', cause: /journalctl/ } });
  Object.assign(service, { active: 'activating', sub: 'auto-restart' });
  Object.assign(service.properties, { Result: ['s', 'signal'], ExecMainStatus: ['i', 11] });
  const monitor = units.run('monitor', web);
  while (fake.count('Get ExecMainStatus') === 0) await sleep(5);
  service.properties.NRestarts = ['u', 10];
  fake.change('web.service', 'active');
  t.match(await monitor, { restarts: { count: 1, cause: /killed by signal 11/ } });
});

t.test('a restart that the program has asked for is a reboot', async (t) => {
  const { fake, units } = await start(t);
  const service = fake.add('web.service');
  await units.run('start', web);
  service.properties.NRestarts = ['u', 1];
  t.match(await units.run('monitor', web), { outcome: 'running', hasRebooted: true, restarts: undefined });
});

t.test('a guarded unit may be enabled, and its own parts are guarded with it', async (t) => {
  const { fake, units, parts } = await start(t);
  const worker = ['as', ['worker.service']] as const;
  fake.add('web.service', { properties: { UnitFileState: ['s', 'enabled'], ConsistsOf: worker, Wants: worker } });
  fake.add('worker.service');
  t.same(await units.check(web), []);
  await units.run('monitor', unit('web.service', 'elsewhere'));
  t.same(parts.get(web.sid), ['worker.service']);
});

t.test('a guarded mount is refused while an unguarded service would start without it', async (t) => {
  const { fake, units } = await start(t);
  fake.add('srv.mount', { properties: { RequiredBy: ['as', ['graphical.target', 'web.service']] } });
  const service = fake.add('web.service', { properties: { UnitFileState: ['s', 'enabled'] } });
  t.match(await units.check(unit('srv.mount')), [{ text: /^web.service needs it, and would start without it/ }]);
  service.properties.Wants = ['as', ['holdfast-override.service']];
  t.same(await units.check(unit('srv.mount')), []);
});

t.test('the stop of a busy mount fails after a few attempts, and names who uses it', async (t) => {
  const { fake, units } = await start(t);
  const where = t.testdir({ 'a[1]': {} });
  const user = spawn('sleep', ['600'], { cwd: `${where}/a[1]` });
  t.teardown(() => user.kill());
  await once(user, 'spawn');
  const properties = { Where: ['s', `${where}/a[1]`], TimeoutUSec: ['t', 90_000_000n] } as const;
  fake.add('srv.mount', { active: 'active', onStop: 'busy', properties });
  const { outcome, detail } = await units.run('stop', unit('srv.mount'));
  t.same([outcome, fake.count('StopUnit')], ['error', 3]);
  t.match(detail, `in use by sleep (pid ${user.pid})`);
});

t.test(
  "the containers of the manual's recipes lose their policy, and are found and stopped without their unit",
  async (t) => {
    const labels = { [composeLabels.directory]: '/srv/web' };
    for (const line of ['docker run --name web --restart always a', 'docker compose up --abort-on-container-exit']) {
      const { docker, units, addRunning } = await start(t);
      addRunning(line);
      const container = docker.add('web', { policy: 'always', labels });
      docker.add('web2');
      t.same(await units.check(web), []);
      t.match(await units.run('monitor', unit('web.service', 'elsewhere')), { outcome: 'running' });
      t.match(await units.run('monitor', web), { outcome: 'failed', detail: /its container web is/ });
      t.equal(container.policy, 'no');
      t.match(await units.run('stop', web), { outcome: 'stopped' });
      t.same(docker.running, ['web2']);
    }
  },
);

t.test('Holdfast takes the place of a policy on which a unit relies', async (t) => {
  for (const line of ['docker run -d --name web --restart always a', 'docker compose up -d']) {
    const { docker, units, addRunning } = await start(t);
    addRunning(line).active = 'active';
    const container = docker.add('web', { policy: 'always', labels: { [composeLabels.directory]: '/srv/web' } });
    t.match(await units.run('monitor', web), { outcome: 'running' });
    t.equal(container.policy, 'no');
    docker.end('web', 0);
    t.match(await units.run('monitor', web), { outcome: 'failed', detail: /its container web exited/ });
  }
});

t.test('a service of a project that exits while it starts is started again', async (t) => {
  const { docker, units, addRunning } = await start(t);
  addRunning('docker-compose up -d');
  for (const name of ['db', 'app']) docker.add(name, { labels: { [composeLabels.directory]: '/srv/web' } });
  docker.end('app', 1);
  t.match(await units.run('start', web), { outcome: 'running' });
  t.same(docker.calls, ['start app']);
});

t.test("Podman's policy cannot be removed, and is a finding", async (t) => {
  const { docker, units, addRunning } = await start(t);
  addRunning('podman run --name web a').active = 'active';
  docker.add('web', { policy: 'always' });
  t.match(await units.check(web), [{ effect: 'unsafe', text: /restart policy 'always' may start its container web/ }]);
});

t.test('a hung Docker does not hold up the monitor of a running unit', async (t) => {
  const { docker, units, addRunning } = await start(t);
  addRunning('docker run --name web a').active = 'active';
  docker.isHung = true;
  t.match(await units.run('monitor', web, 1_000), { outcome: 'running' });
});

t.test('the engine says what the containers of a unit mount, however it starts them', async (t) => {
  const mounts = [
    { type: 'volume', source: 'records', target: '/data', isReadOnly: false },
    { type: 'volume', source: '', target: '/declared', isReadOnly: false },
    { type: 'bind', source: '/srv/rules', target: '/rules', isReadOnly: true },
  ];
  for (const line of [
    'docker run --name web a',
    'docker run a',
    'docker start -a web',
    'podman run --name web a',
    'docker-compose up -d',
  ]) {
    const { docker, units, observer, addRunning } = await start(t);
    addRunning(line).active = 'active';
    docker.add('web', { mounts, labels: { [composeLabels.directory]: '/srv/web' } });
    const seen = await observer.observe(web, 'urgent');
    t.same(seen?.data, ['volume:records/', 'volume:web:/declared/'], line);
    t.match(
      seen?.traits.find(({ kind }) => kind === 'source'),
      { name: '/srv/rules' },
    );
    t.same([units.hasDisks(web), seen && units.hasDisks({ ...web, footprint: seen })], [false, true]);
  }
});

t.test('the data of a workload that no engine shows is unknown', async (t) => {
  for (const line of ['docker run --name web a', 'incus start web']) {
    const { units, observer, addRunning } = await start(t);
    addRunning(line).active = 'active';
    const footprint = await observer.observe(web, 'urgent');
    t.match(footprint?.unknown, /nothing shows what that has started/, line);
    t.match(footprint && (await units.locateDisks({ ...web, footprint })).get('unobserved'), { kind: 'unknown' });
  }
});

t.test('another node needs the same mounts in its unit, or the same container', async (t) => {
  const mounts = [{ type: 'bind', source: '/srv/data', target: '/data', isReadOnly: false }];
  const differences = async (line: string, otherLine: string, otherMounts: typeof mounts | null) => {
    const [owner, standby] = [await start(t), await start(t)];
    for (const { docker } of [owner, standby]) docker.images.set('nginx', { id: '1' });
    owner.addRunning(line).active = 'active';
    owner.docker.add('web', { image: 'nginx', mounts });
    standby.addRunning(otherLine);
    if (otherMounts !== null) standby.docker.add('web', { image: 'nginx', mounts: otherMounts, isRunning: false });
    const footprint = await owner.observer.observe(web, 'urgent');
    const all = footprint ? await standby.observer.differencesFrom({ ...web, footprint }, 'urgent', false) : null;
    return all?.map(({ trait }) => `${trait.kind} ${trait.name}`);
  };
  const [run, given] = ['docker run --name web -v /srv/data:/data nginx', 'docker start -a web'];
  t.same(await differences(run, `${run} --verbose`, null), []);
  t.same(await differences(run, 'docker run --name web nginx', null), ['argument /srv/data']);
  t.same(await differences(given, given, mounts), []);
  t.same(await differences(given, given, []), ['container web']);
  t.same(await differences(given, given, null), ['container web']);
});
