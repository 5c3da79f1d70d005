import assert from 'node:assert/strict';
import t from 'tap';
import type { PlacementContext, PlacementNode } from '../../../src/core/placement/context.js';
import { evictionOf } from '../../../src/core/placement/objections.js';
import { type NodeSelection, selectNode } from '../../../src/core/placement/placement.js';
import { type PlacementQuery, situationOf } from '../../../src/core/placement/query.js';
import { type ConsideredNode, considerNodes } from '../../../src/core/placement/reasons.js';
import type { Rule } from '../../../src/core/state/cluster-state.js';
import type { ServiceSketch } from '../../fixtures/core/placement-world.js';
import { apart, names, prefer, restrict, together, world } from '../../fixtures/core/placement-world.js';
import fc from '../../fixtures/seeded-fast-check.js';

/** `none`: it stays if it may. `best-score`: it starts on the best node. `try-next`: it moves on after failed starts. */
type Preference = 'none' | 'best-score' | 'try-next';

function queryFor(context: PlacementContext, sid: string, preference: Preference, tried: number[]): PlacementQuery {
  const resource = context.resource(sid);
  if (preference === 'try-next') {
    const excludes = ({ nodeId }: PlacementNode) => (tried.includes(nodeId) ? 'it was tried' : null);
    return { sid, kind: resource?.occupies ? 'move' : 'start', urgency: 'down', excludes };
  }
  const host = resource?.occupies ? context.node(resource.nodeId) : null;
  if (preference === 'best-score' || host === null)
    return { sid, kind: 'start', urgency: 'down', isSticky: preference === 'none' };
  const mayStay = host.unavailable === null && evictionOf(context, sid, host) === null;
  return { sid, kind: 'move', urgency: mayStay ? 'optional' : 'must-leave', isSticky: true };
}

function select(context: PlacementContext, sid: string, preference: Preference, tried: number[] = []): NodeSelection {
  return selectNode(context, queryFor(context, sid, preference, tried));
}

function nodeFor(context: PlacementContext, sid: string, preference: Preference, tried: number[] = []): number | null {
  return select(context, sid, preference, tried).nodeId;
}

function considered(context: PlacementContext, sid: string): ConsideredNode[] {
  const query = queryFor(context, sid, 'none', []);
  return considerNodes(situationOf(context, query), selectNode(context, query).nodeId);
}

/** Places one resource after the other, and adds each decision to the context. */
function placeAll(context: PlacementContext, sids: string[]): (number | null)[] {
  return sids.map((sid) => {
    const nodeId = nodeFor(context, sid, 'best-score');
    if (nodeId !== null) context.assign(sid, nodeId);
    return nodeId;
  });
}

const waiting: ServiceSketch = { occupies: false };

t.test('the node with the fewest resources is the best, and names break a tie', async (t) => {
  const context = world({ nodes: 3, services: { a: 1, b: 2, c: 2, x: waiting } });
  t.equal(nodeFor(context, 'x', 'best-score'), 3);
  context.assign('x', 3);
  t.equal(nodeFor(context, 'b', 'best-score'), 1, 'n1 and n3 run one resource each');
});

t.test('a resource does not go to a node that cannot start it, but stays where it is', async (t) => {
  const missing = new Map([['x', 'its disk is missing: mount it']]);
  const context = world({ nodes: 3, barred: { 1: missing }, services: { a: 2, b: 3, x: waiting } });
  t.equal(nodeFor(context, 'x', 'best-score'), 2, 'n1 runs nothing, but cannot run it');
  const everywhere = world({ nodes: 2, barred: { 1: missing, 2: missing }, services: { x: waiting } });
  t.match(select(everywhere, 'x', 'best-score'), {
    nodeId: null,
    reason:
      'n1 cannot run it, since its disk is missing: mount it; and n2 cannot run it, since its disk is missing: mount it',
  });
  const rules = [together('r', 'x', 'a')];
  const kept = world({ nodes: 3, rules, barred: { 2: missing }, services: { a: 2, x: waiting } });
  t.equal(nodeFor(kept, 'x', 'best-score'), 2, 'a rule is not broken because of a check');
  const running = world({ nodes: 2, barred: { 1: missing }, services: { x: 1 } });
  t.equal(nodeFor(running, 'x', 'none'), 1, 'the check says nothing about a resource that runs');
});

