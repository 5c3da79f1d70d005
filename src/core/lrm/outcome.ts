/**
 * Handles the results of operations, and decides what this node tries next.
 *
 * When a start fails, this node stops whatever is left of the resource and retries after a delay, as often as
 * `maxRestart` allows. Then it reports the failure to the manager, which tries another node (`afterFailedStart` in
 * manager/services/failures.ts).
 */

import { type Effect, notice, type Operation } from '../protocol/effects.js';
import { isCalledBack, isToBeKilled, type ServiceRecord } from '../state/cluster-state.js';
import { monitorIntervalOf } from '../state/settings.js';
import { afterDuplicateStop, afterProbe, answerRivals } from './duplicates.js';
import type { OperationOutcome, Outcome } from './evidence.js';
import {
  hasFailedToStop,
  isFoundEnded,
  isHere,
  isIncoming,
  isInDoubt,
  isMine,
  isSettled,
  type LocalService,
  type Lrm,
  mayBeHere,
  noteChange,
  noteCondition,
  noteRoutine,
  pollAgain,
} from './lrm.js';

export type { OperationOutcome, Outcome };

/** Delay before the second start attempt. It doubles with each further attempt. */
const retryMs = 1_000;
const longestRetryMs = 60_000;
/** Delay before restarting a resource that has crashed for the second time. It doubles each time. */
const restartPauseMs = 5_000;
const longestRestartPauseMs = 300_000;
/** A resource that has run for this long counts as healthy again. */
const stableMs = 600_000;
/** Delay after an operation that could not begin, or could not determine whether a resource is running here. */
const heldUpRetryMs = 5_000;
/**
 * A request from the manager fails if for this long no operation could begin, or the resource's condition could not be
 * determined. Most shortages of memory, file descriptors or workers end much sooner.
 */
const patienceMs = 120_000;
/** Delay before the second probe of a resource that has vanished. */
const vanishedMs = 2_000;
/** The shortest time between two monitors of a resource that keeps changing. */
const changeGapMs = 1_000;
/** In characters. The detail goes into heartbeats and, as a reason, into the log. Both have limits of their own. */
const detailLimit = 1_024;

