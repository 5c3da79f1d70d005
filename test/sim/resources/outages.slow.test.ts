/** Every kind of change to a running resource is refused untouched, or ends with the resource running. */

import t, { type Test } from 'tap';
import type { ResourceDriver } from '../../../src/ports/resource-driver.js';
import type { World } from '../../../src/sim/world/world.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';

const drivers: ResourceDriver[] = [
  {
    type: 'ocf',
    validate: async () => undefined,
    run: () => Promise.reject(new Error('the simulator runs it')),
    monitorIntervalMs: async () => 10_000,
  },
];
const wanted = ['ocf:fs', 'ocf:db', 'ocf:app', 'ocf:dns'];

const troubles: Readonly<Record<string, (cluster: ServedCluster) => unknown>> = {
  healthy: () => undefined,
  isolated: ({ world }) => world.networkOff(3),
  'powered off': ({ world }) => world.node(3).powerOff(),
  'in maintenance': (cluster) => cluster.holdfast('maintenance', 'enable', 'node3'),
  'hung in its monitors': ({ world }) => failOnNode3(world, { kind: 'timeout', byMs: 20_000 }),
  'hung for good': ({ world }) => failOnNode3(world, { kind: 'hang' }),
};

function failOnNode3(world: World, fault: { kind: 'hang' } | { kind: 'timeout'; byMs: number }): void {
  for (const sid of wanted) world.setBehaviour(sid, { fault: ({ nodeId }) => (nodeId === 3 ? fault : null) });
}

const changes = [
  'set ocf:dns zone=b',
  'set ocf:fs dir=b',
  'set ocf:db --unset dir',
  'set ocf:dns --agent ocf:test:Other',
  'set ocf:dns --requires ocf:off',
  'set ocf:dns --requires ocf:fs',
  'set ocf:dns --stack db',
  'set ocf:dns --group far',
  'set ocf:d* level=2 --yes',
  'restart ocf:dns',
  'restart ocf:fs',
  'relocate ocf:fs node2',
  'relocate ocf:dns node3',
  'migrate ocf:dns node3',
  'remove ocf:base --purge',
  'rules add resource-affinity apart --resources ocf:dns,ocf:db --affinity negative',
  'rules add node-affinity far --resources ocf:db --nodes node3 --strict',
  'apply',
];

async function start(t: Test): Promise<ServedCluster> {
  const cluster = await ServedCluster.start(t, drivers, 1, { options: { hasPulseDisk: true } });
  cluster.stepMs = 50;
  const lines = [
    'ocf:base dir=base --node node2',
    'ocf:fs dir=a --stack db --node node1',
    'ocf:db dir=db --stack db',
    'ocf:app dir=app --requires ocf:db,ocf:base --node node2',
    'ocf:dns zone=a --node node1',
    'ocf:off dir=off --state stopped',
  ];
  for (const line of lines) await cluster.holdfast('add', ...line.split(' '), '--agent', 'ocf:test:Dummy');
  await cluster.holdfast('groupadd', 'far', '--nodes', 'node3', '--restricted', '1');
  await cluster.world.runFor(30_000);
  return cluster;
}

async function commandLine(cluster: ServedCluster, change: string): Promise<string[]> {
  if (change !== 'apply') return change.split(' ');
  const { stdout } = await cluster.holdfast('export', '--with-secrets');
  return ['apply', '--yes', cluster.write('cluster.toml', stdout.replace('dir = "a"', 'dir = "b"'))];
}

for (const [trouble, cause] of Object.entries(troubles))
  for (const change of changes)
    t.test(`${change}, while node3 is ${trouble}`, async (t) => {
      const cluster = await start(t);
      const { world } = cluster;
      const down = (): string[] => wanted.filter((sid) => world.where(sid).length === 0);
      await cause(cluster);
      // No node has noticed a hang yet, while an isolated one has to hand over first.
      if (!trouble.startsWith('hung')) await world.runFor(120_000);
      t.same(down(), []);
      const [args, before] = [await commandLine(cluster, change), JSON.stringify(world.state.services)];
      const preview = await cluster.holdfast(...args, '--dry-run');
      const { exitCode, stderr } = await cluster.holdfast(...args);
      t.equal(preview.exitCode, exitCode, 'the dry run agrees');
      t.ok(exitCode === 0 || /HF_CONFLICT/.test(stderr), stderr);
      if (trouble === 'healthy') t.equal(exitCode === 0, !change.includes('ocf:off'), stderr);
      await world.runFor(exitCode === 0 ? 300_000 : 20_000);
      t.same(down(), []);
      if (exitCode !== 0) t.equal(JSON.stringify(world.state.services), before, 'nothing was touched');
      t.same(world.violations, []);
    });

t.test('a refusal names the resource, the cause and the remedy, and can be overruled', async (t) => {
  const cluster = await start(t);
  cluster.world.networkOff(3);
  await cluster.world.runFor(120_000);
  const cause = /ocf:dns would be stopped and stay down: node3 is isolated, and has not probed it: restore its network/;
  t.match(await cluster.holdfast('set', 'ocf:dns', 'zone=b'), { exitCode: 3, stderr: cause });
  t.match(await cluster.holdfast('set', 'ocf:dns', 'zone=b', '--force'), { exitCode: 0, stderr: cause });
});

t.test('stopping a resource may stop those that require it', async (t) => {
  const cluster = await start(t);
  const { stdout } = await cluster.holdfast('export', '--with-secrets');
  const text = stdout.replace('zone = "a"', 'zone = "b"').replace('[resources."ocf:base"]', '$&\nstate = "stopped"');
  t.match(await cluster.holdfast('apply', '--yes', cluster.write('cluster.toml', text)), { exitCode: 0 });
});

for (const earlier of ['relocate ocf:dns node2', 'restart ocf:dns'])
  t.test(`new parameters are checked during '${earlier}' too`, async (t) => {
    const cluster = await start(t);
    failOnNode3(cluster.world, { kind: 'timeout', byMs: 20_000 });
    const { fault } = cluster.world.resources.behaviour('ocf:dns');
    cluster.world.setBehaviour('ocf:dns', { fault, stopMs: [60_000, 60_000] });
    cluster.betweenRequestsMs = 10_000;
    t.match(await cluster.holdfast(...earlier.split(' ')), { exitCode: 0 });
    await cluster.world.runFor(5_000);
    t.match(await cluster.holdfast('set', 'ocf:dns', 'zone=b'), { exitCode: 3, stderr: /node3 cannot tell/ });
  });
