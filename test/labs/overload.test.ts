/** The parts of `npm run faults -- --load` that need no cluster. */

import t from 'tap';
import { asPackaged, createdToken, settingsOfUnits, tokenIn } from '../../scripts/labs/cluster/packaged.js';
import { leastMarginMs } from '../../scripts/labs/cluster/records.js';
import { planOverload } from '../../scripts/labs/faults/overload-plan.js';

t.test('the agent gets the options and the priority of its unit, and no more', async (t) => {
  const unit = `ExecStart=/usr/bin/node --a --b=1 \\
  /usr/lib/holdfast/dist/bundle/bin/holdfastd.js
# Environment=OLD=1
Environment=A=1 B=2
Environment=C=3
RestartSec=200ms
CPUWeight=1000`;
  const expected = {
    NODE_FLAGS: '--a --b=1',
    AGENT_ENV: 'A=1 B=2 C=3',
    AGENT_NICE: '-10',
    DISK_NICE: '0',
    RESTART_MS: '200',
  };
  t.same(settingsOfUnits(unit, ''), expected);
  t.throws(() => settingsOfUnits('ExecStart=/usr/sbin/holdfastd\nRestartSec=200ms', ''));
  t.equal(asPackaged().BOUND, '0', "the package's own units can be read");
});

t.test("the token is that of corosync.conf, or else corosync's default", async (t) => {
  t.match(tokenIn('totem {\n  token_coefficient: 125\n  token: 1500\n}'), { TOKEN: '1500', COEF: '125' });
  t.match(tokenIn('totem {\n  # token: 1\n}'), { TOKEN: '3000', COEF: '650' });
  t.equal(createdToken().EXTRA_TOTEM, 'seqno_unchanged_const: 5');
  t.equal(createdToken(32).EXTRA_TOTEM, 'seqno_unchanged_const: 5\njoin: 341');
});

t.test('an hour has 30 restarts and 6 switch reboots, and the shortest test has one of each', async (t) => {
  const counts = (minutes: number) =>
    ['restart', 'switch-reboot'].map(
      (wanted) => planOverload(minutes, [1, 2, 3], 1).filter(({ kind }) => kind === wanted).length,
    );
  t.same(counts(60), [30, 6]);
  t.same(counts(2), [1, 1]);
  const times = planOverload(60, [1, 2, 3], 1).map(({ atMs }) => atMs);
  t.same(
    times,
    [...times].sort((a, b) => a - b),
  );
});

t.test("the watchdog's margin counts only while it runs", async (t) => {
  const set = (bootMs: number, timeoutS: number) => ({ bootMs, event: 'settimeout', timeoutS, error: 0 });
  const pet = (bootMs: number) => ({ bootMs, event: 'pet', active: true });
  t.equal(leastMarginMs([]), Number.POSITIVE_INFINITY);
  t.equal(leastMarginMs([set(0, 3), pet(500), pet(2_500), pet(3_000)]), 1_000);
  t.equal(leastMarginMs([set(0, 3), { bootMs: 500, event: 'magic-close' }, set(60_000, 3), pet(60_100)]), 2_500);
  t.equal(leastMarginMs([set(0, 3), { bootMs: 3_000, event: 'expired' }]), 0);
});
