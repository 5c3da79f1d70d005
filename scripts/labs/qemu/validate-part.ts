/**
 * The part `validate`: the commands that inform an operator about the watchdog. `watchdog validate` runs on every
 * driver, to its end and interrupted at every step, and `why` has to explain every way in which a node goes down.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { ResetsReport } from '../../../src/resets/report.js';
import type { StatusReport } from '../../../src/status/report.js';
import { messageOf } from '../command.js';
import { monotonicMs } from '../host.js';
import { inParallel } from '../runner/runner.js';
import { Bench, boundMs, type Choice, type EndOfBoot, isChosen, patienceMs } from './bench.js';
import { checkFiring, checkReport, type SeenReset, seconds, type Verdict } from './checker.js';
import { type Driver, drivers, neverResets, timesFor } from './drivers.js';
import { type Guest, isBoot, isPet, isRun } from './guest.js';
import { rateError } from './ports.js';
import type { Workshop } from './workshop.js';

/** The validation first measures what it can without a reset, and then waits four timeouts for one. */
const validationMs = 240_000;

interface Outcome extends Pick<Verdict, 'failures' | 'again'> {
  /** The words that the operator reads. */
  readonly told: string;
}

interface Step {
  readonly name: string;
  readonly run: (bench: Bench) => Promise<Outcome>;
}

export interface ValidationResult extends Outcome {
  readonly driver: string;
  readonly step: string;
  readonly attempts?: number;
}

interface Options {
  readonly only: readonly Choice[];
  /** The number of guests at the same time. */
  readonly guests: number;
}

/** Runs the steps of every chosen driver. Calls `tell` with each result. */
export async function runValidation(
  { only, guests }: Options,
  workshop: Workshop,
  tell: (result: ValidationResult) => void,
): Promise<ValidationResult[]> {
  const chosen = [...drivers, neverResets].filter(({ name }) => isChosen(only, name, 'validate'));
  const jobs = [
    ...chosen
      .filter(({ name }) => interruptedDrivers.includes(name))
      .map((driver) => ({ driver, steps: interruptions(driver) })),
    ...chosen.map((driver) => ({ driver, steps: driver === neverResets ? refusedSteps : trustedSteps(driver) })),
  ].map((job, i) => ({ ...job, guestName: `validate-${i + 1}-${job.driver.name}` }));
  const results: ValidationResult[] = [];
  const take = (result: ValidationResult) => {
    results.push(result);
    tell(result);
  };
  await inParallel(jobs, guests, (job) => runSteps(job, workshop, take));
  return results;
}

interface Job {
  readonly driver: Driver;
  readonly steps: readonly Step[];
  readonly guestName: string;
}

async function runSteps(
  { driver, steps, guestName }: Job,
  workshop: Workshop,
  take: (result: ValidationResult) => void,
): Promise<void> {
  const remaining = [...steps];
  let guest: Guest | null = null;
  let bench: Bench | null = null;
  try {
    guest = await workshop.start(guestName, {
      driver,
      node: 1,
      nodes: 1,
      boundMs,
      kappa: null,
      allowUnvalidated: false,
    });
    const own = new Bench(guest, driver, timesFor(boundMs, driver));
    bench = own;
    for (const { name, run } of steps) {
      take({ driver: driver.name, step: name, ...(await own.attempt(() => run(own))) });
      remaining.shift();
    }
  } catch (error) {
    const failures = [messageOf(error), ...(bench?.unexpectedResets() ?? [])];
    for (const { name } of remaining) take({ driver: driver.name, step: name, told: '-', failures });
  } finally {
    if (guest !== null) await workshop.stop(guest);
  }
}

// --- the command `watchdog validate`

const runFile = '/var/lib/holdfast/watchdog/run';

/** The record of a validation, as `--result --json` prints it. */
export interface Validation {
  readonly run: string;
  readonly verdict: 'resets' | 'did-not-reset' | 'unfinished';
  readonly kappa: number | null;
  readonly timeoutS: number | null;
  readonly timeoutAskedS: number;
  readonly measuredMs: number | null;
  readonly uncertaintyMs: number | null;
  readonly sentence: string;
  readonly use?: { readonly timeoutS: number };
  readonly load?: { readonly seconds: number; readonly pets: number; readonly longestGapMs: number } | null;
  readonly crash?: { readonly result: string; readonly sentence: string } | null;
}

