import t from 'tap';
import { add } from '../fixtures/core/add-resource.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

t.test('a probe is paused for a time, which the status shows, and resumed', async (t) => {
  const cluster = await ServedCluster.start(t, []);
  const { world } = cluster;
  const requests = [add('vm:1', { probe: 'tcp://192.0.2.1:80' }), add('vm:2')].map((each) => world.request(1, each));
  await Promise.all([...requests, world.runFor(10_000)]);
  const leftMs = (): number => (world.state.services['vm:1']?.probePausedUntilMs ?? Date.now()) - Date.now();
  t.match(await cluster.holdfast('probe', 'pause', 'vm:1', '--for', '2h'), { exitCode: 0, stdout: /^paused .* until/ });
  t.equal(Math.round(leftMs() / 600_000), 12);
  t.match((await cluster.holdfast('status')).stdout, /vm:1.*its health probe is paused for/);
  t.match(await cluster.holdfast('probe', 'resume', 'vm:1'), { exitCode: 0 });
  t.notMatch((await cluster.holdfast('status')).stdout, /paused/);
  t.match(await cluster.holdfast('probe', 'pause', 'vm:2'), { exitCode: 3, stderr: /has no health probe/ });
  t.match(await cluster.holdfast('probe', 'pause', 'vm:1', '--for', 'ever'), { exitCode: 2, stderr: /not a duration/ });
});
