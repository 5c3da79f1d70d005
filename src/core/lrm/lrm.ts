import type { Operation } from '../protocol/effects.js';
import type { Entry } from '../protocol/messages.js';
import type { ClusterState, Command, ServiceRecord } from '../state/cluster-state.js';
import { mayRun } from '../state/service-states.js';
import { type DuplicateMemory, newDuplicateMemory } from './duplicate-memory.js';
import { rightsOf, type Standing } from './standing.js';

/**
 * The local resource manager (LRM) carries out on this node what the committed state asks of it. It starts a service
 * only while this node is protected by a lease and an armed watchdog.
 *
 * `follow` adopts a new committed state, and reconcile.ts begins the operations that are due: monitor, start, stop or
 * migrate. The agent has the driver of the resource's type run them, and outcome.ts says what their results mean. So
 * the LRM knows no types of resources: a new one is a new driver (ports/resource-driver.ts), which daemon/holdfastd.ts
 * lists.
 */
export interface Lrm {
  readonly selfId: number;
  readonly bootId: string;
  /** A witness probes nothing. It follows only what was assigned to it before it became one. */
  isWitness: boolean;
  /** Every managed resource of the cluster, by id: it may run on this node wherever it is assigned. */
  readonly services: Map<string, LocalService>;
  nextOperationId: number;
  /** Operations under way, by id. */
  readonly operations: Map<number, { readonly sid: string; readonly operation: Operation }>;
  /** The committed state that this node follows; null until there is one. */
  state: ClusterState | null;
  /** Log index of that state. */
  index: number;
  /** Log index at which the newest managed resource was added. */
  newestIndex: number;
  /** Log index at which it was last decided that a service is to be started. */
  newestStartIndex: number;
  /** Services that are assigned to this boot of the node, and may run here. */
  mine: ServiceRecord[];
  /** The services that may be warming up or have a migration deadline. Each new record or outcome adds one. */
  readonly timed: Set<string>;
  /** Services that are being moved here, or were when their node was lost. */
  incoming: ServiceRecord[];
  /** For each required service, those that require it. It may list some that no longer do. */
  readonly dependants: Map<string, Set<string>>;
  /** The number of services here whose monitor is overdue, see queue.ts. */
  overdue: number;
  /** Services that this node has not checked yet. They may run here. */
  readonly unknown: Set<string>;
  /** Services that are not known to be stopped here: the unknown ones, and those that run or are broken. */
  readonly present: Set<string>;
  /**
   * Services in the state `stopped`, those first at which this node looked longest ago. Somebody may start one by hand, and
   * then the others have to know.
   */
  readonly off: Set<string>;
  /** The last time that this node looked at one of them. */
  probedStoppedMs: number;
  readonly duplicates: DuplicateMemory;
  /** The report to the leader as one string, or null if it may have changed since. See `revisionOf`. */
  answers: string | null;
  /** Grows whenever there is something new to report to the leader. Read it with `revisionOf`. */
  revision: number;
  /** The report for which the present revision stands. */
  reported: { readonly answers: string; readonly probedThrough: number; readonly lookedThrough: number };
  /** The last look for operations that are due has found none; null if there has to be another look. */
  idle: Idle | null;
}

/** Nothing becomes due until then, as long as this node may do the same. */
interface Idle {
  readonly standing: Standing;
  readonly untilMs: number;
  /** An operation is due, but waits for a worker or for another service. */
  readonly isHeldBack: boolean;
}

