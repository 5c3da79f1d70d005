import t from 'tap';
import { explain } from '../../../src/core/explain/explanation.js';
import { nodeForStart } from '../../../src/core/placement/placement.js';
import { apply } from '../../../src/core/state/apply/apply.js';
import { type Command, emptyState } from '../../../src/core/state/cluster-state.js';
import { waitsFor } from '../../../src/core/state/dependencies.js';
import type { ServiceState } from '../../../src/core/state/service-states.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ManagerWorld, obliging } from '../../fixtures/core/manager-world.js';
import { apart, world as placementWorld, together } from '../../fixtures/core/placement-world.js';
import { nodeUp, serviceState } from '../../fixtures/core/service-commands.js';
import { newWorld } from '../../fixtures/sim/simulated-cluster.js';

const disable: Command = { type: 'resource-set', sid: 'ocf:a', changes: { requested: 'disabled' }, unset: [] };

t.test('a failed stop leads to error, and is repeated only when the operator asks for it', async (t) => {
  const world = new ManagerWorld(1);
  world.answer = (service) => (service.state === 'request_stop' ? 'error' : obliging(service));
  world.run(add('ocf:a'));
  world.settle();
  t.match(world.service('ocf:a'), { state: 'started', running: true });
  for (const ask of [disable, disable]) {
    world.run(ask);
    t.ok(world.settle() < 10, 'the log comes to rest');
    t.match(world.service('ocf:a'), { state: 'error', reason: 'request_stop error' });
  }
  // The second removal confirms that it may be left running.
  for (let removal = 0; removal < 2; removal++) {
    world.run({ type: 'resource-remove', sid: 'ocf:a', purge: false });
    t.ok(world.settle() < 10);
  }
  t.equal(world.state.services['ocf:a'], undefined, 'a resource that cannot be stopped can still be removed');
});

t.test('a resource starts, stops and is removed as requested', async (t) => {
  const world = new ManagerWorld(1);
  world.run(add('ocf:a'));
  world.settle();
  world.run(disable);
  world.settle();
  t.match(world.service('ocf:a'), { state: 'stopped', nodeId: 1 });
  world.run({ type: 'resource-set', sid: 'ocf:a', changes: { requested: 'started' }, unset: [] });
  world.settle();
  t.match(world.service('ocf:a'), { state: 'started', running: true });
  world.run({ type: 'resource-remove', sid: 'ocf:a', purge: false });
  t.ok(world.settle() < 10);
  t.equal(world.state.services['ocf:a'], undefined);
});

t.test('a resource that was started manually is stopped if it lacks what it requires', (t) => {
  const world = new ManagerWorld(2);
  world.run(add('ocf:a', { requested: 'ignored' }), add('ocf:b', { requires: ['ocf:a'], requested: 'stopped' }));
  world.settle();
  world.run({ type: 'resource-set', sid: 'ocf:b', changes: { requested: 'started' }, unset: [] });
  world.reports.set(2, { strays: ['ocf:b'] });
  world.answer = (service) => (service.state === 'request_stop' ? null : obliging(service));
  world.settle();
  t.match(world.service('ocf:b'), { state: 'request_stop', nodeId: 2, reason: /requires ocf:a/ });
  t.end();
});

t.test('parts of a resource that were found on another node are stopped there before it starts', (t) => {
  const world = new ManagerWorld(2);
  world.reports.set(2, { remains: ['ocf:a'] });
  world.run(add('ocf:a', { requested: 'stopped' }));
  world.answer = (service) => (service.state === 'request_stop' ? null : obliging(service));
  world.settle();
  world.run({ type: 'resource-set', sid: 'ocf:a', changes: { requested: 'started' }, unset: [] });
  world.settle();
  t.match(world.service('ocf:a'), { state: 'request_stop', nodeId: 2 });
  world.reports.delete(2);
  world.answer = obliging;
  world.settle();
  t.match(world.service('ocf:a'), { state: 'started', running: true });
  t.end();
});

