/** Schedules that once broke a rule, each by itself. */

import t from 'tap';
import { AssertionError } from '../../../src/core/errors.js';
import { blankRecord } from '../../../src/core/log/log.js';
import { type Configuration, newNode } from '../../../src/core/node/local-node.js';
import { step } from '../../../src/core/node/step.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import { protocolVersion } from '../../../src/core/versions.js';
import { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterWithService, idsOf, newWorld } from '../../fixtures/sim/simulated-cluster.js';

const unsafe = { quorumOptions: ['two_node'] };

function request(requested: 'started' | 'stopped'): Command {
  return { type: 'resource-set', sid: 'vm:1', changes: { requested }, unset: [] };
}

t.test('a node that must not start resources any more keeps its watchdog armed for those that run', async (t) => {
  const { world, host } = await clusterWithService({ seed: 1, nodes: 3 });
  world.configure(unsafe, [host.name]);
  await world.runFor(20_000);
  t.ok(host.running.has('vm:1'));
  t.ok(host.isWatchdogArmed);
  t.same(world.violations, []);
});

t.test('an agent that exits before it knows what its predecessor left running does not disarm', async (t) => {
  const { world, host } = await clusterWithService({ seed: 2, nodes: 3 });
  host.killAgent();
  host.disk.lose();
  host.startAgent();
  await world.runFor(100);
  host.endAgent();
  await world.runFor(100);
  t.ok(host.isWatchdogArmed);
  await world.runFor(30_000);
  t.equal(world.where('vm:1').length, 1);
  t.same(world.violations, []);
});

t.test('a node arms on a longer bound only when the nodes that would wait for its end know the bound', async (t) => {
  let armed = 0;
  for (let seed = 1; seed <= 20; seed++) {
    const { world, host, others } = await clusterWithService({ seed, nodes: 3 });
    host.fenceBoundMs = 60_000;
    host.killAgent(50);
    const isArmed = (): boolean => host.agent?.node.cluster?.watchdog.state === 'armed';
    if (!(await world.runUntil(isArmed, world.nowMs + 3_000))) continue;
    armed++;
    world.partition([[host.nodeId], idsOf(others)]);
    await world.runFor(90_000);
    t.same(world.violations, [], `seed ${seed}`);
  }
  t.ok(armed > 10, `the node was isolated when it had just armed in ${armed} runs`);
});

t.test('a resource that waits for a node can be removed', async (t) => {
  const { world } = await clusterWithService({ seed: 3, nodes: 3 });
  await Promise.all([world.request('node1', request('stopped')), world.runFor(5_000)]);
  world.configure(unsafe);
  await Promise.all([world.request('node1', request('started')), world.runFor(5_000)]);
  t.match(world.state.services['vm:1'], { state: 'request_start' }, 'no node takes it');
  const remove: Command = { type: 'resource-remove', sid: 'vm:1', purge: false };
  await Promise.all([world.request('node1', remove), world.runFor(2_000)]);
  t.same(world.state.services, {});
  const commits = world.trueLog.length;
  await world.runFor(5_000);
  t.equal(world.trueLog.length, commits, 'the manager asks for nothing more');
});

t.test('a resource goes to another node if its node refuses resources before it has started it', async (t) => {
  const world = newWorld({ seed: 4, nodes: 3 });
  await world.run(5_000);
  const added = world.request('node1', add('vm:1'));
  t.ok(await world.runUntil(() => world.state.services['vm:1']?.state === 'started', 10_000));
  await added;
  const first = world.node(world.state.services['vm:1']?.nodeId ?? 0);
  t.notOk(first.running.has('vm:1'), 'it has not been started yet');
  world.configure(unsafe, [first.name]);
  await world.runFor(15_000);
  const [host] = world.where('vm:1');
  t.ok(host !== undefined && host !== first, 'it runs on another node');
  t.same(world.violations, []);
});

t.test('a resource that already runs when it is added stays where it runs', async (t) => {
  for (const nodeId of [1, 2, 3]) {
    const world = newWorld({ seed: nodeId, nodes: 3 });
    await world.run(5_000);
    world.node(nodeId).setRunning('vm:1', true);
    await Promise.all([world.request('node1', add('vm:1')), world.runFor(10_000)]);
    t.match(world.state.services['vm:1'], { state: 'started', nodeId, running: true });
    t.same(world.violations, []);
  }
});

