import t from 'tap';
import { refuseIfInUse } from '../../../src/cli/watchdog/refusals.js';
import type { Mutation } from '../../../src/control/changes/table.js';
import { risksOf } from '../../../src/core/node/risks.js';
import { textsOf } from '../../../src/core/problem.js';
import type { WorldOptions } from '../../../src/sim/world/options.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ask } from '../../fixtures/sim/cluster-with-devices.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';
import { controlOf, statusOf } from '../../fixtures/sim/simulated-status.js';

const lines: string[] = [];

async function cluster(nodes: number, options: Partial<WorldOptions> = {}): Promise<World> {
  lines.length = 0;
  const world = newWorld({ seed: nodes, nodes, options: { log: ({ text }) => lines.push(text), ...options } });
  await world.run(10_000);
  return world;
}

function partOf(world: World) {
  const node = world.node(1).agent?.node;
  if (!node?.cluster) throw new Error('node1 does not know its cluster');
  return { node, part: node.cluster };
}

function risks(world: World): string[] {
  const { node, part } = partOf(world);
  return textsOf(risksOf(node, part));
}

t.test('a cluster that cannot lose a node gets a warning with a remedy', async (t) => {
  const two = await cluster(2);
  t.match(risks(two), [/^if any node fails now, .*: add a witness, a quorum device or a third node$/]);
  await two.runFor(130_000);
  t.equal(lines.filter((line) => line.startsWith('if any node fails now')).length, 2, 'each node logs it once');
  const three = await cluster(3);
  t.same(risks(three), []);
  three.node(3).powerOff();
  await three.runFor(10_000);
  t.match(risks(three), [/^if any node fails now, .*: bring back node3$/]);
  three.node(2).powerOff();
  await three.runFor(10_000);
  t.same(risks(three), [], 'without quorum there is nothing left to lose');
  const uneven = await cluster(3, {
    nodes: [1, 2, 3].map((id) => ({ nodeId: id, name: `node${id}`, votes: id === 1 ? 3 : 1 })),
  });
  t.match(risks(uneven), [/^if node1 fails now, .*: add a witness, a quorum device or another node$/]);
});

t.test('before a node is powered off, the quorum of the others is known', async (t) => {
  const left = (world: World) => statusOf(world.node(1)).nodes.map(({ quorumLeft }) => quorumLeft);
  const five = await cluster(5);
  t.same(left(five), ['spare', 'spare', 'spare', 'spare', 'spare']);
  five.node(5).powerOff();
  await five.runFor(10_000);
  t.same(left(five), ['bare', 'bare', 'bare', 'bare', 'spare'], 'node5 is off anyway');
  five.node(4).powerOff();
  await five.runFor(10_000);
  t.same(left(five), ['none', 'none', 'none', 'bare', 'bare']);
  five.node(3).powerOff();
  await five.runFor(10_000);
  t.same(left(five), [null, null, null, null, null], 'without quorum, it is unknown');
  t.same(left(await cluster(2, { deviceVotes: 1 })), ['bare', 'bare']);
});

t.test('a quorum device that does not vote is reported', async (t) => {
  const world = await cluster(2, { deviceVotes: 1 });
  t.same(risks(world), []);
  world.quorumDevice.setUp(false);
  await world.runFor(60_000);
  t.match(risks(world), [/^if any node fails now, .*: the quorum device is not voting: check corosync-qdevice/]);
});

t.test('the advice for two_node does not make it worse', async (t) => {
  const world = await cluster(2, { quorumOptions: ['two_node'] });
  t.match(
    partOf(world).part.refusal,
    /: add a witness, a quorum device or a third node, and remove two_node from corosync.conf$/,
  );
});

t.test('while the votes change, the former ones count as well', async (t) => {
  const world = await cluster(3);
  const { part } = partOf(world);
  const former = { nodes: part.electorate.nodes.slice(0, 2), expectedVotes: 2 };
  part.electorate = { ...part.electorate, former };
  t.match(risks(world), [
    /^if node1 or node2 fails now, .*: wait about a minute, until the change of the votes is complete$/,
  ]);
  world.node(2).powerOff();
  await world.runUntil(
    () => !part.peers.has(2) && partOf(world).node.membership.quorum?.members.length === 2,
    world.nowMs + 10_000,
  );
  part.electorate = { ...part.electorate, former };
  t.match(risks(world), [
    /^the cluster cannot commit, because the votes were changing when node2 was lost: bring it back, or run 'holdfast force-quorum'$/,
  ]);
});

