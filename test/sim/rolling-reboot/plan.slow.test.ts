/** A rolling reboot does what its preview has said, with few moves, and is refused if it could not end. */

import t from 'tap';
import type { Preview } from '../../../src/core/explain/preview.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { within } from '../../fixtures/sim/cluster-shutdown.js';
import { RebootedCluster, vms } from '../../fixtures/sim/rolling-reboot.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';
import { pin } from '../../fixtures/sim/warning-cases.js';

const bySid = (moves: readonly string[]): string[] =>
  [...moves].sort((a, b) => (a.split(/[>+]/)[0] ?? '').localeCompare(b.split(/[>+]/)[0] ?? ''));
const promised = ({ moves }: Preview): string[] =>
  bySid(moves.flatMap(({ sid, how, to }) => (how === 'stop' ? [] : `${sid}${how === 'migrate' ? '>' : '+'}${to}`)));
const orderOf = ({ rollingReboot }: Preview) => rollingReboot?.turns.map(({ node }) => node);

for (const [nodes, each, inTurns] of [
  [3, 6, 24],
  [5, 4, 24],
] as const) {
  t.test(`${nodes} nodes reboot once each, and each VM moves 1 + 1/${nodes} times before the refill`, async (t) => {
    const cluster = await RebootedCluster.start({ nodes, resources: vms(nodes, each) });
    const preview = await cluster.preview();
    t.equal(preview.rollingReboot?.turns.flatMap(({ moves }) => moves).length, inTurns);
    t.equal(preview.rollingReboot?.refill.length, each);
    await cluster.ask('');
    t.ok(await cluster.reaches('done'));
    t.same(bySid(cluster.moves), promised(preview));
    t.same(cluster.reboots, Array(nodes).fill(1));
    t.same(
      cluster.world.nodes.map(({ running }) => running.size),
      Array(nodes).fill(each),
    );
    t.same([cluster.inMaintenance, cluster.world.resets, cluster.world.violations], [[], [], []]);
    await cluster.world.runFor(10_000);
    t.equal(statusOf(cluster.world.node(1)).rollingReboot, undefined, 'nothing is left to show');
  });
}

t.test('the node with the fewest restarts goes first, and services do not return', async (t) => {
  const services = [1, 2].map((nodeId) => ({ ...add(`ocf:${nodeId}`), nodeId }));
  const cluster = await RebootedCluster.start({ resources: [...vms(3, 1), ...services] });
  const preview = await cluster.preview();
  t.same(orderOf(preview), ['node3', 'node2', 'node1'], 'the node that was asked comes last');
  t.same([...(preview.interrupted ?? [])].sort(), ['ocf:1', 'ocf:2']);
  await cluster.ask('');
  t.ok(await cluster.reaches('done'));
  t.same(bySid(cluster.moves), promised(preview));
  t.equal(cluster.moves.filter((move) => move.startsWith('ocf:')).length, 2);
});

t.test('a run of one node brings its own VMs back, and leaves the others alone', async (t) => {
  const cluster = await RebootedCluster.start();
  await cluster.ask('', { nodes: ['node2'] });
  t.ok(await cluster.reaches('done'));
  t.same(cluster.reboots, [0, 1, 0]);
  t.same([...cluster.world.node(2).running].sort(), ['vm:21', 'vm:22']);
  t.equal(cluster.moves.length, 4);
});

t.test('a rule brings a VM back to its node, as the preview has said', async (t) => {
  const rule = { id: 'home', type: 'node-affinity', strict: false, affinity: 'positive', disabled: false } as const;
  const home = { ...rule, comment: '', resources: ['vm:21'], nodes: [{ name: 'node2', priority: 0 }] };
  const cluster = await RebootedCluster.start({
    resources: [...vms(3, 2), { type: 'rule-set', mode: 'add', rule: home }],
  });
  const preview = await cluster.preview();
  await cluster.ask('');
  t.ok(await cluster.reaches('done'));
  t.same(bySid(cluster.moves), promised(preview));
  t.ok(cluster.world.node(2).running.has('vm:21'));
});

