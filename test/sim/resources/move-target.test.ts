import t from 'tap';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterWithService, idsOf } from '../../fixtures/sim/simulated-cluster.js';

t.test('a move that has waited for a worker does not begin if its target has fallen silent meanwhile', async (t) => {
  // Corosync notices the loss only after its token timeout. The target can boot again within that time.
  const options = {
    fenceBoundMs: 60_000,
    tokenMs: 20_000,
    resources: () => ({ migrateMs: [12_000, 12_000] as const }),
  };
  const { world, host } = await clusterWithService({ seed: 1, nodes: 3, options }, 1);
  await Promise.all([
    world.request('node1', { ...add('vm:2'), nodeId: 1 }),
    world.request('node1', { type: 'options-set', changes: { maxWorkers: 1 } }),
    world.runFor(10_000),
  ]);
  const move = (sid: string) => world.request('node1', { type: 'resource-move', sid, kind: 'migrate', nodeId: 3 });
  await Promise.all([move('vm:1'), move('vm:2'), world.runFor(3_000)]);
  t.ok(host.isBusyWith('vm:1'));
  world.node(3).powerOff();
  await world.runFor(1_000);
  world.node(3).powerOn();
  t.notOk(await world.runUntil(() => host.isBusyWith('vm:2'), world.nowMs + 20_000));
  await world.runFor(120_000);
  t.same(idsOf(world.where('vm:2')), [1]);
  t.same(world.violations, []);
});
