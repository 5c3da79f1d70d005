/** Works out which operations are due on this node, and begins those that order.ts and queue.ts let through. */

import { assert } from '../errors.js';
import { typeOf } from '../names.js';
import { type Effect, notice, type Operation } from '../protocol/effects.js';
import { isShutDown } from '../state/cluster-shutdown.js';
import {
  type ClusterState,
  isCalledBack,
  isToBeKilled,
  mayRestartForMaintenance,
  type ServiceRecord,
} from '../state/cluster-state.js';
import { levelsBelow } from '../state/dependencies.js';
import type { Interruption } from './crashes.js';
import type { LocalResource } from './local-resource.js';
import { hasFailedToStop, isSettled, simplyRuns } from './local-resource.js';
import {
  isDueToResume,
  isHere,
  isIncoming,
  isMine,
  type Lrm,
  monitorGapMs,
  noteChange,
  observe,
  operationOf,
  type Permission,
  wake,
} from './lrm.js';
import { causeOf, failedRequirement, isBlocked, noteReadiness } from './order.js';
import { admit, type DueOperation } from './queue.js';
import { backOffAt, finish, giveUp, hasGivenUpStopping } from './request.js';
import { rightsOf, type Standing } from './standing.js';
import { conditionOf, hasVanished, isActive, isRunning, isStopped, isWarmingUp } from './states.js';

/**
 * A stopped resource is probed this often, or less often if there are many: one probe at a time costs next to nothing.
 */
const offIntervalMs = 60_000;
const offGapMs = 1_000;

/** How often a waiting operation checks whether it may begin, and a migration whether it has to be cancelled. */
const blockedGapMs = 250;

/** The target of a move has this long to arm its watchdog and report that it is ready. */
const awaitMs = 30_000;

/** Begins the operations that are due. Must be called after every event, and as time passes. */
export function reconcile(lrm: Lrm, permission: Permission, nowMs: number, effects: Effect[]): void {
  const { state, idle } = lrm;
  const { standing } = permission;
  if (state === null || (idle?.standing === standing && nowMs < idle.untilMs)) return;
  const isIsolated = standing === 'isolated';
  const isHurried = isIsolated || isShutDown(state);
  let untilMs = Number.POSITIVE_INFINITY;
  let routineMs = wakeDue(lrm, standing, nowMs);
  const due: DueOperation[] = [];
  let isAnyBlocked = false;
  let isAnySkipped = false;
  const visit = (sid: string): void => {
    const local = lrm.resources.get(sid);
    const resource = state.services[sid];
    if (local === undefined || resource === undefined) return;
    if (local.operationId !== null) {
      // Its requirement may have failed, and a routine result of its own monitor would not lead back here.
      isAnySkipped ||= resource.requires.length > 0;
      // Only a migration is cancelled, never the stop that follows it.
      if (operationOf(lrm, local) !== 'migrate') return;
      const isCancelled = isHurried || mustCancel(lrm, local, resource, permission);
      if (isCancelled) effects.push({ type: 'cancel', operationId: local.operationId });
      untilMs = isCancelled ? nowMs : Math.min(untilMs, nowMs + blockedGapMs);
      return;
    }
    const operation = nextOperation(lrm, local, resource, permission, nowMs);
    if (isBlocked(lrm, local, resource, operation, permission, nowMs)) isAnyBlocked = true;
    else if (operation === null) {
      const atMs = nextCheckMs(local, resource, isIsolated, nowMs);
      if (simplyRuns(local, resource) && lrm.awake.delete(sid)) routineMs = Math.min(routineMs, atMs);
      else untilMs = Math.min(untilMs, atMs);
    } else {
      due.push({ local, resource, operation });
      return;
    }
    local.queuedSinceMs = null;
  };
  for (const sid of lrm.timed) untilMs = Math.min(untilMs, followClocks(lrm, sid, permission, nowMs));
  if (isIsolated) for (const sid of lrm.resources.keys()) visit(sid);
  else {
    for (const sid of lrm.awake) visit(sid);
    for (const { sid } of lrm.incoming) visit(sid);
    for (const sid of lrm.unknown) if (isForeign(lrm, state.services[sid])) visit(sid);
    for (const sid of lrm.unconfirmed.keys()) visit(sid);
  }
  const { admitted, overdue, nextMs } = admit(lrm, due, state.options.maxWorkers, isHurried, nowMs);
  for (const { local, resource, operation } of admitted) {
    if (operation === 'migrate') {
      local.moveDeadline ??= nowMs + resource.timeoutMigrateS * 1_000;
      lrm.timed.add(local.sid);
      untilMs = Math.min(untilMs, local.moveDeadline === 'passed' ? nowMs : local.moveDeadline, nowMs + blockedGapMs);
    }
    const isRepeated = operation === 'start' && local.request.storageWait !== null;
    if (operation !== 'monitor' && !isRepeated) announce(lrm, local, resource, operation, permission, effects);
    const limitMs = operation === 'stop' ? stopLimitMs(permission, state, resource, nowMs) : null;
    const sparesJob = operation === 'stop' && limitMs === null && isOnlyMoved(lrm, local, resource, permission);
    begin(lrm, local, resource, operation, effects, limitMs, sparesJob);
  }
  lrm.overdue = overdue;
  lrm.nextRoutine = { standing, atMs: routineMs };
  untilMs = Math.min(untilMs, routineMs, nextMs, probeStopped(lrm, state, nowMs, effects));
  // The wait for another node also ends when that node leaves the view, or takes too long.
  if (isAnyBlocked) untilMs = Math.min(untilMs, nowMs + blockedGapMs);
  lrm.idle = { standing, untilMs, isHeldBack: isAnyBlocked || isAnySkipped || admitted.length < due.length };
}

