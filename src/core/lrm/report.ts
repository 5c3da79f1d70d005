/**
 * The LRM's report to the leader, which is sent with each heartbeat, and the queries that this node itself makes of the
 * LRM.
 */

import type { DownService, HeldService, Looking, LrmReport, LrmResult } from '../protocol/messages.js';
import { isToBeKilled, limits, type ServiceRecord } from '../state/cluster-state.js';
import {
  isFoundEnded,
  isIncoming,
  isInDoubt,
  isMine,
  isSettled,
  type LocalService,
  type Lrm,
  mayBeHere,
  needsProbes,
} from './lrm.js';
import { rightsOf, type Standing } from './standing.js';

/**
 * Returns a number that increases whenever there is something new to report. Progress through the pending probes does
 * not count: with hundreds of new resources, the node would send a heartbeat for each.
 */
export function revisionOf(lrm: Lrm): number {
  lrm.answers ??= answersOf(lrm);
  const { answers } = lrm;
  const isProbing = lrm.unknown.size > 0;
  const probedThrough = isProbing ? lrm.reported.probedThrough : lrm.newestIndex;
  const lookedThrough = isProbing ? lrm.reported.lookedThrough : lrm.newestStartIndex;
  const { reported } = lrm;
  const isSame = probedThrough === reported.probedThrough && lookedThrough === reported.lookedThrough;
  if (answers === reported.answers && isSame) return lrm.revision;
  lrm.reported = { answers, probedThrough, lookedThrough };
  return ++lrm.revision;
}

/** Is something running here, possibly running, or due to run? Then this node needs a lease and an armed watchdog. */
export function needsProtection(lrm: Lrm): boolean {
  for (const { operation } of lrm.operations.values()) if (operation !== 'monitor') return true;
  if (lrm.state?.disarm?.phase === 'disarmed') return false;
  if (lrm.mine.length > 0 || lrm.incoming.length > 0) return true;
  for (const sid of lrm.present) {
    const local = lrm.services.get(sid);
    // The manager assigns a stray to this node only when the node is protected.
    if (local !== undefined && (local.condition === 'running' || mayBeLeftOver(lrm, local))) return true;
  }
  return false;
}

/** True if the resource was left running here while it was ignored, and every probe has failed since. */
function mayBeLeftOver(lrm: Lrm, { service, lastKnown, checkedMs }: LocalService): boolean {
  return lastKnown === null && checkedMs > 0 && mayBeHere(lrm, service);
}

/**
 * True if no managed resource runs here, none is being started or stopped, and none may arrive by a move. A routine
 * probe of a stopped resource does not count, or a node that has released its resources would retract that with each
 * one.
 */
export function allStopped({ operations, incoming, present }: Lrm, areMovesOver = false): boolean {
  if ((incoming.length > 0 && !areMovesOver) || present.size > 0) return false;
  for (const { operation } of operations.values()) if (operation !== 'monitor') return false;
  return true;
}

/** True if a managed resource is known to be running here, whoever started it. */
export function isSomethingRunning({ services, present }: Lrm): boolean {
  return [...present].some((sid) => ['running', 'broken'].includes(services.get(sid)?.condition ?? 'stopped'));
}

/** This node knows for every managed resource that was added up to this log index whether it runs here. */
export function probedThroughOf({ state, unknown, newestIndex }: Lrm): number {
  let through = newestIndex;
  for (const sid of unknown) {
    const service = state?.services[sid];
    if (service !== undefined) through = Math.min(through, service.addedIndex - 1);
  }
  return through;
}

/** This node has probed again every resource whose start was requested up to this log index. */
export function reprobedThroughOf({ state, unknown, newestStartIndex }: Lrm): number {
  let through = newestStartIndex;
  for (const sid of unknown) {
    const service = state?.services[sid];
    if (service !== undefined && needsProbes(service)) through = Math.min(through, service.uid - 1);
  }
  return through;
}

/** Returns the pending probes; null if there are none, or too many for a heartbeat. */
export function probingOf({ unknown, newestIndex, newestStartIndex }: Lrm): Looking | null {
  if (unknown.size === 0 || unknown.size > limits.probesListed) return null;
  return { sids: [...unknown], addedIndex: newestIndex, startIndex: newestStartIndex };
}

/** Returns what this node has to say about single resources. */
export function newsOf(lrm: Lrm, standing: Standing) {
  // Nearly all of them simply run, and one pass is enough to rule those out.
  const notable: ServiceRecord[] = [];
  let ownCopies = 0;
  for (const service of lrm.mine) {
    const local = lrm.services.get(service.sid);
    if (local?.condition === 'running' || local?.condition === 'broken') ownCopies++;
    if (local !== undefined && !simplyRuns(local, service)) notable.push(service);
  }
  const hasForeign = lrm.present.size - lrm.unknown.size !== ownCopies;
  return {
    results: results(lrm, standing, notable),
    strays: hasForeign ? strays(lrm) : [],
    remains: hasForeign ? foreign(lrm, 'broken') : [],
    unseen: unseen(lrm, notable),
    down: down(lrm, notable),
    delays: delaysOf(lrm, notable),
  };
}

