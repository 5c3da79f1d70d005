/** The notifications in a simulated cluster. A node that was reset stays off until it is powered on. */

import t from 'tap';
import { transition } from '../../src/core/manager/transitions.js';
import type { Notification } from '../../src/ports/notifier.js';
import { FaultInjection } from '../../src/sim/fault-injection.js';
import { add } from '../fixtures/core/add-resource.js';
import { shutdown, start } from '../fixtures/sim/cluster-shutdown.js';
import { beginnings, messagesOf } from '../fixtures/sim/notified.js';
import { newWorld } from '../fixtures/sim/simulated-cluster.js';
import { request } from '../fixtures/sim/workloads.js';

/** Nodes with a fence bound of 60 s, and resources on all of them. */
async function cluster(resources: number, nodes = 3, hasPulseDisk = false) {
  const options = { fenceBoundMs: 60_000, offAfterResetMs: null, hasPulseDisk, monitorsHealth: true };
  const world = newWorld({ seed: 5, nodes, options });
  const sent = messagesOf(world);
  await world.run(5_000);
  const sids = Array.from({ length: resources }, (_, i) => `vm:${i + 1}`);
  for (const sid of sids) world.request('node1', add(sid, { maxRelocate: 0 })).catch(() => undefined);
  await world.run(100_000);
  return { world, sent };
}

const inShort = ({ status, event, title }: Notification): string => `${status} ${event}: ${title}`;

t.test('the death of a node with many resources gives three messages, whether or not it was the leader', async (t) => {
  for (const name of ['node1', 'node3']) {
    const { world, sent } = await cluster(30);
    t.strictSame(sent, [], 'nothing is reported while all is well');
    const node = world.node(name);
    const lost = [...node.running].sort();
    t.ok(lost.length >= 5, `${lost.length} resources run on ${name}`);
    const diedMs = world.nowMs;
    node.powerOff();
    await world.runFor(30_000);
    const [first] = sent;
    t.match(first, { status: 'problem', event: 'node-lost', node: name, title: `${name} is lost` });
    t.match(
      first?.text,
      /^node\d is lost\.\nIt is unreachable from the other nodes\. Its resources fail over in about 4\d s, when it must have been reset: vm:/,
    );
    t.strictSame([...(first?.resources ?? [])].sort(), lost);
    t.ok((first?.atMs ?? 0) - diedMs < 20_000);
    await world.runFor(90_000);
    node.powerOn();
    await world.runFor(60_000);
    t.strictSame(sent.map(inShort), [
      `problem node-lost: ${name} is lost`,
      `info node-fenced: ${name} must have been reset by now, and its resources are running again`,
      `solved node-lost: ${name} is back`,
    ]);
    t.equal(sent[2]?.id, first?.id, 'the good news have the id of the bad news');
  }
});

t.test("a shutdown of the cluster is notified once, as a problem if it is a UPS's, and so is its end", async (t) => {
  const { world, sent } = await cluster(3);
  await request(world, shutdown({ autoStart: true }));
  await world.runFor(60_000);
  await request(world, start);
  await world.runFor(60_000);
  t.strictSame(sent.map(inShort), [
    'problem cluster-shutdown: The cluster is shutting down',
    'solved cluster-shutdown: The cluster is starting again',
  ]);
});

