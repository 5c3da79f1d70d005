/**
 * Resources that run where no watchdog is armed for them: ignored ones, and ones that were started manually. When their
 * node is unreachable, waiting does not prove that they have stopped, so they must not be started on another node.
 */

import t, { type Test } from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { SimNode } from '../../../src/sim/world/node.js';
import type { ResourceBehaviour } from '../../../src/sim/world/resources.js';
import { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterWithService, idsOf, newWorld } from '../../fixtures/sim/simulated-cluster.js';

async function ask(world: World, by: SimNode, command: Command): Promise<void> {
  await Promise.all([world.request(by.name, command), world.runFor(6_000)]);
}

const set = (requested: 'started' | 'stopped' | 'ignored'): Command => ({
  type: 'resource-set',
  sid: 'vm:1',
  changes: { requested },
  unset: [],
});
const remove: Command = { type: 'resource-remove', sid: 'vm:1', purge: true };

/** The others have a view of their own afterwards. */
async function isolate(world: World, node: SimNode): Promise<void> {
  const others = idsOf(world.nodes).filter((nodeId) => nodeId !== node.nodeId);
  world.partition([[node.nodeId], others]);
  await world.runFor(5_000);
}

async function untilDisarmed(world: World, node: SimNode): Promise<void> {
  const isDisarmed = await world.runUntil(() => !node.isWatchdogArmed, world.nowMs + 30_000);
  if (!isDisarmed) throw new Error(`the watchdog of ${node.name} stays armed`);
}

function placesOf(world: World): string[] {
  return world.where('vm:1').map(({ name }) => name);
}

/** vm:1 is ignored and runs on `host`, which has therefore disarmed its watchdog. */
async function ignoredService(seed: number) {
  const { world, host, others } = await clusterWithService({ seed, nodes: 3 }, 3);
  const [other] = others;
  if (other === undefined) throw new Error('there is one node only');
  await ask(world, other, set('ignored'));
  await untilDisarmed(world, host);
  return { world, host, other };
}

/** vm:2 is placed on `host`, which is isolated before it has armed its watchdog, and then declared fenced. */
async function hostDeclaredFenced(t: Test, seed: number) {
  const { world, host, other } = await ignoredService(seed);
  // The placement is in the log but not committed yet, so the host cannot have heard of the commit.
  const isPlaced = (): boolean =>
    other.agent?.node.log.record.entries.some(
      ({ command }) => command.type === 'service-state' && command.sid === 'vm:2' && command.state === 'started',
    ) === true;
  const added = world.request(other.name, { ...add('vm:2'), nodeId: host.nodeId });
  t.ok(await world.runUntil(isPlaced, world.nowMs + 6_000));
  await isolate(world, host);
  t.equal(world.state.services['vm:2']?.nodeId, host.nodeId);
  await added;
  await world.runFor(40_000);
  t.match(world.declarations, [{ nodeId: host.nodeId }]);
  t.ok(host.running.has('vm:1'), 'the node is up, and runs the ignored resource');
  t.equal(world.where('vm:2').length, 1, 'the resource that was placed there runs on another node');
  await ask(world, other, set('started'));
  t.match(world.state.services['vm:1'], { state: 'request_start' }, 'the ignored resource waits');
  return { world, host, other };
}

t.test('a node that was declared fenced by waiting may still run an ignored resource', async (t) => {
  const { world, host } = await hostDeclaredFenced(t, 1);
  host.powerOff();
  host.powerOn();
  world.heal();
  await world.runFor(20_000);
  t.match(world.state.services['vm:1'], { state: 'started', running: true }, 'until the node is back in another boot');
  t.same(world.violations, []);
});

t.test('confirm-off proves that the ignored resource has stopped', async (t) => {
  const { world, host, other } = await hostDeclaredFenced(t, 2);
  host.powerOff();
  const bootId = world.state.nodes[host.nodeId]?.bootId ?? '';
  await ask(world, other, { type: 'node-fenced', nodeId: host.nodeId, bootId, proof: 'operator' });
  t.match(world.state.services['vm:1'], { state: 'started', running: true });
  t.same(world.violations, []);
});

