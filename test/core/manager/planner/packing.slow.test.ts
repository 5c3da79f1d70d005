/** If all waiting resources fit into the memory that is left, all start. */

import t from 'tap';
import type { ResourceSettings } from '../../../../src/core/state/settings.js';
import { protocolVersion } from '../../../../src/core/versions.js';
import { add } from '../../../fixtures/core/add-resource.js';
import { ManagerWorld } from '../../../fixtures/core/manager-world.js';
import fc from '../../../fixtures/seeded-fast-check.js';

const sized = (gib: number, more: Partial<ResourceSettings> = {}) => ({ memoryMiB: gib * 1_024, ...more });

/** Leaves these gaps on the nodes, and adds the resources at once. */
function worldWith(gapsGiB: readonly number[], resources: readonly Partial<ResourceSettings>[]): ManagerWorld {
  const world = new ManagerWorld(gapsGiB.length);
  world.run({ type: 'cluster-version', version: protocolVersion });
  for (const [at, gapGiB] of gapsGiB.entries()) {
    const node = { cpus: 64, memoryBytes: gapGiB * 2 ** 30, usedCpus: 0, usedMemoryBytes: 0 };
    world.loads.set(at + 1, { sinceIndex: 0, node, services: [], otherGuests: 0, obstacles: [] });
  }
  for (const [at, settings] of resources.entries()) world.run(add(`vm:${at}`, settings));
  return world;
}

/** Returns the resources that do not run in the end. */
function leftDown(...scene: Parameters<typeof worldWith>): string[] {
  const world = worldWith(...scene);
  world.settle();
  return Object.values(world.state.services).flatMap(({ sid, running }) => (running ? [] : sid));
}

t.test('a small resource leaves the large gap to one that starts after it', async (t) => {
  t.same(leftDown([40, 20], [sized(12), sized(32, { after: ['vm:0'] })]), []);
  t.same(leftDown([40, 20], [sized(12), sized(32, { requires: ['vm:0'] })]), []);
});

t.test('the largest takes the smaller gap if only that leaves room for the rest', async (t) => {
  t.same(leftDown([40, 30], [sized(25), sized(20), sized(20)]), []);
});

t.test('a resource that fits nowhere does not keep the others from being packed', async (t) => {
  t.same(leftDown([40, 20], [sized(12), sized(32), sized(99)]), ['vm:2']);
});

t.test('orders that are given up do not replace the nodes that were kept for a failover', async (t) => {
  const world = worldWith([40, 20], [sized(30), sized(30), sized(10)]);
  const { keptPlaces } = world.leader;
  t.not(world.round().length, 0);
  t.equal(world.leader.keptPlaces, keptPlaces);
});

t.test('whatever fills the gaps exactly, starts', async (t) => {
  const sizes = fc.array(fc.integer({ min: 1, max: 32 }), { minLength: 1, maxLength: 3 });
  const orders = fc.array(fc.constantFrom('none', 'after', 'requires'), { minLength: 9, maxLength: 9 });
  const fits = fc.property(fc.array(sizes, { minLength: 2, maxLength: 3 }), orders, (nodes, order) => {
    const gaps = nodes.map((each) => each.reduce((sum, gib) => sum + gib));
    const resources = nodes
      .flat()
      .sort((a, b) => a - b)
      .map((gib, at) => sized(gib, at === 0 || order[at] === 'none' ? {} : { [order[at] ?? '']: [`vm:${at - 1}`] }));
    return leftDown(gaps, resources).length === 0;
  });
  t.doesNotThrow(() => fc.assert(fits, { numRuns: 200 }));
});
