import t from 'tap';
import type { PlacementContext } from '../../../src/core/placement/context.js';
import { nodeForStart } from '../../../src/core/placement/placement.js';
import { findRoom } from '../../../src/core/placement/room.js';
import type { Rule } from '../../../src/core/state/cluster-state.js';
import { apart, restrict, type ServiceSketch, together, world } from '../../fixtures/core/placement-world.js';

const waiting: ServiceSketch = { occupies: false };

/** Keeps resources of different groups apart, with one rule for each pair. */
function groupsApart(...groups: readonly (readonly string[])[]): Rule[] {
  return groups.flatMap((group, at) =>
    groups.slice(at + 1).flatMap((other) => group.flatMap((a) => other.map((b) => apart(`${a}-${b}`, a, b)))),
  );
}

const groups = [1, 2, 3].map((group) => [1, 2, 3].map((i) => `g${group}-${i}`));

function start(context: PlacementContext, sids: readonly string[]): (number | null)[] {
  return sids.map((sid) => {
    const nodeId = nodeForStart(context, sid);
    if (nodeId !== null) context.assign(sid, nodeId);
    return nodeId;
  });
}

t.test('resources that are apart from the same others share a node, if there are few nodes', async (t) => {
  const sids = groups.flat();
  const services = Object.fromEntries(sids.map((sid) => [sid, waiting]));
  const rules = groupsApart(...groups);
  t.same(start(world({ nodes: 3, rules, services }), sids), [1, 1, 1, 2, 2, 2, 3, 3, 3]);
  const mixed = [0, 1, 2].flatMap((i) => groups.flatMap((group) => group[i] ?? []));
  t.same(start(world({ nodes: 3, rules, services }), mixed), [1, 2, 3, 1, 2, 3, 1, 2, 3]);
  t.same(start(world({ nodes: 9, rules, services }), sids), [1, 2, 3, 4, 5, 6, 7, 8, 9], 'there is room for all');
});

const always = () => true;

t.test('a running resource makes room, and the fewest move', async (t) => {
  const rules = groupsApart(...groups);
  const services = { 'g1-1': 1, 'g1-2': 2, 'g1-3': 3, 'g2-1': waiting, 'g3-1': waiting };
  const context = world({ nodes: 3, rules, services });
  t.strictSame([...findRoom(context, ['g2-1', 'g3-1'], always)], [['g1-1', 2]]);
  t.equal(findRoom(context, ['g2-1'], (sid) => sid === 'g1-3').get('g1-3'), 1, 'only what can move now');
  t.equal(findRoom(context, ['g2-1'], () => false).size, 0);
});

t.test('moves that wait for others come later', async (t) => {
  const rules = [
    apart('ab', 'a', 'b'),
    apart('ax', 'a', 'x'),
    restrict('x', ['x'], 'n1'),
    restrict('a', ['a'], 'n1', 'n2'),
  ];
  const context = world({ nodes: 3, rules, services: { a: 1, b: 2, x: waiting } });
  t.strictSame([...findRoom(context, ['x'], always)], [['b', 3]]);
  context.assign('b', 3);
  t.strictSame([...findRoom(context, ['x'], always)], [['a', 2]]);
});

t.test('nothing moves if that does not help', async (t) => {
  const full = world({ nodes: 2, rules: [apart('r', 'a', 'b', 'x')], services: { a: 1, b: 2, x: waiting } });
  t.equal(findRoom(full, ['x'], always).size, 0, 'three are kept apart on two nodes');
  const rules = [apart('ab', 'a', 'b'), apart('ax', 'a', 'x'), restrict('x', ['x'], 'n1')];
  const swapped = world({ nodes: 2, rules, services: { a: 1, b: 2, x: waiting } });
  t.equal(findRoom(swapped, ['x'], always).size, 0, 'a and b would have to change places');
  const free = world({ nodes: 2, rules: [apart('r', 'a', 'x')], services: { a: 1, x: waiting } });
  t.equal(findRoom(free, ['x'], always).size, 0, 'it finds a node');
});

t.test('resources that are kept together make room together', async (t) => {
  const rules = [together('ab', 'a', 'b'), apart('ax', 'a', 'x'), restrict('x', ['x'], 'n1')];
  const context = world({ nodes: 3, rules, services: { a: 1, b: 1, x: waiting } });
  t.strictSame(
    [...findRoom(context, ['x'], always)],
    [
      ['a', 2],
      ['b', 2],
    ],
  );
  t.equal(findRoom(context, ['x'], (sid) => sid === 'a').size, 0, 'both have to be movable');
});

t.test('the work of a round is limited, however many rules there are', async (t) => {
  const sids = Array.from({ length: 400 }, (_, i) => `s${i}`);
  const rules = Array.from({ length: 40 }, (_, i) =>
    apart(`r${i}`, ...sids.filter((_sid, at) => (at * (i + 3)) % 7 > 2)),
  );
  const services = Object.fromEntries(sids.map((sid, i) => [sid, i < 20 ? i + 1 : waiting]));
  const context = world({ nodes: 20, rules, services });
  t.equal(findRoom(context, sids.slice(20), always).size, 0);
  t.ok(context.stepsLeft > 40_000, 'steps are left for the resources that start');
});
