/**
 * Compares a reset that was seen with the one that was predicted. Instants are in `monotonicMs`.
 *
 * The host knows the time of a pet only with an error, because the pet was stamped by the guest's clock. Where the
 * error is too large, nothing was measured and the case is repeated. What is wrong in spite of the error still counts
 * as a failure.
 */

import type { Driver, Prediction, Range } from './drivers.js';

/** The largest difference between the measured reset and the predicted one, errors included. */
const toleranceMs = 500;
/** A pet with a larger error measures nothing. */
const accuracyMs = 100;

/** A call of a kernel function, known to `errorMs`. */
export interface Call {
  readonly atMs: number;
  readonly errorMs: number;
}

/** A reset with the pets before it. */
export interface SeenReset {
  /** The time at which the watchdog fired: by its own report, or else when the guest stood still. */
  readonly firedMs: number;
  /** Whether QEMU reported that the watchdog has fired. */
  readonly announced: boolean;
  readonly pets: readonly Call[];
}

/** Everything that was seen in a case. The act took place between `actFromMs` and `actToMs`. */
export interface SeenCase extends SeenReset {
  readonly closes: readonly Call[];
  readonly actFromMs: number;
  readonly actToMs: number;
}

export interface Verdict {
  readonly failures: readonly string[];
  /** True if nothing was measured. The first failure says so; any others are certain. */
  readonly again?: boolean;
  readonly measuredMs?: number;
  readonly differenceMs?: number;
  readonly lastPetMs?: number;
  readonly errorMs?: number;
}

/**
 * Checks a reset that a case had to lead to. `effectiveMs`: the longest time from a pet to the reset in the agent's
 * budget.
 */
export function checkReset(seen: SeenCase, predicted: Prediction, effectiveMs: number): Verdict {
  const { firedMs, actFromMs, actToMs } = seen;
  const failures = [
    ...checkReport(seen.announced, predicted.announced),
    ...checkCloses(seen.closes, actFromMs, predicted.closes),
  ];
  const last = lastPet(seen);
  if (last === undefined) return { failures: ['no pet was seen before the reset', ...failures] };
  const { atMs, errorMs } = last;
  const doubtMs = doubtOf(last);
  const isFromAct = predicted.after === 'act';
  const measuredMs = firedMs - (isFromAct ? actToMs : atMs);
  const differenceMs = isFromAct
    ? outside(firedMs, actFromMs + predicted.fromMs, actToMs + predicted.toMs)
    : outside(measuredMs, predicted.fromMs, predicted.toMs);
  if (Math.abs(differenceMs) + (isFromAct ? 0 : doubtMs) > toleranceMs) {
    failures.push(
      `reset ${seconds(measuredMs)} after the ${predicted.after}, but predicted was ${rangeText(predicted)}`,
    );
  }
  if (firedMs - atMs + doubtMs > effectiveMs + toleranceMs) {
    failures.push(
      `reset ${seconds(firedMs - atMs)} after the last pet, but the agent counts on ${seconds(effectiveMs)}`,
    );
  }
  // A pet after the end of the lease must be impossible, so one that may have come too late is a failure. One that may
  // have come too early is none.
  const { fromMs, toMs } = predicted.lastPet;
  if (atMs + errorMs < actFromMs + fromMs || atMs + doubtMs > actToMs + toMs) {
    const range = rangeText(predicted.lastPet);
    failures.push(`the last pet came ${seconds(atMs - actToMs)} after the act, but had to come after ${range}`);
  }
  const figures = { measuredMs, differenceMs, lastPetMs: atMs - actToMs, errorMs };
  return { ...figures, ...withAccuracy(last, failures) };
}

/** Checks a reset that nothing but the watchdog can have caused. */
export function checkFiring(seen: SeenReset, driver: Driver, timeoutS: number): Verdict {
  const failures = checkReport(seen.announced, driver.announced);
  const last = lastPet(seen);
  if (last === undefined) return { failures: ['no pet was seen before the reset', ...failures] };
  const measuredMs = seen.firedMs - last.atMs;
  const dueMs = driver.resetMs(timeoutS);
  if (Math.abs(measuredMs - dueMs) + doubtOf(last) > toleranceMs) {
    failures.push(`reset ${seconds(measuredMs)} after the last pet, but it was due after ${seconds(dueMs)}`);
  }
  return { measuredMs, errorMs: last.errorMs, ...withAccuracy(last, failures) };
}

/** Whether QEMU reported a fired watchdog where it had to, and only there. */
export function checkReport(announced: boolean, expected: boolean): string[] {
  if (announced === expected) return [];
  return [expected ? 'QEMU does not report that the watchdog has fired' : 'QEMU reports that the watchdog has fired'];
}

function checkCloses(closes: readonly Call[], actFromMs: number, expected: boolean | undefined): string[] {
  const isClosed = closes.some(({ atMs, errorMs }) => atMs + errorMs >= actFromMs);
  if (expected === undefined || isClosed === expected) return [];
  return [expected ? 'the device was not closed after the act' : 'the device was closed after the act'];
}

/** The pet from which the watchdog counted. */
function lastPet({ pets, firedMs }: SeenReset): Call | undefined {
  return pets.findLast(({ atMs }) => atMs < firedMs);
}

function withAccuracy({ errorMs }: Call, failures: readonly string[]): Pick<Verdict, 'failures' | 'again'> {
  if (errorMs <= accuracyMs) return { failures, again: false };
  const reason = `not measured: this host is too busy, and knows the last pet only to ${seconds(errorMs)}`;
  return { failures: [reason, ...failures], again: true };
}

/** The part that an error adds to a difference. If nothing is measured, only what is certainly wrong is a failure. */
function doubtOf({ errorMs }: Call): number {
  return errorMs <= accuracyMs ? errorMs : -errorMs;
}

/** The distance by which a value is above the range, or below it (negative); 0 within it. */
function outside(value: number, from: number, to: number): number {
  if (value < from) return value - from;
  return value > to ? value - to : 0;
}

export function rangeText({ fromMs, toMs }: Range): string {
  return fromMs === toMs ? seconds(fromMs) : `${(fromMs / 1_000).toFixed(3)} to ${seconds(toMs)}`;
}

export function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(3)} s`;
}

/** After so many attempts this host is too busy to measure on. */
const maxAttempts = 4;

/**
 * Repeats `once` while nothing was measured and nothing else is wrong. What has failed is never repeated for a better
 * result.
 */
export async function untilMeasured<T extends Pick<Verdict, 'failures' | 'again'>>(
  once: () => Promise<T>,
): Promise<T & { readonly attempts: number }> {
  for (let attempts = 1; ; attempts++) {
    const result = await once();
    const isNothingElseWrong = result.again === true && result.failures.length === 1;
    if (!isNothingElseWrong || attempts === maxAttempts) return { ...result, attempts };
  }
}
