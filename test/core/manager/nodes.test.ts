import t from 'tap';
import { takeoverMs } from '../../../src/core/fencing/budget.js';
import { presenceOf } from '../../../src/core/manager/fence-devices.js';
import { decide } from '../../../src/core/manager/manager.js';
import { decideNodes } from '../../../src/core/manager/nodes.js';
import { apply } from '../../../src/core/state/apply/apply.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import { add } from '../../fixtures/core/add-resource.js';
import { heartbeat } from '../../fixtures/core/heartbeat.js';
import { ManagerWorld } from '../../fixtures/core/manager-world.js';
import { serviceState } from '../../fixtures/core/service-commands.js';

/** Five nodes, of which the last two have a resource each and are lost. */
function worldWithLosses(): ManagerWorld {
  const world = new ManagerWorld(5);
  world.run({ ...add('vm:1'), nodeId: 4 }, { ...add('vm:2'), nodeId: 5 });
  world.settle();
  for (const nodeId of [4, 5]) world.absent.add(nodeId);
  return world;
}

/** All members report that they have granted the node nothing for this long. */
function reportSilence(world: ManagerWorld, nodeId: number, silenceMs: number): void {
  const reports = [1, 2, 3].map((fromId) => ({ fromId, silenceMs }));
  Object.assign(world, { silences: new Map(world.silences).set(nodeId, reports) });
}

const types = (commands: readonly Command[]): string[] =>
  commands.map((command) => `${command.type}${'nodeId' in command ? ` ${command.nodeId}` : ''}`);

t.test('nodes that are lost together are declared fenced together', async (t) => {
  const world = worldWithLosses();
  const fenceBoundMs = world.state.nodes[4]?.fenceBoundMs ?? 0;
  const waitMs = takeoverMs(fenceBoundMs);
  world.round();
  reportSilence(world, 4, waitMs + 100);
  reportSilence(world, 5, waitMs - 900);
  t.notOk(types(world.round()).includes('node-fenced 4'), 'because the other one is due within a second');
  reportSilence(world, 4, waitMs + 1_000);
  reportSilence(world, 5, waitMs);
  const declared = types(world.round()).filter((text) => text.startsWith('node-fenced'));
  t.strictSame(declared, ['node-fenced 4', 'node-fenced 5']);
});

t.test('a lost node waits for another one for two seconds at most', async (t) => {
  const world = worldWithLosses();
  const waitMs = takeoverMs(world.state.nodes[4]?.fenceBoundMs ?? 0);
  world.round();
  reportSilence(world, 4, waitMs + 2_100);
  reportSilence(world, 5, waitMs - 900);
  t.ok(types(world.round()).includes('node-fenced 4'));
});

t.test('disarming waits until unreachable nodes are back or fenced', async (t) => {
  const world = worldWithLosses();
  world.round();
  world.run({ type: 'disarm', mode: 'freeze' });
  world.settle();
  t.equal(world.state.disarm?.phase, 'disarming', 'they do not know of it, and could not be fenced afterwards');
  t.match(world.service('vm:1'), { state: 'started', nodeId: 4 });
  for (const nodeId of [4, 5]) world.absent.delete(nodeId);
  world.settle();
  t.equal(world.state.disarm?.phase, 'disarmed');
});

t.test('a node that is back before the votes name it keeps its name, which rules may use', async (t) => {
  const world = new ManagerWorld(3);
  world.run({ type: 'node-state', nodeId: 3, state: 'gone' });
  const input = world.input();
  const nodes = input.electorate.nodes.filter(({ nodeId }) => nodeId !== 3);
  const up = decide({ ...input, electorate: { nodes, expectedVotes: 2 } });
  t.match(up, [{ type: 'node-up', nodeId: 3, name: 'node3' }]);
});

