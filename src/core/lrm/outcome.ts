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
import { countCrashes, followSupervisor, type Interruption, restartPauseOf } from './crashes.js';
import { afterDuplicateStop, afterProbe, answerRivals } from './duplicates.js';
import type { OperationOutcome, Outcome } from './evidence.js';
import type { LocalResource } from './local-resource.js';
import { hasFailedToStop, isFoundEnded, isInDoubt, isSettled, isUnwell } from './local-resource.js';
import {
  hastenMonitor,
  isHere,
  isIncoming,
  isMine,
  type Lrm,
  mayBeHere,
  noteChange,
  noteRoutine,
  observe,
  pollAgain,
  wake,
} from './lrm.js';
import type { BackOff } from './request.js';
import { finish, giveUp, isUnanswered } from './request.js';
import type { Observation } from './states.js';
import { conditionOf, isDown, isRunning, isStopped, seenRunning } from './states.js';

export type { OperationOutcome, Outcome };

/** Delay before the second start attempt. It doubles with each further attempt. */
const retryMs = 1_000;
const longestRetryMs = 60_000;
/** Delay after an operation that could not begin, or could not determine whether a resource is running here. */
const heldUpRetryMs = 5_000;
/** Delay before the second probe of a resource that has vanished. */
const vanishedMs = 2_000;
/** The shortest time between two monitors of a resource that keeps changing. */
const changeGapMs = 1_000;
/** In characters. The detail goes into heartbeats and, as a reason, into the log. Both have limits of their own. */
const detailLimit = 1_024;

/** The result of one operation, with everything that its handlers need. */
interface Result {
  readonly lrm: Lrm;
  readonly local: LocalResource;
  /** Its newest record; absent if it was removed meanwhile. */
  readonly resource: ServiceRecord | undefined;
  readonly operation: Operation;
  readonly outcome: OperationOutcome;
  readonly nowMs: number;
  readonly effects: Effect[];
}

export function onOutcome(lrm: Lrm, reported: OperationOutcome, nowMs: number, effects: Effect[]): void {
  const running = lrm.operations.get(reported.operationId);
  const local = running && lrm.resources.get(running.sid);
  if (running === undefined || local === undefined) return;
  const { operation } = running;
  const outcome = { ...interpreted(local, operation, reported), detail: reported.detail.slice(0, detailLimit) };
  const resource = lrm.state?.services[local.sid];
  const { state: before, freshness, record } = local;
  const wasHere = isHere(lrm, local);
  const wasSteady = resource !== undefined && isSteady(local, resource);
  lrm.operations.delete(outcome.operationId);
  if (outcome.operationId >= (lrm.unconfirmed.get(local.sid) ?? 0)) lrm.unconfirmed.delete(local.sid);
  lrm.timed.add(local.sid);
  wake(lrm, local.sid);
  local.operationId = null;
  local.progress = null;
  local.awaitsJob = false;
  local.awaitsLog = false;
  local.isProbeOverdue = outcome.outcome === 'running' && outcome.isProbeOverdue === true;
  local.checkedMs = nowMs;
  local.nextMonitorMs =
    nowMs + (freshness === 'changed' ? changeGapMs : monitorIntervalOf(resource ?? {}, outcome.monitorIntervalMs));
  if (resource !== undefined && isMine(lrm, resource) && outcome.outcome !== 'unclear') {
    const seen = operation === 'monitor' && outcome.outcome === 'running' ? outcome : null;
    followSupervisor(local, seen?.restarts, seen !== null, nowMs, effects);
  }
  interpret({ lrm, local, resource, operation, outcome, nowMs, effects });
  local.detail = detailAfter(local, resource, operation, outcome);
  const condition = conditionOf(local);
  if (condition !== 'unknown') local.lastKnown = condition;
  // A change during the probe of a resource that is backing off calls for another probe.
  if (freshness !== 'changed' || operation !== 'monitor' || before !== local.state) local.freshness = 'current';
  if (freshness === 'stale') {
    observe(lrm, local, 'suspected');
    // It may have arrived or been started since the operation began.
    if (local.lastKnown === 'stopped') local.lastKnown = null;
  }
  // The resource changed during the operation. This makes `follow` adopt the change.
  if (resource === undefined || resource !== record) lrm.index = -1;
  const isRoutine = operation === 'monitor' && wasSteady && isSteady(local, resource) && before === local.state;
  if (isRoutine) noteRoutine(lrm, local);
  else noteChange(lrm, wasHere || isHere(lrm, local));
}

