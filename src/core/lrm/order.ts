/**
 * Enforces the ordering of `requires`. Every start and stop passes through `isBlocked`, whatever its cause: a move, a
 * shutdown, isolation, a recovery or a local restart.
 *
 * - A resource starts only while all its requirements are ready.
 * - It is stopped or restarted only after its dependants have stopped (state/stop-order.ts).
 *
 * This node stops its own dependants when their requirement fails here, or when it stops everything. In all other cases
 * the manager does (manager/services/requirements.ts).
 */

import { sometimes } from '../marks.js';
import { typeOf } from '../names.js';
import type { Operation } from '../protocol/effects.js';
import { isShutDown } from '../state/cluster-shutdown.js';
import { isToBeKilled, type ServiceRecord } from '../state/cluster-state.js';
import { allRequirementsOf } from '../state/dependencies.js';
import type { Activity, StopCause } from '../state/stop-order.js';
import { awaitedDependant, isStoppable } from '../state/stop-order.js';
import type { LocalResource } from './local-resource.js';
import { cannotStop } from './local-resource.js';
import { isMine, type Lrm, noteChange, observe, operationOf, type Permission } from './lrm.js';
import type { Blocker } from './request.js';
import { backOffAt, giveUp, isUnanswered } from './request.js';
import { rightsOf } from './standing.js';
import { isDown, isRunning, isStopped } from './states.js';

/** Under `maxBooting`, a VM with neither a health probe nor a start delay counts as booting for this long. */
const assumedBootS = 30;

/** True if the operation has to wait for another resource. Records which one, for the manager and for `status`. */
export function isBlocked(
  lrm: Lrm,
  local: LocalResource,
  resource: ServiceRecord,
  operation: Operation | null,
  permission: Permission,
  nowMs: number,
): boolean {
  const { request } = local;
  const isOrdered = operation === 'start' || (operation === 'stop' && !isStopped(local));
  request.dueSinceMs = isOrdered ? (request.dueSinceMs ?? nowMs) : null;
  const blocker = isOrdered ? blockerOf(lrm, local, resource, operation, permission, nowMs) : null;
  if (blocker?.sid !== request.blocker?.sid) noteChange(lrm);
  request.blocker = blocker;
  return blocker !== null;
}

function blockerOf(
  lrm: Lrm,
  local: LocalResource,
  resource: ServiceRecord,
  operation: Operation,
  permission: Permission,
  nowMs: number,
): Blocker | null {
  // In a shutdown of the cluster, the manager has waited for the dependants for as long as the deadline allows.
  const shutdown = lrm.state !== null && isShutDown(lrm.state) ? lrm.state.shutdown : undefined;
  if (shutdown !== undefined && resource.state === 'request_stop' && resource.uid > shutdown.index) return null;
  const cause = causeOf(lrm, local, resource, permission);
  const waitedMs = nowMs - (local.request.dueSinceMs ?? nowMs);
  const dependants = dependantsOf(lrm, resource.sid).map(([record, other]) => ({
    record,
    activity: activityOf(lrm, record, other, permission, nowMs),
  }));
  const awaited = awaitedDependant(cause, dependants, waitedMs);
  if (awaited !== undefined) sometimes('stop-awaits-dependant');
  if (awaited?.activity === 'stuck' && cause === 'move') {
    giveUp(local.request, 'stop-failed', `${awaited.record.sid}, which requires it, cannot be stopped`);
    noteChange(lrm);
  }
  if (awaited !== undefined) return { sid: awaited.record.sid, role: 'dependant' };
  const sid = operation === 'start' ? resource.requires.find((each) => !isReady(lrm, each, local)) : undefined;
  return sid === undefined ? null : { sid, role: 'requirement' };
}

export function causeOf(lrm: Lrm, local: LocalResource, resource: ServiceRecord, permission: Permission): StopCause {
  if (!isRunning(local) || isDoomed(lrm, resource) || failedRequirement(lrm, resource) !== null) return 'recovery';
  if (rightsOf[permission.standing].stopsAll) return 'drain';
  if (resource.state === 'relocate') return 'move';
  return permission.isDraining ? 'drain' : 'request';
}