export function onOutcome(lrm: Lrm, reported: OperationOutcome, nowMs: number, effects: Effect[]): void {
  const running = lrm.operations.get(reported.operationId);
  const local = running && lrm.services.get(running.sid);
  if (running === undefined || local === undefined) return;
  const outcome = { ...interpreted(local, running.operation, reported), detail: reported.detail.slice(0, detailLimit) };
  const wasHere = isHere(lrm, local);
  lrm.operations.delete(outcome.operationId);
  local.operationId = null;
  local.progress = null;
  const isNewDetail = local.detail !== outcome.detail;
  local.detail = outcome.detail;
  const service = lrm.state?.services[local.sid];
  local.nextMonitorMs =
    nowMs + (local.isChanged ? changeGapMs : monitorIntervalOf(service ?? {}, outcome.monitorIntervalMs));
  local.checkedMs = nowMs;
  local.isChanged = false;
  lrm.timed.add(local.sid);
  const wasAwaitingProbe = local.awaitsProbe;
  if (outcome.outcome === 'running') local.awaitsProbe = outcome.awaitsProbe === true;
  const wasSettled = service !== undefined && isSettled(local, service);
  const since = local.service;
  const wasHeldUp = local.heldUpSinceMs !== null;
  const probedUid = lrm.duplicates.operations.get(outcome.operationId);
  lrm.duplicates.operations.delete(outcome.operationId);
  const hadVanished = local.hasVanished;
  const hasVanished = outcome.outcome === 'stopped' && outcome.hasVanished === true;
  if (outcome.outcome !== 'unclear' && outcome.outcome !== 'unable') {
    local.hasVanished = hasVanished && service !== undefined && isMine(lrm, service);
  }
  if (running.operation === 'monitor') {
    local.isSeenStopped = outcome.outcome === 'stopped';
    answerRivals(lrm, local, outcome, nowMs, effects);
  }
  const wasWaiting = local.storageWait !== null;
  local.storageWait = null;
  const isRecheck =
    running.operation === 'monitor' && service !== undefined && isMine(lrm, service) && hasFailedToStop(service);
  if (isRecheck) noteRecheck(local, service, outcome, nowMs);
  else if (outcome.outcome === 'running' || (running.operation === 'stop' && outcome.outcome === 'stopped'))
    local.endedUid = null;
  if (probedUid !== undefined) {
    if (running.operation === 'stop') afterDuplicateStop(lrm, local, outcome, nowMs, effects);
    else afterProbe(lrm, local, probedUid, outcome, nowMs, effects);
  } else if (local.hasVanished && service?.state === 'started' && hasVanished) {
    afterVanishing(local, hadVanished, nowMs, effects);
  } else if (
    isRecheck &&
    local.condition === 'broken' &&
    outcome.outcome !== 'killed' &&
    !isFoundEnded(local, service)
  ) {
    // It still has to be stopped, however healthy it looks.
  } else if (running.operation === 'start' && outcome.outcome === 'unclear' && outcome.waitMs !== undefined) {
    awaitStorage(local, service, nowMs + outcome.waitMs, wasWaiting, effects);
  } else if (saysNothing(lrm, local, running.operation, outcome)) {
    holdUp(lrm, local, outcome.isBug ? undefined : service, running.operation, nowMs, isNewDetail, effects);
  } else {
    local.heldUpSinceMs = null;
    local.isUnanswered = false;
    if (outcome.outcome === 'killed') awaitLastWrites(local, outcome.waitMs, nowMs, effects);
    else if (running.operation === 'monitor') afterMonitor(lrm, local, service, outcome, nowMs, effects);
    else if (running.operation === 'start') afterStart(local, service, outcome, nowMs, effects);
    else if (running.operation === 'stop') afterStop(local, service, outcome, nowMs, effects);
    else afterMigrate(local, service, outcome, nowMs, effects);
  }
  if (local.condition !== 'unknown') local.lastKnown = local.condition;
  if (local.pollAgain) {
    local.condition = 'unknown';
    // It may have arrived or been started since the operation began.
    if (local.lastKnown === 'stopped') local.lastKnown = null;
  }
  local.pollAgain = false;
  noteCondition(lrm, local);
  // The resource changed during the operation. This makes `follow` adopt the change.
  if (service === undefined || service !== since) lrm.index = -1;
  const isRoutine = running.operation === 'monitor' && wasSettled && isSettled(local, service);
  const isAsBefore = !wasHeldUp && !wasWaiting && !hadVanished && wasAwaitingProbe === local.awaitsProbe;
  if (isRoutine && isAsBefore && !isInDoubt(local)) noteRoutine(lrm, local);
  else noteChange(lrm, wasHere || isHere(lrm, local));
}

/** Records what a monitor has found after a failed stop. The reset of this node waits for that. */
function noteRecheck(
  local: LocalService,
  { uid }: ServiceRecord,
  { outcome, isBug }: OperationOutcome,
  nowMs: number,
): void {
  // What was killed counts as stopped after a delay, without a reset.
  local.recheckedMs = outcome === 'killed' || isBug ? null : nowMs;
  if (outcome === 'stopped') local.endedUid ??= uid;
  else if (outcome === 'running' || outcome === 'failed') local.endedUid = null;
}

/** The driver has reported a change. The resource is monitored at once, but at most once a second. */
export function onChanged(lrm: Lrm, sid: string, nowMs: number): void {
  const local = lrm.services.get(sid);
  if (local === undefined) return;
  if (isIncoming(lrm, local.service)) {
    // It may have arrived, and its old node may not know where it went.
    pollAgain(lrm, local);
    local.retryMs = 0;
    noteChange(lrm);
    return;
  }
  lrm.duplicates.changed.add(sid);
  local.isChanged = local.operationId !== null;
  local.isToBeProbed = local.condition === 'stopped' && nowMs < local.retryMs;
  local.nextMonitorMs = Math.min(local.nextMonitorMs, Math.max(nowMs, local.checkedMs + changeGapMs));
  noteChange(lrm, false);
}

export function onProgress(lrm: Lrm, operationId: number, detail: string): void {
  const running = lrm.operations.get(operationId);
  const local = running && lrm.services.get(running.sid);
  if (local === undefined) return;
  local.progress = detail.slice(0, detailLimit);
  noteChange(lrm);
}

/**
 * A stop that this node is unable to carry out has nothing to do if the resource was seen stopped, and no start has
 * begun since. Otherwise a resource with missing storage would appear unstoppable, and its node would be reset.
 */