t.test('after a change of its parameters, every node probes the resource before it is started', async (t) => {
  const world = new ManagerWorld(2);
  world.run(add('ocf:a', { requested: 'stopped' }));
  world.settle();
  world.reports.set(2, { probedThrough: world.index });
  world.run({ type: 'resource-set', sid: 'ocf:a', changes: { requested: 'started' }, unset: [] });
  const other: Command = { type: 'resource-set', sid: 'ocf:a', changes: { parameters: { id: '7' } }, unset: [] };
  world.run(other);
  world.settle();
  t.match(world.service('ocf:a'), { state: 'request_start' }, 'node2 has only probed the former resource');
  world.reports.set(2, { probedThrough: world.index });
  world.settle();
  t.match(world.service('ocf:a'), { state: 'started' });
});

t.test('the size of all parameters and comments is limited', async (t) => {
  const state = emptyState();
  const parameters = Object.fromEntries(Array.from({ length: 60 }, (_, i) => [`p${i}`, 'x'.repeat(4_000)]));
  const results = Array.from({ length: 30 }, (_, i) => apply(state, { ...add(`ocf:r${i}`), parameters }, i + 1));
  t.equal(results.filter((result) => result.ok).length, 17, '4 MiB have room for 17 of 240 KB');
  t.match(results.at(-1), { ok: false, code: 'HF_CONFLICT', message: /may not exceed 4194304 characters/ });
  const grow: Command = { type: 'resource-set', sid: 'ocf:r0', changes: { comment: 'x'.repeat(4_096) }, unset: [] };
  t.ok(apply(state, grow, 100).ok);
});

t.test('rules count towards the same limit', async (t) => {
  const state = emptyState();
  const resources = Array.from({ length: 1_000 }, (_, i) => `vm:${'1'.repeat(60)}${i}`);
  const rule = { resources, type: 'resource-affinity', affinity: 'positive', disabled: false, comment: '' } as const;
  const results = Array.from({ length: 80 }, (_, i) =>
    apply(state, { type: 'rule-set', rule: { ...rule, id: `r${i}` }, mode: 'add' }, i + 1),
  );
  t.ok(results.at(0)?.ok);
  t.match(results.at(-1), { ok: false, code: 'HF_CONFLICT', message: /may not exceed 4194304 characters/ });
  t.equal(
    Object.keys(state.rules).length,
    results.filter((result) => result.ok).length,
    'a refused rule is not stored',
  );
});

t.test(
  'a resource that cannot be stopped for its relocation keeps running where it is, and the record says so',
  async (t) => {
    const move: Command = { type: 'resource-move', sid: 'ocf:a', kind: 'relocate', nodeId: 2 };
    const world = new ManagerWorld(2);
    world.run({ ...add('ocf:a'), nodeId: 1 });
    world.settle();
    world.answer = (service) => (service.state === 'relocate' ? 'running' : obliging(service));
    world.run(move);
    t.ok(world.settle() < 10);
    const reason = 'its move to node2 failed: relocate running';
    t.match(world.service('ocf:a'), { state: 'started', nodeId: 1, running: true, failedMoves: 1, reason });
    world.run(move);
    world.round();
    t.match(world.service('ocf:a'), { state: 'relocate' });
    world.answer = (service) => (service.state === 'started' ? null : 'running');
    world.run(disable);
    world.round();
    t.match(world.service('ocf:a'), { state: 'request_stop', nodeId: 1 }, 'it is no longer wanted');
  },
);

t.test('the delay after a failed move is over when the resource has kept running for long enough', async (t) => {
  const world = new ManagerWorld(2);
  world.run({ ...add('ocf:a'), nodeId: 1 });
  world.settle();
  world.answer = (service) => (service.state === 'relocate' ? 'running' : obliging(service));
  world.run({ type: 'resource-move', sid: 'ocf:a', kind: 'relocate', nodeId: 2 });
  world.settle();
  t.match(world.service('ocf:a'), { state: 'started', failedMoves: 1 });
  world.nowMs += 60_000;
  world.run({ type: 'node-maintenance', nodeId: 1, enabled: true });
  world.round();
  t.match(world.service('ocf:a'), { state: 'relocate', targetId: 2 });
});

/** ocf:a has failed to start on node1, and runs on node2. */
function failedOnNode1(): ManagerWorld {
  const world = new ManagerWorld(2);
  world.answer = (service) => (service.state === 'started' && service.nodeId === 1 ? 'error' : obliging(service));
  world.run(add('ocf:a', { maxRelocate: 1 }));
  world.settle();
  t.match(world.service('ocf:a'), { state: 'started', nodeId: 2, running: true, failedNodeIds: [1] });
  world.answer = obliging;
  return world;
}