t.test('resources that stay down are named with the reason, and their recovery is notified too', async (t) => {
  const { world, sent } = await cluster(9);
  const node = world.node('node3');
  const [broken = '', slow = ''] = [...node.running];
  let isBroken = true;
  world.setBehaviour(broken, {
    fault: ({ operation }) => (operation === 'start' && isBroken ? { kind: 'fail' } : null),
  });
  world.setBehaviour(slow, { startMs: [200_000, 200_000] });
  // Otherwise the notification may coincide with a retry.
  await Promise.all([
    world.request('node1', { type: 'options-set', changes: { retryErrors: false } }),
    world.runFor(1_000),
  ]);
  node.powerOff();
  await world.runFor(230_000);
  t.strictSame(sent.map(inShort), [
    'problem node-lost: node3 is lost',
    'problem node-fenced: node3 must have been reset by now, and 2 of its 3 resources are still down',
  ]);
  const lines = sent[1]?.text.split('\n') ?? [];
  t.ok(
    lines.some((line) => line.startsWith(`${broken} on node`) && line.includes('tried on')),
    lines.join('; '),
  );
  t.ok(lines.includes(`${slow}: starting`), lines.join('; '));
  isBroken = false;
  const change = (requested: 'disabled' | 'started') =>
    world
      .request('node1', { type: 'resource-set', sid: broken, changes: { requested }, unset: [] })
      .catch(() => undefined);
  void change('disabled');
  await world.runFor(5_000);
  void change('started');
  await world.runFor(120_000);
  t.equal(sent.length, 3);
  t.match(sent[2], {
    status: 'solved',
    event: 'node-fenced',
    id: sent[1]?.id,
    title: /^vm:\d and vm:\d are running again$/,
  });
});

t.test('if the notifying agent dies, the next leader notifies, with the same id', async (t) => {
  const { world, sent } = await cluster(3, 5);
  world.node('node5').powerOff();
  // The leader dies after its notification about node5. The message may not have left the node.
  await world.runUntil(() => sent.length > 0, world.nowMs + 30_000);
  t.equal(sent[0]?.sender, 'node1');
  world.node('node1').killAgent(2_000);
  await world.runFor(8_000);
  t.strictSame(
    sent.map(({ sender, id }) => [sender, id]),
    [
      ['node1', sent[0]?.id],
      ['node2', sent[0]?.id],
    ],
  );
  // The agent that comes back is the leader again, but it knows nothing of node5. So node2 continues.
  await world.runFor(20_000);
  t.equal(world.leader()?.name, 'node1');
  world.node('node5').powerOn();
  await world.runFor(30_000);
  t.ok(sent.slice(2).every(({ sender }) => sender === 'node2'));
  t.match(sent.at(-1), { status: 'solved', title: 'node5 is back', id: sent[0]?.id });
});

t.test('restarts, clean shutdowns and announced work send no notification', async (t) => {
  const { world, sent } = await cluster(6);
  world.node('node2').endAgent(3_000);
  await world.runFor(30_000);
  world.node('node3').shutDown('poweroff');
  await world.runFor(120_000);
  world.node('node3').powerOn();
  await world.runFor(30_000);
  await Promise.all([
    world.request('node1', { type: 'node-maintenance', nodeId: 2, enabled: true }),
    world.runFor(60_000),
  ]);
  world.node('node2').powerOff();
  await world.runFor(120_000);
  t.strictSame(sent, []);
});

t.test('resources that fail together share one notification', async (t) => {
  const { world, sent } = await cluster(6);
  let isBroken = true;
  for (const sid of ['vm:1', 'vm:2', 'vm:3']) {
    world.setBehaviour(sid, {
      fault: ({ operation }) => (operation === 'start' && isBroken ? { kind: 'fail' } : null),
    });
    world.where(sid)[0]?.setRunning(sid, false);
  }
  await world.runFor(60_000);
  t.strictSame(sent.map(inShort), ['problem resource-error: vm:1, vm:2 and vm:3 are in error']);
  await world.runFor(1_200_000);
  t.equal(sent.length, 1, 'their next attempts are no news');
  isBroken = false;
  await world.runFor(300_000);
  t.strictSame(sent.slice(1).map(inShort), ['solved resource-error: vm:1, vm:2 and vm:3 are running again']);
});

