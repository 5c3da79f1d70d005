/**
 * Finds a second copy of a started resource, and stops the copy that the log does not name.
 *
 * Each node probes the resources of the other nodes: when a driver reports a change, and slowly in the background. A
 * copy that it finds may be the only one, for instance after `virsh migrate`. So it is stopped only after three
 * consecutive results, all under the same `uid`:
 *
 * 1. A probe finds it running here. Heartbeats report this sighting.
 * 2. The owner hears of the sighting, monitors its own copy, and confirms in its heartbeats that it is running.
 * 3. Another probe still finds it running here.
 *
 * Every migration or relocation by Holdfast changes the `uid`, so none of them can produce this pattern.
 */

import { sometimes } from '../marks.js';
import { typeOf } from '../names.js';
import { type Effect, notice } from '../protocol/effects.js';
import type { LrmReport } from '../protocol/messages.js';
import type { ClusterState, ServiceRecord } from '../state/cluster-state.js';
import { seeksNode } from '../state/service-states.js';
import type { Sighting, Stray } from './duplicate-memory.js';
import type { OperationOutcome } from './evidence.js';
import type { LocalResource } from './local-resource.js';
import { isIncoming, isMine, type Lrm, noteChange, observe, type Permission } from './lrm.js';
import { begin } from './reconcile.js';
import { strays } from './report.js';
import { rightsOf } from './standing.js';
import { conditionOf, isRunning, isStopped, seenRunning } from './states.js';

/** The value of `duplicate` in the detail of a notice. Alerts follow these. */
export type DuplicateUpdate = 'found' | 'proved' | 'stopped' | 'gone' | 'assigned';

/** The newest report of another member of this node's view, sent in that view. */
export interface PeerReport {
  readonly nodeId: number;
  readonly incarnation: string;
  readonly report: LrmReport;
}

/** A round of background probes begins at most this often. */
const roundMs = 60_000;
const backgroundGapMs = 5_000;
/** The shortest time between two probes of a resource that keeps changing. */
const changeGapMs = 1_000;
/** A stray is probed this often, and a failed stop is retried after this time. */
const strayIntervalMs = 5_000;
/** A sighting justifies a stop only for this long, which bounds the age of the owner's confirmation. */
const sightingMs = 30_000;

/** Processes the sightings and confirmations of the other nodes. Call it before `reconcile`. */
export function hearOfDuplicates(lrm: Lrm, peers: readonly PeerReport[], { standing }: Permission): void {
  const { rivals, strays } = lrm.duplicates;
  if (peers.length === 0 && rivals.size === 0) return;
  const ended = new Set(rivals.keys());
  for (const { nodeId, incarnation, report } of peers) {
    for (const { sid, uid, sighting } of report.copies ?? []) {
      const resource = lrm.state?.services[sid];
      if (sighting === undefined || resource?.state !== 'started' || resource.uid !== uid) continue;
      const key = `${sid} ${incarnation} ${sighting}`;
      // A node that stops everything cannot vouch for its copy.
      if (rightsOf[standing].stopsAll || !isMine(lrm, resource) || ended.delete(key)) continue;
      rivals.set(key, { sid, nodeId, sighting, firstOperationId: lrm.nextOperationId, runsHere: null });
      noteChange(lrm);
    }
    for (const confirmed of report.confirmed ?? []) {
      const stray = strays.get(confirmed.sid);
      const isForThis = confirmed.nodeId === lrm.selfId && confirmed.sighting === stray?.sighting?.id;
      if (!isForThis || stray.sighting?.phase !== 'seen') continue;
      stray.sighting.phase = 'confirmed';
      stray.sighting.firstProofId = lrm.nextOperationId;
    }
  }
  for (const key of ended) rivals.delete(key);
  if (ended.size > 0) noteChange(lrm);
}

/** Begins the probes and stops that are due. Call it after `reconcile`, whose operations come first. */
export function handleDuplicates(lrm: Lrm, permission: Permission, nowMs: number, effects: Effect[]): void {
  const { state, duplicates } = lrm;
  // A node whose log may be outdated cannot tell whose resource it sees.
  if (state === null || !rightsOf[permission.standing].isCurrent) return;
  for (const { sid, runsHere } of duplicates.rivals.values()) {
    const local = lrm.resources.get(sid);
    if (runsHere !== null || local === undefined || !isRunning(local) || local.operationId !== null) continue;
    begin(lrm, local, state.services[sid] ?? local.record, 'monitor', effects);
  }
  if (duplicates.revision !== lrm.revision) {
    duplicates.revision = lrm.revision;
    for (const sid of strays(lrm)) strayOf(lrm, sid);
  }
  for (const [sid, stray] of duplicates.strays) followStray(lrm, state, sid, stray, nowMs, effects);
  for (const sid of duplicates.changed) {
    const local = lrm.resources.get(sid);
    if (local === undefined || !isForeign(lrm, state.services[sid])) duplicates.changed.delete(sid);
    else if (nowMs >= local.checkedMs + changeGapMs && hasWorker(lrm, state, sid)) probe(lrm, state, sid, effects);
  }
  probeInBackground(lrm, state, permission, nowMs, effects);
}