t.test('a strict rule can move a resource to the node on which it once failed to start', async (t) => {
  const world = failedOnNode1();
  const nodes = [{ name: 'node1', priority: 0 }];
  const kind = { type: 'node-affinity', affinity: 'positive', strict: true } as const;
  const rule = { id: 'r', resources: ['ocf:a'], nodes, disabled: false, comment: '', ...kind };
  world.run({ type: 'rule-set', rule, mode: 'add' });
  t.ok(world.settle() < 10);
  t.match(world.service('ocf:a'), { state: 'started', nodeId: 1, running: true });
});

t.test('maintenance can move a resource to the node on which it once failed to start', async (t) => {
  const world = failedOnNode1();
  world.run({ type: 'node-maintenance', nodeId: 2, enabled: true });
  t.ok(world.settle() < 10);
  t.match(world.service('ocf:a'), { state: 'started', nodeId: 1, running: true });
});

t.test('an answer that a node repeats is taken only once', async (t) => {
  const world = new ManagerWorld(1);
  world.answer = ({ state }) => (state === 'started' ? 'running' : null);
  world.run(add('vm:1'));
  t.ok(world.settle() < 10, 'the log comes to rest');
  t.match(world.service('vm:1'), { state: 'started', running: true });
});

// ---- dependencies ----

/** ocf:app requires ocf:db, and a rule keeps both on the same node. */
function worldWithStack(): ManagerWorld {
  const world = new ManagerWorld(2);
  world.run(add('ocf:db'), add('ocf:app', { requires: ['ocf:db'] }));
  world.run({ type: 'rule-set', mode: 'add', rule: together('stack', 'ocf:db', 'ocf:app') });
  world.settle();
  return world;
}

function states(world: ManagerWorld): ServiceState[] {
  return ['ocf:db', 'ocf:app'].map((sid) => world.service(sid).state);
}

t.test('resources that move together start in the order of their dependencies', async (t) => {
  const moved = worldWithStack();
  const from = moved.service('ocf:db').nodeId;
  const to = from === 1 ? 2 : 1;
  t.equal(moved.service('ocf:app').nodeId, from);
  // The stop of db takes a while.
  moved.answer = (service) => (service.sid === 'ocf:db' && service.state === 'relocate' ? null : obliging(service));
  moved.run({ type: 'resource-move', sid: 'ocf:db', kind: 'migrate', nodeId: to });
  moved.settle();
  t.strictSame(states(moved), ['relocate', 'request_start'], 'app waits for db');
  // So does its start.
  moved.answer = (service) => (service.sid === 'ocf:db' && service.state === 'started' ? null : obliging(service));
  moved.settle();
  t.strictSame(states(moved), ['started', 'request_start']);
  moved.answer = obliging;
  moved.settle();
  t.strictSame(moved.places(), [`ocf:db started node${to}`, `ocf:app started node${to}`]);
});

t.test('a resource does not wait for one that cannot start', async (t) => {
  const { state } = worldWithStack();
  const [db, app] = [state.services['ocf:db'], state.services['ocf:app']];
  if (db === undefined || app === undefined) throw new Error('a resource is missing');
  state.services['ocf:db'] = { ...db, state: 'request_start' };
  const last = { ...app, requires: [], after: ['ocf:db'] };
  t.match(waitsFor(state, last), /starts after ocf:db/);
  state.services['ocf:db'] = { ...db, state: 'request_start', requires: ['ocf:missing'] };
  t.equal(waitsFor(state, last), null);
});

// ---- placement ----

t.test('a resource that will return to its node does not keep others away from there', async (t) => {
  const waiting = { nodeId: 1, occupies: false, expectedNodeId: 1 };
  const context = placementWorld({
    nodes: 1,
    rules: [apart('r1', 'vm:1', 'vm:2')],
    services: { 'vm:1': waiting, 'vm:2': waiting },
  });
  t.equal(context.usage.resources(1), 2, 'but its load counts');
  t.equal(nodeForStart(context, 'vm:1'), 1);
  context.assign('vm:2', 1);
  t.equal(nodeForStart(context, 'vm:1'), null);
});

// ---- explanations ----