t.test('a resource that moves counts on both nodes', async (t) => {
  const context = world({ nodes: 3, services: { a: 1, b: 2, x: waiting } });
  context.move('a', 3);
  context.move('b', 1);
  t.equal(nodeFor(context, 'x', 'best-score'), 2, 'n1 has two resources, n2 and n3 have one each');
});

t.test('guests that Holdfast does not manage count too', async (t) => {
  const plain = world({ nodes: 2, services: { x: waiting } });
  t.equal(nodeFor(plain, 'x', 'best-score'), 1);
  plain.usage.change(1, null, 'starting', 1);
  t.equal(nodeFor(plain, 'x', 'best-score'), 2);
});

t.test('preference none: a resource stays where it may run, and leaves where it may not', async (t) => {
  const rules = [restrict('r', ['b'], 'n2')];
  const context = world({ nodes: 3, rules, services: { a: 1, b: 1, c: 1, d: 1 } });
  t.same([nodeFor(context, 'a', 'none'), nodeFor(context, 'b', 'none')], [1, 2]);
  const drained = world({ nodes: 3, unavailable: { 1: 'is in maintenance' }, services: { a: 1, b: 2 } });
  t.equal(nodeFor(drained, 'a', 'none'), 3);
});

t.test('a resource moves back to a better class of nodes if its failback is on', async (t) => {
  const rules = [prefer('r', ['a', 'b'], 'n2:1', 'n3:2')];
  const context = world({ nodes: 3, rules, services: { a: 2, b: { nodeId: 2, failback: false } } });
  t.equal(nodeFor(context, 'a', 'none'), 3);
  t.equal(nodeFor(context, 'b', 'none'), 2);
});

t.test('priority beats load', async (t) => {
  const rules = [prefer('r', ['x'], 'n1:2', 'n2:1')];
  const context = world({ nodes: 2, rules, services: { a: 1, b: 1, x: waiting } });
  t.equal(nodeFor(context, 'x', 'best-score'), 1);
});

t.test('if no preferred node is available, the next class of nodes is used', async (t) => {
  const rules = [prefer('r', ['x'], 'n1:2', 'n2:1'), apart('s', 'x', 'y')];
  const context = world({ nodes: 3, rules: rules.slice(0, 1), services: { x: waiting } });
  t.equal(nodeFor(context, 'x', 'try-next', [1]), 2);
  t.equal(nodeFor(context, 'x', 'try-next', [1, 2]), 3);
  t.equal(nodeFor(context, 'x', 'try-next', [1, 2, 3]), null);
  const blocked = world({
    nodes: 3,
    unavailable: { 3: 'is lost' },
    rules: [prefer('r', ['x', 'y'], 'n2', 'n3'), apart('s', 'x', 'y')],
    services: { y: 2, x: { nodeId: 3, occupies: false } },
  });
  t.equal(nodeFor(blocked, 'x', 'best-score'), 1, 'a recovered resource does not wait for a preferred node');
  t.equal(nodeFor(blocked, 'x', 'none'), 1, 'nor does a resource that has to leave its node');
});

t.test('a strict rule is never broken', async (t) => {
  const context = world({
    nodes: 3,
    unavailable: { 1: 'is lost' },
    rules: [restrict('r', ['x'], 'n1')],
    services: { x: waiting },
  });
  const { nodeId, reason } = select(context, 'x', 'best-score');
  t.equal(nodeId, null);
  t.equal(reason, 'rule r allows only n1, and n1 is lost');
});

t.test('nodes of a negative rule are used last, or never if the rule is strict', async (t) => {
  const avoid = { ...prefer('r', ['x'], 'n1', 'n2'), affinity: 'negative' as const };
  t.equal(nodeFor(world({ nodes: 3, rules: [avoid], services: { a: 3, x: waiting } }), 'x', 'best-score'), 3);
  const unavailable = { 3: 'is lost' };
  t.equal(nodeFor(world({ nodes: 3, unavailable, rules: [avoid], services: { x: waiting } }), 'x', 'best-score'), 1);
  const never = { ...avoid, strict: true };
  t.equal(nodeFor(world({ nodes: 3, unavailable, rules: [never], services: { x: waiting } }), 'x', 'best-score'), null);
});