function isSteady(local: LocalResource, resource: ServiceRecord): boolean {
  return isSettled(local, resource) && !isInDoubt(local) && local.request.storageWait === null && !isUnwell(local);
}

const handlers = { monitor: afterMonitor, start: afterStart, stop: afterStop, migrate: afterMigrate } as const;

function interpret(result: Result): void {
  const { lrm, local, resource, operation, outcome, nowMs, effects } = result;
  const { request } = local;
  const isOwn = resource !== undefined && isMine(lrm, resource);
  const probedUid = lrm.duplicates.operations.get(outcome.operationId);
  lrm.duplicates.operations.delete(outcome.operationId);
  if (operation === 'monitor') answerRivals(lrm, local, outcome, nowMs, effects);
  const wasWaiting = request.storageWait !== null;
  request.storageWait = null;
  const isRecheck = operation === 'monitor' && isOwn && hasFailedToStop(resource);
  if (isRecheck) noteRecheck(local, resource, outcome, nowMs);
  else if (outcome.outcome === 'running' || (operation === 'stop' && outcome.outcome === 'stopped'))
    local.endedUid = null;
  // It still has to be stopped, however healthy it looks.
  const staysBroken = isRecheck && conditionOf(local) === 'broken' && !isFoundEnded(local, resource);
  if (probedUid !== undefined) {
    if (operation === 'stop') afterDuplicateStop(lrm, local, outcome, nowMs, effects);
    else afterProbe(lrm, local, probedUid, outcome, nowMs, effects);
  } else if (staysBroken && outcome.outcome !== 'killed') return;
  else if (operation === 'start' && outcome.outcome === 'unclear' && outcome.waitMs !== undefined)
    awaitStorage(result, outcome.waitMs, wasWaiting);
  else if (saysNothing(result)) holdUp(result);
  else if (outcome.outcome === 'unable' && operation === 'monitor' && outcome.operationId < lrm.firstInformedId)
    awaitLog(result);
  else {
    request.inconclusive = null;
    if (isVanishing(result) && resource?.state === 'started') afterVanishing(result);
    else if (outcome.outcome === 'killed') awaitLastWrites(result, outcome.waitMs);
    else handlers[operation](result);
  }
  if (isVanishing(result) && isStopped(local)) observe(lrm, local, 'vanished');
}

function isVanishing({ lrm, resource, outcome }: Result): boolean {
  return (
    outcome.outcome === 'stopped' && outcome.hasVanished === true && resource !== undefined && isMine(lrm, resource)
  );
}

/** The driver knows only that the migration was cancelled. */
function detailAfter(
  { moveDeadline }: LocalResource,
  resource: ServiceRecord | undefined,
  operation: Operation,
  { outcome, detail }: OperationOutcome,
): string {
  const isTimedOut = operation === 'migrate' && outcome !== 'stopped' && moveDeadline === 'passed';
  if (!isTimedOut || resource === undefined || isCalledBack(resource)) return detail;
  return `it was cancelled after the migrate timeout of ${resource.timeoutMigrateS} s`;
}

function backOff({ local, nowMs }: Result, cause: BackOff['cause'], forMs: number): void {
  local.request.backOff = { cause, untilMs: nowMs + forMs };
}

function tell({ local: { sid }, effects }: Result, level: 'info' | 'warn' | 'error', text: string): void {
  notice(effects, 'service', level, text, { sid });
}

