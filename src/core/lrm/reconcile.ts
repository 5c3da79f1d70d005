/** Works out which operations are due on this node, and begins those that order.ts and queue.ts let through. */

import { assert } from '../errors.js';
import { typeOf } from '../names.js';
import { type Effect, notice, type Operation } from '../protocol/effects.js';
import { isShutDown } from '../state/cluster-shutdown.js';
import { type ClusterState, isCalledBack, isToBeKilled, type ServiceRecord } from '../state/cluster-state.js';
import { levelsBelow } from '../state/dependencies.js';
import {
  hasFailedToStop,
  isDueToResume,
  isHere,
  isIncoming,
  isMine,
  isSettled,
  type LocalService,
  type Lrm,
  monitorGapMs,
  noteChange,
  type Permission,
} from './lrm.js';
import { failedRequirement, isHeld, noteReadiness } from './order.js';
import { admit, type DueOperation } from './queue.js';
import { rightsOf } from './standing.js';

/**
 * A stopped resource is probed this often, or less often if there are many: one probe at a time costs next to nothing.
 */
const offIntervalMs = 60_000;
const offGapMs = 1_000;

/** How often a waiting operation checks whether it may begin, and a migration whether it has to be cancelled. */
const heldGapMs = 250;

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
  const due: DueOperation[] = [];
  let isAnyHeld = false;
  const visit = (sid: string): void => {
    const local = lrm.services.get(sid);
    const service = state.services[sid];
    if (local === undefined || service === undefined) return;
    if (local.operationId !== null) {
      // Only a migration is cancelled, never the stop that follows it.
      if (lrm.operations.get(local.operationId)?.operation !== 'migrate') return;
      const isCancelled = isHurried || mustCancel(lrm, local, service, permission);
      if (isCancelled) effects.push({ type: 'cancel', operationId: local.operationId });
      untilMs = isCancelled ? nowMs : Math.min(untilMs, nowMs + heldGapMs);
      return;
    }
    const operation = nextOperation(lrm, local, service, permission, nowMs);
    if (isHeld(lrm, local, service, operation, permission, nowMs)) isAnyHeld = true;
    else if (operation === null) untilMs = Math.min(untilMs, nextCheckMs(local, service, isIsolated, nowMs));
    else {
      due.push({ local, service, operation });
      return;
    }
    local.queuedSinceMs = null;
  };
  for (const sid of lrm.timed) untilMs = Math.min(untilMs, followClocks(lrm, sid, permission, nowMs));
  if (isIsolated) for (const sid of lrm.services.keys()) visit(sid);
  else {
    for (const { sid } of lrm.mine) visit(sid);
    for (const { sid } of lrm.incoming) visit(sid);
    for (const sid of lrm.unknown) if (isForeign(lrm, state.services[sid])) visit(sid);
  }
  const { admitted, overdue, nextMs } = admit(lrm, due, state.options.maxWorkers, isHurried, nowMs);
  for (const { local, service, operation } of admitted) {
    if (operation === 'migrate') {
      local.moveDeadlineMs ??= nowMs + service.timeoutMigrateS * 1_000;
      lrm.timed.add(local.sid);
      untilMs = Math.min(untilMs, local.moveDeadlineMs, nowMs + heldGapMs);
    }
    const isRepeated = operation === 'start' && local.storageWait !== null;
    if (operation !== 'monitor' && !isRepeated) announce(lrm, local, service, operation, permission, effects);
    const limitMs = operation === 'stop' ? stopLimitMs(permission, state, service, nowMs) : null;
    begin(lrm, local, service, operation, effects, limitMs);
  }
  lrm.overdue = overdue;
  untilMs = Math.min(untilMs, nextMs, probeStopped(lrm, state, nowMs, effects));
  // The wait for another node also ends when that node leaves the view, or takes too long.
  if (isAnyHeld) untilMs = Math.min(untilMs, nowMs + heldGapMs);
  lrm.idle = { standing, untilMs, isHeldBack: isAnyHeld || admitted.length < due.length };
}

