import t from 'tap';
import { needsProtection } from '../../../src/core/lrm/report.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import { forceQuorumCommand } from '../../../src/sim/operator.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { application, shutdown, within } from '../../fixtures/sim/cluster-shutdown.js';
import { clusterWith, detailOf, hostsOf, request } from '../../fixtures/sim/workloads.js';

const stack = [{ ...add('ocf:fs', { stack: 'db' }), nodeId: 2 }, add('ocf:pg', { stack: 'db', requires: ['ocf:fs'] })];

const remove = (sid: string): Command & { type: 'resource-remove' } => ({ type: 'resource-remove', sid, purge: true });
const ignore = (sid: string): Command => ({ type: 'resource-set', sid, changes: { requested: 'ignored' }, unset: [] });

/** No operation on these resources can begin on that node, as if its libvirt did not answer. */
function silence(world: World, silentId: number, ...sids: string[]): void {
  for (const sid of sids)
    world.setBehaviour(sid, { fault: ({ nodeId }) => (nodeId === silentId ? { kind: 'unbegun' } : null) });
}

t.test('a renamed resource starts only when the old one is gone', async (t) => {
  const { world, events } = await clusterWith([{ ...add('ocf:old'), nodeId: 2 }]);
  world.setBehaviour('ocf:old', { stopMs: [30_000, 30_000] });
  await request(world, { type: 'batch', parts: [remove('ocf:old'), add('ocf:new')] });
  await world.runFor(20_000);
  t.equal(hostsOf(world, 'ocf:old', 'ocf:new'), '2 -');
  t.match(detailOf(world, 'ocf:new'), /may replace ocf:old/);
  await world.runFor(20_000);
  t.same(events.slice(1), ['-ocf:old@2', '+ocf:new@1']);
});

t.test('a second removal starts the renamed resource only when the next stop has a result', async (t) => {
  for (const stopsAtLast of [true, false]) {
    const { world } = await clusterWith([{ ...add('ocf:old'), nodeId: 2 }]);
    const fault = ({ operation }: { operation: string }) => (operation === 'stop' ? ({ kind: 'fail' } as const) : null);
    world.setBehaviour('ocf:old', { fault });
    await request(world, { type: 'batch', parts: [remove('ocf:old'), add('ocf:new')] });
    await world.runFor(60_000);
    world.setBehaviour('ocf:old', { stopMs: [20_000, 20_000], fault: stopsAtLast ? () => null : fault });
    await request(world, remove('ocf:old'));
    await world.runFor(10_000);
    t.equal(hostsOf(world, 'ocf:old', 'ocf:new'), '2 -');
    t.ok(await within(world, 120, () => hostsOf(world, 'ocf:new') !== '-'));
    t.equal(hostsOf(world, 'ocf:old'), stopsAtLast ? '-' : '2');
  }
});

t.test('a renamed resource does not adopt the old one, which its probe finds running', async (t) => {
  const { world } = await clusterWith([{ ...add('ocf:old'), nodeId: 2 }]);
  world.setBehaviour('ocf:old', { stopMs: [30_000, 30_000] });
  world.node(2).setRunning('ocf:new', true);
  await request(world, { type: 'batch', parts: [remove('ocf:old'), add('ocf:new')] });
  await world.runFor(20_000);
  t.match(detailOf(world, 'ocf:new'), /may replace ocf:old/);
  t.ok(await within(world, 20, () => hostsOf(world, 'ocf:old') === '-'));
  world.node(2).setRunning('ocf:new', false);
  t.ok(await within(world, 10, () => hostsOf(world, 'ocf:new') === '1'));
});

t.test('a removed requirement stops after its dependant, which then runs without it', async (t) => {
  const { world, events } = await clusterWith([
    { ...add('ocf:fs'), nodeId: 2 },
    { ...add('ocf:pg', { requires: ['ocf:fs'] }), nodeId: 2 },
  ]);
  world.setBehaviour('ocf:pg', { stopMs: [30_000, 30_000] });
  const detach = { type: 'resource-set', sid: 'ocf:pg', changes: { requires: [] }, unset: [] } as const;
  await request(world, { type: 'batch', parts: [detach, remove('ocf:fs')] });
  await world.runFor(60_000);
  t.same(events.slice(2), ['-ocf:pg@2 beside ocf:fs', '-ocf:fs@2', '+ocf:pg@2']);
  t.same(world.state.services['ocf:pg']?.requires, []);
});

