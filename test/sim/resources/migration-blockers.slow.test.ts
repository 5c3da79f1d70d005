/** What a node's driver says cannot leave stays there, and keeps running. */

import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { LocalControl, type Reports } from '../../../src/control/local-control.js';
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

/** A migration of vm:1 to node1 has been requested during its backup. */
async function duringJob() {
  const { world, operations } = await onNode3('vm:1');
  const end = world.resources.block('vm:1', 3, false, true);
  await request(world, { type: 'resource-move', sid: 'vm:1', kind: 'migrate', nodeId: 1 });
  await world.runFor(5_000);
  return { world, operations, end, record: () => world.state.services['vm:1'] };
}

t.test('a migration that waits for a backup does not time out, even in maintenance', async (t) => {
  const { world, operations, end, record } = await duringJob();
  await request(world, maintenance);
  await world.runFor(300_000);
  t.match([operations.length, record()], [0, { state: 'migrate', failedMoves: 0 }]);
  t.match(statusOf(world.node(1)).services, [{ detail: 'simulated: it waits for its job' }]);
  world.setBehaviour('vm:1', { migrateMs: [25_000, 25_000] });
  end();
  await world.runFor(40_000);
  t.strictSame([operations, hostsOf(world, 'vm:1'), world.violations], [['migrate'], '1', []]);
});

for (const [fault, offMs] of [
  ['reboots at once', 0],
  ['reboots', 20_000],
  ['is fenced, and returns', 90_000],
] as const)
  t.test(`a migration that waits for a backup is cancelled if its target ${fault}`, async (t) => {
    const { world, end, record } = await duringJob();
    world.node(1).powerOff();
    await world.runFor(offMs);
    world.node(1).powerOn();
    await world.runFor(30_000);
    end();
    await world.runFor(40_000);
    t.strictSame([record()?.state, hostsOf(world, 'vm:1'), world.violations], ['started', '3', []]);
  });

t.test('a migration that waits for a backup survives the loss of a third node', async (t) => {
  const { world, end } = await duringJob();
  world.node(2).powerOff();
  await world.runFor(90_000);
  end();
  await world.runFor(40_000);
  t.strictSame([hostsOf(world, 'vm:1'), world.violations], ['1', []]);
});

t.test('a migration that waits for a backup holds no worker', async (t) => {
  const { world } = await duringJob();
  await request(world, { ...add('vm:2'), nodeId: 3 });
  await request(world, { type: 'options-set', changes: { maxWorkers: 1 } });
  await world.runFor(15_000);
  await request(world, maintenance);
  t.ok(await within(world, 20, () => /^[12]$/.test(hostsOf(world, 'vm:2'))));
});

t.test('neither a stop nor a shutdown waits for a backup for ever', async (t) => {
  const stopped = await duringJob();
  await request(stopped.world, { type: 'resource-stop', sid: 'vm:1', timeoutS: null });
  t.ok(await within(stopped.world, 25, () => stopped.record()?.state === 'stopped'));
  const { world } = await duringJob();
  await request(world, { type: 'options-set', changes: { shutdownPolicy: 'migrate' } });
  void world.node(3).agent?.prepareShutdown('poweroff');
  t.ok(await within(world, 90, () => /^[12]$/.test(hostsOf(world, 'vm:1'))));
});

t.test('a relocation that would abort a backup is refused', async (t) => {
  const { world } = await onNode3('vm:1', { definition: '<domain/>' });
  const end = world.resources.block('vm:1', 3, false, true);
  await world.runFor(2_000);
  const { agent } = world.node(1);
  if (agent === null) return t.fail();
  const { changes } = new LocalControl(agent, new Map(), {} as Reports);
  const relocate = async () => {
    let answer: unknown = null;
    const note = (result: unknown): void => {
      answer = result;
    };
    changes.mutate({ path: '/v1/resources/{sid}/relocate', name: 'vm:1', body: { node: 'node1' } }).then(note, note);
    // The request waits in real time.
    while (answer === null) await world.runFor(200).then(() => sleep(50));
    return answer;
  };
  t.match(await relocate(), { code: 'HF_CONFLICT', message: /cannot be stopped for a move/ });
  end();
  t.match(await relocate(), { subject: 'vm:1' }, 'right after its end, which is not reported yet');
  t.ok(await within(world, 30, () => hostsOf(world, 'vm:1') === '1'));
});

for (const [name, kind, sid] of [
  ['a relocation', 'relocate', 'vm:1'],
  ['the restart of a guest that does not migrate live', 'migrate', 'ct:1'],
] as const)
  t.test(`${name} aborts no backup that began just before it`, async (t) => {
    const { world, operations } = await onNode3(sid);
    const move = { type: 'resource-move', sid, kind, nodeId: 1 } as const;
    const end = world.resources.block(sid, 3, false, true);
    await request(world, move);
    await world.runFor(30_000);
    t.strictSame([operations, hostsOf(world, sid)], [[], '3']);
    t.match(world.state.services[sid], {
      state: 'started',
      order: null,
      reason: /node1 failed: simulated: it has a job/,
    });
    end();
    await request(world, move);
    await world.runFor(30_000);
    t.strictSame([operations, hostsOf(world, sid), world.violations], [['stop', 'start'], '1', []]);
  });

t.test('a drain says which backup it waits for', async (t) => {
  const { world } = await onNode3('vm:1');
  world.resources.block('vm:1', 3, false, true);
  await world.runFor(2_000);
  await request(world, maintenance);
  await world.runFor(5_000);
  t.strictSame(statusOf(world.node(1)).nodes[2]?.staying, [{ sid: 'vm:1', reason: 'simulated: it is in use' }]);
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
