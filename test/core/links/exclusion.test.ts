import t from 'tap';
import { nodesToExclude, unwantedIds } from '../../../src/core/links/exclusion.js';
import { badLinks, type LinkReport } from '../../../src/core/links/links.js';
import { type Electorate, isQuorum } from '../../../src/core/state/electorate.js';
import { reportOf, reportsOf, voters } from '../../fixtures/core/link-reports.js';
import fc from '../../fixtures/seeded-fast-check.js';

/** Reports of up to `most` nodes, of which some are not in the ring or hold no lease. */
function clusters(most: number): fc.Arbitrary<LinkReport[]> {
  return fc
    .integer({ min: 2, max: most })
    .chain((count) =>
      fc.tuple(
        ...voters(count).nodes.map(({ nodeId }) =>
          fc.record({
            nodeId: fc.constant(nodeId),
            ageMs: fc.constant(0),
            inRing: fc.integer({ min: 0, max: 9 }).map((n) => n > 0),
            hasLease: fc.integer({ min: 0, max: 3 }).map((n) => n > 0),
            services: fc.nat(3),
            missing: fc.uniqueArray(
              fc.record({ nodeId: fc.integer({ min: 1, max: count }), pulses: fc.integer({ min: 3, max: 32 }) }),
              { maxLength: 2, selector: (one) => one.nodeId },
            ),
          }),
        ),
      ),
    )
    .map((reports) =>
      reports.map((report) => ({
        ...report,
        missing: report.missing.filter(({ nodeId }) => nodeId !== report.nodeId),
      })),
    );
}

/** The nodes in the ring, and those outside that have to return in time. */
const wanted = (reports: readonly LinkReport[]): LinkReport[] =>
  reports.filter(({ inRing, hasLease }) => inRing || hasLease);
const idsOf = (reports: readonly LinkReport[]): number[] => reports.map(({ nodeId }) => nodeId);

/** Could the rest form a ring with a quorum if these left? */
function isCure(gone: readonly number[], reports: readonly LinkReport[], electorate: Electorate): boolean {
  const rest = wanted(reports).filter(({ nodeId }) => !gone.includes(nodeId));
  return isQuorum(electorate, idsOf(rest)) && badLinks(rest).length === 0;
}

/** What it costs if these leave: first the leases that expire, then the nodes. */
function costOf(gone: readonly number[], reports: readonly LinkReport[]): number {
  return reports.filter(({ nodeId, hasLease }) => hasLease && gone.includes(nodeId)).length * 100 + gone.length;
}

t.test('the nodes that stay are a quorum without a bad link, and as few as possible leave', async (t) => {
  let cures = 0;
  fc.assert(
    fc.property(clusters(6), (reports) => {
      const electorate = voters(reports.length);
      const chosen = nodesToExclude(reports, electorate);
      const ids = idsOf(wanted(reports));
      const subsets = Array.from({ length: 2 ** ids.length }, (_, set) => ids.filter((_, i) => (set >> i) % 2 === 1));
      const possible = subsets.filter((gone) => isCure(gone, reports, electorate));
      if (possible.length === 0) return chosen.length === 0;
      if (chosen.length > 0) cures++;
      const least = Math.min(...possible.map((gone) => costOf(gone, reports)));
      return isCure(chosen, reports, electorate) && costOf(chosen, reports) === least;
    }),
    { numRuns: 1_000 },
  );
  t.ok(cures > 100, `nodes had to leave in ${cures} of 1000 clusters`);
});

t.test('all nodes select the same ones, whatever the order of the reports', async () => {
  const shuffled = clusters(8).chain((reports) =>
    fc.tuple(fc.constant(reports), fc.shuffledSubarray(reports, { minLength: reports.length })),
  );
  fc.assert(
    fc.property(shuffled, ([reports, others]) => {
      const electorate = voters(reports.length);
      return nodesToExclude(reports, electorate).join() === nodesToExclude(others, electorate).join();
    }),
    { numRuns: 500 },
  );
});