t.test('an ignored requirement leaves its dependant running, but that is not started again', async (t) => {
  const { world } = await clusterWith(stack);
  await request(world, ignore('ocf:fs'));
  await world.runFor(90_000);
  t.equal(hostsOf(world, 'ocf:fs', 'ocf:pg'), '2 2');
  world.node(2).setRunning('ocf:pg', false);
  await world.runFor(90_000);
  t.equal(hostsOf(world, 'ocf:fs', 'ocf:pg'), '2 -');
});

for (const shutdownPolicy of ['conditional', 'migrate'] as const) {
  t.test(`a node shuts down although a dependant on it has an ignored requirement: ${shutdownPolicy}`, async (t) => {
    const { world } = await clusterWith(stack);
    await request(world, ignore('ocf:fs'), { type: 'options-set', changes: { shutdownPolicy } });
    world.node(2).shutDown('poweroff');
    t.ok(await within(world, 60, () => !world.node(2).up));
    t.same(world.resets, []);
  });
}

t.test('a failover waits for a probe that hangs, but only for ten seconds', async (t) => {
  const { world } = await clusterWith([{ ...add('vm:db', { timeoutMonitorS: 120 }), nodeId: 2 }]);
  world.setBehaviour('vm:db', { fault: ({ nodeId }) => (nodeId === 3 ? { kind: 'hang' } : null) });
  world.node(2).powerOff();
  t.ok(await within(world, 70, () => world.state.services['vm:db']?.state === 'recovery'));
  await world.runFor(8_000);
  t.equal(hostsOf(world, 'vm:db'), '-');
  t.ok(await within(world, 12, () => hostsOf(world, 'vm:db') === '1'));
});

t.test('a node whose driver does not answer delays a failover and its dependants by seconds', async (t) => {
  const { world } = await clusterWith([
    { ...add('vm:db'), nodeId: 2 },
    { ...add('vm:app', { requires: ['vm:db'] }), nodeId: 1 },
  ]);
  silence(world, 3, 'vm:db', 'vm:app');
  await request(world, { type: 'node-maintenance', nodeId: 3, enabled: true });
  world.node(2).powerOff();
  await world.runFor(95_000);
  t.equal(hostsOf(world, 'vm:db', 'vm:app'), '1 1');
  const lrm = world.node(3).agent?.node.cluster?.lrm;
  t.same(lrm && [lrm.unknown.size, needsProtection(lrm)], [0, false], 'that node still knows that it runs nothing');
});

t.test('a failover adopts a copy that was started manually a moment before', async (t) => {
  const { world, events } = await clusterWith([{ ...add('ocf:db'), nodeId: 2 }]);
  world.node(2).powerOff();
  await world.runFor(58_000);
  world.node(3).setRunning('ocf:db', true);
  await world.runFor(30_000);
  t.same(events, ['+ocf:db@2', '+ocf:db@3']);
  t.match(world.state.services['ocf:db'], { state: 'started', nodeId: 3 });
});

t.test('a failover adopts a known copy, although its node can no longer probe it', async (t) => {
  const { world } = await clusterWith([{ ...add('vm:db'), nodeId: 2 }]);
  world.node(2).powerOff();
  await world.runFor(10_000);
  world.node(3).setRunning('vm:db', true);
  await world.runFor(10_000);
  silence(world, 3, 'vm:db');
  await world.runFor(90_000);
  t.equal(hostsOf(world, 'vm:db'), '3');
  t.match(world.state.services['vm:db'], { state: 'started', nodeId: 3 });
});

t.test('a dependant does not start while the stop of its requirement is still in progress', async (t) => {
  const { world } = await clusterWith(stack, { hasPulseDisk: true });
  world.setBehaviour('ocf:fs', { stopMs: [8_000, 8_000] });
  world.networkOff(2);
  t.ok(await within(world, 60, () => hostsOf(world, 'ocf:pg') === '-'));
  await world.runFor(1_000);
  world.networkOn(2);
  t.notOk(await within(world, 90, () => /^- \d/.test(hostsOf(world, 'ocf:fs', 'ocf:pg'))));
  t.match(hostsOf(world, 'ocf:fs', 'ocf:pg'), /^(\d) \1$/);
});

t.test('after a shutdown, a forced quorum does not wait for the nodes that are confirmed to be off', async (t) => {
  const { world } = await application(1, { nodes: [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}` })) });
  await request(world, shutdown({ autoStart: true }));
  await world.runFor(60_000);
  for (const node of world.nodes) node.powerOff();
  world.node(1).powerOn();
  await world.runFor(60_000);
  const command = forceQuorumCommand(world, world.node(1));
  if (command !== null) void world.request('node1', command);
  t.ok(await within(world, 90, () => hostsOf(world, 'vm:db') === '1'));
});
