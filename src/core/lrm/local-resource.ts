/** What this node knows about one resource. */

import type { ServiceRecord } from '../state/cluster-state.js';
import type { SupervisedRestarts } from './evidence.js';
import { hasGivenUpStopping, type LocalRequest, newRequest } from './request.js';
import { type Condition, hasVanished, isRunning, isStopped, isWarmingUp, type ObservedState } from './states.js';

export interface LocalResource {
  readonly sid: string;
  /** The committed record that this node follows. */
  record: ServiceRecord;
  /** Only `observe` changes it. */
  state: ObservedState;
  /** The last condition that this run of the agent knew for certain; null before the first one. */
  lastKnown: Exclude<Condition, 'unknown'> | null;
  request: LocalRequest;

  /** The operation in progress, at most one at a time; null if there is none. */
  operationId: number | null;
  /**
   * What has happened since the last operation began. `changed`: the driver has reported a change, so a monitor follows
   * soon. `stale`: the result of that operation does not count.
   */
  freshness: 'current' | 'changed' | 'stale';
  /** Since when its next operation has waited for a worker; null if it does not. */
  queuedSinceMs: number | null;
  /** The progress of the current migration, for display; null if it is unknown. */
  progress: string | null;
  /** The current migration has not begun, because a user's job such as a backup is running. */
  awaitsJob: boolean;
  /** The message of the last operation, and when it ended. */
  detail: string;
  checkedMs: number;
  nextMonitorMs: number;

  /** Crashes and restarts since it last ran for ten minutes. */
  restarts: number;
  runningSinceMs: number;
  /** Its supervisor has restarted it in this run, and it is not stable yet. `count`: how often since the last notice. */
  supervised: (SupervisedRestarts & { readonly noticeMs: number }) | null;
  /** When its last start here ended, and when it was last found to have crashed; null if that has not happened. */
  startedMs: number | null;
  crashedMs: number | null;
  /** When its live migration is cancelled; null if there is none. While the node is drained, all attempts share this time. */
  moveDeadline: number | 'passed' | null;
  /**
   * The request in which it was first found stopped after a failed stop; null if it has been active, or a stop has
   * succeeded, since. If the next stop fails too, its monitor evidently misses something.
   */
  endedUid: number | null;
  /** It is migrating here, and its old node has reported it paused on an I/O error. See also `isToResume` in the log. */
  arrivesPaused: boolean;
  /** As the last operation has reported, see evidence.ts. */
  isProbeOverdue: boolean;
  /** This node is unable to probe it, and its log may be stale, see `trustLog`. */
  awaitsLog: boolean;
}

export function newLocalResource(record: ServiceRecord): LocalResource {
  return {
    sid: record.sid,
    record,
    state: 'unknown',
    lastKnown: null,
    request: newRequest(record.uid),
    operationId: null,
    freshness: 'current',
    queuedSinceMs: null,
    progress: null,
    awaitsJob: false,
    detail: '',
    checkedMs: 0,
    nextMonitorMs: 0,
    restarts: 0,
    runningSinceMs: 0,
    supervised: null,
    startedMs: null,
    crashedMs: null,
    moveDeadline: null,
    endedUid: null,
    arrivesPaused: false,
    isProbeOverdue: false,
    awaitsLog: false,
  };
}

/** Is the resource running, and is that committed? Then the report omits it, and another monitor changes nothing. */
export function isSettled(local: LocalResource, resource: ServiceRecord): boolean {
  return resource.state === 'started' && resource.running && isRunning(local);
}

/** True if there is nothing to report about it. */
export function simplyRuns(local: LocalResource, resource: ServiceRecord): boolean {
  const { blocker, storageWait, failure } = local.request;
  const isDelayed = blocker !== null || storageWait !== null || isWarmingUp(local) || local.moveDeadline === 'passed';
  return isSettled(local, resource) && failure === null && !isInDoubt(local) && !isDelayed && !isUnwell(local);
}

/** True if it runs, but its health probe is overdue, or its supervisor has recently restarted it. */
export function isUnwell({ isProbeOverdue, supervised }: LocalResource): boolean {
  return isProbeOverdue || supervised !== null;
}

/** True if a stop has failed. The resource is still monitored, because it may end, or an operator may clean up. */
export function hasFailedToStop({ state, stopFailed }: ServiceRecord): boolean {
  return state === 'error' && stopFailed;
}

/** True if it was found stopped since its stop failed, so that another stop is worth a try. */
export function isFoundEnded({ request, endedUid }: LocalResource, resource: ServiceRecord): boolean {
  return hasFailedToStop(resource) && request.recheck?.outcome === 'stopped' && endedUid === resource.uid;
}

/** True if it may be active, and this node tries no further stop. */
export function cannotStop(local: LocalResource): boolean {
  return !isStopped(local) && hasGivenUpStopping(local.request);
}

/** True if this node cannot determine whether or where the resource is running. */
export function isInDoubt(local: LocalResource): boolean {
  return local.request.inconclusive !== null || hasVanished(local);
}
