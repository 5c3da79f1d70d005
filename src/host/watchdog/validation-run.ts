/**
 * Runs a validation: it arms a watchdog, measures it, pets it one last time, and waits for the reset.
 *
 * While it waits, it writes a sign of life to disk every 250 ms. The last one shows the next boot when the node went
 * down. Anything else that silences the signs would look like a reset, and give a watchdog a verdict that it has not
 * earned. Two rules prevent that:
 *
 * - If a sign cannot be stored in time, the validation disarms the watchdog and ends. See SignPace.
 * - If the process is killed, another process records that. See ValidationWitness.
 *
 * If the driver has nowayout set, the watchdog cannot be disarmed. It is petted instead until the end of the validation
 * is on disk.
 */

import { HoldfastError } from '../../core/errors.js';
import { petIntervalMs } from '../../core/fencing/budget.js';
import { maxBootMs } from './reset-time.js';
import { SignPace } from './sign-pace.js';
import { minValidationTimeoutS, shortestTimeoutS, usualTimeoutS } from './timing.js';
import type { PetTimes, ValidationDevice } from './validation-ports.js';
import { type Ending, type Measured, maxTextCharacters, type Step } from './validation-record.js';

export interface RunPorts {
  readonly device: ValidationDevice;
  readonly clock: { bootMs(): number; wallMs(): number };
  /** Returns the absolute difference between the board's clock and `wallMs`, or null if the board has none. */
  boardClockErrorMs(): number | null;
  sleep(ms: number): Promise<void>;
  /** Resolves when the step is on disk. Several steps may be appended at the same time. */
  append(step: Step): Promise<void>;
  /** Writes a line for the operator. Must not block. */
  say(text: string): void;
  /** Returns a request to end the validation, or null. */
  wanted(): Interruption | null;
  /** From the end of `start` until `release`, the witness records it if this process dies. */
  readonly witness: { start(): Promise<void>; release(): void };
  /** If present, the watchdog must not fire under this load first. `start` returns the function that ends it. */
  readonly load?: { readonly seconds: number; start(): () => Promise<void> };
  /** If present, it crashes the kernel right after the last pet. */
  readonly crash?: () => never;
}

export interface Interruption {
  readonly reason: string;
  /** True if this process must exit regardless, for example because the node is shutting down. */
  readonly final: boolean;
}

export interface RunOptions {
  readonly timeoutS: number;
  readonly minTimeoutS: number;
  /** 0 if the driver states no limit. */
  readonly maxTimeoutS: number;
  readonly nowayout: boolean;
  /** An earlier validation has measured kappa, so the timeout may be a short one. */
  readonly isKappaKnown?: boolean;
}

/** The end of a validation whose node was not reset. */
export type RunEnd = Ending['step'];

/** Timeouts to try on the driver. They include all that the agent may use. */
const askedS = [2, 3, 4, 5, 6, 7, 8, 10, 15, 20, 30, 60];
const pets = 50;
const petPauseMs = 20;
const minSignPauseMs = 250;
/**
 * Limit on signs of life, so that the record of a validation with a long timeout does not become too long to be read.
 */
const maxSigns = 2_500;
/** Time to store a step before the last pet. The watchdog is petted meanwhile. */
const maxStoreMs = 10_000;
/** Disarming begins this long before a sign of life is overdue. */
const disarmMs = 100;
/** Time between attempts to store the end of a validation. */
const retryMs = 1_000;
/** If the next boot comes later than this after the last sign of life, it is not attributed to the watchdog. */
const tooLateToNotifyMs = maxBootMs + 10_000;
/** Number of timeouts to wait for the reset. A usable watchdog needs at most two. */
const waitedTimeouts = 4;
/** With a short timeout, a late reset needs more than that. */
const minWaitedMs = 20_000;
const loadMarginMs = 2_000;
const sayEveryMs = 1_000;

/**
 * Runs a validation. If this returns, the node was not reset, and the watchdog is disarmed unless its driver forbids
 * it.
 * @throws HF_WATCHDOG, HF_STORE
 */
export async function runValidation(options: RunOptions, ports: RunPorts): Promise<RunEnd> {
  const early = ports.wanted();
  if (early !== null) return endUnopened(early.reason, ports);
  if (options.nowayout) ports.say('its driver has nowayout set: from now on only a reset stops the watchdog');
  try {
    await ports.device.open();
  } catch (error) {
    await endUnopened(messageOf(error), ports).catch(() => undefined);
    throw error;
  }
  const heeding = { ...ports, wanted: heeded(options, ports) };
  const { ending, error } = await untilEnd(options, heeding);
  const failure = await leave(ending, options, heeding).then(() => null, failed);
  const first = error ?? failure;
  if (first !== null) throw first.cause;
  return ending.step;
}