function tellOf(
  { local: { sid, restarts }, outcome, effects }: Result,
  interruption: Interruption,
  text: string,
): void {
  const isCrash = interruption === 'crash' || interruption === 'found-down';
  // Drivers begin their messages with the operation and the resource.
  const cause = outcome.detail.replace(`monitor of ${sid}: `, '').replace(`stop of ${sid}: `, '') || 'it has ended';
  notice(effects, 'service', 'warn', text, { sid, interruption, cause, ...(isCrash && { crashes: restarts }) });
}

/** Records what a monitor has found after a failed stop. The reset of this node waits for that. */
function noteRecheck(
  local: LocalResource,
  { uid }: ServiceRecord,
  { outcome, isBug }: OperationOutcome,
  nowMs: number,
): void {
  // What was killed counts as stopped after a delay, without a reset.
  local.request.recheck = outcome === 'killed' || isBug ? null : { atMs: nowMs, outcome };
  if (outcome === 'stopped') local.endedUid ??= uid;
  else if (outcome === 'running' || outcome === 'failed') local.endedUid = null;
}

/** The driver has reported a change. The resource is monitored at once, but at most once a second. */
export function onChanged(lrm: Lrm, sid: string, nowMs: number): void {
  const local = lrm.resources.get(sid);
  if (local === undefined) return;
  if (isIncoming(lrm, local.record)) {
    // It may have arrived, and its old node may not know where it went.
    pollAgain(lrm, local);
    local.request.backOff = null;
    noteChange(lrm);
    return;
  }
  lrm.duplicates.changed.add(sid);
  if (local.freshness === 'current') local.freshness = 'changed';
  local.nextMonitorMs = Math.min(local.nextMonitorMs, Math.max(nowMs, local.checkedMs + changeGapMs));
  wake(lrm, sid);
  noteChange(lrm, false);
}

export function onProgress(lrm: Lrm, operationId: number, detail: string, isWaiting = false): void {
  const running = lrm.operations.get(operationId);
  const local = running && lrm.resources.get(running.sid);
  if (local === undefined) return;
  local.progress = detail.slice(0, detailLimit);
  local.awaitsJob = isWaiting;
  noteChange(lrm);
}

/**
 * A stop that this node is unable to carry out has nothing to do if the resource was seen stopped, and no start has
 * begun since. Otherwise a resource with missing storage would appear unstoppable, and its node would be reset.
 */
function interpreted(local: LocalResource, operation: Operation, reported: OperationOutcome): OperationOutcome {
  const isIdle = operation === 'stop' && reported.outcome === 'unable' && isStopped(local);
  return isIdle ? { ...reported, outcome: 'stopped' } : reported;
}

/**
 * True if the result proves nothing, so that all earlier knowledge still holds.
 *
 * If this node lacks the prerequisites to probe the resource, the log is the evidence: it names every node on which
 * Holdfast has left the resource. Without this, one node without a resource agent would block the resource on all
 * others.
 */
function saysNothing({ lrm, local, operation, outcome: { outcome } }: Result): boolean {
  // A move that could not begin has failed: the manager may choose another node.
  if (outcome === 'unclear') return operation !== 'migrate';
  if (outcome !== 'unable' || operation === 'start' || operation === 'migrate') return false;
  const isFirstProbe = operation === 'monitor' && conditionOf(local) === 'unknown';
  return !isFirstProbe || local.lastKnown === 'running' || local.lastKnown === 'broken' || mayBeHere(lrm, local.record);
}

/** A log that may be stale is no such evidence, so the resource stays unknown until `trustLog`. */
function awaitLog(result: Result): void {
  result.local.awaitsLog = true;
  if (result.lrm.firstInformedId > result.lrm.nextOperationId) backOff(result, 'no-answer', heldUpRetryMs);
}

