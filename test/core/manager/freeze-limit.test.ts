import t from 'tap';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';

t.test('with the policy freeze, a resource waits for its node without a limit, unless one is set', async (t) => {
  for (const [shutdownPolicy, freezeLimitS, moves] of [
    ['freeze', 600, false],
    ['freeze', 300, true],
    ['conditional', 600, true],
  ] as const) {
    const { world, host, others } = await clusterWithService({ seed: 3, nodes: 3 });
    const changed = world.request('node1', { type: 'options-set', changes: { shutdownPolicy, freezeLimitS } });
    await world.runFor(1_000);
    await changed;
    host.shutDown('reboot', 10_000_000);
    await world.runFor(700_000);
    t.equal(
      world.where('vm:1').some((node) => others.includes(node)),
      moves,
      `${shutdownPolicy} ${freezeLimitS}`,
    );
    t.same(world.violations, []);
  }
});
