/** A drain that can wait moves no VM to a node whose network is down, however little is known about that fault. */

import t from 'tap';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { within } from '../../fixtures/sim/cluster-shutdown.js';
import { clusterWith, detailOf, hostsOf, request } from '../../fixtures/sim/workloads.js';

const faults: Record<string, (world: World) => Promise<unknown>> = {
  'has just lost its carrier': (world) => {
    world.supplies.setUplink(2, 'unplugged');
    return world.runFor(16_000);
  },
  'has just stopped hearing beacons': (world) => {
    world.supplies.setUplink(2, 'mute');
    return world.runFor(25_000);
  },
  'has heard no beacon since its agent was restarted': async (world) => {
    world.supplies.setUplink(2, 'mute');
    await world.runFor(120_000);
    world.node(2).endAgent(1_000);
    await world.runFor(120_000);
  },
};

for (const [what, cause] of Object.entries(faults)) {
  t.test(`a drain waits for the only target, which ${what}`, async (t) => {
    const { world } = await clusterWith([{ ...add('vm:db'), nodeId: 1 }], { monitorsHealth: true });
    await request(world, { type: 'node-maintenance', nodeId: 3, enabled: true });
    await world.runFor(60_000);
    await cause(world);
    await request(world, { type: 'node-maintenance', nodeId: 1, enabled: true });
    await world.runFor(120_000);
    t.equal(hostsOf(world, 'vm:db'), '1');
    t.match(detailOf(world, 'vm:db'), /network br0 is down/);
    world.supplies.setUplink(2, 'works');
    t.ok(await within(world, 60, () => hostsOf(world, 'vm:db') === '2'));
    t.same(world.violations, []);
  });
}
