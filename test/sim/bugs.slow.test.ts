/** An exception stops at most the work that it concerns. Running resources keep their leases. */

import t from 'tap';
import type { BatchPart, Command } from '../../src/core/state/cluster-state.js';
import { forceQuorumCommand } from '../../src/sim/operator.js';
import type { PlantedBug } from '../../src/sim/world/bugs.js';
import type { World } from '../../src/sim/world/world.js';
import { add } from '../fixtures/core/add-resource.js';
import { clusterAtHome } from '../fixtures/corosync/cluster-at-home.js';
import { newWorld } from '../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../fixtures/sim/simulated-status.js';

const comment: BatchPart = { type: 'resource-set', sid: 'vm:1', changes: { comment: 'changed' }, unset: [] };
const atHome = ['vm:1', 'vm:2', 'vm:3'];
const running = ({ nodes }: World): string[] => nodes.map((node) => [...node.running].sort().join());
const aboutAgents = (world: World) => statusOf(world.node(3)).warnings.filter(({ about }) => about === 'agent');

async function withBug(bug: PlantedBug, nodeIds = [1, 2, 3]): Promise<World> {
  const world = await clusterAtHome(1, 3, { hasPulseDisk: false });
  for (const nodeId of nodeIds) world.node(nodeId).bugs.plant(bug);
  return world;
}

/** Resolves with `done`, or the code of the refusal. */
async function request(world: World, command: Command): Promise<string> {
  const answer = world.request(2, command).then(
    () => 'done',
    ({ code }: { code: string }) => code,
  );
  await world.runFor(25_000);
  return answer;
}

for (const part of ['manager', 'command', 'entry', 'driver', 'lrm', 'fence-devices', 'reporting'] as const)
  t.test(`a lasting bug on all nodes resets none, also across restarts of their agents: ${part}`, async (t) => {
    const world = await withBug({ part });
    await request(world, comment);
    await world.runUntil(() => world.node(3).agent !== null && aboutAgents(world).length > 0, world.nowMs + 10_000);
    t.match(aboutAgents(world), [{ level: 'problem', text: /has hit a bug in .*planted/ }]);
    for (const node of world.nodes) node.endAgent(500);
    await world.runFor(90_000);
    t.strictSame([running(world), world.resets], [atHome, []]);
    for (const { bugs } of world.nodes) bugs.clear();
    await world.runFor(130_000);
    t.equal(await request(world, add('vm:4')), 'done');
    t.strictSame([world.where('vm:4').length, aboutAgents(world), world.violations], [1, [], []]);
  });

t.test('a bug in the decision about one resource does not keep the others from failing over', async (t) => {
  const world = await withBug({ part: 'manager', subject: 'vm:1' });
  world.node(3).powerOff();
  await world.runFor(75_000);
  t.equal(world.where('vm:3').length, 1);
});

for (const bug of [
  { part: 'manager', subject: '' },
  { part: 'manager', subject: 'vm:1' },
] as const)
  t.test(`the operator can make changes and disarm despite ${JSON.stringify(bug)}`, async (t) => {
    const world = await withBug(bug);
    t.equal(await request(world, comment), 'done');
    await request(world, { type: 'disarm', mode: 'freeze' });
    t.strictSame(world.nodes.filter(({ isWatchdogArmed }) => isWatchdogArmed).length, 0);
    t.strictSame([running(world), world.violations], [atHome, []]);
  });

t.test('the leader refuses a command that throws, and accepts others', async (t) => {
  const world = await withBug({ part: 'command', subject: 'resource-set' });
  t.equal(await request(world, comment), 'HF_INTERNAL');
  t.equal(await request(world, add('vm:4')), 'done');
  t.equal(world.state.services['vm:1']?.comment, '');
});

for (const nodeId of [1, 3])
  t.test(`node${nodeId} takes the state of a peer if it alone cannot apply an entry`, async (t) => {
    const world = await withBug({ part: 'entry' }, [nodeId]);
    t.equal(await request(world, comment), 'done');
    t.strictSame(world.node(nodeId).agent?.node.log.committed, world.state);
  });

t.test('force-quorum drops an entry that halts every log, and the resources keep running', async (t) => {
  const world = await clusterAtHome(1, 3, { hasPulseDisk: false });
  for (const { bugs } of world.nodes)
    bugs.plant({ part: 'entry', subject: String(world.invariants.committedIndex + 1) });
  t.equal(await request(world, comment), 'HF_OUTCOME_UNKNOWN');
  t.equal(world.node(1).agent?.node.log.committed.services['vm:1']?.comment, '', 'nothing is left half applied');
  world.node(3).setRunning('vm:3', false);
  await world.runFor(30_000);
  t.strictSame(running(world), ['vm:1', 'vm:2', ''], 'a halted node starts nothing');
  t.equal(await request(world, forceQuorumCommand(world, world.node(2)) ?? comment), 'done');
  t.strictSame([running(world), world.state.services['vm:1']?.comment], [atHome, '']);
  t.strictSame([world.resets, world.violations], [[], []]);
});

