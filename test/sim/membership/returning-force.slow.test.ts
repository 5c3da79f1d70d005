/**
 * A node that returns with a forced log resets no working majority, whatever became of the votes on its side. It starts
 * nothing until the operator has chosen a side, with the commands that `status` names.
 */

import t from 'tap';
import { establishedMs } from '../../../src/core/node/lineage.js';
import type { WorldOptions } from '../../../src/sim/world/options.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterAtHome } from '../../fixtures/corosync/cluster-at-home.js';
import { ask } from '../../fixtures/sim/cluster-with-devices.js';
import { controlOf, statusOf } from '../../fixtures/sim/simulated-status.js';

const short = { tokenMs: 1_000, consensusMs: 1_200, fenceBoundMs: 20_000, hasPulseDisk: false };

interface Fork {
  readonly majority: readonly number[];
  readonly forced: readonly number[];
  /** What corosync.conf lists on the forced side in the end. */
  readonly listed: readonly number[];
  readonly options?: Partial<WorldOptions>;
}

const shrunk: Fork = { majority: [1, 2], forced: [3], listed: [3] };

async function force(world: World, nodeId: number): Promise<void> {
  const control = controlOf(world.node(nodeId));
  const body = { off: control.forcedQuorumPlan().off };
  await Promise.all([
    control.changes.mutate({ path: '/v1/force-quorum', name: '', body }, 'root'),
    world.runFor(25_000),
  ]);
}

async function power(world: World, off: readonly number[], on: readonly number[]): Promise<void> {
  for (const nodeId of off) world.node(nodeId).powerOff();
  for (const nodeId of on) world.node(nodeId).powerOn();
  await world.runFor(60_000);
}

async function setAside(world: World, nodeIds: readonly number[]): Promise<void> {
  for (const nodeId of nodeIds) await Promise.all([world.node(nodeId).agent?.setAside(), world.runFor(1_000)]);
  await world.runFor(60_000);
}

/** The majority has lost power. The others force quorum, and change their corosync.conf. */
async function forcedSide({ majority, forced, listed, options }: Fork): Promise<World> {
  const world = await clusterAtHome(1, majority.length + forced.length, { ...short, ...options });
  await power(world, [...majority, ...forced], forced);
  await force(world, forced[0] ?? 0);
  world.configure({ nodes: world.nodeList(listed) }, forced);
  await world.runFor(40_000);
  return world;
}

/** They die as well. The majority returns, and adds vm:new. */
async function forked(fork: Fork): Promise<World> {
  const world = await forcedSide(fork);
  await power(world, fork.forced, fork.majority);
  await ask(world, add('vm:new'), `node${fork.majority[0]}`);
  await world.runFor(30_000);
  return world;
}

const runningOn = (world: World, nodeIds: readonly number[]): number =>
  nodeIds.reduce((sum, nodeId) => sum + world.node(nodeId).running.size, 0);
const resetIds = ({ resets }: World): number[] => resets.map(({ nodeId }) => nodeId);
const aboutStore = (world: World, nodeId: number) =>
  statusOf(world.node(nodeId)).warnings.filter(({ about }) => about === 'store');
const bothChoices = /'holdfast store set-aside'.*corosync\.conf.*power off the majority.*'holdfast force-quorum'/;

for (const [title, fork] of [
  ['both others were removed', shrunk],
  ['the forced node has the lowest id', { majority: [2, 3], forced: [1], listed: [1] }],
  ['one of the others was removed', { ...shrunk, listed: [2, 3] }],
  ['three of five were removed', { majority: [1, 2, 3], forced: [4, 5], listed: [4, 5] }],
] as const)
  t.test(`the majority carries on, and the operator can keep its log: ${title}`, async (t) => {
    const { majority, forced } = fork;
    const world = await forked(fork);
    await power(world, [], forced);
    t.strictSame([runningOn(world, majority), runningOn(world, forced)], [world.nodes.length + 1, 0]);
    for (const { nodeId } of world.nodes) t.match(aboutStore(world, nodeId), [{ remedy: bothChoices }]);
    await setAside(world, forced);
    t.notMatch(JSON.stringify(statusOf(world.node(forced[0])).warnings), /--empty-store/);
    world.configure({ nodes: world.nodeList(world.nodes.map(({ nodeId }) => nodeId)) }, forced);
    await world.runFor(60_000);
    for (const { name, nodeId } of world.nodes)
      t.strictSame([await ask(world, add(`vm:on-${name}`), name), aboutStore(world, nodeId)], ['done', []]);
    t.strictSame([world.resets, world.violations], [[], []]);
  });

t.test('the operator can keep the forced log instead, and the removed nodes then stay idle', async (t) => {
  const world = await forked(shrunk);
  await power(world, [], [3]);
  t.throws(() => controlOf(world.node(3)).forcedQuorumPlan(), { code: 'HF_CONFLICT', message: /still up/ });
  await power(world, [1, 2, 3], [3]);
  t.equal(runningOn(world, [3]), 0, 'it remembers that it was overruled');
  await force(world, 3);
  await power(world, [], [1, 2]);
  t.strictSame([runningOn(world, [1, 2]), runningOn(world, [3]), world.resets, world.violations], [0, 3, [], []]);
  await power(world, [3], [3]);
  t.equal(runningOn(world, [3]), 3, 'a shrunk cluster starts by itself beside idle nodes');
  await power(world, [1, 2, 3], [3]);
  t.equal(runningOn(world, [3]), 3, 'and without them');
});