function mustCancel(lrm: Lrm, local: LocalService, service: ServiceRecord, { isHandingOver }: Permission): boolean {
  if (isCalledBack(service) || local.isOutOfTime) return true;
  return failedRequirement(lrm, service) !== null || isHandingOver(service.targetId);
}

function isForeign(lrm: Lrm, service: ServiceRecord | undefined): boolean {
  return service !== undefined && !isMine(lrm, service) && !isIncoming(lrm, service);
}

/** Tracks the start delay and the migration timeout of a resource, and returns when the next of them ends. */
function followClocks(lrm: Lrm, sid: string, { isDraining }: Permission, nowMs: number): number {
  const [local, service] = [lrm.services.get(sid), lrm.state?.services[sid]];
  if (local === undefined || service === undefined || !isMine(lrm, service)) {
    lrm.timed.delete(sid);
    return Number.POSITIVE_INFINITY;
  }
  const readyMs = noteReadiness(lrm, local, service, nowMs);
  if (local.moveDeadlineMs === null && !local.isWarmingUp) lrm.timed.delete(sid);
  if (local.moveDeadlineMs === null) return readyMs;
  if (!isDraining && lrm.operations.get(local.operationId ?? 0)?.operation !== 'migrate') local.moveDeadlineMs = null;
  const deadlineMs = local.moveDeadlineMs ?? Number.POSITIVE_INFINITY;
  if (local.isOutOfTime !== nowMs >= deadlineMs) {
    local.isOutOfTime = nowMs >= deadlineMs;
    noteChange(lrm);
  }
  return local.isOutOfTime ? readyMs : Math.min(readyMs, deadlineMs);
}

/**
 * Returns how long a stop may take before it is forced; null for the usual timeout. A resource agent cannot be forced:
 * it would be killed, leaving the resource's condition unknown.
 */
function stopLimitMs(
  permission: Permission,
  state: ClusterState,
  service: ServiceRecord,
  nowMs: number,
): number | null {
  const { forcedStopMs, shutdownDeadlineMs = null } = permission;
  if (typeOf(service.sid) === 'ocf') return null;
  const limitsMs = forcedStopMs === null ? [] : [forcedStopMs - nowMs];
  // A web server that hangs must leave its database the time to stop cleanly.
  if (shutdownDeadlineMs !== null) {
    const shares = 1 + (levelsBelow(state, [service]).get(service.sid) ?? 0);
    limitsMs.push(Math.floor((shutdownDeadlineMs - nowMs) / shares));
  }
  return limitsMs.length === 0 ? null : Math.max(0, Math.min(...limitsMs));
}

/** Begins a probe of the stopped resource that is due for one, and returns when the next one is due. */
function probeStopped(lrm: Lrm, { services }: ClusterState, nowMs: number, effects: Effect[]): number {
  const [sid] = lrm.off;
  const local = sid === undefined ? undefined : lrm.services.get(sid);
  const service = sid === undefined ? undefined : services[sid];
  if (sid === undefined || local === undefined || service === undefined) return Number.POSITIVE_INFINITY;
  const dueMs = Math.max(lrm.probedStoppedMs + offGapMs, local.checkedMs + offIntervalMs);
  if (nowMs < dueMs) return dueMs;
  lrm.probedStoppedMs = nowMs;
  // It goes to the end of the queue.
  lrm.off.delete(sid);
  lrm.off.add(sid);
  if (local.operationId === null && local.condition === 'stopped') begin(lrm, local, service, 'monitor', effects);
  return nowMs + offGapMs;
}

/** Returns when to revisit a resource for which nothing is due now, if nothing changes until then. */
function nextCheckMs(local: LocalService, service: ServiceRecord, isIsolated: boolean, nowMs: number): number {
  if (nowMs < local.retryMs) return local.retryMs;
  if (isIsolated) return Math.max(local.nextMonitorMs, nowMs + monitorGapMs);
  // The target of a move reports in its heartbeats when it is ready.
  if (service.state === 'migrate') return nowMs;
  const isMonitored =
    service.state === 'started' ? local.condition === 'running' || local.hasVanished : hasFailedToStop(service);
  return isMonitored ? Math.max(local.nextMonitorMs, nowMs + monitorGapMs) : Number.POSITIVE_INFINITY;
}

