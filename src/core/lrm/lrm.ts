import type { Operation } from '../protocol/effects.js';
import type { Entry } from '../protocol/messages.js';
import type { ClusterState, Command, ServiceRecord } from '../state/cluster-state.js';
import { mayRun } from '../state/service-states.js';
import { type DuplicateMemory, newDuplicateMemory } from './duplicate-memory.js';
import { rightsOf, type Standing } from './standing.js';

/**
 * The local resource manager (LRM) carries out on this node what the committed state asks of it. It starts a resource
 * only while this node is protected by a lease and an armed watchdog.
 *
 * `follow` adopts a new committed state, and reconcile.ts begins the operations that are due: monitor, start, stop or
 * migrate. The agent runs them through the driver of the resource's type, and outcome.ts interprets their results. So
 * the LRM knows no resource types: a new type is a new driver (ports/resource-driver.ts), which daemon/holdfastd.ts
 * lists.
 */
export interface Lrm {
  readonly selfId: number;
  readonly bootId: string;
  /** A witness probes nothing. It follows only what was assigned to it before it became one. */
  isWitness: boolean;
  /** Every managed resource of the cluster, by id: any of them may be running on this node, wherever it is assigned. */
  readonly services: Map<string, LocalService>;
  nextOperationId: number;
  /** Operations in progress, by id. */
  readonly operations: Map<number, { readonly sid: string; readonly operation: Operation }>;
  /** The committed state that this node follows; null until there is one. */
  state: ClusterState | null;
  /** Log index of that state. */
  index: number;
  /** Log index at which the newest managed resource was added. */
  newestIndex: number;
  /** Log index of the latest decision to start a resource. */
  newestStartIndex: number;
  /** Resources that are assigned to this boot of the node, and may run here. */
  mine: ServiceRecord[];
  /** The resources that may be warming up or have a migration deadline. Each new record or outcome adds one. */
  readonly timed: Set<string>;
  /** Resources that are being moved here, or were when their node was lost. */
  incoming: ServiceRecord[];
  /** For each required resource, those that require it. It may list some that no longer do. */
  readonly dependants: Map<string, Set<string>>;
  /** The number of resources here whose monitor is overdue, see queue.ts. */
  overdue: number;
  /** Resources that this node has not probed yet. They may be running here. */
  readonly unknown: Set<string>;
  /** Resources that are not known to be stopped here: the unknown, running and broken ones. */
  readonly present: Set<string>;
  /**
   * Resources in the state `stopped`, least recently probed first. An operator may start one manually, and then the
   * others have to know.
   */
  readonly off: Set<string>;
  /** When this node last probed one of them. */
  probedStoppedMs: number;
  readonly duplicates: DuplicateMemory;
  /** The report to the leader as one string, or null if it may have changed since. See `revisionOf`. */
  answers: string | null;
  /** Increases whenever there is something new to report to the leader. Read it with `revisionOf`. */
  revision: number;
  /** The report that the current revision stands for. */
  reported: { readonly answers: string; readonly probedThrough: number; readonly lookedThrough: number };
  /** Set if the last scan found no operation due; null if another scan is needed. */
  idle: Idle | null;
}

/** Nothing becomes due until then, as long as this node's permission stays the same. */
interface Idle {
  readonly standing: Standing;
  readonly untilMs: number;
  /** An operation is due, but waits for a worker or for another resource. */
  readonly isHeldBack: boolean;
}