t.test('nodes that were not removed take the forced log if the operator keeps it', async (t) => {
  const world = await forked({ ...shrunk, listed: [1, 2, 3] });
  await power(world, [], [3]);
  await power(world, [1, 2], []);
  await force(world, 3);
  await power(world, [], [1, 2]);
  t.strictSame([await ask(world, add('vm:4'), 'node1'), world.where('vm:new'), aboutStore(world, 1)], ['done', [], []]);
  t.strictSame([world.node(1).disk.archives.at(-1)?.reason, world.resets, world.violations], ['forced', [], []]);
});

for (const [side, kept, givenUp, resources] of [
  ['forced log', [3], [1, 2], 3],
  ['log of the majority', [1, 2], [3], 4],
] as const)
  t.test(`if both sides boot together, neither starts until the operator keeps the ${side}`, async (t) => {
    const world = await forked(shrunk);
    await power(world, [1, 2], [1, 2, 3]);
    t.equal(runningOn(world, [1, 2, 3]), 0);
    for (const nodeId of [1, 2, 3]) t.match(aboutStore(world, nodeId), [{ remedy: /'holdfast store set-aside'/ }]);
    await setAside(world, givenUp);
    t.strictSame([runningOn(world, kept), runningOn(world, givenUp)], [resources, 0]);
    t.strictSame([world.resets, world.violations], [[], []]);
  });

t.test('a forced node that returns first keeps its resources, and the others start nothing', async (t) => {
  const world = await forked(shrunk);
  await power(world, [1, 2], [3]);
  await power(world, [], [1, 2]);
  t.strictSame([runningOn(world, [1, 2]), runningOn(world, [3]), world.resets, world.violations], [0, 3, [], []]);
  t.match(aboutStore(world, 3), [{ text: 'have forked' }]);
});

t.test('the heartbeat disk is enough for the two sides to hear each other', async (t) => {
  const world = await forcedSide({ ...shrunk, options: { hasPulseDisk: true } });
  for (const nodeId of [1, 2]) world.pulseDisk?.behave(nodeId, { fails: true });
  world.partition([[1, 2], [3]]);
  await power(world, [3], [1, 2]);
  for (const nodeId of [1, 2]) world.pulseDisk?.behave(nodeId, null);
  await world.runFor(30_000);
  await power(world, [], [3]);
  t.strictSame([runningOn(world, [1, 2]), runningOn(world, [3]), world.resets, world.violations], [3, 0, [], []]);
  t.match(aboutStore(world, 3), [{ remedy: bothChoices }]);
});

t.test('the last slots of removed nodes do not delay the start of a shrunk cluster', async (t) => {
  const world = await forcedSide({ ...shrunk, options: { hasPulseDisk: true } });
  world.node(3).powerOff();
  world.node(3).powerOn();
  await world.runFor(18_000);
  t.equal(runningOn(world, [3]), 3);
});

t.test('a forced node waits for a working majority that does not get its answers', async (t) => {
  const world = await forked(shrunk);
  world.setLinks(
    [
      [3, 1],
      [3, 2],
    ],
    false,
    true,
  );
  await power(world, [], [3]);
  t.strictSame([runningOn(world, [1, 2]), runningOn(world, [3]), world.resets], [4, 0, []]);
  t.match(JSON.stringify(statusOf(world.node(3)).warnings), /removed after a forced quorum may be running resources/);
  await power(world, [1, 2], []);
  t.equal(runningOn(world, [3]), 3);
});

t.test('a node with the quorum device overrules a force after which the votes were restored', async (t) => {
  const world = await clusterAtHome(1, 2, { ...short, deviceVotes: 1 });
  await power(world, [2], []);
  await world.runFor(60_000);
  await power(world, [1], [2]);
  await force(world, 2);
  await world.runFor(150_000);
  t.match(world.state.electorate, { isForced: undefined, former: null });
  await power(world, [2], [1]);
  await world.runFor(60_000);
  await power(world, [], [2]);
  t.strictSame([runningOn(world, [1]), runningOn(world, [2]), world.resets], [2, 0, []]);
  t.match(aboutStore(world, 2), [{ remedy: bothChoices }]);
});

for (const [title, agoMs, losers] of [
  ['the forced side gives way', 0, [3]],
  ['the removed nodes give way if the forced side has worked for a day', establishedMs, [1, 2]],
] as const)
  t.test(`if both sides are running when they meet, ${title}`, async (t) => {
    const world = await forcedSide(shrunk);
    const acting = world.node(3).agent?.node.cluster?.acting;
    Object.assign(acting ?? {}, { knownAllSinceMs: (acting?.knownAllSinceMs ?? 0) - agoMs });
    world.partition([[1, 2], [3]]);
    await power(world, [], [1, 2]);
    world.heal();
    await world.runFor(90_000);
    t.strictSame([resetIds(world).sort(), runningOn(world, losers), runningOn(world, [1, 2, 3])], [losers, 0, 3]);
  });