t.test('a driver that throws in a stop is no reason to reset its node', async (t) => {
  const world = await withBug({ part: 'driver', subject: 'vm:3' }, [3]);
  await request(world, { type: 'resource-stop', sid: 'vm:3', timeoutS: null });
  await world.runFor(300_000);
  t.match(world.state.services['vm:3'], { state: 'request_stop', stopFailed: false });
});

t.test('agents that cannot continue hand over their watchdogs, so their successors may be slow', async (t) => {
  const world = await clusterAtHome(1, 3, { hasPulseDisk: false, restartAgentMs: [12_000, 12_000] });
  const failed = world.nodes.map(({ agent }) => agent);
  for (const { bugs } of world.nodes) bugs.plant({ part: 'agent', times: 1 });
  await world.runFor(90_000);
  t.ok(world.nodes.every(({ agent }) => agent !== null && !failed.includes(agent)));
  t.strictSame([running(world), world.resets, world.violations], [atHome, [], []]);
});

t.test('the status answers although the placement code throws', async (t) => {
  const world = await clusterAtHome(1, 3, { hasPulseDisk: false });
  Object.defineProperty(world.node(3).agent?.node.cluster?.manager, 'index', { value: null });
  t.equal(statusOf(world.node(3)).services.length, 3);
  t.match(aboutAgents(world), [{ text: 'this status is incomplete because of a bug' }]);
});

for (const bug of [{ part: 'lrm' }, { part: 'driver', subject: 'vm:3' }] as const)
  t.test(`disarming does not wait for a stop that a bug prevents: ${bug.part}`, async (t) => {
    const world = await withBug(bug, [3]);
    await request(world, { type: 'resource-stop', sid: 'vm:3', timeoutS: null });
    await request(world, { type: 'disarm', mode: 'freeze' });
    t.strictSame([world.state.disarm?.phase, world.resets, world.violations], ['disarmed', [], []]);
  });

t.test('disarming does not wait for a command of the manager that throws', async (t) => {
  const world = await withBug({ part: 'command', subject: 'node-up' });
  world.node(3).shutDown('reboot');
  await world.runFor(100_000);
  await request(world, { type: 'disarm', mode: 'freeze' });
  t.strictSame([world.state.disarm?.phase, world.resets], ['disarmed', []]);
});

for (const fault of ['entry', 'lrm', 'full disk'] as const)
  t.test(`a shutdown waits while another node needs this one for its lease: ${fault}`, async (t) => {
    const world = await clusterAtHome(1, 3, { hasPulseDisk: false });
    world.node(3).powerOff();
    await world.runFor(100_000);
    if (fault === 'full disk') world.node(2).disk.full = true;
    if (fault === 'entry') for (const { bugs } of world.nodes) bugs.plant({ part: fault });
    await request(world, comment);
    const { agent, bugs } = world.node(2);
    world.node(2).shutDown('poweroff');
    await world.runFor(20_000);
    if (fault === 'lrm') bugs.plant({ part: fault, times: 1 });
    await world.runFor(120_000);
    t.strictSame([world.node(2).agent === agent, world.resets], [true, []]);
    world.node(1).shutDown('poweroff');
    await world.runFor(120_000);
    t.strictSame([world.node(1).up, world.node(2).agent === agent], [false, false], 'they do not wait for each other');
  });

t.test('an acknowledged change that force-quorum drops is reported as lost', async (t) => {
  const world = await clusterAtHome(1, 3, { hasPulseDisk: false });
  const subject = String(world.invariants.committedIndex + 1);
  const group = {
    name: 'g',
    nodes: [{ name: 'node1', priority: 0 }],
    restricted: false,
    nofailback: false,
    comment: '',
  };
  const parts = [comment, { type: 'group-set', group, mode: 'add' }] as const;
  t.equal(await request(world, { type: 'batch', parts }), 'done');
  for (const node of world.nodes) {
    node.bugs.plant({ part: 'entry', subject });
    node.endAgent(500);
  }
  await world.runFor(40_000);
  await request(world, { type: 'quorum-forced', offIds: [] });
  t.strictSame(world.node(1).disk.notes[0]?.loss?.changes, [
    'resource-set vm:1: could not be applied',
    'group-set g: could not be applied',
  ]);
});