t.test('an explanation says what happens to a resource, why, and what comes next', async (t) => {
  const world = new ManagerWorld(3);
  const sentences = () => explain(world.input(), world.service('vm:1')).sentences;
  world.run(add('vm:1'));
  world.settle();
  t.match(sentences(), [
    /^Its last change, in log entry \d+: node1, node2 and node3 run the fewest resources, and node1 is first by name/,
    /^It stays there: /,
  ]);
  world.run(serviceState(world.state, 'vm:1', 'fence', 1));
  world.absent.add(1);
  t.match(sentences(), {
    0: 'node1 is lost and may still be running it, so no other node may start it yet.',
    2: /^It is waiting because node1 has to be fenced first/,
    3: /^The best node for it now is node2: /,
  });
});

t.test('a resource starts although a node cannot finish its probe of another one', async (t) => {
  const world = new ManagerWorld(2);
  for (const sid of ['vm:1', 'ct:2']) world.run(add(sid, { requested: 'stopped' }));
  world.settle();
  for (const sid of ['vm:1', 'ct:2']) {
    world.run({ type: 'resource-set', sid, changes: { requested: 'started' }, unset: [] });
    world.run(serviceState(world.state, sid, 'request_start', null));
  }
  const { index } = world;
  const looking = { sids: ['vm:1'], addedIndex: index, startIndex: index };
  world.reports.set(2, { lookedThrough: 0, looking });
  world.settle();
  t.match([world.service('vm:1').state, world.service('ct:2').state], ['request_start', 'started']);
  world.reports.set(2, { lookedThrough: 0, looking: { ...looking, sids: [], startIndex: 0 } });
  world.settle();
  t.equal(world.service('vm:1').state, 'request_start', 'the node does not know yet that its start is requested');
});

t.test('an explanation names the node that has not probed a resource, and says what follows an error', (t) => {
  const world = new ManagerWorld(2);
  world.run(add('vm:1', { requested: 'stopped' }));
  world.settle();
  const sentences = () => explain(world.input(), world.service('vm:1')).sentences.join(' ');
  world.run({ type: 'resource-set', sid: 'vm:1', changes: { requested: 'started' }, unset: [] });
  world.run(serviceState(world.state, 'vm:1', 'request_start', null));
  world.reports.set(2, { lookedThrough: 0 });
  t.match(sentences(), 'it is not known yet whether it is already running on node2');
  world.run(serviceState(world.state, 'vm:1', 'started', 1));
  world.run(serviceState(world.state, 'vm:1', 'error', 1));
  t.match(sentences(), 'will be retried after a delay');
  world.run({ type: 'options-set', changes: { retryErrors: false } });
  t.match(sentences(), "left alone until 'holdfast disable vm:1'");
  t.end();
});

t.test('after the reset of its node, a resource that started nowhere joins the resource that it is kept with', (t) => {
  const world = new ManagerWorld(3);
  world.answer = (service) => (service.sid === 'vm:1' && service.state === 'started' ? 'error' : obliging(service));
  world.run(add('vm:1', { failback: false }));
  world.settle();
  const { state, nodeId, failedNodeIds } = world.service('vm:1');
  const other = failedNodeIds.find((id) => id !== nodeId) ?? null;
  t.equal(state, 'error');
  t.not(other, null);
  world.run({ ...add('vm:2', { failback: false }), nodeId: other });
  world.settle();
  t.match(world.service('vm:2'), { running: true, nodeId: other });

  world.answer = obliging;
  world.run({ type: 'rule-set', mode: 'add', rule: together('near', 'vm:1', 'vm:2') });
  world.run({ type: 'node-state', nodeId: nodeId ?? 0, state: 'unknown' });
  world.run({ type: 'node-fenced', nodeId: nodeId ?? 0, bootId: `b${nodeId}`, proof: 'operator' });
  world.run(nodeUp(nodeId ?? 0, 'next boot'));
  world.settle();
  t.match(world.service('vm:1'), { state: 'started', running: true, nodeId: other });
  t.end();
});

