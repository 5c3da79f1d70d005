import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { loadNative } from '../../../src/host/os/native.js';
import { createWatchdog, type KeeperEvent } from '../../../src/host/watchdog/keeper.js';
import { EmulatedNode } from '../../fixtures/watchdog/emulated-machine.js';

/**
 * Limit for the time from a deadline to its effect in the emulator's log. A real-time thread needs far less than a
 * millisecond. The rest is slack for a loaded test host without real-time scheduling.
 */
const promptMs = 250;

const { boottimeMs } = loadNative();

t.jobs = 4;

t.test('the keeper pets while the lease is extended, then resets', async (t) => {
  const lab = await EmulatedNode.start(t);
  const watchdog = createWatchdog({ emulator: lab.socket });
  const events: KeeperEvent[] = [];
  watchdog.onEvent((event) => events.push(event));
  const leaseMs = 700;
  let leaseDeadlineMs = boottimeMs() + leaseMs;
  await watchdog.arm({ timeoutS: 3, petIntervalMs: 200, leaseMs, leaseDeadlineMs });
  t.equal(watchdog.stats().state, 'armed');
  for (let round = 0; round < 10; round++) {
    await sleep(150);
    leaseDeadlineMs = boottimeMs() + leaseMs;
    watchdog.extend(leaseDeadlineMs, leaseMs);
  }
  const asked = await lab.waitFor('reset-requested');
  t.equal(asked.reason, 'lease expired');
  t.ok(asked.bootMs >= leaseDeadlineMs, 'not before the end of the lease');
  t.ok(asked.bootMs < leaseDeadlineMs + promptMs, `${asked.bootMs - leaseDeadlineMs} ms after it`);
  await lab.waitFor('machine-gone');
  await lab.died();

  const pets = lab.petInstants();
  t.ok(pets.length >= 8, `${pets.length} pets in ${leaseMs + 1_500} ms`);
  t.ok(Math.max(...pets) <= leaseDeadlineMs, 'no pet after the end of the lease');
  await sleep(20);
  const stats = watchdog.stats();
  t.equal(stats.state, 'expired');
  t.equal(stats.leaseDeadlineMs, leaseDeadlineMs, 'the end of the lease is still reported');
  t.ok(stats.lastPetMs <= leaseDeadlineMs && stats.lastPetMs >= Math.max(...pets));
  t.ok(stats.pets >= 8 && stats.resetRequests >= 1);
  t.same(events, [{ type: 'expired' }]);
});

t.test('the keeper wakes at the end of the lease even if no pet is due', async (t) => {
  const lab = await EmulatedNode.start(t);
  const leaseDeadlineMs = boottimeMs() + 500;
  await createWatchdog({ emulator: lab.socket }).arm({
    timeoutS: 5,
    petIntervalMs: 2_000,
    leaseMs: 500,
    leaseDeadlineMs,
  });
  const asked = await lab.waitFor('reset-requested');
  t.ok(asked.bootMs >= leaseDeadlineMs);
  t.ok(asked.bootMs < leaseDeadlineMs + promptMs, `${asked.bootMs - leaseDeadlineMs} ms after it`);
});

t.test('a lease is never shortened, nor extended too far', async (t) => {
  const lab = await EmulatedNode.start(t);
  const watchdog = createWatchdog({ emulator: lab.socket });
  t.throws(() => watchdog.extend(boottimeMs() + 100, 5_000), { code: 'HF_WATCHDOG' }, 'not armed');
  const leaseDeadlineMs = boottimeMs() + 4_000;
  await watchdog.arm({ timeoutS: 10, petIntervalMs: 1_000, leaseMs: 5_000, leaseDeadlineMs });
  watchdog.extend(leaseDeadlineMs - 2_000, 5_000);
  t.equal(watchdog.stats().leaseDeadlineMs, leaseDeadlineMs, 'never shortened');
  t.throws(() => watchdog.extend(boottimeMs() + 5_100, 5_000), { code: 'HF_ARGUMENT' });
  t.equal(watchdog.stats().leaseDeadlineMs, leaseDeadlineMs, 'a refused extension changes nothing');
  watchdog.extend(leaseDeadlineMs + 500, 5_000);
  t.equal(watchdog.stats().leaseDeadlineMs, leaseDeadlineMs + 500);
  watchdog.extend(leaseDeadlineMs + 5_000, 10_000);
  t.equal(
    watchdog.stats().leaseDeadlineMs,
    leaseDeadlineMs + 5_000,
    'the lease may have become longer since it was armed',
  );
  await t.rejects(watchdog.arm({ timeoutS: 5, petIntervalMs: 1_000, leaseMs: 5_000, leaseDeadlineMs }), {
    message: /already armed/,
  });
  await watchdog.release();
  t.throws(() => watchdog.extend(boottimeMs() + 100, 5_000), { code: 'HF_WATCHDOG' }, 'released');
});

