/** The list of tasks says what is being done to each resource, and how that has ended. */

import t, { type Test } from 'tap';
import { taskText } from '../../src/status/tasks.js';
import { checkingDrivers } from '../fixtures/configuration.js';
import { add } from '../fixtures/core/add-resource.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';
import { controlOf } from '../fixtures/sim/simulated-status.js';

/** vm:1 runs on node2. */
async function start(t: Test) {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  const { world } = cluster;
  await Promise.all([world.request('node1', { ...add('vm:1'), nodeId: 2 }), world.runFor(10_000)]);
  const all = (node = 'node1') => controlOf(world.node(node)).tasks();
  const latest = (): string | undefined => all().map((task) => `${task.state}: ${taskText(task)}`)[0];
  const after = async (ms: number, ...command: readonly string[]) => {
    if (command.length > 0) t.match(await cluster.holdfast(...command), { exitCode: 0 });
    await world.runFor(ms);
    return latest();
  };
  return { cluster, world, all, after };
}

type Cluster = Awaited<ReturnType<typeof start>>;

t.test('each request is one task, on every node', async (t) => {
  const { cluster, world, all, after } = await start(t);
  const slow = [20_000, 20_000] as const;
  world.setBehaviour('vm:1', { migrateMs: slow, startMs: slow, stopMs: slow });
  const steps = [
    ['migrate vm:1 node3', 'live migration from node2 to node3'],
    ['relocate vm:1 node1', 'relocation from node3 to node1'],
    ['restart vm:1', 'restart on node1'],
    ['stop vm:1', 'stop on node1'],
    ['start vm:1', 'start on node1'],
  ] as const;
  for (const [command, task] of steps) {
    t.equal(await after(10_000, ...command.split(' ')), `running: ${task}`);
    t.equal(await after(50_000), `done: ${task}`);
  }
  t.equal(all().length, 1 + steps.length);
  t.same(all('node3'), all());
  const { stdout } = await cluster.holdfast('tasks');
  t.match(stdout, / done +vm:1 +live migration from node2 to node3 +2\d s +\S+/);
  t.same(JSON.parse((await cluster.holdfast('tasks', '--json')).stdout), { tasks: all() });
});

t.test('a migration that fails or is cancelled is not done', async (t) => {
  const { world, after } = await start(t);
  world.setBehaviour('vm:1', { migrateMs: [20_000, 20_000] });
  await after(5_000, 'migrate', 'vm:1', 'node3');
  t.equal(await after(10_000, 'cancel', 'vm:1'), 'cancelled: live migration from node2 to node3');
  world.setBehaviour('vm:1', { fault: ({ operation }) => (operation === 'migrate' ? { kind: 'fail' } : null) });
  t.equal(await after(40_000, 'migrate', 'vm:1', 'node3'), 'failed: live migration from node2 to node3');
  t.same(world.where('vm:1')[0]?.name, 'node2');
});

t.test('a start that fails everywhere ends as failed', async (t) => {
  const { world, all, after } = await start(t);
  await after(10_000, 'stop', 'vm:1');
  world.setBehaviour('vm:1', { fault: ({ operation }) => (operation === 'start' ? { kind: 'fail' } : null) });
  await after(40_000, 'start', 'vm:1');
  t.equal(world.state.services['vm:1']?.state, 'error');
  const ended = all().map(({ kind, state }) => `${kind} ${state}`);
  t.same(ended, ['relocate failed', 'start failed', 'stop done', 'start done']);
});

t.test('a failover waits for the fence, and has no user', async (t) => {
  const { world, all, after } = await start(t);
  world.node('node2').powerOff();
  const seen = new Set<string | undefined>();
  for (let i = 0; i < 120; i++) seen.add(await after(500));
  const host = world.where('vm:1')[0]?.name;
  const failover = [
    'waiting: failover from node2',
    ...['running', 'done'].map((is) => `${is}: failover from node2 to ${host}`),
  ];
  t.same([...seen], ['done: start on node2', ...failover]);
  t.equal(all()[0]?.user, null);
});

t.test('the restart of an agent starts nothing', async (t) => {
  const { world, all, after } = await start(t);
  world.node('node2').endAgent(1_000);
  await after(30_000);
  t.same(all().map(taskText), ['start on node2']);
});

t.test('a stop that has to wait is one task, under the name of its user', async (t) => {
  const obstacles = {
    migration: async ({ world, after }: Cluster) => {
      world.setBehaviour('vm:1', { migrateMs: [20_000, 20_000] });
      await after(5_000, 'migrate', 'vm:1', 'node3');
      return 'migrate done';
    },
    'lost node': async ({ world, after }: Cluster) => {
      world.node('node2').powerOff();
      await after(6_000);
      return 'start done';
    },
    disarm: async ({ after }: Cluster) => {
      await after(20_000, 'disarm', 'freeze');
      return 'start done';
    },
  };
  for (const [name, obstruct] of Object.entries(obstacles)) {
    const cluster = await start(t);
    const before = await obstruct(cluster);
    await cluster.after(1_000, 'stop', 'vm:1');
    await cluster.after(60_000, ...(name === 'disarm' ? ['arm'] : []));
    const [stop, ...earlier] = cluster.all().filter(({ kind }) => kind !== 'failover');
    t.match(stop, { kind: 'stop', state: 'done', user: String }, name);
    t.equal(`${earlier[0]?.kind} ${earlier[0]?.state}`, before, name);
  }
});

t.test('the restart for new parameters is one task', async (t) => {
  const { all, after } = await start(t);
  const tasks = () => all().flatMap((task) => (task.sid === 'ocf:a' ? `${task.state}: ${taskText(task)}` : []));
  await after(10_000, 'add', 'ocf:a', '--agent', 'Dummy', '--node', 'node1', 'state=/a');
  await after(30_000, 'set', 'ocf:a', 'state=/b');
  t.same(tasks(), ['done: restart on node1', 'done: start on node1']);
  await after(0, 'set', 'ocf:a', 'state=/c');
  await after(30_000, 'set', 'ocf:a', 'state=/d');
  t.notMatch(tasks().join(), /cancelled|failed/, 'with a second change meanwhile');
  const before = tasks();
  await after(30_000, 'set', 'ocf:a', 'state=/e', '--state', 'stopped');
  t.same(tasks(), ['done: stop on node1', ...before], 'with a stop');
  await after(30_000, 'set', 'ocf:a', 'state=/f', '--state', 'started');
  t.same(tasks(), ['done: start on node1', 'done: stop on node1', ...before], 'with a start');
});