/** Wakes the resources whose monitor is due, or all if the standing is new. Returns when the first of the others is due. */
function wakeDue({ mine, awake, resources, nextRoutine }: Lrm, standing: Standing, nowMs: number): number {
  const areAllDue = nextRoutine?.standing !== standing || standing === 'isolated';
  if (!areAllDue && nowMs < nextRoutine.atMs) return nextRoutine.atMs;
  let nextMs = Number.POSITIVE_INFINITY;
  for (const sid of mine.keys()) {
    const local = resources.get(sid);
    if (local === undefined || awake.has(sid)) continue;
    // A back-off may end before the next monitor is due.
    if (areAllDue || nowMs >= local.nextMonitorMs || local.request.backOff !== null) awake.add(sid);
    else nextMs = Math.min(nextMs, local.nextMonitorMs);
  }
  return Math.max(nextMs, nowMs + monitorGapMs);
}

function mustCancel(lrm: Lrm, local: LocalResource, resource: ServiceRecord, permission: Permission): boolean {
  if (isCalledBack(resource) || local.moveDeadline === 'passed') return true;
  // A job may take hours, and a stop must not wait for it.
  if (local.awaitsJob && (resource.requested !== 'started' || resource.removing)) return true;
  // It has not connected yet, so it would not notice a reboot, and would arrive on a node whose watchdog is not armed.
  if (local.awaitsJob && permission.isTargetLost?.(resource)) return true;
  return failedRequirement(lrm, resource) !== null || permission.isHandingOver(resource.targetId);
}

/** True if only a move asks for the stop, so that the resource may keep running here. */
function isOnlyMoved(lrm: Lrm, local: LocalResource, resource: ServiceRecord, permission: Permission): boolean {
  const isWanted = resource.requested === 'started' && !resource.removing;
  const isNodeStaying = !permission.isLeaving && lrm.state !== null && !isShutDown(lrm.state);
  return isWanted && isNodeStaying && causeOf(lrm, local, resource, permission) === 'move';
}

function isForeign(lrm: Lrm, resource: ServiceRecord | undefined): boolean {
  return resource !== undefined && !isMine(lrm, resource) && !isIncoming(lrm, resource);
}