/** One service as this node sees it. */
export interface LocalService {
  readonly sid: string;
  /** The committed record that this node follows. */
  service: ServiceRecord;
  /** `broken`: it may run in part, and has to be stopped before anything else. */
  condition: 'unknown' | 'running' | 'stopped' | 'broken';
  /** The last condition that was known for sure in this run of the agent; null before the first one. */
  lastKnown: Exclude<LocalService['condition'], 'unknown'> | null;
  /** The operation under way, of which there is one at a time; null if there is none. */
  operationId: number | null;
  /** The progress of the migration under way, for people; null if it is unknown. */
  progress: string | null;
  /** The result of the operation under way will be out of date, so the service has to be monitored again after it. */
  pollAgain: boolean;
  /** The request of the manager to which `attempts`, `failure`, `done` and `giveUpMs` belong. */
  uid: number;
  /** Attempts to start it for this request. */
  attempts: number;
  /** Times that it stopped by itself and was started again, since it last ran for ten minutes. */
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
  /** Since when a start or a stop has been due; null if none is. */
  orderedSinceMs: number | null;
  /** Since when its next operation has waited for a worker; null if it does not. */
  queuedSinceMs: number | null;
  /** When its live migration is cancelled; null if there is none. While the node is drained, all attempts share this time. */
  moveDeadlineMs: number | null;
  /** That time has passed. */
  isOutOfTime: boolean;
  /** The reason why this node has given up on the request; null if it has not. */
  failure: string | null;
  /** `failure` and `retryMs` are about a failed start or a crash, so they do not hold up a node that stops everything. */
  hasFailedToRun: boolean;
  /** The start has failed in a way in which it would always fail here. */
  isUnable: boolean;
  /** The stop or the move of this request was carried out, whatever its result. */
  done: boolean;
  /** The last result was that it has vanished from this node, see evidence.ts. The manager has to find it. */
  hasVanished: boolean;
  /** Whether a storage error had paused it when this agent migrated it away; null if this agent has not. */
  hasLeftPaused: boolean | null;
  /** It arrives here by a move, and its old node has reported that a storage error paused it. See also `isToResume` in the log. */
  arrivesPaused: boolean;
  /** It was to be killed because its storage hung, and was not, because that answers again. */
  isSpared: boolean;
  /** The time at which this node stops waiting for the target of a move; 0 if it does not wait yet. */
  giveUpMs: number;
  /** Since when no operation could begin, or nobody could tell whether it runs; null if that is not so. */
  heldUpSinceMs: number | null;
  /** It has been held up for so long that the manager has to know. */
  isUnanswered: boolean;
  /** The message of the last operation. */
  detail: string;
  nextMonitorMs: number;
  /** The time of the last result of an operation. */
  lookedMs: number;
  /** Something has changed during the operation under way, so there has to be another look soon. */
  isChanged: boolean;
  /** Something has changed during the pause before its next start. Somebody may have started it by hand. */
  isToBeProbed: boolean;
  /** Nothing is tried before this time. */
  retryMs: number;
}

/** Another service that an operation has to wait for. */
export interface Hold {
  readonly sid: string;
  /** A requirement has to be ready, and a dependant has to be stopped. */
  readonly role: 'requirement' | 'dependant';
}

/** What this node may do now. */
export interface Permission {
  readonly standing: Standing;
  /** Time at which a stop has to be forced, because the lease of an isolated node ends; null: there is no need. */
  readonly forcedStopMs: number | null;
  /** The target of the service's move has reported in this view that it is protected and ready. */
  readonly isAwaited: (service: ServiceRecord) => boolean;
  readonly isInView: (nodeId: number | null) => boolean;
  /** The manager stops dependants on other nodes if this node waits for them. */
  readonly isOrderManaged: boolean;
  /** This node is in maintenance, or shuts down. */
  readonly isDraining: boolean;
}

/**
 * With hundreds of services, there is always one to be monitored next. It may wait this long, so that several are monitored
 * together.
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
  // The next `follow` then visits all services.
  lrm.state = null;
}

/**
 * To be called after every change of the services, the operations or the committed state. Most are looks at services of
 * other nodes, which change no answer.
 */
export function noteChange(lrm: Lrm, changesAnswers = true): void {
  if (changesAnswers) lrm.answers = null;
  lrm.idle = null;
}

/** To be called after a look at a settled service that still runs. It only becomes due again. */
export function noteRoutine(lrm: Lrm, { nextMonitorMs }: LocalService): void {
  const { idle } = lrm;
  lrm.idle =
    idle === null || idle.isHeldBack || rightsOf[idle.standing].stopsAll
      ? null
      : { ...idle, untilMs: Math.min(idle.untilMs, nextMonitorMs) };
}

/** True if the service is assigned to this boot of the node, and may run here. */
export function isMine(lrm: Lrm, service: ServiceRecord): boolean {
  return service.nodeId === lrm.selfId && service.bootId === lrm.bootId && mayRun(service.state);
}

/** True if the service may arrive here by a move, or has arrived by one that was interrupted. */
export function isIncoming(lrm: Lrm, service: ServiceRecord): boolean {
  const moving = service.state === 'migrate' || service.state === 'fence';
  return moving && service.targetId === lrm.selfId && service.targetBootId === lrm.bootId;
}

/** True if this boot of the node may run the service by the record of the cluster. */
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

/** True if a move may have brought the service here since it had the record `before`, although it is complete by now. */
function mayHaveArrived(lrm: Lrm, before: ServiceRecord, since: readonly Entry[] | null): boolean {
  if (since === null) return !isMine(lrm, before);
  return since.some(({ command }) => {
    const isMove = command.type === 'service-state' && command.state === 'migrate';
    return isMove && command.sid === before.sid && command.targetId === lrm.selfId;
  });
}

/**
 * Looks at the one service that a command has changed. Most commands are about services of other nodes, and change nothing
 * here. Returns false if all services have to be looked at.
 */
