/**
 * The results of operations that systemd or libvirt carries out. Either may stop answering while the resources that it
 * runs keep running.
 */

import { AssertionError } from '../../core/errors.js';
import type { DriverOutcome, OperationResult, ResourceOperation } from '../../ports/resource-driver.js';

export const running: DriverOutcome = { outcome: 'running', detail: 'it is running' };

/** Like `stopped`, for a resource that did not stop in time, and was powered off or killed. */
export function forcedOff(detail: string): DriverOutcome {
  return { outcome: 'stopped', wasForced: true, detail };
}

/** The caller has verified that no part of the resource runs here. `detail` says how. */
export function stopped(detail: string): DriverOutcome {
  return { outcome: 'stopped', detail };
}

export function unclear(detail: string): DriverOutcome {
  return { outcome: 'unclear', detail };
}

export function unable(detail: string): DriverOutcome {
  return { outcome: 'unable', detail };
}

/** The remedy for a failure that a program has explained. Its words may have secrets, so they go into `failure` alone. */
export function seeOutputOf(sid: string): string {
  return `see 'holdfast failed-starts ${sid}'`;
}

/** Carries out and times an operation. `failure` classifies an error. */
export async function carryOut(
  operation: ResourceOperation | 'migrate',
  sid: string,
  work: () => Promise<DriverOutcome>,
  failure: (error: unknown) => DriverOutcome,
): Promise<OperationResult> {
  const startMs = performance.now();
  const result = await work().catch((error: unknown) =>
    isBug(error) ? Promise.reject(error) : afterError(operation, failure(error)),
  );
  // The status shows the reason for a wait beside the resource.
  const isWait = result.outcome === 'unclear' && result.waitMs !== undefined;
  return {
    ...result,
    detail: isWait ? result.detail : `${operation} of ${sid}: ${result.detail}`,
    durationMs: Math.round(performance.now() - startMs),
  };
}

/** The agent contains these. Classified as a failed stop, one would have the node reset. */
function isBug(error: unknown): boolean {
  return [TypeError, RangeError, ReferenceError, AssertionError].some((kind) => error instanceof kind);
}

/**
 * A failed monitor changes nothing, and a stop can be retried. But an interrupted start or migration may have begun, so
 * the resource may be partly running.
 */
function afterError(operation: ResourceOperation | 'migrate', classified: DriverOutcome): DriverOutcome {
  if (operation === 'monitor' && classified.outcome === 'error') return unclear(classified.detail);
  const mayHaveBegun = (operation === 'start' || operation === 'migrate') && classified.outcome === 'unclear';
  return mayHaveBegun ? { outcome: 'error', detail: classified.detail } : classified;
}

/** Returns the part of a sid after the colon. */
export function nameOf(sid: string): string {
  return sid.slice(sid.indexOf(':') + 1);
}
