import t from 'tap';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';

t.test('a restart after a crash is not logged with the reason for the first start', async (t) => {
  const starts: string[] = [];
  const { world, host } = await clusterWithService({
    seed: 1,
    nodes: 3,
    options: { log: ({ text }) => void (text.startsWith('starting vm:1') && starts.push(text)) },
  });
  const { reason } = world.state.services['vm:1'] ?? {};
  host.setRunning('vm:1', false);
  await world.runFor(30_000);
  t.strictSame(starts, [`starting vm:1: ${reason}`, 'starting vm:1 again']);
});
