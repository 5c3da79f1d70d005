/** What follows from a failed move: a delay before the next one, and another target. */

import { assert } from '../../errors.js';
import type { ServiceRecord } from '../../state/cluster-state.js';
import type { ManagerInput } from '../input.js';

/** Delay before the manager retries a failed move. It doubles whenever a target fails again. */
export const firstDelayMs = 10_000;
export const longestDelayMs = 900_000;
/** Enough for every node of the largest cluster to fail twice. */
const maxFailedTargets = 128;
const none: readonly number[] = [];

/** The cause of a failure is assumed to last for this long, even if the resource has moved elsewhere since. */
const rememberedMs = 3_600_000;

/** Only the leader knows them. After a change of leader, a target may be tried once more. */
export function failedTargetsOf({ leader: { failedTargets } }: ManagerInput, sid: string): readonly number[] {
  return failedTargets.size === 0 ? none : (failedTargets.get(sid)?.nodeIds ?? none);
}

/** Records that the resource's migration has failed. A round may be repeated, so this counts each failure once. */
export function noteFailedTarget({ sid, uid, targetId }: ServiceRecord, input: ManagerInput): void {
  assert(targetId !== null, `${sid} has failed to migrate without a target`);
  const { failedTargets } = input.leader;
  if (failedTargets.get(sid)?.uid === uid) return;
  const nodeIds = [...failedTargetsOf(input, sid), targetId].slice(-maxFailedTargets);
  failedTargets.set(sid, { nodeIds, uid, atMs: input.nowMs });
}

export function forgetFailedTargets({ state, leader: { failedTargets }, nowMs }: ManagerInput): void {
  for (const [sid, { atMs }] of failedTargets)
    if (nowMs - atMs >= rememberedMs || state.services[sid] === undefined) failedTargets.delete(sid);
}

/** Returns the number of consecutive failed moves, in which the first failures of all targets count as one. */
export function failedRounds({ sid, failedMoves }: ServiceRecord, input: ManagerInput): number {
  const targets = new Set(failedTargetsOf(input, sid).slice(-failedMoves));
  return failedMoves === 0 ? 0 : failedMoves - Math.max(0, targets.size - 1);
}

/**
 * Returns the maximum time until a move is retried; 0 if none has failed. Only the leader knows when the delay began
 * (`whileStarted`). This records nothing, because operators may ask at any time.
 */
export function backOffLeftMs(resource: ServiceRecord, input: ManagerInput, longestMs = longestDelayMs): number {
  if (resource.failedMoves === 0) return 0;
  const waitedMs = input.leader.inOffice.peekMs(resource.sid, resource.uid, input.nowMs) ?? 0;
  return Math.max(0, Math.min(longestMs, firstDelayMs * 2 ** (failedRounds(resource, input) - 1)) - waitedMs);
}
