import type { Operation } from '../protocol/effects.js';
import type { LrmReport } from '../protocol/messages.js';
import type { ClusterState, ServiceRecord } from '../state/cluster-state.js';
import { mayRun } from '../state/service-states.js';
import { type DuplicateMemory, newDuplicateMemory } from './duplicate-memory.js';
import type { LocalResource } from './local-resource.js';
import { rightsOf, type Standing } from './standing.js';
import type { Observation } from './states.js';
import { conditionOf, isActive, isStopped, stateAfter } from './states.js';

/**
 * The local resource manager (LRM) carries out on this node what the committed state asks of it. It starts a resource
 * only while this node is protected by a lease and an armed watchdog.
 *
 * follow.ts adopts a new committed state, and reconcile.ts begins the operations that are due: monitor, start, stop or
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
  readonly resources: Map<string, LocalResource>;
  nextOperationId: number;
  /**
   * The first operation that began after this agent had caught up. Before that, its log may lack a resource that an earlier
   * agent was given.
   */
  firstInformedId: number;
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
  readonly mine: Map<string, ServiceRecord>;
  /**
   * Those of them that may have something to do or to report. The others simply run, and are left alone until their
   * monitor is due, so that an event costs the same however many there are.
   */
  readonly awake: Set<string>;
  nextRoutine: { readonly standing: Standing; readonly atMs: number } | null;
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
  /**
   * Stopped resources that are probed again for a failover, each with the first operation id that counts. The manager
   * waits only briefly for these, so what is known of them stays valid meanwhile.
   */
  readonly unconfirmed: Map<string, number>;
  /** Resources that are not known to be stopped here: the unknown, running and broken ones. */
  readonly present: Set<string>;
  /** Those of them that are not assigned here. */
  readonly foreign: Set<string>;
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
  /** An operation may be due, but waits for a worker, for another resource, or for one that is in progress. */
  readonly isHeldBack: boolean;
}