/** One resource as this node sees it. */
export interface LocalService {
  readonly sid: string;
  /** The committed record that this node follows. */
  service: ServiceRecord;
  /** `broken`: it may be partly running, and has to be stopped before anything else. */
  condition: 'unknown' | 'running' | 'stopped' | 'broken';
  /** The last condition that this run of the agent knew for certain; null before the first one. */
  lastKnown: Exclude<LocalService['condition'], 'unknown'> | null;
  /** The operation in progress, at most one at a time; null if there is none. */
  operationId: number | null;
  /** The progress of the current migration, for display; null if it is unknown. */
  progress: string | null;
  /** The result of the current operation will be stale, so the resource has to be monitored again after it. */
  pollAgain: boolean;
  /** The manager's request to which `attempts`, `failure`, `done` and `giveUpMs` belong. */
  uid: number;
  /** Attempts to start it for this request. */
  attempts: number;
  /** Crashes and restarts since it last ran for ten minutes. */
  restarts: number;
  runningSinceMs: number;
  /** When its last start here ended, and when it was last found to have crashed; null if that has not happened. */
  startedMs: number | null;
  crashedMs: number | null;
  /** Its health probe has not succeeded yet. */
  awaitsProbe: boolean;
  /** It runs, but its dependants still wait for its health probe or its start delay. */
  isWarmingUp: boolean;
  /** What its next operation waits for, see order.ts; null if nothing. */
  hold: Hold | null;
  /** What its last start or stop said that it waits for on its storage; null if nothing. */
  storageWait: string | null;
  /** Since when a start or a stop has been due; null if none is. */
  orderedSinceMs: number | null;
  /** Since when its next operation has waited for a worker; null if it does not. */
  queuedSinceMs: number | null;
  /** When its live migration is cancelled; null if there is none. While the node is drained, all attempts share this time. */
  moveDeadlineMs: number | null;
  /** That deadline has passed. */
  isOutOfTime: boolean;
  /** Why this node has given up on the request; null if it has not. */
  failure: string | null;
  /** `failure` and `retryMs` concern a failed start or a crash, so they do not delay a node that stops everything. */
  hasFailedToRun: boolean;
  /** The last monitor found it stopped, and no other operation has begun since. */
  isSeenStopped: boolean;
  /**
   * The request in which it was first found stopped after a failed stop; null if it has been active, or a stop has
   * succeeded, since. If the next stop fails too, its monitor evidently misses something.
   */
  endedUid: number | null;
  /** When a monitor last had its say after the failed stop of this request; null if none has. */
  recheckedMs: number | null;
  /** The start has failed, and would always fail on this node. */
  isUnable: boolean;
  /** The stop or the move of this request was carried out, whatever its result. */
  done: boolean;
  /** Why the last start of this request has failed; null if it has not. `detail` is replaced by the stop that follows. */
  startFailure: string | null;
  /** The last stop of this request had to be forced. */
  wasForced: boolean;
  /** The last result was that it has vanished from this node, see evidence.ts. The manager has to find it. */
  hasVanished: boolean;
  /** Whether it was paused on an I/O error when this agent migrated it away; null if this agent has not. */
  hasLeftPaused: boolean | null;
  /**
   * It is migrating here, and its old node has reported it paused on an I/O error. See also `isToResume` in the log.
   */
  arrivesPaused: boolean;
  /** It was due to be killed because its storage was hung, but the storage recovered first. */
  isSpared: boolean;
  /** When this node stops waiting for the target of a move; 0 if it is not waiting yet. */
  giveUpMs: number;
  /** Since when no operation could begin, or its condition could not be determined; null otherwise. */
  heldUpSinceMs: number | null;
  /** That has lasted so long that the manager has to know. */
  isUnanswered: boolean;
  /** The message of the last operation. */
  detail: string;
  nextMonitorMs: number;
  /** When the last operation returned a result. */
  checkedMs: number;
  /** Something changed during the current operation, so it has to be monitored again soon. */
  isChanged: boolean;
  /** Something changed during the backoff before its next start. It may have been started manually. */
  isToBeProbed: boolean;
  /** Nothing is tried before this time. */
  retryMs: number;
}

/** Another resource that an operation has to wait for. */
export interface Hold {
  readonly sid: string;
  /** A requirement has to be ready, and a dependant has to be stopped. */
  readonly role: 'requirement' | 'dependant';
}