async function endUnopened(reason: string, ports: RunPorts): Promise<RunEnd> {
  ports.say(`ended before the watchdog was opened: ${reason}`);
  await storeEnd({ step: 'aborted', reason }, false, ports);
  return 'aborted';
}

/**
 * Filters the requests to end. With nowayout the validation cannot end early, which is reported to the operator once.
 */
function heeded({ nowayout }: RunOptions, { wanted, say }: RunPorts): RunPorts['wanted'] {
  let isReported = false;
  return () => {
    const interruption = wanted();
    if (interruption === null || !nowayout || interruption.final) return interruption;
    if (!isReported) say('too late: the driver has nowayout set, so only a reset ends this');
    isReported = true;
    return null;
  };
}

interface Failed {
  readonly cause: unknown;
}

function failed(cause: unknown): Failed {
  return { cause };
}

/** Runs the validation with the device open, until there is a reason to end it. Never rejects. */
async function untilEnd(
  options: RunOptions,
  ports: RunPorts,
): Promise<{ readonly ending: Ending; readonly error: Failed | null }> {
  let step: 'aborted' | 'interrupted' = 'aborted';
  try {
    const prepared = await prepare(options, ports);
    if ('reason' in prepared) return { ending: { step, reason: prepared.reason }, error: null };
    step = 'interrupted';
    return { ending: await leaveAlone(prepared.timeoutS, ports), error: null };
  } catch (error) {
    return { ending: { step, reason: messageOf(error) }, error: failed(error) };
  }
}

/** Does and stores everything that comes before the last pet. Returns the timeout, or the reason to end here. */
async function prepare(
  options: RunOptions,
  ports: RunPorts,
): Promise<{ readonly timeoutS: number } | { readonly reason: string }> {
  const measured = await measure(options, ports);
  if ('reason' in measured) return measured;
  const { timeoutS } = measured;
  if (timeoutS < (options.isKappaKnown ? Math.min(options.timeoutS, minValidationTimeoutS) : minValidationTimeoutS))
    return { reason: `the driver changes a timeout of ${options.timeoutS} s to ${timeoutS} s, which is too short` };
  await storePetting(measured, ports);
  await ports.witness.start();
  if (ports.load && ports.wanted() === null) await petUnderLoad(ports.load, measured, ports);
  if (ports.crash && ports.wanted() === null) {
    ports.say('crashing the kernel: if this node is not back 10 minutes after its usual boot time, reset it by hand');
    await storePetting({ step: 'crash', wallMs: ports.clock.wallMs() }, ports);
    ports.device.pet();
    if (ports.wanted() === null) ports.crash();
  }
  if (ports.wanted() === null) await storePetting({ step: 'last-pet-due', bootMs: ports.clock.bootMs() }, ports);
  return ports.wanted() ?? { timeoutS };
}

async function measure(options: RunOptions, ports: RunPorts): Promise<Measured | { readonly reason: string }> {
  const { device } = ports;
  device.start();
  const { identity, bootStatus } = device.describe();
  const rounding = roundings(options, device);
  device.setTimeout(Math.max(options.timeoutS, usualTimeoutS));
  const pets = summary(await petOften(ports));
  // The driver does its own rounding.
  const accepted = rounding.map(({ askedS, setS }) => ({ askedS, setS: setS && askedS }));
  const wantedS = Math.max(options.timeoutS, shortestTimeoutS({ ...options, identity }, accepted, pets.maxMs));
  const timeoutS = device.setTimeout(wantedS);
  if (timeoutS === null)
    return {
      reason: `the driver refuses a timeout of ${wantedS} s, so the agent could not arm it: unlock its timeout in the firmware settings, or use another watchdog`,
    };
  device.pet();
  const timeLeftS = device.describe().timeLeftS || null;
  return {
    ...{ step: 'measured', identity, timeoutS, bootStatus, rounding, timeLeftS, pets },
    boardClockErrorMs: ports.boardClockErrorMs(),
  };
}

/**
 * Pets far less often than the agent, so that a watchdog that fires early does so now, and not while an agent restarts.
 * The rest of the timeout is for a tick of the driver and a late pet.
 */
