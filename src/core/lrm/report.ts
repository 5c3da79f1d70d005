/**
 * The LRM's report to the leader, which is sent with each heartbeat, and the queries that this node itself makes of the
 * LRM.
 */

import { compareText } from '../names.js';
import type { DownService, HeldService, Looking, LrmReport, LrmResult } from '../protocol/messages.js';
import { isToBeKilled, limits, type ServiceRecord } from '../state/cluster-state.js';
import { needsProbes } from '../state/probes.js';
import type { LocalResource } from './local-resource.js';
import { isFoundEnded, isInDoubt } from './local-resource.js';
import { awakeOf, isIncoming, isMine, type Lrm, mayBeHere } from './lrm.js';
import { isUnanswered } from './request.js';
import { rightsOf, type Standing } from './standing.js';
import type { Condition } from './states.js';
import { conditionOf, hasVanished, isActive, isDown, isRunning, isWarmingUp } from './states.js';

/**
 * Returns a number that increases whenever there is something new to report. Progress through the pending probes does
 * not count: with hundreds of new resources, the node would send a heartbeat for each.
 */
export function revisionOf(lrm: Lrm): number {
  lrm.answers ??= answersOf(lrm);
  const { answers } = lrm;
  const isProbing = lrm.unknown.size + lrm.unconfirmed.size > 0;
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
  if (lrm.mine.size > 0 || lrm.incoming.length > 0) return true;
  for (const sid of lrm.present) {
    const local = lrm.resources.get(sid);
    // The manager assigns a stray to this node only when the node is protected.
    if (local !== undefined && (isRunning(local) || mayBeLeftOver(lrm, local))) return true;
  }
  return false;
}

/** True if the resource was left running here while it was ignored, and every probe has failed since. */
function mayBeLeftOver(lrm: Lrm, { record, lastKnown, checkedMs }: LocalResource): boolean {
  return lastKnown === null && checkedMs > 0 && mayBeHere(lrm, record);
}

/**
 * True if no managed resource runs here, none is being started or stopped, and none may arrive by a move. A routine
 * probe of a stopped resource does not count, or a node that has released its resources would retract that with each
 * one.
 * @param unprobed how many resources in an unknown state the caller accounts for
 */
export function allStopped({ operations, incoming, present }: Lrm, areMovesOver = false, unprobed = 0): boolean {
  if ((incoming.length > 0 && !areMovesOver) || present.size > unprobed) return false;
  for (const { operation } of operations.values()) if (operation !== 'monitor') return false;
  return true;
}

/** True if a managed resource is known to be running here, whoever started it. */
export function isSomethingRunning({ resources, present }: Lrm): boolean {
  return [...present].some((sid) => isActive(resources.get(sid) ?? { state: 'stopped' }));
}

/** This node knows for every managed resource that was added up to this log index whether it runs here. */
export function probedThroughOf({ state, unknown, newestIndex }: Lrm): number {
  let through = newestIndex;
  for (const sid of unknown) {
    const resource = state?.services[sid];
    if (resource !== undefined) through = Math.min(through, resource.addedIndex - 1);
  }
  return through;
}

/** This node has probed again every resource whose start was requested up to this log index. */
export function reprobedThroughOf({ state, unknown, unconfirmed, newestStartIndex }: Lrm): number {
  let through = newestStartIndex;
  for (const sid of [...unknown, ...unconfirmed.keys()]) {
    const resource = state?.services[sid];
    if (resource !== undefined && needsProbes(resource)) through = Math.min(through, resource.uid - 1);
  }
  return through;
}

/** Returns the pending probes; null if there are none, or too many for a heartbeat. */
export function probingOf({ unknown, unconfirmed, newestIndex, newestStartIndex }: Lrm): Looking | null {
  const count = unknown.size + unconfirmed.size;
  if (count === 0 || count > limits.probesListed) return null;
  return { sids: [...unknown, ...unconfirmed.keys()], addedIndex: newestIndex, startIndex: newestStartIndex };
}

/** Returns what this node has to say about single resources. */
export function newsOf(lrm: Lrm, standing: Standing) {
  const notable = awakeOf(lrm).sort((a, b) => compareText(a.sid, b.sid));
  return {
    results: results(lrm, standing, notable),
    strays: strays(lrm),
    remains: foreign(lrm, 'broken'),
    unseen: unseen(lrm, notable),
    down: down(lrm, notable),
    delays: delaysOf(lrm, notable),
  };
}