/** Starts the command in the background, because the reset ends it. Returns the time. */
async function beginValidation(bench: Bench, options = ''): Promise<number> {
  await bench.answering();
  await bench.setMaintenance(true);
  const startMs = monotonicMs();
  const output = '>/var/lib/lab/validation.json 2>/var/lib/lab/validation.err';
  await bench.guest.sh(`setsid holdfast watchdog validate --yes --again --json ${options} ${output} & sleep 1`);
  return startMs;
}

/** A shell command that waits until the validation has reached this step. */
function untilStep(name: string): string {
  return `until grep -qs '"step":"${name}"' ${runFile}; do sleep 0.1; done`;
}

/** Returns the name and the pid of the validation that has just begun. */
async function begunRun({ guest }: Bench): Promise<{ readonly run: string; readonly pid: number }> {
  return JSON.parse(await guest.sh(`${untilStep('begin')}; head -n 1 ${runFile}`));
}

/** Returns the record of the last validation with a verdict, or null. The verdict is given after the boot. */
export async function lastRecord(bench: Bench): Promise<Validation | null> {
  await bench.answering();
  // The command exits with 1 if there is no record, or if the record is not a success.
  const text = await bench.untilDone('{ holdfast watchdog validate --result --json 2>/dev/null || [ $? = 1 ]; }');
  return text === '' ? null : JSON.parse(text);
}

/** The largest uncertainty with which src/host/watchdog/validation-verdict.ts still says that the watchdog resets. */
const maxUncertaintyMs = 1_500;

/** Returns the measured time to the reset, and its uncertainty; null if the record does not say it well enough. */
function timeOf({ measuredMs, uncertaintyMs }: Validation) {
  if (measuredMs === null || uncertaintyMs === null || uncertaintyMs > maxUncertaintyMs) return null;
  return { measuredMs, uncertaintyMs };
}

// --- a validation that runs to its end

/** The timeout that a first validation tests. */
const firstTimeoutS = 6;

/** @param expectedS the timeout that it has to test, and that the agent may use afterwards */
async function validate(bench: Bench, expectedS: number, isRepeated: boolean): Promise<Outcome> {
  const startMs = await beginValidation(bench, isRepeated ? `--timeout ${expectedS}` : '');
  const seen = await bench.awaitReset(startMs, validationMs);
  const record = await lastRecord(bench);
  if (record === null) throw new Error('the guest was reset, but there is no record of the validation');
  const outcome = checkRecord(record, seen, bench.driver);
  if (record.verdict !== 'resets' || (record.timeoutS === expectedS && record.use?.timeoutS === expectedS))
    return outcome;
  const wrong = `it has tested ${record.timeoutS} s and allows ${record.use?.timeoutS} s, not ${expectedS} s`;
  return { ...outcome, failures: [...outcome.failures, wrong] };
}

/** A repeated attempt names the timeout, because the verdict of the one before changes the default. */
function validationStep(name: string, expectedS: number): Step {
  let attempts = 0;
  return { name, run: (bench) => validate(bench, expectedS, attempts++ > 0) };
}

/** Compares the record with the reset that was seen from outside. */
export function checkRecord(record: Validation, seen: SeenReset & Pick<EndOfBoot, 'resetMs'>, driver: Driver): Outcome {
  const { verdict, kappa, sentence } = record;
  const fired = checkFiring(seen, driver, record.timeoutS ?? record.timeoutAskedS);
  if (verdict === 'unfinished') {
    // The host was too busy for the validation's own measurement. If it was for ours too, one sentence is enough.
    const others = fired.failures.slice(fired.again ? 1 : 0);
    return { told: sentence, again: true, failures: [`the verdict is '${verdict}': ${sentence}`, ...others] };
  }
  const failures = [...fired.failures];
  if (verdict !== 'resets') failures.push(`the verdict is '${verdict}': ${sentence}`);
  if (kappa !== driver.kappa) failures.push(`it says kappa ${kappa}, but it is ${driver.kappa}`);
  const time = timeOf(record);
  // The record counts until the guest stands still.
  const outsideMs = seen.resetMs - seen.firedMs + (fired.measuredMs ?? Number.NaN);
  const figures = time === null ? sentence : `${seconds(time.measuredMs)} ± ${seconds(time.uncertaintyMs)}`;
  const told = `${verdict}, kappa ${kappa}, ${figures} (seen ${seconds(outsideMs)})`;
  // The record is in whole milliseconds.
  const limitMs = (time?.uncertaintyMs ?? 0) + (fired.errorMs ?? 0) + outsideMs * rateError + 1;
  const isEqual = time !== null && Math.abs(time.measuredMs - outsideMs) <= limitMs;
  if (!isEqual) failures.push(`it says ${told}`);
  return { told, again: fired.again ?? false, failures };
}

