/** Where no node can know that it has the newest log, an operator can force quorum, and returning nodes start nothing twice. */

import t from 'tap';
import { probationMs } from '../../../src/core/node/configuration.js';
import type { WorldOptions } from '../../../src/sim/world/options.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterAtHome } from '../../fixtures/corosync/cluster-at-home.js';
import { ask } from '../../fixtures/sim/cluster-with-devices.js';
import { clusterWithService, newWorld } from '../../fixtures/sim/simulated-cluster.js';
import { controlOf, statusOf } from '../../fixtures/sim/simulated-status.js';

const short = { tokenMs: 1_000, consensusMs: 1_200, hasPulseDisk: false } satisfies Partial<WorldOptions>;
const device = { ...short, deviceVotes: 1 };

async function force(world: World, nodeId: number, emptyStore = false): Promise<void> {
  const control = controlOf(world.node(nodeId));
  const { off } = control.forcedQuorumPlan();
  await Promise.all([
    control.changes.mutate({ path: '/v1/force-quorum', name: '', body: { off, emptyStore } }, 'root'),
    world.runFor(25_000),
  ]);
}

/** All nodes lose power, and only these return. */
async function powerOutage(world: World, ...returningIds: number[]): Promise<void> {
  for (const node of world.nodes) node.powerOff();
  for (const nodeId of returningIds) world.node(nodeId).powerOn();
  await world.runFor(60_000);
}

const runningOn = (world: World, nodeId: number): string[] => [...world.node(nodeId).running].sort();
const namesCommand = (world: World, nodeId: number): boolean =>
  statusOf(world.node(nodeId)).warnings.some(({ text }) => text.includes("'holdfast force-quorum'"));

function assertWhole(t: { strictSame: (a: unknown, b: unknown) => unknown }, world: World): void {
  const { electorate, nodes } = world.state;
  t.strictSame([electorate?.isForced, electorate?.former], [undefined, null]);
  t.strictSame(new Set(Object.values(nodes).map(({ state }) => state)), new Set(['online']));
  t.strictSame(new Set(world.nodes.map(({ commitIndex }) => commitIndex)), new Set([world.invariants.committedIndex]));
  t.strictSame([world.violations, world.resets], [[], []]);
}

for (const [title, count, options, survivorId] of [
  ['two nodes and a quorum device', 2, device, 2],
  ['three nodes', 3, short, 3],
  ['five nodes', 5, short, 4],
] as const)
  t.test(`${title} lose power, one returns, and the others follow much later`, async (t) => {
    const world = await clusterAtHome(1, count, options);
    await powerOutage(world, survivorId);
    t.strictSame(runningOn(world, survivorId), []);
    t.ok(namesCommand(world, survivorId));
    await force(world, survivorId);
    t.equal(runningOn(world, survivorId).length, count);
    const entry = world.trueLog.find(({ command }) => command.type === 'quorum-forced');
    t.match(entry?.origin?.requestId, /@root$/, 'the log has the user');
    await world.runFor(100_000);
    await powerOutage(world, survivorId);
    t.equal(runningOn(world, survivorId).length, count, 'it lasts through a reboot');
    for (const node of world.nodes) {
      node.powerOn();
      await world.runFor(20_000);
      t.equal(await ask(world, { type: 'options-set', changes: {} }, node.name), 'done', `${node.name} has rejoined`);
    }
    await world.runFor(probationMs + 120_000);
    assertWhole(t, world);
  });

t.test('a returning node that answers too late for one view still trusts the leader', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  await powerOutage(world, 3);
  await force(world, 3);
  world.node(1).disk.delayMs = 1_500;
  world.node(1).powerOn();
  await world.runFor(30_000);
  t.strictSame([...(world.node(1).agent?.node.cluster?.replica.distrusted ?? [0])], []);
  t.equal(world.node(1).commitIndex, world.node(3).commitIndex);
});

