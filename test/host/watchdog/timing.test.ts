/** From the measurements of a validation to the budget. */

import t from 'tap';
import { deriveBudget, handOverS, resetTimeMs } from '../../../src/core/fencing/budget.js';
import { timeoutToTestS, timingOf } from '../../../src/host/watchdog/timing.js';
import type { Validation } from '../../../src/host/watchdog/validation-record.js';
import { verdictOf, World } from '../../fixtures/watchdog/validation-world.js';

const limits = { identity: 'a dog', minTimeoutS: 1, maxTimeoutS: 0 };

function inputOf(validation: Validation, fenceBoundMs: number) {
  const { kappa, minTimeoutS } = timingOf(limits, validation);
  return { kappa: kappa ?? Number.NaN, minTimeoutS, maxTimeoutS: 0, fenceBoundMs, tokenMs: 1_000, consensusMs: 1_200 };
}

const boards = [
  ...[0, 1_300, 1_600, 3_000, 3_400, 5_000, 7_000, 9_000].map((lateMs) => ({ kappa: 1, earlyMs: -lateMs })),
  ...[1.3, 1.5, 2, 2.5].map((kappa) => ({ kappa, earlyMs: 0 })),
];

for (const board of boards)
  t.test(`the budget covers the true reset, within two runs: ${JSON.stringify(board)}`, async (t) => {
    const trueMs = (timeoutS: number): number => board.kappa * (timeoutS * 1_000 - board.earlyMs);
    const first = await verdictOf(board);
    const earlier = first.verdict === 'resets' ? first : await verdictOf(board, { earlier: first });
    t.equal(deriveBudget(inputOf(earlier, 60_000)).fenceBoundMs, 60_000);
    for (const boundMs of [14_000, 60_000]) {
      const again = await verdictOf(board, { earlier, timeoutS: timeoutToTestS(limits, earlier, boundMs) });
      t.equal(deriveBudget(inputOf(again, boundMs)).timeoutS, again.timeoutS, 'the agent uses what was tested');
      for (const input of [earlier, again].flatMap((each) => [inputOf(each, 14_000), inputOf(each, 60_000)])) {
        const budget = deriveBudget(input);
        for (const timeoutS of [budget.timeoutS, handOverS(input, budget, budget.leaseMs)])
          t.ok(trueMs(timeoutS) < timeoutS * input.kappa * 1_000 + resetTimeMs, `${timeoutS} s, kappa ${input.kappa}`);
      }
    }
  });

t.test('a punctual watchdog keeps the whole lease, and a short bound', async (t) => {
  const earlier = await verdictOf();
  t.equal(deriveBudget(inputOf(earlier, 60_000)).leaseMs, 40_000);
  t.equal(
    deriveBudget(inputOf(await verdictOf({ earlyMs: -500 }, { earlier, timeoutS: 2 }), 14_000)).fenceBoundMs,
    14_000,
  );
});

t.test('a doubtful reset counts only if a second run measures the same time', async (t) => {
  const earlier = await verdictOf({ earlyMs: -6_500 }, { timeoutS: 10 });
  t.equal(earlier.verdict, 'unfinished');
  t.equal((await verdictOf({ earlyMs: -6_500 }, { earlier, timeoutS: 10 })).verdict, 'resets');
  t.equal((await verdictOf({ earlyMs: -4_000 }, { earlier, timeoutS: 10 })).verdict, 'unfinished');
  const tooLate = await verdictOf({ kappa: 3 });
  t.equal((await verdictOf({ kappa: 3 }, { earlier: tooLate })).verdict, 'unfinished');
});

t.test('the wall clock is no veto', async (t) => {
  for (const nature of [{ bootMs: 1_200_000 }, { boardClockErrorMs: null, wallErrorMs: -1e9 }])
    t.equal((await verdictOf(nature)).verdict, 'resets');
  for (const nature of [{ bootMs: 4_000_000 }, { wallErrorMs: -1e9 }])
    t.equal((await verdictOf(nature, { earlier: await verdictOf(nature) })).verdict, 'resets');
});

t.test('slow pets lengthen the timeout, and it is never 1 s', async (t) => {
  t.equal(deriveBudget(inputOf(await verdictOf({ petMs: 1_100 }), 14_000)).timeoutS >= 4, true);
  t.equal(timingOf(limits, { ...(await verdictOf()), load: { seconds: 9, slowestPetMs: 2_400 } }).minTimeoutS, 8);
  t.equal(timingOf(limits, null).minTimeoutS, 2);
});

t.test('a locked timeout ends the validation without a reset', async (t) => {
  t.match(await new World({ rounds: () => null }).validate(), { end: 'aborted', resetMs: null });
});

t.test('the record of an older version gives the same budget as it did', async (t) => {
  const { delayMs: _, ...old } = await verdictOf({ kappa: 2 });
  t.match(deriveBudget(inputOf(old, 60_000)), { timeoutS: 3, leaseMs: 40_000 });
});