t.test('arming requires a lease', async (t) => {
  const lab = await EmulatedNode.start(t);
  const watchdog = createWatchdog({ emulator: lab.socket });
  const arm = { timeoutS: 10, petIntervalMs: 1_000, leaseMs: 5_000 };
  await t.rejects(watchdog.arm({ ...arm, leaseDeadlineMs: boottimeMs() - 1 }), { code: 'HF_ARGUMENT' });
  await t.rejects(watchdog.arm({ ...arm, leaseDeadlineMs: boottimeMs() + 6_000 }), { code: 'HF_ARGUMENT' });
  t.same(lab.events('open'), [], 'nothing was opened');
  // This skips the check in TypeScript, as if JavaScript had stalled after it. The keeper checks again.
  const raw = await new Promise((resolve) => {
    const keeper = new (loadNative().Keeper)(true, lab.socket, (_, result) => result && resolve(result));
    keeper.post(2, 10, 1_000, boottimeMs() - 1, 5_000, 10_000);
  });
  t.match(raw, { error: 62, step: 2 }, 'ETIME at the lease');
  t.same(lab.petInstants(), []);
});

t.test('a refused watchdog is not opened', async (t) => {
  const lab = await EmulatedNode.start(t);
  let refusal: string | null = 'it did not reset';
  const watchdog = createWatchdog({ emulator: lab.socket }, loadNative(), async () => refusal);
  const arm = () =>
    watchdog.arm({ timeoutS: 10, petIntervalMs: 1_000, leaseMs: 5_000, leaseDeadlineMs: boottimeMs() + 4_000 });
  await t.rejects(arm(), { code: 'HF_WATCHDOG', message: `cannot arm ${lab.socket}: it did not reset` });
  t.same(lab.events('open'), []);
  t.equal(watchdog.stats().state, 'idle');
  refusal = null;
  await arm();
  t.equal(watchdog.stats().state, 'armed', 'the refusal is asked for each time');
  await watchdog.release();
});

t.test('a slow release does not disarm a device that is armed after it', async (t) => {
  const lab = await EmulatedNode.start(t);
  const watchdog = createWatchdog({ emulator: lab.socket });
  const arm = () =>
    watchdog.arm({ timeoutS: 10, petIntervalMs: 1_000, leaseMs: 5_000, leaseDeadlineMs: boottimeMs() + 4_900 });
  await arm();
  const both = await Promise.allSettled([watchdog.release(), arm()]);
  t.match(both, [{ status: 'fulfilled' }, { status: 'fulfilled' }]);
  t.equal(watchdog.stats().state, 'armed');
  t.match(await watchdog.inspect(), { active: true });
  await watchdog.release();
});

t.test('extending the lease does not wake the keeper', async (t) => {
  const lab = await EmulatedNode.start(t);
  const watchdog = createWatchdog({ emulator: lab.socket });
  await watchdog.arm({ timeoutS: 4, petIntervalMs: 1_000, leaseMs: 1_500, leaseDeadlineMs: boottimeMs() + 1_400 });
  const before = watchdog.stats();
  for (let round = 0; round < 30; round++) {
    await sleep(100);
    watchdog.extend(boottimeMs() + 1_400, 1_500);
  }
  const after = watchdog.stats();
  t.ok(after.pets - before.pets >= 2, 'it has petted');
  t.ok(after.wakeups - before.wakeups <= 2 * 3 + 1, `${after.wakeups - before.wakeups} wake-ups in 3 s`);
  t.ok(after.worstLatenessMs < promptMs, `at worst ${after.worstLatenessMs} ms late`);
  await watchdog.release();
});

