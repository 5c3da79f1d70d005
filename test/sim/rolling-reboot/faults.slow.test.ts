/** A rolling reboot pauses instead of doing harm, says why, and can be resumed or cancelled in each phase. */

import t from 'tap';
import type { World } from '../../../src/sim/world/world.js';
import { maySwitchOff } from '../../../src/status/verdicts/power-off.js';
import { add } from '../../fixtures/core/add-resource.js';
import { within } from '../../fixtures/sim/cluster-shutdown.js';
import { RebootedCluster } from '../../fixtures/sim/rolling-reboot.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

const inOrder = { nodes: ['node2', 'node3', 'node1'] };
const codesOn = (world: World, node: number): string[] => statusOf(world.node(node)).warnings.map(({ code }) => code);

function withHooks(world: World): void {
  for (const { rebootHost } of world.nodes) {
    rebootHost.refusal = null;
    for (const hook of ['before-reboot', 'after-reboot', 'after-run'] as const)
      rebootHost.hooks[hook] = { tookMs: 20_000 };
  }
}

t.test('a hook that restarts the agent runs once, and the run continues', async (t) => {
  const cluster = await RebootedCluster.start({ prepare: withHooks });
  for (const node of cluster.world.nodes)
    node.rebootHost.hooks['before-reboot'] = { tookMs: 30_000, onStart: () => node.endAgent(3_000) };
  await cluster.ask('');
  t.ok(await cluster.reaches('done'));
  await cluster.world.runFor(30_000);
  for (const { rebootHost } of cluster.world.nodes)
    t.same(rebootHost.ran, ['before-reboot', 'after-reboot', 'after-run']);
  t.same([cluster.reboots, cluster.world.resets, cluster.status?.cleanups], [[1, 1, 1], [], []]);
});

t.test('a failed hook pauses the run, and is run again when it is resumed', async (t) => {
  const cluster = await RebootedCluster.start({ prepare: withHooks });
  const { hooks } = cluster.world.node(2).rebootHost;
  hooks['before-reboot'] = { tookMs: 1_000, fails: true };
  await cluster.ask('', inOrder);
  t.match(await cluster.pauses(60), /before-reboot hook 10-site has failed: fix it; then run .* --resume/);
  t.ok(codesOn(cluster.world, 1).includes('reboot-paused'));
  await cluster.world.runFor(600_000);
  t.same(cluster.reboots, [0, 0, 0]);
  hooks['before-reboot'] = { tookMs: 1_000 };
  await cluster.ask('/resume');
  t.ok(await cluster.reaches('done'));
  t.same(cluster.reboots, [1, 1, 1]);
});

t.test(
  'the run waits while a hook cannot spare the node, also if that changes its mind during the other hooks',
  async (t) => {
    const cluster = await RebootedCluster.start({ prepare: withHooks });
    const { rebootHost } = cluster.world.node(2);
    rebootHost.refusal = 'recovering';
    const onStart = (): void => {
      // Later than the last periodic question.
      cluster.world.after(19_900, () => Object.assign(rebootHost, { refusal: 'recovering again' }));
    };
    rebootHost.hooks['before-reboot'] = { tookMs: 20_000, onStart };
    await cluster.ask('', inOrder);
    await cluster.world.runFor(3_600_000);
    t.match(cluster.status, { phase: 'evacuating', waitsFor: /node2 cannot be spared yet.*recovering/, pause: null });
    t.same(rebootHost.ran, []);
    rebootHost.refusal = null;
    t.ok(await cluster.reaches('rebooting'));
    await cluster.world.runFor(600_000);
    t.same(cluster.reboots, [0, 0, 0]);
    rebootHost.refusal = null;
    t.ok(await cluster.reaches('done'));
  },
);

t.test('maintenance knows the answer of the hooks too', async (t) => {
  const cluster = await RebootedCluster.start({ resources: [], prepare: withHooks });
  const verdict = () => maySwitchOff(statusOf(cluster.world.node(1)), 'node2').maySwitchOff;
  cluster.world.node(2).rebootHost.refusal = 'recovering';
  await cluster.submit({ type: 'node-maintenance', nodeId: 2, enabled: true });
  t.notOk(await within(cluster.world, 30, () => verdict() !== null), 'not even before the first answer');
  cluster.world.node(2).rebootHost.refusal = null;
  t.ok(await within(cluster.world, 20, () => verdict() === true));
});