/** In any state, the manager has to know of a copy here before it starts the resource. */
function isForeign(lrm: Lrm, resource: ServiceRecord | undefined): boolean {
  if (resource === undefined || lrm.state?.disarm?.phase === 'disarmed') return false;
  return !isMine(lrm, resource) && !isIncoming(lrm, resource);
}

/** True if the log assigns the resource to another node, which runs it or was lost with it. */
function isElsewhere(lrm: Lrm, resource: ServiceRecord | undefined): boolean {
  if (resource === undefined || lrm.state?.disarm?.phase === 'disarmed') return false;
  const isHeld = resource.state === 'started' || resource.state === 'fence';
  return isHeld && resource.nodeId !== lrm.selfId && resource.targetId !== lrm.selfId;
}

/** True if an addition has chosen the copy on another node. Two copies of a guest have probably written to one disk. */
function isPassedOver({ selfId }: Lrm, resource: ServiceRecord | undefined): boolean {
  if (resource?.state !== 'request_start' || resource.hasRun || resource.bootId === null) return false;
  return resource.nodeId !== selfId && !['vm', 'ct'].includes(typeOf(resource.sid));
}

function strayOf(lrm: Lrm, sid: string): Stray {
  const { duplicates, state } = lrm;
  const known = duplicates.strays.get(sid);
  if (known !== undefined) return known;
  const isExpected = isPassedOver(lrm, state?.services[sid]);
  const stray = { nextProbeMs: 0, isExpected, isReported: false, isDuplicate: false, sighting: null, failure: null };
  duplicates.strays.set(sid, stray);
  return stray;
}

function followStray(lrm: Lrm, state: ClusterState, sid: string, stray: Stray, nowMs: number, effects: Effect[]): void {
  const local = lrm.resources.get(sid);
  const resource = state.services[sid];
  if (local === undefined || resource === undefined || resource.state === 'ignored' || isStopped(local)) {
    forget(lrm, sid, 'gone', effects);
    return;
  }
  if (isMine(lrm, resource)) forget(lrm, sid, 'assigned', effects);
  if (isMine(lrm, resource) || isIncoming(lrm, resource) || local.operationId !== null) return;
  const isHeld = isElsewhere(lrm, resource);
  if (stray.sighting !== null && !(isHeld && isCurrent(stray.sighting, resource, nowMs))) {
    // Its stop is overdue, so the operator is alerted after all.
    if (stray.isExpected && nowMs - stray.sighting.atMs >= sightingMs) {
      stray.isExpected = false;
      stray.isReported = false;
    }
    stray.sighting = null;
    stray.nextProbeMs = 0;
    noteChange(lrm);
  }
  if (stray.sighting?.phase === 'proved') {
    sometimes('second-copy-stopped');
    // Another attempt needs another confirmation.
    stray.sighting = null;
    lrm.duplicates.operations.set(lrm.nextOperationId, resource.uid);
    // A forced stop, because a guest that shuts down cleanly writes more to the shared disk. A service that was merely
    // installed here too gets its usual time.
    begin(lrm, local, resource, 'stop', effects, stray.isExpected ? null : 0);
    noteChange(lrm);
    return;
  }
  const isDue = nowMs >= stray.nextProbeMs || stray.sighting?.phase === 'confirmed';
  // The manager adopts a stray only once this node is protected, which may take long. It must still be running then.
  const isStale = nowMs >= local.checkedMs + strayIntervalMs && isForeign(lrm, resource) && hasWorker(lrm, state, sid);
  if (isHeld || stray.isReported ? isDue : isStale) probe(lrm, state, sid, effects);
}

function isCurrent({ uid, atMs }: Sighting, resource: ServiceRecord, nowMs: number): boolean {
  return uid === resource.uid && nowMs - atMs < sightingMs;
}