/** Nothing changes, and the operation is retried. The manager's request fails if that takes too long. */
function holdUp(result: Result): void {
  const { lrm, local, resource, operation, outcome, nowMs } = result;
  const { sid, request } = local;
  const { detail } = outcome;
  local.nextMonitorMs = nowMs + heldUpRetryMs;
  if (operation !== 'monitor' || conditionOf(local) === 'unknown') backOff(result, 'no-answer', heldUpRetryMs);
  if (operation === 'start') request.attempts = Math.max(0, request.attempts - 1);
  request.inconclusive = { sinceMs: request.inconclusive?.sinceMs ?? nowMs, lastMs: nowMs };
  // A running resource keeps running, whether it can be monitored or not.
  const isRequest = !outcome.isBug && resource?.uid === request.uid && isMine(lrm, resource);
  const keepsRunning = resource?.state === 'started' && resource.running && request.failure === null;
  if (isUnanswered(request) && isRequest && !keepsRunning)
    giveUp(request, 'unanswered', request.failure ?? `${operation} could not begin: ${detail}`);
  // The condition is briefly unclear in every migration.
  if (detail === local.detail || isIncoming(lrm, local.record)) return;
  const text =
    operation === 'monitor'
      ? `cannot determine whether ${sid} is running here (${detail}): leaving it alone until that is known`
      : `the ${operation} of ${sid} could not begin (${detail}): retrying`;
  tell(result, 'warn', text);
}

/**
 * This is reported to the manager only after a second probe. By then a node to which the resource was migrated has
 * reported it, so it can be adopted there without passing through `stopped`, which would stop its dependants.
 */
function afterVanishing(result: Result): void {
  const { lrm, local, outcome, nowMs } = result;
  observe(lrm, local, 'missed');
  local.nextMonitorMs = nowMs + (local.state === 'vanished' ? heldUpRetryMs : vanishedMs);
  if (local.state === 'vanished') return;
  backOff(result, 'no-answer', vanishedMs);
  const text = `${local.sid} has vanished from this node (${outcome.detail}), and will not be started until the other nodes have probed it`;
  tell(result, 'warn', text);
}

/** The start has not begun, and does not count as an attempt. */
function awaitStorage(result: Result, waitMs: number, wasWaiting: boolean): void {
  const { sid, request } = result.local;
  const { detail } = result.outcome;
  request.attempts = Math.max(0, request.attempts - 1);
  request.inconclusive = null;
  if (result.resource?.state !== 'started') return;
  backOff(result, 'storage', waitMs);
  request.storageWait = detail;
  if (!wasWaiting) tell(result, 'info', `${sid} is waiting for its storage (${detail})`);
}

/**
 * The resource was killed, and may still have writes in flight. It counts as stopped only after another monitor or
 * stop.
 */
function awaitLastWrites(result: Result, waitMs: number): void {
  const { lrm, local, resource, operation, nowMs } = result;
  const hasCrashed = operation === 'monitor' && isRunning(local) && resource !== undefined && isMine(lrm, resource);
  observe(lrm, local, 'killed');
  backOff(result, 'last-writes', waitMs);
  local.request.ending = { wasForced: true };
  local.request.storageWait = `it may have writes in flight (${result.outcome.detail})`;
  const text = `${local.sid} was killed while its storage was hung, and may have writes in flight, so it counts as stopped only in ${Math.ceil(waitMs / 1_000)} s`;
  if (hasCrashed) {
    countCrashes(local, 1, nowMs);
    tellOf(result, 'crash', text);
  } else tell(result, 'warn', text);
}