t.test('a returning majority with a newer log starts nothing, although its ring forms first', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  world.node(3).powerOff();
  await world.runFor(100_000);
  for (let i = 0; i < 5; i++) {
    world.node(1).killAgent(300);
    await world.runFor(10_000);
  }
  await ask(world, add('vm:9'));
  await powerOutage(world, 3);
  await force(world, 3);
  world.node(3).corosync.stop();
  for (const nodeId of [1, 2]) world.node(nodeId).powerOn();
  await world.runFor(15_000);
  t.strictSame([runningOn(world, 1), runningOn(world, 2)], [[], []]);
  t.match(world.node(1).agent?.node.cluster?.replica.waitingFor, /^quorum was forced while this node was away/);
  world.node(3).corosync.advance();
  await world.runFor(probationMs + 150_000);
  t.strictSame(Object.keys(world.state.services).sort(), ['vm:1', 'vm:2', 'vm:3'], 'the forced log has won');
  assertWhole(t, world);
});

t.test('with blocked pulses, a returning majority gives corosync the time to find the forced node', async (t) => {
  const world = await clusterAtHome(1, 3, { ...short, bootMs: [500, 600], network: { blocksPulses: true } });
  await powerOutage(world, 3);
  await force(world, 3);
  world.node(3).corosync.stop();
  for (const nodeId of [1, 2]) world.node(nodeId).powerOn();
  await world.runFor(7_000);
  world.node(3).corosync.advance();
  await world.runFor(probationMs + 150_000);
  assertWhole(t, world);
  await powerOutage(world, 1, 2);
  t.equal(await ask(world, { type: 'options-set', changes: {} }), 'done', 'it does not wait for a node that stays off');
});

t.test('of two nodes that were forced without knowing of each other, the later one keeps its resources', async (t) => {
  const world = await clusterAtHome(1, 3, { ...short, bootMs: [500, 600] });
  await powerOutage(world, 1);
  await force(world, 1);
  for (let i = 0; i < 20; i++) await ask(world, { type: 'options-set', changes: {} });
  await powerOutage(world, 2);
  await force(world, 2);
  for (const node of world.nodes) node.powerOn();
  await world.runFor(probationMs + 150_000);
  t.strictSame(runningOn(world, 2), ['vm:1', 'vm:2', 'vm:3']);
  assertWhole(t, world);
});

t.test('the later of two wins also soon after an earlier forced quorum, whose log is longer', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  await powerOutage(world, 3);
  await force(world, 3);
  for (const node of world.nodes) node.powerOn();
  await world.runFor(120_000);
  world.node(2).powerOff();
  await world.runFor(10_000);
  await ask(world, { type: 'options-set', changes: {} });
  for (const nodeId of [1, 2]) {
    await powerOutage(world, nodeId);
    await force(world, nodeId);
  }
  for (const node of world.nodes) node.powerOn();
  await world.runFor(probationMs + 150_000);
  t.strictSame(runningOn(world, 2), ['vm:1', 'vm:2', 'vm:3']);
  assertWhole(t, world);
});

const alone = { nodes: [{ nodeId: 3, name: 'node3', votes: 1 }], deviceVotes: 0 };
for (const [title, hasPulseDisk, prepare] of [
  ['that was removed meanwhile', false, (world: World) => world.configure(alone, ['node3'])],
  ['that shares only the heartbeat disk', true, (world: World) => world.partition([[1, 2], [3]])],
] as const)
  t.test(`a returning majority ${title} starts nothing`, async (t) => {
    const world = await clusterAtHome(1, 3, { ...short, hasPulseDisk });
    await powerOutage(world, 3);
    await force(world, 3);
    prepare(world);
    await world.runFor(100_000);
    for (const nodeId of [1, 2]) world.node(nodeId).powerOn();
    await world.runFor(120_000);
    t.strictSame([runningOn(world, 1), runningOn(world, 2), world.violations], [[], [], []]);
    t.strictSame(runningOn(world, 3), ['vm:1', 'vm:2', 'vm:3']);
    t.throws(() => controlOf(world.node(1)).forcedQuorumPlan(), { code: 'HF_CONFLICT', message: /already forced/ });
  });

