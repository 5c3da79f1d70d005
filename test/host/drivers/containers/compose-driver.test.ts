/** Compose projects on a fake Docker. `npm run guests -- --only compose,other-starts` has the real one. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { composeLabels } from '../../../../src/host/drivers/containers/compose.js';
import { ComposeDriver } from '../../../../src/host/drivers/containers/compose-driver.js';
import type { ResourceDefinition } from '../../../../src/ports/resource-driver.js';
import { FakeDocker, type FakeProject } from '../../../fixtures/drivers/fake-docker.js';

const shop: ResourceDefinition = {
  sid: 'compose:shop',
  agent: '',
  parameters: { directory: '/srv/shop' },
  definition: '',
  place: 'here',
};
const services: FakeProject['services'] = {
  db: { image: 'postgres', restart: 'always' },
  migrate: { image: 'shop' },
  web: { image: 'shop', restart: 'unless-stopped', depends_on: { db: {} } },
};

async function start(t: Test) {
  const fake = await FakeDocker.start(t);
  fake.project = { name: 'shop', services };
  fake.ends.set('migrate', 0);
  const newDriver = () =>
    new ComposeDriver({
      ...fake.host,
      permitOf: (sid) => `/run/permits/${sid}`,
      notesDirectory: join(fake.root, 'notes'),
      times: { proveMs: 0, restartMs: 0, pollMs: 5, recentMs: 0 },
    });
  return { fake, driver: newDriver(), newDriver };
}

t.test('a project with a job starts, and stops with its dependants first', async (t) => {
  const { fake, driver } = await start(t);
  t.match(await driver.run('monitor', { ...shop, place: 'nowhere' }), { outcome: 'stopped' });
  t.match(await driver.run('start', shop), { outcome: 'running' });
  t.match(await driver.run('monitor', shop), { outcome: 'running', restarts: undefined });
  fake.project = null;
  t.match(await driver.run('stop', shop), { outcome: 'stopped', wasForced: undefined }, 'even without its files');
  t.same(fake.calls, ['stop shop-web-1', 'stop shop-db-1']);
});

t.test('every container keeps its restart policy, and cannot start without the permit', async (t) => {
  const { fake, driver } = await start(t);
  await driver.run('start', shop);
  const permit = { type: 'bind', source: '/run/permits/compose:shop', bind: { create_host_path: false } };
  for (const name of Object.keys(services)) t.match(fake.launched?.services[name], { volumes: [permit] });
  t.equal(fake.get('shop-db-1').policy, 'always');
});

t.test('it starts from its own files, however Compose finds them', async (t) => {
  for (const files of [
    ['compose.yaml'],
    ['docker-compose.yml', 'docker-compose.override.yml'],
    ['compose.yaml', 'prod.yaml'],
  ]) {
    const { fake, driver } = await start(t);
    fake.files = files;
    t.match(await driver.run('start', shop), { outcome: 'running' });
    t.same(fake.launched?.files, [...files, '-']);
  }
});

t.test(
  "Compose's words are for root alone, and a public text has the file, the line and the kind of error",
  async (t) => {
    const { fake, driver } = await start(t);
    fake.project = null;
    fake.complaint = `failed to read /srv/shop/.env: line 3: unexpected character "'" in variable name "s-Tr0ub4dor'"`;
    const { failure, ...result } = await driver.run('start', shop);
    const told = [result, await driver.check(shop), await driver.precheck(shop)];
    for (const each of told) t.match(JSON.stringify(each), '(.env, line 3, unexpected character)');
    t.notMatch(JSON.stringify(told), 'Tr0ub4dor');
    t.match(failure?.output, 'Tr0ub4dor');
    fake.hasCompose = false;
    t.match(await driver.check(shop), [{ text: /^Compose 2 is not installed/ }]);
  },
);

t.test('a project that runs on other mounts than its files give is neither adopted nor replaced', async (t) => {
  const { fake, driver } = await start(t);
  const mount = (source: string) => ({ type: 'bind', source, target: '/data', isReadOnly: false });
  const labels = { [composeLabels.project]: 'shop', [composeLabels.service]: 'db' };
  const findings = async (running: readonly string[], declared: readonly string[]) => {
    fake.add('shop-db-1', { labels, mounts: running.map(mount) });
    fake.project = { name: 'shop', services: { db: { volumes: declared.map(mount) } } };
    return driver.check({ ...shop, place: 'being-added' });
  };
  t.same(await findings(['/srv/records'], ['/srv/records/']), []);
  t.match(await findings([], ['/srv/records']), [{ effect: 'unsafe', text: /which it lacks now/ }]);
  t.match(await findings(['/srv/records'], ['/srv/shop/data']), [{ effect: 'unsafe', text: /has \/srv\/records as/ }]);
  fake.end('shop-db-1', 0);
  t.match(await driver.run('start', shop), { outcome: 'unable', detail: /their data in \/srv\/records/ });
  t.equal(fake.launched, null);
});

t.test("a container's health check counts as the probe", async (t) => {
  const { fake, driver, newDriver } = await start(t);
  await driver.run('start', shop);
  const monitor = (health: string, resource = shop, by = driver) => {
    fake.get('shop-web-1').health = health;
    return by.run('monitor', resource);
  };
  t.match(await monitor('starting'), { outcome: 'running', awaitsProbe: true });
  t.match(await monitor('unhealthy'), { outcome: 'running', awaitsProbe: true }, 'it still has time');
  t.match(await monitor('unhealthy', { ...shop, probeStartS: 0 }), {
    outcome: 'failed',
    detail: /shop-web-1 is unhealthy/,
  });
  t.match(await monitor('healthy'), { outcome: 'running', awaitsProbe: undefined });
  t.match(await monitor('unhealthy'), { outcome: 'failed' });
  t.match(await monitor('unhealthy', { ...shop, probePausedUntilMs: Date.now() + 60_000 }), { outcome: 'running' });
  const adopted = await monitor('unhealthy', { ...shop, probeStartS: 0 }, newDriver());
  t.match(adopted, { outcome: 'running', isProbeOverdue: true }, 'a check that has never passed restarts nothing');
});

t.test('a node must have what Compose does not create', async (t) => {
  const { fake, driver } = await start(t);
  const volumes = [fake.root, '/no/rules'].map((source) => ({ type: 'bind', source, target: source, read_only: true }));
  fake.project = {
    name: 'shop',
    services: { web: { volumes } },
    volumes: { certificates: { name: 'certificates', external: true }, own: { name: 'shop_own' } },
    networks: { proxy: { name: 'proxy', external: true }, default: { name: 'shop_default' } },
    secrets: { key: { file: '/no/key' } },
  };
  const lacking = async () =>
    (await driver.observer.differencesFrom(shop, 'urgent', false)).map(({ trait }) => trait.name);
  t.same(await lacking(), ['/no/rules', '/no/key', 'certificates', 'proxy']);
  fake.volumes.set('certificates', {});
  fake.networks.push('proxy');
  t.same(await lacking(), ['/no/rules', '/no/key']);
});

t.test('the image that has run follows it, and an older one never returns', async (t) => {
  const [old, newer] = [
    { id: 'old', built: '2026-01-01' },
    { id: 'new', built: '2026-06-01', digest: 'shop@sha256:1' },
  ];
  const [owner, standby] = [await start(t), await start(t)];
  for (const { fake } of [owner, standby]) fake.project = { name: 'shop', services: { web: { image: 'shop' } } };
  owner.fake.images.set('shop', newer);
  await owner.driver.run('start', shop);
  const { data = [], traits = [] } = (await owner.driver.observer.observe(shop, 'urgent')) ?? {};
  const resource = { ...shop, footprint: { data, traits } };
  const { observer } = standby.driver;
  const compare = (hasRunHere = false) => observer.differencesFrom(resource, 'urgent', hasRunHere);
  standby.fake.images.set('shop', old);
  const [difference] = await compare();
  t.match(difference, { found: 'old', supply: 'remote' });
  await t.rejects(
    async () => difference && observer.provide?.(resource, difference),
    /docker pull shop@sha256:1' has failed/,
  );
  standby.fake.registry.push(newer);
  if (difference) await observer.provide?.(resource, difference);
  t.same([standby.fake.images.get('shop'), await compare()], [newer, []]);
  standby.fake.images.set('shop', old);
  t.match(await compare(true), [{ supply: 'local' }], 'another resource has turned the tag back');
  standby.fake.images.set('shop', { id: 'newest', built: '2026-09-01' });
  t.same(await compare(true), [], 'an update on its own node');
  t.match(await compare(), [{ found: 'newest' }]);
});

t.test('a failed job, a dead server or a removed container is a failure, and is named', async (t) => {
  const { fake, driver } = await start(t);
  fake.ends.set('migrate', 3);
  t.match(await driver.run('start', shop), { outcome: 'failed', detail: /shop-migrate-1 exited with status 3/ });
  fake.ends.set('migrate', 0);
  await driver.run('start', shop);
  fake.end('shop-db-1', 0);
  t.match(await driver.run('monitor', shop), { outcome: 'failed', detail: /shop-db-1 exited with status 0/ });
  fake.containers.delete('shop-db-1');
  t.match(await driver.run('monitor', shop), { outcome: 'failed', detail: /service db was removed/ });
});

t.test('a server without a policy that has stopped with Docker is not taken for a job', async (t) => {
  const { fake, driver } = await start(t);
  await driver.run('start', shop);
  fake.get('shop-db-1').policy = 'no';
  fake.get('shop-migrate-1').endedMs -= 60_000;
  Object.assign(fake.unit, { ActiveExitTimestamp: Date.now() - 1, ActiveEnterTimestamp: Date.now() + 60_000 });
  fake.end('shop-db-1', 0);
  t.match(await driver.run('monitor', shop), { outcome: 'failed', detail: /Docker was restarted.*shop-db-1/ });
});

t.test("Docker's restarts are reported once, also by the next agent", async (t) => {
  const { fake, driver, newDriver } = await start(t);
  await driver.run('start', shop);
  fake.get('shop-web-1').restarts = 2;
  t.match(await driver.run('monitor', shop), { restarts: { count: 2, supervisor: 'Docker', cause: /shop-web-1/ } });
  t.match(await driver.run('monitor', shop), { outcome: 'running', restarts: undefined });
  fake.get('shop-web-1').restarts = 3;
  t.match(await newDriver().run('monitor', shop), { restarts: { count: 1 } });
});

t.test('any part of a copy that was created by hand is found, loses its policy, and is stopped', async (t) => {
  const { fake, driver } = await start(t);
  const copy = fake.add('shop-db-1', { labels: { [composeLabels.project]: 'shop' }, policy: 'always' });
  fake.add('shop2-db-1', { labels: { [composeLabels.project]: 'shop2' } });
  t.match(await driver.run('monitor', { ...shop, place: 'elsewhere' }), { outcome: 'running' });
  t.equal(copy.policy, 'no');
  t.match(await driver.run('stop', { ...shop, place: 'elsewhere' }, 0), { outcome: 'stopped' });
  t.same([fake.calls.at(-1), fake.running], ['kill shop-db-1', ['shop2-db-1']]);
});

t.test('an adopted server that has ended is a failure, although it has lost its policy', async (t) => {
  const { fake, driver } = await start(t);
  const labelsOf = (service: string) => ({ [composeLabels.project]: 'shop', [composeLabels.service]: service });
  for (const [name, { restart = 'no' }] of Object.entries(services))
    fake.add(name, { labels: labelsOf(name), policy: restart });
  fake.end('migrate', 0);
  t.match(await driver.run('monitor', shop), { outcome: 'running' });
  fake.end('db', 0);
  t.match(await driver.run('monitor', shop), { outcome: 'failed', detail: /db exited with status 0/ });
  fake.add('worker', { labels: labelsOf('worker') });
  t.match(await driver.check({ ...shop, place: 'being-added' }), [{ text: /service worker would be left out/ }]);
});

t.test('a service whose health another one awaits is no job', async (t) => {
  const { fake, driver } = await start(t);
  await driver.run('start', shop);
  Object.assign(fake.get('shop-web-1').labels, { [composeLabels.dependsOn]: 'migrate:service_healthy:false' });
  t.match(await driver.run('monitor', shop), { outcome: 'failed', detail: /shop-migrate-1 exited/ });
});

t.test('a typo in its files is an obstacle, and does not make its data seem missing', async (t) => {
  const { fake, driver } = await start(t);
  const volumes = [
    { type: 'bind', source: fake.root, target: '/a' },
    { type: 'volume', target: '/b' },
  ];
  fake.project = { name: 'shop', services: { db: { volumes } } };
  const located = await driver.locateDisks(shop);
  const diskLocations = [...located.values()].flatMap((each) => (each ? { ...each, nodeId: 1, node: 'node1' } : []));
  const stacked = { ...shop, hasRun: true, diskLocations, requires: ['ocf:fs'] } as const;
  await driver.run('start', shop);
  fake.project = null;
  t.same(await driver.locateDisks(stacked), located);
  t.match(await driver.precheck(stacked), { effect: 'obstacle', problem: /Compose cannot read/ });
  await driver.run('stop', shop);
  t.equal(await driver.precheck(stacked), null, 'its requirement may bring the files');
});

t.test('a container that has to be killed makes it a forced stop', async (t) => {
  const { fake, driver } = await start(t);
  await driver.run('start', shop);
  fake.get('shop-db-1').isDeaf = true;
  t.match(await driver.run('stop', shop), { outcome: 'stopped', wasForced: true, detail: /shop-db-1 did not stop/ });
});

t.test('a silent Docker proves nothing, and a stopped one only if it has left no container', async (t) => {
  const { fake, driver } = await start(t);
  fake.isHung = true;
  fake.unit.active = 'failed';
  t.match(await driver.run('stop', shop), { outcome: 'stopped' });
  mkdirSync(join(fake.root, 'run/containerd/io.containerd.runtime.v2.task/moby/1'), { recursive: true });
  const results = await Promise.all([driver.run('monitor', shop), driver.run('stop', shop)]);
  t.match(results, [{ outcome: 'unclear' }, { outcome: 'unclear', detail: /Docker does not answer/ }]);
});

t.test('the end of a container is announced', async (t) => {
  const { fake, driver } = await start(t);
  const changed = new Promise((resolve) => driver.onChange(resolve));
  await driver.run('start', shop);
  while (!fake.isWatched) await sleep(5);
  fake.end('shop-web-1', 1);
  t.equal(await changed, shop.sid);
});

t.test('a wrong definition or project is refused with a remedy', async (t) => {
  const { fake, driver } = await start(t);
  await t.rejects(driver.validate({ ...shop, parameters: { directory: 'shop' } }), { message: /absolute path/ });
  await t.rejects(driver.validate({ ...shop, parameters: { dir: '/a' } }), { message: /no parameter dir/ });
  await t.rejects(driver.validate({ ...shop, sid: 'compose:Shop' }), { message: /lower-case/ });
  t.same(await driver.check(shop), []);
  fake.project = { name: 'store', services };
  t.match(await driver.check(shop), [{ effect: 'cannot-run-yet', text: /add it as compose:store/ }]);
  fake.project = null;
  t.match(await driver.check(shop), [{ effect: 'cannot-run-yet', text: /\(no configuration file provided\)/ }]);
  t.match(await driver.run('start', shop), { outcome: 'unable' });
});

t.test('all that it writes to is located, and nothing else', async (t) => {
  const { fake, driver } = await start(t);
  const volumes = [
    { type: 'volume', source: 'local', target: '/a' },
    { type: 'volume', source: 'nas', target: '/b' },
    { type: 'volume', source: 'plugin', target: '/c' },
    { type: 'volume', target: '/anonymous' },
    { type: 'bind', source: fake.root, target: '/bound' },
    { type: 'bind', source: '/etc/shop', target: '/etc/shop', read_only: true },
    { type: 'bind', source: '/var/run/docker.sock', target: '/docker.sock' },
    { type: 'bind', source: '/srv/shop/logs', target: '/var/log/nginx' },
    { type: 'bind', source: '/etc/localtime', target: '/etc/localtime' },
  ];
  fake.images.set('postgres', { id: '1', volumes: ['/declared', '/bound', '/cache'] });
  fake.project = {
    name: 'shop',
    services: { db: { image: 'postgres', volumes, tmpfs: ['/cache'] } },
    volumes: {
      local: { name: 'shop_local' },
      nas: { name: 'shop_nas', driver_opts: { type: 'nfs', o: 'addr=192.0.2.9,rw', device: ':/shop' } },
      plugin: { name: 'shop_plugin', driver: 'rclone' },
    },
  };
  const { [`${fake.root}/`]: bound, ...others } = Object.fromEntries(await driver.locateDisks(shop));
  t.ok(bound?.inode);
  t.same(Object.fromEntries(Object.entries(others).map(([path, location]) => [path, location?.storage])), {
    'volume:shop_local/': 'its own storage',
    'volume:shop_nas/': '192.0.2.9:/shop',
    'volume:shop_plugin/': 'the volume driver rclone',
    'volume:db:/anonymous/': 'its own storage',
    'volume:db:/declared/': 'its own storage',
  });
  t.equal((await driver.locateDisks({ ...shop, hasRun: true })).get('volume:shop_local/'), null, 'it is missing here');
});
