/** An excuse covers the case that it names, and none of its neighbours. */

import t from 'tap';
import { oldestVersion } from '../../../src/core/versions.js';
import { recordWithDevices } from '../../../src/sim/fuzz/fence-device-faults.js';
import { Settling } from '../../../src/sim/fuzz/liveness.js';
import { add } from '../../fixtures/core/add-resource.js';
import { checked } from '../../fixtures/sim/checked-cluster.js';

const forEver = [1e9, 1e9] as const;

t.test('a failover is promised although a bystander keeps leaving the ring', async (t) => {
  for (const starts of [true, false]) {
    const { world, ask, inject, run } = await checked(5);
    ask({ type: 'node-maintenance', nodeId: 4, enabled: true });
    await run(1);
    if (!starts) world.setBehaviour('vm:1', { startMs: forEver });
    inject({ kind: 'power-off', nodes: [5] });
    for (let i = 0; i < 8; i++) {
      inject({ kind: 'cable', node: 4, plugged: i % 2 === 1 });
      await run(15);
    }
    t.equal(await run(0), starts ? undefined : 'no-failover');
  }
});

t.test('an exception on a node that does not lead excuses nothing, even beside an older agent', async (t) => {
  const nodes = [1, 2, 3, 4, 5].map((nodeId) => ({ nodeId, name: `node${nodeId}`, protocol: oldestVersion }));
  const { world, inject, run } = await checked(5, { nodes });
  world.setBehaviour('vm:1', { startMs: forEver });
  inject({ kind: 'bug', nodes: [4], bug: { part: 'manager' } });
  inject({ kind: 'power-off', nodes: [5] });
  t.equal(await run(90), 'no-failover');
});

t.test('an operation that failed before a node was lost does not excuse its failover', async (t) => {
  const { world, inject, run } = await checked(3);
  inject({ kind: 'resource-behaves', sid: 'vm:1', how: 'fails', rate: 1, seed: 1 });
  await world.runUntil(() => world.node(3).hasFailedToStop('vm:1'), world.nowMs + 60_000);
  inject({ kind: 'resource-behaves', sid: 'vm:1', how: 'well', rate: 0, seed: 1 });
  world.setBehaviour('vm:1', { startMs: forEver });
  inject({ kind: 'power-off', nodes: [3] });
  t.equal(await run(120), 'no-failover');
});

t.test('a resource that keeps failing does not excuse a log that keeps growing', async (t) => {
  const { world, checker, ask, run } = await checked(3);
  ask(add('fa:1900', { requested: 'stopped' }));
  const settling = new Settling({ world, verdict: checker.verdict, pleasOf: () => ({}), ask: () => undefined });
  for (let i = 0; i < 10; i++) {
    ask({ type: 'options-set', changes: { maxWorkers: 1 + i } });
    await run(2);
    settling.check();
  }
  settling.conclude();
  t.match(checker.verdict.violation, { rule: 'liveness', text: /the log grows/ });
});

t.test('the reset of a fenced node is excused only if it kills no unmanaged guest', async (t) => {
  for (const count of [0, 2]) {
    const { world, ask, inject, run, reset } = await checked(3);
    inject({ kind: 'unmanaged-guests', node: 2, count: 2 });
    inject({ kind: 'cable', node: 2, plugged: false });
    await run(20);
    ask({ type: 'node-fenced', nodeId: 2, bootId: world.node(2).bootId, proof: 'operator' });
    await run(2);
    inject({ kind: 'cable', node: 2, plugged: true });
    await run(70);
    inject({ kind: 'unmanaged-guests', node: 2, count });
    t.equal(await run(20), undefined);
    t.equal(reset(2), count === 0 ? undefined : 'reset-healthy');
  }
});

t.test('a hypervisor that refuses excuses nothing once the node is fenced', async (t) => {
  const { world, inject, run } = await checked(3, { initial: recordWithDevices(true) });
  world.setBehaviour('vm:1', { startMs: forEver });
  inject({ kind: 'bmc', node: 3, how: 'refuses' });
  inject({ kind: 'power-off', nodes: [3] });
  t.equal(await run(75), 'no-failover');
});
