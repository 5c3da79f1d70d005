import t from 'tap';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';

t.test('a resource that is ignored first keeps running when it is removed', async (t) => {
  const { world, host } = await clusterWithService({ seed: 4, nodes: 3 });
  const sid = 'vm:1';
  const ignored = world.request('node1', { type: 'resource-set', sid, changes: { requested: 'ignored' }, unset: [] });
  await world.runUntil(() => world.state.services[sid]?.state === 'ignored', world.nowMs + 5_000);
  await ignored;
  const removed = world.request('node1', { type: 'resource-remove', sid, purge: true });
  await world.runFor(30_000);
  await removed;
  t.equal(world.state.services[sid], undefined);
  t.same(world.where(sid), [host]);
  t.equal(host.isWatchdogArmed, false);
  t.same(world.violations, []);
});