/** Three nodes, of which only node1 runs a resource. */
async function lastOneRuns(): Promise<World> {
  const world = await cluster(3);
  world.request('node1', { ...add('vm:1'), nodeId: 1 }).catch(() => undefined);
  await world.runFor(10_000);
  t.same(
    world.where('vm:1').map(({ name }) => name),
    ['node1'],
  );
  return world;
}

t.test('a node that shuts down waits while the last one would be reset without it', async (t) => {
  const world = await lastOneRuns();
  world.node(2).shutDown('poweroff');
  world.node(3).shutDown('poweroff');
  await world.runFor(100_000);
  const [up, ...more] = [2, 3].filter((id) => world.node(id).up);
  t.same(more, [], 'one of them can go');
  const waiting = lines.filter((line) => line.startsWith('this node is delaying its shutdown'));
  t.match(waiting, [/because node1 would lose quorum without it and be reset: bring back node\d, shut down/]);
  world.node([2, 3].find((id) => id !== up) ?? 0).powerOn();
  await world.runFor(40_000);
  t.equal(world.node(up ?? 0).up, false, 'the vote of the other one is enough');
  t.same(world.resets, []);
});

t.test('of two nodes that are ready at the same time, only one may go', async (t) => {
  const world = await lastOneRuns();
  let ready = 0;
  for (const id of [2, 3]) {
    world
      .node(id)
      .agent?.prepareShutdown('poweroff')
      .then(() => ready++);
  }
  await world.runFor(100_000);
  t.equal(ready, 1, 'and both are still on');
  world.request('node1', { type: 'disarm', mode: 'freeze' }).catch(() => undefined);
  await world.runFor(10_000);
  t.equal(ready, 2);
});

t.test('a shutdown of all nodes, one after another, ends without a reset', async (t) => {
  const world = await lastOneRuns();
  for (const id of [3, 2, 1]) {
    world.node(id).shutDown('poweroff');
    await world.runFor(20_000);
  }
  await world.runFor(20_000);
  t.same(
    world.nodes.map(({ up }) => up),
    [false, false, false],
  );
  t.same(world.resets, []);
});

t.test('a node does not wait for others that are disarmed, and otherwise waits without a limit', async (t) => {
  const world = await lastOneRuns();
  world.node(3).powerOff();
  await world.runFor(10_000);
  world.request('node1', { type: 'disarm', mode: 'freeze' }).catch(() => undefined);
  await world.runFor(10_000);
  world.node(2).shutDown('poweroff');
  await world.runFor(20_000);
  t.equal(world.node(2).up, false);
  t.same(world.resets, []);
  const other = await lastOneRuns();
  other.node(3).powerOff();
  await other.runFor(10_000);
  other.node(2).shutDown('poweroff');
  await other.runFor(700_000);
  t.strictSame([other.node(2).up, other.resets], [true, []]);
});

t.test('maintenance warns of nodes that cannot be powered off together', async (t) => {
  const served = await ServedCluster.start(t, []);
  t.equal((await served.holdfast('maintenance', 'enable', 'node3')).stderr, '');
  const { stderr } = await served.holdfast('maintenance', 'enable', 'node2');
  t.match(stderr, /if node2 and node3 are powered off together, the other nodes lose quorum/);
});

t.test('a host without an agent has no usable vote', async (t) => {
  const served = await ServedCluster.start(t, []);
  served.world.node(3).killAgent();
  await served.world.runFor(10_000);
  t.match((await served.holdfast('status')).stdout, '3 of 3 votes, only 2 usable, 2 needed');
  t.match(risks(served.world), [
    /^if node1 or node2 fails now, the others lose quorum .*: no agent is running on node3/,
  ]);
});