function simplyRuns(local: LocalService, service: ServiceRecord): boolean {
  const isDelayed = local.hold !== null || local.storageWait !== null || local.isWarmingUp || local.isOutOfTime;
  return isSettled(local, service) && local.failure === null && !isInDoubt(local) && !isDelayed;
}

/** The same as `newsOf` without its shortcuts. The simulator compares the two. */
export function newsInFull(lrm: Lrm, standing: Standing): ReturnType<typeof newsOf> {
  return {
    results: results(lrm, standing),
    strays: strays(lrm),
    remains: foreign(lrm, 'broken'),
    unseen: unseen(lrm),
    down: down(lrm, lrm.mine),
    delays: delaysOf(lrm, lrm.mine),
  };
}

/** Returns everything that the leader has to hear at once, as a string for comparison. */
export function answersOf(lrm: Lrm): string {
  const news = newsOf(lrm, 'active');
  const all = news.results.map(({ sid, uid, outcome, detail, permanent, hasArrived }) => {
    return `${sid} ${uid} ${outcome} ${permanent ?? false} ${hasArrived ?? false} ${detail}`;
  });
  const left = news.remains.map((sid) => `remains ${sid}`);
  const hidden = news.unseen.map(({ sid, detail }) => `unseen ${sid} ${detail}`);
  const ended = news.down.map(({ sid, crashes, detail }) => `down ${sid} ${crashes} ${detail}`);
  const rest = JSON.stringify([duplicatesOf(lrm), news.delays]);
  return [...news.strays, ...left, ...hidden, ...ended, ...all, rest].join('\n');
}

/** Returns the resources here that wait for others or for storage, that others wait for, and whose migration time is up. */
function delaysOf(
  lrm: Lrm,
  among: readonly ServiceRecord[],
): Pick<LrmReport, 'held' | 'warmingUp' | 'outOfTime' | 'storageWaits'> {
  const held: HeldService[] = [];
  const warmingUp: string[] = [];
  const outOfTime: string[] = [];
  const storageWaits: { sid: string; detail: string }[] = [];
  for (const { sid } of among) {
    const local = lrm.services.get(sid);
    if (local?.hold != null) held.push({ sid, by: local.hold.sid, role: local.hold.role });
    if (local?.isWarmingUp) warmingUp.push(sid);
    if (local?.isOutOfTime) outOfTime.push(sid);
    if (local?.storageWait != null) storageWaits.push({ sid, detail: local.storageWait });
  }
  return {
    ...(held.length > 0 && { held }),
    ...(warmingUp.length > 0 && { warmingUp }),
    ...(outOfTime.length > 0 && { outOfTime }),
    ...(storageWaits.length > 0 && { storageWaits }),
  };
}

/** Returns this node's part in the search for second copies (duplicates.ts). */
export function duplicatesOf({ duplicates }: Lrm): Pick<LrmReport, 'copies' | 'confirmed'> {
  if (duplicates.strays.size === 0 && duplicates.rivals.size === 0) return {};
  const copies = [...duplicates.strays]
    .filter(([, { isReported }]) => isReported)
    .map(([sid, { sighting, isDuplicate, failure }]) => ({
      sid,
      ...(sighting === null ? {} : { uid: sighting.uid, sighting: sighting.id }),
      ...(isDuplicate ? { isDuplicate } : {}),
      ...(failure === null ? {} : { failure }),
    }));
  const confirmed = [...duplicates.rivals.values()]
    .filter(({ sid, runsHere }) => runsHere && !duplicates.notNodeLocal.has(sid))
    .slice(0, limits.services)
    .map(({ sid, nodeId, sighting }) => ({ sid, nodeId, sighting }));
  return { ...(copies.length > 0 ? { copies } : {}), ...(confirmed.length > 0 ? { confirmed } : {}) };
}

/** Returns the answers to the manager's current requests, except those that are already in the committed state. */
export function results(lrm: Lrm, standing: Standing, among = lrm.mine): LrmResult[] {
  const all: LrmResult[] = [];
  for (const service of among) {
    const local = lrm.services.get(service.sid);
    const outcome = local === undefined || local.uid !== service.uid ? null : answerAsHost(local, service);
    if (local !== undefined && outcome !== null) all.push(resultOf(local, outcome));
  }
  for (const service of lrm.incoming) {
    const local = lrm.services.get(service.sid);
    const outcome = local === undefined || local.uid !== service.uid ? null : answerAsTarget(local, service, standing);
    if (local !== undefined && outcome !== null) all.push(resultOf(local, outcome));
  }
  return all;
}

