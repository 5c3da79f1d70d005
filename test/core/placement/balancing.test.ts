import assert from 'node:assert/strict';
import t from 'tap';
import { findMove, imbalance } from '../../../src/core/placement/balancing.js';
import type { PlacementContext } from '../../../src/core/placement/context.js';
import { closeness } from '../../../src/core/placement/scores.js';
import type { ServiceSketch, Sketch } from '../../fixtures/core/placement-world.js';
import { apart, prefer, restrict, together, world } from '../../fixtures/core/placement-world.js';
import fc from '../../fixtures/seeded-fast-check.js';

const margin = 0.1;

type Guests = Record<string, ServiceSketch & { readonly nodeId: number }>;

/** Three equal nodes that run only these resources. */
function cluster(services: Guests, more: Partial<Sketch> = {}): PlacementContext {
  const used = (nodeId: number): { cpus: number; gib: number } => {
    const there = Object.values(services).filter((service) => service.nodeId === nodeId);
    const sum = (of: (service: ServiceSketch) => number): number => there.reduce((all, one) => all + of(one), 0);
    return { cpus: sum((one) => one.usedCpus ?? one.cpus ?? 0), gib: sum((one) => one.usedGib ?? one.gib ?? 0) };
  };
  return world({
    nodes: 3,
    nodeCpus: 16,
    nodeGib: { 1: 32, 2: 32, 3: 32 },
    measured: { 1: used(1), 2: used(2), 3: used(3) },
    scheduling: 'dynamic',
    services,
    ...more,
  });
}

const guest = { cpus: 2, gib: 8, usedCpus: 1, usedGib: 4 };
const crowd: Guests = Object.fromEntries(['a', 'b', 'c', 'd'].map((sid) => [sid, { ...guest, nodeId: 1 }]));

/** Makes one move after another until there is none left. */
function balanced(services: Guests, method: 'bruteforce' | 'topsis', more: Partial<Sketch> = {}): Guests {
  const move = findMove(cluster(services, more), method, margin);
  if (move === null) return services;
  const moved = Object.entries(services).map(([sid, service]): [string, Guests[string]] => [
    sid,
    move.sids.includes(sid) ? { ...service, nodeId: move.targetNodeId } : service,
  ]);
  return balanced(Object.fromEntries(moved), method, more);
}

function nodesOf(services: Guests): number[] {
  return Object.values(services).map((service) => service.nodeId);
}

t.test('the imbalance is the standard deviation of the loads divided by their mean', async (t) => {
  t.equal(imbalance(cluster({})), 0, 'nothing runs');
  t.equal(
    imbalance(cluster({ a: { ...guest, nodeId: 1 } })),
    Number(Math.SQRT2.toFixed(9)),
    'everything is on one of three nodes',
  );
  const even = Object.fromEntries([1, 2, 3].map((nodeId) => [`s${nodeId}`, { ...guest, nodeId }]));
  t.equal(imbalance(cluster(even)), 0);
  t.equal(imbalance(cluster(crowd, { scheduling: 'basic' })), null);
  t.equal(imbalance(cluster(crowd, { nodeGib: { 1: 32, 2: 32 } })), null, 'the load of n3 is unknown');
});

for (const method of ['bruteforce', 'topsis'] as const) {
  t.test(
    `${method}: resources move one at a time, in the order of their names, until a move gains too little`,
    async (t) => {
      t.match(findMove(cluster(crowd), method, margin), { sids: ['a'], sourceNodeId: 1, targetNodeId: 2 });
      t.same(nodesOf(balanced(crowd, method)), [2, 3, 1, 1]);
      t.equal(
        findMove(cluster({ a: { ...guest, nodeId: 1 } }), method, margin),
        null,
        'a single resource gains nothing on another node',
      );
    },
  );

  t.test(`${method}: a move breaks no rule`, async (t) => {
    const bound = { rules: [restrict('r', ['a', 'b', 'c'], 'n1')] };
    t.same(nodesOf(balanced(crowd, method, bound)), [1, 1, 1, 2]);
    const preferring = { rules: [prefer('r', ['a', 'b', 'c'], 'n1')] };
    t.same(
      nodesOf(balanced(crowd, method, preferring)),
      [1, 1, 1, 2],
      'a resource stays on the nodes that its rule prefers',
    );
    const apartFromD = { rules: [apart('s', 'a', 'd')] };
    const rival: Guests = {
      ...crowd,
      d: { cpus: 0.1, gib: 0.1, nodeId: 2 },
      e: { ...guest, nodeId: 3, balanced: false },
    };
    t.match(findMove(cluster(rival), method, margin), { sids: ['a'], targetNodeId: 2 });
    t.match(findMove(cluster(rival, apartFromD), method, margin), { sids: ['b'], targetNodeId: 2 });
  });

  t.test(`${method}: a set moves as a whole, or not at all`, async (t) => {
    const rules = [together('k', 'a', 'b')];
    t.match(findMove(cluster(crowd, { rules }), method, margin)?.sids, ['a', 'b']);
    const fixed = { ...guest, nodeId: 1, balanced: false };
    const torn: Guests = { a: { ...guest, nodeId: 1 }, b: { ...guest, nodeId: 2 }, c: fixed, d: fixed };
    t.match(findMove(cluster(torn), method, 0)?.sids, ['a']);
    t.equal(findMove(cluster(torn, { rules }), method, 0), null, 'the set is not on one node');
    const still: Guests = {
      a: { ...guest, nodeId: 1 },
      b: { ...guest, nodeId: 1, balanced: false },
      c: { ...guest, nodeId: 1 },
    };
    t.match(
      findMove(cluster(still, { rules }), method, margin)?.sids,
      ['c'],
      'one resource of the set may not be moved',
    );
  });

  t.test(`${method}: a target must be available and have enough free memory`, async (t) => {
    const fixed = Object.fromEntries(Object.entries(crowd).map(([sid, one]) => [sid, { ...one, balanced: false }]));
    t.equal(findMove(cluster(fixed), method, margin), null);
    const small = { nodeGib: { 1: 32, 2: 4, 3: 32 } };
    t.equal(findMove(cluster(crowd, small), method, margin)?.targetNodeId, 3);
    const lost = { unavailable: { 2: 'is lost' } };
    t.equal(findMove(cluster(crowd, lost), method, margin)?.targetNodeId, 3);
  });

  t.test(`${method}: nothing moves while another resource is moving`, async (t) => {
    const context = cluster(crowd);
    context.move('d', 3);
    t.equal(findMove(context, method, margin), null);
  });
}