function nextOperation(
  lrm: Lrm,
  local: LocalService,
  service: ServiceRecord,
  permission: Permission,
  nowMs: number,
): Operation | null {
  const { stopsAll, isCurrent } = rightsOf[permission.standing];
  // The backoff before its next start must not delay operations that wait for its stop.
  const isLeftOver = local.hasFailedToRun && local.condition === 'broken';
  if (isLeftOver && (stopsAll || (isCurrent && isMine(lrm, service) && failedRequirement(lrm, service) !== null)))
    return 'stop';
  if (nowMs < local.retryMs) return local.isToBeProbed ? 'monitor' : null;
  // Monitoring changes nothing, so it needs no permission.
  if (local.condition === 'unknown') return 'monitor';
  const mayNeedStop = local.condition === 'running' || local.condition === 'broken';
  if (permission.standing === 'isolated') {
    // Nothing may run here from now on, whoever started it. So this node also keeps probing.
    if (mayNeedStop) return local.failure === null ? 'stop' : null;
    return nowMs >= local.nextMonitorMs ? 'monitor' : null;
  }
  if (!isMine(lrm, service)) return null;
  if (stopsAll) return (mayNeedStop || isAskedToStop(local, service)) && local.failure === null ? 'stop' : null;
  if (!isCurrent && !(service.state === 'started' && mayStart(permission, local))) return null;
  switch (service.state) {
    case 'request_stop':
    case 'relocate':
      return isAskedToStop(local, service) && local.failure === null ? 'stop' : null;
    case 'migrate':
      if (local.condition === 'broken') return local.failure === null ? 'stop' : null;
      return local.condition === 'running' && !local.done ? nextOfMove(lrm, local, service, permission, nowMs) : null;
    case 'fence':
      // This node returned before it was fenced. The manager waits for it to report whether the resource is running
      // here.
      return local.condition === 'broken' && local.failure === null ? 'stop' : null;
    case 'started':
      return keepStarted(lrm, local, service, permission, nowMs);
    case 'error':
      return hasFailedToStop(service) && nowMs >= local.nextMonitorMs ? 'monitor' : null;
    default:
      return null;
  }
}

function mayStart({ standing }: Permission, { runningSinceMs }: LocalService): boolean {
  const { starts } = rightsOf[standing];
  return starts === 'all' || (starts === 'seen-running' && runningSinceMs > 0);
}

/**
 * True if the manager waits for a stop. It is carried out even if the resource is not running, since its result is the
 * proof.
 */
function isAskedToStop({ done }: LocalService, { state }: ServiceRecord): boolean {
  return !done && (state === 'request_stop' || state === 'relocate');
}

/**
 * Begins the move when the target is ready. Only this node knows whether the move has begun, so only it can abandon it.
 */
function nextOfMove(
  lrm: Lrm,
  local: LocalService,
  service: ServiceRecord,
  permission: Permission,
  nowMs: number,
): Operation | null {
  const failed = failedRequirement(lrm, service);
  if (failed !== null) local.detail = `it requires ${failed}, which has failed`;
  else if (lrm.state !== null && isShutDown(lrm.state)) local.detail = 'the cluster is shutting down';
  else if (!isCalledBack(service)) {
    if (permission.isAwaited(service)) return 'migrate';
    if (local.giveUpMs === 0) local.giveUpMs = nowMs + awaitMs;
    if (permission.isInView(service.targetId) && nowMs < local.giveUpMs) return null;
    local.detail = 'the target was not ready in time';
  }
  local.done = true;
  noteChange(lrm);
  return null;
}

