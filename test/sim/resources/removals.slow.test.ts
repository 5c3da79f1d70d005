import t from 'tap';
import type { BatchPart, Command } from '../../../src/core/state/cluster-state.js';
import type { ResourceSettings } from '../../../src/core/state/settings.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { within } from '../../fixtures/sim/cluster-shutdown.js';
import { clusterWith, detailOf, hostsOf, request, warningsOf } from '../../fixtures/sim/workloads.js';

const remove = (sid: string): BatchPart => ({ type: 'resource-remove', sid, purge: true });
const set = (sid: string, changes: Partial<ResourceSettings>): BatchPart => ({
  type: 'resource-set',
  sid,
  changes,
  unset: [],
});
const batch = (...parts: BatchPart[]): Command => ({ type: 'batch', parts });
const ocf = (sid: string, agent: string, parameters = {}) => add(sid, { agent: `ocf:heartbeat:${agent}`, parameters });
const plain = (sid: string) => add(sid, { agent: '' });
const onDisk = (sid: string, path: string): BatchPart & { type: 'resource-add' } => ({
  ...plain(sid),
  diskLocations: [{ path, kind: 'network', storage: 'nas:/vms', id: '', inode: '', nodeId: 2, node: 'node2' }],
});

/** A cluster in which this resource runs on node2, and takes a minute to stop. */
async function clusterRunning(old: Command & { type: 'resource-add' }, ...others: Command[]): Promise<World> {
  const { world } = await clusterWith([{ ...old, nodeId: 2 }, ...others]);
  world.setBehaviour(old.sid, { stopMs: [60_000, 60_000] });
  return world;
}

async function startsOnlyAfter(world: World, old: string, successor: string): Promise<boolean> {
  const hasStarted = await within(world, 200, () => hostsOf(world, successor) !== '-');
  return hasStarted && hostsOf(world, old) === '-';
}

for (const [what, old, successor, isSame] of [
  ['the same agent', ocf('ocf:a', 'pgsql', { pgdata: '/a' }), ocf('ocf:b', 'pgsql', { pgdata: '/a/' }), true],
  ['a common value', ocf('ocf:a', 'IPaddr', { ip: '192.0.2.7' }), ocf('ocf:b', 'IPaddr2', { ip: '192.0.2.7' }), true],
  ['a VM with the same disk', onDisk('vm:a', '/vms/a'), onDisk('vm:b', '/vms/a'), true],
  ['a VM with another disk', onDisk('vm:a', '/vms/a'), onDisk('vm:b', '/vms/b'), false],
  [
    'another agent with other values',
    ocf('ocf:a', 'pgsql', { pgdata: '/a' }),
    ocf('ocf:b', 'IPaddr2', { ip: '192.0.2.7' }),
    false,
  ],
  ['a VM after an agent', ocf('ocf:a', 'pgsql'), plain('vm:b'), false],
] as const) {
  t.test(`an addition ${isSame ? 'waits' : 'does not wait'} for an earlier removal: ${what}`, async (t) => {
    const world = await clusterRunning(old);
    await request(world, remove(old.sid));
    await request(world, successor);
    t.equal(await startsOnlyAfter(world, old.sid, successor.sid), isSame);
    t.not(hostsOf(world, successor.sid), '-');
  });
}

t.test('an addition that is found running beside a removed resource is not adopted', async (t) => {
  const world = await clusterRunning(ocf('ocf:a', 'VirtualDomain'));
  await request(world, remove('ocf:a'));
  world.node(2).setRunning('vm:b', true);
  await request(world, plain('vm:b'));
  await world.runFor(30_000);
  t.match(detailOf(world, 'vm:b'), /may replace ocf:a/);
});

t.test('a successor that was added before the removal waits too', async (t) => {
  const world = await clusterRunning(add('ocf:a'), add('ocf:b', { requested: 'stopped' }));
  await request(world, remove('ocf:a'), set('ocf:b', { requested: 'started' }));
  t.ok(await startsOnlyAfter(world, 'ocf:a', 'ocf:b'));
});

t.test('a resource that has run beside the removed one does not wait, unless it is redefined', async (t) => {
  for (const changes of [{}, { parameters: { state: '/a' } }]) {
    const world = await clusterRunning(add('ocf:a'), add('ocf:b'));
    await request(world, set('ocf:b', { requested: 'stopped' }));
    await world.runFor(10_000);
    await request(world, remove('ocf:a'), set('ocf:b', { ...changes, requested: 'started' }));
    t.equal(await startsOnlyAfter(world, 'ocf:a', 'ocf:b'), 'parameters' in changes);
  }
});

for (const [what, ...commands] of [
  ['two more renames', batch(remove('vm:b'), plain('vm:x')), batch(remove('vm:x'), plain('vm:c'))],
  ['a rename and new parameters', batch(remove('vm:b'), plain('vm:c')), set('vm:c', { parameters: { a: 'b' } })],
  [
    'a rename, and being ignored for a moment',
    batch(remove('vm:b'), plain('vm:c')),
    set('vm:c', { requested: 'ignored' }),
    set('vm:c', { requested: 'started' }),
  ],
] as const) {
  t.test(`a renamed resource that has nothing in common with the old one still waits after ${what}`, async (t) => {
    const world = await clusterRunning(plain('vm:a'));
    for (const command of [batch(remove('vm:a'), plain('vm:b')), ...commands]) await request(world, command);
    t.ok(await startsOnlyAfter(world, 'vm:a', 'vm:c'));
  });
}