t.test('removed nodes that have heard of the forced quorum once remember it after a reboot', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  await powerOutage(world, 3);
  await force(world, 3);
  world.configure(alone, ['node3']);
  await powerOutage(world, 1, 2, 3);
  await powerOutage(world, 1, 2);
  t.strictSame([runningOn(world, 1), runningOn(world, 2)], [[], []]);
  t.ok(namesCommand(world, 1));
});

t.test('a returning majority leaves its view when it hears of the forced quorum late', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  await powerOutage(world, 3);
  await force(world, 3);
  world.node(3).corosync.stop();
  world.partition([[1, 2], [3]]);
  for (const nodeId of [1, 2]) world.node(nodeId).powerOn();
  await world.runUntil(() => world.node(1).agent?.node.cluster?.replica.view != null, world.nowMs + 20_000);
  world.heal();
  await world.runFor(20_000);
  t.strictSame([runningOn(world, 1), runningOn(world, 2)], [[], []]);
  t.ok(namesCommand(world, 1));
});

/** Quorum is forced on node3, which dies. The others return, continue their own log, and add vm:new. */
async function forked(): Promise<World> {
  const world = await clusterAtHome(1, 3, short);
  await powerOutage(world, 3);
  await force(world, 3);
  await powerOutage(world, 1, 2);
  await ask(world, add('vm:new'), 'node1');
  await world.runFor(30_000);
  return world;
}

async function setAside(world: World, ...nodeIds: number[]): Promise<void> {
  for (const nodeId of nodeIds) world.node(nodeId).agent?.dispatch({ type: 'set-aside' });
  await world.runFor(90_000);
}

const namesSetAside = (world: World, nodeId: number): boolean =>
  statusOf(world.node(nodeId)).warnings.some(({ remedy }) => remedy?.includes("'holdfast store set-aside'"));

t.test('a majority that has continued overrules the forced log, which is kept until it is set aside', async (t) => {
  const world = await forked();
  world.node(3).powerOn();
  await world.runFor(90_000);
  t.strictSame([world.where('vm:new').length, runningOn(world, 3), world.node(3).hasOtherLog], [1, [], true]);
  t.ok(namesSetAside(world, 1) && namesSetAside(world, 3));
  await powerOutage(world, 3);
  t.strictSame(runningOn(world, 3), [], 'node3 remembers that after a reboot');
  await powerOutage(world, 1, 2, 3);
  t.equal(world.where('vm:new').length, 1, 'and so do the others');
  await setAside(world, 1, 3);
  t.strictSame(
    world.nodes.map(({ disk }) => disk.archives.at(-1)?.reason),
    [undefined, undefined, 'forked'],
  );
  assertWhole(t, world);
});

for (const [side, nodeIds, copies] of [
  ['the forced log', [3], 1],
  ['the log of the majority', [1, 2], 0],
] as const)
  t.test(`forked logs that boot together start nothing until the operator gives up ${side}`, async (t) => {
    const world = await forked();
    await powerOutage(world, 1, 2, 3);
    t.strictSame(
      [1, 2, 3].map((nodeId) => [runningOn(world, nodeId), namesSetAside(world, nodeId)]),
      Array(3).fill([[], true]),
    );
    await setAside(world, ...nodeIds);
    t.strictSame([world.where('vm:1').length, world.where('vm:new').length], [1, copies]);
    t.strictSame([world.violations, world.resets], [[], []]);
  });

