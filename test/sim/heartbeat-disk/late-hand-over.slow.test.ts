/** An isolated node keeps its lease while its hand-over can still succeed, and releases what it has stopped meanwhile. */

import t from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { ResourceFault } from '../../../src/sim/world/resource-faults.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { within } from '../../fixtures/sim/cluster-shutdown.js';
import { clusterWith, hostsOf, request, warningsOf } from '../../fixtures/sim/workloads.js';

const on3 = (...[sid, changes]: Parameters<typeof add>): Command => ({ ...add(sid, changes), nodeId: 3 });

async function cluster(resources = [on3('ocf:db'), on3('vm:web')], fenceBoundMs = 60_000) {
  return clusterWith(resources, { hasPulseDisk: true, fenceBoundMs });
}

const movesWithin = (world: World, seconds: number, sid: string) =>
  within(world, seconds, () => /^[12]$/.test(hostsOf(world, sid)));

function fail(world: World, sid: string, fault: (operation: string) => ResourceFault | null): void {
  world.setBehaviour(sid, { fault: ({ nodeId, operation }) => (nodeId === 3 ? fault(operation) : null) });
}

for (const fenceBoundMs of [60_000, 15_000]) {
  t.test(`a slow stop costs no reset, and delays no other resource (${fenceBoundMs} ms)`, async (t) => {
    const { world } = await cluster(undefined, fenceBoundMs);
    world.setBehaviour('ocf:db', { stopMs: [100_000, 100_000] });
    world.networkOff(3);
    t.ok(await movesWithin(world, 30, 'vm:web'));
    await world.runFor(60_000);
    t.equal(hostsOf(world, 'ocf:db'), '3');
    t.match(warningsOf(world), /node3 is isolated.* still stopping or probing ocf:db/);
    t.ok(await movesWithin(world, 60, 'ocf:db'));
    t.same([world.resets, world.violations], [[], []]);
  });
}

for (const [what, fault] of [
  ['a probe that hangs', (operation: string) => (operation === 'monitor' ? { kind: 'slow', byMs: 80_000 } : null)],
  ['a driver that is silent for a minute', () => ({ kind: 'unbegun' })],
  ['a kill with writes in flight', () => ({ kind: 'killed', waitMs: 80_000 })],
] as const satisfies [string, (operation: string) => ResourceFault | null][]) {
  t.test(`${what} costs no reset`, async (t) => {
    const { world } = await cluster();
    fail(world, 'vm:web', fault);
    await world.runFor(30_000);
    world.networkOff(3);
    await world.runFor(50_000);
    t.match(hostsOf(world, 'ocf:db', 'vm:web'), /^[12] 3$/);
    world.setBehaviour('vm:web', null);
    t.ok(await movesWithin(world, 60, 'vm:web'));
    t.same([world.resets, world.violations], [[], []]);
  });
}

for (const [what, fault, limitS] of [
  ['fails', { kind: 'fail' }, 70],
  ['cannot begin for two minutes', { kind: 'unbegun' }, 210],
  ['never ends', { kind: 'hang' }, 690],
] as const) {
  t.test(`a node whose stop ${what} self-fences, and the resource fails over`, async (t) => {
    const { world } = await cluster();
    fail(world, 'ocf:db', (operation) => (operation === 'stop' ? fault : null));
    world.networkOff(3);
    t.ok(await movesWithin(world, limitS, 'ocf:db'));
    t.same([world.resets.length, world.violations], [1, []]);
  });
}

const nine = Array.from({ length: 9 }, (_, i) => `ocf:${i}`);
for (const [what, sids, nodeId, hanging] of [
  ['nine stops', nine, 3, 'stop'],
  ["the probes of nine other nodes' resources", nine, 1, 'monitor'],
] as const) {
  t.test(`an unrelated failover waits for only one more lease for ${what}`, async (t) => {
    const resources = [on3('vm:web'), ...sids.map((sid) => ({ ...add(sid), nodeId }))];
    const { world } = await clusterWith(resources, { hasPulseDisk: true, fenceBoundMs: 60_000 });
    for (const sid of sids) fail(world, sid, (operation) => (operation === hanging ? { kind: 'hang' } : null));
    world.networkOff(3);
    t.ok(await movesWithin(world, 105, 'vm:web'));
    t.same(world.violations, []);
  });
}

