/** The agent, with health probes around its driver that reach a real socket. */

import { type AddressInfo, createServer } from 'node:net';
import t from 'tap';
import { withProbes } from '../../src/host/drivers/health-probes.js';
import { type World, world } from '../fixtures/agent/fake-ports.js';
import { add } from '../fixtures/core/add-resource.js';

function times({ logged }: World, text: string): number {
  return logged.filter((line) => line.text.endsWith(text)).length;
}

t.test('a resource whose health probe fails is restarted, with a growing delay', async (t) => {
  const server = createServer((socket) => void socket.on('error', () => undefined).end());
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  const probe = `tcp:127.0.0.1:${(server.address() as AddressInfo).port}`;
  const all = world(undefined, { around: (driver, nowMs) => withProbes(driver, undefined, nowMs) });
  await all.settle();
  const added = all.agent.request(add('ocf:web', { probe, probeFailures: 2, probeStartS: 0 }));
  await all.settle(60_000);
  await added;
  t.equal(times(all, 'ocf:web has started'), 1, 'it runs on while its probe succeeds');

  await new Promise((resolve) => server.close(resolve));
  const reason = `ocf:web is no longer running properly (its probe ${probe} failed 2 times: connection refused)`;
  for (const when of ['', ' in 5 s, since this has happened 2 times', ' in 10 s, since this has happened 3 times']) {
    const isLogged = (): boolean => times(all, `${reason}: restarting it${when}`) > 0;
    for (let waitedS = 0; waitedS < 300 && !isLogged(); waitedS++) await all.settle(1_000);
    t.ok(isLogged(), `restart${when}`);
  }
  await all.settle(15_000);
  const counts = (): number[] => [times(all, 'ocf:web has started'), times(all, 'ocf:web has stopped')];
  t.same(counts(), [4, 3], 'it is stopped before each start');

  const changed = all.agent.request({ type: 'resource-set', sid: 'ocf:web', changes: { probe: '' }, unset: [] });
  await all.settle(60_000);
  await changed;
  t.ok(all.driver.running.has('ocf:web'));
  t.same(counts(), [4, 3], 'without the probe it runs on');
  t.strictSame(all.failures, []);
});
