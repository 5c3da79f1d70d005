/** Nodes that join and leave the electorate. Majorities of two different electorates must never both decide. */

import t from 'tap';
import { newLease, noteEcho, renew, stamp } from '../../../src/core/fencing/lease.js';
import { isQuorum, meetsEveryQuorum, quorumValue } from '../../../src/core/state/electorate.js';
import type { World } from '../../../src/sim/world/world.js';
import { clusterWithService, idsOf } from '../../fixtures/sim/simulated-cluster.js';

const voters = (world: World): number[] => (world.state.electorate?.nodes ?? []).map(({ nodeId }) => nodeId).sort();

t.test('a minority whose corosync.conf makes it a majority decides nothing', async (t) => {
  const { world, host, others } = await clusterWithService({ seed: 1, nodes: 5 });
  const [first = 0, second = 0, ...minority] = idsOf(others);
  world.partition([[host.nodeId, first, second], minority]);
  world.configure({ nodes: world.nodeList([first, ...minority]) }, minority);
  await world.runFor(60_000);
  const { agent } = world.node(minority[0] ?? 0);
  t.ok(agent?.node.membership.quorum?.quorate, 'corosync says that the minority is quorate');
  t.same(world.declarations, [], 'no node is declared fenced');
  t.ok(host.running.has('vm:1'), 'the resource keeps running where it was');
  t.same(world.violations, []);
});

t.test('nodes are added in two steps, with a takeover wait between them', async (t) => {
  const { world } = await clusterWithService({ seed: 2, nodes: 3, spares: 2 });
  world.configure({ nodes: world.nodeList([1, 2, 3, 4, 5]) });
  world.node(4).powerOn();
  world.node(5).powerOn();
  t.ok(await world.runUntil(() => world.state.electorate?.former != null, world.nowMs + 30_000));
  t.same(voters(world), [1, 2, 3, 4, 5]);
  t.equal(world.state.electorate?.former?.nodes.length, 3, 'quorums of the former electorate are needed as well');
  const fromMs = world.nowMs;
  t.ok(await world.runUntil(() => world.state.electorate?.former === null, fromMs + 60_000));
  t.ok(world.nowMs - fromMs >= 15_900, `the new electorate counts alone after ${world.nowMs - fromMs} ms`);
  t.same(world.violations, []);
});

t.test('the electorate stays as it is while corosync.conf differs among the nodes', async (t) => {
  const { world } = await clusterWithService({ seed: 3, nodes: 3, spares: 1 });
  const nodes = world.nodeList([1, 2, 3, 4]);
  world.node(4).powerOn();
  world.configure({ nodes }, [1, 4]);
  await world.runFor(40_000);
  t.same(voters(world), [1, 2, 3]);
  world.configure({ nodes }, [2, 3]);
  await world.runFor(40_000);
  t.same(voters(world), [1, 2, 3, 4]);
  t.same(world.violations, []);
});

t.test('a lost node that is removed from corosync.conf is still fenced, and then forgotten', async (t) => {
  const { world, host, others } = await clusterWithService({ seed: 4, nodes: 4 });
  const left = idsOf(others);
  host.powerOff();
  await world.runFor(3_000);
  world.configure({ nodes: world.nodeList(left) }, left);
  await world.runFor(60_000);
  t.equal(world.where('vm:1').length, 1, 'its resource runs on another node');
  t.same(voters(world), left);
  t.ok(['gone', undefined].includes(world.state.nodes[host.nodeId]?.state));
  t.same(world.violations, []);
});

t.test('a quorum of a changing electorate is a quorum of both', async (t) => {
  const votes = (...ids: number[]) => ({
    nodes: ids.map((nodeId) => ({ nodeId, name: '', votes: 1 })),
    expectedVotes: ids.length,
  });
  const joint = { ...votes(3, 4, 5), former: votes(1, 2, 3), version: '2.9' };
  t.notOk(isQuorum(joint, [3, 4, 5]));
  t.ok(isQuorum(joint, [2, 3, 4]));
  t.notOk(meetsEveryQuorum(joint, [4, 5]));
  t.ok(meetsEveryQuorum(joint, [2, 3, 4]));
  t.equal(
    quorumValue(
      joint,
      new Map([
        [1, 9],
        [2, 7],
        [3, 5],
        [4, 8],
        [5, 1],
      ]),
    ),
    5,
  );
});

t.test('an echo counts only from nodes that use the same electorate', async (t) => {
  const three = {
    nodes: [1, 2, 3].map((nodeId) => ({ nodeId, name: '', votes: 1 })),
    expectedVotes: 3,
    version: '1.1',
  };
  const lease = newLease(1, 'me', 7_000);
  stamp(lease, 1_000);
  noteEcho(lease, 2, 'me', 1, '2.9');
  t.notOk(renew(lease, three), 'node 2 goes by a newer electorate');
  t.ok(renew(lease, { ...three, version: '2.9' }), 'and now this node does, too');
});