t.test('after a failed start, the best of the other nodes is next', async (t) => {
  const context = world({ nodes: 3, services: { a: 1, b: 1, c: 2, x: { nodeId: 2, running: false } } });
  t.equal(nodeFor(context, 'x', 'try-next', [2]), 3);
  t.equal(nodeFor(context, 'x', 'try-next', [2, 3]), 1);
});

const failedOn1 = (nodeId: number): ServiceSketch => ({ nodeId, failedNodeIds: [1] });

t.test('a resource does not move to a node where it failed, and does not leave it either', async (t) => {
  const rules = [prefer('r', ['x'], 'n1')];
  t.equal(nodeFor(world({ nodes: 2, rules, services: { x: failedOn1(2) } }), 'x', 'none'), 2);
  t.equal(nodeFor(world({ nodes: 2, rules, services: { x: failedOn1(1) } }), 'x', 'none'), 1);
});

t.test('a resource that may not stay goes to a node where it failed only if there is no other', async (t) => {
  const services = { x: failedOn1(2) };
  const { nodeId, reason } = select(world({ nodes: 3, rules: [restrict('r', ['x'], 'n1')], services }), 'x', 'none');
  t.equal(nodeId, 1);
  t.match(reason, /^n1 .*; x has failed to start on n1, but no other node is better$/);
  const drained = (nodes: number) => world({ nodes, unavailable: { 2: 'is in maintenance' }, services });
  t.equal(nodeFor(drained(3), 'x', 'none'), 3);
  t.equal(nodeFor(drained(2), 'x', 'none'), 1);
  const kept = world({ nodes: 2, rules: [apart('s', 'x', 'y')], services: { ...services, y: 2 } });
  t.equal(nodeFor(kept, 'x', 'none'), 1);
});

t.test(
  'resources that are kept apart avoid each other, and also the nodes that the others are moving to',
  async (t) => {
    const rules = [apart('s', 'x', 'y')];
    const context = world({ nodes: 4, rules, services: { y: { nodeId: 1, targetNodeId: 2 }, z: 3, x: 1 } });
    t.equal(nodeFor(context, 'x', 'none'), 4);
    t.equal(nodeFor(context, 'z', 'none'), 3);
    context.release('y');
    t.equal(nodeFor(context, 'x', 'none'), 1);
  },
);

t.test('with too few nodes to keep all resources apart, some of them wait', async (t) => {
  const context = world({
    nodes: 2,
    rules: [apart('s', 'a', 'b', 'c')],
    services: { a: waiting, b: waiting, c: waiting },
  });
  t.same(placeAll(context, ['a', 'b', 'c']), [1, 2, null]);
  t.match(
    select(context, 'c', 'best-score').reason,
    'rule s keeps it apart from a on n1 and rule s keeps it apart from b on n2',
  );
});

t.test('a set gathers on the node that has most of it', async (t) => {
  const rules = [together('k', 'a', 'b', 'c')];
  const context = world({ nodes: 3, rules, services: { a: 1, b: 3, c: 3, d: 2 } });
  t.equal(nodeFor(context, 'a', 'none'), 3);
  t.equal(nodeFor(context, 'b', 'none'), 3, 'whichever member asks');
  context.move('a', 3);
  t.equal(nodeFor(context, 'b', 'none'), 3);
});

t.test('two resources of a set that are on different nodes end up together', async (t) => {
  const context = world({ nodes: 2, rules: [together('k', 'a', 'b')], services: { a: 1, b: 2 } });
  t.equal(nodeFor(context, 'a', 'none'), 2);
  context.move('a', 2);
  t.equal(nodeFor(context, 'b', 'none'), 2);
});

t.test('a set without failback gathers too', async (t) => {
  const services = { a: { nodeId: 1, failback: false }, b: { nodeId: 2, failback: false } };
  t.equal(nodeFor(world({ nodes: 2, rules: [together('k', 'a', 'b')], services }), 'a', 'none'), 2);
});