for (const mode of ['freeze', 'ignore'] as const) {
  t.test(`a removal during disarm ${mode} waits for arm, and then stops the resource`, async (t) => {
    const world = await clusterRunning(add('ocf:a'));
    await request(world, { type: 'disarm', mode });
    await world.runFor(10_000);
    await request(world, batch(remove('ocf:a'), add('ocf:b')));
    await world.runFor(120_000);
    t.equal(hostsOf(world, 'ocf:a', 'ocf:b'), '2 -');
    t.match(detailOf(world, 'ocf:a'), /being removed; it may still be running: run 'holdfast arm'/);
    await request(world, { type: 'arm' });
    t.ok(await startsOnlyAfter(world, 'ocf:a', 'ocf:b'));
    t.same(Object.keys(world.state.services), ['ocf:b']);
  });
}

t.test('the parameters of a resource that the disarm has left running cannot change', async (t) => {
  const world = await clusterRunning(add('ocf:a'));
  await request(world, { type: 'disarm', mode: 'ignore' });
  await world.runFor(10_000);
  const change = set('ocf:a', { parameters: { state: '/b' } });
  await t.rejects(request(world, change), { code: 'HF_CONFLICT', message: /may still be running on node2/ });
  await request(world, set('ocf:a', { requested: 'ignored' }), change);
  t.same(world.state.services['ocf:a']?.parameters, { state: '/b' });
});

t.test('a removed resource that cannot be stopped stays, until the operator removes it again', async (t) => {
  const world = await clusterRunning(add('ocf:a'));
  const fault = ({ operation }: { operation: string }) => (operation === 'stop' ? ({ kind: 'fail' } as const) : null);
  world.setBehaviour('ocf:a', { stopMs: [1_000, 1_000], fault });
  await request(world, remove('ocf:a'));
  await world.runFor(60_000);
  t.match(warningsOf(world), /ocf:a was removed, but may still be running on node2.*'holdfast remove ocf:a --purge'/);
  await request(world, add('ocf:b'));
  await world.runFor(600_000);
  t.same([hostsOf(world, 'ocf:a', 'ocf:b'), world.resets], ['2 -', []]);
  await request(world, remove('ocf:a'));
  await world.runFor(30_000);
  t.same([Object.keys(world.state.services), hostsOf(world, 'ocf:b')], [['ocf:b'], '1']);
});

t.test('a stopped resource that is found running is stopped before it is forgotten', async (t) => {
  const { world } = await clusterWith([add('ocf:a', { requested: 'ignored' })]);
  world.node(3).setRunning('ocf:a', true);
  await request(world, set('ocf:a', { requested: 'stopped' }), remove('ocf:a'));
  t.ok(await within(world, 30, () => world.state.services['ocf:a'] === undefined));
  t.equal(hostsOf(world, 'ocf:a'), '-');
});

t.test('so is one that was started by hand since the last probes', async (t) => {
  const { world } = await clusterWith([add('ocf:a', { requested: 'stopped' })]);
  world.setBehaviour('ocf:a', { stopMs: [60_000, 60_000] });
  world.node(3).setRunning('ocf:a', true);
  await request(world, batch(remove('ocf:a'), add('ocf:b')));
  t.ok(await startsOnlyAfter(world, 'ocf:a', 'ocf:b'));
});

for (const isEarlier of [false, true]) {
  t.test(
    `a clean-up of the successor ${isEarlier ? 'before' : 'after'} the removal does not count as a run`,
    async (t) => {
      const world = await clusterRunning(add('ocf:a'));
      let hasStalePidFile = true;
      world.setBehaviour('ocf:b', {
        stopMs: [5_000, 5_000],
        fault: ({ nodeId, operation }) => {
          hasStalePidFile &&= operation !== 'stop';
          return hasStalePidFile && nodeId === 3 ? { kind: 'lie', outcome: 'failed' } : null;
        },
      });
      for (const command of isEarlier ? [add('ocf:b'), remove('ocf:a')] : [batch(remove('ocf:a'), add('ocf:b'))])
        await request(world, command);
      t.ok(await startsOnlyAfter(world, 'ocf:a', 'ocf:b'));
    },
  );
}

t.test('a resource that is ignored and removed at once keeps running', async (t) => {
  const world = await clusterRunning(add('ocf:a'));
  await request(world, set('ocf:a', { requested: 'ignored' }), remove('ocf:a'));
  await world.runFor(90_000);
  t.same([world.state.services, hostsOf(world, 'ocf:a')], [{}, '2']);
});

t.test('a new resource whose probes never answer can be removed', async (t) => {
  const { world } = await clusterWith([]);
  world.setBehaviour('ocf:a', { fault: () => ({ kind: 'unbegun' }) });
  await request(world, add('ocf:a'));
  await request(world, remove('ocf:a'));
  t.ok(await within(world, 30, () => world.state.services['ocf:a'] === undefined));
});

t.test('a removal does not wait for a node that has stopped the resource and is rebooting', async (t) => {
  const { world } = await clusterWith([{ ...add('ocf:a'), nodeId: 3 }]);
  world.node(3).shutDown('reboot', 500_000);
  await world.runFor(30_000);
  await request(world, batch(remove('ocf:a'), add('ocf:b')));
  t.ok(await within(world, 30, () => hostsOf(world, 'ocf:b') !== '-'));
});
