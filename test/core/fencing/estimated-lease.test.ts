import t from 'tap';
import { deriveBudget, estimatedLeaseMs } from '../../../src/core/fencing/budget.js';

const usual = { fenceBoundMs: 60_000, kappa: 1, minTimeoutS: 1, maxTimeoutS: 0, tokenMs: 1_625, consensusMs: 1_950 };

t.test('the estimate is exact for a node with the same watchdog, also if its bound is stretched', async (t) => {
  for (const input of [usual, { ...usual, fenceBoundMs: 14_000, deviceSyncTimeoutMs: 30_000 }]) {
    const { fenceBoundMs, leaseMs } = deriveBudget(input);
    t.equal(estimatedLeaseMs(input, fenceBoundMs), leaseMs);
  }
});

t.test('a slow watchdog on this node does not shorten the estimate', async (t) => {
  const slow = { ...usual, kappa: 2.75, minTimeoutS: 6 };
  t.same([deriveBudget(slow).leaseMs, estimatedLeaseMs(slow, 60_000)], [8_500, 40_000]);
});