t.test("a node's report that it runs nothing does not cover ignored resources", async (t) => {
  const { world, host, other } = await ignoredService(3);
  await Promise.all([host.agent?.prepareShutdown('poweroff'), world.runFor(30_000)]);
  t.ok(world.state.nodes[host.nodeId]?.releasedBootId);
  await isolate(world, host);
  await ask(world, other, set('started'));
  await world.runFor(40_000);
  t.same(placesOf(world), [host.name]);
  host.powerOff();
  host.powerOn();
  world.heal();
  await world.runFor(20_000);
  t.match(world.state.services['vm:1'], { state: 'started', running: true });
  t.same(world.violations, []);
});

t.test('a move request does not make Holdfast forget where a resource may be running', async (t) => {
  const { world, host, other } = await ignoredService(4);
  await isolate(world, host);
  await ask(world, other, set('stopped'));
  await ask(world, other, { type: 'resource-move', sid: 'vm:1', kind: 'relocate', nodeId: other.nodeId });
  await ask(world, other, set('started'));
  await world.runFor(40_000);
  t.same(placesOf(world), [host.name]);
  t.same(world.violations, []);
});

t.test('a resource that may be running on an unreachable node is not forgotten when it is removed', async (t) => {
  const { world, host, other } = await ignoredService(5);
  await isolate(world, host);
  await ask(world, other, remove);
  t.match(world.state.services['vm:1'], { removing: true });
  await t.rejects(ask(world, other, add('vm:1')), 'so it cannot be added again, and started twice');
  host.powerOff();
  host.powerOn();
  world.heal();
  await world.runFor(20_000);
  t.notOk(world.state.services['vm:1'], 'it is forgotten when its node is back in another boot');
  t.same(world.violations, []);
});

/** vm:1 was removed, and then started manually on `host`, whose watchdog does not work. */
async function strayWithoutWatchdog(seed: number) {
  const { world, host, others } = await clusterWithService({ seed, nodes: 3 }, 3);
  const [other] = others;
  if (other === undefined || host.watchdog === null) throw new Error('there is one node only');
  await ask(world, other, remove);
  await untilDisarmed(world, host);
  host.watchdog.trouble = 'open';
  host.setRunning('vm:1', true);
  return { world, host, other };
}

for (const requested of ['started', 'stopped'] as const) {
  t.test(`a stray that was seen on a node without protection is not started elsewhere: ${requested}`, async (t) => {
    const { world, host, other } = await strayWithoutWatchdog(6);
    await ask(world, other, add('vm:1', { requested }));
    await isolate(world, host);
    await world.runFor(40_000);
    await ask(world, other, set('started'));
    await world.runFor(10_000);
    t.same(placesOf(world), [host.name]);
    t.same(world.violations, []);
  });
}

t.test('a resource that was ignored while it was being started is probed again', async (t) => {
  const world = newWorld({ seed: 7, nodes: 3, options: { resources: () => ({ startMs: [30_000, 30_000] }) } });
  await world.run(5_000);
  await ask(world, world.node(1), { type: 'options-set', changes: { scheduler: 'static', rebalanceOnStart: true } });
  await ask(world, world.node(1), add('vm:1'));
  const host = world.node(world.state.services['vm:1']?.nodeId ?? 0);
  t.ok(host.isBusyWith('vm:1'));
  await ask(world, world.node(1), set('ignored'));
  t.match(world.state.services['vm:1'], { state: 'ignored' });
  await ask(world, world.node(1), { type: 'node-maintenance', nodeId: host.nodeId, enabled: true });
  await ask(world, world.node(1), set('started'));
  await world.runFor(120_000);
  t.match(world.state.services['vm:1'], { state: 'started', running: true });
  t.same(world.violations, []);
});