t.test('a node without quorum notifies by itself', async (t) => {
  const { world, sent } = await cluster(3);
  world.networkOff('node2');
  await world.runFor(25_000);
  const own = sent.filter(({ sender }) => sender === 'node2');
  t.match(own, [
    {
      status: 'problem',
      event: 'no-quorum',
      title: 'node2 has no quorum',
      text: /this node will self-fence in \d\d s/,
    },
  ]);
  world.networkOn('node2');
  await world.runFor(20_000);
  t.match(sent.filter(({ sender }) => sender === 'node2').slice(1), [{ status: 'solved', id: own[0]?.id }]);
});

t.test('one node notifies that large packets are lost, which sizes pass, and when that is over', async (t) => {
  const { world, sent } = await cluster(3);
  const narrow = (isNarrow: boolean): void => {
    world.network.setNarrow(null, isNarrow);
    world.network.changed();
  };
  narrow(true);
  await world.runFor(150_000);
  t.match(sent, [
    { sender: 'node1', status: 'problem', event: 'mtu-mismatch', text: /packets of 9000 bytes .* 1500 bytes pass/ },
  ]);
  t.equal(sent.length, 1);
  narrow(false);
  await world.runFor(20_000);
  t.match(sent.slice(1), [{ status: 'solved', id: sent[0]?.id }]);
});

t.test('one node notifies that the cluster has been unable to commit for a minute, with the reason', async (t) => {
  const { world, sent } = await cluster(0);
  // Corosync has quorum, and the agents have none.
  for (const name of ['node2', 'node3']) world.node(name).killAgent();
  await world.runFor(50_000);
  t.strictSame(sent, []);
  await world.runFor(30_000);
  t.match(sent, [{ sender: 'node1', status: 'problem', event: 'no-decisions', text: /too few votes/ }]);
  for (const name of ['node2', 'node3']) world.node(name).startAgent();
  await world.runFor(20_000);
  t.match(sent.slice(1), [{ status: 'solved', title: 'The cluster can commit again', id: sent[0]?.id }]);
});

t.test('a node whose watchdog has gone notifies by itself', async (t) => {
  const { world, sent } = await cluster(3);
  const { watchdog } = world.node('node2');
  if (watchdog === null) throw new Error('node2 has no watchdog');
  watchdog.trouble = 'gone';
  await world.runFor(60_000);
  watchdog.trouble = null;
  await world.runFor(60_000);
  t.match(sent, [
    { sender: 'node2', status: 'problem', title: 'node2 is not protected by its watchdog', text: /there is no device/ },
    { sender: 'node2', status: 'solved', title: 'node2 is protected by its watchdog again', id: sent[0]?.id },
  ]);
});

t.test('if no watchdog resets a lost node, the notification says what to do', async (t) => {
  const { world, sent } = await cluster(3);
  const node = world.node('node2');
  if (node.watchdog === null) throw new Error('node2 has no watchdog');
  node.watchdog.trouble = 'gone';
  node.resetWorks = false;
  await world.runFor(30_000);
  world.networkOff('node2');
  await world.runFor(30_000);
  const told = sent.find(({ event }) => event === 'node-lost');
  t.match(told?.text, /cannot fail over until it is back: vm:\d\. .* 'holdfast confirm-off node2 --yes'/);
});

t.test('an isolated node is not confused with one that was shut down', async (t) => {
  const { world, sent } = await cluster(9, 3, true);
  const there = [...world.node(3).running].sort();
  world.partition([[1, 2], [3]]);
  await world.runFor(50_000);
  t.strictSame(sent.map(inShort), [
    'problem node-lost: node3 is lost',
    'info node-fenced: node3 is isolated, and its resources are running again',
  ]);
  t.match(sent[0]?.text, /It is isolated and has released its resources, which now start elsewhere\.$/);
  t.strictSame([...(sent[1]?.resources ?? [])].sort(), there);
  world.heal();
  await world.runFor(60_000);
  t.equal(sent.map(inShort)[2], 'solved node-lost: node3 is back');

  sent.length = 0;
  world.node(2).shutDown('reboot', 20_000);
  await world.runFor(120_000);
  t.strictSame(sent, [], 'a clean shutdown sends no notification');
});

