import t from 'tap';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';

t.test('with the policy freeze, a resource waits for its node without a limit, unless one is set', async (t) => {
  for (const [changes, moves] of [
    [{ shutdownPolicy: 'freeze' }, false],
    [{ shutdownPolicy: 'freeze', freezeLimitS: 600 }, true],
    [{ shutdownPolicy: 'freeze', freezeLimitS: 300 }, true],
    [{ shutdownPolicy: 'conditional' }, true],
  ] as const) {
    const { world, host, others } = await clusterWithService({ seed: 3, nodes: 3 });
    const changed = world.request('node1', { type: 'options-set', changes });
    await world.runFor(1_000);
    await changed;
    host.shutDown('reboot', 10_000_000);
    await world.runFor(700_000);
    t.equal(
      world.where('vm:1').some((node) => others.includes(node)),
      moves,
      JSON.stringify(changes),
    );
    t.same(world.violations, []);
  }
});
