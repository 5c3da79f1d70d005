/**
 * Derives the verdict of a validation from the steps in its record and the state of the node afterwards.
 *
 * The last sign of life shows when the node went down. If that was one or two timeouts after the last pet, the watchdog
 * reset the node. At any other time it may have been a power failure, and the verdict is `unfinished`. A verdict is
 * never better than the truth, whatever interrupts the validation, except when the power fails just as the reset is
 * due.
 */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { isSameBoot } from '../os/boot-id.js';
import { localTime } from '../os/local-time.js';
import { readBootId } from '../os/machine.js';
import { readLiving } from '../os/process.js';
import { cardReset, readKernelWatchdog } from './devices.js';
import {
  type Begin,
  damagedRun,
  type Measured,
  mismatch,
  type Step,
  type Validation,
  type ValidationFiles,
} from './validation-record.js';

export type Completion =
  /** No validation is waiting for its verdict. */
  | { readonly outcome: 'none' }
  /** The process of the validation is still running. */
  | { readonly outcome: 'under-way'; readonly pid: number; readonly device: string }
  /** The validation ended before the last pet. An earlier verdict remains. */
  | { readonly outcome: 'untried'; readonly sentence: string }
  | { readonly outcome: 'verdict'; readonly validation: Validation };

/**
 * Gives the last validation its verdict if it has none yet. After a reset, both the agent and the command
 * `holdfast watchdog validate` call this; whichever is first writes the verdict.
 * @param wallMs the wall clock now
 * @param root prefix of /dev, /proc and /sys, for tests
 * @throws HF_STORE
 */
export async function completeValidation(files: ValidationFiles, wallMs: number, root = '/'): Promise<Completion> {
  const steps = await files.run();
  if (steps === null) return { outcome: 'none' };
  const [begin] = steps;
  const first = begin?.step === 'begin' ? begin : null;
  const facts = await bootFacts(first?.device ?? null, wallMs, root);
  if (first !== null && (await isUnderWay(first, facts.bootId, root))) {
    return { outcome: 'under-way', pid: first.pid, device: first.device };
  }
  return conclude(files, steps, facts);
}

/**
 * Derives the verdict of a validation and stores it. The validating process calls this itself if the node was not
 * reset.
 */
export async function conclude(
  files: ValidationFiles,
  steps: readonly Step[],
  facts: BootFacts,
): Promise<Exclude<Completion, { outcome: 'none' | 'under-way' }>> {
  const judgement = checkRun(steps, facts);
  if (judgement.outcome === 'damaged') throw damagedRun(files.runPath);
  if (judgement.outcome === 'untried') {
    await files.removeRun();
    return judgement;
  }
  const { run } = judgement.validation;
  const stored = async () => (await files.results()).find((result) => result.run === run);
  // If a process died between writing the verdict and removing `run`, the verdict that it wrote remains.
  const earlier = await stored();
  const validation = earlier ?? (await keepingRefusal(files, judgement.validation));
  if (earlier === undefined) {
    await files.writeResult(validation).catch(async (error: unknown) => {
      // The agent and the command may write at the same time. Then one of them succeeds.
      if ((await stored()) === undefined) throw error;
    });
  }
  await files.removeRun();
  return { outcome: 'verdict', validation };
}

/**
 * Ensures that an unfinished validation does not replace the verdict `did-not-reset`, nor a damaged record that may
 * have said so. The watchdog stays refused until a validation shows that it resets the node.
 */
async function keepingRefusal(files: ValidationFiles, validation: Validation): Promise<Validation> {
  if (validation.verdict !== 'unfinished') return validation;
  const { device, when, sentence } = validation;
  const since = `the validation of ${localTime(Date.parse(when))} is ${sentence}`;
  const { results, damaged } = await files.records();
  if (damaged.has(device)) {
    const doubt = `the previous record was damaged, and may have said that the watchdog did not reset this node; ${since}`;
    return { ...validation, verdict: 'did-not-reset', sentence: doubt };
  }
  const before = results.find((result) => result.device === device);
  if (before?.verdict !== 'did-not-reset') return validation;
  if (mismatch(before, validation) !== null) return validation;
  const { run, bootBefore, bootAfter, evidence } = validation;
  return { ...before, run, bootBefore, bootAfter, evidence: [`this verdict stands, because ${since}`, ...evidence] };
}

/** The current boot, as far as it matters for a verdict. */
export interface BootFacts {
  readonly bootId: string;
  /** Start of the kernel by the wall clock. */
  readonly bootWallMs: number;
  /** Result of WDIOC_GETBOOTSTATUS; null if the device does not exist or does not report it. */
  readonly bootStatus: number | null;
}

async function bootFacts(device: string | null, wallMs: number, root: string): Promise<BootFacts> {
  const [uptimeS] = (await readFile(join(root, '/proc/uptime'), 'utf8')).split(' ');
  const bootStatus = device === null ? null : await bootStatusOf(device, root);
  return { bootId: readBootId(root), bootWallMs: wallMs - Number(uptimeS) * 1_000, bootStatus };
}