t.test('a node that was drained and removed is not in maintenance when it is added again', async (t) => {
  const world = new ManagerWorld(3);
  const { bootId = '' } = world.state.nodes[3] ?? {};
  const up = { type: 'node-up', nodeId: 3, name: 'node3', bootId, fenceBoundMs: 60_000 } as const;
  world.run({ type: 'node-maintenance', nodeId: 3, enabled: true });
  world.run(up);
  t.equal(world.state.nodes[3]?.maintenance, true, 'it was only unreachable');
  world.run({ type: 'node-state', nodeId: 3, state: 'gone' });
  world.run(up);
  t.equal(world.state.nodes[3]?.maintenance, false);
});

t.test('a new node is not online before the votes name it', async (t) => {
  const world = new ManagerWorld(3);
  const input = world.input();
  const { 3: _, ...others } = world.state.nodes;
  const state = { ...world.state, nodes: others };
  const nodes = input.electorate.nodes.filter(({ nodeId }) => nodeId !== 3);
  t.same(decide({ ...input, state, electorate: { nodes, expectedVotes: 2 } }), []);
  t.match(decide({ ...input, state }), [{ type: 'node-up', nodeId: 3, name: 'node3' }]);
});

// ---- moves that the loss of a node interrupts ----

/** vm:1 is on its way from node 1 to node 2. */
function worldWithMove(): ManagerWorld {
  const world = new ManagerWorld(2);
  world.run(add('vm:1'));
  world.settle();
  world.run({ type: 'resource-move', sid: 'vm:1', kind: 'migrate', nodeId: 2 });
  world.round();
  t.match(world.service('vm:1'), { state: 'migrate', nodeId: 1, targetId: 2 });
  return world;
}

t.test('the target of a move has to probe again after the source was fenced', async (t) => {
  const world = worldWithMove();
  const { uid } = world.service('vm:1');
  world.run({ type: 'node-fenced', nodeId: 1, bootId: 'b1', proof: 'reboot' });
  t.match(world.service('vm:1'), { state: 'fence', targetId: 2, targetBootId: 'b2' });
  t.not(world.service('vm:1').uid, uid, 'it is a new request, so that no earlier answer counts');
});

t.test('the target of a move has to probe again after the lost source has shut down cleanly', async (t) => {
  const world = worldWithMove();
  world.run(serviceState(world.state, 'vm:1', 'fence', 1, 2));
  world.run({ type: 'node-released', nodeId: 1, bootId: 'b1' });
  t.match(world.service('vm:1'), { state: 'fence', uid: world.index, targetId: 2 });
});

// ---- disarming ----

t.test('after a disarm, a node counts as empty only when it has probed all resources', async (t) => {
  const world = new ManagerWorld(2);
  world.run(add('vm:1'));
  world.settle();
  world.run({ type: 'disarm', mode: 'ignore' });
  world.settle();
  t.match(world.state.disarm, { phase: 'disarmed' });
  t.match(world.service('vm:1'), { state: 'ignored' });
  for (const nodeId of [1, 2]) world.reports.set(nodeId, { active: false, empty: true });
  world.run({ type: 'arm' });
  const types = world.round().map(({ type }) => type);
  t.strictSame(types, ['service-state'], 'first the resource is managed again');
  t.ok(world.state.nodes[1]?.unprotected);
  t.ok(
    world.round().some(({ type }) => type === 'node-protected'),
    'then the report of the node counts',
  );
});

// ---- a watchdog that has gone ----

t.test('a node without a watchdog cannot be fenced by waiting, until it is protected again', async (t) => {
  const world = new ManagerWorld(2);
  world.run(add('vm:1'));
  world.settle();
  const nodeId = world.service('vm:1').nodeId ?? 0;
  world.reports.set(nodeId, { active: false, exposed: true });
  world.settle();
  const { bootId, unprotected } = world.state.nodes[nodeId] ?? {};
  t.ok(unprotected);
  const fence = { type: 'node-fenced', nodeId, bootId: bootId ?? '', proof: 'takeover' } as const;
  t.match(apply(structuredClone(world.state), fence, world.index + 1), { ok: false, code: 'HF_CONFLICT' });
  world.reports.set(nodeId, { active: true, exposed: false });
  world.settle();
  t.notOk(world.state.nodes[nodeId]?.unprotected);
});

// ---- shutting down ----