function probeInBackground(
  lrm: Lrm,
  state: ClusterState,
  permission: Permission,
  nowMs: number,
  effects: Effect[],
): void {
  const { duplicates } = lrm;
  // The agent has just probed everything.
  duplicates.nextRoundMs ??= nowMs + roundMs;
  if (nowMs < duplicates.nextProbeMs) return;
  duplicates.nextProbeMs = nowMs + backgroundGapMs;
  if (duplicates.round.length === 0 && nowMs >= duplicates.nextRoundMs) {
    duplicates.nextRoundMs = nowMs + roundMs;
    duplicates.round = [...lrm.resources.keys()].reverse();
  }
  for (const sid of [nextDown(lrm, state, permission), nextOfRound(lrm, state)]) {
    if (sid === undefined) continue;
    // Hung probes must not use up the workers.
    const isWaiting = [...duplicates.operations.keys()].some((id) => isOfType(lrm.operations.get(id)?.sid, sid));
    if (!isWaiting && hasWorker(lrm, state, sid)) probe(lrm, state, sid, effects);
  }
}

function nextOfRound(lrm: Lrm, { services }: ClusterState): string | undefined {
  const { round } = lrm.duplicates;
  for (let sid = round.pop(); sid !== undefined; sid = round.pop()) {
    const resource = services[sid];
    const isLeftAlone = resource !== undefined && (resource.state === 'freeze' || seeksNode(resource.state));
    if (isLeftAlone ? isForeign(lrm, resource) : isElsewhere(lrm, resource)) return sid;
  }
  return undefined;
}

/**
 * A node restarts its own resources without asking the manager, perhaps after minutes of back-off. So those that it reports
 * as down are probed in turn, without waiting for a round.
 */
function nextDown(lrm: Lrm, { services }: ClusterState, { peerReports }: Permission): string | undefined {
  const reported = peerReports().flatMap(({ down = [], storageWaits = [] }) => [...down, ...storageWaits]);
  const locals = reported.flatMap(({ sid }) => (isElsewhere(lrm, services[sid]) && lrm.resources.get(sid)) || []);
  return locals.sort((a, b) => a.checkedMs - b.checkedMs)[0]?.sid;
}

function isOfType(other: string | undefined, sid: string): boolean {
  return other !== undefined && typeOf(other) === typeOf(sid);
}

function hasWorker({ operations }: Lrm, { options }: ClusterState, sid: string): boolean {
  return [...operations.values()].filter((other) => isOfType(other.sid, sid)).length < options.maxWorkers;
}

/** `reconcile` monitors a resource whose condition is unknown. */
function probe(lrm: Lrm, { services }: ClusterState, sid: string, effects: Effect[]): void {
  const local = lrm.resources.get(sid);
  const resource = services[sid];
  if (local === undefined || resource === undefined) return;
  if (local.operationId !== null || conditionOf(local) === 'unknown') return;
  lrm.duplicates.changed.delete(sid);
  lrm.duplicates.operations.set(lrm.nextOperationId, resource.uid);
  begin(lrm, local, resource, 'monitor', effects);
}

// ---- results ----

/** Handles the result of any monitor operation, which may answer the sightings of other nodes. */
export function answerRivals(
  lrm: Lrm,
  local: LocalResource,
  result: OperationOutcome,
  nowMs: number,
  effects: Effect[],
): void {
  const { sid } = local;
  const { operationId, outcome } = result;
  checkMonitorIsLocal(lrm, local, result, nowMs, effects);
  for (const rival of lrm.duplicates.rivals.values()) {
    if (rival.sid !== sid || operationId < rival.firstOperationId) continue;
    rival.runsHere = outcome === 'running';
    if (rival.runsHere && typeOf(sid) === 'ocf') lrm.duplicates.confirmedMs.set(sid, nowMs);
    noteChange(lrm);
  }
}

/**
 * A resource agent whose state is on shared storage or on a remote device reports the single copy on every node, and
 * stops it from any. That shows only when this copy stops along with the supposed duplicate, and it must not keep
 * happening.
 */
function checkMonitorIsLocal(
  lrm: Lrm,
  local: LocalResource,
  { outcome, monitorIntervalMs }: OperationOutcome,
  nowMs: number,
  effects: Effect[],
): void {
  const { sid } = local;
  const { confirmedMs, notNodeLocal } = lrm.duplicates;
  const atMs = confirmedMs.get(sid);
  if (atMs === undefined) return;
  const isRecent = nowMs - atMs <= sightingMs + 2 * monitorIntervalMs;
  const hasEnded = isRunning(local) && (outcome === 'stopped' || outcome === 'failed');
  if (!isRecent || hasEnded) confirmedMs.delete(sid);
  if (!isRecent || !hasEnded || !isMine(lrm, local.record) || notNodeLocal.has(sid)) return;
  notNodeLocal.add(sid);
  const text = `${sid} stopped here when its copy on another node was stopped, so further copies are only reported: make its resource agent monitor only the local node`;
  notice(effects, 'service', 'error', text, { sid });
}