function afterMonitor(result: Result): void {
  const { lrm, local, resource, outcome, nowMs } = result;
  const before = conditionOf(local);
  const isOwn = resource !== undefined && isMine(lrm, resource);
  const isMoving = resource !== undefined && (resource.state === 'migrate' || isIncoming(lrm, resource));
  if (before === 'unknown' && (!isOwn || isMoving) && outcome.outcome === 'error') {
    // It may be running here, so no node may start it yet. If it were assigned to this node, a stop would settle the
    // question.
    observe(lrm, local, 'undetermined');
    backOff(result, 'no-answer', heldUpRetryMs);
    const text = `cannot determine whether ${local.sid} is running here (${outcome.detail}): checking again in ${heldUpRetryMs / 1_000} s`;
    tell(result, 'warn', text);
    return;
  }
  observe(lrm, local, observationOf(result));
  const isFound = isRunning(local) && before !== 'running';
  if (isFound) local.runningSinceMs = nowMs;
  if (isFound && before === 'stopped') local.request.backOff = null;
  if (isFound && before !== 'broken' && !isIncoming(lrm, local.record)) {
    const what = isOwn ? 'is already running here' : 'was found running here: the manager decides what comes next';
    tell(result, 'info', `${local.sid} ${what}`);
  }
  if (before === 'unknown' && local.state === 'broken')
    tell(result, 'warn', `cannot determine whether ${local.sid} is running here: ${outcome.detail}`);
  if (before === 'unknown' && isOwn && isUnexpectedlyDown(result, resource)) afterUnseenCrash(result);
  if (before !== 'running') return;
  if (local.state === 'crashed' || local.state === 'failed') afterCrash(result);
  else if (isStopped(local) && !isVanishing(result))
    tell(result, 'info', `${local.sid} has shut down (${outcome.detail})`);
}

function observationOf(result: Result): Observation {
  const { local, outcome } = result;
  if (outcome.outcome === 'running') return seenRunning(outcome);
  if (outcome.outcome === 'stopped') return outcome.isRebooting || isVanishing(result) ? 'ended' : 'seen-stopped';
  // With `unable`, the probe cannot run here, so the replicated log is trusted instead. See `saysNothing`.
  const wasStopped = conditionOf(local) === 'unknown' && local.lastKnown === 'stopped';
  return outcome.outcome === 'unable' || wasStopped ? 'seen-stopped' : 'seen-failed';
}

function isUnexpectedlyDown(result: Result, { state, running }: ServiceRecord): boolean {
  const { local, outcome } = result;
  const hasEndedWell = outcome.outcome === 'stopped' && outcome.isRebooting === true;
  const isNews = local.lastKnown === null || local.lastKnown === 'running';
  return state === 'started' && running && isNews && isDown(local) && !hasEndedWell;
}

/** It has crashed while this agent could not see it, for instance during the agent's restart. */
function afterUnseenCrash(result: Result): void {
  countCrashes(result.local, 1, result.nowMs);
  tellOf(result, 'found-down', `${result.local.sid} should be running here, but is not (${result.outcome.detail})`);
}

function afterCrash(result: Result): void {
  const { lrm, local, resource, outcome, nowMs } = result;
  countCrashes(local, 1, nowMs);
  local.crashedMs = nowMs;
  // It is restarted after these monitors, see order.ts.
  for (const sid of resource?.requires ?? []) {
    const required = lrm.resources.get(sid);
    if (required !== undefined) hastenMonitor(lrm, required);
  }
  const pauseMs = restartPauseOf(local);
  backOff(result, 'failure', pauseMs);
  const when = pauseMs === 0 ? '' : ` in ${pauseMs / 1_000} s, since this has happened ${local.restarts} times`;
  const next = resource?.state === 'started' ? `: restarting it${when}` : '';
  const text = `${local.sid} is no longer running properly (${outcome.detail})${next}`;
  if (resource !== undefined && isMine(lrm, resource)) tellOf(result, 'crash', text);
  else tell(result, 'warn', text);
}