t.test('the loss of another node pauses the run, even if that is back at once', async (t) => {
  for (const isBack of [false, true]) {
    const cluster = await RebootedCluster.start({ nodes: 5, prepare: withHooks });
    await cluster.ask('', inOrder);
    await cluster.reaches('preparing');
    cluster.world.node(5).powerOff();
    if (isBack) cluster.world.node(5).powerOn();
    t.match(await cluster.pauses(90), isBack ? /node5 has rebooted unexpectedly/ : /node5 is unreachable/);
    t.equal(cluster.reboots[1], 0);
    cluster.world.node(5).powerOn();
    await cluster.world.runFor(30_000);
    await cluster.ask('/resume');
    t.ok(await cluster.reaches('done'));
    t.same(cluster.world.node(2).rebootHost.ran.slice(0, 2), ['before-reboot', 'after-reboot']);
  }
});

t.test('a node does not reboot just after another has lost power', async (t) => {
  const cluster = await RebootedCluster.start({ nodes: 5 });
  await cluster.ask('', inOrder);
  await cluster.reaches('rebooting');
  cluster.world.node(5).powerOff();
  t.match(await cluster.pauses(90), /node5 is unreachable/);
  t.equal(cluster.reboots[1], 0);
});

for (const [what, message, damage] of [
  ['its storage', /node2 cannot use the storage/, (world: World) => world.supplies.setStorage(2, '/srv/a', 'fails')],
  ['its network', /node2 cannot use the network/, (world: World) => world.supplies.setUplink(2, 'unplugged')],
  ['its beacons', /node2 cannot use the network/, (world: World) => world.supplies.setUplink(2, 'mute')],
] as const) {
  t.test(`a node that comes back without ${what} pauses the run, and stays empty`, async (t) => {
    const cluster = await RebootedCluster.start({ options: { monitorsHealth: true } });
    await cluster.ask('', inOrder);
    await within(cluster.world, 300, () => !cluster.world.node(2).up);
    damage(cluster.world);
    t.match(await cluster.pauses(700), message);
    t.same([cluster.reboots, cluster.inMaintenance], [[0, 1, 0], ['node2']]);
    t.match(await cluster.ask('/resume', { skip: true }), [/node2 stays in maintenance/]);
    t.ok(await cluster.reaches('done'));
    t.same([cluster.reboots, cluster.status?.leftInMaintenance], [[1, 1, 1], ['node2']]);
  });
}

t.test('a node that does not come back pauses the run, and does not reboot again when it is resumed', async (t) => {
  const cluster = await RebootedCluster.start();
  await cluster.ask('', inOrder);
  const node = cluster.world.node(2);
  await within(cluster.world, 300, () => !node.up);
  await within(cluster.world, 60, () => node.up);
  node.powerOff();
  t.match(await cluster.pauses(1_900), /waited for 30 min, and node2 is not back/);
  node.powerOn();
  await cluster.world.runFor(60_000);
  await cluster.ask('/resume');
  t.ok(await cluster.reaches('done'));
  t.same(cluster.reboots, [1, 2, 1], 'the second is the one by hand');
});

t.test('a run does not wait for a resource whose requirement an operator has stopped', async (t) => {
  const resources = [add('vm:1'), { ...add('vm:2'), requires: ['vm:1'] }];
  const cluster = await RebootedCluster.start({ resources });
  await cluster.ask('', inOrder);
  await cluster.submit({ type: 'resource-set', sid: 'vm:1', changes: { requested: 'stopped' }, unset: [] });
  t.ok(await cluster.reaches('done', undefined, 300));
});

t.test('a VM that can no longer migrate is found before the turn of its node', async (t) => {
  const cluster = await RebootedCluster.start({ options: { hasChecks: true }, prepare: withHooks });
  await cluster.ask('', inOrder);
  await cluster.reaches('preparing');
  cluster.world.resources.traits.set('vm:31', { refusesMigration: true });
  t.match(await cluster.pauses(600), /vm:31 would be restarted/);
  t.match(cluster.status, { phase: 'waiting', node: 'node3' });
  t.same(cluster.inMaintenance, []);
});

