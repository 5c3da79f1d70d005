/** The option `fence-bound` is changed while resources run (§2.3). */

import t from 'tap';
import { parseMutation } from '../../src/control/changes/table.js';
import { applyRequest } from '../../src/control/configuration/configuration-planner.js';
import { protocolVersion } from '../../src/core/versions.js';
import type { WorldOptions } from '../../src/sim/world/options.js';
import { World } from '../../src/sim/world/world.js';
import { clusterAtHome, isAtHome, lostIn, until, untilElsewhere } from '../fixtures/corosync/cluster-at-home.js';
import { ask, withDevices } from '../fixtures/sim/cluster-with-devices.js';
import { controlOf, statusOf } from '../fixtures/sim/simulated-status.js';

const nodes = [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, followsBoundOption: true as const }));
const cluster = (seed: number, more: Partial<WorldOptions> = {}) =>
  clusterAtHome(seed, 3, { nodes, tokenMs: 1_625, consensusMs: 1_950, ...more });
const setBound = (world: World, fenceBoundS: number) => ask(world, { type: 'options-set', changes: { fenceBoundS } });
const registered = (world: World): number[] =>
  Object.values(world.state.nodes).map((node) => node.fenceBoundMs / 1_000);
const timeouts = (world: World) => world.nodes.map(({ watchdog }) => watchdog?.timeoutS);

async function withShortBound(seed: number): Promise<World> {
  const world = await cluster(seed);
  await setBound(world, 14);
  await world.runFor(45_000 + world.random.int(0, 1_000));
  return world;
}

t.test('the bound and the watchdog follow the option in both directions, without a restart', async (t) => {
  const world = await cluster(1);
  await setBound(world, 14);
  await world.runFor(20_000);
  t.same(
    [registered(world), timeouts(world)],
    [
      [60, 60, 60],
      [2, 2, 2],
    ],
    'a long lease is left',
  );
  t.match(statusOf(world.node(2)).warnings, [{ about: 'times', text: /still 60 s, and becomes 14 s/ }]);
  t.notOk(controlOf(world.node(2)).reports.timing().fits);
  await world.runFor(25_000);
  t.same(registered(world), [14, 14, 14]);
  t.strictSame(statusOf(world.node(2)).warnings, []);
  await setBound(world, 60);
  await world.runFor(3_000);
  t.same(
    [registered(world), timeouts(world)],
    [
      [60, 60, 60],
      [6, 6, 6],
    ],
  );
  t.same([world.resets, world.violations, world.nodes.every(isAtHome)], [[], [], true]);
});

t.test('with a bound of 14 s, a lost node is declared fenced within 16 s', async (t) => {
  const world = await withShortBound(1);
  const lostMs = world.nowMs;
  world.node(3).powerOff();
  await until(world, 'node3 is fenced', () => world.declarations.length > 0);
  t.ok(world.nowMs - lostMs <= 16_000, `${world.nowMs - lostMs} ms`);
  t.not(await untilElsewhere(world, 3), null);
});

t.test('that bound survives a switch reboot, and an agent restart during it', async (t) => {
  for (let seed = 1; seed <= 6; seed++) {
    const world = await withShortBound(seed);
    for (const { nodeId } of nodes) world.networkOff(nodeId);
    await world.runFor(10_000);
    world.node(1 + (seed % 3)).endAgent(1_000);
    await world.runFor(10_000);
    for (const { nodeId } of nodes) world.networkOn(nodeId);
    await world.runFor(15_000);
    t.same([lostIn(world), world.nodes.every(isAtHome)], [[], true], `seed ${seed}`);
  }
});

t.test(
  'a watchdog that refuses the shorter timeout keeps its node at the old bound, and the status says so',
  async (t) => {
    const world = await cluster(1);
    const { watchdog } = world.node(3);
    if (watchdog === null) throw new Error('node3 has no watchdog');
    watchdog.trouble = 'timeout';
    await setBound(world, 14);
    await world.runFor(50_000);
    t.same(registered(world), [14, 14, 60]);
    t.match(statusOf(world.node(3)).lease, { leaseMs: 40_000 });
    t.ok(statusOf(world.node(3)).warnings.some(({ about }) => about === 'times'));
    watchdog.trouble = null;
    await world.runFor(60_000);
    t.same(registered(world), [14, 14, 14]);
    t.notOk(statusOf(world.node(3)).warnings.some(({ about }) => about === 'times'));
  },
);

