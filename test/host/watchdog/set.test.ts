/** Several watchdogs behind one port, with real keepers on emulated devices. */

import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { loadNative } from '../../../src/host/os/native.js';
import { createWatchdog } from '../../../src/host/watchdog/keeper.js';
import { type Member, WatchdogSet } from '../../../src/host/watchdog/set.js';
import { EmulatedNode } from '../../fixtures/watchdog/emulated-machine.js';

const native = loadNative();
const leaseOf = (leaseMs: number) => ({
  timeoutS: 6,
  petIntervalMs: 100,
  leaseMs,
  leaseDeadlineMs: native.boottimeMs() + leaseMs,
});
const common = { protection: 'protected', caveat: null, inherited: [], warn: () => undefined } as const;

async function device(t: Test, ...args: string[]) {
  const lab = await EmulatedNode.start(t, ...args);
  const keeper = createWatchdog({ emulator: lab.socket }, native);
  return { lab, keeper, info: await keeper.inspect(), timeoutS: 10 };
}

const counting = (...members: readonly Member[]) =>
  Promise.all(members.map(async ({ keeper }) => (await keeper.inspect()).active));

async function until(isDone: () => boolean): Promise<void> {
  while (!isDone()) await sleep(20);
}

t.test('the secondary watchdog is armed and released with the primary one, but not handed over', async (t) => {
  const [primary, secondary] = [await device(t), await device(t)];
  const set = new WatchdogSet({ ...common, primary, secondary });
  await set.arm(leaseOf(60_000));
  await set.release();
  t.same([await counting(primary, secondary), set.stats().state], [[false, false], 'idle']);
  await set.arm(leaseOf(60_000));
  await until(() => set.status().secondary?.isArmed === true);
  t.match(await secondary.keeper.inspect(), { active: true, timeoutS: 10 });
  await set.handOver(20);
  t.same(await counting(primary, secondary), [true, false]);
});

t.test('the secondary watchdog is no longer petted when the lease has expired', async (t) => {
  const [primary, secondary] = [await device(t), await device(t)];
  const set = new WatchdogSet({ ...common, primary, secondary });
  await set.arm(leaseOf(2_000));
  await Promise.all([primary.lab.died(), secondary.lab.died()]);
  t.same([set.stats().state, secondary.keeper.stats().state], ['expired', 'expired']);
});

t.test('a secondary watchdog that hangs delays nothing', async (t) => {
  const [primary, secondary] = [await device(t), await device(t)];
  secondary.keeper.armAsSecondary = () => new Promise(() => undefined);
  const set = new WatchdogSet({ ...common, primary, secondary });
  await set.arm(leaseOf(60_000));
  t.same([set.stats().state, set.status().secondary?.isArmed], ['armed', false]);
});

t.test('a secondary watchdog that keeps a short timeout is released, and the status says so', async (t) => {
  const [primary, secondary] = [await device(t), await device(t, '--timeout', '5', '--max-timeout', '5')];
  const set = new WatchdogSet({ ...common, primary, secondary });
  await set.arm(leaseOf(60_000));
  await until(() => set.status().caveat !== null && secondary.keeper.stats().state === 'idle');
  t.same([await counting(primary, secondary), set.protection()], [[true, false], 'protected (not by hardware)']);
});

t.test('while another program holds the hardware, softdog resets the node as soon as that would', async (t) => {
  const [primary, softdog] = [await device(t, '--kappa', '2'), await device(t)];
  const rival = createWatchdog({ emulator: primary.lab.socket }, native);
  await rival.arm(leaseOf(60_000));
  await t.rejects(new WatchdogSet({ ...common, primary, fallback: async () => null }).arm(leaseOf(60_000)), {
    code: 'HF_WATCHDOG',
  });
  const set = new WatchdogSet({ ...common, primary, inherited: [primary], fallback: async () => softdog });
  await t.resolves(set.release(), 'it only seemed to be inherited');
  await set.arm(leaseOf(60_000));
  t.match([await set.inspect(), set.protection()], [{ device: softdog.info.device, timeoutS: 12 }, 'not by hardware']);
  await set.retime(3);
  t.equal((await set.inspect()).timeoutS, 6);
  await set.release();
  t.same(await counting(primary, softdog), [true, false]);
  await rival.release();
  await set.arm(leaseOf(60_000));
  t.same([await counting(primary, softdog), set.protection()], [[true, false], 'protected']);
});

t.test(
  'hardware that refuses the timeout and cannot be stopped is petted, while softdog enforces the lease',
  async (t) => {
    const locked = ['--nowayout', '--timeout', '30', '--min-timeout', '30', '--max-timeout', '30'];
    const [primary, softdog] = [await device(t, ...locked), await device(t)];
    const set = new WatchdogSet({ ...common, primary, fallback: async () => softdog });
    await set.arm(leaseOf(60_000));
    await until(() => primary.keeper.stats().state === 'parked');
    t.equal(set.stats().state, 'armed');
    await set.release();
    t.equal(set.stats().state, 'parked');
  },
);

t.test("an earlier agent's device is released only once another one is armed", async (t) => {
  const [primary, former] = [await device(t), await device(t)];
  (await former.lab.agent({ timeoutS: 60, petIntervalMs: 100, leaseMs: 60_000, behave: 'wait' })).kill('SIGKILL');
  await former.lab.waitFor('release-pet');
  const set = new WatchdogSet({ ...common, primary, inherited: [former] });
  await t.rejects(set.arm({ ...leaseOf(60_000), leaseDeadlineMs: 1 }));
  t.same(await counting(primary, former), [false, true]);
  await set.arm(leaseOf(60_000));
  while ((await former.keeper.inspect()).active) await sleep(20);
  t.same(await counting(primary, former), [true, false]);
});
