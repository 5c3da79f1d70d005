/**
 * Counts and announces the crashes of this node's resources, whoever restarts them. The manager moves a resource that has
 * crashed too often (manager/services/crashes.ts), and the agent makes incidents of the notices (agent/interruptions.ts).
 */

import { type Effect, notice } from '../protocol/effects.js';
import { counted } from '../text.js';
import type { SupervisedRestarts } from './evidence.js';
import type { LocalResource } from './local-resource.js';

/** The value of `interruption` in the detail of a notice, which also has `sid` and `cause`. */
export type Interruption =
  | 'crash'
  /** This agent has not seen it run, so an earlier one may have announced the same crash. */
  | 'found-down'
  /** With `count` and `supervisor`. It is running again. */
  | 'supervised-restart'
  /** It is stopped until its requirement is back. */
  | 'requirement-failed'
  | 'forced-stop'
  /** An operator or an evacuation has given it no time. */
  | 'requested-kill';

/** Delay before restarting a resource that has crashed for the second time. It doubles each time. */
const restartPauseMs = 5_000;
const longestRestartPauseMs = 300_000;
/** A resource that has run for this long counts as healthy again. */
const stableMs = 600_000;
/** A supervisor may restart a program ten times a second. After the first few, one notice covers all within this time. */
const noticeGapMs = 60_000;
const singleNotices = 3;

export function countCrashes(local: LocalResource, count: number, nowMs: number): void {
  if (nowMs - local.runningSinceMs >= stableMs) local.restarts = 0;
  local.restarts += count;
}

export function restartPauseOf({ restarts }: LocalResource): number {
  return restarts < 2 ? 0 : Math.min(longestRestartPauseMs, restartPauseMs * 2 ** (restarts - 2));
}

/**
 * Call this with the result of each operation on a resource of this node.
 * @param found the restarts that a monitor has found
 * @param keepsRunning the operation was a monitor, and has found it running
 */
export function followSupervisor(
  local: LocalResource,
  found: SupervisedRestarts | undefined,
  keepsRunning: boolean,
  nowMs: number,
  effects: Effect[],
): void {
  if (found !== undefined) {
    countCrashes(local, found.count, nowMs);
    local.runningSinceMs = nowMs;
    const { count = 0, noticeMs = 0 } = local.supervised ?? {};
    local.supervised = { ...found, count: count + found.count, noticeMs };
  }
  const { sid, supervised, restarts } = local;
  if (supervised === null) return;
  const { count, supervisor, cause, noticeMs } = supervised;
  if (count > 0 && (restarts - count < singleNotices || nowMs - noticeMs >= noticeGapMs || !keepsRunning)) {
    const text = `${sid} has crashed (${cause}), and ${supervisor} has restarted it${count === 1 ? '' : ` ${counted(count, 'time')}`}`;
    const interruption: Interruption = 'supervised-restart';
    notice(effects, 'service', 'warn', text, { sid, interruption, cause, count, supervisor, crashes: restarts });
    local.supervised = { ...supervised, count: 0, noticeMs: nowMs };
  }
  if (!keepsRunning || nowMs - local.runningSinceMs >= stableMs) local.supervised = null;
}