t.test('a node that cannot store the shorter bound does not announce it', async (t) => {
  const world = await cluster(1);
  await setBound(world, 14);
  await world.runFor(10_000);
  world.node(3).disk.hangsUntilMs = world.nowMs + 60_000;
  await world.runFor(50_000);
  t.same(registered(world), [14, 14, 60]);
  await world.runFor(40_000);
  t.same(registered(world), [14, 14, 14]);
});

t.test('a restarted agent continues with the stored bound, whatever its log says', async (t) => {
  const world = await cluster(1);
  const node = world.node(3);
  const log = node.agent?.node.log;
  if (log === undefined) throw new Error('node3 has no agent');
  // It has announced the shorter bound. The registration has not reached its disk, but the next change of the option has.
  node.disk.finish({ ...log.record, bound: { bootId: node.bootId, boundMs: 14_000 } });
  world.networkOff(3);
  node.endAgent(300);
  await world.runFor(1_500);
  t.match(node.agent?.node.cluster?.times, { boundMs: 14_000, timeoutS: 2 });
});

t.test(
  'a shorter bound in holdfast.conf is not registered while the watchdog has the timeout of a restart',
  async (t) => {
    const world = await clusterAtHome(1, 3, { hasPulseDisk: false });
    const node = world.node(3);
    if (node.watchdog === null) throw new Error('node3 has no watchdog');
    node.fenceBoundMs = 14_000;
    node.endAgent(300);
    await world.runFor(200);
    node.watchdog.trouble = 'open';
    await world.runFor(3_000);
    world.networkOff(3);
    t.not(await untilElsewhere(world, 3), null);
    t.same(world.violations, []);
  },
);

t.test('the shortest safe bound is recommended only with a working heartbeat disk', async (t) => {
  const adviceIn = (world: World) => controlOf(world.node(1)).reports.timing().shortestBound;
  const world = await cluster(1);
  t.match(adviceIn(world), { boundMs: 14_000, failoverMs: 15_015, remedy: /fence-bound=14/, costs: { length: 4 } });
  t.equal(statusOf(world.node(1)).shorterBound?.boundMs, 14_000);
  await setBound(world, 14);
  t.equal(statusOf(world.node(1)).shorterBound, undefined);
  t.notMatch(adviceIn(world)?.text, /options/, 'it is set already');
  world.pulseDisk?.behave(2, { fails: true });
  await world.runFor(40_000);
  t.match(adviceIn(world), { boundMs: null, text: /node2/ });
  t.match(adviceIn(await cluster(1, { hasPulseDisk: false })), { boundMs: null, remedy: /disk set/ });
  const slow = await cluster(1, { nodes: nodes.map((node) => ({ ...node, minTimeoutS: 5 })) });
  t.equal(adviceIn(slow)?.boundMs, 23_000, 'a watchdog with a minimum of 5 s');
});

t.test('a second shortening does not lengthen the lease', async (t) => {
  const world = await cluster(1);
  await setBound(world, 20);
  await setBound(world, 14);
  await world.runFor(40_000);
  t.same(registered(world), [14, 14, 14]);
});

const timeWarnings = (world: World): string[] =>
  statusOf(world.node(1)).warnings.flatMap(({ about, text }) => (about === 'times' ? text : []));

t.test('the recommended bound keeps the fence devices in use, and a shorter one causes a warning', async (t) => {
  for (const [fenceSilenceS, tokenMs, boundS] of [
    [4.5, 1_625, 16],
    [3, 1_625, 15],
    [2.5, 1_000, 14],
    [4.5, 3_650, 23],
  ] as const) {
    const times = { nodes, hasPulseDisk: true, tokenMs, consensusMs: 1.2 * tokenMs };
    const { world } = await withDevices(1, 3, times);
    await ask(world, { type: 'cluster-version', version: protocolVersion });
    await ask(world, { type: 'options-set', changes: { fenceSilenceS } });
    t.equal(controlOf(world.node(1)).reports.timing().shortestBound?.boundMs, boundS * 1_000);
    await setBound(world, boundS - 1);
    await world.runFor(45_000);
    t.match(timeWarnings(world).join(), /too soon for the fence devices/);
    await setBound(world, boundS);
    await world.runFor(45_000);
    t.same(timeWarnings(world), []);
    const lostMs = world.nowMs;
    world.node(3).powerOff();
    await until(world, 'node3 is fenced', () => world.declarations.length > 0);
    t.ok(world.nowMs - lostMs < 11_000, `with a bound of ${boundS} s, its BMC is faster than its watchdog`);
  }
});

