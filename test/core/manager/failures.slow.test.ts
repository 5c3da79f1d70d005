/** Resources that cannot start or stop. No operator intervenes after the fault has begun. */

import t from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { ResourceFault } from '../../../src/sim/world/resource-faults.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';

/** A resource runs again this soon after the cause of its failure is gone. */
const limitMs = 300_000;
const missing: ResourceFault = { kind: 'fail', permanent: true, detail: 'its disk is missing' };

async function ask(world: World, command: Command): Promise<void> {
  await Promise.all([world.request('node1', command), world.runFor(1_000)]);
}

function placesOf(world: World): string[] {
  return world.where('vm:1').map(({ name }) => name);
}

const set = (requested: 'started' | 'disabled'): Command => {
  return { type: 'resource-set', sid: 'vm:1', changes: { requested }, unset: [] };
};

t.test('a resource starts automatically when its storage appears, ten minutes after a power cut', async (t) => {
  for (const fault of [missing, { kind: 'fail', detail: 'the database finds no files' } as const]) {
    const { world } = await clusterWithService({ seed: 3, nodes: 3 });
    world.setBehaviour('vm:1', { fault: ({ operation }) => (operation === 'start' ? fault : null) });
    for (const node of world.nodes) node.powerOff();
    await world.runFor(10_000);
    for (const node of world.nodes) node.powerOn();
    await world.runFor(600_000);
    t.equal(world.where('vm:1').length, 0);
    world.setBehaviour('vm:1', null);
    await world.runUntil(() => world.where('vm:1').length > 0, world.nowMs + limitMs);
    t.equal(world.where('vm:1').length, 1);
    t.same(world.violations, []);
  }
});

t.test('view changes do not delay the next attempt after an error', async (t) => {
  const { world } = await clusterWithService({ seed: 3, nodes: 3 });
  world.setBehaviour('vm:1', { fault: ({ operation }) => (operation === 'start' ? missing : null) });
  for (const node of world.where('vm:1')) node.setRunning('vm:1', false);
  await world.runFor(900_000);
  await world.runUntil(() => world.state.services['vm:1']?.state === 'error', world.nowMs + limitMs);
  world.setBehaviour('vm:1', null);
  for (let i = 0; i < 3; i++) {
    world.node(1).killAgent(500);
    await world.runFor(100_000);
  }
  t.equal(world.where('vm:1').length, 1);
});

t.test('no node is reset because a resource that it could not start cannot be stopped either', async (t) => {
  const { world } = await clusterWithService({ seed: 3, nodes: 3 });
  for (const node of world.nodes) node.powerOff();
  await world.runFor(10_000);
  for (const node of world.nodes) node.powerOn();
  const cutMs = world.nowMs;
  world.setBehaviour('vm:1', { fault: () => missing });
  await world.runFor(600_000);
  t.equal(world.where('vm:1').length, 0);
  t.same(
    world.resets.filter(({ atMs }) => atMs > cutMs),
    [],
  );
  world.setBehaviour('vm:1', null);
  await world.runUntil(() => world.where('vm:1').length > 0, world.nowMs + limitMs);
  t.equal(world.where('vm:1').length, 1);
  t.same(world.violations, []);
});

t.test('a resource waits for the only node that has its device', async (t) => {
  const { world, host } = await clusterWithService({ seed: 4, nodes: 3 });
  const only = host.nodeId;
  world.setBehaviour('vm:1', {
    fault: ({ operation, nodeId }) => (operation === 'start' && nodeId !== only ? missing : null),
  });
  host.powerOff();
  await world.runFor(600_000);
  t.equal(world.where('vm:1').length, 0);
  host.powerOn();
  await world.runUntil(() => world.where('vm:1').length > 0, world.nowMs + limitMs);
  t.same(placesOf(world), [host.name]);
  t.same(world.violations, []);
});

t.test('a resource keeps running where it cannot be monitored, and starts nowhere else', async (t) => {
  const { world, host } = await clusterWithService({ seed: 6, nodes: 3 });
  world.setBehaviour('vm:1', { fault: ({ nodeId }) => (nodeId === host.nodeId ? missing : null) });
  await world.runFor(600_000);
  t.same(placesOf(world), [host.name]);
  t.same([...world.violations, ...world.resets], []);
});

t.test('a stop that cannot begin for a while is not a failure', async (t) => {
  const { world } = await clusterWithService({ seed: 7, nodes: 3 });
  world.setBehaviour('vm:1', { fault: () => ({ kind: 'unbegun' }) });
  await ask(world, set('disabled'));
  await world.runFor(60_000);
  t.match(world.state.services['vm:1'], { state: 'request_stop' });
  world.setBehaviour('vm:1', null);
  await world.runFor(10_000);
  t.match(world.state.services['vm:1'], { state: 'stopped' });
  t.same(placesOf(world), []);
});

