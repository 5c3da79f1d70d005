/** Turns the measurements of a validation into the inputs of the budget (core/fencing/budget.ts). */

import { armedTimeoutS, petIntervalMs } from '../../core/fencing/budget.js';
import type { Validation } from './validation-record.js';

/** The timeout under the default fence bound with kappa 1. The agent never asks for a longer one. */
export const usualTimeoutS = 6;
/** With a shorter timeout, driver ticks and the duration of the reset make one expiry look like two. */
export const minValidationTimeoutS = 5;
/** Real boards have reset a healthy host with a timeout of 1 s. */
const shortestSafeS = 2;
/** From this timeout on, a reset after two timeouts is no fixed delay in disguise. */
const unambiguousS = 10;
/** A pet may take this many times as long as the slowest one that was measured. */
const petMargin = 3;

interface Limits {
  readonly identity: string;
  readonly minTimeoutS: number;
  readonly maxTimeoutS: number;
}

/**
 * Returns the shortest timeout that a watchdog accepts, and that slow pets leave room for. Some drivers state no limit
 * in sysfs, but still refuse short timeouts. A validation queries the driver. Without one, iTCO is assumed to need four
 * ticks of a second, as on some boards; on others, a tick is 0.6 s.
 * @param rounding the driver's answers during a validation, by requested timeout; empty if there are none
 */
export function shortestTimeoutS(
  { identity, minTimeoutS }: Omit<Limits, 'maxTimeoutS'>,
  rounding: Validation['rounding'],
  slowestPetMs = 0,
): number {
  const longestRefused = rounding[rounding.findIndex(({ setS }) => setS !== null) - 1];
  const roundedUp = rounding.map(({ askedS, setS }) =>
    askedS <= usualTimeoutS && setS !== null && setS > askedS ? setS : 0,
  );
  return Math.max(
    shortestSafeS,
    minTimeoutS,
    rounding.length === 0 && identity === 'iTCO_wdt' ? 4 : 0,
    (longestRefused?.askedS ?? 0) + 1,
    ...roundedUp,
    Math.ceil((petIntervalMs + petMargin * slowestPetMs) / 1_000),
  );
}

function shortestOf(limits: Limits, validation: Validation | null): number {
  const slowestPetMs = Math.max(validation?.pets?.maxMs ?? 0, validation?.load?.slowestPetMs ?? 0);
  return shortestTimeoutS(limits, validation?.rounding ?? [], slowestPetMs);
}

export interface Timing {
  /** Includes the delay of a late reset. Null if it was not measured. */
  readonly kappa: number | null;
  readonly minTimeoutS: number;
}

/**
 * Invariant: with any timeout from `minTimeoutS` on, the reset comes within kappa timeouts. One measurement does not show
 * whether the time beyond the first timeout is fixed or grows with the timeout, so both are allowed for: the agent does
 * not go below the timeout for which kappa was computed.
 */
export function timingOf(limits: Limits, validation: Validation | null): Timing {
  const minTimeoutS = shortestOf(limits, validation);
  if (validation?.verdict !== 'resets' || validation.kappa === null) return { kappa: null, minTimeoutS };
  const { kappa, delayMs, timeoutS } = validation;
  if (delayMs === undefined || timeoutS === null) return { kappa, minTimeoutS };
  const isAmbiguous = kappa === 2 && timeoutS < unambiguousS;
  if (delayMs === 0 && !isAmbiguous) return { kappa, minTimeoutS };
  const baseS = Math.max(minTimeoutS, isAmbiguous ? timeoutS : Math.min(timeoutS, usualTimeoutS));
  // Eighths keep all times of the budget in whole milliseconds.
  return { kappa: kappa + Math.ceil((8 * delayMs) / (baseS * 1_000)) / 8, minTimeoutS: baseS };
}

/** Returns the timeout that the agent wants to use. Until kappa is known, it has to be long enough to measure that. */
export function timeoutToTestS(limits: Limits, validation: Validation | null, fenceBoundMs: number): number {
  if (validation?.verdict !== 'resets' || validation.kappa === null) return usualTimeoutS;
  return armedTimeoutS(
    { ...limits, kappa: validation.kappa, minTimeoutS: shortestOf(limits, validation) },
    fenceBoundMs,
  );
}