const dryRun = async (world: World, nodeId: number, fenceBoundS: number) =>
  (await controlOf(world.node(nodeId)).changes.preview(parseMutation('/v1/options', '', { fenceBoundS }))).warnings;

t.test('a bound that puts healthy nodes at risk causes a warning, also in a dry run', async (t) => {
  for (const [hasPulseDisk, fenceBoundS, risk] of [
    [false, 14, /a network outage of 3.5 s resets all nodes/],
    [true, 13, /a slow heartbeat disk can reset a node/],
  ] as const) {
    const world = await cluster(1, { hasPulseDisk });
    t.match(await dryRun(world, 1, fenceBoundS), [risk]);
    await setBound(world, fenceBoundS);
    await world.runFor(45_000);
    t.match(timeWarnings(world), [risk]);
    t.notOk(controlOf(world.node(1)).reports.timing().fits);
  }
});

t.test('the warning allows for the measured speed of the heartbeat disk', async (t) => {
  const world = await cluster(1);
  t.same(await dryRun(world, 1, 14), []);
  world.pulseDisk?.behave(2, { writeMs: 2_000 });
  await world.runFor(30_000);
  t.match(await dryRun(world, 1, 14), [/a slow heartbeat disk/]);
});

t.test('a node with its own bound warns of a risky change for the others, but not in its status', async (t) => {
  const world = await cluster(1, { nodes: [{ nodeId: 1, name: 'node1' }, ...nodes.slice(1)] });
  t.match(await dryRun(world, 1, 13), [/an agent restart/]);
  await setBound(world, 13);
  t.same(timeWarnings(world), []);
});

t.test('a witness counts the heartbeat disk of the other nodes', async (t) => {
  const withWitness = nodes.map((node) => ({ ...node, isWitness: node.nodeId === 3 }));
  for (const hasPulseDisk of [true, false]) {
    const world = new World({ seed: 1, nodes: withWitness, hasPulseDisk });
    await world.runFor(30_000);
    t.equal((await dryRun(world, 3, 30)).length, hasPulseDisk ? 0 : 1);
  }
});

t.test('apply warns of a risky bound, and counts the heartbeat disk that the document sets or removes', async (t) => {
  const world = await cluster(1, { nodes: nodes.map((node) => ({ ...node, followsDiskOption: true })) });
  const warningsOf = async (options: object) => {
    const request = applyRequest.parse({ configuration: { options } });
    const { errors, warnings } = await controlOf(world.node(1)).configuration.preview(request);
    t.same(errors, []);
    return warnings;
  };
  t.match(await warningsOf({ 'fence-bound': 14 }), [/a network outage/]);
  t.same(await warningsOf({ 'fence-bound': 14, 'heartbeat-disk': '/dev/sdb' }), []);
  await ask(world, { type: 'options-set', changes: { fenceBoundS: 14, heartbeatDisk: '/dev/sdb' } });
  t.match(await warningsOf({ 'heartbeat-disk': '' }), [/a network outage/]);
});

t.test('with blocked pulses, the warning about fence devices allows for the longer silence', async (t) => {
  const times = { nodes, hasPulseDisk: true, tokenMs: 1_625, consensusMs: 1_950, network: { blocksPulses: true } };
  const { world } = await withDevices(1, 3, times);
  await ask(world, { type: 'cluster-version', version: protocolVersion });
  await setBound(world, 16);
  await world.runFor(60_000);
  t.equal(statusOf(world.node(1)).nodes[2]?.failover?.fenceDeviceMs, null);
  t.match(timeWarnings(world).join(), /too soon for the fence devices/);
});

t.test('a node that is lost before its shorter bound applies is fenced by its BMC', async (t) => {
  const { world } = await withDevices(1, 3, { nodes });
  await ask(world, { type: 'cluster-version', version: protocolVersion });
  await setBound(world, 14);
  await world.runFor(10_000);
  t.ok(statusOf(world.node(1)).nodes[2]?.failover?.fenceDeviceMs, 'the status expects that');
  const lostMs = world.nowMs;
  world.node(3).powerOff();
  await until(world, 'node3 is fenced', () => world.declarations.length > 0);
  t.ok(world.nowMs - lostMs < 11_000, `${world.nowMs - lostMs} ms`);
});