/** Afterwards the agent knows kappa from the record, and needs no permission for an unvalidated device. */
async function armsByRecord(bench: Bench): Promise<Outcome> {
  const { driver, times } = bench;
  await bench.setMaintenance(false);
  await bench.addWitness();
  await bench.ready();
  const { protection, watchdog } = await statusOf(bench);
  const failures = [];
  const expected = driver.name === 'softdog' ? 'protected (not by hardware)' : 'protected';
  if (protection !== expected) failures.push(`the agent says '${protection}'`);
  if (watchdog.timeoutS !== times.timeoutS) {
    failures.push(`the timeout is ${watchdog.timeoutS} s, not ${times.timeoutS} s`);
  }
  if (watchdog.effectiveMs !== times.effectiveMs) failures.push(`T_eff is ${watchdog.effectiveMs} ms`);
  const effective = seconds(watchdog.effectiveMs ?? Number.NaN);
  return { told: `${protection}, timeout ${watchdog.timeoutS} s, T_eff ${effective}`, failures };
}

async function statusOf({ guest }: Bench): Promise<StatusReport> {
  return JSON.parse(await guest.sh('holdfast status --json 2>/dev/null'));
}

// --- a watchdog that never resets

async function validateInVain(bench: Bench): Promise<Outcome> {
  await beginValidation(bench);
  const { pid } = await begunRun(bench);
  await bench.guest.sh(`while kill -0 ${pid} 2>/dev/null; do sleep 1; done`, validationMs);
  const record = await lastRecord(bench);
  if (record === null) throw new Error('the validation has ended without a record');
  const { verdict, sentence } = record;
  const failures = verdict === 'did-not-reset' ? [] : [`the verdict is '${verdict}': ${sentence}`];
  return { told: `${verdict}: ${sentence}`, again: verdict === 'unfinished', failures };
}

/** An agent that was going to use the watchdog would have done so by then. */
const watchedMs = 30_000;
const restartAgent =
  'agent=$(cat /run/lab/agent.pid); kill -TERM $agent; while kill -0 $agent 2>/dev/null; do sleep 0.2; done';

/** The agent must not use this watchdog even where unvalidated devices are allowed. */
async function refusesToArm(bench: Bench): Promise<Outcome> {
  const { guest } = bench;
  const config = '/etc/holdfast/holdfast.conf';
  const device = `echo 'device = "/dev/watchdog0"' >>${config}`;
  await guest.sh(`sed -i s/requireValidation.*/allowUnvalidated=true/ ${config}; ${device}`);
  // Otherwise the agent would fall back to softdog.
  await guest.sh('mount -t tmpfs hidden /lib/modules && { [ ! -e /sys/module/softdog ] || rmmod softdog; }');
  await guest.sh(restartAgent);
  await bench.setMaintenance(false);
  await bench.addWitness();
  const sinceMs = monotonicMs();
  await sleep(watchedMs);
  const isUsed = guest.find(sinceMs, isPet).some(({ program }) => program === 'hf-keeper');
  const failures = [];
  if (isUsed) failures.push('the agent pets the watchdog');
  if (guest.find(sinceMs, isRun).length > 0) failures.push('the agent runs a service without a watchdog');
  const { protection, watchdog } = await statusOf(bench);
  if (protection !== 'UNPROTECTED (no watchdog)') failures.push(`the agent says '${protection}'`);
  return { told: `${protection}: ${watchdog.detail}`, failures };
}

/** With softdog the node runs resources, and does not arm the failed hardware even as a second watchdog. */
async function fallsBack(bench: Bench): Promise<Outcome> {
  const { guest } = bench;
  const sinceMs = monotonicMs();
  await guest.sh(`umount /lib/modules; ${restartAgent}`);
  await guest.until('running resource', sinceMs, isRun, validationMs);
  const { protection, watchdog } = await statusOf(bench);
  const failures = guest.find(sinceMs, isPet).length > 0 ? ['the agent pets the hardware'] : [];
  if (protection !== 'protected (not by hardware)') failures.push(`the agent says '${protection}'`);
  return { told: `${protection}, ${watchdog.identity}`, failures };
}

// --- the command `why`