/** What this node may do now. */
export interface Permission {
  readonly standing: Standing;
  /** When a stop has to be forced, because the lease of a node that stops everything is expiring; null if there is no need. */
  readonly forcedStopMs: number | null;
  /** When all stops have to have ended, because the cluster is shutting down; null or absent if there is no such time. */
  readonly shutdownDeadlineMs?: number | null;
  /** The target of the resource's move has reported in this view that it is protected and ready. */
  readonly isAwaited: (resource: ServiceRecord) => boolean;
  /** The target of the resource's move is unreachable, or has rebooted since it reported that it is ready. */
  readonly isTargetLost?: (resource: ServiceRecord) => boolean;
  readonly isInView: (nodeId: number | null) => boolean;
  /** The newest reports of the other members of this node's view. */
  readonly peerReports: () => readonly LrmReport[];
  /** That node is isolated, and cannot finish its hand-over while a migration to it is in progress. */
  readonly isHandingOver: (nodeId: number | null) => boolean;
  /** The manager stops dependants on other nodes if this node waits for them. */
  readonly isOrderManaged: boolean;
  /** There is no view, and that node is in the ring from which the next one forms. */
  readonly isExpectedInView?: (nodeId: number | null) => boolean;
  /** This node is in maintenance, or is shutting down. */
  readonly isDraining: boolean;
  /** It is shutting down. */
  readonly isLeaving?: boolean;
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
    resources: new Map(),
    nextOperationId: 1,
    firstInformedId: Number.POSITIVE_INFINITY,
    operations: new Map(),
    state: null,
    index: 0,
    newestIndex: 0,
    newestStartIndex: 0,
    mine: new Map(),
    awake: new Set(),
    nextRoutine: null,
    timed: new Set(),
    incoming: [],
    dependants: new Map(),
    overdue: 0,
    unknown: new Set(),
    unconfirmed: new Map(),
    present: new Set(),
    foreign: new Set(),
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

/** Must be called after every change to a resource. Its dependants may have to react too. */
export function wake({ mine, awake, dependants }: Lrm, sid: string): void {
  if (mine.has(sid)) awake.add(sid);
  if (!dependants.has(sid)) return;
  // The loop also visits what it adds to the set.
  const all = new Set([sid]);
  for (const each of all) {
    if (mine.has(each)) awake.add(each);
    for (const dependant of dependants.get(each) ?? []) all.add(dependant);
  }
}

/** Returns this node's resources, without most of those that simply run. */
export function awakeOf({ mine, awake }: Lrm): ServiceRecord[] {
  const resources: ServiceRecord[] = [];
  for (const sid of awake) {
    const resource = mine.get(sid);
    if (resource !== undefined) resources.push(resource);
  }
  return resources;
}

/** Must be called after a monitor has found a settled resource still running. That only reschedules it. */
export function noteRoutine(lrm: Lrm, { nextMonitorMs }: LocalResource): void {
  const { idle } = lrm;
  lrm.idle =
    idle === null || idle.isHeldBack || rightsOf[idle.standing].stopsAll
      ? null
      : { ...idle, untilMs: Math.min(idle.untilMs, nextMonitorMs) };
}

/** True if the resource is assigned to this boot of the node, and may run here. */
export function isMine(lrm: Lrm, resource: ServiceRecord): boolean {
  return resource.nodeId === lrm.selfId && resource.bootId === lrm.bootId && mayRun(resource.state);
}

/** True if a move may bring the resource here, or an interrupted one has. */
export function isIncoming(lrm: Lrm, resource: ServiceRecord): boolean {
  const moving = resource.state === 'migrate' || resource.state === 'fence';
  return moving && resource.targetId === lrm.selfId && resource.targetBootId === lrm.bootId;
}

/** True if, according to the cluster's record, this boot of the node may be running the resource. */
export function mayBeHere({ selfId, bootId }: Lrm, resource: ServiceRecord): boolean {
  const isHost = resource.nodeId === selfId && resource.bootId === bootId;
  return isHost || (resource.targetId === selfId && resource.targetBootId === bootId);
}

/** Makes the next monitor due now. */
export function hastenMonitor(lrm: Lrm, local: LocalResource): void {
  local.nextMonitorMs = 0;
  wake(lrm, local.sid);
  noteChange(lrm, false);
}

/** Does the resource run here, wholly or partly, or should it? */
export function isHere({ mine, incoming }: Lrm, local: LocalResource): boolean {
  return isActive(local) || mine.has(local.sid) || incoming.some(({ sid }) => sid === local.sid);
}

/**
 * The next probe resumes it. That waits until the resource is assigned here, because the source may still correct the
 * log.
 */
export function isDueToResume(lrm: Lrm, resource: ServiceRecord): boolean {
  return resource.isToResume === true && resource.state === 'started' && isMine(lrm, resource);
}

/** The resource will arrive here paused, because of an I/O error on its old node. */
export function notePausedOnError({ resources }: Lrm, { sid }: ServiceRecord): void {
  const local = resources.get(sid);
  if (local !== undefined) local.arrivesPaused = true;
}

/** Applies an observation to the resource's state (states.ts). */
export function observe(lrm: Lrm, local: LocalResource, observation: Observation): void {
  const { unknown, unconfirmed, present } = lrm;
  wake(lrm, local.sid);
  local.state = stateAfter(local.state, observation);
  if (conditionOf(local) === 'unknown') unknown.add(local.sid);
  else unknown.delete(local.sid);
  if (isStopped(local)) present.delete(local.sid);
  else {
    present.add(local.sid);
    unconfirmed.delete(local.sid);
  }
  noteForeign(lrm, local.sid);
}

export function noteForeign({ present, mine, foreign }: Lrm, sid: string): void {
  if (present.has(sid) && !mine.has(sid)) foreign.add(sid);
  else foreign.delete(sid);
}

/** Returns the operation in progress on the resource, if any. */
export function operationOf({ operations }: Lrm, { operationId }: LocalResource): Operation | undefined {
  return operationId === null ? undefined : operations.get(operationId)?.operation;
}

/** Monitors the resource again, after the current operation if there is one. */
export function pollAgain(lrm: Lrm, local: LocalResource): void {
  if (local.operationId !== null) local.freshness = 'stale';
  observe(lrm, local, 'suspected');
}

/** Probes everything again that was seen stopped here. It may have been started manually since. */
export function probeAll(lrm: Lrm): void {
  for (const local of lrm.resources.values()) if (isStopped(local)) pollAgain(lrm, local);
  noteChange(lrm);
}

/** Like `probeAll`, but a probe that is in progress does not count either: a VM may have arrived since it began. */
export function probeForArrivals(lrm: Lrm): void {
  for (const { sid, operation } of lrm.operations.values()) {
    const local = lrm.resources.get(sid);
    if (local !== undefined && operation === 'monitor' && lrm.unknown.has(sid)) pollAgain(lrm, local);
  }
  probeAll(lrm);
}

/** The log now names everything that this boot may run, so it can stand in for a probe that this node is unable to run. */
export function trustLog(lrm: Lrm): void {
  if (lrm.firstInformedId <= lrm.nextOperationId) return;
  lrm.firstInformedId = lrm.nextOperationId;
  for (const sid of lrm.unknown) {
    const request = lrm.resources.get(sid)?.request;
    if (request?.backOff?.cause === 'no-answer') request.backOff = null;
    wake(lrm, sid);
  }
  noteChange(lrm, false);
}

/** Probes the resources of the other nodes again. */
export function probeForeign(lrm: Lrm): void {
  for (const local of lrm.resources.values()) {
    if (isStopped(local) && !isMine(lrm, local.record)) pollAgain(lrm, local);
  }
  noteChange(lrm);
}

/** From now on, no resource counts as seen running (standing.ts). */
export function forgetRuns({ resources }: Lrm): void {
  for (const local of resources.values()) local.runningSinceMs = 0;
}