/** Tracks the start delay and the migration timeout of a resource, and returns when the next of them ends. */
function followClocks(lrm: Lrm, sid: string, permission: Permission, nowMs: number): number {
  const [local, resource] = [lrm.resources.get(sid), lrm.state?.services[sid]];
  if (local === undefined || resource === undefined || !isMine(lrm, resource)) {
    lrm.timed.delete(sid);
    return Number.POSITIVE_INFINITY;
  }
  const readyMs = noteReadiness(lrm, local, resource, nowMs);
  const before = local.moveDeadline;
  if (before === null && !isWarmingUp(local)) lrm.timed.delete(sid);
  if (before === null) return readyMs;
  // Otherwise each attempt has the whole timeout.
  const mayRestart = lrm.state !== null && mayRestartForMaintenance(lrm.state, resource);
  const isOneDeadline = mayRestart ? permission.isDraining : permission.isLeaving;
  if (!isOneDeadline && operationOf(lrm, local) !== 'migrate') local.moveDeadline = null;
  // Waiting for a job is no failed attempt. A node that is about to go down cannot wait for ever.
  else if (local.awaitsJob && !permission.isLeaving && before !== 'passed')
    local.moveDeadline = nowMs + resource.timeoutMigrateS * 1_000;
  else if (before !== 'passed' && nowMs >= before) local.moveDeadline = 'passed';
  if ((before === 'passed') !== (local.moveDeadline === 'passed')) {
    wake(lrm, sid);
    noteChange(lrm);
  }
  return typeof local.moveDeadline === 'number' ? Math.min(readyMs, local.moveDeadline) : readyMs;
}

/**
 * Returns how long a stop may take before it is forced; null for the usual timeout. A resource agent cannot be forced:
 * it would be killed, leaving the resource's condition unknown.
 */
function stopLimitMs(
  permission: Permission,
  state: ClusterState,
  resource: ServiceRecord,
  nowMs: number,
): number | null {
  const { forcedStopMs, shutdownDeadlineMs = null } = permission;
  if (typeOf(resource.sid) === 'ocf') return null;
  const limitsMs = forcedStopMs === null ? [] : [forcedStopMs - nowMs];
  // A web server that hangs must leave its database the time to stop cleanly.
  if (shutdownDeadlineMs !== null) {
    const shares = 1 + (levelsBelow(state, [resource]).get(resource.sid) ?? 0);
    limitsMs.push(Math.floor((shutdownDeadlineMs - nowMs) / shares));
  }
  return limitsMs.length === 0 ? null : Math.max(0, Math.min(...limitsMs));
}

/** Begins a probe of the stopped resource that is due for one, and returns when the next one is due. */
function probeStopped(lrm: Lrm, { services }: ClusterState, nowMs: number, effects: Effect[]): number {
  const [sid] = lrm.off;
  const local = sid === undefined ? undefined : lrm.resources.get(sid);
  const resource = sid === undefined ? undefined : services[sid];
  if (sid === undefined || local === undefined || resource === undefined) return Number.POSITIVE_INFINITY;
  const dueMs = Math.max(lrm.probedStoppedMs + offGapMs, local.checkedMs + offIntervalMs);
  if (nowMs < dueMs) return dueMs;
  lrm.probedStoppedMs = nowMs;
  // It goes to the end of the queue.
  lrm.off.delete(sid);
  lrm.off.add(sid);
  if (local.operationId === null && isStopped(local)) begin(lrm, local, resource, 'monitor', effects);
  return nowMs + offGapMs;
}

/** Returns when to revisit a resource for which nothing is due now, if nothing changes until then. */
function nextCheckMs(local: LocalResource, resource: ServiceRecord, isIsolated: boolean, nowMs: number): number {
  const backOff = backOffAt(local.request, nowMs);
  if (backOff !== null) return backOff.untilMs;
  if (isIsolated) return Math.max(local.nextMonitorMs, nowMs + monitorGapMs);
  // The target of a move reports in its heartbeats when it is ready.
  if (resource.state === 'migrate') return nowMs;
  const isMonitored = resource.state === 'started' ? isRunning(local) || hasVanished(local) : hasFailedToStop(resource);
  return isMonitored ? Math.max(local.nextMonitorMs, nowMs + monitorGapMs) : Number.POSITIVE_INFINITY;
}

