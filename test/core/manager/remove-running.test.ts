import t from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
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

t.test('a resource that is ignored while it migrates keeps running', async (t) => {
  const { world, others } = await clusterWithService({ seed: 4, nodes: 3 });
  const [sid, target] = ['vm:1', others[0]];
  void world.request('node1', { type: 'resource-move', sid, kind: 'migrate', nodeId: target?.nodeId ?? 0 });
  await world.runUntil(() => world.state.services[sid]?.state === 'migrate', world.nowMs + 5_000);
  const ignored = world.request('node1', { type: 'resource-set', sid, changes: { requested: 'ignored' }, unset: [] });
  await world.runFor(60_000);
  await ignored;
  t.equal(world.state.services[sid]?.state, 'ignored');
  t.same(world.where(sid), [target]);
  t.same(world.violations, []);
});

t.test('a resource that is ignored while it is frozen keeps running', async (t) => {
  const { world, host } = await clusterWithService({ seed: 4, nodes: 3 });
  const sid = 'vm:1';
  const ignore: Command = { type: 'resource-set', sid, changes: { requested: 'ignored' }, unset: [] };
  for (const command of [{ type: 'disarm', mode: 'freeze' }, ignore, { type: 'arm' }] as const)
    await Promise.all([world.request('node1', command), world.runFor(20_000)]);
  t.equal(world.state.services[sid]?.state, 'ignored');
  t.same(world.where(sid), [host]);
  t.same(world.violations, []);
});
