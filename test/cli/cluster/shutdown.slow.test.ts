/** `holdfast cluster shutdown`, `cluster start` and `maintenance disable --wait` against simulated agents. */

import t, { type Test } from 'tap';
import { ReturnWatch } from '../../../src/cli/nodes/return.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';
import { hostsOf, request } from '../../fixtures/sim/workloads.js';

async function served(t: Test): Promise<ServedCluster> {
  const cluster = await ServedCluster.start(t, []);
  const web = add('ocf:web', { requires: ['ocf:db'] });
  await request(cluster.world, { ...add('ocf:db'), nodeId: 2 }, { ...web, nodeId: 3 });
  for (const sid of ['ocf:db', 'ocf:web']) cluster.world.setBehaviour(sid, { startMs: [300, 300], stopMs: [300, 300] });
  await cluster.world.runFor(15_000);
  return cluster;
}

t.test('a shutdown needs a confirmation, can be previewed and repeated, and changes no configuration', async (t) => {
  const cluster = await served(t);
  const exported = await cluster.holdfast('export');
  t.match(await cluster.holdfast('cluster', 'shutdown'), { exitCode: 2, stderr: /add --yes/ });
  const preview = await cluster.holdfast('cluster', 'shutdown', '--power-off', '--dry-run');
  t.match(preview.stdout, /ocf:web +stops on node3.*ocf:db +stops on node2.*then the nodes power off/s);
  t.notMatch(preview.stdout, /NO NODE/);
  t.equal(hostsOf(cluster.world, 'ocf:db', 'ocf:web'), '2 3');

  const ended = await cluster.holdfast('cluster', 'shutdown', '--yes');
  t.match(ended, { exitCode: 0, stdout: /ocf:db (has|.*have) stopped\n.*you can power off the nodes now/s });
  const index = cluster.world.state.shutdown?.index;
  const again = await cluster.holdfast('cluster', 'shutdown', '--yes', '--json');
  t.match(JSON.parse(again.stdout), { phase: 'stopped', isComplete: true, armedNodes: [] });
  t.equal(cluster.world.state.shutdown?.index, index, 'the same request does not begin again');
  t.match((await cluster.holdfast('status')).stdout, /the cluster is shut down: run 'holdfast cluster start'/);
  t.equal((await cluster.holdfast('export')).stdout, exported.stdout);

  t.match(await cluster.holdfast('cluster', 'start'), {
    exitCode: 0,
    stdout: /ocf:web (is|are) running\n.*has started/s,
  });
  t.equal(hostsOf(cluster.world, 'ocf:db', 'ocf:web'), '2 3');
  t.match(await cluster.holdfast('cluster', 'start'), { exitCode: 0, stdout: /not shut down/ });
});

t.test('a VM that misses the deadline is reported as forced off, until it starts again', async (t) => {
  const cluster = await served(t);
  await request(cluster.world, add('vm:hung'), add('vm:quick'));
  cluster.world.setBehaviour('vm:hung', { startMs: [300, 300], stopMs: [600_000, 600_000] });
  await cluster.world.runFor(15_000);
  const { exitCode, stdout } = await cluster.holdfast('cluster', 'shutdown', '--yes', '--deadline', '20');
  t.equal(exitCode, 0);
  t.same(stdout.match(/^.*vm:hung.*$/gm), ['vm:hung did not stop in time, and was forced off']);
  const again = await cluster.holdfast('cluster', 'shutdown', '--yes', '--deadline', '20', '--json');
  t.strictSame(JSON.parse(again.stdout).forcedOff, ['vm:hung']);
  t.match(cluster.world.state.services['vm:hung']?.reason, /shut down; it did not stop in time, and was forced off/);
  await cluster.holdfast('cluster', 'start');
  t.equal(cluster.world.state.services['vm:hung']?.wasForced, undefined);
});

t.test('a resource that cannot be stopped is named, and fails the command', async (t) => {
  const cluster = await served(t);
  cluster.world.setBehaviour('ocf:db', { fault: ({ operation }) => (operation === 'stop' ? { kind: 'fail' } : null) });
  await cluster.holdfast('cluster', 'shutdown', '--yes', '--no-wait');
  await cluster.world.runFor(60_000);
  const ended = await cluster.holdfast('cluster', 'shutdown', '--yes');
  t.match(ended, { exitCode: 1, stdout: /ocf:db may still be running on node2 .*still armed on node2/ });
});

t.test('the cluster does not start while its nodes are powering off', async (t) => {
  const cluster = await served(t);
  const { world } = cluster;
  await cluster.holdfast('cluster', 'shutdown', '--yes', '--power-off', '--no-wait');
  await world.runUntil(() => world.state.shutdown?.phase === 'stopped', world.nowMs + 30_000);
  await world.runFor(200);
  t.match(await cluster.holdfast('cluster', 'start'), { exitCode: 3, stderr: /the nodes are powering off/ });
});

t.test('the end of maintenance is awaited until the node is back and its resources run there', async (t) => {
  const cluster = await served(t);
  const { world } = cluster;
  await request(world, { type: 'node-maintenance', nodeId: 2, enabled: true });
  await world.runFor(30_000);
  world.node(2).shutDown('reboot', 20_000);
  await world.runFor(5_000);
  await Promise.all([world.request(1, { type: 'node-maintenance', nodeId: 2, enabled: false }), world.runFor(500)]);
  const watch = new ReturnWatch('node2');
  const judge = () => watch.judge({ ...statusOf(world.node(1)), wallMs: world.nowMs });
  t.match(judge(), { isBack: false, answer: 'node2 is not back yet', remaining: ['ocf:db'] });
  t.ok(await world.runUntil(() => judge().isBack, world.nowMs + 60_000));
  t.equal(hostsOf(world, 'ocf:db', 'ocf:web'), '2 3', 'and so does what was restarted for them');
});