t.test('a resource that fails to start waits for the one that it is kept with, and both move on together', (t) => {
  const world = new ManagerWorld(3);
  world.answer = () => null;
  for (const sid of ['vm:1', 'vm:2']) {
    world.run({ ...add(sid), nodeId: 1 });
    world.run(serviceState(world.state, sid, 'started', 1));
  }
  world.run({ type: 'rule-set', mode: 'add', rule: together('near', 'vm:1', 'vm:2') });
  for (const sid of ['vm:1', 'vm:2']) world.run(serviceState(world.state, sid, 'relocate', 1, 2));
  world.run(serviceState(world.state, 'vm:1', 'started', 2));
  world.answer = ({ sid, state, nodeId }) => (sid === 'vm:1' && state === 'started' && nodeId === 2 ? 'error' : null);
  world.settle();
  t.match(world.service('vm:1'), { state: 'started', nodeId: 2 }, 'vm:2 is still on its way');
  world.run(serviceState(world.state, 'vm:2', 'started', 2));
  world.settle();
  const { targetId } = world.service('vm:1');
  t.not(targetId, null);
  t.match(world.service('vm:2'), { state: 'relocate', targetId });
  t.end();
});

t.test('a resource that only one node can run finds that node, however often it may be moved', async (t) => {
  for (const able of [5, null]) {
    const world = newWorld({ seed: 9, nodes: 5 });
    await world.run(5_000);
    world.setBehaviour('vm:1', {
      fault: ({ operation, nodeId }) =>
        operation === 'start' && nodeId !== able ? { kind: 'fail', permanent: true } : null,
    });
    await Promise.all([
      world.request('node1', { ...add('vm:1', { maxRelocate: 1 }), nodeId: 1 }),
      world.runFor(90_000),
    ]);
    const expected =
      able === null
        ? { state: 'error', reason: /tried on node1, node2, node3, node4, node5$/ }
        : { state: 'started', nodeId: able, running: true };
    t.match(world.state.services['vm:1'], expected);
    t.same(world.violations, []);
  }
});

t.test('resources that belong together meet again after each has failed on the other node', async (t) => {
  const world = new ManagerWorld(3);
  for (const [sid, nodeId, failedId] of [
    ['vm:1', 1, 2],
    ['vm:2', 2, 1],
    ['vm:3', 2, 1],
  ] as const) {
    world.run(add(sid));
    world.run(serviceState(world.state, sid, 'started', nodeId));
    world.settle();
    world.state.services[sid] = { ...world.service(sid), failedNodeIds: [failedId, 3] };
  }
  world.run({ type: 'rule-set', mode: 'add', rule: together('pair', 'vm:1', 'vm:2', 'vm:3') });
  world.settle();
  t.same(world.places(), ['vm:1 started node1', 'vm:2 started node2', 'vm:3 started node2'], 'the causes may last');
  world.nowMs += 120_000;
  world.settle();
  t.same(world.places(), ['vm:1 started node2', 'vm:2 started node2', 'vm:3 started node2']);
});

t.test('after a failed migration, the rest of a set follows only when that VM has arrived', async (t) => {
  const world = new ManagerWorld(2);
  world.run({ ...add('vm:1'), nodeId: 1 }, { ...add('vm:2'), nodeId: 1 });
  world.run({ type: 'rule-set', mode: 'add', rule: together('pair', 'vm:1', 'vm:2') });
  world.settle();
  world.state.services['vm:2'] = { ...world.service('vm:2'), failedMoves: 1 };
  world.answer = (service) => (service.state === 'migrate' ? null : obliging(service));
  world.round();
  world.nowMs += 60_000;
  world.run({ type: 'node-maintenance', nodeId: 1, enabled: true });
  world.settle();
  t.same(world.places(), ['vm:1 started node1', 'vm:2 migrate node1']);
  world.answer = obliging;
  world.settle();
  t.same(world.places(), ['vm:1 started node2', 'vm:2 started node2']);
});

t.test('the reset of its node gives a resource that started nowhere a fresh try on all nodes', async (t) => {
  const world = new ManagerWorld(2);
  world.answer = (service) => (service.state === 'started' ? 'error' : obliging(service));
  world.run(add('ocf:a', { maxRelocate: 1 }));
  world.settle();
  const { state, nodeId, bootId } = world.service('ocf:a');
  if (state !== 'error' || nodeId === null || bootId === null) throw new Error(`it is ${state}`);
  world.absent.add(nodeId);
  world.run(
    { type: 'node-state', nodeId, state: 'unknown' },
    { type: 'node-fenced', nodeId, bootId, proof: 'takeover' },
  );
  world.round();
  t.equal(world.service('ocf:a').state, 'stopped');
  t.same(world.service('ocf:a').failedNodeIds, []);
});