t.test('a command that the majority has refused is no fork', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  await powerOutage(world, 3);
  await force(world, 3);
  await powerOutage(world, 1, 2);
  const refusal = world.request('node1', { type: 'group-remove', name: 'typo' }).catch((error: unknown) => error);
  await world.runFor(30_000);
  t.match(await refusal, { code: 'HF_NOT_FOUND' });
  await powerOutage(world, 1, 2, 3);
  t.strictSame([world.where('vm:1').length, namesSetAside(world, 1), world.violations], [1, false, []]);
});

/** Only the dead node3 has stored that vm:1 has moved from node1 to node2, where it runs. */
async function withLostMove(): Promise<World> {
  const world = await clusterAtHome(1, 4, { ...short, deviceVotes: 3 });
  const forgetful = [world.node(1), world.node(2), world.node(4)];
  for (const { disk } of forgetful) disk.full = true;
  await ask(world, { type: 'options-set', changes: {} });
  await world.runFor(20_000);
  await ask(world, { type: 'resource-move', sid: 'vm:1', kind: 'relocate', nodeId: 2 }, 'node3');
  await world.runFor(20_000);
  world.node(3).powerOff();
  await world.runFor(5_000);
  for (const node of forgetful) {
    node.killAgent(300);
    node.disk.full = false;
  }
  await world.runFor(60_000);
  t.strictSame(runningOn(world, 2), ['vm:1', 'vm:2']);
  t.equal(world.node(1).agent?.node.log.committed.services['vm:1']?.nodeId, 1, 'the move is forgotten');
  return world;
}

t.test('a resource that runs because of a lost entry is adopted where it is', async (t) => {
  const world = await withLostMove();
  await force(world, 1);
  t.match(world.state.services['vm:1'], { state: 'started', nodeId: 2, running: true });
  t.strictSame(world.violations, []);
});

t.test('it is not started again if its node is isolated before it has reported', async (t) => {
  const world = await withLostMove();
  world.setBehaviour('vm:1', { fault: ({ nodeId }) => (nodeId === 2 ? { kind: 'slow', byMs: 30_000 } : null) });
  const forced = force(world, 1);
  world.after(3_000, () => world.networkOff(2));
  await forced;
  await world.runFor(200_000);
  t.strictSame(world.violations, []);
  t.equal(world.where('vm:1').length, 1);
});

t.test('a node that knows of the forced quorum follows no leader that has missed it', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  await powerOutage(world, 3);
  await force(world, 3);
  world.setLinks([[1, 3]], false);
  world.node(3).corosync.stop();
  const viewOfNode2 = () => world.node(2).agent?.node.log.record.viewEpoch;
  for (const nodeId of [1, 2]) world.node(nodeId).powerOn();
  await world.runUntil(() => viewOfNode2() !== undefined, world.nowMs + 15_000);
  const before = viewOfNode2();
  await world.runFor(15_000);
  t.equal(viewOfNode2(), before);
  t.strictSame([runningOn(world, 1), runningOn(world, 2), world.violations], [[], [], []]);
});

t.test('two nodes continue with the older log after the only newer store was lost', async (t) => {
  const world = await clusterAtHome(1, 2, device);
  world.node(2).powerOff();
  await world.runFor(120_000);
  world.node(1).powerOff();
  world.node(1).disk.lose();
  await powerOutage(world, 1, 2);
  t.ok(namesCommand(world, 1) && namesCommand(world, 2));
  await force(world, 2);
  t.strictSame([...runningOn(world, 1), ...runningOn(world, 2)].sort(), ['vm:1', 'vm:2']);
  await world.runFor(120_000);
  assertWhole(t, world);
});

t.test('a survivor whose agent was down when the other node failed keeps its resources running', async (t) => {
  const world = await clusterAtHome(1, 2, { ...device, deviceTimeoutMs: 10_000, deviceSyncTimeoutMs: 30_000 });
  world.node(1).killAgent(300);
  world.node(2).powerOff();
  await world.runFor(150_000);
  t.ok(namesCommand(world, 1));
  const operations: string[] = [];
  world.setBehaviour('vm:1', { fault: ({ operation }) => (operations.push(operation) ? null : null) });
  await force(world, 1);
  t.strictSame(runningOn(world, 1), ['vm:1', 'vm:2']);
  t.strictSame(new Set(operations), new Set(['monitor']));
  t.strictSame([world.violations, world.resets], [[], []]);
});