/** What this node may do now. */
export interface Permission {
  readonly standing: Standing;
  /** When a stop has to be forced, because the lease of a node that stops everything is expiring; null if there is no need. */
  readonly forcedStopMs: number | null;
  /** When all stops have to have ended, because the cluster is shutting down; null or absent if there is no such time. */
  readonly shutdownDeadlineMs?: number | null;
  /** The target of the resource's move has reported in this view that it is protected and ready. */
  readonly isAwaited: (service: ServiceRecord) => boolean;
  readonly isInView: (nodeId: number | null) => boolean;
  /** That node is isolated, and cannot finish its hand-over while a migration to it is in progress. */
  readonly isHandingOver: (nodeId: number | null) => boolean;
  /** The manager stops dependants on other nodes if this node waits for them. */
  readonly isOrderManaged: boolean;
  /** This node is in maintenance, or is shutting down. */
  readonly isDraining: boolean;
}

/**
 * With hundreds of resources, some monitor is always about to be due. It may wait this long, so that monitors are
 * batched.
 */
export const monitorGapMs = 500;

export function newLrm(selfId: number, bootId: string): Lrm {
  return {
    selfId,
    bootId,
    isWitness: false,
    services: new Map(),
    nextOperationId: 1,
    operations: new Map(),
    state: null,
    index: 0,
    newestIndex: 0,
    newestStartIndex: 0,
    mine: [],
    timed: new Set(),
    incoming: [],
    dependants: new Map(),
    overdue: 0,
    unknown: new Set(),
    present: new Set(),
    off: new Set(),
    probedStoppedMs: 0,
    duplicates: newDuplicateMemory(),
    answers: null,
    revision: 1,
    reported: { answers: '', probedThrough: 0, lookedThrough: 0 },
    idle: null,
  };
}

export function setWitness(lrm: Lrm, isWitness: boolean): void {
  if (lrm.isWitness === isWitness) return;
  lrm.isWitness = isWitness;
  // The next `follow` then visits all resources.
  lrm.state = null;
}

/**
 * Must be called after every change to the resources, the operations or the committed state. Most are probes of other
 * nodes' resources, which change no answer.
 */
export function noteChange(lrm: Lrm, changesAnswers = true): void {
  if (changesAnswers) lrm.answers = null;
  lrm.idle = null;
}

/** Must be called after a monitor has found a settled resource still running. That only reschedules it. */
export function noteRoutine(lrm: Lrm, { nextMonitorMs }: LocalService): void {
  const { idle } = lrm;
  lrm.idle =
    idle === null || idle.isHeldBack || rightsOf[idle.standing].stopsAll
      ? null
      : { ...idle, untilMs: Math.min(idle.untilMs, nextMonitorMs) };
}

/** True if the resource is assigned to this boot of the node, and may run here. */
export function isMine(lrm: Lrm, service: ServiceRecord): boolean {
  return service.nodeId === lrm.selfId && service.bootId === lrm.bootId && mayRun(service.state);
}

/** True if a move may bring the resource here, or an interrupted one has. */
export function isIncoming(lrm: Lrm, service: ServiceRecord): boolean {
  const moving = service.state === 'migrate' || service.state === 'fence';
  return moving && service.targetId === lrm.selfId && service.targetBootId === lrm.bootId;
}

/** True if, according to the cluster's record, this boot of the node may be running the resource. */
export function mayBeHere({ selfId, bootId }: Lrm, service: ServiceRecord): boolean {
  const isHost = service.nodeId === selfId && service.bootId === bootId;
  return isHost || (service.targetId === selfId && service.targetBootId === bootId);
}

/**
 * Adopts a new committed state.
 * @param since the commands that were committed since the last call; null if they are not known
 */
export function follow(lrm: Lrm, state: ClusterState, index: number, since: readonly Entry[] | null = null): void {
  if (lrm.state === state && lrm.index === index) return;
  const isNext = since !== null && lrm.state === state;
  lrm.state = state;
  lrm.index = index;
  if (isNext && since.every(({ command }) => followCommand(lrm, state, command, since))) return;
  followAll(lrm, state, since);
  noteChange(lrm);
}