t.test('a node that rejoins is not said to have a failing store', async (t) => {
  const { world } = await ServedCluster.start(t, []);
  await ask(world, { ...add('vm:1'), nodeId: 2 });
  world.node(3).reset('test');
  world.node(3).powerOn();
  const said = new Set<string>();
  const look = (): boolean => {
    for (const text of risks(world)) said.add(text);
    return false;
  };
  await world.runUntil(look, world.nowMs + 10_000);
  t.match([...said].join(), 'node3 is still joining');
  t.notMatch([...said].join(), 'cannot store');
});

t.test('every command knows that a full disk leaves no failover', async (t) => {
  const served = await ServedCluster.start(t, []);
  const { world } = served;
  world.node(3).disk.full = true;
  await ask(world, { ...add('vm:1'), nodeId: 2 });
  await world.runFor(10_000);
  t.same(risks(world), [
    "if node1 or node2 fails now, the others cannot commit, so nothing fails over: node3 cannot store the log: see 'holdfast status' there",
  ]);
  t.match((await served.holdfast('explain', '--without', 'node2')).stdout, 'the other nodes cannot commit');
  t.match((await served.holdfast('maintenance', 'enable', 'node1')).stderr, 'the other nodes cannot commit');
  await t.rejects(
    refuseIfInUse(served.path('socket'), served.directory, 'now'),
    { code: 'HF_CONFLICT', message: /^without node1, node2 could not commit/ },
    'the validation of a watchdog',
  );
  world.node(1).shutDown('poweroff');
  await world.runFor(60_000);
  t.ok(world.node(1).up, 'a shutdown waits');
  world.node(3).disk.full = false;
  await world.runFor(20_000);
  t.notOk(world.node(1).up);
});

t.test('a full disk is reported on the other nodes, although they have votes to spare', async (t) => {
  const world = await cluster(5);
  world.node(5).disk.full = true;
  await ask(world, add('vm:1'));
  t.match(risks(world), [/^a vote is missing, because node5 cannot store the log/]);
});

t.test('a node that is ready to power off is not counted on', async (t) => {
  const world = await lastOneRuns();
  await Promise.all([world.node(3).agent?.prepareShutdown('poweroff'), world.runFor(10_000)]);
  t.equal(statusOf(world.node(1)).nodes[1]?.quorumLeft, 'none');
});

t.test('a forced quorum outlasts a node that keeps dying, and ends once it stays up', async (t) => {
  const world = await lastOneRuns();
  for (const node of world.nodes) node.powerOff();
  world.node(1).powerOn();
  await world.runFor(30_000);
  const force = { path: '/v1/force-quorum', name: '', body: { off: ['node2', 'node3'] } } satisfies Mutation;
  await Promise.all([controlOf(world.node(1)).changes.mutate(force, 'root'), world.runFor(30_000)]);
  for (const upMs of [20_000, 150_000, 150_000]) {
    world.node(2).powerOn();
    await world.runFor(upMs);
    t.match(risks(world), [/^quorum was forced without node3,/, /^quorum is still forced, so node2 has no vote/]);
    world.node(2).powerOff();
    await world.runFor(60_000);
  }
  t.same([world.resets, world.where('vm:1').length], [[], 1]);
  world.node(2).powerOn();
  t.ok(await world.runUntil(() => Boolean(world.state.electorate?.former), world.nowMs + 200_000));
  await world.runFor(2_000);
  t.match(risks(world), [/^if any node fails now, .*: bring back node3/], 'the new votes need node2');
});

t.test('a node that shuts down waits for the one that is about to take its resources', async (t) => {
  const world = await lastOneRuns();
  world.node(3).powerOff();
  await world.runFor(10_000);
  world.node(1).shutDown('poweroff');
  await world.runFor(100_000);
  t.ok(world.node(2).running.has('vm:1'));
  t.same(world.resets, []);
});

t.test('a frozen agent does not count while the view still lists it', async (t) => {
  const world = await cluster(2, { deviceVotes: 1 });
  world.node(2).stopAgent();
  await world.runFor(6_000);
  t.equal(partOf(world).part.replica.view?.members.length, 2);
  t.match(statusOf(world.node(1)).nodes, [{ quorumLeft: 'none' }, { quorumLeft: 'bare' }]);
});