/**
 * Handles the result of a probe that began under `uid`. Only `running` makes a stray: a resource agent may be missing
 * here, or report a stopped resource as failed.
 */
export function afterProbe(
  lrm: Lrm,
  local: LocalResource,
  uid: number,
  result: OperationOutcome,
  nowMs: number,
  effects: Effect[],
): void {
  const { sid } = local;
  const { operationId, outcome } = result;
  if (outcome === 'running' && !isRunning(local)) local.runningSinceMs = nowMs;
  if (result.outcome === 'running') observe(lrm, local, seenRunning(result));
  else if (outcome === 'stopped') observe(lrm, local, 'ended');
  else if (outcome === 'failed' && isRunning(local)) observe(lrm, local, 'left-over');
  const stray = outcome === 'running' ? strayOf(lrm, sid) : lrm.duplicates.strays.get(sid);
  if (stray === undefined) return;
  noteChange(lrm);
  stray.nextProbeMs = nowMs + strayIntervalMs;
  // Whatever a failed stop has left of a second copy has to be stopped too.
  const isSeen = outcome === 'running' || (outcome === 'failed' && stray.isDuplicate);
  const resource = lrm.state?.services[sid];
  if (!isSeen || resource?.uid !== uid || !isElsewhere(lrm, resource)) {
    stray.sighting = null;
    if (isSeen) return;
    if (outcome === 'stopped' || outcome === 'failed')
      forget(lrm, sid, stray.failure === null ? 'gone' : 'stopped', effects);
    return;
  }
  stray.sighting ??= { id: operationId, uid, atMs: nowMs, phase: 'seen', firstProofId: 0 };
  if (!stray.isReported) announce(lrm, sid, stray, 'found', effects);
  stray.isReported = true;
  if (stray.sighting.phase !== 'confirmed' || operationId < stray.sighting.firstProofId) return;
  stray.sighting.phase = 'proved';
  if (!stray.isDuplicate) announce(lrm, sid, stray, 'proved', effects);
  stray.isDuplicate = true;
}

/** Handles the result of stopping a second copy. It does not answer any request from the manager. */
export function afterDuplicateStop(
  lrm: Lrm,
  local: LocalResource,
  result: OperationOutcome,
  nowMs: number,
  effects: Effect[],
): void {
  const { sid } = local;
  const stray = strayOf(lrm, sid);
  noteChange(lrm);
  if (result.outcome === 'stopped') {
    observe(lrm, local, 'ended');
    forget(lrm, sid, 'stopped', effects);
    return;
  }
  if (result.outcome === 'killed') observe(lrm, local, 'left-over');
  stray.nextProbeMs = nowMs + (result.outcome === 'killed' ? result.waitMs : strayIntervalMs);
  if (stray.failure === result.detail) return;
  stray.failure = result.detail;
  const text = `the second copy of ${sid} on this node failed to stop (${result.detail}): retrying`;
  notice(effects, 'service', 'error', text, { sid });
}

function forget(lrm: Lrm, sid: string, update: DuplicateUpdate, effects: Effect[]): void {
  const stray = lrm.duplicates.strays.get(sid);
  lrm.duplicates.strays.delete(sid);
  if (stray?.isReported !== true) return;
  noteChange(lrm);
  announce(lrm, sid, stray, update, effects);
}

function announce({ state }: Lrm, sid: string, stray: Stray, duplicate: DuplicateUpdate, effects: Effect[]): void {
  const owner = state?.nodes[state.services[sid]?.nodeId ?? 0]?.name ?? 'another node';
  if (stray.isExpected) {
    const text = `the copy of ${sid} on this node was stopped, because its addition has kept that on ${owner}`;
    if (duplicate === 'stopped') notice(effects, 'service', 'info', text, { sid });
    return;
  }
  const texts: Readonly<Record<DuplicateUpdate, string>> = {
    found: `${sid} is running on this node, but is assigned to ${owner}: this copy will be stopped if ${owner} confirms its own`,
    proved: `${sid} is running both on ${owner} and on this node: stopping the copy on this node`,
    stopped: `the second copy of ${sid} on this node was stopped: check its data`,
    gone: `the unassigned copy of ${sid} on this node has stopped, or is no longer managed`,
    assigned: `${sid}, which was found running here, is now assigned to this node`,
  };
  const level = duplicate === 'gone' || duplicate === 'assigned' ? 'info' : 'error';
  notice(effects, 'service', level, texts[duplicate], { sid, duplicate, owner });
}