t.test('the whole set moves to the nodes that one of its resources prefers', async (t) => {
  const rules = [together('k', 'a', 'b'), prefer('p', ['b'], 'n2')];
  const context = world({ nodes: 3, rules, services: { a: 3, b: 3 } });
  t.equal(nodeFor(context, 'a', 'none'), 2);
  context.move('a', 2);
  t.equal(nodeFor(context, 'b', 'none'), 2);
});

t.test('a set is recovered on one node', async (t) => {
  const dead = { nodeId: 3, occupies: false };
  const services = { x: 1, a: dead, b: dead, c: dead };
  const rules = [together('k', 'a', 'b', 'c')];
  const context = world({ nodes: 3, unavailable: { 3: 'is lost' }, rules, services });
  t.same(placeAll(context, ['a', 'b', 'c']), [2, 2, 2]);
});

t.test('a set moves only to a node that suits every member that runs', async (t) => {
  const barred = { 2: new Map([['b', 'its disk is missing']]) };
  const sketch = { nodes: 3, unavailable: { 1: 'is in maintenance' }, rules: [together('k', 'a', 'b')], barred };
  t.equal(nodeFor(world({ ...sketch, services: { a: 1, b: 1 } }), 'a', 'none'), 3);
  t.equal(nodeFor(world({ ...sketch, nodes: 2, services: { a: 1, b: 1 } }), 'a', 'none'), null);
  t.equal(nodeFor(world({ ...sketch, services: { a: 1, b: waiting } }), 'a', 'none'), 3);
  const only = world({ ...sketch, nodes: 2, services: { a: 1, b: waiting } });
  t.equal(nodeFor(only, 'a', 'none'), 2, 'a member that is down does not hold the others back');
});

t.test('a resource returns to the node that it left for maintenance', async (t) => {
  const services = { a: { nodeId: 2, originNodeId: 1 }, b: { nodeId: 2, originNodeId: 1, failback: false } };
  t.equal(nodeFor(world({ nodes: 2, services }), 'a', 'none'), 1);
  t.equal(nodeFor(world({ nodes: 2, services }), 'b', 'none'), 2, 'not without failback');
  t.equal(nodeFor(world({ nodes: 2, unavailable: { 1: 'is in maintenance' }, services }), 'a', 'none'), 2);
});

t.test('a set that left a node for maintenance returns together', async (t) => {
  const away = { nodeId: 2, originNodeId: 1 };
  const rules = [together('k', 'a', 'b', 'c')];
  const context = world({ nodes: 3, rules, services: { a: away, b: away, c: away } });
  for (const sid of ['a', 'b', 'c']) {
    t.equal(nodeFor(context, sid, 'none'), 1);
    context.move(sid, 1);
  }
  const mixed = world({ nodes: 3, rules, services: { a: away, b: away, c: 2 } });
  t.equal(nodeFor(mixed, 'a', 'none'), 2, 'one resource of the set was never on the other node');
});

t.test('a node without enough free memory is used only if there is no other, and the reason says so', async (t) => {
  const services = { a: { nodeId: 2, gib: 2 }, b: { nodeId: 2, gib: 2 }, x: { occupies: false, gib: 6 } };
  const sketch = { nodes: 2, nodeGib: { 1: 4, 2: 16 }, scheduling: 'static' as const };
  t.equal(
    nodeFor(world({ ...sketch, services }), 'x', 'best-score'),
    2,
    'n1 has fewer resources, but not enough free memory',
  );
  const only = select(world({ ...sketch, unavailable: { 2: 'is lost' }, services }), 'x', 'best-score');
  t.equal(only.nodeId, 1);
  t.match(only.reason, /n1 has only 4 of the 6 GiB of memory that it may use, but no other node is better$/);
});

t.test('free memory matters more than a preferred node, and measured load counts', async (t) => {
  const services = { x: { occupies: false, gib: 6, usedGib: 1 } };
  const rules = [prefer('r', ['x'], 'n1')];
  const full = { 1: { cpus: 0, gib: 12 }, 2: { cpus: 0, gib: 1 } };
  for (const scheduling of ['basic', 'dynamic'] as const) {
    const context = world({ nodes: 2, nodeGib: { 1: 16, 2: 16 }, measured: full, rules, scheduling, services });
    t.equal(nodeFor(context, 'x', 'best-score'), 2, scheduling);
  }
  t.equal(nodeFor(world({ nodes: 2, rules, services }), 'x', 'best-score'), 1, 'unknown figures rule out no node');
});

