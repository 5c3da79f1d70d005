import t from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { Machine } from '../../../src/sim/invariants/invariants.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';

const sid = 'ct:1';

const request = (requested: 'started' | 'ignored'): Command => ({
  type: 'resource-set',
  sid,
  changes: { requested },
  unset: [],
});

/** The resource runs on node 3, and has just become ignored. */
async function leftAlone(seed: number, fenceBoundMs = 60_000): Promise<World> {
  const world = newWorld({ seed, nodes: 3, options: { fenceBoundMs } });
  await world.run(6_000);
  await Promise.all([world.request('node1', { ...add(sid), nodeId: 3 }), world.runFor(6_000)]);
  await Promise.all([world.request('node1', request('ignored')), world.runFor(2_000)]);
  t.match(world.state.services[sid], { state: 'ignored', nodeId: 3 });
  t.ok(world.node(3).running.has(sid) && world.node(3).isWatchdogArmed);
  return world;
}

t.test(
  'a node that shuts down does not report on a resource that is managed again without its knowledge',
  async (t) => {
    for (let afterMs = 0; afterMs < 800; afterMs += 20) {
      const world = await leftAlone(afterMs);
      world.request('node1', request('started')).catch(() => undefined);
      await world.runFor(afterMs);
      world.node(3).shutDown('poweroff');
      await world.runFor(30_000);
      t.same(world.violations, [], `${afterMs} ms after the request`);
      t.notOk(world.node(3).up);
    }
  },
);

/** The first time is before the others consider the node unreachable, and the second one after. */
for (const afterMs of [500, 4_000]) {
  t.test(`a stuck node disarms, and no other node starts the resource: ${afterMs} ms`, async (t) => {
    const world = await leftAlone(1);
    const node = world.node(3);
    node.stallAgent(11_000);
    await world.runFor(afterMs);
    await Promise.all([world.request('node1', request('started')), world.runFor(10_900 - afterMs)]);
    t.ok(node.isWatchdogArmed);
    t.match(world.state.services[sid], { state: 'request_start', nodeId: 3 });
    for (let ms = 0; ms < 3_000 && node.isWatchdogArmed; ms++) await world.runFor(1);
    t.notOk(node.isWatchdogArmed, 'it still considered the resource ignored');
    await world.runFor(30_000);
    t.match(world.state.services[sid], { state: 'started', nodeId: 3, running: true });
    t.ok(node.running.has(sid) && node.isWatchdogArmed);
    t.same(world.violations, []);
  });
}

t.test(
  'a node that learns only after its isolation that a resource is managed again cannot be reset for it',
  async (t) => {
    const world = await leftAlone(1, 36_000);
    const node = world.node(3);
    await world.runFor(1_500);
    node.stallAgent(11_000);
    await world.runFor(500);
    await Promise.all([world.request('node1', request('started')), world.runFor(3_000)]);
    world.networkOff('node3');
    await world.runFor(60_000);
    t.notOk(node.isWatchdogArmed, 'it considered the resource ignored, and then it had no lease to arm it again');
    t.ok(node.up && node.running.has(sid));
    t.ok(node.commitIndex >= (world.state.services[sid]?.addedIndex ?? 0), 'it knows better by now');
    t.same(world.where(sid), [node]);
    t.same(world.violations, []);
  },
);

t.test('a resource must not run unprotected on a node that knows that it is managed', async (t) => {
  const world = newWorld({ seed: 1, nodes: 3 });
  await world.run(6_000);
  const [addedIndex] = await Promise.all([
    world.request('node1', add(sid, { requested: 'stopped' })),
    world.runFor(2_000),
  ]);
  const { bootId } = world.node(3);
  const seen = { nodeId: 3, name: 'node3', up: true, bootId, stored: null, hasLostStore: false, stopsAll: false };
  const unarmed = { isWatchdogArmed: false, hasWatchdogRefused: false };
  const witness: Machine = {
    ...seen,
    ...unarmed,
    isDelayed: false,
    running: new Set([sid]),
    runningByHand: new Set(),
    commitIndex: addedIndex,
  };
  t.same(world.invariants.watched(witness), [sid]);
  t.same(world.invariants.watched({ ...witness, commitIndex: addedIndex - 1 }), []);
  t.same(world.invariants.watched({ ...witness, runningByHand: new Set([sid]) }), []);
  t.same(world.invariants.mustHaveEnded(witness), [sid], 'the watchdog was never to be armed');
  t.same(
    world.invariants.mustHaveEnded({ ...witness, hasWatchdogRefused: true }),
    [],
    'the watchdog could not be armed',
  );
});

t.test(
  'a resource that is assigned to a node must end within the bound, even if the watchdog does not work',
  async (t) => {
    const world = newWorld({ seed: 1, nodes: 3 });
    await world.run(6_000);
    await Promise.all([world.request('node1', { ...add(sid), nodeId: 3 }), world.runFor(4_000)]);
    const node = world.node(3);
    t.ok(node.running.has(sid));
    if (node.watchdog !== null) node.watchdog.hasRefused = true;
    t.same(world.invariants.mustHaveEnded(node), [sid]);
  },
);

t.test('nothing leaves a full node for the sake of a resource that is being stopped there', async (t) => {
  const world = newWorld({ seed: 1, nodes: 3 });
  const ask = (command: Command) => Promise.all([world.request('node1', command), world.runFor(15_000)]);
  const large = { memoryMiB: 80 * 1_024 };
  await world.run(6_000);
  await ask({ ...add(sid, large), nodeId: 3 });
  await ask(request('ignored'));
  await ask({ ...add('vm:2', large), nodeId: 3 });
  t.same(world.where('vm:2'), world.where(sid));
  await ask({ type: 'resource-set', sid, changes: { requested: 'stopped' }, unset: [] });
  t.same([...world.node(3).running], ['vm:2']);
});