async function petUnderLoad(
  { seconds, start }: NonNullable<RunPorts['load']>,
  { timeoutS, pets }: Measured,
  ports: RunPorts,
): Promise<void> {
  const { device, clock, sleep, say, wanted } = ports;
  const gapMs = Math.max(petIntervalMs, timeoutS * 1_000 - loadMarginMs - 2 * pets.maxMs);
  await storePetting({ step: 'load', seconds }, ports);
  const load = { seconds, pets: 0, longestGapMs: 0, slowestPetMs: 0 };
  const stop = start();
  try {
    let lastMs = device.pet().endMs;
    for (const untilMs = lastMs + seconds * 1_000; lastMs < untilMs && wanted() === null; load.pets++) {
      say(`petting under load for another ${Math.round((untilMs - lastMs) / 1_000)} s`);
      while (clock.bootMs() < lastMs + gapMs && wanted() === null) await sleep(petPauseMs);
      const { startMs, endMs } = device.pet();
      load.longestGapMs = Math.max(load.longestGapMs, Math.round(startMs - lastMs));
      load.slowestPetMs = Math.max(load.slowestPetMs, endMs - startMs);
      lastMs = endMs;
    }
  } finally {
    await whilePetting(stop(), ports);
  }
  if (wanted() === null) await storePetting({ step: 'loaded', load }, ports);
}

function roundings({ minTimeoutS, maxTimeoutS }: RunOptions, device: ValidationDevice) {
  const allowed = askedS.filter((each) => each >= minTimeoutS && (maxTimeoutS === 0 || each <= maxTimeoutS));
  return allowed.map((each) => ({ askedS: each, setS: device.setTimeout(each) }));
}

async function petOften({ device, sleep, wanted }: RunPorts): Promise<readonly number[]> {
  const durationsMs: number[] = [];
  do {
    const { startMs, endMs } = device.pet();
    durationsMs.push(endMs - startMs);
    await sleep(petPauseMs);
  } while (durationsMs.length < pets && wanted() === null);
  return durationsMs;
}

function summary(durationsMs: readonly number[]) {
  const sorted = [...durationsMs].sort((a, b) => a - b);
  const at = (index: number) => sorted[index] ?? 0;
  return { count: sorted.length, medianMs: at(Math.floor(sorted.length / 2)), maxMs: at(sorted.length - 1) };
}

/** The progress of a step to the disk, for loops that cannot wait for it. */
interface Write {
  readonly outcome: 'under-way' | 'durable' | 'failed';
  readonly error: unknown;
}

function follow(appended: Promise<void>): Write {
  const write: { -readonly [Key in keyof Write]: Write[Key] } = { outcome: 'under-way', error: null };
  appended.then(
    () => {
      write.outcome = 'durable';
    },
    (error: unknown) => {
      write.error = error;
      write.outcome = 'failed';
    },
  );
  return write;
}

/** Stores a step from before the last pet, and pets meanwhile, so that a slow disk does not lead to an early reset. */
function storePetting(step: Step, ports: RunPorts): Promise<void> {
  return whilePetting(ports.append(step), ports);
}

async function whilePetting(written: Promise<void>, { device, clock, sleep }: RunPorts): Promise<void> {
  const startMs = clock.bootMs();
  const write = follow(written);
  while (write.outcome === 'under-way') {
    if (clock.bootMs() - startMs > maxStoreMs) throw diskSilent(`for ${maxStoreMs / 1_000} s`);
    device.pet();
    await sleep(petPauseMs);
  }
  if (write.outcome === 'failed') throw write.error;
}

function diskSilent(howLong: string): HoldfastError {
  return new HoldfastError(
    'HF_STORE',
    `the disk of the state directory has not confirmed a write ${howLong}: check it, and keep other load off it during a validation`,
  );
}

/** Pets the watchdog one last time and waits for the reset. Returns if it does not come. */
async function leaveAlone(timeoutS: number, ports: RunPorts): Promise<Ending> {
  const { device, clock, append, say } = ports;
  const wallMs = clock.wallMs();
  const lastPet = device.pet();
  const write = follow(append({ step: 'last-pet', ...lastPet, wallMs }));
  say(
    `petted for the last time, with a timeout of ${timeoutS} s: this node should be reset in ${timeoutS} s, or ${2 * timeoutS} s`,
  );
  return showLife(timeoutS, lastPet, write, ports);
}

