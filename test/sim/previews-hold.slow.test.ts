/** Previews whose outcome depends on what the nodes report, or cannot report, against what then happens. */

import t, { type Test } from 'tap';
import type { MigrationLinks } from '../../src/core/migration-links.js';
import { add } from '../fixtures/core/add-resource.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

/** vm:1 and ct:1 run on node2. */
async function start(t: Test, links?: MigrationLinks) {
  const drivers = ['vm', 'ct'].map((type) => ({
    type,
    validate: async () => undefined,
    run: () => Promise.reject(),
    monitorIntervalMs: async () => 1,
  }));
  const portsOf = ({ nodeId }: { nodeId: number }) => ({
    migrationLinks: { advance: () => (nodeId === 2 ? links : undefined) },
  });
  const cluster = await ServedCluster.start(t, drivers, 1, { options: { portsOf } });
  const { world } = cluster;
  await Promise.all([
    ...['vm:1', 'ct:1'].map((sid) => world.request(1, { ...add(sid), nodeId: 2 })),
    world.runFor(20_000),
  ]);
  const run = async (line: string): Promise<string> => {
    const { stdout, stderr } = await cluster.holdfast(...line.split(' '));
    await world.runFor(40_000);
    return stdout + stderr;
  };
  const json = async (line: string) => JSON.parse((await cluster.holdfast('--json', ...line.split(' '))).stdout);
  return {
    world,
    run,
    json,
    where: (sid: string) =>
      world
        .where(sid)
        .map(({ name }) => name)
        .join(),
  };
}

const brokenTo = (...nodes: readonly string[]): MigrationLinks => ({
  broken: nodes.map((node) => ({ node, reason: 'ssh fails', remedy: 'fix it' })),
});

t.test('a VM migrates to the node that its own can reach', async (t) => {
  for (const [unreachable, target] of [
    ['node1', 'node3'],
    ['node3', 'node1'],
  ] as const) {
    const { run, json, where } = await start(t, brokenTo(unreachable));
    const words = `cannot be live-migrated from node2 to ${unreachable}, because ssh fails`;
    for (const line of ['status', 'check vm:1']) t.match(await run(line), words, line);
    const { moves } = await json('maintenance enable node2 --dry-run');
    t.match(
      moves.find(({ sid }: { sid: string }) => sid === 'vm:1'),
      { how: 'migrate', to: target },
    );
    await run('maintenance enable node2');
    t.equal(where('vm:1'), target);
  }
});

t.test('maintenance announces the restart of a VM whose node reaches no other', async (t) => {
  const { json } = await start(t, brokenTo('node1', 'node3'));
  const { interrupted, warnings } = await json('maintenance enable node2 --dry-run');
  t.ok(interrupted.includes('vm:1'));
  t.match(warnings.join(), /ssh fails/);
});

t.test('arm adopts what still runs, and carries out a maintenance that began meanwhile', async (t) => {
  const { run, json, where } = await start(t);
  await run('disarm ignore');
  const { unplaced, interrupted } = await json('arm --dry-run');
  t.same([unplaced, interrupted], [[], []]);
  await run('arm');
  t.equal(where('ct:1'), 'node2');
  for (const line of ['disarm freeze', 'maintenance enable node2']) await run(line);
  t.same((await json('arm --dry-run')).interrupted, ['ct:1']);
  await run('arm');
  t.match(where('ct:1'), /^node[13]$/);
});

t.test('the stop of an ignored resource is announced', async (t) => {
  const { run, json, where } = await start(t);
  await run('set vm:1 --state ignored');
  t.same((await json('set vm:1 --state started --dry-run')).interrupted, []);
  t.same((await json('set vm:1 --state stopped --dry-run')).interrupted, ['vm:1']);
  await run('set vm:1 --state stopped');
  t.equal(where('vm:1'), '');
});

t.test('no failover is promised from a node that nothing can fence', async (t) => {
  const { world, run, where } = await start(t);
  t.notMatch(await run('explain --without node2'), /nothing can fence/);
  world.node(2).agent?.dispatch({ type: 'end' });
  await world.runFor(10_000);
  world.node(2).endAgent();
  await world.runFor(60_000);
  t.match(await run('explain --without node2'), /vm:1.*nothing can fence node2.*confirm-off node2/);
  world.node(2).powerOff();
  await world.runFor(300_000);
  t.equal(where('vm:1'), '');
});