t.test('a forced quorum drops no entry that a member has applied', async (t) => {
  const world = newWorld({ seed: 1, nodes: 3, options: { hasPulseDisk: false } });
  await world.run(15_000);
  const { agent } = world.node(1);
  if (agent === null) throw new Error('no agent runs on node1');
  const dispatch = agent.dispatch.bind(agent);
  // Otherwise it would fetch the state of another node.
  agent.dispatch = (event) => {
    if (event.type !== 'message' || event.message.type !== 'state-transfer') dispatch(event);
  };
  world.node(1).bugs.plant({ part: 'entry' });
  await Promise.all([world.request(2, { type: 'options-set', changes: { maxWorkers: 2 } }), world.runFor(10_000)]);
  for (const nodeId of [2, 3]) world.node(nodeId).bugs.plant({ part: 'entry' });
  world.request(2, { type: 'options-set', changes: { maxWorkers: 3 } }).catch(() => undefined);
  await world.runFor(30_000);
  world.request(1, { type: 'quorum-forced', offIds: [] }).catch(() => undefined);
  await world.runFor(5_000);
  const { log, cluster } = world.node(1).agent?.node ?? {};
  t.equal(log?.committed.forcedIndex, undefined);
  t.match(cluster?.replica.waitingFor, /the log of node1 is halted before changes that node[23] has applied/);
});

t.test('a host that has replaced another keeps its lease when the log halts before that', async (t) => {
  const world = await clusterAtHome(1, 3, { hasPulseDisk: false });
  const subject = String(world.invariants.committedIndex + 1);
  world.node(3).powerOff();
  await world.runFor(80_000);
  world.replace(3);
  world.node(3).powerOn();
  await world.runFor(30_000);
  await request(world, add('vm:4'));
  t.ok(world.node(3).isWatchdogArmed);
  for (const node of world.nodes) {
    node.bugs.plant({ part: 'entry', subject });
    node.endAgent(500);
  }
  await world.runFor(90_000);
  t.strictSame(world.resets, []);
});

/** Restarts the agents with a bug in the last entry of this type, and forces quorum. */
async function drop(world: World, type: Command['type']): Promise<void> {
  const subject = String(world.trueLog.findLast(({ command }) => command.type === type)?.index);
  for (const node of world.nodes) {
    node.bugs.plant({ part: 'entry', subject });
    node.endAgent(500);
  }
  await world.runFor(45_000);
  await request(world, { type: 'quorum-forced', offIds: [] });
}

t.test('a dropped entry does not take later registrations with it, so a failover waits long enough', async (t) => {
  const world = await clusterAtHome(1, 3, { hasPulseDisk: false });
  world.node(3).powerOff();
  await world.runFor(80_000);
  world.replace(3);
  world.node(3).powerOn();
  await world.runFor(30_000);
  await request(world, add('vm:4'));
  await drop(world, 'node-fenced');
  t.equal(world.state.nodes[3]?.bootId, world.node(3).bootId);
  await world.runFor(80_000);
  t.strictSame([world.resets, world.violations], [[], []]);
});

t.test('a cluster keeps its id when that entry is dropped, and the warning ends with the halt', async (t) => {
  const world = await clusterAtHome(1, 3, { hasPulseDisk: false });
  const { clusterId } = world.state;
  await drop(world, 'cluster-version');
  t.match(world.state, { clusterId: String(clusterId), forcedIndex: Number });
  t.strictSame(aboutAgents(world), []);
});

t.test('changes that depend on a dropped one are reported as lost too', async (t) => {
  const world = await clusterAtHome(1, 3, { hasPulseDisk: false });
  await request(world, add('vm:4'));
  await request(world, { ...comment, sid: 'vm:4' });
  await drop(world, 'resource-add');
  t.match(world.node(1).disk.notes[0]?.loss?.changes, [/^resource-add vm:4/, /^resource-set vm:4/]);
});

t.test('a slow disk does not keep a halted log from being repaired', async (t) => {
  const world = await clusterAtHome(1, 3, { hasPulseDisk: false });
  for (const { bugs } of world.nodes)
    bugs.plant({ part: 'entry', subject: String(world.invariants.committedIndex + 1) });
  await request(world, comment);
  world.node(3).disk.delayMs = 7_000;
  t.equal(await request(world, { type: 'quorum-forced', offIds: [] }), 'done');
});

t.test('a bug in a migration that has waited for a backup leaves the VM running', async (t) => {
  const world = await clusterAtHome(1, 3, { hasPulseDisk: false });
  const endBackup = world.resources.block('vm:1', 1, false, true);
  await request(world, { type: 'resource-move', sid: 'vm:1', kind: 'migrate', nodeId: 2 });
  world.node(1).bugs.plant({ part: 'driver', subject: 'vm:1' });
  endBackup();
  await world.runFor(10_000);
  t.strictSame([running(world), world.resets], [atHome, []]);
});