/**
 * True if a move may have brought the resource here since it had the record `before`, although the move is complete by
 * now.
 */
function mayHaveArrived(lrm: Lrm, before: ServiceRecord, since: readonly Entry[] | null): boolean {
  if (since === null) return !isMine(lrm, before);
  return since.some(({ command }) => {
    const isMove = command.type === 'service-state' && command.state === 'migrate';
    return isMove && command.sid === before.sid && command.targetId === lrm.selfId;
  });
}

/**
 * Updates only the resource that a command has changed. Most commands concern resources of other nodes, and change
 * nothing here. Returns false if all resources have to be visited.
 */
function followCommand(lrm: Lrm, state: ClusterState, command: Command, since: readonly Entry[]): boolean {
  const service = 'sid' in command ? state.services[command.sid] : undefined;
  if (service === undefined || service.state === 'ignored') return false;
  // This also changes the resources that depend on the removed one.
  if (command.type === 'resource-remove') return false;
  const known = lrm.services.get(service.sid);
  const wasHere = known !== undefined && isHere(lrm, known);
  followService(lrm, service, since);
  const isKept = keep(lrm.mine, service, isMine(lrm, service)) && keep(lrm.incoming, service, isIncoming(lrm, service));
  if (wasHere || lrm.present.has(service.sid) || !isKept) noteChange(lrm);
  else if (lrm.idle?.isHeldBack) noteChange(lrm, false);
  return isKept;
}

/** Is the resource running, and is that committed? Then the report omits it, and another monitor changes nothing. */
export function isSettled(local: LocalService, service: ServiceRecord): boolean {
  return service.state === 'started' && service.running && local.condition === 'running';
}

/** True if a stop has failed. The resource is still monitored, because it may end, or an operator may clean up. */
export function hasFailedToStop({ state, stopFailed }: ServiceRecord): boolean {
  return state === 'error' && stopFailed;
}

/** True if it was found stopped since its stop failed, so that another stop is worth a try. */
export function isFoundEnded(local: LocalService, service: ServiceRecord): boolean {
  return hasFailedToStop(service) && local.isSeenStopped && local.endedUid === service.uid;
}

/** Makes the next monitor due now. */
export function hastenMonitor(lrm: Lrm, local: LocalService): void {
  local.nextMonitorMs = 0;
  noteChange(lrm, false);
}

/** True if this node cannot determine whether or where the resource is running. */
export function isInDoubt({ heldUpSinceMs, hasVanished }: LocalService): boolean {
  return heldUpSinceMs !== null || hasVanished;
}

/** Does the resource run here, or should it? */
export function isHere({ mine, incoming }: Lrm, { sid, condition }: LocalService): boolean {
  const isIt = (service: ServiceRecord): boolean => service.sid === sid;
  return condition === 'running' || mine.some(isIt) || incoming.some(isIt);
}

/** Returns false if the resource has to be added. That is left to `followAll`, which keeps the order of the state. */
function keep(list: ServiceRecord[], service: ServiceRecord, belongs: boolean): boolean {
  const at = list.findIndex(({ sid }) => sid === service.sid);
  if (at >= 0) list.splice(at, 1, ...(belongs ? [service] : []));
  return at >= 0 || !belongs;
}

function followAll(lrm: Lrm, state: ClusterState, since: readonly Entry[] | null): void {
  lrm.mine = [];
  lrm.incoming = [];
  lrm.dependants.clear();
  let managed = 0;
  for (const service of Object.values(state.services)) {
    if (service.state === 'ignored') continue;
    managed++;
    followService(lrm, service, since);
    if (isMine(lrm, service)) lrm.mine.push(service);
    if (isIncoming(lrm, service)) lrm.incoming.push(service);
  }
  if (lrm.services.size > managed || lrm.isWitness) forgetUnmanaged(lrm, state);
}