t.test('after a reset request the keeper never pets, and requests the reset every second', async (t) => {
  const lab = await EmulatedNode.start(t, '--no-reboot');
  const watchdog = createWatchdog({ emulator: lab.socket });
  const arm = { timeoutS: 2, petIntervalMs: 100, leaseMs: 60_000 };
  await watchdog.arm({ ...arm, leaseDeadlineMs: boottimeMs() + 60_000 });
  watchdog.reset('declared fenced\n"by" the others');
  const asked = await lab.waitFor('reset-requested');
  t.equal(asked.reason, 'declared fenced?"by" the others');
  const pets = lab.petInstants().length;
  watchdog.reset('another reason');
  await sleep(2_200);
  const requests = lab.events('reset-requested');
  t.equal(requests.length, 3, 'at once, after 1 s, after 2 s');
  t.equal(watchdog.stats().resetRequests, 3);
  t.ok(requests.every((event) => event.reason === asked.reason));
  t.equal(lab.petInstants().length, pets);
  watchdog.extend(boottimeMs() + 59_000, 60_000);
  t.equal(watchdog.stats().state, 'expired');
  await t.rejects(watchdog.arm({ ...arm, leaseDeadlineMs: boottimeMs() + 5_000 }), { code: 'HF_WATCHDOG' });
  await t.rejects(watchdog.adopt(), { code: 'HF_WATCHDOG' });
  await t.rejects(watchdog.release(), { code: 'HF_WATCHDOG' });
  t.ok(lab.alive, 'no-reboot keeps the node alive');
  await lab.control('no-reboot', 'off');
  await lab.waitFor('machine-gone');
  await lab.died();
});

t.test('a reset works without an open device', async (t) => {
  const lab = await EmulatedNode.start(t);
  createWatchdog({ emulator: lab.socket }).reset('my boot id was declared fenced');
  t.match(await lab.waitFor('machine-gone'), { cause: 'requested', pid: lab.machinePid });
  t.same(lab.petInstants(), []);
});

t.test('a hung emulator blocks the keeper but not JavaScript', async (t) => {
  const lab = await EmulatedNode.start(t);
  const watchdog = createWatchdog({ emulator: lab.socket });
  const events: KeeperEvent[] = [];
  watchdog.onEvent((event) => events.push(event));
  const arm = { timeoutS: 30, petIntervalMs: 100, leaseMs: 60_000 };
  await watchdog.arm({ ...arm, leaseDeadlineMs: boottimeMs() + 60_000 });
  lab.emulator?.kill('SIGSTOP');
  let worstMs = 0;
  // Two pets time out meanwhile, so that two late answers arrive before those to the next pets.
  for (let round = 0; round < 70; round++) {
    const beforeMs = boottimeMs();
    watchdog.extend(beforeMs + 59_000, 60_000);
    watchdog.stats();
    worstMs = Math.max(worstMs, boottimeMs() - beforeMs);
    await sleep(20);
  }
  // A pet that waits takes 500 ms; a call that waited for it would take most of that.
  t.ok(worstMs < 200, `extend and stats took ${worstMs} ms at most`);
  t.equal(watchdog.stats().state, 'failed');
  t.equal(watchdog.stats().petError, 'ETIMEDOUT');
  t.ok(watchdog.stats().failedPets >= 1);
  lab.emulator?.kill('SIGCONT');
  await sleep(900);
  t.equal(watchdog.stats().state, 'armed');
  lab.emulator?.kill('SIGSTOP');
  await sleep(50);
  const { lastPetMs } = watchdog.stats();
  await sleep(350);
  t.equal(watchdog.stats().lastPetMs, lastPetMs, 'late answers do not count as new pets');
  lab.emulator?.kill('SIGCONT');
  // On a loaded host the second stop may last long enough for another pet to fail.
  t.same(events.slice(0, 2), [{ type: 'pet-failed', error: 'ETIMEDOUT' }, { type: 'pet-works' }]);
  await watchdog.release();
});

t.test('a parked watchdog that cannot be petted is reported each time', async (t) => {
  const lab = await EmulatedNode.start(t, '--nowayout', '--max-timeout', '3');
  const watchdog = createWatchdog({ emulator: lab.socket });
  const types: string[] = [];
  watchdog.onEvent(({ type }) => types.push(type));
  await watchdog.arm({ timeoutS: 3, petIntervalMs: 100, leaseMs: 60_000, leaseDeadlineMs: boottimeMs() + 60_000 });
  await watchdog.release();
  const expected = ['parked', 'pet-failed', 'pet-works', 'pet-failed', 'pet-works'];
  for (let seen = 2; seen <= expected.length; seen++) {
    lab.emulator?.kill(seen % 2 === 0 ? 'SIGSTOP' : 'SIGCONT');
    for (let waits = 0; waits < 100 && types.length < seen; waits++) await sleep(100);
  }
  t.same(types, expected);
});

