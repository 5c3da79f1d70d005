import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { loadNative, type NativeKeeper } from '../../../src/host/os/native.js';
import { createWatchdog, Lateness } from '../../../src/host/watchdog/keeper.js';
import { EmulatedNode } from '../../fixtures/watchdog/emulated-machine.js';

const { boottimeMs } = loadNative();
const petIntervalMs = 100;
const leaseMs = 600_000;
const arming = 2;
const releasing = 3;

/** Returns a native keeper that is armed and has petted. */
async function armed(socket: string, intervalMs = petIntervalMs): Promise<NativeKeeper> {
  const keeper = new (loadNative().Keeper)(true, socket, () => undefined);
  keeper.post(arming, 60, intervalMs, boottimeMs() + leaseMs, leaseMs, leaseMs);
  await petted(keeper, 3);
  return keeper;
}

/** Resolves after `count` more pets. */
async function petted(keeper: Pick<NativeKeeper, 'stats'>, count: number): Promise<void> {
  const { pets } = keeper.stats();
  while (keeper.stats().pets < pets + count) await sleep(5);
}

/** Stops the emulator for a time, beginning just after a pet. */
async function stall(lab: EmulatedNode, keeper: NativeKeeper, ms: number): Promise<void> {
  await petted(keeper, 1);
  lab.emulator?.kill('SIGSTOP');
  await sleep(ms);
  lab.emulator?.kill('SIGCONT');
  await petted(keeper, 2);
}

/** Stops this process and with it the keeper for a time, beginning just after a pet. */
async function sleepThrough(keeper: NativeKeeper, ms: number): Promise<void> {
  await petted(keeper, 1);
  await once(spawn('sh', ['-c', `kill -STOP ${process.pid}; sleep ${ms / 1_000}; kill -CONT ${process.pid}`]), 'exit');
  await petted(keeper, 2);
}

/**
 * Returns the number of planned pets that were skipped because the next one was due too. The pet that arms is not
 * planned.
 */
function missed(keeper: NativeKeeper): number {
  const { pets, failedPets } = keeper.stats();
  return sum(keeper.lateness().begun.counts) - (pets - 1) - failedPets;
}

function sum(counts: Float64Array): number {
  return counts.reduce((total, count) => total + count, 0);
}

t.test('a pet that blocks counts as late, with those that were due meanwhile', async (t) => {
  const lab = await EmulatedNode.start(t);
  const keeper = await armed(lab.socket);
  await stall(lab, keeper, 480);
  const { pets, failedPets, worstLatenessMs } = keeper.stats();
  const counted = sum(keeper.lateness().done.counts);
  t.equal(failedPets, 0, 'no pet failed');
  t.ok(worstLatenessMs >= 360, `${worstLatenessMs} ms`);
  const missed = Math.floor(worstLatenessMs / petIntervalMs);
  // The pet that arms is not planned.
  t.ok(counted >= pets - 1 + missed, `${counted} counted, ${pets} made, ${missed} missed`);
  await petted(keeper, 10);
  const median = new Lateness(keeper.lateness().done).quantileMs(0.5);
  t.ok(median < petIntervalMs / 2, `${median} ms: later pets are on time again`);
});

t.test('a pet that blocks began on time', async (t) => {
  const lab = await EmulatedNode.start(t);
  const keeper = await armed(lab.socket);
  await stall(lab, keeper, 480);
  const { begun, done } = keeper.lateness();
  t.ok(done.worstMs >= 360, `${done.worstMs} ms`);
  const inTime = new Lateness(begun).quantileMs(0.5);
  t.ok(inTime < petIntervalMs / 2, `${inTime} ms`);
  t.ok(begun.worstMs < done.worstMs, `begun at most ${begun.worstMs} ms late, done ${done.worstMs} ms`);
  // If the keeper itself was woken late, it missed some pets for that reason.
  t.equal(missed(keeper), Math.floor(begun.worstMs / petIntervalMs), `begun at most ${begun.worstMs} ms late`);
});

t.test('all pets that the keeper sleeps through count as begun late', async (t) => {
  const lab = await EmulatedNode.start(t);
  const keeper = await armed(lab.socket);
  await sleepThrough(keeper, 480);
  const { worstMs } = keeper.lateness().begun;
  t.ok(worstMs >= 360, `${worstMs} ms`);
  t.equal(missed(keeper), Math.floor(worstMs / petIntervalMs), `begun at most ${worstMs} ms late`);
  await petted(keeper, 10);
  t.equal(missed(keeper), Math.floor(worstMs / petIntervalMs), 'later pets are on time again');
});

