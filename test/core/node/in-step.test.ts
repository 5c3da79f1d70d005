import t from 'tap';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';

t.test('idle nodes send their heartbeats together, once a second', async (t) => {
  for (const seed of [1, 2, 3]) {
    const sentMs: number[] = [];
    const world = newWorld({ seed, nodes: 5, options: { observer: { sent: () => void sentMs.push(world.nowMs) } } });
    await world.run(30_000);
    sentMs.length = 0;
    await world.runFor(20_000);
    const bursts = sentMs.filter((atMs, i) => atMs - (sentMs[i - 1] ?? 0) > 50).length;
    t.ok(bursts <= 21 && sentMs.length >= 5 * 19 && sentMs.length <= 5 * 21, `${sentMs.length} in ${bursts} bursts`);
  }
});
