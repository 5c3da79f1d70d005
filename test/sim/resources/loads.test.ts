import t from 'tap';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';

t.test('a leader that has heard all members knows the sizes of their nodes', async (t) => {
  for (let seed = 1; seed <= 10; seed++) {
    const world = newWorld({ seed, nodes: 3 });
    await world.run(6_000);
    // Its agent restarts between two load reports of the others, and leads again.
    world.node('node1').endAgent(1_000);
    await world.runFor(500);
    const input = () => world.node('node1').agent?.managerInput() ?? null;
    const hasHeardAll = () => input()?.members.size === 3;
    t.ok(await world.runUntil(hasHeardAll, world.nowMs + 20_000));
    t.strictSame([...(input()?.loads.keys() ?? [])].sort(), [1, 2, 3], `seed ${seed}`);
  }
});
