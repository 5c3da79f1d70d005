/** A preview knows what the hosts know. */

import t, { type Test } from 'tap';
import { diagnose } from '../../src/cli/doctor/checks.js';
import type { HostAccess } from '../../src/control/changes/planned-change.js';
import { problem } from '../../src/core/problem.js';
import type { Finding } from '../../src/ports/finding.js';
import type { ResourceDriver } from '../../src/ports/resource-driver.js';
import { checkingDrivers, domainXml } from '../fixtures/configuration.js';
import { add } from '../fixtures/core/add-resource.js';
import { healthy } from '../fixtures/doctor-facts.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';
import { statusOf } from '../fixtures/sim/simulated-status.js';
import { request } from '../fixtures/sim/workloads.js';

/** `ocf:up` is running on the node that is asked, and every VM on node2. */
const drivers = checkingDrivers.map(
  (driver): ResourceDriver => ({
    ...driver,
    run: async (_operation, { sid }) => ({
      outcome: sid === 'ocf:up' ? 'running' : 'stopped',
      detail: '',
      durationMs: 1,
    }),
  }),
);
const hosts: HostAccess = {
  askHosts: async () => [{ node: 'node2', sightings: [{ about: 'vm:web', problem: null }] }],
  forward: async () => [],
  tryChannels: async () => [],
};

async function start(t: Test) {
  const cluster = await ServedCluster.start(t, drivers, 1, { hosts, options: { hasChecks: true } });
  const preview = async (line: string) => (await cluster.holdfast(...line.split(' '), '--dry-run')).stdout;
  return { cluster, world: cluster.world, preview };
}

t.test('what is running is adopted, and not started', async (t) => {
  const { cluster, preview } = await start(t);
  t.match(
    await preview('add ocf:up --agent Dummy --node node3'),
    /^no resource would be interrupted:.*ocf:up +is adopted on node1/s,
  );
  t.match(await preview('add ocf:down --agent Dummy --node node3'), /ocf:down +starts on node3/);
  const file = `[resources."ocf:up"]\nagent = "Dummy"\n[resources."vm:web"]\ndefinition = '''\n${domainXml()}'''`;
  const both = await preview(`apply ${cluster.write('c.toml', file)}`);
  for (const part of [/ocf:up +is adopted on node1/, /vm:web +is adopted on node2/, /no resource would be interrupted/])
    t.match(both, part);
});

t.test('a migration that libvirt would refuse is not promised', async (t) => {
  const { cluster, world, preview } = await start(t);
  await request(world, { ...add('vm:1'), nodeId: 2 }, { ...add('vm:2'), nodeId: 2 });
  let refusals: Finding[] = [{ ...problem('it has snapshots', 'delete them'), effect: 'cannot-migrate-away' }];
  const check: ResourceDriver['check'] = async ({ sid }) => (sid === 'vm:1' ? refusals : []);
  for (const { drivers } of world.nodes) Object.assign(drivers.get('vm') ?? {}, { check });
  await world.runFor(150_000);
  const drain = await preview('maintenance enable node2');
  t.match(
    drain,
    /^1 resource would be interrupted:.*vm:1 +stops on node2, and starts on node\d, minutes later.*\nwithout an interruption:.*vm:2 /s,
  );
  t.match(
    drain,
    /vm:1 will be restarted on another node once its migration has failed, because it has snapshots: delete them/,
  );
  t.match(await preview('migrate vm:1 node3'), /no resource would move.*vm:1 stays where it is, because it has snap/s);
  const rule = await preview('rules add node-affinity r --resources vm:1,vm:2 --nodes node3');
  t.match([/vm:1 +migrates/.test(rule), /vm:2 +migrates/.test(rule), rule], [false, true, /it has snapshots/]);
  const moves = () =>
    diagnose({ ...healthy, status: statusOf(world.node(1)) }).filter(({ check }) => check === 'moves');
  t.strictSame(
    moves().map(({ level, code }) => [level, code]),
    [['warning', 'migration-refused']],
  );
  const { stdout } = await cluster.holdfast('explain', '--without', 'node2');
  t.match(
    stdout,
    /^if node2 failed now, its resources start elsewhere after 1\d s:\n/,
    "that is this cluster's fence bound",
  );
  await cluster.holdfast('stop', 'vm:1');
  await world.runFor(30_000);
  t.match(moves(), [{ level: 'good' }], 'a stopped VM needs no live migration');
  await cluster.holdfast('start', 'vm:1');
  refusals = [];
  await world.runFor(150_000);
  t.match(
    await preview('maintenance enable node2'),
    /^no resource would be interrupted:.*vm:1 +migrates.*vm:2 +migrates/s,
  );
  t.match(moves(), [{ level: 'good' }]);
});