function forgetUnmanaged(lrm: Lrm, { services }: ClusterState): void {
  for (const { sid, operationId } of lrm.services.values()) {
    const isManaged = services[sid] !== undefined && services[sid].state !== 'ignored';
    if (isManaged || operationId !== null) continue;
    lrm.services.delete(sid);
    lrm.unknown.delete(sid);
    lrm.present.delete(sid);
    lrm.off.delete(sid);
  }
}

function followService(lrm: Lrm, service: ServiceRecord, since: readonly Entry[] | null): void {
  lrm.newestIndex = Math.max(lrm.newestIndex, service.addedIndex);
  if (needsProbes(service)) lrm.newestStartIndex = Math.max(lrm.newestStartIndex, service.uid);
  for (const sid of service.requires)
    lrm.dependants.set(sid, (lrm.dependants.get(sid) ?? new Set<string>()).add(service.sid));
  if (lrm.isWitness && !lrm.services.has(service.sid) && !mayBeHere(lrm, service)) return;
  if (isMine(lrm, service)) lrm.timed.add(service.sid);
  const isOff = service.state === 'stopped';
  if (isOff !== lrm.off.has(service.sid)) {
    if (isOff) lrm.off.add(service.sid);
    else lrm.off.delete(service.sid);
    // The first one in the queue may be due earlier now.
    lrm.idle = null;
  }
  const known = lrm.services.get(service.sid);
  if (known === undefined) {
    addLocalService(lrm, service);
    return;
  }
  if (!isArriving(lrm, service)) known.arrivesPaused = false;
  if (!isMine(lrm, service)) forgetRun(known);
  if (known.service === service) return;
  if (!sameResource(known.service, service)) {
    if (known.operationId === null) addLocalService(lrm, service);
    else pollAgain(lrm, known);
    return;
  }
  const before = known.service;
  if (known.operationId === null) known.service = service;
  if (known.uid === service.uid) return;
  newRequest(known, service.uid);
  // A migrating resource comes and goes without an operation by this node, so it has to be probed.
  const isMoving = isIncoming(lrm, service) || (service.state === 'fence' && service.targetBootId !== null);
  const hasMoved = isIncoming(lrm, before) || (isMine(lrm, service) && mayHaveArrived(lrm, before, since));
  const moves = isMoving || hasMoved;
  // Another node owns it now, so this one will not stop it. Without another probe, it would never count as stopped
  // here.
  const isLeftOpen = known.condition === 'broken' && !isMine(lrm, service);
  // It may have been started manually since the last probe, or moved to another node.
  const isStarting = needsProbes(service) && !(service.state === 'recovery' && hasReleased(lrm));
  if (moves || isLeftOpen || isStarting || isDueToResume(lrm, service)) pollAgain(lrm, known);
  // It may have arrived since this node saw it stopped.
  if (moves && known.lastKnown === 'stopped') known.lastKnown = null;
}

/** True in the states in which every node probes the resource before one of them starts it. */
export function needsProbes({ state }: ServiceRecord): boolean {
  return state === 'request_start' || state === 'recovery';
}

/** A probe would retract this node's report that it runs nothing, which is what has caused the failover. */
function hasReleased({ state, selfId, bootId }: Lrm): boolean {
  return state?.nodes[selfId]?.releasedBootId === bootId;
}

/** True from the start of a move to this node until the log says that the resource runs here. */
function isArriving(lrm: Lrm, service: ServiceRecord): boolean {
  return isIncoming(lrm, service) || (isMine(lrm, service) && !service.running);
}

/**
 * The next probe resumes it. That waits until the resource is assigned here, because the source may still correct the
 * log.
 */
export function isDueToResume(lrm: Lrm, service: ServiceRecord): boolean {
  return service.isToResume === true && service.state === 'started' && isMine(lrm, service);
}

/** The resource will arrive here paused, because of an I/O error on its old node. */
export function notePausedOnError({ services }: Lrm, { sid }: ServiceRecord): void {
  const local = services.get(sid);
  if (local !== undefined) local.arrivesPaused = true;
}

