/** The parts of `npm run fuzz` and `npm run mutants` on whose results a campaign's figures rest. */

import { transformSync } from 'esbuild';
import t from 'tap';
import { smallestCover } from '../../scripts/labs/fuzz/corpus.js';
import { withCounters } from '../../scripts/labs/fuzz/instrument/counters.js';
import { withSwitches } from '../../scripts/labs/fuzz/instrument/switches.js';
import { fits, isClosed } from '../../scripts/labs/fuzz/search/fitting.js';
import { mutate } from '../../scripts/labs/fuzz/search/mutations.js';
import { type Goal, type Member, Population } from '../../scripts/labs/fuzz/search/population.js';
import { Search } from '../../scripts/labs/fuzz/search/search.js';
import type { Reached } from '../../scripts/labs/fuzz/worker.js';
import { type Find, Hunt } from '../../scripts/labs/mutants/hunt.js';
import { type FuzzPlan, newPlan } from '../../src/sim/fuzz/plan.js';
import { swarmPlan } from '../../src/sim/fuzz/swarm.js';
import { Random } from '../../src/sim/world/time.js';

const source = `interface Size { readonly n: number }
function sign({ n }: Size): string {
  if (n === 0)
    return 'zero';
  // A comment is no line of code.
  const half = (): number =>
    n / 2;
  return n > 0
    ? 'plus'
    : String(half());
}`;

/** Runs `sign` of the changed source. */
function signOf(text: string, n: number, globals: Readonly<Record<string, unknown>>): unknown {
  const { code } = transformSync(text, { loader: 'ts' });
  return new Function(...Object.keys(globals), `${code}; return sign({ n: ${n} });`)(...Object.values(globals));
}

t.test('a line counts as executed only if it has run', async (t) => {
  const { text, branchLines, counterOfLine } = withCounters(source, 5);
  const run = (n: number) => {
    const branchHits = new Uint32Array(5 + branchLines.length);
    const result = signOf(text, n, { branchHits });
    return [result, [...counterOfLine].flatMap(([line, counter]) => (branchHits[counter] === 0 ? line : []))];
  };
  t.strictSame([...counterOfLine.keys()], [3, 4, 6, 7, 8, 9, 10]);
  t.strictSame(run(0), ['zero', [6, 7, 8, 9, 10]]);
  t.strictSame(run(2), ['plus', [4, 7, 10]]);
  t.strictSame(run(-2), ['-1', [4, 9]]);
});

t.test('a planted bug is in the code only while its switch is on', async (t) => {
  const file = 'sign.ts';
  const text = withSwitches(source, [
    { file, bug: 0, code: "'plus'", replacement: "'wrong'" },
    { file, bug: 1, code: 'n / 2', replacement: 'n / 4' },
    { file, bug: 2, code: 'n === 0', replacement: 'n === 8' },
    { file, bug: 2, code: "'zero'", replacement: "'eight'" },
  ]);
  const results = (...plantedBugs: number[]) => [8, -8].map((n) => signOf(text, n, { plantedBugs }));
  t.strictSame(results(0, 0, 0), ['plus', '-4']);
  t.strictSame(results(1, 0, 0), ['wrong', '-4']);
  t.strictSame(results(0, 1, 0), ['plus', '-2']);
  t.strictSame(results(0, 0, 1), ['eight', '-4'], 'both changes of one bug');
  const change = { file, bug: 0, replacement: '' };
  t.throws(() => withSwitches(source, [{ ...change, code: 'readonly n' }]), /outside any function/);
  t.throws(() => withSwitches(source, [{ ...change, code: 'return' }]), /2 times instead of once/);
});

function reaching(goals: readonly Goal[], cost = 1, violation: Reached['violation'] = null): Reached {
  return { violation, firstMs: new Map(goals.map((goal) => [goal, 30_000])), cost, simulatedMs: 1, activeMs: 0 };
}

function member(seed: number, goals: readonly Goal[], cost = 1): Member {
  return { plan: newPlan(seed), reached: reaching(goals, cost) };
}