t.test('a set is placed on a node with enough free memory for all of it', async (t) => {
  const dead = { nodeId: 3, occupies: false, gib: 6 };
  const services = { y: { nodeId: 2, gib: 1 }, a: dead, b: dead };
  const context = world({
    nodes: 3,
    unavailable: { 3: 'is lost' },
    nodeGib: { 1: 8, 2: 16, 3: 16 },
    scheduling: 'static',
    rules: [together('k', 'a', 'b'), prefer('p', ['a'], 'n1')],
    services,
  });
  t.same(placeAll(context, ['a', 'b']), [2, 2]);
});

t.test('a resource may stay on a node without enough free memory', async (t) => {
  const services = { a: { nodeId: 1, gib: 9 }, b: { nodeId: 1, gib: 9 } };
  const context = world({ nodes: 2, nodeGib: { 1: 10, 2: 100 }, scheduling: 'static', services });
  t.equal(nodeFor(context, 'a', 'none'), 1);
});

t.test('static: larger nodes get more resources', async (t) => {
  const sizes = { 1: 100, 2: 200, 3: 100 };
  const services = Object.fromEntries(
    ['a', 'b', 'c', 'd', 'e', 'f'].map((sid) => [sid, { ...waiting, cpus: 2, gib: 4 }]),
  );
  const context = world({ nodes: 3, nodeCpus: 32, nodeGib: sizes, scheduling: 'static', services });
  const placed = placeAll(context, Object.keys(services));
  t.equal(placed[0], 2);
  t.ok(placed.filter((node) => node === 2).length >= 3, `${placed}`);
  t.same([...new Set(placed)].sort(), [1, 2, 3]);
});

t.test('static: memory matters more than CPU, and CPU breaks a tie', async (t) => {
  const services = {
    a: { nodeId: 1, cpus: 20, gib: 1 },
    b: { nodeId: 2, cpus: 1, gib: 60 },
    x: { ...waiting, cpus: 2, gib: 8 },
  };
  t.equal(
    nodeFor(world({ nodes: 2, nodeGib: { 1: 100, 2: 100 }, scheduling: 'static', services }), 'x', 'best-score'),
    1,
  );
  const even = { ...services, b: { nodeId: 2, cpus: 10, gib: 1 } };
  t.equal(
    nodeFor(world({ nodes: 2, nodeGib: { 1: 100, 2: 100 }, scheduling: 'static', services: even }), 'x', 'best-score'),
    2,
  );
});

t.test('dynamic: measured load decides, and a resource that is starting counts with its maximum', async (t) => {
  const idle = { ...waiting, cpus: 4, gib: 8, usedCpus: 0, usedGib: 0 };
  const services = { a: 1, b: 1, x: idle, y: idle };
  const measured = { 1: { cpus: 1, gib: 2 }, 2: { cpus: 1, gib: 9 } };
  const context = world({ nodes: 2, nodeGib: { 1: 64, 2: 64 }, measured, scheduling: 'dynamic', services });
  t.same(placeAll(context, ['x', 'y']), [1, 2]);
});

t.test('if a load is unknown, the number of resources decides', async (t) => {
  const services = { a: { nodeId: 1, cpus: 1, gib: 1 }, x: { ...waiting, cpus: 1, gib: 1 }, y: waiting };
  const unknown = world({ nodes: 2, nodeGib: { 1: 64 }, scheduling: 'static', services });
  t.match(
    select(unknown, 'x', 'best-score'),
    { nodeId: 2, reason: /fewest resources/ },
    'the load of a node is unknown',
  );
  const known = world({ nodes: 2, nodeGib: { 1: 64, 2: 1 }, scheduling: 'static', services });
  t.match(select(known, 'x', 'best-score'), { nodeId: 1, reason: /n1 balances the load best/ });
  t.match(
    select(known, 'y', 'best-score'),
    { nodeId: 2, reason: /fewest resources/ },
    'the load of the resource is unknown',
  );
});

