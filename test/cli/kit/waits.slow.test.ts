/** A wait follows only the effects of its change, and ends when they are ready. */

import t, { type Test } from 'tap';
import { emptyAndWait } from '../../../src/cli/nodes/maintenance.js';
import { returnAndWait } from '../../../src/cli/nodes/return.js';
import { withOutput } from '../../fixtures/agent/run-holdfast.js';
import { checkingDrivers } from '../../fixtures/configuration.js';
import { addProbe } from '../../fixtures/sim/health-probe.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';
import { hostsOf } from '../../fixtures/sim/workloads.js';

async function start(t: Test) {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  cluster.betweenRequestsMs = 10_000;
  const holdfast = (line: string) => cluster.holdfast(...line.split(' '));
  const add = async (...lines: readonly string[]) => {
    for (const line of lines) t.match(await holdfast(`add ${line} --agent Dummy`), { exitCode: 0 });
    await cluster.world.runFor(45_000);
  };
  const maintenance = async (enabled: boolean, waitMs = 200_000) => {
    cluster.betweenRequestsMs = 1_000;
    const change = { path: '/v1/nodes/node2/maintenance', body: { enabled }, done: () => '' };
    const options = { socket: cluster.path('socket'), json: true, timeoutMs: 9_000, dryRun: false, waitMs, lookMs: 5 };
    const wait = withOutput(() => (enabled ? emptyAndWait : returnAndWait)('node2', change, options));
    const { exitCode, stdout } = await cluster.whileTimePasses(wait);
    return { exitCode, ...JSON.parse(stdout) };
  };
  return { cluster, world: cluster.world, holdfast, add, maintenance };
}

t.test('a wait ends when the probe has succeeded', async (t) => {
  const { cluster, world, holdfast } = await start(t);
  const probe = addProbe(world, 'ocf:a', 25_000);
  const file = cluster.write('c.toml', '[resources."ocf:a"]\nagent = "Dummy"');
  for (const line of ['add ocf:a --agent Dummy --node node1', 'restart ocf:a', 'relocate ocf:a node2']) {
    t.match(await holdfast(`${line} --wait`), { exitCode: 0, stderr: /ocf:a is not ready yet/ }, line);
    t.ok(probe.hasPassed, line);
  }
  await holdfast('remove ocf:a --wait');
  t.match([await holdfast(`apply ${file} --yes --wait`), probe], [{ exitCode: 0 }, { hasPassed: true }]);
});

t.test('it does not succeed if the probe never does', async (t) => {
  const { cluster, world, holdfast } = await start(t);
  const file = cluster.write('c.toml', '[resources."ocf:b"]\nagent = "Dummy"');
  cluster.betweenRequestsMs = 1_000;
  for (const [sid, line] of [
    ['ocf:a', 'add ocf:a --agent Dummy'],
    ['ocf:b', `apply ${file} --yes`],
  ] as const) {
    world.setBehaviour(sid, { monitorIntervalMs: 2_000, stopMs: [3_000, 3_000] });
    addProbe(world, sid, 3_000).isHealthy = false;
    t.match(
      await holdfast(`${line} --wait --wait-timeout 40`),
      { exitCode: 1, stdout: /FAILED: .* before it was ready/ },
      line,
    );
  }
  addProbe(world, 'ocf:c', Number.POSITIVE_INFINITY);
  t.match(await holdfast('add ocf:c --agent Dummy --wait --wait-timeout 2'), { exitCode: 4 });
});

t.test('a wait and a dry run ignore what happens anyway', async (t) => {
  const { cluster, world, holdfast, add } = await start(t);
  addProbe(world, 'ocf:db', Number.POSITIVE_INFINITY);
  await add('ocf:mail --node node1', 'ocf:db', 'ocf:shop --requires ocf:db');
  // The move would free a node for it. That is an effect, but not one to wait for.
  t.match(
    (await holdfast('relocate ocf:mail node3 --dry-run')).stdout,
    /ocf:shop +starts .*instead of on another node/,
  );
  for (const node of ['node3', 'node1'])
    t.match(await holdfast(`relocate ocf:mail ${node} --wait --wait-timeout 20`), { exitCode: 0 });
  await holdfast('rules add node-affinity pin --resources ocf:shop --nodes node2');
  const file = cluster.write('c.toml', '[resources."ocf:mail"]\nagent = "Dummy"');
  for (const line of ['relocate ocf:mail node3', 'restart ocf:mail', 'stop ocf:mail', `apply ${file} --yes`]) {
    t.notMatch((await holdfast(`${line} --dry-run`)).stdout, /ocf:shop +starts/, line);
    const { exitCode, stdout } = await holdfast(`${line} --wait --wait-timeout 20`);
    t.strictSame([exitCode, /ocf:shop (is|has)/.test(stdout)], [0, false], line);
  }
  t.equal(hostsOf(world, 'ocf:shop'), '-');
});

t.test('a move to the present node succeeds, and changes nothing', async (t) => {
  const { world, holdfast, add } = await start(t);
  await add('ocf:a --node node1', 'ocf:b --node node1', 'ocf:c --node node2');
  const before = structuredClone(world.state.services);
  for (const line of ['relocate ocf:a node1', 'migrate ocf:a node1', 'relocate ocf:a ocf:b node1 --yes']) {
    t.match(await holdfast(line), { exitCode: 0, stdout: /ocf:a is already on node1/, stderr: /^$/ }, line);
    t.match(await holdfast(`${line} --dry-run`), { exitCode: 0, stdout: /nothing would change/ }, line);
    t.match(await holdfast(`${line} --wait`), { exitCode: 0, stdout: /ocf:a is running on node1/ }, line);
  }
  t.match(JSON.parse((await holdfast('--json migrate ocf:a node1')).stdout), { sid: 'ocf:a', unchanged: true });
  t.strictSame(world.state.services, before);
  t.match(await holdfast('relocate ocf:a ocf:c node1 --yes --wait'), { exitCode: 0 });
  t.equal(hostsOf(world, 'ocf:a', 'ocf:c'), '1 1');
});

t.test('maintenance waits for the probes of what it moves, and of their dependants', async (t) => {
  const { world, add, maintenance } = await start(t);
  const probes = [addProbe(world, 'ocf:db', 15_000), addProbe(world, 'ocf:web', 15_000)];
  addProbe(world, 'ocf:other', Number.POSITIVE_INFINITY);
  await add('ocf:db --node node2', 'ocf:web --node node3 --requires ocf:db', 'ocf:other --node node1');
  await world.runFor(30_000);
  for (const enabled of [true, false]) {
    t.match(await maintenance(enabled), { exitCode: 0, unready: undefined });
    t.match(probes, [{ hasPassed: true }, { hasPassed: true }]);
    t.equal(hostsOf(world, 'ocf:db') === '2', !enabled);
  }
});

for (const enabled of [true, false]) {
  t.test(`maintenance ${enabled ? 'enable' : 'disable'} fails if a probe never succeeds`, async (t) => {
    const { world, add, maintenance } = await start(t);
    world.setBehaviour('ocf:db', { stopMs: [3_000, 3_000] });
    const probe = addProbe(world, 'ocf:db', 5_000);
    await add('ocf:db --node node2');
    if (!enabled) await maintenance(true);
    probe.isHealthy = false;
    t.match(await maintenance(enabled), { exitCode: 1, unready: ['ocf:db'], answer: /ocf:db did not become ready/ });
    probe.warmUpMs = Number.POSITIVE_INFINITY;
    await world.runFor(20_000);
    t.match(await maintenance(enabled, 1_000), { exitCode: 1 }, 'the wait times out');
  });
}