/** Stores signs of life one after the other. Returns or throws before the next sign is overdue. */
async function showLife(timeoutS: number, lastPet: PetTimes, first: Write, ports: RunPorts): Promise<Ending> {
  const { clock, sleep, append, wanted } = ports;
  const report = progress(ports);
  const pace = new SignPace(lastPet.endMs, timeoutS);
  const waitedMs = Math.max(minWaitedMs, waitedTimeouts * timeoutS * 1_000);
  const signPauseMs = Math.max(minSignPauseMs, waitedMs / maxSigns);
  let write = first;
  let late = 0;
  for (let passedMs = 0; passedMs < waitedMs; passedMs = clock.bootMs() - lastPet.endMs) {
    report(passedMs);
    const interruption = wanted();
    if (interruption !== null) return { step: 'interrupted', reason: interruption.reason };
    if (write.outcome === 'failed') throw write.error;
    if (write.outcome === 'durable') write = follow(append(pace.next(clock.bootMs())));
    const leftMs = pace.overdueMs - disarmMs - clock.bootMs();
    // If this process itself was stalled, the sign may be on disk without the process knowing it yet. So check once
    // more.
    late = leftMs > 0 ? 0 : late + 1;
    if (late > 1) throw diskSilent('in time after the last pet');
    await sleep(Math.max(1, Math.min(signPauseMs, leftMs)));
  }
  return { step: 'outlived', bootMs: clock.bootMs() };
}

function progress({ say }: RunPorts): (passedMs: number) => void {
  let saidMs = 0;
  return (passedMs) => {
    if (passedMs - saidMs < sayEveryMs) return;
    say(`${(passedMs / 1_000).toFixed(1)} s after the last pet`);
    saidMs = passedMs;
  };
}

/** Disarms the watchdog, then stores the end of the validation. @throws HF_STORE */
async function leave(ending: Ending, options: RunOptions, ports: RunPorts): Promise<void> {
  const { witness, say } = ports;
  say(ending.step === 'outlived' ? 'not reset four timeouts after the last pet' : `${ending.step}: ${ending.reason}`);
  const isOpen = await isStillOpen(ending, options, ports);
  await storeEnd(ending, isOpen, ports);
  witness.release();
}

/**
 * Disarms the watchdog and reports the result to the operator. Returns true if it is still open, so that it can be
 * petted.
 */
async function isStillOpen({ step }: Ending, { nowayout }: RunOptions, { device, say }: RunPorts): Promise<boolean> {
  const reset =
    step === 'outlived'
      ? 'the watchdog is still counting and may yet reset this node'
      : 'the watchdog will reset this node within its timeout, or twice that';
  if (nowayout) {
    say(`its driver has nowayout set: ${reset}`);
    return true;
  }
  try {
    device.disarm();
  } catch (error) {
    say(`${messageOf(error)}; ${reset}`);
    return true;
  }
  const counting = await device.isCounting().catch(() => null);
  if (counting === true) say(`it keeps counting after magic close: ${reset}`);
  else say(counting === false ? 'the watchdog is disarmed' : 'the watchdog is disarmed, as far as its driver can tell');
  return false;
}

/**
 * Stores the last step. After the last pet this is vital: if the record ended with a sign of life, a reset for any
 * other reason would be attributed to the watchdog. So while an interruption cannot be stored, this keeps trying until
 * the next boot would come too late for a verdict.
 * @param isOpen the watchdog could not be disarmed, and has to be petted in the meantime
 */
async function storeEnd(
  ending: Ending,
  isOpen: boolean,
  { append, device, clock, sleep, say }: RunPorts,
): Promise<void> {
  const startMs = clock.bootMs();
  const patienceMs = ending.step === 'interrupted' ? tooLateToNotifyMs : maxStoreMs;
  let write = follow(append(ending));
  let triedMs = startMs;
  for (let nowMs = startMs; write.outcome !== 'durable'; nowMs = clock.bootMs()) {
    if (nowMs - startMs > patienceMs) throw write.error ?? diskSilent(`for ${patienceMs / 1_000} s`);
    if (nowMs - triedMs >= retryMs) {
      if (triedMs === startMs)
        say(`the end of the validation is not on disk yet: do not reset this node for ${patienceMs / 1_000} s`);
      triedMs = nowMs;
      if (write.outcome === 'failed') write = follow(append(ending));
    }
    if (isOpen) petIfPossible(device);
    await sleep(nowMs - startMs < maxStoreMs ? petPauseMs : minSignPauseMs);
  }
}

function petIfPossible(device: ValidationDevice): void {
  try {
    device.pet();
  } catch {
    // The operator already knows that the device does not work.
  }
}

/**
 * Truncates the message to what a step may hold. A longer one would be skipped, and the record would end with a sign of
 * life.
 */
function messageOf(error: unknown): string {
  return (error instanceof Error ? error.message : String(error)).slice(0, maxTextCharacters);
}