function interpreted({ condition }: LocalService, operation: Operation, reported: OperationOutcome): OperationOutcome {
  const isIdle = operation === 'stop' && reported.outcome === 'unable' && condition === 'stopped';
  return isIdle ? { ...reported, outcome: 'stopped' } : reported;
}

/**
 * True if the result proves nothing, so that all earlier knowledge still holds.
 *
 * If this node lacks the prerequisites to probe the resource, the log is the evidence: it names every node on which
 * Holdfast has left the resource. Without this, one node without a resource agent would block the resource on all
 * others.
 */
function saysNothing(lrm: Lrm, local: LocalService, operation: Operation, { outcome }: Outcome): boolean {
  // A move that could not begin has failed: the manager may choose another node.
  if (outcome === 'unclear') return operation !== 'migrate';
  if (outcome !== 'unable' || operation === 'start' || operation === 'migrate') return false;
  const isFirstProbe = operation === 'monitor' && local.condition === 'unknown';
  return (
    !isFirstProbe || local.lastKnown === 'running' || local.lastKnown === 'broken' || mayBeHere(lrm, local.service)
  );
}

/** Nothing changes, and the operation is retried. The manager's request for `service` fails if that takes too long. */
function holdUp(
  lrm: Lrm,
  local: LocalService,
  service: ServiceRecord | undefined,
  operation: Operation,
  nowMs: number,
  isNewDetail: boolean,
  effects: Effect[],
): void {
  local.nextMonitorMs = nowMs + heldUpRetryMs;
  if (operation !== 'monitor' || local.condition === 'unknown') local.retryMs = nowMs + heldUpRetryMs;
  if (operation === 'start') local.attempts--;
  local.heldUpSinceMs ??= nowMs;
  local.isUnanswered = nowMs - local.heldUpSinceMs >= patienceMs;
  // A running resource keeps running, whether it can be monitored or not.
  const isRequest = service !== undefined && service.uid === local.uid && isMine(lrm, service);
  const isAwaited = isRequest && !(service.state === 'started' && service.running);
  if (local.isUnanswered && isAwaited) local.failure ??= `${operation} could not begin: ${local.detail}`;
  // The condition is briefly unclear in every migration.
  if (!isNewDetail || isIncoming(lrm, local.service)) return;
  const { sid, detail } = local;
  const text =
    operation === 'monitor'
      ? `cannot determine whether ${sid} is running here (${detail}): leaving it alone until that is known`
      : `the ${operation} of ${sid} could not begin (${detail}): retrying`;
  notice(effects, 'service', 'warn', text, { sid });
}

/**
 * This is reported to the manager only after a second probe. By then a node to which the resource was migrated has
 * reported it, so it can be adopted there without passing through `stopped`, which would stop its dependants.
 */
function afterVanishing(local: LocalService, isRepeated: boolean, nowMs: number, effects: Effect[]): void {
  local.heldUpSinceMs = null;
  local.isUnanswered = false;
  local.nextMonitorMs = nowMs + (isRepeated ? heldUpRetryMs : vanishedMs);
  if (isRepeated) {
    local.condition = 'stopped';
    return;
  }
  local.condition = 'unknown';
  local.retryMs = nowMs + vanishedMs;
  const text = `${local.sid} has vanished from this node (${local.detail}), and will not be started until the other nodes have probed it`;
  notice(effects, 'service', 'warn', text, { sid: local.sid });
}

/** The start has not begun, and does not count as an attempt. */
function awaitStorage(
  local: LocalService,
  service: ServiceRecord | undefined,
  retryAtMs: number,
  wasWaiting: boolean,
  effects: Effect[],
): void {
  local.attempts = Math.max(0, local.attempts - 1);
  local.heldUpSinceMs = null;
  local.isUnanswered = false;
  if (service?.state !== 'started') return;
  local.retryMs = retryAtMs;
  local.storageWait = local.detail;
  if (!wasWaiting)
    notice(effects, 'service', 'info', `${local.sid} is waiting for its storage (${local.detail})`, { sid: local.sid });
}

/**
 * The resource was killed, and may still have writes in flight. It counts as stopped only after another monitor or
 * stop.
 */
