/**
 * Commands about the state of resources: the manager's decisions. Every node checks them against the safety rule (§2)
 * here, so a wrong decision by the manager is refused instead of carried out.
 */

import {
  type ApplyResult,
  type ClusterState,
  type Command,
  done,
  isToBeKilled,
  provedDead,
  refuse,
  type ServiceRecord,
  unmanagedIsGone,
} from '../cluster-state.js';
import {
  hasStartGate,
  managesWorkloads,
  repeatsProbes,
  tracksLastRuns,
  tracksOwnership,
  tracksReplacements,
} from '../needed-version.js';
import { stoppedForChange } from '../pending-change.js';
import { isTransition, mayRun, seeksNode } from '../service-states.js';
import { hasRoomForTpm, refuseTooLarge, sizeOfResource } from '../settings-size.js';
import { tpmClaimUidOf, tpmSourceOf } from '../tpm.js';
import { noSuchResource, restarted, withIdentity, without } from './resources.js';
import { afterRunOn } from './unstored.js';

type Move = Command & { type: 'service-state' };

export function moveService(state: ClusterState, command: Move, index: number): ApplyResult {
  const before = state.services[command.sid];
  if (before === undefined) return noSuchResource(command.sid);
  const service = endsRestart(before, command) ? restarted(before) : before;
  if (service.uid !== command.expectUid) return refuse('HF_CONFLICT', `${command.sid} has changed in the meantime`);
  const isTooNew = service.state === 'request_stop' && command.state === 'started' && !hasStartGate(state);
  if (!isTransition(service.state, command.state) || isTooNew) {
    return refuse('HF_ARGUMENT', `${command.sid} cannot change from ${service.state} to ${command.state}`);
  }
  const breach = breachOf(state, service, command);
  if (breach !== null) return refuse('HF_ARGUMENT', breach);
  const bootId = bootFor(state, service, command);
  if (mayRun(command.state) && bootId === null) {
    return refuse('HF_ARGUMENT', `node ${command.nodeId} cannot run ${command.sid}, because it is not online`);
  }
  const target = targetFor(state, service, command);
  if (command.state === 'migrate' && target.targetBootId === null) {
    return refuse('HF_ARGUMENT', `node ${command.targetId} cannot take ${command.sid}, because it is not online`);
  }
  const { hasVanished, isToResume: wasToResume } = service;
  const { isToResume = wasToResume, ...memo } = command.memo;
  state.services[command.sid] = stoppedForChange({
    ...without(service, ['rescue', 'hasVanished', 'isToResume', 'wasForced', 'isInterrupted', 'isProbing']),
    ...(leavesWhileDown(state, service, command) && { isProbing: true }),
    ...(isInterruption(state, service, command) && { isInterrupted: true }),
    ...(hasVanished && !endsSearch(service, command) && { hasVanished }),
    ...(isToResume && !isLeftToOperator(service, command) && { isToResume }),
    ...memo,
    ...target,
    state: command.state,
    nodeId: command.nodeId,
    bootId,
    uid: index,
    running: false,
    reason: command.reason,
    order: null,
    stopTimeoutS: command.state === 'stopped' ? null : service.stopTimeoutS,
    stopFailed: command.state === 'error' && (service.state === 'request_stop' || isToBeKilled(service)),
    // While it was ignored it may have been started anywhere, so the nodes have to check again.
    addedIndex: service.state === 'ignored' ? index : service.addedIndex,
  });
  return done;
}

/** A failed stop ends it too, so that the resource is recovered like any other that should run. */
function endsRestart({ isRestarting }: ServiceRecord, { state }: Move): boolean {
  return isRestarting === true && (state === 'error' || !mayRun(state));
}

function isInterruption(state: ClusterState, before: ServiceRecord, { state: next }: Move): boolean {
  const isDown = next === 'stopped' || next === 'request_start' || next === 'request_start_balance';
  const hasRun = mayRun(before.state) || before.state === 'recovery' || before.isInterrupted === true;
  return isDown && hasRun && before.requested === 'started' && hasStartGate(state);
}

/** A resource that is relocated after a failed start has been down, unlike one that is stopped for its move. */
function leavesWhileDown(cluster: ClusterState, { running }: ServiceRecord, { state }: Move): boolean {
  return state === 'relocate' && !running && repeatsProbes(cluster);
}

function endsSearch({ state, requested }: ServiceRecord, command: Move): boolean {
  const isStoppedByOperator = state === 'request_start' && command.state === 'stopped' && requested !== 'started';
  return command.state === 'started' || command.state === 'ignored' || isStoppedByOperator;
}

/** From here on, a pause may be the operator's. */
function isLeftToOperator({ requested }: ServiceRecord, { state }: Move): boolean {
  return state === 'ignored' || (state === 'stopped' && requested !== 'started');
}

