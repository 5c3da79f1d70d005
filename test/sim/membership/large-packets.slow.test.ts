import t from 'tap';
import type { WorldOptions } from '../../../src/sim/world/options.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';

/** Links that begin to lose large packets, while small ones pass. No node may be lost because of that. */
const defaults = { fenceBoundMs: 60_000, tokenMs: 3_650, consensusMs: 4_380 } satisfies Partial<WorldOptions>;
const seeds = [1, 2, 3];

async function cluster(seed: number, nodes: number, options: Partial<WorldOptions> = {}): Promise<World> {
  const world = newWorld({ seed, nodes, options: { ...defaults, ...options } });
  await world.run(15_000);
  for (const { nodeId } of world.nodes)
    world.request('node1', { ...add(`vm:${nodeId}`, { failback: false }), nodeId }).catch(() => undefined);
  await world.run(30_000);
  return world;
}

function narrow(world: World, nodeId: number | null, isNarrow = true): void {
  world.network.setNarrow(nodeId, isNarrow);
  world.network.changed();
}

const sizes = [3, 4, 5] as const;

for (const [name, which] of [
  ['of one node', 2],
  ['of all nodes', null],
] as const) {
  t.test(
    `the links ${name} lose large packets: no node is lost, and the resources of one that dies are back in time`,
    async (t) => {
      for (const seed of seeds) {
        for (const size of sizes) {
          const world = await cluster(seed, size);
          narrow(world, which);
          await world.runFor(seed * 10_000);
          const dead = world.node(`node${size}`);
          dead.powerOff();
          const isBack = (): boolean => world.where(`vm:${size}`).some((node) => node !== dead);
          t.ok(await world.runUntil(isBack, world.nowMs + 70_000), `seed ${seed}, ${size} nodes`);
          await world.runFor(200_000);
          t.strictSame(
            world.resets.filter(({ nodeId }) => nodeId !== size),
            [],
          );
          t.same(world.violations, []);
        }
      }
    },
  );
}

t.test('a node with a short lease does not leave the ring for packets that it no longer loses', async (t) => {
  for (const seed of seeds) {
    const world = await cluster(seed, 3, { fenceBoundMs: 15_000, tokenMs: 1_000, consensusMs: 1_200 });
    // Too short to make a node leave, but each outage costs a pulse.
    for (let outage = 0; outage < 6; outage++) {
      world.setLinks([[2, 3]], false);
      await world.runFor(1_000);
      world.heal();
      await world.runFor(2_000);
    }
    await world.runFor(1_000);
    t.ok(world.node(3).agent?.node.cluster?.badLinks.present, `seed ${seed}: the link still counts as bad`);
    narrow(world, 1);
    await world.runFor(60_000);
    t.strictSame(world.resets, [], `seed ${seed}`);
  }
});