function awaitLastWrites(local: LocalService, waitMs: number, nowMs: number, effects: Effect[]): void {
  local.wasForced = true;
  if (local.condition !== 'unknown') local.condition = 'broken';
  local.retryMs = nowMs + waitMs;
  local.storageWait = `it may have writes in flight (${local.detail})`;
  const text = `${local.sid} was killed while its storage was hung, and may have writes in flight, so it counts as stopped only in ${Math.ceil(waitMs / 1_000)} s`;
  notice(effects, 'service', 'warn', text, { sid: local.sid });
}

function afterMonitor(
  lrm: Lrm,
  local: LocalService,
  service: ServiceRecord | undefined,
  outcome: OperationOutcome,
  nowMs: number,
  effects: Effect[],
): void {
  const before = local.condition;
  const ours = service !== undefined && isMine(lrm, service);
  const moving = service !== undefined && (service.state === 'migrate' || isIncoming(lrm, service));
  if (before === 'unknown' && (!ours || moving) && outcome.outcome === 'error') {
    // It may be running here, so no node may start it yet. If it were assigned to this node, a stop would settle the
    // question.
    local.retryMs = nowMs + heldUpRetryMs;
    const text = `cannot determine whether ${local.sid} is running here (${outcome.detail}): checking again in ${heldUpRetryMs / 1_000} s`;
    notice(effects, 'service', 'warn', text, { sid: local.sid });
    return;
  }
  local.condition = conditionAfterMonitor(local, outcome);
  if (local.condition === 'running' && before !== 'running') local.runningSinceMs = nowMs;
  if (local.condition === 'running' && before === 'stopped') local.retryMs = 0;
  const hasArrived = local.condition === 'running' && isIncoming(lrm, local.service);
  if (!hasArrived && (before === 'unknown' || (before === 'stopped' && local.condition === 'running'))) {
    announceFound(local, ours, outcome, effects);
  }
  if (before !== 'running' || local.condition === 'running' || local.hasVanished) return;
  if (outcome.outcome === 'stopped' && outcome.isRebooting) {
    notice(effects, 'service', 'info', `${local.sid} has shut down for a reboot`, { sid: local.sid });
    return;
  }
  if (nowMs - local.runningSinceMs >= stableMs) local.restarts = 0;
  local.restarts++;
  local.crashedMs = nowMs;
  // It is restarted after these monitors, see order.ts.
  for (const sid of service?.requires ?? []) {
    const required = lrm.services.get(sid);
    if (required !== undefined) required.nextMonitorMs = nowMs;
  }
  local.hasFailedToRun = true;
  const pauseMs = restartPause(local.restarts);
  local.retryMs = nowMs + pauseMs;
  const when = pauseMs === 0 ? '' : ` in ${pauseMs / 1_000} s, since this has happened ${local.restarts} times`;
  const next = service?.state === 'started' ? `: restarting it${when}` : '';
  const text = `${local.sid} is no longer running properly (${outcome.detail})${next}`;
  notice(effects, 'service', 'warn', text, { sid: local.sid });
}

function announceFound(local: LocalService, ours: boolean, outcome: OperationOutcome, effects: Effect[]): void {
  if (local.condition === 'running') {
    const text = ours
      ? `${local.sid} is already running here`
      : `${local.sid} was found running here: the manager decides what comes next`;
    notice(effects, 'service', 'info', text, { sid: local.sid });
  }
  if (local.condition === 'broken') {
    const text = `cannot determine whether ${local.sid} is running here: ${outcome.detail}`;
    notice(effects, 'service', 'warn', text, { sid: local.sid });
  }
}

function restartPause(restarts: number): number {
  return restarts < 2 ? 0 : Math.min(longestRestartPauseMs, restartPauseMs * 2 ** (restarts - 2));
}

function conditionAfterMonitor(
  { condition, lastKnown }: LocalService,
  { outcome }: Outcome,
): LocalService['condition'] {
  // With `unable`, the probe cannot run here, so the replicated log is trusted instead. See `saysNothing`.
  if (outcome === 'running') return 'running';
  if (outcome === 'stopped' || outcome === 'unable') return 'stopped';
  // Some resource agents report a stopped resource as failed. A stop has succeeded here, and nothing has been started
  // since.
  return condition !== 'running' && lastKnown === 'stopped' ? 'stopped' : 'broken';
}

