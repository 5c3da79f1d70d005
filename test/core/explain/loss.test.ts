import t from 'tap';
import type { Rule } from '../../../src/core/state/cluster-state.js';
import { add } from '../../fixtures/core/add-resource.js';
import { fill, lossOf, start } from '../../fixtures/core/forecasts.js';
import { ManagerWorld } from '../../fixtures/core/manager-world.js';
import { apart, restrict } from '../../fixtures/core/placement-world.js';
import { serviceState } from '../../fixtures/core/service-commands.js';

/** Returns a line for each resource that would have to start elsewhere. */
function lossesOf(world: ManagerWorld, nodeId: number): string[] {
  return lossOf(world, nodeId).map(
    ({ sid, node, lacksMemory }) => `${sid} ${node ?? 'nowhere'}${lacksMemory ? ' cramped' : ''}`,
  );
}

t.test(
  'the resources of a lost node share the remaining memory, and the largest go first if that lets all fit',
  async (t) => {
    const world = new ManagerWorld(3);
    world.run({ type: 'options-set', changes: { overcommit: true } });
    start(world, 'vm:1', 3, 2_048);
    start(world, 'vm:2', 3, 6_144);
    start(world, 'vm:3', 3, 6_144);
    start(world, 'vm:4', 1, 1_024);
    fill(world, 8, 9, 14);
    t.same(lossesOf(world, 3), ['vm:2 node2', 'vm:3 node1', 'vm:1 node1']);
    fill(world, 8, 11, 14);
    t.same(lossesOf(world, 3), ['vm:1 node2', 'vm:2 node1', 'vm:3 node2 cramped']);
    t.same(lossesOf(world, 2), []);
    t.same(world.places(), ['vm:1 started node3', 'vm:2 started node3', 'vm:3 started node3', 'vm:4 started node1']);
  },
);

t.test('a resource that no other node can take is reported, with the reason', async (t) => {
  const world = new ManagerWorld(3);
  const rule = (each: Rule) => world.run({ type: 'rule-set', mode: 'add', rule: each });
  for (const [index, sid] of ['vm:1', 'vm:2', 'vm:3', 'vm:4'].entries()) start(world, sid, (index % 3) + 1);
  rule(restrict('db', ['vm:1'], 'node1'));
  t.match(lossOf(world, 1), [
    { sid: 'vm:4', node: 'node2' },
    { sid: 'vm:1', node: null, reason: 'rule db allows only node1, and node1 is unreachable' },
  ]);
  rule(apart('far', 'vm:2', 'vm:3', 'vm:4'));
  world.settle();
  t.match(lossesOf(world, 2), [/vm:2 nowhere/], 'the others are on all other nodes');
});

t.test('a resource that should not run is not displaced, and a move counts on both its nodes', async (t) => {
  const world = new ManagerWorld(3);
  for (const sid of ['vm:1', 'vm:2', 'vm:3']) start(world, sid, 1);
  world.run({ type: 'resource-set', sid: 'vm:1', changes: { requested: 'disabled' }, unset: [] });
  world.settle();
  world.answer = () => null;
  world.run({ type: 'resource-move', sid: 'vm:2', kind: 'migrate', nodeId: 2 });
  world.settle();
  t.match(world.places(), ['vm:1 stopped node1', 'vm:2 migrate node1', 'vm:3 started node1']);
  t.same(lossesOf(world, 1), ['vm:2 node2', 'vm:3 node3']);
  t.same(lossesOf(world, 2), ['vm:2 node3']);
});

t.test('a resource finds no node if what it requires finds none', async (t) => {
  const world = new ManagerWorld(3);
  for (const sid of ['vm:1', 'vm:2', 'vm:3', 'vm:4']) start(world, sid, 1);
  world.run({ type: 'resource-set', sid: 'vm:1', changes: { requires: ['vm:2'] }, unset: [] });
  world.run({ type: 'resource-set', sid: 'vm:2', changes: { requires: ['vm:3'] }, unset: [] });
  world.run({ type: 'rule-set', mode: 'add', rule: restrict('db', ['vm:3'], 'node1') });
  t.match(lossesOf(world, 1), [/vm:4 node/, 'vm:1 nowhere', 'vm:2 nowhere', 'vm:3 nowhere']);
  t.equal(lossOf(world, 1)[1]?.reason, 'it requires vm:2, which would not run');
});

t.test('a requirement is placed with the priority of its dependant, as in a real failover', async (t) => {
  const world = new ManagerWorld(2);
  start(world, 'vm:db', 2, 4_096);
  start(world, 'vm:other', 2, 3_072);
  world.run(add('vm:app', { memoryMiB: 2_048, priority: 5, requires: ['vm:db'] }));
  world.run(serviceState(world.state, 'vm:app', 'started', 2));
  fill(world, 8, 12);
  t.same(lossesOf(world, 2), ['vm:db node1', 'vm:app node1', 'vm:other nowhere cramped']);
});

t.test('a resource that has just started is no part of the memory that its node has reported as used', async (t) => {
  const world = new ManagerWorld(2);
  start(world, 'vm:db', 2, 6_144);
  world.run(add('vm:app', { memoryMiB: 4_096, after: ['vm:db'] }));
  world.run(serviceState(world.state, 'vm:app', 'started', 2));
  fill(world, 8, 12);
  t.same(lossesOf(world, 2), ['vm:db node1', 'vm:app nowhere cramped']);
});

t.test('a resource that runs on an ignored requirement would not fail over', async (t) => {
  const world = new ManagerWorld(3);
  start(world, 'ocf:fs', 1);
  start(world, 'ocf:pg', 2);
  world.run({ type: 'resource-set', sid: 'ocf:pg', changes: { requires: ['ocf:fs'] }, unset: [] });
  t.same(lossesOf(world, 2), ['ocf:pg node3']);
  world.run({ type: 'resource-set', sid: 'ocf:fs', changes: { requested: 'ignored' }, unset: [] });
  world.settle();
  t.same(lossesOf(world, 2), ['ocf:pg nowhere']);
});
