/**
 * The results of operations that systemd or libvirt carries out. Both may leave a question unanswered while what they run
 * goes on running.
 */

import type { DriverOutcome, OperationResult, ResourceOperation } from '../../ports/resource-driver.js';

export const running: DriverOutcome = { outcome: 'running', detail: 'it runs' };

/** The caller has seen that nothing of the resource runs here. `detail` says by what. */
export function stopped(detail: string): DriverOutcome {
  return { outcome: 'stopped', detail };
}

export function unclear(detail: string): DriverOutcome {
  return { outcome: 'unclear', detail };
}

export function unable(detail: string): DriverOutcome {
  return { outcome: 'unable', detail };
}

/** Carries out an operation and measures its time. `failure` judges an error. */
export async function carryOut(
  operation: ResourceOperation | 'migrate',
  sid: string,
  work: () => Promise<DriverOutcome>,
  failure: (error: unknown) => DriverOutcome,
): Promise<OperationResult> {
  const startMs = performance.now();
  const result = await work().catch((error: unknown) => afterError(operation, failure(error)));
  return {
    ...result,
    detail: `${operation} of ${sid}: ${result.detail}`,
    durationMs: Math.round(performance.now() - startMs),
  };
}

/**
 * A look that has failed changes nothing, and a stop can be repeated. But a start or a move that was interrupted may have
 * begun, so the resource may run in part.
 */
function afterError(operation: ResourceOperation | 'migrate', judged: DriverOutcome): DriverOutcome {
  if (operation === 'monitor' && judged.outcome === 'error') return unclear(judged.detail);
  const mayHaveBegun = (operation === 'start' || operation === 'migrate') && judged.outcome === 'unclear';
  return mayHaveBegun ? { outcome: 'error', detail: judged.detail } : judged;
}

/** Returns the part of a sid after the colon. */
export function nameOf(sid: string): string {
  return sid.slice(sid.indexOf(':') + 1);
}