t.test('a move that gains less than the margin is not made', async (t) => {
  const services: Guests = {
    big: { cpus: 8, gib: 16, nodeId: 1, balanced: false },
    tiny: { cpus: 0.2, gib: 0.2, nodeId: 1 },
  };
  t.equal(findMove(cluster(services), 'bruteforce', margin), null);
  t.match(findMove(cluster(services), 'bruteforce', 0.01), { sids: ['tiny'] });
});

t.test('static scheduling balances what resources may use, not what they use now', async (t) => {
  const idle = Object.fromEntries(
    ['a', 'b', 'c'].map((sid) => [sid, { cpus: 2, gib: 8, usedCpus: 0, usedGib: 0, nodeId: 1 }]),
  );
  t.same(nodesOf(balanced(idle, 'bruteforce', { scheduling: 'static' })), [2, 3, 1]);
  t.equal(findMove(cluster(idle), 'bruteforce', margin), null, 'dynamic scheduling sees no load');
});

t.test('bruteforce finds the best of all moves', async (t) => {
  const anyGuests = fc
    .array(
      fc.record({
        nodeId: fc.integer({ min: 1, max: 3 }),
        cpus: fc.integer({ min: 1, max: 4 }),
        gib: fc.integer({ min: 1, max: 3 }),
      }),
      { minLength: 1, maxLength: 5 },
    )
    .map((list): Guests => Object.fromEntries(list.map((service, index) => [`s${index}`, service])));
  const check = (): void =>
    fc.assert(
      fc.property(anyGuests, (services) => {
        const unequal = { nodeGib: { 1: 32, 2: 16, 3: 64 } };
        const before = imbalance(cluster(services, unequal)) ?? 0;
        const all = Object.entries(services).flatMap(([sid, service]) =>
          [1, 2, 3].map((nodeId) => imbalance(cluster({ ...services, [sid]: { ...service, nodeId } }, unequal)) ?? 0),
        );
        const least = Math.min(...all);
        const move = findMove(cluster(services, unequal), 'bruteforce', margin);
        if (move === null) assert.ok(before === 0 || (before - least) / before < margin + 1e-6);
        else assert.ok(Math.abs(move.imbalanceAfter - least) < 1e-6, `${move.imbalanceAfter} is not ${least}`);
      }),
      { numRuns: 300 },
    );
  t.doesNotThrow(check);
});

t.test('TOPSIS rates the best alternative 1, the worst 0, and equal ones the same', async (t) => {
  t.same(
    closeness(
      [
        [1, 1],
        [2, 3],
        [1, 1],
      ],
      [1, 2],
    ),
    [1, 0, 1],
  );
  t.same(closeness([[5], [5]], [1]), [1, 1]);
  t.same(closeness([], [1]), []);
  const [cheap = 0, dear = 0] = closeness(
    [
      [2, 1],
      [1, 2],
    ],
    [1, 2],
  );
  t.ok(cheap > dear, 'the criterion with the higher weight decides');
});

t.test('a move that changes nothing is not made, however small the margin', async (t) => {
  t.equal(findMove(cluster({ a: { ...guest, nodeId: 1 } }), 'bruteforce', 0), null);
  t.equal(findMove(cluster({ a: { ...guest, nodeId: 1 } }), 'topsis', 0), null);
});

for (const method of ['bruteforce', 'topsis'] as const)
  t.test(`with ${method}, a resource without a CPU limit is not moved back and forth`, async (t) => {
    const on = (nodeId: number) => ({ cpus: 0, gib: 20, nodeId });
    const moveIn = (services: Guests, more: Partial<Sketch> = {}) =>
      findMove(cluster(services, { scheduling: 'static', ...more }), method, margin);
    t.equal(moveIn({ a: on(1), b: on(2) }), null);
    t.equal(moveIn({ a: on(1) }), null);
    t.equal(moveIn({ a: on(1), b: on(1) }, { rules: [together('both', 'a', 'b')] }), null);
    t.match(moveIn({ a: on(1), b: on(1) }), { sids: ['a'] }, 'a move that helps is still made');
  });