t.test('a VM whose migration fails unexpectedly is not restarted, whatever its settings allow', async (t) => {
  const cluster = await RebootedCluster.start();
  cluster.world.setBehaviour('vm:21', {
    fault: ({ operation }) => (operation === 'migrate' ? { kind: 'fail' } : null),
  });
  await cluster.ask('', inOrder);
  t.match(await cluster.pauses(1_800), /vm:21 cannot leave/);
  await cluster.world.runFor(3_600_000);
  t.same([...cluster.world.node(2).running], ['vm:21']);
});

t.test('a resource that does not start on its new node pauses the run before the reboot', async (t) => {
  const cluster = await RebootedCluster.start({ resources: [{ ...add('ocf:db'), nodeId: 2 }] });
  cluster.world.setBehaviour('ocf:db', { fault: ({ operation }) => (operation === 'start' ? { kind: 'fail' } : null) });
  await cluster.ask('', inOrder);
  t.match(await cluster.pauses(1_000), /ocf:db is/);
  t.same(cluster.reboots, [0, 0, 0]);
});

for (const [phase, isLeft] of [
  ['waiting', false],
  ['evacuating', false],
  ['preparing', true],
  ['rebooting', true],
] as const) {
  t.test(`a run that is cancelled while ${phase} reboots nothing, and runs the after-run hooks`, async (t) => {
    const cluster = await RebootedCluster.start({ prepare: withHooks });
    await cluster.ask('', inOrder);
    await cluster.reaches(phase);
    const warnings = await cluster.ask('/cancel');
    await cluster.world.runFor(300_000);
    t.same([cluster.reboots, cluster.inMaintenance], [[0, 0, 0], isLeft ? ['node2'] : []]);
    t.equal(/node2 stays in maintenance/.test(warnings.join()), isLeft);
    t.equal(codesOn(cluster.world, 1).includes('reboot-left-node'), isLeft);
    for (const { rebootHost } of cluster.world.nodes) t.equal(rebootHost.ran.at(-1), 'after-run');
    await cluster.submit({ type: 'node-maintenance', nodeId: 2, enabled: false });
    t.same(cluster.world.state.rollingReboot?.leftIds, []);
  });
}

t.test('an agent that starts with a stale log does not reboot for a run that was cancelled since', async (t) => {
  const cluster = await RebootedCluster.start({ prepare: withHooks });
  const node = cluster.world.node(2);
  await cluster.ask('', inOrder);
  await cluster.reaches('rebooting');
  node.rebootHost.refusal = 'not yet';
  await cluster.world.runFor(5_000);
  node.killAgent(20_000);
  node.rebootHost.refusal = null;
  await cluster.world.runFor(10_000);
  await cluster.ask('/cancel');
  await cluster.world.runFor(120_000);
  t.same(cluster.reboots, [0, 0, 0]);
});

t.test('a failed after-run hook is retried, and holds up the next run', async (t) => {
  const cluster = await RebootedCluster.start({ resources: [] });
  const { hooks } = cluster.world.node(3).rebootHost;
  hooks['after-run'] = { tookMs: 0, fails: true };
  await cluster.ask('', { nodes: ['node2'] });
  await cluster.reaches('done');
  await cluster.world.runFor(10_000);
  await t.rejects(cluster.ask(''), { code: 'HF_BUSY', message: /node3 has not finished the after-run hooks/ });
  hooks['after-run'] = { tookMs: 0 };
  await cluster.world.runFor(70_000);
  t.same(cluster.status?.cleanups, []);
});

t.test('the maintenance of the current node cannot be ended, and stays if an operator enables it', async (t) => {
  const cluster = await RebootedCluster.start({ prepare: withHooks });
  await cluster.ask('', inOrder);
  await cluster.reaches('preparing');
  await t.rejects(cluster.submit({ type: 'node-maintenance', nodeId: 2, enabled: false }), { code: 'HF_BUSY' });
  await cluster.submit({ type: 'node-maintenance', nodeId: 2, enabled: true });
  t.ok(await cluster.reaches('done'));
  t.same(cluster.inMaintenance, ['node2']);
});