function afterStart(result: Result): void {
  const { lrm, local, resource, outcome, nowMs } = result;
  const { sid, request } = local;
  request.startFailure = outcome.outcome === 'running' ? null : outcome.detail;
  if (outcome.outcome === 'running') {
    observe(lrm, local, seenRunning(outcome));
    request.attempts = 0;
    request.ending = {};
    local.runningSinceMs = nowMs;
    local.startedMs = nowMs;
    tell(result, 'info', `${sid} has started`);
    return;
  }
  const isUnable = outcome.outcome === 'unable';
  observe(lrm, local, isUnable ? 'start-refused' : 'start-failed');
  backOff(result, 'failure', Math.min(longestRetryMs, retryMs * 2 ** (request.attempts - 1)));
  // The manager may have requested a stop meanwhile. It would mistake this for a failed stop, and have the node reset.
  const isAsked = resource?.state === 'started';
  if (isAsked && (isUnable || request.attempts > resource.maxRestart))
    giveUp(request, isUnable ? 'unable' : 'start-failed', `start failed: ${outcome.detail}`);
  const next = isAsked && request.failure === null ? 'retrying' : 'the manager decides what comes next';
  tell(result, 'error', `${sid} failed to start (${outcome.detail}): ${next}`);
}

function afterStop(result: Result): void {
  const { lrm, local, resource, outcome } = result;
  const { sid, request } = local;
  const isAsked = resource?.uid === request.uid;
  if (outcome.outcome === 'stopped') {
    observe(lrm, local, 'ended');
    if (resource?.state !== 'started') request.backOff = null;
    if (isAsked && (resource.state === 'request_stop' || resource.state === 'relocate')) finish(request);
    if (outcome.wasForced) request.ending = { wasForced: true };
    const isRequested = resource !== undefined && (resource.stopTimeoutS === 0 || isToBeKilled(resource));
    if (request.ending.wasForced)
      tellOf(result, isRequested ? 'requested-kill' : 'forced-stop', `${sid} did not stop in time, and was forced off`);
    else tell(result, 'info', `${sid} has stopped`);
    return;
  }
  if (isAsked && isToBeKilled(resource) && outcome.outcome === 'running') {
    observe(lrm, local, seenRunning(outcome));
    giveUp(request, 'spared', outcome.detail);
    tell(result, 'info', `${sid} was not killed, because a last probe did not confirm its storage fault`);
    return;
  }
  if (outcome.outcome === 'running' && outcome.hasJob) {
    observe(lrm, local, seenRunning(outcome));
    if (isAsked) giveUp(request, 'busy', outcome.detail);
    tell(result, 'info', `${sid} stays here (${outcome.detail})`);
    return;
  }
  // A resource that was only being moved may keep running here. A monitor finds out whether it still does.
  observe(lrm, local, isAsked && resource.state === 'relocate' ? 'undetermined' : 'left-over');
  backOff(result, 'failure', retryMs);
  giveUp(request, 'stop-failed', `stop failed: ${outcome.detail}`);
  // The manager would otherwise request the next stop without a delay.
  local.moveDeadline = null;
  tell(result, 'error', `${sid} failed to stop (${outcome.detail}), and may still be running here`);
}

/** If the result does not show whether it has left or stayed, the next monitor finds out. */
function afterMigrate(result: Result): void {
  const { lrm, local, resource, operation, outcome } = result;
  const { sid, request } = local;
  if (resource?.uid === request.uid) finish(request);
  if (outcome.outcome === 'stopped') {
    observe(lrm, local, 'ended');
    request.ending = { isWitnessed: true, ...(outcome.isHalted && { isHalted: true }) };
    tell(result, 'info', `${sid} has migrated to another node`);
    return;
  }
  observe(lrm, local, outcome.outcome === 'running' ? seenRunning(outcome) : 'undetermined');
  backOff(result, 'failure', isRunning(local) ? 0 : retryMs);
  if (isRunning(local) && resource !== undefined && isCalledBack(resource))
    tell(result, 'info', `${sid} stays here, because its migration was cancelled`);
  else tell(result, 'error', `${sid} failed to migrate (${detailAfter(local, resource, operation, outcome)})`);
}
