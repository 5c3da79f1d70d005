/**
 * Judges whether it was the watchdog that reset the node in a validation.
 *
 * The last sign of life shows when the node went down. About one or two timeouts after the last pet, it was the watchdog:
 * only a power failure at just that time would look the same. Anything more doubtful counts once a second run has
 * measured the same time.
 */

import { resetTimeMs } from '../../core/fencing/budget.js';
import { cardReset } from './devices.js';
import { minValidationTimeoutS, usualTimeoutS } from './timing.js';
import type { Measured, Step, Validation } from './validation-record.js';

/** Drivers count in ticks of up to one second, so each expiry may come this much early. */
const tickMs = 1_000;
/** A node that was still alive this long after the expiry has a late watchdog. */
const punctualMs = 600;
/** A reset that comes later than this after the expiry needs a second run. */
const plausibleDelayMs = 4_000;
/** With a longer time from the last pet to the reset, a node could not self-fence within the default fence bound. */
const longestResetMs = 16_500;
/** If the time of the reset is less certain than this, one expiry cannot be distinguished from two. */
const maxUncertaintyMs = 1_500;
/** The wall clock may be set back by this much during the reset. */
const wallErrorMs = 3_000;
/** If the firmware takes longer to start the kernel, the node may have been off, and a second run is needed. */
export const maxBootMs = 1_800_000;
/** Two boots of one host differ by less than this. */
const bootSpreadMs = 30_000;

/** The current boot, as far as it matters for a verdict. */
export interface BootFacts {
  readonly bootId: string;
  /** Start of the kernel by the wall clock. */
  readonly bootWallMs: number;
  /** Result of WDIOC_GETBOOTSTATUS; null if the device does not exist or does not report it. */
  readonly bootStatus: number | null;
}

export type Finding = Pick<
  Validation,
  'verdict' | 'kappa' | 'delayMs' | 'bootedMs' | 'wasEarly' | 'measuredMs' | 'uncertaintyMs' | 'sentence' | 'evidence'
>;

