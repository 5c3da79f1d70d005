/** The daily screens of a simulated cluster, as a terminal shows them. */

import t, { type Test } from 'tap';
import { plain } from '../../../src/cli/kit/output.js';
import { renderOnTerminal } from '../../../src/cli/status/terminal.js';
import { withFailoverTimes } from '../../../src/status/failover-tasks.js';
import { titleOf } from '../../../src/status/problems/title.js';
import type { Task } from '../../../src/status/tasks.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

/** node1 runs vm:web, node2 vm:db and vm:mail, and node3 ocf:ip. */
async function started(t: Test) {
  const cluster = await ServedCluster.start(t, [], 1, { options: { fenceBoundMs: 60_000 } });
  const { world } = cluster;
  const places = Object.entries({ 'vm:web': 1, 'vm:db': 2, 'vm:mail': 2, 'ocf:ip': 3 });
  await Promise.all([
    ...places.map(([sid, nodeId]) => world.request('node1', { ...add(sid), nodeId })),
    world.runFor(30_000),
  ]);
  const status = () => statusOf(world.node(1));
  return { cluster, world, status, screen: () => renderOnTerminal(status(), plain, { rows: 40, columns: 100 }, false) };
}

t.test('a healthy cluster is a verdict and two tables', async (t) => {
  const { screen } = await started(t);
  t.same(screen(), [
    'OK: 4 of 4 resources are running',
    '',
    'NODE   STATE   RESOURCES  IF IT FAILS',
    'node1  online  1          failover after 61 s',
    'node2  online  2          failover after 61 s',
    'node3  online  1          failover after 61 s',
    '',
    'RESOURCE  STATE    NODE',
    'ocf:ip    running  node3',
    'vm:db     running  node2',
    'vm:mail   running  node2',
    'vm:web    running  node1',
  ]);
});

t.test('a lost node is one problem, with its resources and the time of their failover', async (t) => {
  const { world, status, cluster } = await started(t);
  world.node(2).powerOff();
  await world.runFor(20_000);
  const [problem, ...others] = status().problems;
  t.same(others, []);
  t.has(problem, {
    title: 'node2 is unreachable',
    codes: ['node-offline', 'quorum-at-risk'],
    resources: ['vm:db', 'vm:mail'],
  });
  t.match(problem?.next, [/^It will be fenced in 4\d s. Only then can vm:db and vm:mail start on another node\.$/]);
  const { stderr } = await cluster.holdfast('stop', 'vm:db', '--wait');
  t.match(stderr, /vm:db may or may not be running on node2/);
  t.notMatch(stderr, /still running/);
});

t.test('two VMs that cannot migrate are one problem, with one error', async (t) => {
  const { world, status, screen, cluster } = await started(t);
  world.resources.breakLinks(
    [
      [2, 1],
      [2, 3],
    ],
    (nodeId) => `node${nodeId}`,
  );
  await world.runFor(20_000);
  await cluster.holdfast('maintenance', 'enable', 'node2');
  await world.runUntil(() => status().nodes[1]?.staying.length === 2, world.nowMs + 60_000);
  const [problem, ...others] = status().problems;
  t.same(others, []);
  t.has(problem, {
    title: 'vm:db and vm:mail cannot leave node2',
    codes: ['resource-blocked', 'migration-link-broken'],
  });
  t.match(problem?.next, [/^Holdfast tries again within \d+ s. It restarts vm:db and vm:mail on another node if /]);
  t.equal(screen().filter((line) => line.includes('it cannot be live-migrated')).length, 1);
  await world.runFor(60_000);
  t.equal((await cluster.holdfast('tasks')).stdout.match(/it cannot be live-migrated/g)?.length, 1);
});

t.test('a preview has each move once, and the interruptions first', async (t) => {
  const { cluster, world } = await started(t);
  await Promise.all([world.request('node1', { ...add('ocf:z'), nodeId: 2 }), world.runFor(30_000)]);
  const { stdout } = await cluster.holdfast('maintenance', 'enable', 'node2', '--dry-run');
  t.match(
    stdout,
    /^1 resource would be interrupted:\n.*\n {2}ocf:z +stops on node2, and starts on .*\nwithout an interruption:\n/,
  );
  for (const sid of ['ocf:z', 'vm:db', 'vm:mail']) t.equal(stdout.split(sid).length, 2, sid);
});

t.test('a failover begins with the last sign of life, as its incident does', async (t) => {
  const task: Task = {
    ...{ sid: 'vm:1', kind: 'failover', from: 'node2', to: 'node1', state: 'done', detail: '' },
    ...{ beganMs: 138_000, endedMs: 161_000, index: 9, user: null },
  };
  const loss = {
    id: '7',
    kind: 'node',
    node: 'node2',
    atMs: 108_000,
    heardMs: 100_000,
    endedMs: null,
    events: 1,
    throughIndex: 7,
  };
  const others = [
    { ...loss, atMs: 8_000, heardMs: 0, endedMs: 70_000 },
    { ...loss, node: 'node3', heardMs: 1 },
  ];
  t.match(withFailoverTimes([task], [loss, ...others]), [{ beganMs: 100_000 }]);
  t.match(withFailoverTimes([task], others), [{ beganMs: 138_000 }]);
});

t.test('a title fits on a line, whatever the names', async (t) => {
  const template = '{resources} cannot leave {node}';
  t.equal(titleOf(template, { node: 'n', resources: ['vm:a', `vm:${'b'.repeat(40)}`] }), '2 resources cannot leave n');
  t.equal(titleOf(template, { node: 'n'.repeat(99), resources: ['vm:$&'] }), `vm:$& cannot leave ${'n'.repeat(60)}…`);
});