interface MachineEnd {
  readonly act: string;
  readonly byWatchdog: boolean;
  /** The cause that `why` has to give with a driver that reports that it caused the reset. */
  readonly told: string;
  /** The same with a driver that never reports it. */
  readonly untold: string;
}

const machineEnds: Readonly<Record<string, MachineEnd>> = {
  'agent killed': {
    act: 'touch /run/lab/agent.hold; kill -KILL $(cat /run/lab/agent.pid)',
    byWatchdog: true,
    told: 'watchdog-fired',
    untold: 'unknown',
  },
  'kernel panic': {
    act: 'umount -l /proc/sysrq-trigger; echo c >/proc/sysrq-trigger',
    byWatchdog: false,
    told: 'kernel-panic',
    untold: 'kernel-panic',
  },
};

async function why(bench: Bench, { act, byWatchdog, told, untold }: MachineEnd): Promise<Outcome> {
  const { driver, times } = bench;
  await bench.ready();
  const startMs = monotonicMs();
  bench.guest.sh(act).catch(() => undefined); // the reset may come before the answer
  const { announced } = await bench.awaitReset(startMs, times.leaseMs + driver.resetMs(times.timeoutS) + patienceMs);
  await bench.answering();
  await bench.untilDone('holdfast status --json 2>/dev/null');
  const { resets }: ResetsReport = JSON.parse(await bench.untilDone('holdfast why --json 2>/dev/null'));
  const [last] = resets;
  if (last === undefined) return { told: 'nothing', failures: ['it knows of no reset'] };
  const { cause, summary } = last;
  const expected = driver.tells ? told : untold;
  const failures = checkReport(announced, byWatchdog && driver.announced);
  if (cause !== expected) failures.push(`it says ${cause}, not ${expected}: ${summary}`);
  return { told: cause, failures };
}

const trustedSteps = (driver: Driver): Step[] => [
  validationStep('validate', firstTimeoutS),
  ...(driver.kappa === 2 ? [validationStep('validate again', timesFor(boundMs, driver).timeoutS)] : []),
  { name: 'arms after validate', run: armsByRecord },
  ...Object.entries(machineEnds).map(([name, end]) => ({
    name: `why: ${name}`,
    run: (bench: Bench) => why(bench, end),
  })),
];
const refusedSteps: readonly Step[] = [
  { name: 'validate', run: validateInVain },
  { name: 'refused although allowed', run: refusesToArm },
  { name: 'falls back to softdog', run: fallsBack },
];

// --- interrupted validations

/** One driver that expires once, and one that expires twice. */
const interruptedDrivers: readonly string[] = ['i6300esb', 'itco'];
/** Longer than the default, so that a power loss between two expiries cannot pass for a late reset. */
const timeoutS = 10;
/** Trying timeouts causes fewer pets than this. The pets before the last one are more. */
const petsUnderWay = 40;
const commandMs = 60_000;

interface Point {
  readonly name: string;
  /** Waits until the validation has come this far. */
  readonly reached: (bench: Bench, sinceMs: number) => Promise<unknown>;
  /** The verdict that an interruption here must lead to. */
  readonly verdict: 'none' | 'unfinished';
  readonly leastKappa?: number;
}

const points: readonly Point[] = [
  {
    name: 'before the last pet',
    reached: ({ guest }, sinceMs) => {
      const isEnough = () => guest.find(sinceMs, isPet).length >= petsUnderWay;
      return guest.until('pet of the validation', sinceMs, (each) => isPet(each) && isEnough(), commandMs);
    },
    verdict: 'none',
  },
  {
    name: 'after the last pet',
    reached: ({ guest }) => guest.sh(`${untilStep('last-pet')}; sleep 3`),
    verdict: 'unfinished',
  },
  {
    // A watchdog that expires only once has reset the guest by then.
    name: 'after the first expiry',
    reached: ({ guest }) => guest.sh(`${untilStep('last-pet')}; sleep ${1.5 * timeoutS}`),
    verdict: 'unfinished',
    leastKappa: 2,
  },
];

interface Interruption {
  readonly name: string;
  readonly act: (bench: Bench, pid: number) => unknown;
  readonly machine: 'is off' | 'is reset' | 'keeps running';
}