function keepStarted(
  lrm: Lrm,
  local: LocalService,
  service: ServiceRecord,
  permission: Permission,
  nowMs: number,
): Operation | null {
  const isDeprived =
    local.condition === 'running' && local.failure === null && failedRequirement(lrm, service) !== null;
  if (isDeprived) return 'stop';
  if (local.condition === 'running' || local.hasVanished) return nowMs >= local.nextMonitorMs ? 'monitor' : null;
  if (local.failure !== null) return null;
  if (local.condition === 'broken') return 'stop';
  if (![...lrm.duplicates.rivals.values()].some(({ sid }) => sid === local.sid)) {
    const isUseless = lrm.state !== null && isShutDown(lrm.state);
    return mayStart(permission, local) && !isUseless ? 'start' : null;
  }
  // A start would create a second copy. After this failure, the manager assigns the resource to the node that runs it.
  local.failure = 'it was not started, because it is already running on another node';
  noteChange(lrm);
  return null;
}

/** @param limitMs a stop is forced after this time; null for the usual timeout */
export function begin(
  lrm: Lrm,
  local: LocalService,
  service: ServiceRecord,
  operation: Operation,
  effects: Effect[],
  limitMs: number | null = null,
): void {
  assert(
    operation === 'monitor' || operation === 'stop' || isMine(lrm, service),
    `${operation} of ${service.sid}, which is not assigned to this node`,
  );
  const operationId = lrm.nextOperationId++;
  local.operationId = operationId;
  local.isToBeProbed = false;
  local.orderedSinceMs = null;
  local.queuedSinceMs = null;
  if (operation !== 'monitor') {
    local.hasFailedToRun = false;
    local.isSeenStopped = false;
  }
  if (operation === 'start') local.attempts++;
  lrm.operations.set(operationId, { sid: local.sid, operation });
  noteChange(lrm, isHere(lrm, local) && !isSettled(local, service));
  const ownMs = timeoutOf(service, operation);
  const timeoutMs = operation === 'stop' && limitMs !== null ? Math.min(ownMs ?? limitMs, limitMs) : ownMs;
  const targetId = operation === 'migrate' ? service.targetId : null;
  const isToResume = local.arrivesPaused || isDueToResume(lrm, service);
  effects.push({ type: 'operate', operationId, operation, service, timeoutMs, targetId, isToResume });
}

/** Null: the driver's default. A migration is cancelled by `reconcile` instead. */
function timeoutOf(service: ServiceRecord, operation: Operation): number | null {
  // A guest on hung storage cannot shut down.
  if (operation === 'stop' && isToBeKilled(service)) return 0;
  if (operation === 'stop' && service.stopTimeoutS !== null) return service.stopTimeoutS * 1_000;
  const { timeoutStartS: start, timeoutStopS: stop, timeoutMonitorS: monitor } = service;
  return { start, stop, monitor, migrate: 0 }[operation] * 1_000 || null;
}

const announcements = { start: 'starting', stop: 'stopping', migrate: 'moving' } as const;

function announce(
  lrm: Lrm,
  local: LocalService,
  service: ServiceRecord,
  operation: Exclude<Operation, 'monitor'>,
  { standing }: Permission,
  effects: Effect[],
): void {
  const { sid, attempts } = local;
  const attempt = operation === 'start' && attempts > 0 ? ` (attempt ${attempts + 1})` : '';
  const isRequested = operation !== 'stop' || service.state === 'request_stop' || service.state === 'relocate';
  const reasonToStopAll = standing === 'leaving' ? 'this node is shutting down' : 'this node is isolated';
  const failed = failedRequirement(lrm, service);
  const reasonToRestart = failed === null ? 'it is not in a clean state' : `it requires ${failed}, which has failed`;
  const ownReason = rightsOf[standing].stopsAll ? reasonToStopAll : reasonToRestart;
  const reason = isRequested ? service.reason : ownReason;
  notice(effects, 'service', 'info', `${announcements[operation]} ${sid}${attempt}: ${reason}`, { sid, operation });
}