t.test('a node that loses the disk during a late hand-over is fenced by waiting', async (t) => {
  const { world } = await cluster();
  world.setBehaviour('ocf:db', { stopMs: [500_000, 500_000] });
  world.networkOff(3);
  await world.runFor(90_000);
  world.setHeartbeatDisk(['node3'], { hangs: true });
  t.ok(await movesWithin(world, 70, 'ocf:db'));
  t.same([world.resets.length, world.violations], [1, []]);
});

t.test('the renewals do not postpone the forced stop of a VM', async (t) => {
  const { world } = await cluster([on3('vm:db'), on3('vm:web', { requires: ['vm:db'] })]);
  for (const sid of ['vm:db', 'vm:web']) world.setBehaviour(sid, { stopMs: [500_000, 500_000] });
  world.networkOff(3);
  t.ok(await movesWithin(world, 40, 'vm:db'));
});

for (const [what, changes] of [
  ['requires it', { requires: ['ocf:db'] }],
  ['is in its stack', { stack: 'shop' }],
] as const) {
  t.test(`a released resource waits for a slow one if it ${what}`, async (t) => {
    const { world } = await cluster([on3('ocf:db', { stack: 'shop' }), on3('vm:web', changes)]);
    world.setBehaviour('ocf:db', { stopMs: [100_000, 100_000] });
    world.networkOff(3);
    t.notOk(await movesWithin(world, 100, 'vm:web'));
    t.ok(await movesWithin(world, 40, 'vm:web'));
    t.same([world.resets, world.violations], [[], []]);
  });
}

t.test('the monitors of stopped dependants do not delay the stop of their requirement', async (t) => {
  const dependants = ['ct:1', 'ct:2', 'ct:3', 'ct:4'];
  const { world } = await cluster([
    on3('ocf:db'),
    ...dependants.map((sid) => on3(sid, { requires: ['ocf:db'], monitorIntervalS: 1 })),
  ]);
  for (const [i, sid] of dependants.entries())
    world.setBehaviour(sid, { monitorMs: [2_000, 3_000], stopMs: [500 + 700 * i, 500 + 700 * i] });
  world.networkOff(3);
  t.ok(await within(world, 25, () => dependants.every((sid) => hostsOf(world, sid) === '-')));
  t.ok(await within(world, 3, () => hostsOf(world, 'ocf:db') !== '3'));
});

for (const slowSid of ['vm:web', 'ocf:db']) {
  t.test(`the isolated target of a migration outlasts the slow stop of ${slowSid} on its source`, async (t) => {
    const nodes = [1, 2, 3, 4, 5].map((nodeId) => ({ nodeId, name: `node${nodeId}` }));
    const resources = [on3('ocf:db'), on3('vm:web'), { ...add('ocf:own'), nodeId: 4 }];
    const { world } = await clusterWith(resources, { hasPulseDisk: true, nodes });
    world.setBehaviour('vm:web', { migrateMs: [60_000, 60_000] });
    fail(world, slowSid, (operation) => (operation === 'stop' ? { kind: 'slow', byMs: 100_000 } : null));
    await request(world, { type: 'resource-move', sid: 'vm:web', kind: 'migrate', nodeId: 4 });
    await world.runFor(5_000);
    world.networkOff(3);
    world.networkOff(4);
    t.ok(await within(world, 40, () => /^[125]$/.test(hostsOf(world, 'ocf:own'))), 'its own resource does not wait');
    t.ok(await within(world, 160, () => /^[125] [125]$/.test(hostsOf(world, 'vm:web', 'ocf:db'))));
    await world.runFor(60_000);
    t.same([world.resets.map(({ node }) => node), world.violations], [[], []]);
  });
}

t.test('a late hand-over does not vouch for a VM that may still arrive', async (t) => {
  const { world } = await clusterWith([{ ...add('vm:web'), nodeId: 2 }], { hasPulseDisk: true });
  world.setBehaviour('vm:web', { fault: ({ operation }) => (operation === 'migrate' ? { kind: 'hang' } : null) });
  await request(world, { type: 'resource-move', sid: 'vm:web', kind: 'migrate', nodeId: 3 });
  await world.runFor(5_000);
  world.networkOff(3);
  const withdrawal = () => world.node(1).agent?.node.cluster?.isolation.withdrawn.get(3);
  t.ok(await within(world, 40, () => withdrawal() !== undefined));
  t.same(withdrawal()?.unprobed?.sids, ['vm:web']);
  await world.runFor(3_000);
  t.equal(world.node(1).agent?.node.log.committed.nodes[3]?.releasedBootId, null);
});