export function unfinished(reason: string, evidence: readonly string[] = []): Finding {
  return {
    ...{ verdict: 'unfinished', kappa: null, measuredMs: null, uncertaintyMs: null },
    sentence: `unfinished: ${reason}: validate again`,
    evidence: [...evidence],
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
export function whenDown(steps: readonly Step[], pet: Extract<Step, { step: 'last-pet' }>): DownAt | null {
  const last = steps.findLast((step) => step.step === 'alive');
  if (last?.step !== 'alive') return null;
  return { earliestMs: last.bootMs - pet.endMs, latestMs: last.untilMs - pet.startMs };
}

interface Reboot {
  readonly measured: Measured;
  readonly facts: BootFacts;
  /** From the last pet to the start of the current kernel, by the wall clock. */
  readonly bootedMs: number;
  readonly earlier: Validation | undefined;
}

export function checkReset(down: DownAt, reboot: Reboot): Finding {
  const { earliestMs, latestMs } = down;
  const { measured, facts, bootedMs } = reboot;
  const { timeoutS } = measured;
  const evidence = [
    `the last sign of life came ${inSeconds(earliestMs)} after the last pet; had the node kept running, it would have disarmed the watchdog ${inSeconds(latestMs)} after that pet`,
    `the next kernel (boot id ${facts.bootId}) started ${inSeconds(bootedMs)} after the last pet, by the wall clock${clockSentence(measured)}`,
    bootStatusSentence(measured.bootStatus, facts.bootStatus),
  ];
  if (latestMs - earliestMs > 2 * maxUncertaintyMs) {
    return unfinished('the disk is too slow, or the node too busy, to determine when the node went down', evidence);
  }
  const kappa = kappaOf(latestMs, reboot);
  if (kappa === null) return { ...unfinished(mistimed(down, timeoutS), evidence), wasEarly: true };
  // The latest possible time counts, because the budget relies on it.
  const lateMs = Math.ceil(latestMs - kappa * timeoutS * 1_000);
  if (kappa * Math.min(timeoutS, usualTimeoutS) * 1_000 + lateMs > longestResetMs)
    return unfinished(`${mistimed(down, timeoutS)}, and too late for self-fencing`, evidence);
  const measuredMs = Math.round((earliestMs + latestMs) / 2);
  const uncertaintyMs = Math.ceil((latestMs - earliestMs) / 2);
  const doubt = lateMs >= plausibleDelayMs ? mistimed(down, timeoutS) : doubtOfClock(down, reboot);
  if (doubt !== null && !isConfirmed(down, reboot))
    return { ...unfinished(`${doubt}, so a second run has to confirm it`, evidence), measuredMs, uncertaintyMs };
  // The budget has an allowance for a punctual reset. A shorter timeout may hide a delay that grows with it.
  const isLate =
    lateMs >= resetTimeMs ||
    lateMs - (latestMs - earliestMs) > punctualMs ||
    (Boolean(reboot.earlier?.delayMs) && timeoutS < usualTimeoutS);
  const delayMs = isLate ? Math.max(0, lateMs) : 0;
  const delay = delayMs === 0 ? '' : `, and up to ${inSeconds(delayMs)} late`;
  return {
    ...{ verdict: 'resets', kappa, delayMs, measuredMs, uncertaintyMs },
    ...(hasGoodClock(measured) && { bootedMs: Math.round(bootedMs) }),
    sentence: `it reset this node ${inSeconds(measuredMs)} ± ${inSeconds(uncertaintyMs)} after the last pet, with a timeout of ${timeoutS} s: kappa ${kappa}${delay}`,
    evidence,
  };
}

/** Returns how many timeouts had passed when the node went down, at most 2; null if it was not due yet. */
function kappaOf(latestMs: number, { measured: { timeoutS }, earlier }: Reboot): 1 | 2 | null {
  const possible = timeoutS < minValidationTimeoutS && earlier?.kappa ? [earlier.kappa] : ([2, 1] as const);
  return possible.find((kappa) => latestMs >= kappa * (timeoutS * 1_000 - tickMs)) ?? null;
}

function doubtOfClock(
  { earliestMs, latestMs }: DownAt,
  { measured: { boardClockErrorMs }, bootedMs }: Reboot,
): string | null {
  if (bootedMs - latestMs > maxBootMs) return 'the node was down for much longer than a reset takes';
  // A board without a clock boots with a time from the past.
  if (boardClockErrorMs === null || bootedMs >= earliestMs - wallErrorMs - boardClockErrorMs) return null;
  return 'the wall clock went back during the reset';
}

/** True if the earlier run predicts this time, whether the time beyond the timeout is fixed or proportional to it. */
function isConfirmed({ earliestMs, latestMs }: DownAt, { measured: { timeoutS }, earlier }: Reboot): boolean {
  if (earlier?.measuredMs == null || earlier.timeoutS === null) return false;
  const predictedMs = [
    earlier.measuredMs + (timeoutS - earlier.timeoutS) * 1_000,
    (earlier.measuredMs * timeoutS) / earlier.timeoutS,
  ];
  const errorMs = (earlier.uncertaintyMs ?? 0) + tickMs;
  return latestMs >= Math.min(...predictedMs) - errorMs && earliestMs <= Math.max(...predictedMs) + errorMs;
}

function hasGoodClock({ boardClockErrorMs }: Measured): boolean {
  return boardClockErrorMs !== null && boardClockErrorMs < bootSpreadMs / 2;
}

/** A crashed kernel writes no signs of life. So the time until the next boot is compared with that of the earlier run. */
export function checkCrash({ measured, bootedMs, earlier }: Reboot): NonNullable<Validation['crash']> {
  const { boardClockErrorMs, timeoutS } = measured;
  const usualMs = earlier?.bootedMs;
  if (usualMs === undefined || !hasGoodClock(measured))
    return {
      result: 'unknown',
      sentence: "the board's clock is missing or wrong, so the time of the reset is unknown",
    };
  const times = `the next kernel started ${inSeconds(bootedMs)} after the crash, and ${inSeconds(usualMs)} after the last pet without one`;
  if (bootedMs > usualMs + bootSpreadMs)
    return { result: 'late', sentence: `it resets a crashed kernel late or not at all: ${times}` };
  if (bootedMs < timeoutS * 1_000 - tickMs - (boardClockErrorMs ?? 0))
    return { result: 'unknown', sentence: `the node was reset before the watchdog was due: ${times}` };
  return { result: 'resets', sentence: `it reset a crashed kernel: ${times}` };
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

export function bootStatusSentence(before: number, after: number | null): string {
  if (after === null) return 'the driver is not loaded, so it cannot report what caused the reset';
  if ((after & cardReset) === 0)
    return 'the driver does not report that it caused the reset, but many drivers never do';
  const already = (before & cardReset) !== 0 ? ', but it did so before the validation as well' : '';
  return `the driver reports that it caused the reset (WDIOF_CARDRESET)${already}`;
}

function inSeconds(ms: number): string {
  return `${(ms / 1_000).toFixed(2)} s`;
}
