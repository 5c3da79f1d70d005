import t from 'tap';
import { protocolVersion } from '../../../src/core/versions.js';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';

t.test('with the policy freeze, a resource waits for its node without a limit, unless one is set', async (t) => {
  for (const [changes, protocol, moves] of [
    [{ shutdownPolicy: 'freeze' }, protocolVersion, false],
    [{ shutdownPolicy: 'freeze', freezeLimitS: 600 }, protocolVersion, true],
    [{ shutdownPolicy: 'freeze', freezeLimitS: 600 }, 5, false],
    [{ shutdownPolicy: 'freeze', freezeLimitS: 300 }, protocolVersion, true],
    [{ shutdownPolicy: 'conditional' }, protocolVersion, true],
  ] as const) {
    const { world, host, others } = await clusterWithService({ seed: 3, nodes: 3, nodeOptions: { protocol } });
    const changed = world.request('node1', { type: 'options-set', changes });
    await world.runFor(1_000);
    await changed;
    host.shutDown('reboot', 10_000_000);
    await world.runFor(700_000);
    t.equal(
      world.where('vm:1').some((node) => others.includes(node)),
      moves,
      `${JSON.stringify(changes)} at version ${protocol}`,
    );
    t.same(world.violations, []);
  }
});
