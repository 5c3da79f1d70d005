/** The heartbeat disk is set, changed and unset while the agents run. */

import t from 'tap';
import { Random } from '../../../src/sim/world/time.js';
import type { World } from '../../../src/sim/world/world.js';
import { clusterAtHome, isAtHome, lostIn } from '../../fixtures/corosync/cluster-at-home.js';

const nodes = [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}`, followsDiskOption: true as const }));

function setDisk(world: World, heartbeatDisk: string, by = 1): void {
  if (world.node(by).agent !== null)
    world.request(`node${by}`, { type: 'options-set', changes: { heartbeatDisk } }).catch(() => undefined);
}

async function outage(world: World): Promise<void> {
  await world.runFor(5_000);
  world.partition([[1], [2], [3]]);
  await world.runFor(90_000);
  world.heal();
  await world.runFor(60_000);
}

t.test('the disk protects the nodes from when it is set until it is unset, also after an agent restart', async (t) => {
  const world = await clusterAtHome(1, 3, { nodes });
  setDisk(world, '/a');
  await outage(world);
  setDisk(world, '/b');
  world.after(40_000, () => world.node(2).killAgent(300));
  await outage(world);
  t.strictSame(lostIn(world), []);
  t.ok(world.nodes.every(isAtHome));
  t.same(world.violations, []);
  setDisk(world, '');
  await outage(world);
  t.strictSame(lostIn(world).sort(), [1, 2, 3]);
});

t.test('an agent that is restarted in an outage uses the disk, even if setting it was the last change', async (t) => {
  const world = await clusterAtHome(1, 3, { nodes });
  setDisk(world, '/a');
  for (const { nodeId } of nodes) world.after(20_000 * nodeId, () => world.node(nodeId).killAgent(300));
  await outage(world);
  t.strictSame(lostIn(world), []);
  t.same(world.violations, []);
});

t.test('nothing runs twice if the option changes amid partitions', async (t) => {
  const first = Number(process.env.SEED ?? 1);
  for (let seed = first; seed < first + 20; seed++) {
    const random = new Random(seed);
    const world = await clusterAtHome(seed, 3, { nodes });
    if (seed % 2 === 0)
      await Promise.all([
        world.request('node1', { type: 'options-set', changes: { isolated: 'keep' } }),
        world.runFor(1_000),
      ]);
    for (let step = 0; step < 25; step++) {
      setDisk(world, random.pick(['', '/a', '/b']) ?? '', random.int(1, 3));
      // The cut may come before a node has learned of the change.
      await world.runFor(random.pick([0, 5, 20, 3_000]) ?? 0);
      const alone = random.int(1, 3);
      if (random.chance(0.4)) world.heal();
      else
        world.partition(random.chance(0.3) ? [[1], [2], [3]] : [[alone], [1, 2, 3].filter((each) => each !== alone)]);
      await world.runFor(random.int(1_000, 70_000));
    }
    t.same(world.violations, [], `seed ${seed}`);
  }
});