t.test('a node that cannot probe one resource does not block the others', async (t) => {
  const { world } = await clusterWithService({ seed: 5, nodes: 3 });
  await ask(world, add('vm:2', { requested: 'stopped' }));
  await ask(world, set('disabled'));
  const fault: ResourceFault = { kind: 'fail', detail: 'it does not answer' };
  world.setBehaviour('vm:2', { fault: ({ nodeId }) => (nodeId === 3 ? fault : null) });
  world.node(3).killAgent(1_000);
  await world.runFor(60_000);
  await ask(world, set('started'));
  t.ok(await world.runUntil(() => world.where('vm:1').length > 0, world.nowMs + 4_000), 'as soon as otherwise');
});

t.test('a resource that was started manually is found before it is started', async (t) => {
  for (const waitMs of [1_000, 90_000]) {
    const { world, host, others } = await clusterWithService({ seed: 8, nodes: 3 });
    await ask(world, set('disabled'));
    await world.runFor(10_000);
    // The probe that follows libvirt's event fails, so the start goes unnoticed.
    world.setBehaviour('vm:1', { fault: () => ({ kind: 'unbegun' }) });
    host.setRunning('vm:1', true);
    await world.runFor(1_500);
    world.setBehaviour('vm:1', null);
    const nodes = others.map(({ name }) => ({ name, priority: 1 }));
    const rule = {
      id: 'r',
      type: 'node-affinity',
      affinity: 'positive',
      strict: false,
      disabled: false,
      comment: '',
    } as const;
    await ask(world, { type: 'rule-set', mode: 'add', rule: { ...rule, resources: ['vm:1'], nodes } });
    await world.runFor(waitMs);
    t.equal(world.where('vm:1').length, waitMs < 60_000 ? 1 : 0, 'what is not to run is stopped after a while');
    await ask(world, set('started'));
    await world.runFor(60_000);
    t.equal(world.where('vm:1').length, 1);
    t.ok(others.includes(world.where('vm:1')[0] ?? host));
    t.same(world.violations, []);
  }
});

t.test('a resource that was started and then moved manually is found where it is', async (t) => {
  const { world, host, others } = await clusterWithService({ seed: 8, nodes: 3 });
  await ask(world, set('disabled'));
  await world.runFor(20_000);
  const { watchdog } = host;
  if (watchdog === null) throw new Error('there is no watchdog');
  // Without one, the resource cannot be stopped there.
  watchdog.trouble = 'open';
  host.setRunning('vm:1', true);
  await world.runFor(70_000);
  t.match(world.state.services['vm:1'], { state: 'stopped', nodeId: host.nodeId });
  host.setRunning('vm:1', false);
  others[0]?.setRunning('vm:1', true);
  watchdog.trouble = null;
  await ask(world, set('started'));
  await world.runFor(60_000);
  t.equal(world.where('vm:1').length, 1);
  t.same(world.violations, []);
});

t.test('another node waits for the last writes of a resource that was killed', async (t) => {
  const { world, host, others } = await clusterWithService({ seed: 9, nodes: 3 });
  world.setBehaviour('vm:1', { fault: () => ({ kind: 'killed', waitMs: 100_000 }) });
  const [target] = others;
  await ask(world, { type: 'resource-move', sid: 'vm:1', kind: 'relocate', nodeId: target?.nodeId ?? 0 });
  await world.runFor(60_000);
  t.same(placesOf(world), [host.name], 'it still writes');
  await world.runFor(60_000);
  t.same(placesOf(world), [target?.name]);
  t.same(world.violations, []);
});

t.test('a resource that breaks as it arrives is not started on a third node', async (t) => {
  const { world, host, others } = await clusterWithService({ seed: 5, nodes: 3 });
  const nodeId = others[0]?.nodeId ?? 0;
  // The third node is the least loaded.
  for (const sid of ['vm:2', 'vm:3']) await ask(world, { ...add(sid), nodeId });
  await world.runFor(10_000);
  const { bootId } = host;
  world.setBehaviour('vm:1', {
    fault: ({ operation, runs }) =>
      operation === 'monitor' && runs && host.bootId === bootId ? { kind: 'lie', outcome: 'failed' } : null,
  });
  await ask(world, { type: 'resource-move', sid: 'vm:1', kind: 'migrate', nodeId });
  await world.runUntil(() => !host.running.has('vm:1'), world.nowMs + 60_000);
  host.powerOff();
  await world.runFor(60_000);
  world.setBehaviour('vm:1', null);
  await world.runFor(60_000);
  t.same(placesOf(world), [others[0]?.name]);
  t.match(world.state.services['vm:1'], { state: 'started', running: true });
  t.same(world.violations, []);
});

