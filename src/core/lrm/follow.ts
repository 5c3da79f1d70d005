/** Adopts a new committed state: which resources are assigned here, and which have to be probed again. */

import { compareText } from '../names.js';
import type { Entry } from '../protocol/messages.js';
import type { ClusterState, Command, ServiceRecord } from '../state/cluster-state.js';
import { isSameIdentity } from '../state/pending-change.js';
import { hasBoundedProbeWait, needsProbes } from '../state/probes.js';
import type { LocalResource } from './local-resource.js';
import { newLocalResource } from './local-resource.js';
import type { Lrm } from './lrm.js';
import {
  isDueToResume,
  isHere,
  isIncoming,
  isMine,
  mayBeHere,
  noteChange,
  noteForeign,
  observe,
  pollAgain,
  wake,
} from './lrm.js';
import { newRequest } from './request.js';
import { conditionOf, hasVanished, isRunning, isStopped } from './states.js';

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
  const resource = 'sid' in command ? state.services[command.sid] : undefined;
  if (resource === undefined || resource.state === 'ignored') return false;
  // This also changes the resources that depend on the removed one.
  if (command.type === 'resource-remove') return false;
  const known = lrm.resources.get(resource.sid);
  const wasHere = known !== undefined && isHere(lrm, known);
  followResource(lrm, resource, since);
  if (wasHere || lrm.present.has(resource.sid) || isMine(lrm, resource) || isIncoming(lrm, resource)) noteChange(lrm);
  else if (lrm.idle?.isHeldBack || lrm.dependants.has(resource.sid)) noteChange(lrm, false);
  return true;
}

function followAll(lrm: Lrm, state: ClusterState, since: readonly Entry[] | null): void {
  lrm.mine.clear();
  lrm.awake.clear();
  lrm.incoming = [];
  lrm.dependants.clear();
  let managed = 0;
  for (const resource of Object.values(state.services)) {
    if (resource.state === 'ignored') {
      noteForeign(lrm, resource.sid);
      noteRequirements(lrm, resource);
      continue;
    }
    managed++;
    followResource(lrm, resource, since);
  }
  if (lrm.resources.size > managed || lrm.isWitness) forgetUnmanaged(lrm, state);
}

function noteRequirements({ dependants }: Lrm, { sid, requires }: ServiceRecord): void {
  for (const required of requires) dependants.set(required, (dependants.get(required) ?? new Set<string>()).add(sid));
}

function noteAssignment(lrm: Lrm, resource: ServiceRecord): void {
  const { sid } = resource;
  if (isMine(lrm, resource)) lrm.mine.set(sid, resource);
  else {
    lrm.mine.delete(sid);
    lrm.awake.delete(sid);
  }
  const others = lrm.incoming.filter((each) => each.sid !== sid);
  lrm.incoming = isIncoming(lrm, resource) ? [...others, resource].sort((a, b) => compareText(a.sid, b.sid)) : others;
  noteForeign(lrm, sid);
  wake(lrm, sid);
}

function forgetUnmanaged(lrm: Lrm, { services }: ClusterState): void {
  for (const { sid, operationId } of lrm.resources.values()) {
    const isManaged = services[sid] !== undefined && services[sid].state !== 'ignored';
    if (isManaged || operationId !== null) continue;
    lrm.resources.delete(sid);
    lrm.unknown.delete(sid);
    lrm.unconfirmed.delete(sid);
    lrm.present.delete(sid);
    lrm.foreign.delete(sid);
    lrm.off.delete(sid);
  }
}

function followResource(lrm: Lrm, resource: ServiceRecord, since: readonly Entry[] | null): void {
  noteAssignment(lrm, resource);
  lrm.newestIndex = Math.max(lrm.newestIndex, resource.addedIndex);
  if (needsProbes(resource)) lrm.newestStartIndex = Math.max(lrm.newestStartIndex, resource.uid);
  noteRequirements(lrm, resource);
  if (lrm.isWitness && !lrm.resources.has(resource.sid) && !mayBeHere(lrm, resource)) return;
  if (isMine(lrm, resource)) lrm.timed.add(resource.sid);
  const isOff = resource.state === 'stopped';
  if (isOff !== lrm.off.has(resource.sid)) {
    if (isOff) lrm.off.add(resource.sid);
    else lrm.off.delete(resource.sid);
    // The first one in the queue may be due earlier now.
    lrm.idle = null;
  }
  const known = lrm.resources.get(resource.sid);
  if (known === undefined) {
    addResource(lrm, resource);
    return;
  }
  if (!isArriving(lrm, resource)) known.arrivesPaused = false;
  if (!isMine(lrm, resource)) forgetRun(lrm, known);
  if (known.record === resource) return;
  if (!sameResource(known.record, resource)) {
    if (known.lastKnown === 'stopped') known.lastKnown = null;
    if (known.operationId === null) addResource(lrm, resource);
    else pollAgain(lrm, known);
    return;
  }
  const before = known.record;
  if (known.operationId === null) known.record = resource;
  if (known.request.uid === resource.uid) return;
  known.request = newRequest(resource.uid);
  // It may have been stopped and the watchdog released since it last ran here, so that run gives no right to restart it.
  if (!isRunning(known)) known.runningSinceMs = 0;
  // A migrating resource comes and goes without an operation by this node, so it has to be probed.
  const isMoving = isIncoming(lrm, resource) || (resource.state === 'fence' && resource.targetBootId !== null);
  const hasMoved = isIncoming(lrm, before) || (isMine(lrm, resource) && mayHaveArrived(lrm, before, since));
  const moves = isMoving || hasMoved;
  // Another node owns it now, so this one will not stop it. Without another probe, it would never count as stopped
  // here.
  const isLeftOpen = conditionOf(known) === 'broken' && !isMine(lrm, resource);
  // It may have been started manually since the last probe, or moved to another node.
  const isStarting = needsProbes(resource) && !hasBoundedProbeWait(resource);
  if (moves || isLeftOpen || isStarting || isDueToResume(lrm, resource)) pollAgain(lrm, known);
  if (needsProbes(resource) && isStopped(known)) {
    lrm.unconfirmed.set(resource.sid, lrm.nextOperationId);
    lrm.idle = null;
  } else lrm.unconfirmed.delete(resource.sid);
  // It may have arrived since this node saw it stopped.
  if (moves && known.lastKnown === 'stopped') known.lastKnown = null;
}

/** True from the start of a move to this node until the log says that the resource runs here. */
function isArriving(lrm: Lrm, resource: ServiceRecord): boolean {
  return isIncoming(lrm, resource) || (isMine(lrm, resource) && !resource.running);
}

/**
 * False if the resource was added again, or has another agent or other parameters: all that is known about it is then
 * void.
 */
function sameResource(a: ServiceRecord, b: ServiceRecord): boolean {
  return a.addedIndex === b.addedIndex && isSameIdentity(a, b);
}

function addResource(lrm: Lrm, resource: ServiceRecord): void {
  const local = newLocalResource(resource);
  lrm.resources.set(resource.sid, local);
  observe(lrm, local, 'undetermined');
}

/** If the resource returns to this node, its earlier run does not count. */
function forgetRun(lrm: Lrm, local: LocalResource): void {
  if (hasVanished(local)) observe(lrm, local, 'disowned');
  local.restarts = 0;
  local.supervised = null;
  local.startedMs = null;
  local.moveDeadline = null;
}