/** Returns how the command would break the safety rule (§2), or null if it does not. */
function breachOf(state: ClusterState, service: ServiceRecord, command: Move): string | null {
  const { sid, nodeId, bootId, targetId } = service;
  if (command.state === 'recovery') return breachOfRecovery(state, service, command);
  const staysOnNode = command.nodeId === nodeId && mayRun(command.state);
  if (!mayRun(service.state) || staysOnNode) {
    const isRevived = service.state === 'fence' && staysOnNode && provedDead(state, nodeId, bootId);
    return isRevived ? `node ${nodeId} was declared fenced: ${sid} can only be recovered` : null;
  }
  if (service.state === 'error' && command.state === 'stopped') {
    return provedDead(state, nodeId, bootId) ? null : `${sid} may still be running on node ${nodeId}`;
  }
  // The manager sends these commands when the node has answered that it no longer runs the resource.
  if (!mayRun(command.state)) return null;
  const isMoving = service.state === 'migrate' || service.state === 'relocate' || service.state === 'fence';
  if (!isMoving || command.nodeId !== targetId) return `${sid} may still be running on node ${nodeId}`;
  if (service.state !== 'fence' || provedDead(state, nodeId, bootId)) return null;
  // The node is back, so it has answered that the resource has left it.
  return state.nodes[nodeId ?? 0]?.state === 'online' ? null : `${sid} may still be running on node ${nodeId}`;
}

/**
 * A resource can be recovered when neither its node nor the target of its move can be running it. In `migrate` the node
 * has already answered that the resource has left. In `fence` a target that is online has answered that it never
 * arrived, and an isolated one may have withdrawn from it once the source was proved dead.
 */
function breachOfRecovery(state: ClusterState, service: ServiceRecord, { isWithdrawn }: Move): string | null {
  const { sid, nodeId, bootId, targetId, targetBootId } = service;
  const targetDead = targetBootId === null || provedDead(state, targetId, targetBootId);
  const targetAnswers = targetId !== null && state.nodes[targetId]?.state === 'online';
  const hasLeft = service.state === 'migrate' || (isWithdrawn && state.nodes[nodeId ?? 0]?.state !== 'online');
  if (!hasLeft && !provedDead(state, nodeId, bootId)) return `node ${nodeId} is not declared fenced`;
  const hasTargetWithdrawn = isWithdrawn === true && provedDead(state, nodeId, bootId);
  return targetDead || ((targetAnswers || hasTargetWithdrawn) && service.state === 'fence')
    ? null
    : `${sid} may be running on node ${targetId}`;
}

/** Returns the new value of the resource's `bootId`. */
function bootFor(state: ClusterState, service: ServiceRecord, command: Move): string | null {
  const isGone = mayRun(service.state) ? provedDead : unmanagedIsGone;
  const known = isGone(state, service.nodeId, service.bootId) ? null : service.bootId;
  if (command.nodeId === null) return null;
  if (command.state === 'ignored') return known;
  // The manager keeps a resource stopped only when its node has checked.
  if (service.state === 'stopped' && command.state === 'stopped' && managesWorkloads(state)) return null;
  // A resource that was ignored may still be running on its node until the node has checked.
  if (!mayRun(command.state)) return mayRun(service.state) || command.nodeId !== service.nodeId ? null : known;
  if (command.state === 'fence') return service.bootId;
  if (mayRun(service.state) && service.nodeId === command.nodeId && service.state !== 'error' && known !== null)
    return known;
  if (service.targetBootId !== null && service.targetId === command.nodeId) {
    return provedDead(state, service.targetId, service.targetBootId) ? null : service.targetBootId;
  }
  return canHold(state, command.nodeId) ? (state.nodes[command.nodeId]?.bootId ?? null) : null;
}

function canHold(state: ClusterState, nodeId: number): boolean {
  const node = state.nodes[nodeId];
  return node?.state === 'online' && !node.fencedBootIds.includes(node.bootId);
}

type Target = Pick<ServiceRecord, 'targetId' | 'targetBootId'>;

function targetFor(state: ClusterState, service: ServiceRecord, command: Move): Target {
  const none = { targetId: null, targetBootId: null };
  if (command.targetId === null) return none;
  if (command.state === 'relocate') return { targetId: command.targetId, targetBootId: null };
  if (command.state === 'fence') return { targetId: service.targetId, targetBootId: service.targetBootId };
  if (command.state !== 'migrate') return none;
  const bootId = canHold(state, command.targetId) ? (state.nodes[command.targetId]?.bootId ?? null) : null;
  return { targetId: command.targetId, targetBootId: bootId };
}