for (const command of [
  { type: 'rolling-reboot-pause' },
  { type: 'disarm', mode: 'freeze' },
  { type: 'cluster-shutdown', powersOff: false, autoStart: false, deadlineS: null, nodeWaitS: 0 },
] as const) {
  t.test(`${command.type} pauses the run, even in the last moment`, async (t) => {
    const cluster = await RebootedCluster.start();
    await cluster.ask('', inOrder);
    await cluster.reaches('rebooting');
    await cluster.submit(command);
    await cluster.world.runFor(300_000);
    t.same(cluster.reboots, [0, 0, 0]);
    t.ok(codesOn(cluster.world, 1).includes('reboot-paused'));
  });
}

t.test('no node reboots while a skipped node is still running its hook', async (t) => {
  const cluster = await RebootedCluster.start({ prepare: withHooks });
  cluster.world.node(2).rebootHost.hooks['before-reboot'] = { tookMs: 600_000 };
  await cluster.ask('', inOrder);
  await cluster.reaches('preparing');
  await cluster.world.runFor(5_000);
  await cluster.ask('/pause');
  t.match(await cluster.ask('/resume', { skip: true }), [/hook that is still running on node2/]);
  await cluster.world.runFor(500_000);
  t.match(cluster.status, { phase: 'waiting', waitsFor: /node2 may still be running a hook/ });
  t.ok(await cluster.reaches('done'));
  t.same(cluster.reboots, [1, 0, 1]);
});

t.test('a node that may reboot does not while a resource is down', async (t) => {
  const cluster = await RebootedCluster.start({ prepare: withHooks });
  const { world } = cluster;
  const { rebootHost } = world.node(2);
  const refuse = () => Object.assign(rebootHost, { refusal: 'busy' });
  rebootHost.hooks['before-reboot'] = { tookMs: 20_000, onStart: () => void world.after(19_900, refuse) };
  await cluster.ask('', inOrder);
  await cluster.reaches('rebooting');
  await world.runFor(10_000);
  t.match(cluster.status, { summary: /^node2 is about to reboot/ });
  world.setBehaviour('ocf:broken', { fault: ({ operation }) => (operation === 'start' ? { kind: 'fail' } : null) });
  await cluster.submit(add('ocf:broken'));
  rebootHost.refusal = null;
  t.match(await cluster.pauses(900), /ocf:broken is in the error state/);
  t.same(cluster.reboots, [0, 0, 0]);
});

t.test('a node that has not come back keeps the next run from starting, until an operator accepts that', async (t) => {
  const cluster = await RebootedCluster.start({ nodes: 5 });
  await cluster.ask('', inOrder);
  const node = cluster.world.node(2);
  await within(cluster.world, 300, () => !node.up);
  await within(cluster.world, 60, () => node.up);
  node.powerOff();
  await cluster.pauses(1_900);
  t.match((await cluster.preview({ skip: true }, '/resume')).warnings, [
    /stays in maintenance/,
    /two nodes will be down/,
  ]);
  await cluster.ask('/cancel');
  await cluster.world.runFor(10_000);
  await t.rejects(cluster.ask(''), /node2 is unreachable.*maintenance enable node2/);
  await cluster.submit({ type: 'node-maintenance', nodeId: 2, enabled: true });
  await cluster.ask('');
  t.ok(await cluster.reaches('done'));
});

t.test('an after-run hook that hangs is reported', async (t) => {
  const cluster = await RebootedCluster.start({ resources: [] });
  cluster.world.node(3).rebootHost.hooks['after-run'] = { tookMs: 3_600_000 };
  await cluster.ask('', { nodes: ['node2'] });
  await cluster.reaches('done');
  await cluster.world.runFor(610_000);
  t.match(cluster.status?.cleanups, [{ node: 'node3', problem: /after 10 min, node3 is running its after-run hook/ }]);
  t.ok(codesOn(cluster.world, 1).includes('reboot-cleanup-failed'));
});

t.test('an agent that only observes, and so sees no guests, does not reboot its node', async (t) => {
  const cluster = await RebootedCluster.start({ resources: [], prepare: withHooks });
  await cluster.ask('', inOrder);
  await cluster.reaches('preparing');
  Object.assign(cluster.world.node(2).agent?.node.options ?? {}, { isObserving: true });
  t.match(await cluster.pauses(120), /only observes on node2/);
  t.same(cluster.reboots, [0, 0, 0]);
});