function nextOperation(
  lrm: Lrm,
  local: LocalResource,
  resource: ServiceRecord,
  permission: Permission,
  nowMs: number,
): Operation | null {
  const { stopsAll, isCurrent } = rightsOf[permission.standing];
  const { request } = local;
  const condition = conditionOf(local);
  const isOwn = isMine(lrm, resource);
  // The back-off before its next start must not delay operations that wait for its stop.
  if (local.state === 'failed' && (stopsAll || (isCurrent && isOwn && failedRequirement(lrm, resource) !== null)))
    return 'stop';
  // It may have been started manually meanwhile.
  if (backOffAt(request, nowMs) !== null)
    return local.freshness === 'changed' && condition === 'stopped' ? 'monitor' : null;
  // Monitoring changes nothing, so it needs no permission.
  if (condition === 'unknown' || lrm.unconfirmed.has(local.sid)) return 'monitor';
  const stop = hasGivenUpStopping(request) ? null : 'stop';
  // Nothing may run here from now on, whoever started it. So this node also keeps probing.
  if (permission.standing === 'isolated') return isActive(local) ? stop : monitorIfDue(local, nowMs);
  if (!isOwn) return null;
  if (stopsAll) return isActive(local) || isAskedToStop(local, resource) ? stop : null;
  if (!isCurrent && !(resource.state === 'started' && mayStart(permission, local))) return null;
  switch (resource.state) {
    case 'request_stop':
    case 'relocate':
      return isAskedToStop(local, resource) ? 'stop' : null;
    case 'migrate':
      if (condition === 'broken') return stop;
      return condition === 'running' && request.phase === 'pending'
        ? nextOfMove(lrm, local, resource, permission, nowMs)
        : null;
    case 'fence':
      // This node returned before it was fenced. The manager waits for it to report whether the resource is running
      // here.
      return condition === 'broken' ? stop : null;
    case 'started':
      return keepStarted(lrm, local, resource, permission, nowMs);
    case 'error':
      return hasFailedToStop(resource) ? monitorIfDue(local, nowMs) : null;
    default:
      return null;
  }
}

function monitorIfDue({ nextMonitorMs }: LocalResource, nowMs: number): Operation | null {
  return nowMs >= nextMonitorMs ? 'monitor' : null;
}

function mayStart({ standing }: Permission, { runningSinceMs }: LocalResource): boolean {
  const { starts } = rightsOf[standing];
  return starts === 'all' || (starts === 'seen-running' && runningSinceMs > 0);
}

/**
 * True if the manager waits for a stop. It is carried out even if the resource is not running, since its result is the
 * proof.
 */
function isAskedToStop({ request }: LocalResource, { state }: ServiceRecord): boolean {
  return request.phase === 'pending' && (state === 'request_stop' || state === 'relocate');
}

/**
 * Begins the move when the target is ready. Only this node knows whether the move has begun, so only it can abandon it.
 */
function nextOfMove(
  lrm: Lrm,
  local: LocalResource,
  resource: ServiceRecord,
  permission: Permission,
  nowMs: number,
): Operation | null {
  const failed = failedRequirement(lrm, resource);
  if (failed !== null) local.detail = `it requires ${failed}, which has failed`;
  else if (lrm.state !== null && isShutDown(lrm.state)) local.detail = 'the cluster is shutting down';
  else if (!isCalledBack(resource)) {
    if (permission.isAwaited(resource)) return 'migrate';
    local.request.giveUpMs ??= nowMs + awaitMs;
    if (permission.isInView(resource.targetId) && nowMs < local.request.giveUpMs) return null;
    local.detail = 'the target was not ready in time';
  }
  finish(local.request);
  noteChange(lrm);
  return null;
}

function keepStarted(
  lrm: Lrm,
  local: LocalResource,
  resource: ServiceRecord,
  permission: Permission,
  nowMs: number,
): Operation | null {
  const isDeprived = isRunning(local) && local.request.failure === null && failedRequirement(lrm, resource) !== null;
  if (isDeprived) return 'stop';
  if (isRunning(local) || hasVanished(local)) return monitorIfDue(local, nowMs);
  if (local.request.failure !== null) return null;
  if (conditionOf(local) === 'broken') return 'stop';
  const hasRival = [...lrm.duplicates.rivals.values()].some(({ sid }) => sid === local.sid);
  if (!hasRival && !permission.peerReports().some(({ strays }) => strays.includes(local.sid))) {
    const isUseless = lrm.state !== null && isShutDown(lrm.state);
    return mayStart(permission, local) && !isUseless ? 'start' : null;
  }
  // A start would create a second copy. After this failure, the manager assigns the resource to the node that runs it.
  giveUp(local.request, 'start-failed', 'it was not started, because it is already running on another node');
  noteChange(lrm);
  return null;
}

