/** What a node's driver says cannot leave stays there, and keeps running. */

import t from 'tap';
import type { ResourceSettings } from '../../../src/core/state/settings.js';
import { add } from '../../fixtures/core/add-resource.js';
import { within } from '../../fixtures/sim/cluster-shutdown.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';
import { hostsOf, request } from '../../fixtures/sim/workloads.js';

const maintenance = { type: 'node-maintenance', nodeId: 3, enabled: true } as const;

async function onNode3(sid: string, settings: Partial<ResourceSettings> = {}) {
  const operations: string[] = [];
  const operation = (call: { operation: string }) =>
    void (call.operation !== 'monitor' && operations.push(call.operation));
  const world = newWorld({ seed: 1, nodes: 3, options: { observer: { operation } } });
  await world.run(10_000);
  await request(world, { ...add(sid, { timeoutMigrateS: 30, ...settings }), nodeId: 3 });
  await world.runFor(15_000);
  operations.length = 0;
  return { world, operations };
}

t.test('the wait for a lock is no attempt, and the VM migrates live once it is free', async (t) => {
  const { world, operations } = await onNode3('vm:1');
  const unlock = world.resources.block('vm:1', 3, false);
  await world.runFor(2_000);
  await request(world, maintenance);
  await world.runFor(120_000);
  t.strictSame(operations, []);
  unlock();
  await world.runFor(12_000);
  t.strictSame([operations, world.violations], [['migrate'], []]);
  t.not(hostsOf(world, 'vm:1'), '3');
});

t.test('with a lasting blocker it runs on its node in maintenance, and fails over when that dies', async (t) => {
  const { world, operations } = await onNode3('ct:1');
  world.resources.block('ct:1', 3, true);
  await world.runFor(2_000);
  await request(world, maintenance);
  await world.runFor(60_000);
  t.strictSame(operations, []);
  t.match(
    statusOf(world.node(1))
      .warnings.map(({ text }) => text)
      .join('\n'),
    /cannot leave node3, because simulated: it is in use: free it/,
  );
  for (const requested of ['stopped', 'started'] as const) {
    await request(world, { type: 'resource-set', sid: 'ct:1', changes: { requested }, unset: [] });
    await world.runFor(15_000);
  }
  t.strictSame([operations, hostsOf(world, 'ct:1')], [['stop', 'start'], '3']);
  world.node(3).powerOff();
  t.ok(await within(world, 40, () => world.where('ct:1').length === 1));
});

t.test('a blocker does not keep it on a node that shuts down', async (t) => {
  const { world } = await onNode3('ct:1');
  world.resources.block('ct:1', 3, true);
  await request(world, { type: 'options-set', changes: { shutdownPolicy: 'migrate', freezeLimitS: 0 } });
  await world.runFor(2_000);
  void world.node(3).agent?.prepareShutdown('poweroff');
  t.ok(await within(world, 30, () => /^[12]$/.test(hostsOf(world, 'ct:1'))));
});

t.test("with 'wait', maintenance never stops a VM, and each attempt has the whole timeout", async (t) => {
  const { world, operations } = await onNode3('vm:1', { onMigrateFailure: 'wait' });
  world.setBehaviour('vm:1', { migrateMs: [100_000, 100_000] });
  await request(world, maintenance);
  await world.runFor(200_000);
  t.strictSame([...new Set(operations)], ['migrate']);
  t.ok(operations.length > 2 && operations.length < 8, `${operations.length} attempts`);
  world.setBehaviour('vm:1', { migrateMs: [20_000, 20_000] });
  t.ok(await within(world, 300, () => hostsOf(world, 'vm:1') !== '3'));
  t.strictSame([[...new Set(operations)], world.violations], [['migrate'], []]);
});