async function bootStatusOf(device: string, root: string): Promise<number | null> {
  try {
    const { inSysfs, bootStatus } = await readKernelWatchdog(device, root);
    return inSysfs ? bootStatus : null;
  } catch (error) {
    if (error instanceof HoldfastError) return null;
    throw error;
  }
}

/**
 * Returns whether the process of a validation is running.
 * @param now id of the current boot
 * @param root prefix of /proc
 */
export async function isUnderWay({ bootId, pid, pidStarted }: Begin, now: string, root: string): Promise<boolean> {
  return isSameBoot(bootId, now) && (await processStart(pid, root)) === pidStarted;
}

/** Returns the start time of a process, which together with its pid identifies it; null if it does not exist. */
export async function processStart(pid: number, root = '/'): Promise<string | null> {
  const living = await readLiving(pid, root).catch(() => undefined);
  return living === undefined ? null : String(living.startTicks);
}

export type DriverOutcome =
  | Extract<Completion, { outcome: 'untried' | 'verdict' }>
  /** The last pet was due, but the beginning of the record is lost: it is unknown which watchdog was validated. */
  | { readonly outcome: 'damaged' };

/** Longest time from the expiry of the watchdog to the reset: resetTimeMs in src/core/fencing/budget.ts. */
const marginMs = 2_000;
/** Drivers count in ticks of up to one second, so each expiry may come this much early. */
const tickMs = 1_000;
/** If the time of the reset is less certain than this, one expiry cannot be distinguished from two. */
const maxUncertaintyMs = 1_500;
/** The wall clock may be set back by this much during the reset. If it is more, the clock proves nothing. */
const wallErrorMs = 3_000;
/** Longest time for the firmware, a file system check and everything else before the kernel starts. */
export const maxBootMs = 600_000;

/** Each of these steps shows that the last pet was due, even if the others are lost. */
const triedSteps: ReadonlySet<Step['step']> = new Set(['last-pet-due', 'last-pet', 'alive', 'outlived']);

export function checkRun(steps: readonly Step[], facts: BootFacts): DriverOutcome {
  const begin = stepOf(steps, 'begin');
  const isTried = steps.some(({ step }) => triedSteps.has(step)) && stepOf(steps, 'aborted') === undefined;
  if (!isTried) return { outcome: 'untried', sentence: untried(begin, steps, facts) };
  if (begin === undefined) return { outcome: 'damaged' };
  const measured = stepOf(steps, 'measured');
  const finding = find(steps, begin, measured, facts);
  const bootAfter = isSameBoot(begin.bootId, facts.bootId) ? null : facts.bootId;
  return { outcome: 'verdict', validation: { ...subjectOf(begin, measured), bootAfter, ...finding } };
}

function stepOf<Name extends Step['step']>(
  steps: readonly Step[],
  name: Name,
): Extract<Step, { step: Name }> | undefined {
  return steps.find((step): step is Extract<Step, { step: Name }> => step.step === name);
}

function untried(begin: Begin | undefined, steps: readonly Step[], facts: BootFacts): string {
  if (begin === undefined) return 'a validation ended before it had begun';
  const { device, bootId } = begin;
  const aborted = stepOf(steps, 'aborted');
  if (aborted !== undefined) return `the validation of ${device} ended before the last pet: ${aborted.reason}`;
  const what = isSameBoot(bootId, facts.bootId) ? 'its command died' : 'the node went down';
  return `the validation of ${device} was not finished, because ${what} while the watchdog was still being petted: validate it again`;
}

function subjectOf(begin: Begin, measured: Measured | undefined) {
  const { run, device, driver, kind, board, machine, firmware, timeoutAskedS, bootId: bootBefore } = begin;
  return {
    ...{ run, device, driver, kind, board, machine, firmware, timeoutAskedS, bootBefore },
    identity: measured?.identity ?? begin.identity,
    when: new Date(begin.wallMs).toISOString(),
    timeoutS: measured?.timeoutS ?? null,
    rounding: measured?.rounding ?? [],
    timeLeftS: measured?.timeLeftS ?? null,
    pets: measured?.pets ?? null,
  };
}

type Finding = Pick<Validation, 'verdict' | 'kappa' | 'measuredMs' | 'uncertaintyMs' | 'sentence' | 'evidence'>;

function unfinished(reason: string, evidence: readonly string[] = []): Finding {
  return {
    ...{ verdict: 'unfinished', kappa: null, measuredMs: null, uncertaintyMs: null },
    sentence: `unfinished: ${reason}: validate again`,
    evidence: [...evidence],
  };
}

function find(steps: readonly Step[], begin: Begin, measured: Measured | undefined, facts: BootFacts): Finding {
  const end = steps.find(({ step }) => step === 'outlived' || step === 'interrupted');
  const pet = stepOf(steps, 'last-pet');
  if (end?.step === 'interrupted') return unfinished(end.reason);
  if (measured === undefined || pet === undefined) return unfinished('the node went down at the last pet');
  if (end?.step === 'outlived') return didNotReset((end.bootMs - pet.endMs) / 1_000, measured);
  if (isSameBoot(begin.bootId, facts.bootId)) return unfinished('its command died, and this node was not reset');
  const down = whenDown(steps, pet);
  if (down === null) return unfinished('the node went down at the last pet');
  return checkReset(down, measured, facts, facts.bootWallMs - pet.wallMs);
}

