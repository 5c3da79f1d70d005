/** `holdfast health` against a simulated cluster. */

import t from 'tap';
import { runHoldfast } from '../fixtures/agent/run-holdfast.js';
import { checkingDrivers } from '../fixtures/configuration.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

t.test('the verdict follows the faults and the mutes', async (t) => {
  const cluster = await ServedCluster.start(t, checkingDrivers, 1, { options: { fenceBoundMs: 60_000 } });
  const { world } = cluster;
  const after = async (...args: string[]) => {
    if (args.length > 0) await cluster.holdfast(...args);
    await world.runFor(90_000);
    const { exitCode, stdout } = await cluster.holdfast('health');
    return `${exitCode} ${stdout}`;
  };
  t.match(
    await after('add', 'ocf:web', '--agent', 'Dummy'),
    /^0 HOLDFAST OK - nodes online: 3 of 3, resources running: 1 \| problems=0;;0;0 warnings=0;0;;0 muted=0;;;0\n$/,
  );
  const fault = ({ operation }: { operation: string }) =>
    operation === 'start' ? ({ kind: 'fail', detail: 'no licence' } as const) : null;
  world.resources.setBehaviour('ocf:db', { fault });
  t.match(
    await after('add', 'ocf:db', '--agent', 'Dummy'),
    /^2 HOLDFAST CRITICAL - ocf:db (is in error|should be running)/,
  );
  t.match(await after('mute', 'resource-down', 'ocf:db'), /^0 .* muted=1/);
  await cluster.holdfast('remove', 'ocf:db');
  world.node(3).powerOff();
  t.match(await after(), /^1 HOLDFAST WARNING - /);
  t.match((await cluster.ask('GET', '/v1/health')).body, { status: 'warning' });
  world.node(2).powerOff();
  t.match(await after(), /^2 HOLDFAST CRITICAL - /);
});

t.test('a resource that cannot be stopped is critical', async (t) => {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  await cluster.holdfast('add', 'ocf:web', '--agent', 'Dummy', '--on-stop-failure', 'error', '--wait');
  const fault = ({ operation }: { operation: string }) =>
    operation === 'stop' ? ({ kind: 'fail', detail: 'busy' } as const) : null;
  cluster.world.resources.setBehaviour('ocf:web', { fault });
  await cluster.holdfast('stop', 'ocf:web');
  await cluster.world.runFor(120_000);
  t.match(await cluster.holdfast('health'), { exitCode: 2, stdout: /ocf:web is in error/ });
});

t.test('a node without its agent is critical', async (t) => {
  t.match(await runHoldfast(['--socket', '/nonexistent/holdfast.sock', 'health']), {
    exitCode: 2,
    stdout: /^HOLDFAST CRITICAL/,
  });
});