/** Records that a resource runs on a node to which it is not assigned. This prevents a start on another node. */
export function noteFound(state: ClusterState, command: Command & { type: 'service-found' }): ApplyResult {
  const { sid, expectUid, nodeId } = command;
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  if (service.uid !== expectUid) return refuse('HF_CONFLICT', `${sid} has changed in the meantime`);
  const node = state.nodes[nodeId];
  if (mayRun(service.state) || node === undefined) {
    return refuse('HF_ARGUMENT', `${sid} is in state ${service.state}, so it is known where it runs`);
  }
  state.services[sid] = { ...service, nodeId, bootId: node.bootId };
  return done;
}

export function requestProbes(
  state: ClusterState,
  { sid, expectUid }: Command & { type: 'service-probe' },
  index: number,
): ApplyResult {
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  if (service.uid !== expectUid) return refuse('HF_CONFLICT', `${sid} has changed in the meantime`);
  // In the other states, a new `uid` would repeat a request to its node.
  if (!seeksNode(service.state) && service.state !== 'freeze' && service.state !== 'stopped')
    return refuse('HF_ARGUMENT', `${sid} is in state ${service.state}, in which it is not probed`);
  state.services[sid] = { ...service, uid: index, isProbing: true };
  return done;
}

export function applyChange(
  state: ClusterState,
  { sid, expectUid }: Command & { type: 'service-change-applied' },
  index: number,
): ApplyResult {
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  const { uid, pendingChange, removing } = service;
  if (uid !== expectUid || pendingChange === undefined || removing || service.state !== 'stopped')
    return refuse('HF_CONFLICT', `${sid} has changed in the meantime`);
  const changed = withIdentity(without(restarted(service), ['isProbing']), pendingChange, index);
  state.services[sid] = { ...changed, uid: index, bootId: null };
  return done;
}

/** The resource is running, so earlier start failures no longer count. */
export function markRunning(state: ClusterState, sid: string, uid: number): ApplyResult {
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  if (service.uid !== uid || service.state !== 'started')
    return refuse('HF_CONFLICT', `${sid} has changed in the meantime`);
  const { nodeId, definition, tpm } = service;
  const isTracked = nodeId !== null && (tracksLastRuns(state) || (definition !== '' && tracksOwnership(state)));
  const kept = without(service, service.pendingChange ? ['isToResume'] : ['isToResume', 'replaces']);
  // A field that is added to a copy gives each record its own hidden class, so this one begins as a literal.
  const marked: ServiceRecord = tracksReplacements(state) && !kept.hasRun ? { hasRun: true, ...kept } : kept;
  state.services[sid] = {
    ...afterRunOn(marked, nodeId),
    running: true,
    failedStarts: 0,
    ...(isTracked && { lastRun: { nodeId, uid }, ...(tpm && { tpm: { ...tpm, nodeId } }) }),
  };
  return done;
}

export function expireEvacuation(state: ClusterState, sid: string, uid: number): ApplyResult {
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  if (service.uid !== uid) return refuse('HF_CONFLICT', `${sid} has changed in the meantime`);
  state.services[sid] = without(service, ['rescue']);
  return done;
}

export function recordDisks(state: ClusterState, command: Command & { type: 'service-disks-located' }): ApplyResult {
  return record(state, command, { diskLocations: command.diskLocations });
}

export function recordFootprint(state: ClusterState, command: Command & { type: 'service-observed' }): ApplyResult {
  return record(state, command, { footprint: command.footprint, diskLocations: command.diskLocations });
}

export function recordClaims(state: ClusterState, command: Command & { type: 'service-claims-changed' }): ApplyResult {
  return record(state, command, { claims: command.claims });
}

function record(
  state: ClusterState,
  { sid, expectUid }: { readonly sid: string; readonly expectUid: number },
  found: Pick<ServiceRecord, 'diskLocations' | 'footprint' | 'claims'>,
): ApplyResult {
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  if (service.uid !== expectUid) return refuse('HF_CONFLICT', `${sid} has changed in the meantime`);
  const changed = { ...service, ...found };
  const tooLarge = refuseTooLarge(state, sizeOfResource(service), sizeOfResource(changed));
  if (tooLarge !== null) return tooLarge;
  state.services[sid] = changed;
  return done;
}

export function recordTpm(state: ClusterState, command: Command & { type: 'service-tpm-changed' }): ApplyResult {
  const { sid, tpm, claimUid } = command;
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  const isClaimed = claimUid !== null && claimUid === tpmClaimUidOf(service, tpm.nodeId);
  if (!isClaimed && tpm.nodeId !== tpmSourceOf(service))
    return refuse('HF_CONFLICT', `${sid} has run on another node since`);
  if (!hasRoomForTpm(state, sid, tpm.data))
    return refuse('HF_CONFLICT', `the cluster has no room for the TPM state of ${sid}: see holdfast-limits(7)`);
  // An outdated state is better than a new TPM: it usually still has the keys.
  const data = service.tpm?.id === tpm.id ? service.tpm.data : '';
  state.services[sid] = { ...service, tpm: tpm.data === '' ? { ...tpm, data, isOutdated: true } : tpm };
  return done;
}