const request = (sid: string, requested: 'started' | 'ignored'): Command => ({
  type: 'resource-set',
  sid,
  changes: { requested },
  unset: [],
});

/** Decides about nodes when node 2 shuts down, reports that it runs nothing, and knows the log up to `commitIndex`. */
function afterRelease(world: ManagerWorld, commitIndex: number): readonly Command[] {
  const input = world.input();
  const leaving = heartbeat(2, { mode: 'shutdown', leaving: true, released: true }, { commitIndex });
  return decideNodes({ ...input, members: new Map([...input.members, [2, leaving]]) });
}

/** The resource of node 2 is ignored. That node knows the log up to `knownIndex`. */
function worldWithIgnored(): { readonly world: ManagerWorld; readonly knownIndex: number } {
  const world = new ManagerWorld(2);
  world.run({ ...add('vm:1'), nodeId: 2 });
  world.settle();
  world.run(request('vm:1', 'ignored'));
  world.settle();
  t.match(world.service('vm:1'), { state: 'ignored', nodeId: 2 });
  return { world, knownIndex: world.index };
}

t.test("a node's report that it runs nothing covers only the resources that it knows to be managed", async (t) => {
  const { world, knownIndex } = worldWithIgnored();
  world.run(request('vm:1', 'started'));
  world.reports.set(2, { probedThrough: knownIndex });
  world.round();
  t.match(world.service('vm:1'), { state: 'request_start', nodeId: 2 });
  t.same(afterRelease(world, knownIndex), [], 'the resource may be running there, unmanaged');
  t.match(afterRelease(world, world.index), [{ type: 'node-released', nodeId: 2, bootId: 'b2' }]);
});

t.test('an ignored resource does not keep a node from shutting down', async (t) => {
  const { world, knownIndex } = worldWithIgnored();
  t.match(afterRelease(world, knownIndex - 1), [{ type: 'node-released', nodeId: 2, bootId: 'b2' }]);
});

t.test('a node that has shut down stays released when a resource is added', async (t) => {
  const { world, knownIndex } = worldWithIgnored();
  world.run(...afterRelease(world, knownIndex));
  world.run(add('vm:2'));
  t.same(afterRelease(world, knownIndex), []);
  t.equal(world.state.nodes[2]?.releasedBootId, 'b2');
});

t.test(
  'a withdrawal with a pending probe proves the boot dead, unless the log places that resource there',
  async (t) => {
    const world = new ManagerWorld(3);
    world.run(add('vm:1'), add('vm:2'), add('vm:3'), add('vm:off', { requested: 'stopped' }));
    world.settle();
    const on = (nodeId: number) => Object.values(world.state.services).find((r) => r.running && r.nodeId === nodeId);
    world.absent.add(3);
    world.round();
    const isAccepted = (sid = ''): boolean => {
      const unprobed = { sids: [sid], commitIndex: world.index };
      const withdrawal = { bootId: world.state.nodes[3]?.bootId ?? '', epoch: 1, commitIndex: 0, unprobed };
      const input = { ...world.input(), withdrawn: new Map([[3, withdrawal]]) };
      return decideNodes(input).some(({ type }) => type === 'node-released');
    };
    t.ok(isAccepted(on(1)?.sid));
    t.ok(isAccepted('vm:off'), 'its next start waits instead');
    t.notOk(isAccepted(Object.values(world.state.services).find((r) => r.nodeId === 3 && r.sid !== 'vm:off')?.sid));
  },
);

t.test('a lost node that is back in the view is no longer a target for its fence devices', async (t) => {
  const world = worldWithLosses();
  world.round();
  const node = world.state.nodes[4];
  if (node === undefined) throw new Error('no node');
  const lost = world.input();
  t.equal(presenceOf(node, true, lost), 'heard', 'it is powered off once all members report its silence');
  t.equal(presenceOf(node, true, { ...lost, unheard: new Set([4]) }), 'settled');
  t.equal(presenceOf(node, true, { ...lost, newcomers: new Map([[4, heartbeat(4)]]) }), 'settled');
  world.absent.delete(4);
  t.equal(presenceOf(node, true, world.input()), 'settled');
});