t.test('each decision takes the earlier ones into account', async (t) => {
  const dead = { nodeId: 3, occupies: false, cpus: 2 };
  const services = { a: { ...dead, gib: 1 }, b: { ...dead, gib: 2 }, c: { ...dead, gib: 3 }, d: { ...dead, gib: 4 } };
  const context = world({ nodes: 3, nodeGib: { 1: 64, 2: 64, 3: 64 }, scheduling: 'static', services });
  t.same(placeAll(context, ['a', 'b', 'c', 'd']), [1, 2, 3, 1]);
});

t.test('an explanation covers every node', async (t) => {
  const context = world({
    nodes: 5,
    unavailable: { 4: 'is in maintenance' },
    rules: [restrict('r', ['x'], 'n1', 'n2', 'n3', 'n4'), apart('s', 'x', 'y')],
    services: { y: 3, x: { nodeId: 1, originNodeId: 4, failedNodeIds: [2] } },
  });
  t.same(
    considered(context, 'x').map(({ name, suitability, sentences }) => [name, suitability, ...sentences]),
    [
      ['n1', 'best', 'Rule r allows n1.', 'x is on n1 now.', 'n1 runs 1 resource.'],
      ['n2', 'excluded', 'x has failed to start on n2.', 'Rule r allows n2.', 'n2 runs 0 resources.'],
      ['n3', 'excluded', 'Rule s keeps it apart from y on n3.', 'Rule r allows n3.', 'n3 runs 1 resource.'],
      ['n4', 'excluded', 'n4 is in maintenance.', 'Rule r allows n4.', 'It returns to n4 after maintenance.'],
      ['n5', 'excluded', 'Rule r allows only n1, n2, n3 and n4.', 'n5 runs 0 resources.'],
    ],
  );
});

t.test('an explanation names the resources that a rule keeps on another node', async (t) => {
  const context = world({ nodes: 2, rules: [together('k', 'a', 'b')], services: { a: 2, b: waiting } });
  t.match(considered(context, 'b')[0], {
    suitability: 'excluded',
    sentences: ['Rule k keeps it together with a on n2.'],
  });
});

const sids = ['a', 'b', 'c', 'd', 'e'];
const anyRules: fc.Arbitrary<Rule[]> = fc
  .array(
    fc.record({
      kind: fc.constantFrom('together', 'apart', 'prefer', 'restrict', 'never'),
      resources: fc.uniqueArray(fc.constantFrom(...sids), { minLength: 1, maxLength: 3 }),
      nodes: fc.uniqueArray(fc.constantFrom(...names(4)), { minLength: 1, maxLength: 3 }),
    }),
    { maxLength: 4 },
  )
  .map((sketches) =>
    sketches.map(({ kind, resources, nodes }, index): Rule => {
      const id = `r${index}`;
      if (kind === 'together') return together(id, ...resources);
      if (kind === 'apart') return apart(id, ...resources);
      if (kind === 'prefer') return prefer(id, resources, ...nodes);
      const strict = restrict(id, resources, ...nodes);
      return kind === 'never' ? { ...strict, affinity: 'negative' } : strict;
    }),
  );
const anyService = fc.record({
  nodeId: fc.integer({ min: 1, max: 4 }),
  occupies: fc.boolean(),
  failback: fc.boolean(),
  cpus: fc.integer({ min: 0, max: 8 }),
  gib: fc.integer({ min: 1, max: 12 }),
  originNodeId: fc.option(fc.integer({ min: 1, max: 4 })),
});
const anyWorld = fc.record({
  rules: anyRules,
  lost: fc.uniqueArray(fc.integer({ min: 1, max: 4 }), { maxLength: 2 }),
  services: fc.array(anyService, { minLength: sids.length, maxLength: sids.length }),
  failed: fc.uniqueArray(fc.integer({ min: 1, max: 4 }), { maxLength: 2 }),
  preference: fc.constantFrom<Preference>('none', 'best-score', 'try-next'),
  scheduling: fc.constantFrom('basic' as const, 'static' as const, 'dynamic' as const),
});
type AnyWorld = typeof anyWorld extends fc.Arbitrary<infer W> ? W : never;