function didNotReset(waitedS: number, { timeoutS }: Measured): Finding {
  return {
    ...{ verdict: 'did-not-reset', kappa: null, measuredMs: null, uncertaintyMs: null },
    sentence: `it did not reset this node, which was still running ${waitedS.toFixed(1)} s after the last pet with a timeout of ${timeoutS} s`,
    evidence: [],
  };
}

/** When the node went down, in milliseconds after the last pet. */
interface DownAt {
  readonly earliestMs: number;
  readonly latestMs: number;
}

/**
 * The node was alive at its last sign of life. It went down before the next sign was overdue, because otherwise the
 * validation would have disarmed the watchdog.
 */
function whenDown(steps: readonly Step[], pet: Extract<Step, { step: 'last-pet' }>): DownAt | null {
  const last = steps.findLast((step) => step.step === 'alive');
  if (last?.step !== 'alive') return null;
  return { earliestMs: last.bootMs - pet.endMs, latestMs: last.untilMs - pet.startMs };
}

/** @param bootedMs time from the last pet to the start of the current kernel, by the wall clock */
function checkReset(down: DownAt, measured: Measured, facts: BootFacts, bootedMs: number): Finding {
  const { earliestMs, latestMs } = down;
  const evidence = [
    `the last sign of life came ${inSeconds(earliestMs)} after the last pet; had the node kept running, it would have disarmed the watchdog ${inSeconds(latestMs)} after that pet`,
    `the next kernel (boot id ${facts.bootId}) started ${inSeconds(bootedMs)} after the last pet, by the wall clock${clockSentence(measured)}`,
    bootStatusSentence(measured.bootStatus, facts.bootStatus),
  ];
  if (latestMs - earliestMs > 2 * maxUncertaintyMs) {
    return unfinished('the disk is too slow, or the node too busy, to determine when the node went down', evidence);
  }
  if (bootedMs < earliestMs - wallErrorMs - (measured.boardClockErrorMs ?? 0)) {
    return unfinished(
      'the wall clock went back during the reset, so the time of the next boot is unknown: set the clock',
      evidence,
    );
  }
  if (bootedMs - latestMs > maxBootMs) {
    return unfinished('the node was down for much longer than a reset takes', evidence);
  }
  const kappa = kappaOf(latestMs, measured.timeoutS);
  if (kappa === null) return unfinished(mistimed(down, measured.timeoutS), evidence);
  const measuredMs = Math.round((earliestMs + latestMs) / 2);
  const uncertaintyMs = Math.ceil((latestMs - earliestMs) / 2);
  return {
    ...{ verdict: 'resets', kappa, measuredMs, uncertaintyMs },
    sentence: `it reset this node ${inSeconds(measuredMs)} ± ${inSeconds(uncertaintyMs)} after the last pet, with a timeout of ${measured.timeoutS} s: kappa ${kappa}`,
    evidence,
  };
}

/**
 * Returns how many timeouts after the last pet the node went down; null if it was neither one nor two. If both fit, as
 * they may with a short timeout, the result is 2, which is the safe assumption. The latest possible time counts,
 * because the budget relies on the reset coming within the margin.
 */
function kappaOf(latestMs: number, timeoutS: number): 1 | 2 | null {
  const fits = (kappa: 1 | 2) => {
    const dueMs = kappa * timeoutS * 1_000;
    return latestMs >= dueMs - kappa * tickMs && latestMs < dueMs + marginMs;
  };
  if (fits(2)) return 2;
  return fits(1) ? 1 : null;
}

function mistimed({ earliestMs, latestMs }: DownAt, timeoutS: number): string {
  const went = `the node went down ${inSeconds(earliestMs)} to ${inSeconds(latestMs)} after the last pet`;
  if (latestMs < timeoutS * 1_000) return `${went}, before the watchdog was due (timeout ${timeoutS} s)`;
  return `${went}, which is neither one timeout of ${timeoutS} s nor two`;
}

function clockSentence({ boardClockErrorMs }: Measured): string {
  if (boardClockErrorMs === null || boardClockErrorMs < wallErrorMs) return '';
  return `, from which the board's clock differed by ${inSeconds(boardClockErrorMs)}`;
}

function bootStatusSentence(before: number, after: number | null): string {
  if (after === null) return 'the driver is not loaded, so it cannot report what caused the reset';
  if ((after & cardReset) === 0)
    return 'the driver does not report that it caused the reset, but many drivers never do';
  const already = (before & cardReset) !== 0 ? ', but it did so before the validation as well' : '';
  return `the driver reports that it caused the reset (WDIOF_CARDRESET)${already}`;
}

function inSeconds(ms: number): string {
  return `${(ms / 1_000).toFixed(2)} s`;
}
