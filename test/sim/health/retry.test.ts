import t from 'tap';
import { add } from '../../fixtures/core/add-resource.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';

t.test('a VM in error is retried as soon as its storage is back', async (t) => {
  const world = newWorld({ seed: 1, nodes: 3, options: { monitorsHealth: true } });
  await world.run(5_000);
  await Promise.all([world.request('node1', { ...add('vm:1', { maxRelocate: 0 }), nodeId: 1 }), world.runFor(20_000)]);
  const setStorage = (how: 'works' | 'hangs'): void => {
    for (const { nodeId } of world.nodes) world.supplies.setStorage(nodeId, '/srv/a', how);
  };
  setStorage('hangs');
  await world.runFor(40_000);
  world.node(1).setRunning('vm:1', false);
  t.ok(await world.runUntil(() => world.state.services['vm:1']?.state === 'error', world.nowMs + 120_000));
  await world.runFor(2_000);
  setStorage('works');
  t.ok(await world.runUntil(() => world.where('vm:1').length > 0, world.nowMs + 15_000), 'before the back-off of 30 s');
  t.same(world.violations, []);
});