function resultOf(local: LocalService, outcome: LrmResult['outcome']): LrmResult {
  const result = { sid: local.sid, uid: local.uid, outcome, detail: local.failure ?? local.progress ?? local.detail };
  if ((outcome === 'left' || outcome === 'stopped') && local.hasVanished) return { ...result, hasVanished: true };
  if (outcome === 'stopped' && local.wasForced) return { ...result, wasForced: true };
  if (outcome === 'ready' && local.condition === 'running') return { ...result, hasArrived: true };
  if (outcome === 'left' && local.hasLeftPaused !== null) {
    return { ...result, isWitnessed: true, ...(local.hasLeftPaused && { isHalted: true }) };
  }
  return local.isUnable ? { ...result, permanent: true } : result;
}

function answerAsHost(local: LocalService, service: ServiceRecord): LrmResult['outcome'] | null {
  switch (service.state) {
    case 'started':
      if (local.hasVanished) return local.condition === 'stopped' ? 'left' : null;
      if (local.failure !== null) return 'error';
      return local.condition === 'running' && local.operationId === null && !service.running ? 'running' : null;
    case 'request_stop':
      if (local.failure !== null) return 'error';
      return local.done ? 'stopped' : null;
    case 'relocate':
      if (local.failure === null) return local.done ? 'stopped' : null;
      // It may die at any moment, so it cannot simply keep running here.
      if (isToBeKilled(service) && !local.isSpared) return 'error';
      // It could not be stopped. If it still runs, it has stayed. It may also have stopped a moment later.
      if (local.condition === 'unknown') return local.isUnanswered ? 'error' : null;
      return local.condition === 'broken' ? 'error' : local.condition;
    case 'migrate':
      if (local.operationId !== null) return local.progress === null ? null : 'moving';
      if (local.condition === 'stopped') return 'left';
      // It was broken before it could leave, and could not be stopped, so it has stayed.
      if (local.condition === 'broken' && local.failure !== null) return 'running';
      return local.done && local.condition === 'running' ? 'running' : null;
    case 'fence':
      if (service.targetBootId === null) return null;
      // It could not be stopped, so it has stayed.
      if (local.condition === 'broken' && local.failure !== null) return 'running';
      return whatIsSeen(local);
    case 'error':
      // It has ended since its stop failed, so this node need not be reset for it.
      return isFoundEnded(local, service) ? 'stopped' : null;
    default:
      return null;
  }
}

function answerAsTarget(local: LocalService, service: ServiceRecord, standing: Standing): LrmResult['outcome'] | null {
  if (service.state === 'migrate') return rightsOf[standing].starts === 'all' ? 'ready' : null;
  // It has arrived, and fails here. Once it is assigned to this node, it is restarted.
  return local.condition === 'broken' ? 'running' : whatIsSeen(local);
}

function whatIsSeen(local: LocalService): LrmResult['outcome'] | null {
  if (local.operationId !== null) return null;
  return local.condition === 'running' || local.condition === 'stopped' ? local.condition : null;
}

/** Returns the ids of the resources that run here but are not assigned to this node. */
export function strays(lrm: Lrm): string[] {
  return foreign(lrm, 'running');
}

/** Returns this node's resources that can be neither monitored nor stopped now, with the reason. */
export function unseen(lrm: Lrm, among = lrm.mine): { readonly sid: string; readonly detail: string }[] {
  return among.flatMap(({ sid }) => {
    const local = lrm.services.get(sid);
    return local === undefined || !isInDoubt(local) ? [] : [{ sid, detail: local.detail }];
  });
}

/**
 * Returns the resources that run here according to the log, but have crashed and are not restarted yet, with the cause.
 */
function down(lrm: Lrm, among: readonly ServiceRecord[]): DownService[] {
  return among.flatMap(({ sid, state, running }) => {
    const local = state === 'started' && running ? lrm.services.get(sid) : undefined;
    const isDown = local?.condition === 'stopped' || local?.condition === 'broken';
    return isDown && !local.hasVanished
      ? [{ sid, detail: local.detail, ...(local.hasFailedToRun && { crashes: local.restarts }) }]
      : [];
  });
}

/** Returns the ids of the resources that are in this condition here, but are not assigned to this node. */
function foreign(lrm: Lrm, condition: LocalService['condition']): string[] {
  const found: string[] = [];
  for (const sid of lrm.present) {
    if (lrm.services.get(sid)?.condition !== condition) continue;
    const service = lrm.state?.services[sid];
    if (service !== undefined && !isMine(lrm, service) && !isIncoming(lrm, service)) found.push(sid);
  }
  return found;
}