/** The same as `newsOf` without its shortcuts. The simulator compares the two. */
export function newsInFull(lrm: Lrm, standing: Standing): ReturnType<typeof newsOf> {
  const all = [...lrm.mine.values()].sort((a, b) => compareText(a.sid, b.sid));
  return {
    results: results(lrm, standing, all),
    strays: foreign(lrm, 'running', lrm.present),
    remains: foreign(lrm, 'broken', lrm.present),
    unseen: unseen(lrm, all),
    down: down(lrm, all),
    delays: delaysOf(lrm, all),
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

/**
 * Returns the resources here that wait for others or for storage, that others wait for, whose migration time is up, and that
 * their supervisor keeps restarting.
 */
function delaysOf(
  lrm: Lrm,
  among: readonly ServiceRecord[],
): Pick<LrmReport, 'held' | 'warmingUp' | 'probesOverdue' | 'outOfTime' | 'storageWaits' | 'crashing'> {
  const held: HeldService[] = [];
  const warmingUp: string[] = [];
  const probesOverdue: string[] = [];
  const outOfTime: string[] = [];
  const storageWaits: { sid: string; detail: string }[] = [];
  const crashing: Required<DownService>[] = [];
  for (const { sid, maxCrashes } of among) {
    const local = lrm.resources.get(sid);
    if (local === undefined) continue;
    const { blocker, storageWait } = local.request;
    if (blocker !== null) held.push({ sid, by: blocker.sid, role: blocker.role });
    if (isWarmingUp(local)) warmingUp.push(sid);
    if (local.isProbeOverdue) probesOverdue.push(sid);
    if (local.moveDeadline === 'passed') outOfTime.push(sid);
    if (storageWait !== null) storageWaits.push({ sid, detail: storageWait });
    const { supervised, restarts: crashes } = local;
    if (supervised !== null && (crashes > 1 || maxCrashes === 1))
      crashing.push({ sid, detail: supervised.cause.slice(0, limits.obstacleText), crashes });
  }
  return {
    ...(held.length > 0 && { held }),
    ...(warmingUp.length > 0 && { warmingUp }),
    ...(probesOverdue.length > 0 && { probesOverdue }),
    ...(outOfTime.length > 0 && { outOfTime }),
    ...(storageWaits.length > 0 && { storageWaits }),
    ...(crashing.length > 0 && { crashing }),
  };
}

/** Returns this node's part in the search for second copies (duplicates.ts). */
export function duplicatesOf({ duplicates }: Lrm): Pick<LrmReport, 'copies' | 'confirmed'> {
  if (duplicates.strays.size === 0 && duplicates.rivals.size === 0) return {};
  const copies = [...duplicates.strays]
    .filter(([, { isReported }]) => isReported)
    .map(([sid, { sighting, isDuplicate, isExpected, failure }]) => ({
      sid,
      ...(sighting === null ? {} : { uid: sighting.uid, sighting: sighting.id }),
      ...(isDuplicate ? { isDuplicate } : {}),
      ...(isExpected ? { isExpected } : {}),
      ...(failure === null ? {} : { failure }),
    }));
  const confirmed = [...duplicates.rivals.values()]
    .filter(({ sid, runsHere }) => runsHere && !duplicates.notNodeLocal.has(sid))
    .slice(0, limits.services)
    .map(({ sid, nodeId, sighting }) => ({ sid, nodeId, sighting }));
  return { ...(copies.length > 0 ? { copies } : {}), ...(confirmed.length > 0 ? { confirmed } : {}) };
}

/** Returns the answers to the manager's current requests, except those that are already in the committed state. */
export function results(lrm: Lrm, standing: Standing, among = awakeOf(lrm)): LrmResult[] {
  const all: LrmResult[] = [];
  for (const resource of among) {
    const local = lrm.resources.get(resource.sid);
    const outcome = local === undefined || local.request.uid !== resource.uid ? null : answerAsHost(local, resource);
    if (local !== undefined && outcome !== null) all.push(resultOf(local, outcome));
  }
  for (const resource of lrm.incoming) {
    const local = lrm.resources.get(resource.sid);
    const outcome =
      local === undefined || local.request.uid !== resource.uid ? null : answerAsTarget(local, resource, standing);
    if (local !== undefined && outcome !== null) all.push(resultOf(local, outcome));
  }
  return all;
}

function resultOf(local: LocalResource, outcome: LrmResult['outcome']): LrmResult {
  const { uid, phase, failure, ending } = local.request;
  const result = { sid: local.sid, uid, outcome, detail: failure ?? local.progress ?? local.detail };
  if ((outcome === 'left' || outcome === 'stopped') && hasVanished(local)) return { ...result, hasVanished: true };
  if (outcome === 'stopped' && ending.wasForced) return { ...result, wasForced: true };
  if (outcome === 'ready' && isRunning(local)) return { ...result, hasArrived: true };
  if (outcome === 'left' && ending.isWitnessed) return { ...result, ...ending };
  return phase === 'unable' ? { ...result, permanent: true } : result;
}

function answerAsHost(local: LocalResource, resource: ServiceRecord): LrmResult['outcome'] | null {
  const { phase, failure } = local.request;
  const condition = conditionOf(local);
  switch (resource.state) {
    case 'started':
      if (hasVanished(local)) return local.state === 'vanished' ? 'left' : null;
      if (failure !== null) return 'error';
      return condition === 'running' && local.operationId === null && !resource.running ? 'running' : null;
    case 'request_stop':
      if (phase === 'pending') return null;
      return phase === 'done' ? 'stopped' : 'error';
    case 'relocate':
      if (failure === null) return phase === 'done' ? 'stopped' : null;
      // It may die at any moment, so it cannot simply keep running here.
      if (isToBeKilled(resource) && phase !== 'spared') return 'error';
      // It could not be stopped. If it still runs, it has stayed. It may also have stopped a moment later.
      if (condition === 'unknown') return isUnanswered(local.request) ? 'error' : null;
      return condition === 'broken' ? 'error' : condition;
    case 'migrate':
      if (local.operationId !== null) return local.progress === null ? null : 'moving';
      if (condition === 'stopped') return 'left';
      // It was broken before it could leave, and could not be stopped, so it has stayed.
      if (condition === 'broken' && failure !== null) return 'running';
      return phase !== 'pending' && condition === 'running' ? 'running' : null;
    case 'fence':
      if (resource.targetBootId === null) return null;
      // It could not be stopped, so it has stayed.
      if (condition === 'broken' && failure !== null) return 'running';
      return whatIsSeen(local);
    case 'error':
      // It has ended since its stop failed, so this node need not be reset for it.
      return isFoundEnded(local, resource) ? 'stopped' : null;
    default:
      return null;
  }
}

function answerAsTarget(
  local: LocalResource,
  resource: ServiceRecord,
  standing: Standing,
): LrmResult['outcome'] | null {
  if (resource.state === 'migrate') return rightsOf[standing].starts === 'all' ? 'ready' : null;
  // It has arrived, and fails here. Once it is assigned to this node, it is restarted.
  return conditionOf(local) === 'broken' ? 'running' : whatIsSeen(local);
}

function whatIsSeen(local: LocalResource): LrmResult['outcome'] | null {
  if (local.operationId !== null) return null;
  const condition = conditionOf(local);
  return condition === 'running' || condition === 'stopped' ? condition : null;
}

/** Returns the ids of the resources that run here but are not assigned to this node. */
export function strays(lrm: Lrm): string[] {
  return foreign(lrm, 'running');
}

/** Returns this node's resources that can be neither monitored nor stopped now, with the reason. */
export function unseen(lrm: Lrm, among = awakeOf(lrm)): { readonly sid: string; readonly detail: string }[] {
  return among.flatMap(({ sid }) => {
    const local = lrm.resources.get(sid);
    return local === undefined || !isInDoubt(local) ? [] : [{ sid, detail: local.detail }];
  });
}

/**
 * Returns the resources that run here according to the log, but have crashed and are not restarted yet, with the cause.
 */
function down(lrm: Lrm, among: readonly ServiceRecord[]): DownService[] {
  return among.flatMap(({ sid, state, running }) => {
    const local = state === 'started' && running ? lrm.resources.get(sid) : undefined;
    if (local === undefined || !isDown(local)) return [];
    const hasCrashed = local.state === 'crashed' || local.state === 'failed';
    return [{ sid, detail: local.detail, ...(hasCrashed && { crashes: local.restarts }) }];
  });
}

/** Returns the ids of the resources that are in this condition here, but are not assigned to this node. */
function foreign(lrm: Lrm, condition: Condition, among = lrm.foreign): string[] {
  const found: string[] = [];
  for (const sid of among) {
    const local = lrm.resources.get(sid);
    if (local === undefined || conditionOf(local) !== condition) continue;
    const resource = lrm.state?.services[sid];
    if (resource !== undefined && !isMine(lrm, resource) && !isIncoming(lrm, resource)) found.push(sid);
  }
  return found.sort(compareText);
}