/** vm:1 is being started on node1, and the start will fail. It was started manually on node2, which is unreachable. */
async function startedBesideStray(maxRelocate: number) {
  const world = newWorld({ seed: 8, nodes: 3 });
  await world.run(5_000);
  await isolate(world, world.node(2));
  world.node(2).setRunning('vm:1', true);
  const longMs = [20_000, 20_000] as const;
  const fault: ResourceBehaviour['fault'] = ({ operation }) => (operation === 'start' ? { kind: 'fail' } : null);
  world.setBehaviour('vm:1', { startMs: longMs, stopMs: longMs, fault });
  await ask(world, world.node(1), { ...add('vm:1', { maxRestart: 0, maxRelocate }), nodeId: 1 });
  if (!world.node(1).isBusyWith('vm:1')) throw new Error('it is not being started');
  return world;
}

t.test('when a start fails, the resource is adopted where it was found meanwhile', async (t) => {
  const world = await startedBesideStray(0);
  world.heal();
  await world.runFor(60_000);
  t.match(world.state.services['vm:1'], { state: 'started', nodeId: 2, running: true });
  t.same(placesOf(world), ['node2']);
  t.same(world.violations, []);
});

t.test('a resource that is about to be started on the next node is adopted where it was found meanwhile', async (t) => {
  const world = await startedBesideStray(1);
  t.ok(await world.runUntil(() => world.state.services['vm:1']?.state === 'relocate', world.nowMs + 30_000));
  t.match(world.state.services['vm:1'], { targetId: 3 });
  world.heal();
  await world.runFor(60_000);
  t.match(world.state.services['vm:1'], { state: 'started', nodeId: 2, running: true });
  t.same(world.violations, []);
});

t.test('a lost resource is not started on a new node while a manually started copy runs on another', async (t) => {
  const nodes = [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}` }));
  const twice: string[] = [];
  const world = new World({
    seed: 4,
    nodes,
    fenceBoundMs: 18_000,
    observer: { violation: ({ rule }) => twice.push(rule) },
  });
  await world.run(5_000);
  // No node can report it, because its agent does not run when the resource is added.
  world.node(2).killAgent();
  world.node(2).setRunning('vm:1', true);
  await world.run(15_000);
  const added = world.request('node1', { ...add('vm:1'), nodeId: 1 });
  await world.run(25_000);
  await added;
  t.same(twice.splice(0), ['runs-twice'], 'the user has caused this');
  world.node(2).startAgent();
  await world.run(35_000);
  world.node(1).powerOff();
  await world.run(90_000);
  t.same(
    world.where('vm:1').map(({ name }) => name),
    ['node2'],
    'it is known to run there',
  );
  t.same(twice, []);
  const service = world.state.services['vm:1'];
  t.match(service, { state: 'started', nodeId: 2, running: true });
});

t.test('a resource that another manager has left on a node waits if that node is lost before it probes', async (t) => {
  const world = newWorld({ seed: 9, nodes: 3 });
  await world.run(5_000);
  const host = world.node(3);
  await isolate(world, host);
  await ask(world, world.node(1), { ...add('vm:1'), nodeId: host.nodeId, mayBeRunning: true });
  await world.runFor(60_000);
  t.same(placesOf(world), []);
  host.powerOff();
  host.powerOn();
  world.heal();
  await world.runFor(20_000);
  t.match(world.state.services['vm:1'], { state: 'started', running: true }, 'until the node is back in another boot');
  t.same(world.violations, []);
});

t.test('a stopped resource that its node has probed does not wait for that node later', async (t) => {
  const world = newWorld({ seed: 9, nodes: 3 });
  await world.run(5_000);
  await ask(world, world.node(1), { ...add('vm:1'), requested: 'stopped', nodeId: 3, mayBeRunning: true });
  await isolate(world, world.node(3));
  await ask(world, world.node(1), set('started'));
  t.match(world.state.services['vm:1'], { state: 'started', running: true });
  t.same(world.violations, []);
});
