/** No change gives two resources one disk, and a conflict that appears anyway never spans two nodes. */

import t, { type Test } from 'tap';
import { parseMutation } from '../../../src/control/changes/table.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import { omittedSettings } from '../../../src/core/state/settings.js';
import { oldestVersion } from '../../../src/core/versions.js';
import type { ResourceDriver } from '../../../src/ports/resource-driver.js';
import { SimSan } from '../../../src/sim/world/san.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';
import { controlOf } from '../../fixtures/sim/simulated-status.js';

const drivers = ['vm', 'ct'].map(
  (type): ResourceDriver => ({
    type,
    validate: async () => undefined,
    claimsOf: async ({ parameters: { ip } }) =>
      ip === undefined ? [] : [{ kind: 'workload', id: `the address ${ip}` }],
    run: async () => ({ outcome: 'stopped', detail: '', durationMs: 0 }),
    monitorIntervalMs: async () => 10_000,
  }),
);

async function start(t: Test, protocol?: number) {
  const nodeOptions = protocol === undefined ? {} : { protocol };
  const cluster = await ServedCluster.start(t, drivers, 1, { options: { hasChecks: true }, nodeOptions });
  const { world } = cluster;
  const add = (sid: string, ...more: readonly string[]) =>
    cluster.holdfast('add', sid, '--unshared-disks', 'replicated', ...more);
  const commit = (command: Command) =>
    cluster.whileTimePasses(world.node(1).agent?.request(command, null) ?? Promise.reject());
  /** As an earlier release would have added it. */
  const define = (sid: string, nodeId: number, definition: string) =>
    commit({
      type: 'resource-add',
      sid,
      nodeId,
      agent: '',
      parameters: {},
      requested: 'started',
      ...omittedSettings,
      definition,
      unsharedDisks: 'replicated',
    });
  const edit = (sid: string, definition: string) =>
    commit({ type: 'resource-set', sid, changes: { definition }, unset: [], edit: { summary: '', expectUid: null } });
  const where = (...sids: readonly string[]) =>
    sids.map((sid) =>
      world
        .where(sid)
        .map(({ name }) => name)
        .join(),
    );
  const status = async () => (await cluster.holdfast('status')).stdout.replace(/\s+/g, ' ');
  return { cluster, world, add, define, edit, where, status };
}

t.test('add, set, start and apply refuse a second writer, and name the first', async (t) => {
  const { cluster, world, add, status } = await start(t);
  await add('vm:db', 'device=san:part1');
  const refused = { exitCode: 3, stderr: /would write to the same storage as vm:db/ };
  t.match(await add('vm:copy', 'device=san:part1'), {
    stderr:
      'vm:copy would write to the same storage as vm:db, which already has the disk san:part1, and two writers destroy its data: give each its own disk',
  });
  t.match(await add('vm:copy', 'device=san:alias', '--dry-run'), refused, 'the disk below it');
  t.match(await cluster.holdfast('check', 'vm:copy', '--param', 'device=san:lun1'), {
    stdout: /node1: no.*same storage as vm:db/s,
  });
  t.match(await add('vm:other', 'device=san:part2'), { exitCode: 0 });
  t.match(await cluster.holdfast('set', 'vm:other', 'device=san:part1'), refused);
  for (const sid of ['vm:a', 'vm:b']) t.match(await add(sid, 'device=san:shareable', `n=${sid}`), { exitCode: 0 });
  const file = (name: string) =>
    `[resources."vm:${name}"]\nunshared-disks = "replicated"\nparameters = { device = "san:lun2" }\n`;
  t.match(await cluster.holdfast('apply', '--yes', cluster.write('two.toml', file('x') + file('y'))), {
    stderr: /vm:y would write to the same storage as vm:x/,
  });

  t.match(await add('vm:copy', 'device=san:part1', 'n=2', '--state', 'stopped'), { exitCode: 0 }, 'a stopped copy');
  await world.runFor(15_000);
  t.notMatch(await status(), /same storage/);
  t.match(await cluster.holdfast('start', 'vm:copy'), refused);
  t.match(await cluster.holdfast('set', 'vm:copy', '--state', 'ignored'), refused);
  world.resources.setBehaviour('vm:db', { stopMs: [30_000, 30_000] });
  await cluster.holdfast('stop', 'vm:db');
  t.match(await cluster.holdfast('start', 'vm:copy'), { exitCode: 0 });
  await world.runUntil(() => world.where('vm:copy').length > 0, world.nowMs + 60_000);
  t.same([world.where('vm:db').length, world.where('vm:copy').length], [0, 1], 'it has waited for the stop');
});

