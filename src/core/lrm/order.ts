/**
 * Enforces the ordering of `requires`. Every start and stop passes through `isHeld`, whatever its cause: a move, a
 * shutdown, isolation, a recovery or a local restart.
 *
 * - A resource starts only while all its requirements are ready.
 * - It is stopped or restarted only after its dependants have stopped.
 *
 * This node stops its own dependants when their requirement fails here, or when it stops everything. In all other cases
 * the manager does (manager/services/requirements.ts).
 */

import { typeOf } from '../names.js';
import type { Operation } from '../protocol/effects.js';
import { isShutDown } from '../state/cluster-shutdown.js';
import { isToBeKilled, type ServiceRecord } from '../state/cluster-state.js';
import { allRequirementsOf } from '../state/dependencies.js';
import { managesWorkloads } from '../state/needed-version.js';
import { type Hold, isMine, type LocalService, type Lrm, noteChange, type Permission } from './lrm.js';
import { rightsOf } from './standing.js';

/**
 * A planned stop waits this long for dependants on other nodes, beyond their own timeouts. After that, the agent there
 * is assumed not to act.
 */
const plannedPatienceMs = 300_000;
/** A recovery waits only briefly for them. One that has lost its storage server may be unable to stop until that is back. */
const recoveryPatienceMs = 10_000;
/** Under `maxBooting`, a VM with neither a health probe nor a start delay counts as booting for this long. */
const assumedBootS = 30;

/** True if the operation has to wait for another resource. Records which one, for the manager and for `status`. */
export function isHeld(
  lrm: Lrm,
  local: LocalService,
  service: ServiceRecord,
  operation: Operation | null,
  permission: Permission,
  nowMs: number,
): boolean {
  const before = local.hold;
  const isOrdered = operation === 'start' || (operation === 'stop' && local.condition !== 'stopped');
  local.orderedSinceMs = isOrdered ? (local.orderedSinceMs ?? nowMs) : null;
  const hold = isOrdered ? holdOf(lrm, local, service, operation, permission, nowMs) : null;
  local.hold = hold;
  if (hold?.sid !== before?.sid) noteChange(lrm);
  return hold !== null;
}

function holdOf(
  lrm: Lrm,
  local: LocalService,
  service: ServiceRecord,
  operation: Operation,
  permission: Permission,
  nowMs: number,
): Hold | null {
  const { stopsAll } = rightsOf[permission.standing];
  // In a shutdown of the cluster, the manager has waited for the dependants for as long as the deadline allows.
  const shutdown = lrm.state !== null && isShutDown(lrm.state) ? lrm.state.shutdown : undefined;
  if (shutdown !== undefined && service.state === 'request_stop' && service.uid > shutdown.index) return null;
  const isHealthy =
    local.condition === 'running' && !isDoomed(lrm, service) && failedRequirement(lrm, service) === null;
  // A stop that is caused by a failure is part of the recovery.
  const isPlanned = operation === 'stop' && isHealthy;
  const dependants = dependantsOf(lrm, service.sid);
  const isHere = ([dependant, other]: Dependant): boolean =>
    isMine(lrm, dependant) || (permission.standing === 'isolated' && other.condition !== 'stopped');
  const stuck = dependants.filter((each) => isHere(each) && cannotStop(each));
  const stuckSid = stuck[0]?.[0].sid;
  // A move can be cancelled, and a requested stop can wait. A recovery or a shutdown has to proceed without that
  // dependant.
  if (stuckSid !== undefined && isPlanned && !stopsAll) {
    if (service.state === 'relocate') {
      local.failure = `${stuckSid}, which requires it, cannot be stopped`;
      noteChange(lrm);
    }
    const canWait = service.state === 'request_stop' && !permission.isDraining;
    if (local.failure !== null || canWait) return { sid: stuckSid, role: 'dependant' };
  }
  const waitedMs = nowMs - (local.orderedSinceMs ?? nowMs);
  const isPatient = permission.isOrderManaged && waitedMs < patienceMs(dependants, isPlanned);
  // A restarted agent may lack the entry by which its predecessor started a dependant.
  const maySoonCatchUp = stopsAll && waitedMs < recoveryPatienceMs;
  // An older leader moves a resource without stopping its dependants.
  const mayBeOverlooked = waitedMs >= recoveryPatienceMs && lrm.state !== null && !managesWorkloads(lrm.state);
  const awaited = dependants.find((each) => {
    const [dependant, other] = each;
    // It was killed and only its last writes are outstanding, or its driver does not answer.
    if (!isPlanned && other.condition !== 'running' && !other.hasFailedToRun && nowMs < other.retryMs) return false;
    if (isToBeAdopted(each) && !isHere(each)) return isPlanned && (isPatient || maySoonCatchUp);
    const isAsked =
      dependant.state === 'request_stop' ||
      dependant.state === 'relocate' ||
      failedRequirement(lrm, dependant) !== null;
    if (isHere(each) && !isAsked && !stopsAll && mayBeOverlooked) return false;
    if (isHere(each)) return !stuck.includes(each) && mayBeUp(other) && (stopsAll || isEnding(lrm, dependant));
    const maySoonBeFound = isPlanned && wasUnmanaged(dependant) && waitedMs < recoveryPatienceMs;
    return isPatient && permission.isInView(dependant.nodeId) && (isEnding(lrm, dependant) || maySoonBeFound);
  });
  if (awaited !== undefined) return { sid: awaited[0].sid, role: 'dependant' };
  const sid = operation === 'start' ? service.requires.find((each) => !isReady(lrm, each, local)) : undefined;
  return sid === undefined ? null : { sid, role: 'requirement' };
}