t.test('an isolated node that keeps its resources is not reported as reset', async (t) => {
  const { world, sent } = await cluster(3, 3, true);
  const change = { type: 'options-set', changes: { isolated: 'keep' } } as const;
  await Promise.all([world.request('node1', change), world.runFor(10_000)]);
  world.partition([[1, 2], [3]]);
  await world.runFor(90_000);
  const told = sent.filter(({ event }) => event !== 'no-quorum');
  t.strictSame(told.map(inShort), ['problem node-lost: node3 is lost']);
  t.match(told[0]?.text, /It is isolated and keeps running its resources, which cannot be moved: vm:\d\.$/);
});

t.test('in a total network outage, one node notifies that the resources keep running', async (t) => {
  const { world, sent } = await cluster(3, 3, true);
  world.node(1).powerOff();
  await world.runFor(200_000);
  sent.length = 0;
  const failedMs = world.nowMs;
  world.partition([]);
  await world.runFor(90_000);
  t.strictSame(sent.map(inShort), ['problem no-decisions: The network between the nodes is down']);
  t.equal(sent[0]?.sender, 'node2', 'the first one that lives');
  const beganMs = beginnings.get(sent[0]?.id ?? '') ?? 0;
  t.ok(Math.abs(beganMs - failedMs) < 3_000, `the incident begins ${beganMs - failedMs} ms after the failure`);
  t.match(sent[0]?.text, /^NO NETWORK between the nodes for \d\d s\. The heartbeat disk keeps the resources running/m);
  world.setHeartbeatDisk([1, 2, 3], { hangs: true });
  await world.runFor(20_000);
  t.notOk(
    sent.some(({ status }) => status === 'solved'),
    'a failure of the disk does not end it',
  );
  world.setHeartbeatDisk([1, 2, 3], null);
  world.heal();
  await world.runFor(30_000);
  t.ok(sent.some(({ status, title }) => status === 'solved' && title === 'The cluster can commit again'));
});

t.test('a node notifies when it loses storage or a network, and when they are back', async (t) => {
  const { world, sent } = await cluster(1);
  world.supplies.setUplink(2, 'unplugged');
  await world.runFor(20_000);
  world.supplies.setUplink(2, 'works');
  await world.runFor(60_000);
  t.same(sent, [], 'a cable was changed');
  const fromMs = world.nowMs;
  world.supplies.setStorage(1, '/srv/a', 'hangs');
  await world.runFor(100_000);
  world.node(3).killAgent(1_000);
  await world.runFor(100_000);
  world.supplies.setStorage(1, '/srv/a', 'works');
  await world.runFor(30_000);
  const id = sent[0]?.id ?? '';
  t.equal(sent.length, 2);
  t.match(sent, [
    { event: 'supply-lost', status: 'problem', title: 'node1 cannot use the storage /srv/a', resources: ['vm:1'] },
    { event: 'supply-lost', status: 'solved', id },
  ]);
  t.ok(Math.abs((beginnings.get(id) ?? 0) - fromMs) < 15_000, 'it is an incident, dated by reports every 10 s');
});

t.test('a second copy is an incident, even if it is stopped within a second', async (t) => {
  const { world, sent } = await cluster(1);
  const fromMs = world.nowMs;
  world.node(3).setRunning('vm:1', true);
  await world.runFor(1_500);
  const title = 'vm:1 ran on both node1 and node3; the copy on node3 was stopped: check its data';
  t.match(sent[0], { event: 'resource-duplicate', status: 'problem', node: 'node3', resources: ['vm:1'], title });
  await world.runFor(60_000);
  const id = sent[0]?.id ?? '';
  t.equal(sent.length, 2);
  t.match(sent[1], { status: 'solved', id });
  t.ok(Math.abs((beginnings.get(id) ?? 0) - fromMs) < 500, 'it is an incident');
});

