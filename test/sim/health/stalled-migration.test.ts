import t from 'tap';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';

/** vm:1 cannot be killed on node1, and vm:2 needs 15 minutes to migrate. Returns whether node1 is reset within ten. */
async function isReset(storageOfVm2: 'works' | 'fails'): Promise<boolean> {
  const options = { monitorsHealth: true, resources: () => ({ migrateMs: [900_000, 900_000] as const }) };
  const { world } = await clusterWithService({ seed: 1, nodes: 3, options }, 1);
  await Promise.all([
    world.request('node1', { type: 'options-set', changes: { uselessNodes: 'all' } }),
    world.request('node1', { ...add('vm:2'), nodeId: 1 }),
    world.runFor(30_000),
  ]);
  world.supplies.setStorage(1, '/srv/a', 'sticks');
  world.supplies.setStorage(1, '/srv/b', storageOfVm2);
  await world.runFor(600_000);
  t.same(world.violations, []);
  return world.resets.length > 0;
}

t.ok(await isReset('fails'), 'a reset does not wait for the stalled migration of a VM without storage');
t.notOk(await isReset('works'), 'it waits for that of a healthy VM');