/** Monitors the resource again, after the current operation if there is one. */
export function pollAgain(lrm: Lrm, local: LocalService): void {
  local.condition = 'unknown';
  local.pollAgain = local.operationId !== null;
  noteCondition(lrm, local);
}

/** Probes everything again that was seen stopped here. It may have been started manually since. */
export function probeAll(lrm: Lrm): void {
  for (const local of lrm.services.values()) if (local.condition === 'stopped') pollAgain(lrm, local);
  noteChange(lrm);
}

/** Probes the resources of the other nodes again. */
export function probeForeign(lrm: Lrm): void {
  for (const local of lrm.services.values()) {
    if (local.condition === 'stopped' && !isMine(lrm, local.service)) pollAgain(lrm, local);
  }
  noteChange(lrm);
}

/** Must be called after every change of a resource's condition. */
export function noteCondition({ unknown, present }: Lrm, { sid, condition }: LocalService): void {
  if (condition === 'unknown') unknown.add(sid);
  else unknown.delete(sid);
  if (condition === 'stopped') present.delete(sid);
  else present.add(sid);
}

function addLocalService(lrm: Lrm, service: ServiceRecord): void {
  const local: LocalService = {
    sid: service.sid,
    service,
    condition: 'unknown',
    lastKnown: null,
    operationId: null,
    progress: null,
    pollAgain: false,
    uid: service.uid,
    attempts: 0,
    restarts: 0,
    runningSinceMs: 0,
    startedMs: null,
    crashedMs: null,
    awaitsProbe: false,
    isWarmingUp: false,
    hold: null,
    storageWait: null,
    orderedSinceMs: null,
    queuedSinceMs: null,
    moveDeadlineMs: null,
    isOutOfTime: false,
    failure: null,
    hasFailedToRun: false,
    isSeenStopped: false,
    endedUid: null,
    recheckedMs: null,
    isUnable: false,
    done: false,
    hasVanished: false,
    startFailure: null,
    wasForced: false,
    hasLeftPaused: null,
    arrivesPaused: false,
    isSpared: false,
    giveUpMs: 0,
    heldUpSinceMs: null,
    isUnanswered: false,
    detail: '',
    nextMonitorMs: 0,
    checkedMs: 0,
    isChanged: false,
    isToBeProbed: false,
    retryMs: 0,
  };
  lrm.services.set(service.sid, local);
  noteCondition(lrm, local);
}

/**
 * False if the resource was added again, or has another agent or other parameters: all that is known about it is then
 * void.
 */
function sameResource(a: ServiceRecord, b: ServiceRecord): boolean {
  if (a.addedIndex !== b.addedIndex || a.agent !== b.agent) return false;
  if (a.parameters === b.parameters) return true;
  const names = Object.keys(a.parameters);
  return (
    names.length === Object.keys(b.parameters).length &&
    names.every((name) => a.parameters[name] === b.parameters[name])
  );
}

/** From now on, no resource counts as seen running (standing.ts). */
export function forgetRuns({ services }: Lrm): void {
  for (const local of services.values()) local.runningSinceMs = 0;
}

/** If the resource returns to this node, its earlier run does not count. */
function forgetRun(local: LocalService): void {
  local.hasVanished = false;
  local.restarts = 0;
  local.startedMs = null;
  local.moveDeadlineMs = null;
  local.isOutOfTime = false;
}

function newRequest(local: LocalService, uid: number): void {
  local.uid = uid;
  // It may have been stopped and the watchdog released since it last ran here, so that run gives no right to restart it.
  if (local.condition !== 'running') local.runningSinceMs = 0;
  local.attempts = 0;
  local.failure = null;
  local.recheckedMs = null;
  local.isUnable = false;
  local.done = false;
  local.startFailure = null;
  local.wasForced = false;
  local.hasLeftPaused = null;
  local.isSpared = false;
  local.retryMs = 0;
  local.giveUpMs = 0;
  local.hold = null;
  local.storageWait = null;
  local.orderedSinceMs = null;
  local.heldUpSinceMs = null;
  local.isUnanswered = false;
}