t.test('of two additions at the same moment, one is refused', async (t) => {
  const { cluster, world } = await start(t);
  const byType = new Map(drivers.map((driver) => [driver.type, driver]));
  const results = await cluster.whileTimePasses(
    Promise.allSettled(
      [2, 3].map((nodeId) =>
        controlOf(world.node(nodeId), byType).changes.mutate(
          parseMutation('/v1/resources', '', { sid: `ct:ip${nodeId}`, parameters: { ip: '192.0.2.7' } }),
        ),
      ),
    ),
  );
  t.match(
    results.flatMap((each) => (each.status === 'rejected' ? each.reason : [])),
    [{ code: 'HF_EXISTS' }],
  );
  t.equal(Object.keys(world.state.services).length, 1);
});

t.test('twins are refused while an upgrade is unfinished, and nothing enters the log for that', async (t) => {
  const { world, add } = await start(t, oldestVersion);
  await add('ct:a', 'ip=192.0.2.7');
  t.match(await add('ct:b', 'ip=192.0.2.7', 'nic=eth1'), {
    stderr: /ct:b would conflict with ct:a, which already has the address/,
  });
  await world.runFor(70_000);
  t.has(world.state, { clusterVersion: oldestVersion, services: { 'ct:a': { claims: undefined, running: true } } });
});

t.test('after an edit, nothing is stopped, and the next start does not go to another node', async (t) => {
  const { world, define, edit, where, status } = await start(t);
  await define('vm:a', 1, 'san:lun1');
  await define('vm:b', 2, 'san:lun2');
  await world.runFor(20_000);
  await edit('vm:b', 'san:lun2 san:part1');
  await world.runFor(20_000);
  t.same(where('vm:a', 'vm:b'), ['node1', 'node2']);
  t.match(await status(), /vm:a writes to the same storage as vm:b.*Neither is stopped/s);
  world.node(2).setRunning('vm:b', false);
  const seen = new Set<string>();
  await world.runUntil(() => !seen.add(where('vm:b').join()), world.nowMs + 60_000);
  t.notOk(seen.has('node2'));
  await edit('vm:b', 'san:lun2');
  await world.runFor(120_000);
  t.same(where('vm:a', 'vm:b'), ['node1', 'node1']);
  t.match(await status(), /same storage/, 'it still has the disk open');
});

t.test('two writers on one node are not moved apart, and fail over together', async (t) => {
  const { cluster, world, define, where } = await start(t);
  await define('vm:a', 2, 'san:lun1');
  await define('vm:b', 2, 'san:alias');
  await world.runFor(20_000);
  t.match(await cluster.holdfast('migrate', 'vm:a', 'node1'), {
    exitCode: 3,
    stderr: /vm:b on node2, which has the disk san:alias \(also named san:lun1\)/,
  });
  t.match((await cluster.holdfast('check', 'vm:a')).stdout, /node1: no.*vm:b on node2.*node2: yes.*node3: no/s);
  await cluster.holdfast('maintenance', 'enable', 'node2');
  await world.runFor(30_000);
  t.same(where('vm:a', 'vm:b'), ['node2', 'node2']);
  world.node(2).powerOff();
  await world.runFor(120_000);
  const [a, b] = where('vm:a', 'vm:b');
  t.match(a, /^node[13]$/);
  t.equal(b, a);
});

t.test('a device that appears only just before the start is claimed before it is opened', async (t) => {
  const { cluster, world, add, where } = await start(t);
  await add('vm:a', 'device=san:lun1', '--node', 'node1');
  const isProvided = { now: false };
  for (const { drivers: own } of world.nodes) {
    const locateDisks: ResourceDriver['locateDisks'] = async (resource) =>
      resource.sid === 'vm:b' && !isProvided.now ? new Map([['san:alias', null]]) : SimSan.locate(resource);
    Object.assign(own.get('vm') ?? {}, { locateDisks });
  }
  t.match(await add('vm:b', 'device=san:alias', '--node', 'node2', '--state', 'stopped'), { exitCode: 0 });
  await world.runFor(20_000);
  isProvided.now = true;
  t.match(await cluster.holdfast('start', 'vm:b'), { exitCode: 0 });
  const seen = new Set<string>();
  await world.runUntil(() => !seen.add(where('vm:b').join()), world.nowMs + 60_000);
  t.same([...seen], ['', 'node1']);
});
