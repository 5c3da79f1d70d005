import t from 'tap';
import { shaken } from '../../fixtures/core/changing-times.js';

t.test('no change of the times lets a resource run twice or a node outlive its bound', async (t) => {
  const bounds = new Set<number>();
  for (let seed = 1; seed <= 16; seed++) {
    const world = await shaken(seed, 40);
    t.same(world.violations, [], `seed ${seed}`);
    for (const { fenceBoundMs } of Object.values(world.state.nodes)) bounds.add(fenceBoundMs);
  }
  t.ok(bounds.size >= 2, 'the bound has changed');
});