t.test('two nodes and a witness', async (t) => {
  const nodes = [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, isWitness: nodeId === 3 }));
  const cluster = await RebootedCluster.start({ resources: vms(2, 2), options: { nodes } });
  await cluster.ask('');
  t.ok(await cluster.reaches('done'));
  t.same([cluster.reboots, cluster.world.resets], [[1, 1, 1], []]);
  t.notOk(cluster.moves.some((move) => move.includes('+')));
});

t.test('--if-needed asks the nodes, and does not rely on their last reports', async (t) => {
  const cluster = await RebootedCluster.start();
  t.match(await cluster.preview({ ifNeeded: true }), { unchanged: true });
  cluster.world.node(3).rebootHost.need = 'it has a new kernel';
  const preview = await cluster.preview({ ifNeeded: true });
  t.same(orderOf(preview), ['node3']);
  t.equal(preview.rollingReboot?.omitted.length, 2);
  await cluster.world.runFor(35_000);
  const needs = () => statusOf(cluster.world.node(1)).nodes.map(({ needsReboot }) => needsReboot ?? null);
  t.same(needs(), [null, null, 'it has a new kernel']);
  await cluster.ask('', { ifNeeded: true });
  t.ok(await cluster.reaches('done'));
  t.same(
    [cluster.reboots, needs()],
    [
      [0, 0, 1],
      [null, null, null],
    ],
  );
});

