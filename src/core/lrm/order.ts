/**
 * Keeps the order of `requires`. Every start and stop passes through `isHeld`, whatever has caused it: a move, a shutdown, an
 * isolation, a recovery or a local restart.
 *
 * - A service starts only while all that it requires is ready.
 * - It is stopped, or started again, only after its dependants have stopped.
 *
 * This node stops the dependants that it runs when their requirement fails here, or when it stops everything. In all other cases
 * the manager does (manager/requirements.ts).
 */

import type { Operation } from '../log/effects.js';
import { typeOf } from '../names.js';
import { isToBeKilled, type ServiceRecord } from '../state/cluster-state.js';
import { type Hold, isMine, type LocalService, type Lrm, noteChange, type Permission } from './lrm.js';
import { rightsOf } from './standing.js';

/** A dependant on another node is waited for this long beyond its own timeouts. After that, its agent is not acting. */
const remotePatienceMs = 300_000;
/** Under `maxBooting`, a VM with neither a health probe nor a start delay counts as booting for this long. */
const assumedBootS = 30;

/** True if the operation has to wait for another service. Notes which one, for the manager and for `status`. */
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
  const waitedMs = before?.role === 'dependant' ? nowMs - before.sinceMs : 0;
  const hold = isOrdered ? holdOf(lrm, local, service, operation, permission, waitedMs) : null;
  if (hold?.sid === before?.sid) return hold !== null;
  local.hold = hold && { ...hold, sinceMs: nowMs };
  noteChange(lrm);
  return hold !== null;
}

function holdOf(
  lrm: Lrm,
  local: LocalService,
  service: ServiceRecord,
  operation: Operation,
  permission: Permission,
  waitedMs: number,
): Hold | null {
  const { stopsAll } = rightsOf[permission.standing];
  // What has failed is of no use to its dependants, so its recovery does not wait for their migrations.
  const isPlanned = operation === 'stop' && local.condition === 'running' && !isToBeKilled(service);
  for (const sid of lrm.dependants.get(service.sid) ?? []) {
    const dependant = lrm.state?.services[sid];
    const other = lrm.services.get(sid);
    if (dependant === undefined || other === undefined || !dependant.requires.includes(service.sid)) continue;
    const isHere = isMine(lrm, dependant) || (permission.standing === 'isolated' && other.condition !== 'stopped');
    if (isHere && cannotStop(other, dependant)) {
      // A move can be called off. In every other case, the stop is the lesser evil.
      if (!isPlanned || stopsAll || service.state !== 'relocate') continue;
      local.failure = `${sid}, which requires it, cannot be stopped`;
      noteChange(lrm);
      return { sid, role: 'dependant' };
    }
    const isEnding = isManaged(dependant) && (isPlanned || dependant.state !== 'migrate');
    const isAwaited = isHere
      ? mayBeUp(other) && (stopsAll || isEnding)
      : isEnding && isAwaitedElsewhere(dependant, permission, waitedMs);
    if (isAwaited) return { sid, role: 'dependant' };
  }
  const sid = operation === 'start' ? service.requires.find((each) => !isReady(lrm, each, local)) : undefined;
  return sid === undefined ? null : { sid, role: 'requirement' };
}

/** True in the states in which a dependant is being stopped, or will be. */
function isManaged({ state }: ServiceRecord): boolean {
  return state === 'started' || state === 'request_stop' || state === 'relocate' || state === 'migrate';
}

function mayBeUp({ condition, operationId, isUnanswered }: LocalService): boolean {
  return (condition !== 'stopped' && !isUnanswered) || operationId !== null;
}

function cannotStop({ condition, failure, hasFailedToRun }: LocalService, { stopFailed }: ServiceRecord): boolean {
  return condition !== 'stopped' && (stopFailed || (failure !== null && !hasFailedToRun));
}

function isAwaitedElsewhere(dependant: ServiceRecord, permission: Permission, waitedMs: number): boolean {
  const { nodeId, state, timeoutStopS, timeoutMigrateS } = dependant;
  const ownS = timeoutStopS + (state === 'migrate' ? timeoutMigrateS : 0);
  return permission.isOrderManaged && permission.isInView(nodeId) && waitedMs < remotePatienceMs + ownS * 1_000;
}

function isReady(lrm: Lrm, sid: string, { crashedMs }: LocalService): boolean {
  const required = lrm.state?.services[sid];
  if (required?.state !== 'started') return required?.state === 'migrate';
  const local = isMine(lrm, required) ? lrm.services.get(sid) : undefined;
  if (local === undefined) return required.running;
  // A dependant often crashes because its requirement has failed, which only the next monitor shows.
  const isChecked = crashedMs === null || local.lookedMs >= crashedMs;
  return local.condition === 'running' && isChecked && !local.isWarmingUp && failedRequirement(lrm, required) === null;
}

/** Returns what the service requires, directly or through others on this node, and is down here; null if there is nothing. */
export function failedRequirement(lrm: Lrm, service: ServiceRecord): string | null {
  if (service.requires.length === 0) return null;
  // The loop also visits what it adds to the set.
  const all = new Set(service.requires);
  for (const sid of all) {
    const required = lrm.state?.services[sid];
    const local = required?.state === 'started' && isMine(lrm, required) ? lrm.services.get(sid) : undefined;
    if (required === undefined || local === undefined || local.hasVanished) continue;
    if (local.condition === 'stopped' || local.condition === 'broken') return sid;
    for (const each of required.requires) all.add(each);
  }
  return null;
}

/** Notes whether the service is still warming up, and returns when its start delay ends. */
export function noteReadiness(lrm: Lrm, local: LocalService, service: ServiceRecord, nowMs: number): number {
  const isLimited = (lrm.state?.options.maxBooting ?? 0) > 0 && service.probe === '' && typeOf(service.sid) === 'vm';
  const delayS = service.startDelayS || (isLimited ? assumedBootS : 0);
  const readyMs = local.startedMs === null ? 0 : local.startedMs + delayS * 1_000;
  const isWarmingUp = local.condition === 'running' && (local.awaitsProbe || nowMs < readyMs);
  if (isWarmingUp !== local.isWarmingUp) {
    local.isWarmingUp = isWarmingUp;
    noteChange(lrm);
  }
  return nowMs < readyMs ? readyMs : Number.POSITIVE_INFINITY;
}
