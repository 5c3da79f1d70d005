import t from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ManagerWorld, obliging } from '../../fixtures/core/manager-world.js';
import { apart, prefer } from '../../fixtures/core/placement-world.js';
import fc from '../../fixtures/seeded-fast-check.js';

const start = (sid: string): Command => ({ type: 'resource-set', sid, changes: { requested: 'started' }, unset: [] });
const rule = (rule: ReturnType<typeof apart> | ReturnType<typeof prefer>): Command => ({
  type: 'rule-set',
  mode: 'add',
  rule,
});

function started(world: ManagerWorld): string[] {
  return Object.values(world.state.services).flatMap(({ sid, state }) => (state === 'started' ? sid : []));
}

t.test('running resources make room for those that find no node', async (t) => {
  const world = new ManagerWorld(3);
  const groups = [1, 2, 3].map((group) => [1, 2, 3].map((i) => `vm:${group}0${i}`));
  const [first = [], ...others] = groups;
  for (const sid of first) world.run(add(sid));
  world.settle();
  t.equal(new Set(first.map((sid) => world.service(sid).nodeId)).size, 3, 'nothing keeps them from spreading yet');
  for (const sid of others.flat()) world.run(add(sid, { requested: 'stopped' }));
  groups.forEach((group, at) => {
    for (const a of group) {
      for (const b of groups.slice(at + 1).flat()) world.run(rule(apart(`${a}-${b}`.replaceAll(':', ''), a, b)));
    }
  });
  for (const sid of others.flat()) world.run(start(sid));
  t.ok(world.settle() < 60);
  t.equal(started(world).length, 9);
  for (const group of groups) t.equal(new Set(group.map((sid) => world.service(sid).nodeId)).size, 1);
});

t.test('resources that have made room do not come back before the other one has started', async (t) => {
  const world = new ManagerWorld(2);
  const others = ['vm:1', 'vm:2'];
  for (const sid of others) world.run(add(sid));
  world.run(rule(prefer('should', others, 'node1')));
  world.settle();
  t.same(world.places(), ['vm:1 started node1', 'vm:2 started node1']);
  let isSlow = true;
  world.answer = (service) => (isSlow && service.sid === 'vm:2' && service.targetId === 2 ? null : obliging(service));
  world.run(add('vm:3', { requested: 'stopped' }), rule(apart('a', 'vm:1', 'vm:3')), rule(apart('b', 'vm:2', 'vm:3')));
  world.run(rule({ ...prefer('must', ['vm:3'], 'node1'), strict: true }), start('vm:3'));
  t.ok(world.settle() < 60);
  t.match(world.places(), ['vm:1 started node2', /^vm:2 (migrate|relocate)/, /^vm:3 request_start/]);
  isSlow = false;
  t.ok(world.settle() < 60);
  t.same(world.places(), ['vm:1 started node2', 'vm:2 started node2', 'vm:3 started node1']);
});

t.test('a VM whose node was lost during its migration still counts on the target', async (t) => {
  const world = new ManagerWorld(3);
  world.run({ ...add('vm:1'), nodeId: 1 }, { ...add('vm:2'), nodeId: 3 });
  world.settle();
  world.answer = (service) => (service.sid === 'vm:1' ? null : obliging(service));
  world.run({ type: 'resource-move', sid: 'vm:1', kind: 'migrate', nodeId: 2 });
  world.settle();
  world.absent.add(1);
  world.run({ type: 'node-state', nodeId: 1, state: 'unknown' });
  world.run({ type: 'node-fenced', nodeId: 1, bootId: world.service('vm:1').bootId ?? '', proof: 'takeover' });
  world.run(add('vm:3', { requested: 'stopped' }), rule(apart('a', 'vm:1', 'vm:3')), start('vm:3'));
  world.settle();
  t.same(world.places(), ['vm:1 fence node1', 'vm:2 started node3', 'vm:3 started node3']);
});

t.test('whatever the rules are, resources settle, and none that runs has to wait', async (t) => {
  const pairs = fc.array(fc.tuple(fc.nat(7), fc.nat(7)), { maxLength: 16 });
  const preferences = fc.array(fc.tuple(fc.nat(7), fc.integer({ min: 1, max: 4 }), fc.boolean()), { maxLength: 4 });
  fc.assert(
    fc.property(
      fc.integer({ min: 2, max: 4 }),
      pairs,
      preferences,
      fc.boolean(),
      (nodes, apartPairs, wanted, atOnce) => {
        const world = new ManagerWorld(nodes);
        const sids = Array.from({ length: 8 }, (_, i) => `vm:${i}`);
        for (const sid of sids) world.run(add(sid, { requested: 'stopped' }));
        apartPairs.forEach(([a, b], i) => {
          if (a !== b) world.run(rule(apart(`a${i}`, `vm:${a}`, `vm:${b}`)));
        });
        wanted.forEach(([at, node, strict], i) => {
          world.run(rule({ ...prefer(`p${i}`, [`vm:${at}`], `node${node}`), strict }));
        });
        for (const sid of sids) {
          const before = started(world);
          world.run(start(sid));
          if (atOnce) continue;
          if (world.settle() === Number.POSITIVE_INFINITY) return false;
          if (!before.every((each) => started(world).includes(each))) return false;
        }
        return world.settle() < 60;
      },
    ),
    { numRuns: 150 },
  );
  t.pass();
});

t.test('resources return to a site when its nodes are back, and not all to the first of them', async (t) => {
  const world = new ManagerWorld(5);
  const sids = Array.from({ length: 6 }, (_, i) => `vm:${i}`);
  for (const nodeId of [1, 2, 3]) world.absent.add(nodeId);
  for (const sid of sids) world.run(add(sid));
  world.run(rule(prefer('site', sids, 'node1:1', 'node2:1', 'node3:1')));
  const nodesOf = (): number[] => sids.map((sid) => world.service(sid).nodeId ?? 0).sort((a, b) => a - b);
  world.settle();
  t.same(nodesOf(), [4, 4, 4, 5, 5, 5]);
  world.absent.delete(1);
  world.settle();
  world.nowMs += 100_000;
  world.settle();
  t.same(nodesOf(), [4, 4, 4, 5, 5, 5], 'the others may be back soon');
  world.absent.delete(2);
  world.absent.delete(3);
  world.settle();
  t.same(nodesOf(), [1, 1, 2, 2, 3, 3]);
  world.absent.add(3);
  world.state.nodes[3] = { ...(world.state.nodes[3] ?? fail()), releasedBootId: 'b3' };
  world.settle();
  t.notOk(nodesOf().includes(3), 'a failover does not wait');
});

t.test('resources return to the only node that comes back', async (t) => {
  const world = new ManagerWorld(3);
  world.absent.add(1);
  world.absent.add(2);
  world.run(add('vm:1'), rule(prefer('site', ['vm:1'], 'node1:1', 'node2:1')));
  world.settle();
  world.absent.delete(1);
  world.settle();
  t.equal(world.service('vm:1').nodeId, 3);
  world.nowMs += 130_000;
  world.settle();
  t.equal(world.service('vm:1').nodeId, 1);
});

function fail(): never {
  throw new Error('there is no such node');
}