t.test('views do not keep changing because one disk is always slow', async (t) => {
  const { world, host, others } = await clusterWithService({ seed: 5, nodes: 3 });
  const [slow, cut] = others;
  if (slow === undefined || cut === undefined) throw new Error('there are not three nodes');
  for (const delayMs of [1_200, 4_000]) {
    slow.disk.delayMs = delayMs;
    world.partition([[cut.nodeId], [host.nodeId, slow.nodeId]]);
    await world.runFor(6_000);
    world.heal();
    await world.runFor(15_000);
    const epoch = (): number => host.agent?.node.cluster?.replica.view?.epoch ?? 0;
    const before = epoch();
    await world.runFor(40_000);
    t.ok(epoch() - before <= 5, `${delayMs} ms: ${epoch() - before} new views in 40 s`);
  }
  t.same(world.violations, []);
});

t.test('a node that has left the ring rejoins although a new node was added meanwhile', async (t) => {
  const nodes = [1, 2, 3, 4].map((nodeId) => ({ nodeId, name: `node${nodeId}`, isSpare: nodeId === 4 }));
  const world = new World({ seed: 1, nodes });
  await world.runFor(5_000);
  world.setLinks([[1, 3]], false);
  const [, , excluded, added] = world.nodes;
  t.ok(await world.runUntil(() => excluded?.corosync.state === 'down', world.nowMs + 60_000), 'node3 leaves the ring');
  world.configure({ nodes: nodes.map(({ nodeId, name }) => ({ nodeId, name, votes: 1 })) });
  added?.powerOn();
  await world.runFor(20_000);
  world.setLinks([[1, 3]], true);
  await world.runFor(60_000);
  t.equal(excluded?.corosync.state, 'running');
  t.same(world.violations, []);
});

t.test('an agent may restart while a broken link keeps the ring from forming', async (t) => {
  for (let seed = 1; seed <= 4; seed++) {
    const options = { fenceBoundMs: 60_000, tokenMs: 3_650, consensusMs: 4_380 };
    const { world, host, others } = await clusterWithService({ seed, nodes: 3, options });
    world.setLinks([[others[0]?.name ?? '', others[1]?.name ?? '']], false);
    await world.runFor(9_000);
    host.endAgent(1_000);
    await world.runFor(25_000);
    t.ok(host.running.has('vm:1'), `seed ${seed}`);
    t.same([world.resets, world.violations], [[], []], `seed ${seed}`);
  }
});

t.test('a new host does not vouch for the silence towards the old one with its node id', async (t) => {
  const options = { offAfterResetMs: null, network: { blocksPulses: true } };
  const { world, host } = await clusterWithService({ seed: 1, nodes: 3, options }, 3);
  // The old host continues with node 2, and the new one waits beside node 1.
  const withOld = new Set([world.node(2).corosync, host.corosync]);
  const { network } = world;
  const reaches = network.reaches.bind(network);
  network.reaches = (a, b) => reaches(a, b) && withOld.has(a) === withOld.has(b);
  network.changed();
  await world.runFor(8_000);
  world.replace(3);
  host.corosync.unplugged = false;
  network.changed();
  await world.runFor(25_000);
  t.ok(host.running.has('vm:1'));
  withOld.delete(world.node(2).corosync);
  network.changed();
  await world.runFor(20_000);
  t.same(world.violations, []);
});

t.test('an agent does not continue under another node id', async (t) => {
  const configuration = (localNodeId: number): Configuration => ({
    localNodeId,
    clusterName: 'c',
    nodes: [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, votes: 1 })),
    expectedVotes: 3,
    deviceVotes: 0,
    tokenMs: 1_000,
    consensusMs: 1_200,
    quorumOptions: [],
  });
  const options = { incarnation: 'i', bootId: 'b', startedMs: 0, fenceBoundMs: 15_000, protectionLabel: 'protected' };
  const node = newNode(
    {
      ...options,
      watchdog: null,
      refusal: null,
      migratesLive: [],
      aside: null,
      pulseDisk: null,
      protocol: protocolVersion,
      selfResets: [],
    },
    blankRecord(false),
  );
  const now = { bootMs: 1_000, wallMs: 0 };
  step(node, { type: 'configuration', configuration: configuration(1) }, now);
  step(node, { type: 'disconnected', reason: 'restarted' }, now);
  step(node, { type: 'configuration', configuration: configuration(1) }, now);
  t.throws(() => step(node, { type: 'configuration', configuration: configuration(2) }, now), AssertionError);
});
