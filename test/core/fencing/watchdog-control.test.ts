import t from 'tap';
import {
  controlWatchdog,
  isExposed,
  newWatchdogControl,
  noteGuard,
  onWatchdog,
  type WatchdogNeed,
  type WatchdogState,
} from '../../../src/core/fencing/watchdog-control.js';
import type { Effect } from '../../../src/core/protocol/effects.js';

/** Nothing needs protection, and everything committed is known. */
const quiet: Omit<WatchdogNeed, 'nowMs' | 'leaseDeadlineMs'> = {
  effectiveMs: 3_000,
  leaseMs: 40_000,
  needed: false,
  mayArm: true,
  certain: true,
  disarmed: false,
};

/** The commands to the watchdog at each of these times, while `changes` last. */
function asked(state: WatchdogState, times: readonly number[], changes: Partial<WatchdogNeed> = {}): string[] {
  const control = { ...newWatchdogControl(false), state, givenDeadlineMs: 7_000 };
  return times.flatMap((nowMs) => {
    const effects: Effect[] = [];
    controlWatchdog(control, { ...quiet, leaseDeadlineMs: nowMs + 7_000, nowMs, ...changes }, effects);
    return effects.filter(({ type }) => type !== 'watchdog-extend').map(({ type }) => `${nowMs} ${type}`);
  });
}

t.test('the watchdog is released some time after the last resource has gone', async (t) => {
  t.strictSame(asked('armed', [100, 5_000, 10_000, 10_100]), ['10100 watchdog-release']);
  t.strictSame(
    asked('armed', [100, 6_000, 12_000, 18_000], { certain: false }),
    [],
    'not before everything committed is known',
  );
});

t.test('in a disarmed cluster it is released at once', async (t) => {
  t.strictSame(asked('armed', [100], { disarmed: true }), ['100 watchdog-release']);
  t.strictSame(asked('armed', [100], { disarmed: true, needed: true }), [], 'but not while an operation is under way');
  t.strictSame(asked('armed', [100], { disarmed: true, certain: false }), []);
});

t.test('a watchdog that an earlier agent left counting is released at once if nothing needs it', async (t) => {
  t.strictSame(asked('unattended', [100]), ['100 watchdog-release'], 'it is not petted, so there is no time to wait');
  t.strictSame(asked('unattended', [100], { disarmed: true }), ['100 watchdog-release']);
  t.strictSame(
    asked('unattended', [100], { certain: false }),
    ['100 watchdog-arm'],
    'it is petted until that is known',
  );
  t.strictSame(asked('unattended', [100], { certain: false, leaseDeadlineMs: 0 }), [], 'but only with a lease');
  t.strictSame(
    asked('unattended', [100], { needed: true }),
    ['100 watchdog-arm'],
    'if something needs it, it is taken over',
  );
});

t.test('a released watchdog is armed again as soon as something needs it', async (t) => {
  const control = { ...newWatchdogControl(false), state: 'releasing' as const };
  onWatchdog(control, { type: 'released' }, 100, []);
  const effects: Effect[] = [];
  controlWatchdog(control, { ...quiet, needed: true, leaseDeadlineMs: 7_000, nowMs: 200 }, effects);
  t.match(effects, [{ type: 'watchdog-arm', leaseDeadlineMs: 7_000 }]);
});

t.test('the device is not opened on a lease that expires within one watchdog period', async (t) => {
  // Opening the device pets it. An agent in a crash loop could otherwise keep a node alive without a lease.
  for (const state of ['idle', 'unattended'] as const) {
    t.strictSame(asked(state, [100], { needed: true, leaseDeadlineMs: 3_100 }), [], state);
    t.strictSame(asked(state, [100], { needed: true, leaseDeadlineMs: 3_101 }), ['100 watchdog-arm'], state);
  }
});

