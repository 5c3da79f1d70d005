import t from 'tap';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';
import { request } from '../../fixtures/sim/workloads.js';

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

t.test('a move and a stop are logged with their causes', async (t) => {
  const lines: string[] = [];
  const { world, host } = await clusterWithService({
    seed: 1,
    nodes: 3,
    options: { log: ({ text }) => void (/^(moving|stopping) vm:1/.test(text) && lines.push(text)) },
  });
  await request(world, { type: 'node-maintenance', nodeId: host.nodeId, enabled: true });
  await world.runFor(20_000);
  await request(world, { type: 'resource-stop', sid: 'vm:1', timeoutS: null });
  await world.runFor(10_000);
  t.match(lines, [new RegExp(`^moving vm:1: ${host.name} is in maintenance; `), /^stopping vm:1: .*requested/]);
});