t.test('a new cluster can begin without a node that never came', async (t) => {
  const world = newWorld({ seed: 1, nodes: 3 });
  world.node(3).powerOff();
  await world.run(30_000);
  t.ok(namesCommand(world, 1));
  await force(world, 2, true);
  t.equal(await ask(world, add('vm:1')), 'done');
});

t.test(
  'it is refused while the cluster works, while an absent node is alive, and for nodes other than the absent ones',
  async (t) => {
    const world = await clusterAtHome(1, 3, { ...short, hasPulseDisk: true });
    const control = () => controlOf(world.node(1));
    t.throws(() => control().forcedQuorumPlan(), { code: 'HF_CONFLICT', message: /is working/ });
    world.partition([]);
    await world.runFor(5_000);
    t.throws(() => control().forcedQuorumPlan(), { code: 'HF_BUSY' });
    await world.runFor(20_000);
    t.throws(() => control().forcedQuorumPlan(), { code: 'HF_CONFLICT', message: /node2 and node3 .* still up/ });
    world.heal();
    await powerOutage(world, 1);
    world.node(2).powerOn();
    await world.runUntil(() => world.node(2).agent !== null, world.nowMs + 5_000);
    world.node(2).killAgent();
    await world.runFor(20_000);
    t.throws(() => control().forcedQuorumPlan(), { code: 'HF_CONFLICT', message: /^node2 .* still up/ });
    world.node(2).powerOff();
    await world.runFor(20_000);
    t.match(control().forcedQuorumPlan(), { present: ['node1'], off: ['node2', 'node3'] });
    await t.rejects(control().changes.mutate({ path: '/v1/force-quorum', name: '', body: { off: ['node3'] } }), {
      code: 'HF_CONFLICT',
    });
    const { warnings } = await control().changes.preview({
      path: '/v1/force-quorum',
      name: '',
      body: { off: ['node3', 'node2'] },
    });
    t.match(warnings.join('\n'), /run twice.*configuration changes are lost.*could form a quorum/s);
    await world.runFor(20_000);
    t.equal(world.state.forcedIndex, undefined);
  },
);

t.test('a node that comes between the request and the view is not declared off', async (t) => {
  const world = await clusterAtHome(1, 5, short);
  await powerOutage(world, 1, 2);
  const answer = world.request(1, { type: 'quorum-forced', offIds: [2, 3, 4, 5] });
  await Promise.all([t.rejects(answer, { code: 'HF_OUTCOME_UNKNOWN' }), world.runFor(30_000)]);
  t.equal(world.state.forcedIndex, undefined);
  t.notOk(statusOf(world.node(1)).cluster.quorate, 'the request has lapsed');
});

t.test('a majority starts nothing until the node that it has overruled is reset', async (t) => {
  const { world } = await clusterWithService({ seed: 1, nodes: 3, ...short }, 1);
  for (const nodeId of [2, 3]) world.node(nodeId).powerOff();
  // It self-fences, and the time until it is back varies.
  await world.runFor(45_000);
  await force(world, 1);
  world.partition([[1], [2, 3]]);
  for (const nodeId of [2, 3]) world.node(nodeId).powerOn();
  await world.runFor(15_000);
  t.equal(
    await ask(world, { type: 'resource-set', sid: 'vm:1', changes: { comment: 'x' }, unset: [] }, 'node2'),
    'done',
  );
  t.equal(world.where('vm:1').length, 1);
  world.heal();
  await world.runUntil(() => runningOn(world, 2).length + runningOn(world, 3).length > 0, world.nowMs + 200_000);
  t.strictSame([world.where('vm:1').length, runningOn(world, 1)], [1, []]);
});