t.test('a plan is kept for something new, and mutated for something rare', async (t) => {
  const population = new Population();
  for (let seed = 1; seed <= 20; seed++) population.note(member(seed, [0]));
  population.note(member(21, [0, 'mark log-compacted']));
  population.note(member(22, [0], 0.1));
  t.strictSame(
    population.members.map(({ plan }) => plan.seed),
    [1, 21, 22],
  );
  const random = new Random(1);
  const picked = Array.from({ length: 100 }, () => population.pick(random));
  t.ok(picked.filter((parent) => parent?.plan.seed === 21).length > 95);
  t.equal(picked[0]?.rareMs, 30_000);
});

t.test('a mutated plan is a new one, with its faults in order and fit for its cluster', async (t) => {
  const random = new Random(1);
  const parentOf = (seed: number) => ({
    plan: swarmPlan(seed),
    reached: reaching(['mark taken-over']),
    rareMs: 30_000,
  });
  const seen = { changed: 0, triggered: 0, unfit: 0, unordered: 0 };
  for (let seed = 1; seed <= 200; seed++) {
    const parent = parentOf(seed);
    const child = mutate(parent, parentOf(seed + 1_000), random);
    const own = new Set(parent.plan.faults.map(({ fault }) => fault));
    const added = child.faults.filter(({ fault }) => !own.has(fault));
    if (JSON.stringify(child) !== JSON.stringify(parent.plan)) seen.changed++;
    if (added.some(({ trigger }) => trigger?.step === 'taken-over')) seen.triggered++;
    if (added.some((each) => isClosed(parent.plan) || !fits(child, each))) seen.unfit++;
    if (child.faults.some(({ atMs }, i) => atMs > (child.faults[i + 1]?.atMs ?? child.faultsEndMs))) seen.unordered++;
  }
  t.match(seen, { unfit: 0, unordered: 0 });
  t.ok(seen.changed > 180 && seen.triggered > 10, JSON.stringify(seen));
  const plain = { ...newPlan(1, 3), deviceVotes: 0 };
  t.notOk(fits(plain, { atMs: 0, fault: { kind: 'power-off', nodes: [1, 4] } }));
  t.notOk(fits(plain, { atMs: 0, fault: { kind: 'bmc', node: 1, how: 'silent' } }));
});

t.test('the corpus keeps every goal, in as few plans as it takes', async (t) => {
  const members = [
    member(1, [1, 2]),
    member(2, [2, 3]),
    member(3, [1, 2, 3], 100),
    member(4, [3, 4]),
    member(5, [4], 9),
  ];
  const seedsFor = (fourth: number) => {
    const wanted = new Map<Goal, number>([1, 2, 3, 4].map((goal) => [goal, goal === 4 ? fourth : 1]));
    return smallestCover(members, wanted).map(({ plan }) => plan.seed);
  };
  t.strictSame(seedsFor(1), [1, 4]);
  t.strictSame(seedsFor(3), [1, 4, 5], 'or as often as all plans reach it');
});

t.test('a hunt credits a bug only with what that bug breaks alone', async (t) => {
  const breaks: Readonly<Record<number, (bugs: readonly number[]) => boolean>> = {
    1: (bugs) => bugs.includes(0) && bugs.includes(3),
    2: () => true,
    3: (bugs) => bugs.includes(1) || bugs.includes(2),
    4: (bugs) => bugs.includes(0) || bugs.includes(3),
  };
  const violation = { atMs: 10_000, rule: 'runs-twice', text: '' } as const;
  const run = async ({ seed }: FuzzPlan, bugs: readonly number[] = []) =>
    reaching([], 1, breaks[seed]?.(bugs) ? violation : null);
  const finds: Find[] = [];
  const plans = [1, 2, 3, 4].map((seed) => newPlan(seed));
  const hunt = new Hunt([0, 1, 2, 3], new Search(1, plans), (find) => finds.push(find));
  await hunt.work({ run }, Number.POSITIVE_INFINITY);
  t.strictSame(
    finds.map(({ bug, plan }) => `${bug} in ${plan.seed}`),
    ['null in 2', '1 in 3', '2 in 3', '0 in 4', '3 in 4'],
  );
});