t.test('which node leaves if either end could', async (t) => {
  const choose = (changes: (nodeId: number) => Partial<LinkReport>): number[] =>
    nodesToExclude(reportsOf(4, [[1, 2]], changes), voters(4));
  t.strictSame(
    choose(() => ({})),
    [2],
    'the higher id',
  );
  t.strictSame(
    choose((nodeId) => ({ services: nodeId })),
    [1],
    'the one with fewer resources',
  );
  const lossy = [{ nodeId: 2, pulses: 32 }, ...[3, 4].map((nodeId) => ({ nodeId, pulses: 4 }))];
  t.strictSame(
    choose((nodeId) => (nodeId === 1 ? { missing: lossy } : { services: 0 })),
    [1],
    'the one that misses pulses on its other links, too',
  );
  t.strictSame(
    nodesToExclude(
      [
        reportOf(1, { missing: [2, 3].map((nodeId) => ({ nodeId, pulses: 20 })) }),
        ...[2, 3, 4, 5].map((nodeId) => reportOf(nodeId)),
      ],
      voters(5),
    ),
    [1],
    'the one with more bad links',
  );
  t.strictSame(
    choose((nodeId) => ({ hasLease: nodeId !== 1 })),
    [1],
    'the one without a lease',
  );
  const out = { inRing: false, hasLease: false };
  const reports = reportsOf(4, [[1, 2]], (nodeId) => (nodeId === 1 ? out : {}));
  t.strictSame(nodesToExclude(reports, voters(4)), [], 'one has left already');
  t.strictSame(nodesToExclude(reports, voters(4), 1), [1], 'and stays out');
  t.strictSame(
    choose((nodeId) => ({ inRing: nodeId !== 1 })),
    [1],
    'also while it still holds a lease',
  );
  t.strictSame(
    choose((nodeId) =>
      nodeId === 2 ? { missing: [1, 3, 4].map((id) => ({ nodeId: id, pulses: 4 })) } : { inRing: false },
    ),
    [2],
    'unless the other one loses packets on all its links',
  );
});

t.test('no node leaves if the rest would have no quorum', async (t) => {
  t.strictSame(nodesToExclude(reportsOf(2, [[1, 2]]), voters(2)), []);
  const two = [
    [1, 2],
    [3, 4],
  ] as const;
  t.strictSame(nodesToExclude(reportsOf(4, two), voters(4)), []);
  t.strictSame(nodesToExclude(reportsOf(5, two), voters(5)), [2, 4]);
});

/** An electorate that counts its quorum queries, of which the search makes one in each step. */
function counting(count: number) {
  let steps = 0;
  const electorate: Electorate = {
    ...voters(count),
    get former() {
      steps++;
      return null;
    },
  };
  return { electorate, steps: () => steps };
}

t.test('the search ends soon in a cluster of 32 nodes, and finds several lossy nodes', async (t) => {
  for (const hasLease of [true, false]) {
    for (const lossy of [[17], [5, 32], [2, 9, 30], [1, 2, 3, 4, 5, 6]]) {
      const bad = lossy.flatMap((a) => voters(32).nodes.map(({ nodeId }) => [a, nodeId] as const));
      const { electorate, steps } = counting(32);
      const links = bad.filter(([a, b]) => a !== b);
      t.strictSame(
        nodesToExclude(
          reportsOf(32, links, () => ({ hasLease })),
          electorate,
        ),
        lossy,
      );
      t.ok(steps() < 1_000, `${steps()} steps`);
    }
  }
  const pairs = Array.from({ length: 15 }, (_, i) => [2 * i + 1, 2 * i + 2] as const);
  const { electorate, steps } = counting(32);
  t.strictSame(nodesToExclude(reportsOf(32, pairs), electorate), [], 'too many bad links');
  t.ok(steps() < 20_000, `${steps()} steps`);
});

t.test('it ends at once if all links seem bad, so that it cannot overload a busy cluster further', async (t) => {
  const ids = idsOf(reportsOf(32, []));
  const links = ids.flatMap((a) => ids.filter((b) => a < b).map((b) => [a, b] as const));
  const { electorate, steps } = counting(32);
  t.strictSame(unwantedIds(reportsOf(32, links), electorate), []);
  t.ok(steps() < 100, `${steps()} steps`);
});

t.test('a node outside the ring is told to stay there while its links are bad', async (t) => {
  const reports = reportsOf(5, [[1, 2]], (nodeId) =>
    nodeId === 1 || nodeId === 5 ? { inRing: false, hasLease: false } : {},
  );
  t.strictSame(unwantedIds(reports, voters(5)), [1]);
});
