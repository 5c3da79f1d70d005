/** A withdrawal releases what it covers, and only the other resources wait. */

import t from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { World } from '../../../src/sim/world/world.js';
import { add, setRequested } from '../../fixtures/core/add-resource.js';
import { within } from '../../fixtures/sim/cluster-shutdown.js';
import { clusterWith, detailOf, hostsOf, request } from '../../fixtures/sim/workloads.js';

async function isolatedOwner(before: (world: World) => unknown = () => undefined): Promise<World> {
  const resources = [
    { ...add('vm:db'), nodeId: 3 },
    add('vm:off', { requested: 'stopped' }),
    add('vm:free', { requested: 'ignored' }),
  ];
  const { world } = await clusterWith(resources, { hasPulseDisk: true });
  await before(world);
  world.networkOff(3);
  await world.runFor(10_000);
  return world;
}

/** The takeover time is 61 s. */
const failsOverSoon = (world: World) => within(world, 25, () => /^[12]$/.test(hostsOf(world, 'vm:db')));
const start = (sid: string): Command => setRequested(sid, 'started');

for (const [what, sid, command] of [
  ['is added', 'vm:new', add('vm:new')],
  [
    'is redefined',
    'vm:off',
    { type: 'resource-set', sid: 'vm:off', changes: { requested: 'started', parameters: { a: 'b' } }, unset: [] },
  ],
  ['is managed again', 'vm:free', start('vm:free')],
] as const) {
  t.test(`a resource that ${what} during a hand-over waits for the isolated node, and delays no other`, async (t) => {
    const world = await isolatedOwner();
    world.node(3).setRunning(sid, what !== 'is redefined');
    await request(world, command);
    t.ok(await failsOverSoon(world));
    await world.runFor(120_000);
    t.match(detailOf(world, sid), /node3 is isolated, and has not probed it/);
    world.networkOn(3);
    await world.runFor(60_000);
    t.match(world.state.services[sid], { state: 'started', running: true });
    t.same([world.resets, world.violations], [[], []]);
  });
}

t.test('an idle isolated node delays no first start of a resource that it knows', async (t) => {
  const { world } = await clusterWith([add('vm:new', { requested: 'stopped' })], { hasPulseDisk: true });
  world.networkOff(3);
  await world.runFor(60_000);
  await request(world, start('vm:new'));
  t.ok(await within(world, 15, () => /^[12]$/.test(hostsOf(world, 'vm:new'))));
  t.same([world.resets, world.violations], [[], []]);
});

for (const [what, stoppedForMs] of [
  ['has never run a resource', null],
  ['has just stopped its last resource', 5_000],
  ['stopped its last resource long ago', 900_000],
] as const) {
  t.test(`isolated=keep delays no first start for a node that ${what}`, async (t) => {
    const own = stoppedForMs === null ? [] : [{ ...add('vm:db'), nodeId: 3 }];
    const { world } = await clusterWith([...own, add('vm:new', { requested: 'stopped' })], { hasPulseDisk: true });
    await request(world, { type: 'options-set', changes: { isolated: 'keep' } });
    if (stoppedForMs !== null) await request(world, setRequested('vm:db', 'stopped'));
    await world.runFor(stoppedForMs ?? 0);
    world.networkOff(3);
    await world.runFor(15_000);
    await request(world, start('vm:new'));
    t.ok(await within(world, 15, () => /^[12]$/.test(hostsOf(world, 'vm:new'))));
    await world.runFor(120_000);
    world.networkOn(3);
    await world.runFor(60_000);
    t.same([world.state.nodes[3]?.state, world.resets, world.violations], ['online', [], []]);
  });
}

t.test('the new resource starts if the isolated node is powered off, or put into maintenance', async (t) => {
  for (const isOff of [true, false]) {
    const world = await isolatedOwner();
    await request(world, add('vm:new'));
    await world.runFor(60_000);
    t.equal(hostsOf(world, 'vm:new'), '-');
    if (isOff) world.node(3).powerOff();
    else await request(world, { type: 'node-maintenance', nodeId: 3, enabled: true });
    t.ok(await within(world, 30, () => hostsOf(world, 'vm:new') !== '-'));
  }
});

t.test('a stuck probe of a stopped resource neither delays the hand-over nor resets the node', async (t) => {
  const world = await isolatedOwner((world) =>
    world.setBehaviour('vm:off', { fault: ({ nodeId }) => (nodeId === 3 ? { kind: 'unbegun' } : null) }),
  );
  t.ok(await failsOverSoon(world));
  await request(world, start('vm:off'));
  await world.runFor(120_000);
  t.same([hostsOf(world, 'vm:off'), world.resets], ['-', []]);
});

t.test(
  'a resource that was assigned to the node without its knowledge waits alone for the takeover time',
  async (t) => {
    const { world } = await clusterWith([{ ...add('vm:db'), nodeId: 3 }], { hasPulseDisk: true });
    const assigned = () => world.state.services['vm:late']?.state === 'started';
    void world.request('node2', { ...add('vm:late'), nodeId: 3 });
    await within(world, 10, assigned);
    world.networkOff(3);
    world.setBehaviour('vm:late', { fault: ({ nodeId }) => (nodeId === 3 ? { kind: 'unbegun' } : null) });
    await world.runFor(10_000);
    t.ok(await failsOverSoon(world));
    t.match(world.state.services['vm:late'], { nodeId: 3 });
    t.equal(world.state.nodes[3]?.releasedBootId, null);
    t.ok(await within(world, 90, () => /^[12]$/.test(hostsOf(world, 'vm:late'))));
    t.same(world.violations, []);
  },
);