t.test('if the emulator is dead, pets and reset requests fail', async (t) => {
  const lab = await EmulatedNode.start(t);
  const watchdog = createWatchdog({ emulator: lab.socket });
  const events: KeeperEvent[] = [];
  watchdog.onEvent((event) => events.push(event));
  await watchdog.arm({ timeoutS: 30, petIntervalMs: 100, leaseMs: 600, leaseDeadlineMs: boottimeMs() + 600 });
  lab.emulator?.kill('SIGKILL');
  await sleep(1_000);
  t.equal(watchdog.stats().state, 'expired');
  t.same(events.map((event) => event.type).sort(), ['expired', 'pet-failed', 'reset-failed']);
});

t.test('a vanished device is detected, and can be armed again once it is back', async (t) => {
  const lab = await EmulatedNode.start(t);
  const watchdog = createWatchdog({ emulator: lab.socket, kappa: 1 });
  const lease = () => ({ timeoutS: 1, petIntervalMs: 100, leaseMs: 60_000, leaseDeadlineMs: boottimeMs() + 50_000 });
  await watchdog.arm(lease());
  await t.rejects(watchdog.arm(lease()), { message: /already armed/ });
  await lab.endEmulator();
  await sleep(1_500);
  t.equal(watchdog.stats().state, 'failed', 'a watchdog that works may still reset the node');
  await sleep(2_000);
  t.equal(watchdog.stats().state, 'gone', 'after its timeout and 2 s more for the reset');
  await t.rejects(watchdog.arm(lease()), { code: 'HF_WATCHDOG' });
  t.equal(watchdog.stats().state, 'gone');
  const { leaseDeadlineMs } = lease();
  watchdog.extend(leaseDeadlineMs, 60_000);
  await lab.startEmulator();
  await sleep(300);
  t.equal(watchdog.stats().state, 'gone', 'a new device is not the one that was armed');
  await watchdog.arm({ ...lease(), leaseDeadlineMs: boottimeMs() + 1_000 });
  t.equal(watchdog.stats().state, 'armed');
  // The addon keeps nanoseconds, so the last digit may differ.
  t.ok(Math.abs(watchdog.stats().leaseDeadlineMs - leaseDeadlineMs) < 0.001, 'the lease was not shortened');
  t.match(await lab.control('status'), { state: 'active', timeoutS: 1 });
  await watchdog.release();
});

t.test('after the release of a vanished device, no lease can reset the node', async (t) => {
  const lab = await EmulatedNode.start(t);
  const watchdog = createWatchdog({ emulator: lab.socket });
  await watchdog.arm({ timeoutS: 30, petIntervalMs: 100, leaseMs: 1_500, leaseDeadlineMs: boottimeMs() + 1_500 });
  await lab.endEmulator();
  await watchdog.release().catch(() => undefined);
  await sleep(1_700);
  t.equal(watchdog.stats().state, 'idle');
  t.equal(watchdog.stats().resetRequests, 0);
});

t.test('a reset is requested before an idle device is opened, because opening can hang', async (t) => {
  const lab = await EmulatedNode.start(t);
  createWatchdog({ emulator: lab.socket }).reset('test');
  await lab.waitFor('machine-gone');
  const events = lab.events().map(({ event }) => event);
  t.notOk(events.slice(0, events.indexOf('reset-requested')).includes('open'), events.join(' '));
});

t.test('after a release that failed, the death of the process does not stop the watchdog', async (t) => {
  const lab = await EmulatedNode.start(t);
  const agent = await lab.agent({ behave: 'disarm' });
  lab.emulator?.kill('SIGSTOP');
  const answer = once(agent, 'message');
  agent.send('disarm');
  t.not((await answer)[0], 0, 'the driver did not answer');
  lab.emulator?.kill('SIGCONT');
  agent.kill('SIGKILL');
  await lab.waitFor('release-pet');
  t.match(await lab.control('status'), { state: 'active' });
});
