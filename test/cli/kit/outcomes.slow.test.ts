/** `--wait` exits with the real outcome of a change. */

import t, { type Test } from 'tap';
import { checkingDrivers } from '../../fixtures/configuration.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';

async function start(t: Test) {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  const holdfast = (line: string) => cluster.holdfast(...line.split(' '));
  const places = (sid: string): string =>
    cluster.world
      .where(sid)
      .map(({ name }) => name)
      .join();
  cluster.world.setBehaviour('ocf:a', { startMs: [3_000, 3_000], stopMs: [3_000, 3_000] });
  t.match(await holdfast('add ocf:a --agent Dummy --node node1 --wait'), {
    exitCode: 0,
    stdout: /ocf:a is running on node1\n$/,
  });
  t.equal(places('ocf:a'), 'node1');
  return { cluster, world: cluster.world, holdfast, places };
}

t.test('each command returns when its goal is reached', async (t) => {
  const { cluster, world, holdfast, places } = await start(t);
  // The resource is being relocated only while it stops.
  cluster.betweenRequestsMs = 2_000;
  t.match(await holdfast('relocate ocf:a node2 --wait'), {
    exitCode: 0,
    stdout: /running on node2/,
    stderr: /is relocating to node2/,
  });
  cluster.betweenRequestsMs = Number.POSITIVE_INFINITY;
  t.equal(places('ocf:a'), 'node2');
  t.match(await holdfast('stop ocf:a --wait'), { exitCode: 0, stdout: /ocf:a is stopped\n$/ });
  t.equal(places('ocf:a'), '');
  t.match(JSON.parse((await holdfast('--json start ocf:a --wait')).stdout), {
    outcomes: [{ sid: 'ocf:a', result: 'done', node: 'node2' }],
  });
  t.equal(places('ocf:a'), 'node2');
  t.match(await holdfast('remove ocf:a --wait'), { exitCode: 0, stdout: /ocf:a is removed\n$/ });
  t.strictSame([places('ocf:a'), world.state.services], ['', {}]);
});

t.test('new parameters are previewed as a restart, and awaited with the dependants', async (t) => {
  const { world, holdfast, places } = await start(t);
  world.setBehaviour('ocf:b', { startMs: [5_000, 5_000] });
  await holdfast('add ocf:b --agent Dummy --requires ocf:a --wait');
  t.match(await holdfast('set ocf:a state=/new --dry-run'), {
    stdout: /ocf:b +stops.*ocf:a +stops on node1 +its parameters were changed.*ocf:a +starts on node1.*ocf:b +starts/s,
  });
  t.match(await holdfast('set ocf:a state=/new --wait'), {
    exitCode: 0,
    stdout: /ocf:b is running.*ocf:a is running on node1/s,
    stderr: /this restarts ocf:a.*also restarts ocf:b/s,
  });
  t.match(world.state.services['ocf:a'], { parameters: { state: '/new' }, running: true });
  t.not(places('ocf:b'), '');
  // Otherwise node1 would reset itself while a slow command is still starting.
  await holdfast('set ocf:a --on-stop-failure error');
  world.setBehaviour('ocf:a', { fault: ({ operation }) => (operation === 'stop' ? { kind: 'fail' } : null) });
  t.match(await holdfast('set ocf:a state=/newer --wait'), { exitCode: 1, stdout: /FAILED: ocf:a is in error/ });
});

t.test('a restart or a move waits for the dependants too', async (t) => {
  const { world, holdfast, places } = await start(t);
  world.setBehaviour('ocf:b', { startMs: [5_000, 5_000] });
  await holdfast('add ocf:b --agent Dummy --requires ocf:a --wait');
  const { uid } = world.state.services['ocf:a'] ?? {};
  t.match(await holdfast('restart ocf:a --wait'), {
    exitCode: 0,
    stdout: /ocf:b is running/,
    stderr: /also restarts ocf:b/,
  });
  t.not(world.state.services['ocf:a']?.uid, uid);
  t.not(places('ocf:b'), '');
  for (const line of ['relocate ocf:a node3 --wait', 'restart ocf:a ocf:b --yes --wait']) {
    t.match(await holdfast(line), { exitCode: 0, stdout: /ocf:b is running/ });
    t.not(places('ocf:b'), '');
  }
});

t.test('a start that fails everywhere is a failure, also through a file', async (t) => {
  const { cluster, world, holdfast } = await start(t);
  for (const sid of ['ocf:b', 'ocf:c'])
    world.setBehaviour(sid, { fault: ({ operation }) => (operation === 'start' ? { kind: 'fail' } : null) });
  t.match(await holdfast('add ocf:b --agent Dummy --wait'), {
    exitCode: 1,
    stdout: /FAILED: ocf:b is in error on node\d/,
  });
  const file = cluster.write('c.toml', '[resources."ocf:c"]\nagent = "Dummy"');
  for (const _ of ['first', 'repeated'])
    t.match(await holdfast(`apply ${file} --yes --wait`), { exitCode: 1, stdout: /FAILED: ocf:c is in error/ });
});

t.test('a resource that runs on another node than the requested one has not been moved', async (t) => {
  const { world, holdfast } = await start(t);
  world.setBehaviour('ocf:a', {
    fault: ({ operation, nodeId }) => (operation === 'start' && nodeId === 2 ? { kind: 'fail' } : null),
  });
  t.match(await holdfast('relocate ocf:a node2 --wait'), {
    exitCode: 1,
    stdout: /FAILED: ocf:a is on node[13], not on node2: /,
  });
});

t.test('the outcome is unknown if the wait ends first', async (t) => {
  const { world, holdfast } = await start(t);
  world.setBehaviour('ocf:b', { startMs: [900_000, 900_000] });
  t.match(await holdfast('add ocf:b --agent Dummy --start-timeout 3000 --wait --wait-timeout 1'), {
    exitCode: 4,
    stdout: /not finished: ocf:b /,
  });
});