t.test('second copies that are found together share one alert, which lasts until the last is stopped', async (t) => {
  const { world, sent } = await cluster(6);
  const sids = [...world.node(1).running];
  const [stuck = ''] = sids;
  world.setBehaviour(stuck, { fault: ({ operation }) => (operation === 'stop' ? { kind: 'fail' } : null) });
  for (const sid of sids) world.node(3).setRunning(sid, true);
  await world.runFor(60_000);
  t.equal(sent.length, 1);
  t.ok(sids.length > 1);
  t.same([...(sent[0]?.resources ?? [])].sort(), [...sids].sort());
  world.setBehaviour(stuck, null);
  await world.runFor(15_000);
  t.same(
    sent.map(({ status }) => status),
    ['problem', 'solved'],
  );
});

t.test('a resource whose state stays unknown is an incident', async (t) => {
  const { world, sent } = await cluster(1);
  world.setBehaviour('vm:1', { fault: () => ({ kind: 'unbegun' }) });
  await world.runFor(50_000);
  t.same(sent, [], 'a restart of libvirtd is no news');
  await world.runFor(30_000);
  t.match(sent, [{ event: 'resource-unknown', status: 'problem', node: 'node1', resources: ['vm:1'] }]);
  t.ok(beginnings.has(sent[0]?.id ?? ''));
  world.setBehaviour('vm:1', null);
  await world.runFor(10_000);
  t.match(sent[1], { status: 'solved', id: sent[0]?.id });
});

t.test('a VM that is adopted on another node is not a second copy', async (t) => {
  const { world, sent } = await cluster(1);
  world.node(1).setRunning('vm:1', false);
  world.node(3).setRunning('vm:1', true);
  await world.runFor(60_000);
  t.equal(world.state.services['vm:1']?.nodeId, 3);
  t.same(sent, []);
});

t.test('a VM that may run on an unreachable node is an incident', async (t) => {
  const { world, sent } = await cluster(1);
  world.node(3).killAgent();
  await world.runFor(30_000);
  sent.length = 0;
  world.node(1).setRunning('vm:1', false);
  const service = world.state.services['vm:1'];
  if (service === undefined) throw new Error('vm:1 was not added');
  world.leader()?.agent?.decide([transition(service, 'request_stop', '', { nodeId: 1, hasVanished: true })]);
  await world.runFor(90_000);
  t.match(sent, [{ event: 'resource-unknown', resources: ['vm:1'], text: /migrated to node3/ }]);
  t.equal(sent.length, 1);
});

t.test('a bug is notified once, with what has failed, and again when it has stopped', async (t) => {
  const { world, sent } = await cluster(3);
  world.node(1).bugs.plant({ part: 'manager', subject: 'vm:2' });
  await world.runFor(200_000);
  world.node(1).bugs.clear();
  await world.runFor(200_000);
  t.strictSame(
    sent.map(({ event, status }) => `${event} ${status}`),
    ['internal-error problem', 'internal-error solved'],
  );
  t.match(sent[0]?.text, 'node1 has hit a bug in the manager (vm:2: planted)');
});

t.test('a lasting bug does not hide a later one in another part', async (t) => {
  const { world, sent } = await cluster(3);
  for (const part of ['manager', 'fence-devices'] as const) {
    world.node(1).bugs.plant({ part });
    await world.runFor(60_000);
  }
  t.match(sent, [{ text: 'a bug in the manager' }, { text: 'a bug in the use of fence devices' }]);
});

t.test('a foreign store is notified by one node of each side', async (t) => {
  const { world, sent } = await cluster(1);
  const foreign = { index: 9, hasId: true, wasForced: false };
  new FaultInjection(world, () => undefined).inject({ kind: 'swap-store', node: 3, foreign });
  await world.runFor(40_000);
  t.strictSame(sent.flatMap(({ event, sender }) => (event === 'log-conflict' ? sender : [])).sort(), [
    'node1',
    'node3',
  ]);
});