t.test('a node in maintenance is drained although nothing can migrate live from it', async (t) => {
  const { world, host } = await clusterWithService({ seed: 10, nodes: 3 });
  const fault: ResourceFault = { kind: 'fail', detail: 'Host key verification failed' };
  world.setBehaviour('vm:1', { fault: ({ operation }) => (operation === 'migrate' ? fault : null) });
  await ask(world, { type: 'node-maintenance', nodeId: host.nodeId, enabled: true });
  await world.runFor(600_000);
  t.same(placesOf(world), [host.name], 'the operator has time to fix it');
  await world.runUntil(() => !placesOf(world).includes(host.name), world.nowMs + 1_800_000);
  await world.runFor(10_000);
  t.equal(placesOf(world).length, 1);
  t.notOk(placesOf(world).includes(host.name));
  t.same(world.violations, []);
});

t.test('resources that are kept together stay off a preferred node on which one of them does not start', async (t) => {
  const { world, host } = await clusterWithService({ seed: 6, nodes: 3 });
  await ask(world, add('vm:2'));
  await ask(world, add('vm:3'));
  const together = ['vm:1', 'vm:2', 'vm:3'];
  const about = { disabled: false, comment: '' };
  await ask(world, {
    type: 'rule-set',
    mode: 'add',
    rule: { ...about, id: 'near', type: 'resource-affinity', resources: together, affinity: 'positive' },
  });
  await world.runFor(20_000);
  world.setBehaviour('vm:1', {
    fault: ({ operation, nodeId }) => (operation === 'start' && nodeId !== host.nodeId ? missing : null),
  });
  const nodes = world.nodes.filter((node) => node !== host).map(({ name }) => ({ name, priority: 0 }));
  const far = { ...about, id: 'far', type: 'node-affinity', resources: together, nodes, strict: false } as const;
  await ask(world, { type: 'rule-set', mode: 'add', rule: { ...far, affinity: 'positive' } });
  for (const node of world.nodes) node.powerOff();
  await world.runFor(10_000);
  for (const node of world.nodes) node.powerOn();
  await world.runFor(2 * limitMs);
  t.same(
    together.map((sid) => world.where(sid).map(({ name }) => name)),
    together.map(() => [host.name]),
  );
  t.same(world.violations, []);
});

t.test('a resource whose longest delay is over is retried as soon as its node is back', async (t) => {
  const { world } = await clusterWithService({ seed: 3, nodes: 3 }, 3);
  await ask(world, { type: 'resource-set', sid: 'vm:1', changes: { maxRelocate: 0 }, unset: [] });
  await ask(world, { type: 'options-set', changes: { retryErrors: true } });
  const rule = { id: 'r', resources: ['vm:1'], nodes: [{ name: 'node3', priority: 0 }], strict: true } as const;
  const rest = { type: 'node-affinity', affinity: 'positive', disabled: false, comment: '' } as const;
  await ask(world, { type: 'rule-set', rule: { ...rule, ...rest }, mode: 'add' });
  world.setBehaviour('vm:1', { fault: ({ operation }) => (operation === 'start' ? missing : null) });
  world.node(3).setRunning('vm:1', false);
  t.ok(await world.runUntil(() => world.state.services['vm:1']?.state === 'error', world.nowMs + 60_000));
  // Without a watchdog, nothing proves that it is stopped there.
  await ask(world, { type: 'disarm', mode: 'freeze' });
  await world.runFor(15_000);
  world.networkOff(3);
  await world.runFor(10_000);
  await ask(world, { type: 'arm' });
  await world.runFor(200_000);
  t.equal(world.state.services['vm:1']?.state, 'error');
  world.setBehaviour('vm:1', null);
  world.networkOn(3);
  await world.runFor(15_000);
  t.strictSame(placesOf(world), ['node3']);
});

t.test('a new leader does not restart the delay after a failed start', async (t) => {
  const { world } = await clusterWithService({ seed: 3, nodes: 3 }, 3);
  await ask(world, { type: 'options-set', changes: { retryErrors: true } });
  world.setBehaviour('vm:1', { fault: ({ operation }) => (operation === 'start' ? missing : null) });
  world.node(3).setRunning('vm:1', false);
  t.ok(await world.runUntil(() => world.state.services['vm:1']?.state === 'error', world.nowMs + 60_000));
  world.setBehaviour('vm:1', null);
  await world.runFor(20_000);
  world.node(1).killAgent(300);
  await world.runFor(15_000);
  t.equal(placesOf(world).length, 1);
});
