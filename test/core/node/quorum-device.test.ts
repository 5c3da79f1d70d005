/** Two nodes and a quorum device, which votes and remembers nothing. */

import t from 'tap';
import { newLease, noteDelivery, noteEcho, renew, stamp } from '../../../src/core/fencing/lease.js';
import { mayDeclareFenced, neededSilenceMs } from '../../../src/core/fencing/takeover.js';
import { isQuorate } from '../../../src/core/log/membership.js';
import { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';

const fenceBoundMs = 20_000;
/** The timeouts of the simulated device together. */
const deviceMs = 2_000;

async function twoNodes(seed: number) {
  const cluster = { seed, nodes: 2, options: { fenceBoundMs, deviceVotes: 1, offAfterResetMs: null } };
  const { world, host, others } = await clusterWithService(cluster);
  const [other] = others;
  if (other === undefined) throw new Error('there is no other node');
  return { world, host, other };
}

const electorate = {
  nodes: [1, 2].map((nodeId) => ({ nodeId, name: `node${nodeId}`, votes: 1 })),
  expectedVotes: 3,
  deviceVotes: 1,
  deviceTimeoutMs: 40_000,
};

t.test('the node that the device votes for takes over from the other', async (t) => {
  const { world, host, other } = await twoNodes(1);
  const cutMs = world.nowMs;
  world.quorumDevice.setReach(host.nodeId, false);
  world.partition([[host.nodeId], [other.nodeId]]);
  await world.runFor(40_000);
  t.ok(other.running.has('vm:1'));
  t.ok((world.resets[0]?.atMs ?? Infinity) - cutMs <= fenceBoundMs + deviceMs, 'its node was reset within the bound');
  const declaredMs = (world.declarations[0]?.atMs ?? 0) - cutMs;
  t.ok(declaredMs >= fenceBoundMs + deviceMs, 'the takeover also waits for the timeouts of the device');
  t.same(world.violations, []);
});

t.test('what one node has committed with the device is not lost, because the other node waits for it', async (t) => {
  const { world, host, other } = await twoNodes(2);
  world.quorumDevice.setReach(other.nodeId, false);
  world.partition([[host.nodeId], [other.nodeId]]);
  await world.runFor(15_000);
  const [index] = await Promise.all([world.request(host.name, add('vm:2')), world.runFor(3_000)]);
  t.ok(index, 'committed by one node and the device');
  host.powerOff();
  world.quorumDevice.setReach(other.nodeId, true);
  await world.runFor(60_000);
  t.equal(other.agent?.node.membership.quorum?.quorate, true, 'corosync says that the other node is quorate');
  t.equal(other.agent?.node.cluster?.replica.view, null, 'but the node starts no view');
  t.match(other.agent?.node.cluster?.replica.waitingFor, new RegExp(`waiting for ${host.name}`));
  host.powerOn();
  world.heal();
  await world.runFor(40_000);
  t.ok(world.state.services['vm:2']);
  t.equal(world.where('vm:2').length, 1);
  t.same(world.violations, []);
});

t.test('a node whose disk was replaced rejoins the other, and may then continue alone', async (t) => {
  for (const isFirst of [true, false]) {
    const { world, host, other } = await twoNodes(6);
    const [first, second] = host.nodeId < other.nodeId ? [host, other] : [other, host];
    const [replaced, intact] = isFirst ? [first, second] : [second, first];
    replaced.powerOff();
    replaced.disk.lose();
    await world.runFor(60_000);
    replaced.powerOn();
    await world.runFor(30_000);
    t.ok(world.leader(), `${replaced.name} is back, and the cluster decides`);
    await Promise.all([world.request(intact.name, add('vm:2')), world.runFor(3_000)]);
    intact.powerOff();
    await world.runFor(60_000);
    t.strictSame([...replaced.running.keys()].sort(), ['vm:1', 'vm:2']);
    t.same(world.violations, []);
  }
});

t.test('a device with as many votes as all nodes is needed from the start, and after a power cut', async (t) => {
  const nodes = [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}` }));
  const world = new World({ seed: 1, nodes, fenceBoundMs, deviceVotes: 3 });
  await world.run(30_000);
  t.ok(world.leader(), 'all nodes are there, so no other node can have a newer log');
  for (const node of world.nodes) node.powerOff();
  for (const node of world.nodes.slice(0, 2)) node.powerOn();
  await world.runFor(60_000);
  t.notOk(world.leader(), 'node3 may have a newer log');
  t.match(
    world.node(1).agent?.node.cluster?.replica.waitingFor,
    /waiting for node3 to run holdfastd again, or, after a permanent loss, for you to run 'holdfast force-quorum'$/,
  );
  world.node(3).powerOn();
  await world.runFor(30_000);
  t.ok(world.leader());
  t.same(world.violations, []);
});

t.test("a node continues alone without the other's agent, while both corosyncs run", async (t) => {
  const { world, host, other } = await twoNodes(3);
  other.killAgent();
  await world.runFor(60_000);
  t.ok(host.running.has('vm:1'));
  t.notOk(world.resets.some(({ nodeId }) => nodeId === host.nodeId));
  t.same(world.violations, []);
});

t.test(
  "a node continues without the other's agent even while the device is off, because both nodes are in the ring",
  async (t) => {
    const { world, host, other } = await twoNodes(5);
    world.quorumDevice.setUp(false);
    await world.runFor(5_000);
    other.killAgent();
    await world.runFor(60_000);
    t.ok(host.running.has('vm:1'));
    t.notOk(world.resets.some(({ nodeId }) => nodeId === host.nodeId));
    t.same(world.violations, []);
  },
);

t.test('corosync calls each of two nodes quorate, and the device votes for neither', async (t) => {
  const nodes = [1, 2].map((nodeId) => ({ nodeId, name: `node${nodeId}` }));
  // Corosync accepts no device if two_node was there first.
  const world = new World({ seed: 1, nodes, fenceBoundMs, quorumOptions: ['two_node'] });
  await world.run(10_000);
  world.configure({ deviceVotes: 1 });
  await world.runFor(20_000);
  await Promise.all([world.request('node1', add('vm:1')), world.runFor(5_000)]);
  t.match(world.node(1).agent?.node.cluster?.refusal, /two_node is on.*: remove two_node from corosync.conf on both/);
  world.partition([[1], [2]]);
  await world.runFor(60_000);
  for (const { agent } of world.nodes) {
    const { membership, cluster } = agent?.node ?? {};
    t.equal(membership?.quorum?.quorate, true, 'corosync says so');
    t.equal(membership && isQuorate(membership), false);
    t.equal(cluster?.replica.view, null);
  }
  t.same(world.where('vm:1'), []);
  t.same(world.violations, []);
});

t.test('a node whose corosync is stopped is reset once the other node continues without it', async (t) => {
  const { world, host } = await twoNodes(4);
  host.corosync.stop();
  // Until the other node may count the device's vote, it keeps granting leases, and nothing fails over.
  await world.runFor(80_000);
  t.ok(world.resets.some(({ nodeId }) => nodeId === host.nodeId));
  t.same(world.violations, [], 'also not outlives-bound');
});

t.test('with the device, every reachable agent must have echoed, and corosync must have delivered', async (t) => {
  const lease = newLease(1, 'me', 7_000);
  stamp(lease, 1_000);
  lease.echoerIds = [1];
  t.notOk(renew(lease, electorate), 'not delivered back');
  noteDelivery(lease, 'me', 1);
  lease.echoerIds = null;
  t.notOk(renew(lease, electorate), 'the device does not count');
  lease.echoerIds = [1, 2];
  t.notOk(renew(lease, electorate), 'node 2 is reachable and grants nothing');
  noteEcho(lease, 2, 'me', 1, '');
  t.ok(renew(lease, electorate));
  stamp(lease, 2_000);
  noteDelivery(lease, 'me', 2);
  lease.echoerIds = [1];
  t.ok(renew(lease, electorate), 'alone with the device');
  t.equal(lease.deadlineMs, 9_000);
});

t.test('a takeover also waits for the timeouts of the device', async (t) => {
  t.equal(neededSilenceMs(electorate, 15_000), Math.ceil(56_000 * 1.001));
  t.notOk(mayDeclareFenced(electorate, [{ fromId: 1, silenceMs: 16_016 }], 15_000));
  t.ok(mayDeclareFenced(electorate, [{ fromId: 1, silenceMs: 56_056 }], 15_000));
});

t.test('after a power cut, a lost store that may have been the newest is named', async (t) => {
  const { world, host, other } = await twoNodes(6);
  for (const node of world.nodes) node.powerOff();
  host.disk.lose();
  for (const node of world.nodes) node.powerOn();
  await world.runFor(60_000);
  const reasons = [host, other].map(({ agent }) => agent?.node.cluster?.replica.waitingFor);
  t.match(reasons.join(), `the store of ${host.name} was lost`);
  t.same(world.where('vm:1'), []);
});
