import t from 'tap';
import { type BudgetInput, deriveBudget, handOverS, takeoverMs } from '../../../src/core/fencing/budget.js';
import { textsOf } from '../../../src/core/problem.js';
import { limits } from '../../../src/core/state/cluster-state.js';
import fc from '../../fixtures/seeded-fast-check.js';

const usual: BudgetInput = {
  fenceBoundMs: 60_000,
  kappa: 1,
  minTimeoutS: 1,
  maxTimeoutS: 0,
  tokenMs: 3_650,
  consensusMs: 4_380,
};

t.test('the times for a bound of 60 s', async (t) => {
  const budget = deriveBudget(usual);
  t.match(budget, {
    timeoutS: 6,
    effectiveMs: 6_000,
    leaseMs: 40_000,
    takeoverMs: 61_061,
    petIntervalMs: 500,
    problems: [],
  });
  t.match(
    deriveBudget({ ...usual, kappa: 2 }),
    { timeoutS: 3, effectiveMs: 6_000, leaseMs: 40_000 },
    'a device that resets after two timeouts gets half the timeout',
  );
});

/** Corosync's times for a number of nodes, with all defaults. */
function defaults(nodes: number, hasDevice = false): BudgetInput {
  const tokenMs = 3_000 + 650 * Math.max(0, nodes - 2);
  const deviceSyncTimeoutMs = hasDevice ? 30_000 : 0;
  return { ...usual, tokenMs, consensusMs: 1.2 * tokenMs, deviceSyncTimeoutMs };
}

t.test("corosync's defaults fit into the default bound", async (t) => {
  for (const nodes of [3, 5, 16, 23, 26, 32]) {
    t.match(deriveBudget(defaults(nodes)), { fenceBoundMs: 60_000, leaseMs: 40_000, problems: [] }, `${nodes} nodes`);
  }
  const twoNodes = deriveBudget(defaults(2, true));
  t.match(twoNodes, { fenceBoundMs: 60_000, problems: [] }, 'two nodes and a quorum device');
  t.equal(twoNodes.neededLeaseMs, 2_500 + 3_000 + 3_600 + 30_000 + 500);
});

/** The input after an operator has applied the remedy. */
function followed(input: BudgetInput, problem: string | undefined): BudgetInput {
  const [, token, consensus] =
    /token to (\d+), token_coefficient to 0 and consensus to (\d+)/.exec(problem ?? '') ?? [];
  return { ...input, tokenMs: Number(token), consensusMs: Number(consensus) };
}

t.test('where the times do not fit, the bound is stretched, and the advice brings it back', async (t) => {
  const cases: readonly [string, BudgetInput, number][] = [
    ['four nodes and a quorum device', defaults(4, true), 62_460],
    ['32 nodes without pulses', { ...defaults(32), lacksPulses: true }, 73_500],
    ['a long token without pulses', { ...usual, tokenMs: 30_000, consensusMs: 36_000, lacksPulses: true }, 90_000],
  ];
  for (const [name, input, boundMs] of cases) {
    const budget = deriveBudget(input);
    t.equal(budget.fenceBoundMs, boundMs, name);
    t.equal(budget.leaseMs, budget.neededLeaseMs, 'it is the shortest that works');
    const problem = budget.problems.at(-1);
    t.match(
      problem?.text,
      /^a lost node counts as fenced only after [\d.]+ s instead of 60 s, because corosync may need/,
    );
    const after = deriveBudget({ ...followed(input, problem?.text), lacksPulses: false });
    t.match(after, { fenceBoundMs: 60_000, problems: [] });
  }
  const slowLoss = { ...usual, tokenMs: 60_000, consensusMs: 72_000 };
  const { fenceBoundMs, problems } = deriveBudget(slowLoss);
  t.equal(fenceBoundMs, 60_000, 'with pulses, no lease depends on the ring');
  t.match(textsOf(problems), [/^the resources of a lost node fail over only after about 136 s/]);
  t.same(deriveBudget(followed(slowLoss, problems[0]?.text)).problems, []);
});