const waysToInterrupt: readonly Interruption[] = [
  { name: 'power loss', act: (bench) => bench.cutPower(), machine: 'is off' },
  // The kernel closes the device, which is a pet, and the watchdog keeps counting.
  { name: 'SIGKILL', act: ({ guest }, pid) => guest.sh(`kill -KILL ${pid}`), machine: 'is reset' },
  { name: 'SIGTERM', act: ({ guest }, pid) => guest.sh(`kill -TERM ${pid}`), machine: 'keeps running' },
  { name: 'SIGINT', act: ({ guest }, pid) => guest.sh(`kill -INT ${pid}`), machine: 'keeps running' },
];

function interruptions({ kappa }: Driver): Step[] {
  const reachable = points.filter(({ leastKappa = 1 }) => (kappa ?? 0) >= leastKappa);
  const steps = reachable.flatMap((point) =>
    waysToInterrupt.map((way) => {
      return { name: `${way.name} ${point.name}`, run: (bench: Bench) => interrupt(bench, point, way) };
    }),
  );
  return [...steps, { name: 'power loss after the reset', run: losePowerAfterReset }];
}

async function interrupt(bench: Bench, point: Point, { act, machine }: Interruption): Promise<Outcome> {
  const sinceMs = await beginValidation(bench, `--timeout ${timeoutS}`);
  const { run, pid } = await begunRun(bench);
  await point.reached(bench, sinceMs);
  await act(bench, pid);
  const failures = await checkMachine(bench, machine, sinceMs);
  const record = await lastRecord(bench);
  const own = record?.run === run ? record : null;
  const verdict = own?.verdict ?? 'none';
  if (verdict !== point.verdict) failures.push(`the verdict is '${verdict}', not '${point.verdict}'`);
  const isTooLate = point.verdict === 'none' && verdict === 'unfinished';
  return { told: `the guest ${machine}; ${own?.sentence ?? 'no verdict'}`, again: isTooLate, failures };
}

/** Returns how the node's fate differs from the expected one. Afterwards the node boots. */
async function checkMachine(bench: Bench, machine: Interruption['machine'], sinceMs: number): Promise<string[]> {
  if (machine === 'is off') return [];
  const resetMs = bench.driver.resetMs(timeoutS);
  if (machine === 'is reset') {
    const { announced } = await bench.awaitReset(sinceMs, resetMs + patienceMs);
    return checkReport(announced, bench.driver.announced);
  }
  const watchMs = 1.3 * resetMs;
  const failures = await bench.guest.sh(`sleep ${watchMs / 1_000}`, commandMs + 2 * watchMs).then(
    () => [],
    (error) => [messageOf(error)],
  );
  // A reset also ends the command, and says more.
  const resets = bench.unexpectedResets();
  bench.cutPower();
  return resets.length > 0 ? resets : failures;
}

/** The power fails again in the first boot after the reset, before that boot can give the verdict. */
async function losePowerAfterReset(bench: Bench): Promise<Outcome> {
  const { driver } = bench;
  const sinceMs = await beginValidation(bench, `--timeout ${timeoutS}`);
  const { run } = await begunRun(bench);
  const seen = await bench.awaitReset(sinceMs, 2 * driver.resetMs(timeoutS) + patienceMs);
  await bench.guest.until('loader', seen.resetMs, isBoot, commandMs);
  bench.cutPower();
  const record = await lastRecord(bench);
  const fired = checkFiring(seen, driver, timeoutS);
  const lastedMs = seen.resetMs - seen.firedMs + (fired.measuredMs ?? Number.NaN) - (fired.errorMs ?? 0);
  const own = record?.run === run ? record : null;
  const failures = [...fired.failures, ...checkLateVerdict(own, driver, lastedMs)];
  return { told: own?.sentence ?? 'no verdict', again: fired.again ?? false, failures };
}

/** The verdict may say less than what happened, but must not claim a faster reset or fewer expiries. */
function checkLateVerdict(record: Validation | null, driver: Driver, lastedMs: number): string[] {
  if (record === null) return ['there is no verdict'];
  const { verdict, kappa, sentence } = record;
  if (verdict === 'unfinished') return [];
  if (verdict !== 'resets') return [`the verdict is '${verdict}': ${sentence}`];
  const time = timeOf(record);
  if (time === null) return [`it says that the watchdog resets, but not when: ${sentence}`];
  const failures = kappa === driver.kappa ? [] : [`it says kappa ${kappa}, but it is ${driver.kappa}`];
  if (time.measuredMs + time.uncertaintyMs < lastedMs) failures.push(`${sentence}, but it took ${seconds(lastedMs)}`);
  return failures;
}
