import t from 'tap';
import { add } from '../fixtures/core/add-resource.js';
import { newWorld } from '../fixtures/sim/simulated-cluster.js';

/** Nine resources on three nodes, which may not relocate after a failure. Returns a node with three of them. */
async function nineServices() {
  const world = newWorld({ seed: 11, nodes: 3, options: { fenceBoundMs: 60_000 } });
  await world.run(10_000);
  const sids = Array.from({ length: 9 }, (_, i) => `vm:${i + 1}`);
  for (const sid of sids) world.request('node1', add(sid, { maxRelocate: 0 })).catch(() => undefined);
  await world.run(40_000);
  const [host] = world.where('vm:1');
  if (host === undefined) throw new Error('vm:1 runs nowhere');
  const [stuck, slow, third] = sids.filter((sid) => world.where(sid)[0] === host);
  if (stuck === undefined || slow === undefined || third === undefined) throw new Error('they are not spread');
  return { world, host, stuck, slow, third };
}

t.test(
  'resources that a node can stop at its shutdown start elsewhere at once, even if others cannot be stopped',
  async (t) => {
    const { world, host, stuck, slow, third } = await nineServices();
    world.setBehaviour(stuck, { fault: ({ operation }) => (operation === 'stop' ? { kind: 'fail' } : null) });
    world.setBehaviour(slow, {
      fault: ({ operation }) => (operation === 'stop' ? { kind: 'slow', byMs: 20_000 } : null),
    });
    const isElsewhere = (sid: string): boolean => world.where(sid).length === 1 && world.where(sid)[0] !== host;
    host.shutDown('poweroff');
    await world.runFor(12_000);
    t.ok(isElsewhere(third), 'before the last stop has ended');
    t.notOk(isElsewhere(slow) || isElsewhere(stuck));
    await world.runFor(18_000);
    t.ok(isElsewhere(slow), 'after its stop has ended');
    await world.runFor(75_000);
    t.equal(world.where(stuck).length, 1, 'started again after the reset of its node');
    t.strictSame(
      world.resets.map(({ node }) => node),
      [host.name],
    );
    t.same(world.violations, []);
  },
);

t.test('a resource that failed to start does not keep its node from shutting down cleanly', async (t) => {
  const { world, host, stuck } = await nineServices();
  let failures = 0;
  world.setBehaviour(stuck, {
    startMs: [8_000, 8_000],
    fault: ({ operation, nodeId }) => {
      if (operation !== 'start' || nodeId !== host.nodeId) return null;
      failures++;
      return { kind: 'fail' };
    },
  });
  host.setRunning(stuck, false);
  for (let second = 0; second < 30 && failures === 0; second++) await world.runFor(1_000);
  // The shutdown hits the second start, which is the last one that is tried.
  await world.runFor(5_000);
  host.shutDown('poweroff');
  await world.runFor(30_000);
  t.equal(failures, 2);
  t.equal(host.up, false);
  t.equal(world.resets.length, 0);
  t.equal(world.where(stuck).length, 1, 'it runs elsewhere');
  t.same(world.violations, []);
});

t.test('an empty node goes down although the others can commit nothing', async (t) => {
  const world = newWorld({ seed: 3, nodes: 3 });
  await world.run(10_000);
  for (const node of world.nodes.slice(0, 2)) node.disk.hangsUntilMs = world.nowMs + 600_000;
  const last = world.node(3);
  last.shutDown('poweroff');
  await world.runFor(20_000);
  t.equal(last.up, true, 'it waits for a commit');
  await world.runFor(20_000);
  t.equal(last.up, false);
  t.same(world.violations, []);
});

t.test('a node without a watchdog shuts down, although a resource was started there by hand', async (t) => {
  const nodes = [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, hasNoWatchdog: nodeId === 3 }));
  const world = newWorld({ seed: 1, nodes: 3, options: { nodes } });
  await world.run(10_000);
  await Promise.all([world.request('node1', add('ct:1', { requested: 'stopped' })), world.runFor(10_000)]);
  const host = world.node(3);
  host.setRunning('ct:1', true);
  const isFound = (): boolean => world.state.services['ct:1']?.nodeId === host.nodeId;
  t.ok(await world.runUntil(isFound, world.nowMs + 600_000));
  host.shutDown('poweroff');
  t.ok(await world.runUntil(() => !host.up, world.nowMs + 60_000));
  t.same(world.violations, []);
});