function made({ rules, lost, services, scheduling }: AnyWorld, order: readonly string[] = sids): PlacementContext {
  return world({
    nodes: 4,
    nodeGib: { 1: 16, 2: 16, 3: 32, 4: 24 },
    unavailable: Object.fromEntries(lost.map((nodeId) => [nodeId, 'is lost'])),
    rules,
    scheduling,
    services: Object.fromEntries(order.map((sid) => [sid, services[sids.indexOf(sid)] ?? waiting])),
  });
}

t.test('the chosen node is available and allowed, and no rule or failed start excludes it', async (t) => {
  const check = (): void =>
    fc.assert(
      fc.property(anyWorld, (sketch) => {
        const context = made(sketch);
        for (const sid of sids) {
          const nodeId = nodeFor(context, sid, sketch.preference, sketch.failed);
          if (nodeId === null) continue;
          const set = context.setOf(sid);
          assert.ok(!sketch.lost.includes(nodeId), 'lost');
          assert.ok(set.choice === null || set.choice.classes.flat().includes(`n${nodeId}`), 'forbidden');
          const rivals = set.antiAffinities.flatMap((one) => one.sids).filter((other) => !set.sids.includes(other));
          assert.ok(!rivals.some((other) => occupied(context, other) === nodeId), 'kept apart');
          assert.ok(sketch.preference !== 'try-next' || !sketch.failed.includes(nodeId), 'failed');
        }
      }),
      { numRuns: 1_500 },
    );
  t.doesNotThrow(check);
});

function occupied(context: PlacementContext, sid: string): number | null {
  const service = context.resource(sid);
  return service?.occupies ? service.nodeId : null;
}

t.test('sets are placed on one node, and no resource waits that could run', async (t) => {
  const check = (): void =>
    fc.assert(
      fc.property(anyWorld, (sketch) => {
        const fresh = { ...sketch, services: sketch.services.map((service) => ({ ...service, occupies: false })) };
        const context = made(fresh);
        placeAll(context, sids);
        for (const sid of sids) {
          const set = context.setOf(sid);
          const places = new Set(set.sids.flatMap((mate) => occupied(context, mate) ?? []));
          assert.ok(places.size <= 1, `${set.sids} are on ${[...places]}`);
          if (occupied(context, sid) !== null) continue;
          const usable = context.classes(set.choice).flat();
          assert.ok(
            usable.every((node) => context.conflictOn(set, node.nodeId)),
            `${sid} waits without a reason`,
          );
        }
      }),
      { numRuns: 1_500 },
    );
  t.doesNotThrow(check);
});

t.test('the order of the resources in the input does not matter', async (t) => {
  const check = (): void =>
    fc.assert(
      fc.property(anyWorld, fc.shuffledSubarray(sids, { minLength: sids.length }), (sketch, order) => {
        const [one, other] = [made(sketch), made(sketch, order)];
        for (const sid of sids) {
          assert.deepEqual(
            select(other, sid, sketch.preference, sketch.failed),
            select(one, sid, sketch.preference, sketch.failed),
          );
        }
      }),
      { numRuns: 500 },
    );
  t.doesNotThrow(check);
});

t.test('if every resource follows the decisions, the moves terminate', async (t) => {
  const check = (): void =>
    fc.assert(
      fc.property(anyWorld, (sketch) => {
        let services = sketch.services.map((service) => ({ ...service, occupies: true }));
        for (let round = 0; round < 12; round++) {
          const context = made({ ...sketch, services });
          const moved = sids.map((sid) => {
            const nodeId = nodeFor(context, sid, 'none');
            if (nodeId !== null && nodeId !== occupied(context, sid)) context.move(sid, nodeId);
            return nodeId;
          });
          const next = services.map((service, index) => ({ ...service, nodeId: moved[index] ?? service.nodeId }));
          if (JSON.stringify(next) === JSON.stringify(services)) return;
          services = next;
        }
        assert.fail('resources still move after 12 rounds');
      }),
      { numRuns: 1_000 },
    );
  t.doesNotThrow(check);
});