t.test('a forced empty store does not replace the logs of the hosts that return', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  for (const node of world.nodes) node.powerOff();
  world.node(3).disk.swap(null);
  await powerOutage(world, 3);
  await force(world, 3, true);
  for (const nodeId of [1, 2]) world.node(nodeId).powerOn();
  await world.runFor(60_000);
  t.strictSame(
    world.nodes.map((node) => statusOf(node).services.length),
    [3, 3, 0],
  );
});

for (const [title, firstMs] of [
  ['runs their resource', 60_000],
  ['boots with them, and is about to run their resource', 0],
] as const)
  t.test(`a returning majority starts nothing beside a reinstalled node that ${title}`, async (t) => {
    const world = await clusterAtHome(1, 3, { ...short, hasPulseDisk: true });
    for (const node of world.nodes) node.powerOff();
    world.node(3).disk.swap(null);
    await powerOutage(world, 3);
    await force(world, 3, true);
    await ask(world, add('vm:1'), 'node3');
    world.configure({ nodes: world.nodeList([3]) }, [3]);
    await world.runFor(40_000);
    world.node(3).powerOff();
    world.node(3).powerOn();
    await world.runFor(firstMs);
    for (const nodeId of [1, 2]) world.node(nodeId).powerOn();
    await world.runFor(90_000);
    t.strictSame(
      [1, 2, 3].map((nodeId) => runningOn(world, nodeId)),
      [[], [], ['vm:1']],
    );
  });

t.test('a forced empty store does not keep a running majority from its next view', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  world.node(3).powerOff();
  await world.runFor(90_000);
  world.replace(3);
  world.partition([[3], [1, 2]]);
  world.node(3).powerOn();
  await world.runFor(40_000);
  await force(world, 3, true);
  world.heal();
  await world.runFor(60_000);
  for (const nodeId of [1, 2]) world.node(nodeId).endAgent(500);
  await world.runFor(30_000);
  t.equal(await ask(world, add('vm:4'), 'node1'), 'done');
});

t.test('the only forced voter hands the votes back before it shuts down', async (t) => {
  const world = await clusterAtHome(1, 3, short);
  await powerOutage(world, 1);
  await force(world, 1);
  for (const nodeId of [2, 3]) world.node(nodeId).powerOn();
  await world.runFor(30_000);
  world.node(1).shutDown('poweroff');
  await world.runFor(120_000);
  t.strictSame([world.node(1).up, runningOn(world, 2).length + runningOn(world, 3).length], [false, 3]);
  t.strictSame([world.resets, world.violations], [[], []]);
});

for (const [title, count, survivorIds, restarts] of [
  ['a node', 3, [3], 0],
  ['a node that has missed several views', 3, [3], 3],
  ['two nodes', 5, [4, 5], 1],
] as const)
  t.test(`quorum can be forced on ${title}, after a hand-over to others that have died since`, async (t) => {
    const world = await clusterAtHome(1, count, { ...short, hasPulseDisk: true });
    const otherIds = world.nodes.flatMap(({ nodeId }) => (survivorIds.some((id) => id === nodeId) ? [] : nodeId));
    world.partition([otherIds, [...survivorIds]]);
    await world.runFor(70_000);
    for (let i = 0; i < restarts; i++) {
      world.node(1).killAgent(300);
      await world.runFor(5_000);
    }
    for (const nodeId of otherIds) world.node(nodeId).powerOff();
    await world.runFor(30_000);
    await force(world, survivorIds[0]);
    await ask(world, add('vm:9'), `node${count}`);
    await world.runFor(60_000);
    t.equal(survivorIds.flatMap((nodeId) => runningOn(world, nodeId)).length, count + 1);
    t.strictSame([world.violations, world.resets], [[], []]);
  });
