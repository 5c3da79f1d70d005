import t from 'tap';
import type { ResourceBehaviour } from '../../../src/sim/world/resources.js';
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

t.test('a reset waits for a healthy VM whose worker a stalled migration holds', async (t) => {
  let isStuck = false;
  const resources = (sid: string): Partial<ResourceBehaviour> => ({
    migrateMs: sid === 'vm:1' ? [900_000, 900_000] : [1_000, 1_000],
    fault: ({ nodeId }) => (isStuck && sid === 'vm:2' && nodeId === 1 ? { kind: 'fail' } : null),
  });
  const { world } = await clusterWithService({ seed: 1, nodes: 3, options: { monitorsHealth: true, resources } }, 1);
  await Promise.all([
    world.request('node1', { type: 'options-set', changes: { uselessNodes: 'all', maxWorkers: 1 } }),
    world.request('node1', { ...add('vm:2'), nodeId: 1 }),
    world.request('node1', { ...add('vm:4'), nodeId: 1 }),
    world.runFor(30_000),
  ]);
  world.supplies.setStorage(1, '/srv/a', 'fails');
  await world.runFor(60_000);
  isStuck = true;
  await world.runFor(1_000_000);
  t.same(world.violations, []);
  t.same(
    world.resets.map(({ ran }) => ran),
    [['vm:2']],
  );
});