function afterStart(
  local: LocalService,
  service: ServiceRecord | undefined,
  outcome: OperationOutcome,
  nowMs: number,
  effects: Effect[],
): void {
  local.startFailure = outcome.outcome === 'running' ? null : outcome.detail;
  if (outcome.outcome === 'running') {
    local.condition = 'running';
    local.attempts = 0;
    local.wasForced = false;
    local.runningSinceMs = nowMs;
    local.startedMs = nowMs;
    notice(effects, 'service', 'info', `${local.sid} has started`, { sid: local.sid });
    return;
  }
  // Only a resource that is known to be stopped is started. If its start has not begun, it still is.
  local.condition = outcome.outcome === 'unable' ? 'stopped' : 'broken';
  local.hasFailedToRun = true;
  // The manager may have requested a stop meanwhile. It would mistake this for a failed stop, and have the node reset.
  const isAsked = service?.state === 'started';
  local.isUnable = isAsked && outcome.outcome === 'unable';
  local.retryMs = nowMs + Math.min(longestRetryMs, retryMs * 2 ** (local.attempts - 1));
  const tries = 1 + (service?.maxRestart ?? 0);
  if (local.isUnable || local.attempts >= tries) local.failure = `start failed: ${outcome.detail}`;
  const next = isAsked && local.failure === null ? 'retrying' : 'the manager decides what comes next';
  const text = `${local.sid} failed to start (${outcome.detail}): ${next}`;
  notice(effects, 'service', 'error', text, { sid: local.sid });
}

function afterStop(
  local: LocalService,
  service: ServiceRecord | undefined,
  outcome: OperationOutcome,
  nowMs: number,
  effects: Effect[],
): void {
  const asked = service !== undefined && service.uid === local.uid;
  if (outcome.outcome === 'stopped') {
    local.condition = 'stopped';
    local.retryMs = service?.state === 'started' ? Math.max(local.retryMs, nowMs) : 0;
    if (asked && (service.state === 'request_stop' || service.state === 'relocate')) local.done = true;
    if (outcome.wasForced) local.wasForced = true;
    const text = `${local.sid} ${local.wasForced ? 'did not stop in time, and was forced off' : 'has stopped'}`;
    notice(effects, 'service', local.wasForced ? 'warn' : 'info', text, { sid: local.sid });
    return;
  }
  if (asked && isToBeKilled(service) && outcome.outcome === 'running') {
    local.condition = 'running';
    local.isSpared = true;
    local.failure = outcome.detail;
    const text = `${local.sid} was not killed, because a last probe did not confirm its storage fault`;
    notice(effects, 'service', 'info', text, { sid: local.sid });
    return;
  }
  local.retryMs = nowMs + retryMs;
  // A resource that was only being moved may keep running here. A monitor finds out whether it still does.
  local.condition = asked && service.state === 'relocate' ? 'unknown' : 'broken';
  local.failure = `stop failed: ${outcome.detail}`;
  // The manager would otherwise request the next stop without a delay.
  local.moveDeadlineMs = null;
  local.isOutOfTime = false;
  const text = `${local.sid} failed to stop (${outcome.detail}), and may still be running here`;
  notice(effects, 'service', 'error', text, { sid: local.sid });
}

/** If the result does not show whether it has left or stayed, the next monitor finds out. */
function afterMigrate(
  local: LocalService,
  service: ServiceRecord | undefined,
  outcome: OperationOutcome,
  nowMs: number,
  effects: Effect[],
): void {
  if (service?.uid === local.uid) local.done = true;
  if (outcome.outcome === 'stopped') {
    local.condition = 'stopped';
    local.hasLeftPaused = outcome.isHalted === true;
    notice(effects, 'service', 'info', `${local.sid} has migrated to another node`, { sid: local.sid });
    return;
  }
  local.condition = outcome.outcome === 'running' ? 'running' : 'unknown';
  local.retryMs = outcome.outcome === 'running' ? 0 : nowMs + retryMs;
  if (local.condition === 'running' && service !== undefined && isCalledBack(service)) {
    notice(effects, 'service', 'info', `${local.sid} stays here, because its migration was cancelled`, {
      sid: local.sid,
    });
    return;
  }
  if (local.isOutOfTime) local.detail = `it was cancelled after the migrate timeout of ${service?.timeoutMigrateS} s`;
  notice(effects, 'service', 'error', `${local.sid} failed to migrate (${local.detail})`, { sid: local.sid });
}