t.test('the number of missed pets that are counted at once is limited', async (t) => {
  const lab = await EmulatedNode.start(t);
  // This interval is shorter than TypeScript allows, so that 15 000 pets are due in the last 300 ms of the sleep.
  const keeper = await armed(lab.socket, 0.02);
  await sleepThrough(keeper, 600);
  const { done } = keeper.lateness();
  keeper.post(releasing, 0, 0, 0, 0, 0);
  /** The first bucket for more than 2 ** 18 us, which is 262 ms. */
  const afterMs262 = 1 + 18 * 8;
  t.equal(sum(done.counts.slice(afterMs262)), 10_000);
});

t.test('pets that fail count as late until one works', async (t) => {
  const lab = await EmulatedNode.start(t);
  const keeper = await armed(lab.socket);
  await stall(lab, keeper, 1_300);
  const { pets, failedPets, worstLatenessMs } = keeper.stats();
  t.ok(failedPets > 0, 'some pets timed out');
  t.ok(worstLatenessMs >= 1_180, `${worstLatenessMs} ms`);
  t.ok(sum(keeper.lateness().done.counts) >= pets - 1 + 11, 'all pets that were due meanwhile are counted');
});

t.test('never more pets are counted than were due', async (t) => {
  const lab = await EmulatedNode.start(t);
  const beganMs = boottimeMs();
  const keeper = await armed(lab.socket);
  for (const ms of [120, 250, 700]) await stall(lab, keeper, ms);
  const counted = sum(keeper.lateness().done.counts);
  const planned = (boottimeMs() - beganMs) / petIntervalMs;
  t.ok(counted <= planned, `${counted} counted, ${planned} planned`);
});

t.test('the bucket of the longest delay is correct', async (t) => {
  const lab = await EmulatedNode.start(t);
  const keeper = await armed(lab.socket);
  const isTrue = (what: string) => {
    const { worstLatenessMs } = keeper.stats();
    const edgeMs = new Lateness({
      counts: keeper.lateness().done.counts,
      worstMs: Number.POSITIVE_INFINITY,
    }).quantileMs(1);
    t.ok(edgeMs >= worstLatenessMs, `${what}: ${worstLatenessMs} ms, read as ${edgeMs} ms`);
    t.ok(edgeMs <= worstLatenessMs * 1.125 + 0.001, `${what}: at most an eighth too high`);
  };
  isTrue('prompt');
  for (const ms of [115, 140, 200, 380, 900]) {
    await stall(lab, keeper, ms);
    isTrue(`stalled for ${ms} ms`);
  }
});

t.test('a watchdog reports the lateness of its pets', async (t) => {
  const lab = await EmulatedNode.start(t);
  const watchdog = createWatchdog({ emulator: lab.socket });
  t.equal(watchdog.lateness().done.pets, 0);
  await watchdog.arm({ timeoutS: 60, petIntervalMs, leaseMs, leaseDeadlineMs: boottimeMs() + leaseMs });
  await petted({ stats: () => ({ ...watchdog.stats(), state: 0, petError: 0, resetError: 0 }) }, 3);
  await watchdog.release();
  t.ok(watchdog.lateness().done.pets >= 3);
  t.equal(watchdog.lateness().done.quantileMs(1), watchdog.stats().worstLatenessMs, 'the maximum is exact');
});

/** Buckets with the upper limits 1, 9, 960 and 6144 microseconds. */
const buckets = { least: 0, us9: 25, us960: 79, us6144: 100 };

t.test('quantiles', async (t) => {
  const counts = new Float64Array(249);
  t.equal(new Lateness({ counts, worstMs: 0 }).quantileMs(0.5), 0);
  counts[buckets.us9] = 999;
  counts[buckets.us6144] = 1;
  const mostly = new Lateness({ counts, worstMs: 5 });
  t.equal(mostly.pets, 1_000);
  t.equal(mostly.quantileMs(0.999), 0.009);
  t.equal(mostly.quantileMs(1), 5, 'never above the maximum');
  counts[buckets.us960] = 1;
  t.equal(new Lateness({ counts, worstMs: 5 }).quantileMs(0.999), 0.96);
  counts[buckets.least] = 2_000;
  t.equal(new Lateness({ counts, worstMs: 5 }).quantileMs(0.5), 0.001);
});