t.test("a lease that is renewed after the keeper's deadline comes too late", async (t) => {
  t.strictSame(asked('armed', [6_999], { needed: true }), []);
  const control = { ...newWatchdogControl(false), state: 'armed' as const, givenDeadlineMs: 7_000 };
  const effects: Effect[] = [];
  controlWatchdog(control, { ...quiet, needed: true, leaseDeadlineMs: 20_000, nowMs: 7_000 }, effects);
  t.strictSame(effects, []);
  t.equal(control.state, 'expired');
});

t.test('a failed device is retried although nothing needs it, and the same problem is logged once', async (t) => {
  t.strictSame(
    asked('failed', [100]),
    ['100 watchdog-arm'],
    'the manager gives this node nothing to run before the device works',
  );
  t.strictSame(asked('failed', [100], { disarmed: true }), []);
  t.strictSame(asked('failed', [100], { mayArm: false }), []);
  const control = { ...newWatchdogControl(false), state: 'arming' as WatchdogState };
  const notices: Effect[] = [];
  const fail = (detail: string, nowMs: number): void => {
    control.state = 'arming';
    onWatchdog(control, { type: 'failed', detail }, nowMs, notices);
  };
  fail('EBUSY', 100);
  const tried: Effect[] = [];
  controlWatchdog(control, { ...quiet, leaseDeadlineMs: 17_000, nowMs: 10_099 }, tried);
  t.strictSame(tried, [], 'not at once');
  controlWatchdog(control, { ...quiet, leaseDeadlineMs: 17_000, nowMs: 10_100 }, tried);
  t.match(tried, [{ type: 'watchdog-arm' }]);
  fail('EBUSY', 10_200);
  t.equal(notices.length, 1);
  fail('ENODEV', 20_300);
  t.equal(notices.length, 2);
});

t.test('arming a device that has gone is retried, while the lease stays in force', async (t) => {
  const control = { ...newWatchdogControl(false), state: 'armed' as const, givenDeadlineMs: 7_000 };
  const need = { ...quiet, needed: true };
  const effectsAt = (nowMs: number): Effect[] => {
    const effects: Effect[] = [];
    controlWatchdog(control, { ...need, leaseDeadlineMs: nowMs + 7_000, nowMs }, effects);
    return effects;
  };
  onWatchdog(control, { type: 'gone', detail: 'no reset' }, 100, []);
  t.match(effectsAt(100), [{ type: 'watchdog-extend' }, { type: 'watchdog-arm' }]);
  t.match(effectsAt(6_000), [{ type: 'watchdog-extend' }], 'one attempt at a time');
  onWatchdog(control, { type: 'failed', detail: 'ENODEV' }, 6_500, []);
  t.match([control.state, control.detail], ['gone', 'ENODEV'], 'the keeper still enforces the lease');
  t.match(effectsAt(12_000), [{ type: 'watchdog-extend' }]);
  t.match(effectsAt(16_500), [{ type: 'watchdog-extend' }, { type: 'watchdog-arm' }]);
  onWatchdog(control, { type: 'armed' }, 16_600, []);
  t.match([control.state, control.detail], ['armed', null]);
  need.needed = false;
  for (const nowMs of [20_000, 25_000]) effectsAt(nowMs);
  t.match(effectsAt(31_000), [{ type: 'watchdog-extend' }, { type: 'watchdog-release' }]);
  onWatchdog(control, { type: 'released' }, 31_100, []);
  need.needed = true;
  t.match(effectsAt(32_000), [{ type: 'watchdog-arm' }], 'it is as good as any other');
});

t.test('a node is exposed once it has outlived every watchdog that may have been left counting', async (t) => {
  const effectiveMs = 3_000;
  const control = newWatchdogControl(true);
  noteGuard(control, true, 1_000);
  t.notOk(isExposed(control, effectiveMs, 6_000), 'the watchdog of an earlier agent may still reset it');
  noteGuard(control, true, 6_001);
  t.ok(isExposed(control, effectiveMs, 6_001));
  noteGuard(control, false, 6_100);
  t.notOk(isExposed(control, effectiveMs, 60_000), 'nothing runs here');
});
