/** A change of the parameters of a running resource stops it with the old ones, and starts it with the new ones. */

import t from 'tap';
import type { BatchPart, Command } from '../../../src/core/state/cluster-state.js';
import type { ResourceSettings } from '../../../src/core/state/settings.js';
import type { WorldOptions } from '../../../src/sim/world/options.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { within } from '../../fixtures/sim/cluster-shutdown.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';
import { clusterWith, detailOf, hostsOf, request } from '../../fixtures/sim/workloads.js';

function set(sid: string, changes: Partial<ResourceSettings>): BatchPart {
  return { type: 'resource-set', sid, changes, unset: [] };
}
const use = (dir: string, sid = 'ocf:fs') => set(sid, { parameters: { dir } });
const on3 = (sid: string, dir: string, more: Partial<ResourceSettings> = {}): Command => ({
  ...add(sid, { agent: 'ocf:heartbeat:Dummy', parameters: { dir }, ...more }),
  nodeId: 3,
});
const database = on3('ocf:db', 'db', { requires: ['ocf:fs'], stack: 'db' });
const failing = (failed: string) => ({
  fault: ({ operation }: { operation: string }) => (operation === failed ? ({ kind: 'fail' } as const) : null),
});

/** ocf:fs runs on node3 with `a`, and takes 20 s to stop. `seen` has its later starts and stops, such as `stop a@3`. */
async function running(others: readonly Command[] = [], settings: Partial<ResourceSettings> = {}) {
  const seen: string[] = [];
  const cluster: { world?: World } = {};
  const observer: WorldOptions['observer'] = {
    operation: ({ sid, nodeId, operation }) => {
      const dir = cluster.world?.node(nodeId).agent?.node.log.committed.services[sid]?.parameters.dir;
      if (operation !== 'monitor' && dir !== undefined) seen.push(`${operation} ${dir}@${nodeId}`);
    },
  };
  const { world } = await clusterWith([on3('ocf:fs', 'a', { stack: 'db', ...settings }), ...others], { observer });
  cluster.world = world;
  world.setBehaviour('ocf:fs', { stopMs: [20_000, 20_000] });
  const runsWith = (dir: string, seconds = 200) =>
    within(world, seconds, () => {
      const { running, parameters, requested, pendingChange } = world.state.services['ocf:fs'] ?? {};
      return running === true && parameters?.dir === dir && requested === 'started' && pendingChange === undefined;
    });
  return { world, seen, runsWith };
}

t.test('its stack restarts around it on the same node, and it is never shown as stopped on purpose', async (t) => {
  const { world, seen, runsWith } = await running([database]);
  await request(world, use('b'));
  const shown = statusOf(world.node(1)).services.find(({ sid }) => sid === 'ocf:fs');
  t.match(shown, { requested: 'started', hasPendingChange: true });
  t.ok(await runsWith('b'));
  await world.runFor(10_000);
  t.equal(seen.join(', '), 'stop db@3, stop a@3, start b@3, start db@3');
  await request(world, use('b'));
  await world.runFor(10_000);
  t.equal(seen.length, 4, 'the same value again restarts nothing');
  t.strictSame(world.violations, []);
});

type Interruption = readonly [(world: World) => unknown, string, RegExp];
const interruptions: Readonly<Record<string, Interruption>> = {
  'a second change': [(world) => request(world, use('c')), 'c', /^stop a@3, start c@3$/],
  'the old value again': [(world) => request(world, use('a')), 'a', /^stop a@3, start a@3$/],
  'a request to start': [(w) => request(w, set('ocf:fs', { requested: 'started' })), 'b', /^stop a@3, start b@3$/],
  'a restart of its agent': [(world) => world.node(3).killAgent(2_000), 'b', /^(stop a@3, )+start b@3$/],
  'the loss of its node': [(world) => world.node(3).powerOff(), 'b', /^stop a@3, start b@[12]$/],
  'the loss of the leader': [(world) => world.node(1).powerOff(), 'b', /^stop a@3, start b@3$/],
};
for (const [name, [interrupt, dir, expected]] of Object.entries(interruptions))
  t.test(`during its stop: ${name}`, async (t) => {
    const { world, seen, runsWith } = await running();
    await request(world, use('b'));
    await interrupt(world);
    t.ok(await runsWith(dir));
    t.match(seen.join(', '), expected);
    t.strictSame(world.violations, []);
  });

t.test('a copy that was started by hand meanwhile is stopped with the old parameters too', async (t) => {
  const { world, seen, runsWith } = await running();
  await request(world, use('b'));
  await world.runFor(18_000);
  world.node(1).setRunning('ocf:fs', true);
  t.ok(await runsWith('b'));
  t.match(seen.join(', '), /^stop a@3, stop a@1, start b@\d$/);
});