t.test('a VM that cannot migrate is restarted only if the operator has accepted that', async (t) => {
  const cluster = await RebootedCluster.start({ options: { hasChecks: true } });
  cluster.world.resources.traits.set('vm:31', { refusesMigration: true });
  await cluster.world.runFor(120_000);
  await t.rejects(cluster.ask(''), { code: 'HF_CONFLICT', message: /--allow-restart vm:31'/ });
  await t.rejects(cluster.ask('', { allowRestart: ['vm:11'] }), { code: 'HF_CONFLICT' });
  t.same((await cluster.preview({ allowRestart: ['31'] })).interrupted, ['vm:31']);
  await cluster.ask('', { allowRestart: ['31'] });
  t.ok(await cluster.reaches('done', undefined, 7_200));
  t.same(
    new Set(cluster.moves.filter((move) => move.includes('+')).map((move) => move.slice(0, 5))),
    new Set(['vm:31']),
  );
});

t.test('a run that could not end is refused before anything moves', async (t) => {
  const refusals: readonly (readonly [RegExp, (cluster: RebootedCluster) => unknown])[] = [
    [/vm:11 cannot leave node1/, (cluster) => cluster.submit(pin(11))],
    [/node3 is unreachable/, ({ world }) => world.node(3).shutDown('poweroff')],
    [/1 unmanaged guest/, ({ world }) => Object.assign(world.node(2).loads, { unmanagedGuests: 1 })],
    [/disarmed/, (cluster) => cluster.submit({ type: 'disarm', mode: 'freeze' })],
  ];
  for (const [message, cause] of refusals) {
    const cluster = await RebootedCluster.start();
    await cause(cluster);
    await cluster.world.runFor(30_000);
    await t.rejects(cluster.ask(''), { code: 'HF_CONFLICT', message });
    t.equal(cluster.world.state.rollingReboot, undefined);
  }
  const pair = await RebootedCluster.start({ nodes: 2 });
  await t.rejects(pair.ask(''), { code: 'HF_CONFLICT', message: /lose quorum/ });
});

t.test('a node that is down for maintenance is left out, and one that is up stays in it', async (t) => {
  const cluster = await RebootedCluster.start({ nodes: 5, resources: vms(3, 1) });
  for (const nodeId of [4, 5]) await cluster.submit({ type: 'node-maintenance', nodeId, enabled: true });
  cluster.world.node(5).shutDown('poweroff');
  await cluster.world.runFor(30_000);
  await cluster.ask('');
  t.ok(await cluster.reaches('done'));
  t.same(
    [cluster.reboots, cluster.inMaintenance],
    [
      [1, 1, 1, 1, 0],
      ['node4', 'node5'],
    ],
  );
});

for (const [phase, skip, order] of [
  ['waiting', false, ['node3', 'node1']],
  ['evacuating', false, ['node3', 'node1']],
  ['evacuating', true, ['node1']],
] as const) {
  t.test(`the preview of a resumption is the rest of the run: paused while ${phase}, skip ${skip}`, async (t) => {
    const cluster = await RebootedCluster.start();
    await cluster.ask('', { nodes: ['node2', 'node3', 'node1'] });
    t.ok(await cluster.reaches(phase, 'node3'));
    await cluster.submit({ type: 'rolling-reboot-pause' });
    await cluster.world.runFor(60_000);
    cluster.moves.length = 0;
    const preview = await cluster.preview({ skip }, '/resume');
    t.same(orderOf(preview), order);
    await cluster.ask('/resume', { skip });
    t.ok(await cluster.reaches('done'));
    t.same(bySid(cluster.moves), promised(preview));
  });
}

t.test('the preview of a resumption ends where the run would wait', async (t) => {
  const cluster = await RebootedCluster.start();
  await cluster.ask('', { nodes: ['node2', 'node3'] });
  t.ok(await within(cluster.world, 300, () => !cluster.world.node(2).up));
  await cluster.world.runFor(3_000);
  await cluster.ask('/pause');
  const preview = await cluster.preview({}, '/resume');
  t.same([orderOf(preview), preview.moves], [[], []]);
  t.match(preview.warnings, [/plan ends here, because node2 has to be back and fit/]);
});

t.test('the plan says which node would wait for its hooks, and which stays in maintenance', async (t) => {
  const prepare = (world: World): void => void Object.assign(world.node(2).rebootHost, { refusal: 'no keyring' });
  const cluster = await RebootedCluster.start({ prepare });
  await cluster.submit({ type: 'node-maintenance', nodeId: 3, enabled: true });
  const { warnings } = await cluster.preview({ nodes: ['node2', 'node3'] });
  t.match(warnings, [/^node2 would wait for its reboot.*no keyring/, /^node3 is in maintenance, and stays in it/]);
});

t.test('the turn of a node that is in maintenance includes the moves that it still needs', async (t) => {
  const cluster = await RebootedCluster.start();
  cluster.world.setBehaviour('vm:21', {
    fault: ({ operation }) => (operation === 'migrate' ? { kind: 'fail' } : null),
  });
  await cluster.ask('', { nodes: ['node2'] });
  t.match(await cluster.pauses(1_800), /has paused, because vm:21 cannot leave node2/);
  const { rollingReboot: plan } = await cluster.preview({}, '/resume');
  t.match(plan?.turns[0]?.moves, [{ sid: 'vm:21', from: 'node2' }]);
});

t.test('the refusal names the setting that forbids the restart of a VM', async (t) => {
  const resources = [{ ...add('vm:11'), nodeId: 1, onMigrateFailure: 'wait' } as const];
  const prepare = (world: World): void => void world.resources.traits.set('vm:11', { refusesMigration: true });
  const cluster = await RebootedCluster.start({ resources, prepare, options: { hasChecks: true } });
  await t.rejects(
    cluster.preview({ allowRestart: 'all' }),
    /vm:11 cannot migrate live.*--on-migrate-failure announced/,
  );
});

t.test('a turn begins only when all targets have checked their storage', async (t) => {
  const cluster = await RebootedCluster.start({ options: { monitorsHealth: true } });
  const preview = await cluster.preview({ nodes: ['node2'] });
  cluster.world.node(3).endAgent(100);
  await cluster.world.runFor(1_500);
  await cluster.submit({ type: 'rolling-reboot-start', nodeIds: [2], acceptedRestarts: [], stopsUnmanaged: false });
  t.ok(await cluster.reaches('done'));
  t.same(bySid(cluster.moves), promised(preview));
});
