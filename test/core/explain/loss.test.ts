import t from 'tap';
import { lossOf } from '../../../src/core/explain/loss.js';
import type { Rule } from '../../../src/core/state/cluster-state.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ManagerWorld } from '../../fixtures/core/manager-world.js';
import { apart, restrict } from '../../fixtures/core/placement-world.js';
import { serviceState } from '../../fixtures/core/service-commands.js';

const gib = 2 ** 30;

/** Gives each node 16 GiB, of which this much is in use. */
function fill(world: ManagerWorld, ...usedGib: readonly number[]): void {
  for (const [index, used] of usedGib.entries()) {
    const node = { cpus: 8, memoryBytes: 16 * gib, usedCpus: 0, usedMemoryBytes: used * gib };
    world.loads.set(index + 1, {
      sinceIndex: world.index,
      node,
      otherGuests: 0,
      services: [],
      obstacles: [],
    });
  }
}

function start(world: ManagerWorld, sid: string, nodeId: number, memoryMiB = 0): void {
  world.run(add(sid, { memoryMiB }));
  world.run(serviceState(world.state, sid, 'started', nodeId));
  world.settle();
}

/** Returns a line for each resource that would have to start elsewhere. */
function lossesOf(world: ManagerWorld, nodeId: number): string[] {
  return lossOf(world.input(), nodeId).map(
    ({ sid, nodeId: target, lacksMemory }) => `${sid} ${target ?? 'nowhere'}${lacksMemory ? ' cramped' : ''}`,
  );
}

t.test('the resources of a lost node share the remaining memory, and the largest are placed first', async (t) => {
  const world = new ManagerWorld(3);
  start(world, 'vm:1', 3, 2_048);
  start(world, 'vm:2', 3, 6_144);
  start(world, 'vm:3', 3, 6_144);
  start(world, 'vm:4', 1, 1_024);
  fill(world, 8, 9, 14);
  t.same(lossesOf(world, 3), ['vm:2 2', 'vm:3 1', 'vm:1 1']);
  fill(world, 8, 11, 14);
  t.same(lossesOf(world, 3), ['vm:2 1', 'vm:3 2 cramped', 'vm:1 1']);
  t.same(lossesOf(world, 2), []);
  t.same(world.places(), ['vm:1 started node3', 'vm:2 started node3', 'vm:3 started node3', 'vm:4 started node1']);
});

t.test('a resource that no other node can take is reported, with the reason', async (t) => {
  const world = new ManagerWorld(3);
  const rule = (each: Rule) => world.run({ type: 'rule-set', mode: 'add', rule: each });
  for (const [index, sid] of ['vm:1', 'vm:2', 'vm:3', 'vm:4'].entries()) start(world, sid, (index % 3) + 1);
  rule(restrict('db', ['vm:1'], 'node1'));
  t.match(lossOf(world.input(), 1), [
    { sid: 'vm:1', nodeId: null, reason: 'rule db allows only node1, and node1 is unreachable' },
    { sid: 'vm:4', nodeId: 2 },
  ]);
  rule(apart('far', 'vm:2', 'vm:3', 'vm:4'));
  world.settle();
  t.match(lossesOf(world, 2), [/vm:2 nowhere/], 'the others are on all other nodes');
});

t.test('a resource that should not run is not displaced, and a move counts at its target', async (t) => {
  const world = new ManagerWorld(3);
  for (const sid of ['vm:1', 'vm:2', 'vm:3']) start(world, sid, 1);
  world.run({ type: 'resource-set', sid: 'vm:1', changes: { requested: 'disabled' }, unset: [] });
  world.settle();
  world.answer = () => null;
  world.run({ type: 'resource-move', sid: 'vm:2', kind: 'migrate', nodeId: 2 });
  world.settle();
  t.match(world.places(), ['vm:1 stopped node1', 'vm:2 migrate node1', 'vm:3 started node1']);
  t.same(lossesOf(world, 1), ['vm:3 3']);
  t.same(lossesOf(world, 2), ['vm:2 1']);
});

t.test('a resource finds no node if what it requires finds none', async (t) => {
  const world = new ManagerWorld(3);
  for (const sid of ['vm:1', 'vm:2', 'vm:3', 'vm:4']) start(world, sid, 1);
  world.run({ type: 'resource-set', sid: 'vm:1', changes: { requires: ['vm:2'] }, unset: [] });
  world.run({ type: 'resource-set', sid: 'vm:2', changes: { requires: ['vm:3'] }, unset: [] });
  world.run({ type: 'rule-set', mode: 'add', rule: restrict('db', ['vm:3'], 'node1') });
  t.match(lossesOf(world, 1), ['vm:1 nowhere', 'vm:2 nowhere', 'vm:3 nowhere', /vm:4 \d/]);
  t.equal(lossOf(world.input(), 1)[0]?.reason, 'it requires vm:2, which would not run');
});

t.test('a requirement is placed with the priority of its dependant, as in a real failover', async (t) => {
  const world = new ManagerWorld(2);
  start(world, 'vm:db', 2, 4_096);
  start(world, 'vm:other', 2, 6_144);
  world.run(add('vm:app', { memoryMiB: 1_024, priority: 5, requires: ['vm:db'] }));
  world.run(serviceState(world.state, 'vm:app', 'started', 2));
  fill(world, 8, 12);
  t.same(lossesOf(world, 2), ['vm:db 1', 'vm:app 1', 'vm:other 1 cramped']);
});

t.test('a resource that runs on an ignored requirement would not fail over', async (t) => {
  const world = new ManagerWorld(3);
  start(world, 'ocf:fs', 1);
  start(world, 'ocf:pg', 2);
  world.run({ type: 'resource-set', sid: 'ocf:pg', changes: { requires: ['ocf:fs'] }, unset: [] });
  t.same(lossesOf(world, 2), ['ocf:pg 3']);
  world.run({ type: 'resource-set', sid: 'ocf:fs', changes: { requested: 'ignored' }, unset: [] });
  world.settle();
  t.same(lossesOf(world, 2), ['ocf:pg nowhere']);
});