t.test('the old parameters are kept until every node has probed them', async (t) => {
  const { world } = await running();
  const hangs = ({ operation, nodeId }: { operation: string; nodeId: number }) =>
    operation === 'monitor' && nodeId === 1 ? ({ kind: 'hang' } as const) : null;
  world.setBehaviour('ocf:fs', { stopMs: [5_000, 5_000], fault: hangs });
  await request(world, use('b'));
  await world.runFor(45_000);
  t.match(world.state.services['ocf:fs'], { state: 'stopped', parameters: { dir: 'a' } });
});

t.test('a stop that is requested meanwhile is final, and the change is still made', async (t) => {
  const { world, seen } = await running();
  await request(world, use('b'), { type: 'resource-stop', sid: 'ocf:fs', timeoutS: null });
  await world.runFor(60_000);
  t.same(seen, ['stop a@3']);
  t.match(world.state.services['ocf:fs'], { requested: 'stopped', parameters: { dir: 'b' }, pendingChange: undefined });
});

t.test('after a failed stop it keeps the old parameters until a stop succeeds', async (t) => {
  const { world, seen, runsWith } = await running([], { onStopFailure: 'error' });
  world.setBehaviour('ocf:fs', { stopMs: [1_000, 1_000], ...failing('stop') });
  await request(world, use('b'));
  await world.runFor(200_000);
  t.match(world.state.services['ocf:fs'], { state: 'error', requested: 'started', parameters: { dir: 'a' } });
  world.setBehaviour('ocf:fs', null);
  t.ok(await runsWith('b'));
  t.match(seen.join(', '), /^(stop a@3, ){2,}start b@\d$/);
});

t.test('a node that cannot stop it is reset, and another starts it with the new parameters', async (t) => {
  const { world, seen, runsWith } = await running();
  const { fault } = failing('stop');
  world.setBehaviour('ocf:fs', { stopMs: [1_000, 1_000], fault: (call) => (call.runs ? fault(call) : null) });
  await request(world, use('b'));
  t.ok(await runsWith('b', 400));
  t.match(seen.join(', '), /^(stop a@3, )+start b@[12]$/);
  t.strictSame(world.violations, []);
});

t.test('a corrected parameter ends the state error at once, even without automatic retries', async (t) => {
  const { world, runsWith } = await running([{ type: 'options-set', changes: { retryErrors: false } }]);
  world.setBehaviour('ocf:fs', { stopMs: [1_000, 1_000], ...failing('start') });
  await request(world, use('typo'));
  t.ok(await within(world, 200, () => world.state.services['ocf:fs']?.state === 'error'));
  world.setBehaviour('ocf:fs', null);
  await request(world, use('b'));
  t.ok(await runsWith('b', 15));
});

t.test('the old value cancels a change that waits for a dependant which cannot be stopped', async (t) => {
  const { world, seen, runsWith } = await running([database, set('ocf:db', { onStopFailure: 'error' })]);
  world.setBehaviour('ocf:db', failing('stop'));
  await request(world, use('b'));
  await world.runFor(60_000);
  await request(world, use('a'));
  t.ok(await runsWith('a', 20));
  t.notMatch(seen.join(', '), / [ab]@/);
});

t.test('a resource that is given its old value waits until it has stopped', async (t) => {
  const { world, runsWith } = await running([{ ...on3('ocf:other', 'b'), nodeId: 2 } as Command]);
  await request(world, { type: 'batch', parts: [use('b'), use('a', 'ocf:other')] });
  await world.runFor(15_000);
  t.equal(hostsOf(world, 'ocf:fs', 'ocf:other'), '3 -');
  t.match(detailOf(world, 'ocf:other'), /ocf:fs may be the same workload until it has stopped/);
  t.ok(await runsWith('b'));
  t.ok(await within(world, 30, () => hostsOf(world, 'ocf:other') !== '-'));
});

t.test('a run that was unmanaged meanwhile is still stopped with the old parameters', async (t) => {
  const { world, seen, runsWith } = await running([database]);
  world.setBehaviour('ocf:db', { stopMs: [20_000, 20_000] });
  await request(world, use('b'), set('ocf:fs', { requested: 'ignored' }));
  await world.runFor(40_000);
  t.match(world.state.services['ocf:fs'], { state: 'ignored', parameters: { dir: 'a' } });
  await request(world, set('ocf:fs', { requested: 'started' }));
  t.ok(await runsWith('b'));
  t.same(
    seen.filter((each) => !each.includes('db')),
    ['stop a@3', 'start b@3'],
  );
});

t.test('a disarmed cluster refuses it, because it would stop nothing', async (t) => {
  const { world } = await running();
  await request(world, { type: 'disarm', mode: 'freeze' });
  await t.rejects(request(world, use('b')), { code: 'HF_CONFLICT', message: /run 'holdfast arm' first/ });
});