/** @param limitMs a stop is forced after this time; null for the usual timeout */
export function begin(
  lrm: Lrm,
  local: LocalResource,
  resource: ServiceRecord,
  operation: Operation,
  effects: Effect[],
  limitMs: number | null = null,
  sparesJob = false,
): void {
  assert(
    operation === 'monitor' || operation === 'stop' || isMine(lrm, resource),
    `${operation} of ${resource.sid}, which is not assigned to this node`,
  );
  const operationId = lrm.nextOperationId++;
  local.operationId = operationId;
  local.freshness = 'current';
  local.request.dueSinceMs = null;
  local.queuedSinceMs = null;
  if (operation !== 'monitor') observe(lrm, local, 'operated');
  if (operation === 'start') local.request.attempts++;
  wake(lrm, local.sid);
  lrm.operations.set(operationId, { sid: local.sid, operation });
  noteChange(lrm, isHere(lrm, local) && !isSettled(local, resource));
  const ownMs = timeoutOf(resource, operation);
  const timeoutMs = operation === 'stop' && limitMs !== null ? Math.min(ownMs ?? limitMs, limitMs) : ownMs;
  const targetId = operation === 'migrate' ? resource.targetId : null;
  const isToResume = local.arrivesPaused || isDueToResume(lrm, resource);
  const details = { timeoutMs, targetId, isToResume, ...(sparesJob && { sparesJob }) };
  effects.push({ type: 'operate', operationId, operation, service: resource, ...details });
}

/** Null: the driver's default. A migration is cancelled by `reconcile` instead. */
function timeoutOf(resource: ServiceRecord, operation: Operation): number | null {
  // A guest on hung storage cannot shut down.
  if (operation === 'stop' && isToBeKilled(resource)) return 0;
  if (operation === 'stop' && resource.stopTimeoutS !== null) return resource.stopTimeoutS * 1_000;
  const { timeoutStartS: start, timeoutStopS: stop, timeoutMonitorS: monitor } = resource;
  return { start, stop, monitor, migrate: 0 }[operation] * 1_000 || null;
}

const announcements = { start: 'starting', stop: 'stopping', migrate: 'moving' } as const;

function announce(
  lrm: Lrm,
  local: LocalResource,
  resource: ServiceRecord,
  operation: Exclude<Operation, 'monitor'>,
  { standing }: Permission,
  effects: Effect[],
): void {
  const { sid } = local;
  const { attempts } = local.request;
  const attempt = operation === 'start' && attempts > 0 ? ` (attempt ${attempts + 1})` : '';
  const isRequested = operation !== 'stop' || resource.state === 'request_stop' || resource.state === 'relocate';
  const reasonToStopAll = standing === 'leaving' ? 'this node is shutting down' : 'this node is isolated';
  const failed = failedRequirement(lrm, resource);
  const reasonToRestart = failed === null ? 'it is not in a clean state' : `it requires ${failed}, which has failed`;
  const ownReason = rightsOf[standing].stopsAll ? reasonToStopAll : reasonToRestart;
  const reason = isRequested ? resource.reason : ownReason;
  // The reason in the log is that of the first start. Why it has stopped since was logged then.
  const text = operation === 'start' && resource.running ? ` again${attempt}` : `${attempt}: ${reason}`;
  const interruption: Interruption = 'requirement-failed';
  const isInterrupted = !isRequested && ownReason === reasonToRestart && failed !== null && isRunning(local);
  const detail = { sid, operation, ...(isInterrupted && { interruption, cause: reason }) };
  notice(effects, 'service', 'info', `${announcements[operation]} ${sid}${text}`, detail);
}