/** True if the resource, or one of its requirements, is about to be killed because its storage is hung. */
function isDoomed({ state }: Lrm, service: ServiceRecord): boolean {
  return (
    isToBeKilled(service) ||
    (service.requires.length > 0 && state !== null && allRequirementsOf(state, service).some(isToBeKilled))
  );
}

type Dependant = readonly [ServiceRecord, LocalService];

/** Returns the direct and indirect dependants of the resource, nearest first. */
function dependantsOf({ dependants, state, services }: Lrm, requiredSid: string): Dependant[] {
  const found: Dependant[] = [];
  // The loop also visits what it adds to the set.
  const all = new Set([requiredSid]);
  for (const required of all) {
    for (const sid of dependants.get(required) ?? []) {
      const [service, local] = [state?.services[sid], services.get(sid)];
      if (all.has(sid) || local === undefined || !service?.requires.includes(required)) continue;
      all.add(sid);
      found.push([service, local]);
    }
  }
  return found;
}

/** True if it may be running here without an assignment, which the manager is about to make. */
function isToBeAdopted([{ state }, { condition }]: Dependant): boolean {
  return state === 'request_start' ? condition !== 'stopped' : state === 'stopped' && condition === 'running';
}

/** True if it is managed again, and the log does not say yet whether its node was still running it. */
function wasUnmanaged({ state, bootId }: ServiceRecord): boolean {
  return bootId !== null && (state === 'request_start' || state === 'stopped');
}

/** True in the states in which a dependant is being stopped, or will be. */
function isEnding(lrm: Lrm, { state }: ServiceRecord): boolean {
  if (state === 'freeze') return lrm.state?.disarm === null;
  return state === 'started' || state === 'request_stop' || state === 'relocate' || state === 'migrate';
}

function mayBeUp({ condition, operationId, isUnanswered }: LocalService): boolean {
  return (condition !== 'stopped' && !isUnanswered) || operationId !== null;
}

function cannotStop([{ stopFailed }, { condition, failure, hasFailedToRun }]: Dependant): boolean {
  return condition !== 'stopped' && (stopFailed || (failure !== null && !hasFailedToRun));
}

/** Returns how long an operation waits for these dependants if they are on other nodes. */
function patienceMs(dependants: readonly Dependant[], isPlanned: boolean): number {
  if (!isPlanned) return recoveryPatienceMs;
  const ownS = ([{ state, timeoutStopS, timeoutMigrateS }]: Dependant): number =>
    timeoutStopS + (state === 'migrate' ? timeoutMigrateS : 0);
  return dependants.reduce((sum, each) => sum + ownS(each) * 1_000, plannedPatienceMs);
}

function isReady(lrm: Lrm, sid: string, { crashedMs }: LocalService): boolean {
  const required = lrm.state?.services[sid];
  if (required?.state !== 'started') return required?.state === 'migrate';
  const local = isMine(lrm, required) ? lrm.services.get(sid) : undefined;
  if (local === undefined) return required.running;
  if (lrm.operations.get(local.operationId ?? 0)?.operation === 'stop') return false;
  // A dependant often crashes because its requirement has failed, which only the next monitor reveals.
  const isChecked = crashedMs === null || local.checkedMs >= crashedMs;
  return local.condition === 'running' && isChecked && !local.isWarmingUp && failedRequirement(lrm, required) === null;
}

/** Returns a direct or indirect requirement of the resource that is down here; null if there is none. */
export function failedRequirement(lrm: Lrm, service: ServiceRecord): string | null {
  if (service.requires.length === 0 || lrm.state === null) return null;
  const isDown = (required: ServiceRecord): boolean => {
    const local = required.state === 'started' && isMine(lrm, required) ? lrm.services.get(required.sid) : undefined;
    return local?.hasVanished === false && (local.condition === 'stopped' || local.condition === 'broken');
  };
  return allRequirementsOf(lrm.state, service).find(isDown)?.sid ?? null;
}

/** Records whether the resource is still warming up, and returns when its start delay ends. */
export function noteReadiness(lrm: Lrm, local: LocalService, service: ServiceRecord, nowMs: number): number {
  const { maxBooting = 0 } = lrm.state?.options ?? {};
  if (!local.awaitsProbe && !local.isWarmingUp && service.startDelayS + maxBooting === 0)
    return Number.POSITIVE_INFINITY;
  const isLimited = maxBooting > 0 && service.probe === '' && typeOf(service.sid) === 'vm';
  const delayS = service.startDelayS || (isLimited ? assumedBootS : 0);
  const readyMs = local.startedMs === null ? 0 : local.startedMs + delayS * 1_000;
  const isWarmingUp = local.condition === 'running' && (local.awaitsProbe || nowMs < readyMs);
  if (isWarmingUp !== local.isWarmingUp) {
    local.isWarmingUp = isWarmingUp;
    noteChange(lrm);
  }
  return nowMs < readyMs ? readyMs : Number.POSITIVE_INFINITY;
}