/** Combines the log with what this node sees of a dependant. */
function activityOf(
  lrm: Lrm,
  record: ServiceRecord,
  local: LocalResource,
  { standing, isOrderManaged, isInView, isExpectedInView }: Permission,
  nowMs: number,
): Activity | null {
  const { stopsAll } = rightsOf[standing];
  const isEnding = isStoppable(record) || (record.state === 'freeze' && lrm.state?.disarm === null);
  if (!isMine(lrm, record) && (standing !== 'isolated' || isStopped(local))) {
    // A restarted agent may lack the entry by which its predecessor started a dependant.
    if (isToBeAdopted(record, local)) return isOrderManaged ? 'unassigned' : stopsAll ? 'uncertain' : null;
    if (!isOrderManaged || !(isInView(record.nodeId) || isExpectedInView?.(record.nodeId))) return null;
    return isEnding ? 'remote' : wasUnmanaged(record) ? 'uncertain' : null;
  }
  if (cannotStop(local) || (record.stopFailed && !isStopped(local))) return 'stuck';
  // An isolated node keeps monitoring what it has stopped. Two such monitors may overlap until the lease has expired.
  const isRoutine = standing === 'isolated' && isStopped(local) && operationOf(lrm, local) === 'monitor';
  const mayBeUp = (!isStopped(local) && !isUnanswered(local.request)) || (local.operationId !== null && !isRoutine);
  if (!mayBeUp || !(stopsAll || isEnding)) return null;
  const cause = isRunning(local) ? undefined : backOffAt(local.request, nowMs)?.cause;
  return cause === 'last-writes' || cause === 'no-answer' ? 'stalled' : 'active';
}

/** True if the resource, or one of its requirements, is about to be killed because its storage is hung. */
function isDoomed({ state }: Lrm, resource: ServiceRecord): boolean {
  return (
    isToBeKilled(resource) ||
    (resource.requires.length > 0 && state !== null && allRequirementsOf(state, resource).some(isToBeKilled))
  );
}

/** Returns the direct and indirect dependants of the resource, nearest first. */
function dependantsOf({ dependants, state, resources }: Lrm, requiredSid: string): [ServiceRecord, LocalResource][] {
  const found: [ServiceRecord, LocalResource][] = [];
  // The loop also visits what it adds to the set.
  const all = new Set([requiredSid]);
  for (const required of all) {
    for (const sid of dependants.get(required) ?? []) {
      const [resource, local] = [state?.services[sid], resources.get(sid)];
      if (all.has(sid) || local === undefined || !resource?.requires.includes(required)) continue;
      all.add(sid);
      found.push([resource, local]);
    }
  }
  return found;
}

/** True if it may be running here without an assignment, which the manager is about to make. */
function isToBeAdopted({ state }: ServiceRecord, local: LocalResource): boolean {
  return state === 'request_start' ? !isStopped(local) : state === 'stopped' && isRunning(local);
}

/** True if it is managed again, and the log does not say yet whether its node was still running it. */
function wasUnmanaged({ state, bootId }: ServiceRecord): boolean {
  return bootId !== null && (state === 'request_start' || state === 'stopped');
}

function isReady(lrm: Lrm, sid: string, { crashedMs }: LocalResource): boolean {
  const required = lrm.state?.services[sid];
  if (required?.state !== 'started' && required?.state !== 'migrate') return false;
  const local = isMine(lrm, required) ? lrm.resources.get(sid) : undefined;
  // The manager may have begun the move before it learned that the resource is down.
  if (required.state === 'migrate') return local === undefined || !isDown(local);
  if (local === undefined) return required.running;
  if (operationOf(lrm, local) === 'stop') return false;
  // A dependant often crashes because its requirement has failed, which only the next monitor reveals.
  const isChecked = crashedMs === null || local.checkedMs >= crashedMs;
  return local.state === 'running' && isChecked && failedRequirement(lrm, required) === null;
}

/** Returns a direct or indirect requirement of the resource that is down here; null if there is none. */
export function failedRequirement(lrm: Lrm, resource: ServiceRecord): string | null {
  if (resource.requires.length === 0 || lrm.state === null) return null;
  const hasFailed = (required: ServiceRecord): boolean => {
    const local = required.state === 'started' && isMine(lrm, required) ? lrm.resources.get(required.sid) : undefined;
    return local !== undefined && isDown(local);
  };
  return allRequirementsOf(lrm.state, resource).find(hasFailed)?.sid ?? null;
}

/** Records whether the resource is still warming up, and returns when its start delay ends. */
export function noteReadiness(lrm: Lrm, local: LocalResource, resource: ServiceRecord, nowMs: number): number {
  const { maxBooting = 0 } = lrm.state?.options ?? {};
  if (local.state !== 'delayed' && resource.startDelayS + maxBooting === 0) return Number.POSITIVE_INFINITY;
  const isLimited = maxBooting > 0 && resource.probe === '' && typeOf(resource.sid) === 'vm';
  const delayS = resource.startDelayS || (isLimited ? assumedBootS : 0);
  const readyMs = local.startedMs === null ? 0 : local.startedMs + delayS * 1_000;
  const before = local.state;
  observe(lrm, local, nowMs < readyMs ? 'delay-began' : 'delay-ended');
  if (local.state !== before) noteChange(lrm);
  return nowMs < readyMs ? readyMs : Number.POSITIVE_INFINITY;
}