t.test('no bound is refused, whatever the watchdog and corosync', async (t) => {
  const slowChip = deriveBudget({ ...usual, fenceBoundMs: 15_000, minTimeoutS: 10 });
  t.match(slowChip, { timeoutS: 10, fenceBoundMs: 37_000, leaseMs: 5_000 });
  t.match(textsOf(slowChip.problems), [
    /because the watchdog needs up to 10 s to reset this node: .* set fenceBoundMs to 37000$/,
  ]);
  const endless = deriveBudget({ ...usual, tokenMs: 3_600_000, consensusMs: 4_320_000, lacksPulses: true });
  t.equal(endless.fenceBoundMs, 600_000, 'it is never stretched further than this');
  const slowDevice = deriveBudget({ ...defaults(2, true), deviceSyncTimeoutMs: 60_000 });
  t.match(textsOf(slowDevice.problems), [/: lower quorum.device.sync_timeout, or set fenceBoundMs to 89600$/]);
});

t.test('an agent restart leaves more time than a crash, and never too much', async (t) => {
  const atOnce = (fenceBoundMs: number): number => {
    const input = { ...usual, fenceBoundMs };
    const budget = deriveBudget(input);
    return handOverS(input, budget, budget.leaseMs);
  };
  t.strictSame([60_000, 18_000, 12_000].map(atOnce), [26, 6, 4]);
  fc.assert(
    fc.property(
      fc.integer({ min: limits.shortestFenceBoundMs, max: 600_000 }),
      fc.constantFrom<1 | 2>(1, 2),
      fc.integer({ min: 0, max: 60 }),
      fc.double({ min: 0, max: 1, noNaN: true }),
      (fenceBoundMs, kappa, maxTimeoutS, left) => {
        const input = { ...usual, fenceBoundMs, kappa, maxTimeoutS };
        const budget = deriveBudget(input);
        const leaseLeftMs = left * budget.leaseMs;
        const handedOverMs = handOverS(input, budget, leaseLeftMs) * kappa * 1_000;
        return 2 * handedOverMs <= leaseLeftMs + 2 * budget.effectiveMs;
      },
    ),
  );
});

t.test('a lost node has been reset before the others stop waiting, whatever the device and the clocks', async (t) => {
  fc.assert(
    fc.property(
      fc.integer({ min: 10_000, max: 600_000 }),
      fc.constantFrom<1 | 2>(1, 2),
      fc.integer({ min: 1, max: 60 }),
      fc.double({ min: -500e-6, max: 500e-6, noNaN: true }),
      fc.double({ min: -500e-6, max: 500e-6, noNaN: true }),
      (fenceBoundMs, kappa, minTimeoutS, slow, fast) => {
        const budget = deriveBudget({ ...usual, fenceBoundMs, kappa, minTimeoutS });
        // In true time since the grant. The clock of the lost node may be slow, and that of the waiting node fast.
        const deadByMs = (budget.leaseMs + 3 * budget.effectiveMs) / (1 + slow);
        const waitedMs = takeoverMs(budget.fenceBoundMs) / (1 + fast);
        const petsInTime =
          budget.petIntervalMs <= budget.timeoutS * 500 && budget.petIntervalMs * 2 <= budget.effectiveMs;
        return deadByMs < waitedMs && deadByMs <= budget.fenceBoundMs && petsInTime;
      },
    ),
    { numRuns: 5_000 },
  );
  t.pass();
});

t.test('the advised token is the longest with which a lease that needs the device outlasts a bad link', async (t) => {
  const withToken = (tokenMs: number) =>
    deriveBudget({ ...usual, tokenMs, consensusMs: 1.2 * tokenMs, deviceSyncTimeoutMs: 10_000, detectLinkMs: 5_000 });
  t.match(textsOf(withToken(12_000).problems), [/set token to 6100,/]);
  t.same(withToken(6_100).problems, []);
  t.equal(withToken(6_200).problems.length, 1);
});
