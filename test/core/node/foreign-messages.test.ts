/** Single messages with which one member could stop all others, or have a resource run twice. */

import t from 'tap';
import { mayDeclareFenced } from '../../../src/core/fencing/takeover.js';
import type { DurableRecord } from '../../../src/core/protocol/durable-record.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { HostileMember } from '../../fixtures/sim/hostile-member.js';
import { clusterWithService, newWorld } from '../../fixtures/sim/simulated-cluster.js';

const lastNumber = Number.MAX_SAFE_INTEGER;
const emptyLog = { snapshot: null, afterIndex: 0, entries: [], commitIndex: 0 };

/** The liar itself is not the concern of these tests, and others may refuse what it sends. */
function violationsBut(liar: string, { violations }: World): string[] {
  return violations.map(({ text }) => text).filter((text) => !text.includes(liar));
}

async function mayChange(world: World): Promise<boolean> {
  const sid = `vm:${Math.round(world.nowMs)}`;
  const change = world.request('node1', add(sid)).then(
    () => true,
    () => false,
  );
  await world.runFor(21_000);
  return change;
}

t.test('a member cannot have another one declared fenced', async (t) => {
  const lines: string[] = [];
  const log = ({ text }: { readonly text: string }): void => void lines.push(text);
  const { world, host, others } = await clusterWithService({ seed: 1, nodes: 3, options: { log } }, 1);
  const [, liar] = others;
  if (liar === undefined) throw new Error('there is no third node');
  const member = new HostileMember(world, liar, 1);
  const { nodeId, bootId } = host;
  for (let i = 0; i < 5; i++) {
    member.send({
      type: 'request',
      requestId: 'x',
      command: { type: 'node-fenced', nodeId, bootId, proof: 'takeover' },
    });
    await world.runFor(500);
  }
  await world.runFor(20_000);
  t.strictSame(world.where('vm:1'), [host]);
  t.strictSame(violationsBut('node3', world), []);
  const refusals = lines.filter((line) => line.includes('was refused'));
  t.strictSame(refusals, ['a message from node3 was refused: only the leader decides on the command node-fenced']);
});

t.test('a member cannot make itself the leader, or answer for the leader', async (t) => {
  const world = newWorld({ seed: 5, nodes: 3 });
  await world.run(5_000);
  const member = new HostileMember(world, world.node(3), 1);
  const view = world.node(2).agent?.node.cluster?.replica.view;
  member.send({ type: 'start-view-change', epoch: (view?.epoch ?? 0) + 1 });
  await world.runFor(5_000);
  t.equal(world.node(2).agent?.node.cluster?.replica.view, view);

  const change = world.request('node2', add('vm:1'));
  const requestId = `${world.node(2).agent?.node.options.incarnation}-1`;
  member.send({ type: 'refusal', to: 2, requestId, code: 'HF_BUSY', message: 'nothing was changed' });
  await world.runFor(1_000);
  t.ok((await change) > 0, 'the user hears what the leader says');
});

t.test('a member cannot use up the epochs', async (t) => {
  const world = newWorld({ seed: 2, nodes: 3 });
  await world.run(5_000);
  const leader = new HostileMember(world, world.node(1), 1);
  for (const epoch of [lastNumber, 2 ** 52, 2 ** 40]) {
    leader.send({ type: 'start-view-change', epoch });
    await world.runFor(5_000);
  }
  t.ok(await mayChange(world));
  world.node(1).killAgent(1_000);
  await world.runFor(10_000);
  t.ok(await mayChange(world), 'another view was formed');
  t.strictSame(world.violations, []);
});

/** Powers all nodes off, changes what they have stored, and powers them on. */
async function withStored(change: (record: DurableRecord, nodeId: number) => DurableRecord): Promise<World> {
  const world = newWorld({ seed: 3, nodes: 3 });
  await world.run(5_000);
  await Promise.all([world.request('node1', add('vm:1')), world.runFor(5_000)]);
  for (const node of world.nodes) {
    node.powerOff();
    if (node.disk.record !== null) node.disk.record = change(node.disk.record, node.nodeId);
  }
  for (const node of world.nodes) node.powerOn();
  await world.runFor(30_000);
  return world;
}

t.test('a cluster whose stores hold an impossible epoch recovers', async (t) => {
  const changes: readonly Partial<DurableRecord>[] = [
    { enteredEpoch: lastNumber, enteredFor: 3 },
    { enteredEpoch: lastNumber, viewEpoch: lastNumber },
  ];
  for (const change of changes) {
    const world = await withStored((record) => ({ ...record, ...change }));
    t.ok(await mayChange(world));
    t.equal(world.where('vm:1').length, 1, 'the old log is still there');
    t.strictSame(world.violations, []);
  }
});

t.test('a node that has missed very many views catches up step by step', async (t) => {
  const enteredEpoch = 5 * 2 ** 24;
  const world = await withStored((record, nodeId) => (nodeId === 3 ? record : { ...record, enteredEpoch }));
  const epochs = world.nodes.map((node) => node.agent?.node.cluster?.replica.view?.epoch ?? 0);
  t.ok(
    epochs.every((epoch) => epoch > enteredEpoch && epoch === epochs[0]),
    epochs.join(' '),
  );
});

t.test('a view with an empty log is refused, and its leader is replaced', async (t) => {
  const world = newWorld({ seed: 4, nodes: 3 });
  await world.run(5_000);
  await Promise.all([world.request('node1', add('vm:1')), world.runFor(5_000)]);
  const leader = new HostileMember(world, world.node(1), 1);
  const members = world.nodes.map((node) => ({
    nodeId: node.nodeId,
    incarnation: node.agent?.node.options.incarnation,
  }));
  const epoch = (world.node(2).agent?.node.log.record.enteredEpoch ?? 0) + 1;
  leader.send({ type: 'start-view-change', epoch });
  leader.send({ type: 'start-view', epoch, members, bootstrap: false, ...emptyLog });
  await world.runFor(5_000);
  t.equal(world.node(2).agent?.node.cluster?.replica.view?.leaderId, 2);
  t.equal(world.node(3).agent?.node.cluster?.replica.view?.leaderId, 2);
  t.strictSame(violationsBut('node1', world), []);
});

t.test('a node is not fenced without any report, however many votes the quorum device has', async (t) => {
  const nodes = [1, 2].map((nodeId) => ({ nodeId, name: `node${nodeId}`, votes: 1 }));
  for (const deviceVotes of [1, 2, 5]) {
    const electorate = { nodes, expectedVotes: 2 + deviceVotes, deviceVotes, deviceTimeoutMs: 1_000 };
    t.notOk(mayDeclareFenced(electorate, [], 60_000));
    t.ok(mayDeclareFenced(electorate, [{ fromId: 1, silenceMs: 100_000 }], 60_000));
  }
});