function followCommand(lrm: Lrm, state: ClusterState, command: Command, since: readonly Entry[]): boolean {
  const service = 'sid' in command ? state.services[command.sid] : undefined;
  if (service === undefined || service.state === 'ignored') return false;
  // This also changes the services that depend on the removed one.
  if (command.type === 'resource-remove') return false;
  const known = lrm.services.get(service.sid);
  const wasHere = known !== undefined && isHere(lrm, known);
  followService(lrm, service, since);
  const isKept = keep(lrm.mine, service, isMine(lrm, service)) && keep(lrm.incoming, service, isIncoming(lrm, service));
  if (wasHere || lrm.present.has(service.sid) || !isKept) noteChange(lrm);
  else if (lrm.idle?.isHeldBack) noteChange(lrm, false);
  return isKept;
}

/**
 * Does the service run, and is that committed? Then the report does not mention it, and another look at it changes nothing.
 */
export function isSettled(local: LocalService, service: ServiceRecord): boolean {
  return service.state === 'started' && service.running && local.condition === 'running';
}

/** True if this node cannot say whether the service runs, or where. */
export function isInDoubt({ heldUpSinceMs, hasVanished }: LocalService): boolean {
  return heldUpSinceMs !== null || hasVanished;
}

/** Does the service run here, or is it to run here? */
export function isHere({ mine, incoming }: Lrm, { sid, condition }: LocalService): boolean {
  const isIt = (service: ServiceRecord): boolean => service.sid === sid;
  return condition === 'running' || mine.some(isIt) || incoming.some(isIt);
}

/** Returns false if the service has to be added. That is left to `followAll`, because the order is that of the state. */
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
  if (service.state === 'request_start') lrm.newestStartIndex = Math.max(lrm.newestStartIndex, service.uid);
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
  // A service that is migrated comes and goes without an operation of this node, which therefore has to look.
  const isMoving = isIncoming(lrm, service) || (service.state === 'fence' && service.targetBootId !== null);
  const hasMoved = isIncoming(lrm, before) || (isMine(lrm, service) && mayHaveArrived(lrm, before, since));
  const moves = isMoving || hasMoved;
  // Another node has it now, so this one will not stop it. Without another look, it would never count as stopped here.
  const isLeftOpen = known.condition === 'broken' && !isMine(lrm, service);
  // Somebody may have started it by hand since the last look, or moved it to another node.
  if (moves || isLeftOpen || service.state === 'request_start' || isDueToResume(lrm, service)) pollAgain(lrm, known);
  // It may have arrived since this node has seen it stopped.
  if (moves && known.lastKnown === 'stopped') known.lastKnown = null;
}

/** True from the beginning of a move to this node until the log says that the service runs here. */
function isArriving(lrm: Lrm, service: ServiceRecord): boolean {
  return isIncoming(lrm, service) || (isMine(lrm, service) && !service.running);
}

/** The next probe resumes it. That waits until the service is assigned here, because the source may still correct the log. */
export function isDueToResume(lrm: Lrm, service: ServiceRecord): boolean {
  return service.isToResume === true && service.state === 'started' && isMine(lrm, service);
}

/** The service will arrive here paused, because of an error of its storage elsewhere. */
export function notePausedOnError({ services }: Lrm, { sid }: ServiceRecord): void {
  const local = services.get(sid);
  if (local !== undefined) local.arrivesPaused = true;
}

/** Monitors the service again, after the operation under way if there is one. */
export function pollAgain(lrm: Lrm, local: LocalService): void {
  local.condition = 'unknown';
  local.pollAgain = local.operationId !== null;
  noteCondition(lrm, local);
}

/** Looks again for all that was seen to be stopped here. Somebody may have started it by hand since. */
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

/** To be called after every change of a service's condition. */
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
    orderedSinceMs: null,
    queuedSinceMs: null,
    moveDeadlineMs: null,
    isOutOfTime: false,
    failure: null,
    hasFailedToRun: false,
    isUnable: false,
    done: false,
    hasVanished: false,
    hasLeftPaused: null,
    arrivesPaused: false,
    isSpared: false,
    giveUpMs: 0,
    heldUpSinceMs: null,
    isUnanswered: false,
    detail: '',
    nextMonitorMs: 0,
    lookedMs: 0,
    isChanged: false,
    isToBeProbed: false,
    retryMs: 0,
  };
  lrm.services.set(service.sid, local);
  noteCondition(lrm, local);
}

/**
 * False if the service was added again, or has another agent or other parameters: then all that is known of it is void.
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

/** If the service returns to this node, its earlier stay does not count. */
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
  local.isUnable = false;
  local.done = false;
  local.hasLeftPaused = null;
  local.isSpared = false;
  local.retryMs = 0;
  local.giveUpMs = 0;
  local.hold = null;
  local.orderedSinceMs = null;
  local.heldUpSinceMs = null;
  local.isUnanswered = false;
}
