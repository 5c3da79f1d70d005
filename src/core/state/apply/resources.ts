/** Commands about resources: their settings, their requested state, and moves. */

import { refuseConflict } from '../claims.js';
import { isShutDown, startFirst } from '../cluster-shutdown.js';
import type { ApplyResult, ClusterState, Command, Removal, ServiceRecord } from '../cluster-state.js';
import { done, limits, refuse } from '../cluster-state.js';
import { allRequirementsOf, cycleThrough, lostRequirement } from '../dependencies.js';
import { defersChanges, hasStartGate, managesWorkloads, tracksReplacements } from '../needed-version.js';
import { asConfigured, type Identity, isSameIdentity, stoppedForChange } from '../pending-change.js';
import { dependantsOf, rulesNaming } from '../references.js';
import { mayRun } from '../service-states.js';
import { type ResourceSettings, settingDefaults } from '../settings.js';
import { hasRoomForTpm, refuseTooLarge, sizeOfResource, totalsOf } from '../settings-size.js';
import { newestDefinitionOn, unstoredCauses, wordsForUnstored } from '../unstored.js';
import { mayBeActive } from '../workloads.js';
import { noSuchNode } from './nodes.js';
import { noSuchGroup } from './policies.js';

/**
 * New resources begin as copies of this one. It has all fields, so that V8 gives all records the same hidden class.
 * Without that, each one has its own, which takes 20 KB.
 */
const blank: ServiceRecord = {
  agent: '',
  parameters: {},
  definition: '',
  requested: 'stopped',
  failedStarts: 0,
  failedNodeIds: [],
  maintenanceNodeId: null,
  failedMoves: 0,
  sid: '',
  state: 'stopped',
  nodeId: null,
  bootId: null,
  targetId: null,
  targetBootId: null,
  uid: 0,
  running: false,
  reason: 'it was added',
  removing: false,
  stopFailed: false,
  stopTimeoutS: null,
  order: null,
  addedIndex: 0,
  ...settingDefaults,
};

type Flag =
  | 'rescue'
  | 'hasVanished'
  | 'isToResume'
  | 'wasForced'
  | 'isInterrupted'
  | 'isRestarting'
  | 'retriedAs'
  | 'probePausedUntilMs'
  | 'pendingChange'
  | 'removal'
  | 'isProbing'
  | 'hasRun'
  | 'mayBeResized'
  | 'replaces'
  | 'unstored'
  | 'drbd';

/** Copies the record only if it has such a field. V8 gives each such copy its own hidden class, which slows down every round. */
export function without(service: ServiceRecord, names: readonly Flag[]): ServiceRecord {
  if (names.every((name) => service[name] === undefined)) return service;
  const copy = { ...service };
  for (const name of names) delete copy[name];
  return copy;
}

export function noSuchResource(sid: string): ApplyResult {
  return refuse('HF_NOT_FOUND', `there is no resource ${sid}: 'holdfast status' lists them`);
}

/** @param then what to do afterwards, as a clause */
export function beingRemoved(sid: string, then = ''): string {
  return `${sid} is being removed: wait until it is gone${then}. 'holdfast explain ${sid}' says what it waits for`;
}

export function alreadyExists(state: ClusterState, sid: string): ApplyResult {
  if (state.services[sid]?.removing) return refuse('HF_EXISTS', beingRemoved(sid, ', then add it again'));
  return refuse('HF_EXISTS', `${sid} already exists: change it with 'holdfast set ${sid}'`);
}

export function waitsForItself(cycle: readonly string[]): ApplyResult {
  const text = `${cycle[0]} would wait for itself (${cycle.join(' -> ')}): remove one of these dependencies`;
  return refuse('HF_ARGUMENT', text);
}

export function addResource(
  state: ClusterState,
  command: Command & { type: 'resource-add' },
  index: number,
): ApplyResult {
  const refusal = refuseAddition(state, command);
  if (refusal !== null) return refusal;
  const added = newResource(state, command, index);
  const conflict = refuseConflict(state, added);
  if (conflict !== null) return conflict;
  state.services[command.sid] = added;
  return done;
}

/** Returns null if the resource can be added. Unlike `tryOut`, it needs no copy of the state. */
export function refuseAddition(state: ClusterState, command: Command & { type: 'resource-add' }): ApplyResult | null {
  const { sid } = command;
  if (state.services[sid] !== undefined) return alreadyExists(state, sid);
  if (totalsOf(state).count >= limits.services) {
    return refuse('HF_CONFLICT', `the cluster has the maximum of ${limits.services} resources: remove one first`);
  }
  return refuseTooLarge(state, 0, sizeOfResource(command)) ?? refuseReferences(state, sid, command);
}

export function newResource(
  state: ClusterState,
  { type: _, sid, nodeId, mayBeRunning, tpm, ...settings }: Command & { type: 'resource-add' },
  index: number,
): ServiceRecord {
  return {
    ...blank,
    ...settings,
    // Earlier parts of a batch may have taken the room.
    ...(tpm && { tpm: hasRoomForTpm(state, sid, tpm.data) ? tpm : { ...tpm, data: '' } }),
    sid,
    state: initialState[settings.requested],
    nodeId,
    bootId: (mayBeRunning && state.nodes[nodeId ?? 0]?.bootId) || null,
    uid: index,
    addedIndex: index,
  };
}

const initialState = { started: 'request_start', stopped: 'stopped', disabled: 'stopped', ignored: 'ignored' } as const;

/** Refuses settings that name a missing group or resource, or make a resource wait for itself. */
function refuseReferences(state: ClusterState, sid: string, settings: Partial<ResourceSettings>): ApplyResult | null {
  const { group, requires = [], after = [] } = settings;
  if (group !== undefined && group !== null && state.groups[group] === undefined) return noSuchGroup(group);
  const missing = [...requires, ...after].find((other) => state.services[other] === undefined);
  if (missing !== undefined)
    return refuse(
      'HF_NOT_FOUND',
      `${sid} cannot depend on ${missing}, because there is no such resource: 'holdfast status' lists them`,
    );
  const cycle = cycleThrough(state, sid, [...requires, ...after]);
  return cycle === null ? null : waitsForItself(cycle);
}

/** An operator who has set a resource to `ignored` answers for its old run. That is the way out if it cannot be stopped. */
function hasToStopFirst(state: ClusterState, { state: now, pendingChange, requested }: ServiceRecord): boolean {
  return defersChanges(state) && (mayRun(now) || (pendingChange !== undefined && requested !== 'ignored'));
}

/** With another agent or other parameters, the workload that ran until now could be neither probed nor stopped. */
function refuseNewIdentity(state: ClusterState, service: ServiceRecord, isDeferred: boolean): ApplyResult | null {
  const text = `the agent and the parameters of ${service.sid} cannot change`;
  if (isDeferred && state.disarm === null) return null;
  if (isDeferred) return refuse('HF_CONFLICT', `${text} while the cluster is disarmed: run 'holdfast arm' first`);
  if (mayRun(service.state))
    return refuse('HF_CONFLICT', `${text} in state ${service.state}: ${howToStop(state, service)}`);
  if (!tracksReplacements(state) || service.requested === 'ignored' || !mayBeActive(state, service)) return null;
  const host = state.nodes[service.nodeId ?? 0]?.name ?? 'its node';
  const remedy = `${state.disarm === null ? '' : 'arm the cluster, '}have Holdfast stop it, or stop it there and set it to ignored`;
  return refuse('HF_CONFLICT', `${text}, because it may still be running on ${host}: ${remedy}`);
}

/** Returns what has to be done before the resource's agent or parameters can be changed. */
function howToStop({ nodes }: ClusterState, { sid, state, requested, nodeId, stopFailed }: ServiceRecord): string {
  const host = nodes[nodeId ?? 0]?.name ?? 'its node';
  if (state === 'error' && stopFailed) return `${host} could not stop it, so reboot ${host} first`;
  return requested === 'started' ? `run 'holdfast disable ${sid}' first` : `wait until ${host} has stopped it`;
}

export function setResource(
  state: ClusterState,
  command: Command & { type: 'resource-set' },
  index: number,
): ApplyResult {
  const { sid, changes } = command;
  const changed = changedResource(state, command, index);
  if ('ok' in changed) return changed;
  const refusal =
    refuseReferences(state, sid, changes) ??
    (command.claims && refuseConflict(state, changed)) ??
    refuseTooLarge(state, sizeOfResource(state.services[sid] ?? blank), sizeOfResource(changed));
  if (refusal !== null) return refusal;
  state.services[sid] = changed;
  return done;
}

/** Returns the record with the changes, or the refusal if its own state does not allow them. */
export function changedResource(
  state: ClusterState,
  { sid, changes, unset, edit, claims, retriedAs }: Command & { type: 'resource-set' },
  index: number,
): ServiceRecord | ApplyResult {
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  if (service.uid !== (edit?.expectUid ?? service.uid))
    return refuse('HF_CONFLICT', `${sid} has changed in the meantime`);
  // An operator's definition is based on the stored one, and its node would discard the newer one for it.
  const newer = changes.definition !== undefined && edit === undefined ? whyNotNewest(state, service) : null;
  if (newer !== null) return refuse('HF_CONFLICT', `the definition of ${sid} cannot be replaced, because ${newer}`);
  const { agent, parameters, ...settings } = changes;
  const changesIdentity = agent !== undefined || parameters !== undefined || unset.length > 0;
  const isDeferred = changesIdentity && hasToStopFirst(state, service);
  const refusal = changesIdentity ? refuseNewIdentity(state, service, isDeferred) : null;
  if (refusal !== null) return refusal;
  const configured = asConfigured(service);
  const kept = Object.entries({ ...configured.parameters, ...parameters }).filter(([name]) => !unset.includes(name));
  if (kept.length > limits.parameters) {
    return refuse('HF_ARGUMENT', `${sid} may have at most ${limits.parameters} parameters: remove some with --unset`);
  }
  const overridden: Flag[] = changes.requested === undefined ? [] : ['isRestarting', 'isInterrupted', 'retriedAs'];
  if (changes.cpus !== undefined || changes.memoryMiB !== undefined) overridden.push('mayBeResized');
  const changed = {
    ...without(service, overridden),
    ...settings,
    ...(retriedAs && { retriedAs }),
    // An edit is not an operator's request, so it leaves a stop as it is.
    ...(edit === undefined && { stopFailed: false, stopTimeoutS: null }),
    // The operator requests another state, so earlier failures no longer count.
    failedStarts: changes.requested === undefined ? service.failedStarts : 0,
    failedNodeIds: changes.requested === undefined ? service.failedNodeIds : [],
  };
  // The claims of a pending change came with it.
  if (!changesIdentity) return stoppedForChange(claims && !service.pendingChange ? { ...changed, claims } : changed);
  const identity = {
    agent: agent ?? configured.agent,
    parameters: Object.fromEntries(kept),
    ...(claims && { claims }),
  };
  return isDeferred ? withPendingChange(changed, identity) : withIdentity(changed, identity, index);
}

/** Returns a clause with a remedy if one node has a newer definition than the cluster; otherwise null. */
function whyNotNewest(state: ClusterState, service: ServiceRecord): string | null {
  const { sid, unstored } = service;
  if (unstored === undefined || newestDefinitionOn(service) === null) return null;
  const { reason, remedy } = wordsForUnstored(state, sid, unstored);
  return `${reason}: ${remedy}`;
}

/** With another agent or other parameters it is a different resource, which may already be running somewhere. */
export function withIdentity(service: ServiceRecord, identity: Identity, index: number): ServiceRecord {
  return { ...without(service, ['isInterrupted', 'hasRun', 'pendingChange']), ...identity, addedIndex: index };
}

/** Setting the old values again cancels the change, and its restart. */
function withPendingChange(service: ServiceRecord, pendingChange: Identity): ServiceRecord {
  if (!isSameIdentity(service, pendingChange))
    return stoppedForChange({ ...service, pendingChange, failedStarts: 0, failedNodeIds: [] });
  return service.pendingChange === undefined ? service : restarted(without(service, ['pendingChange']));
}

/** Ends a restart, if there is one. */
export function restarted(service: ServiceRecord): ServiceRecord {
  return service.isRestarting ? { ...without(service, ['isRestarting']), requested: 'started' } : service;
}

export function removeResource(
  state: ClusterState,
  command: Command & { type: 'resource-remove' },
  index: number,
): ApplyResult {
  const { sid, purge } = command;
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  // One that is being removed too keeps its dependencies, so that both stop in order.
  const dependants = dependantsOf(state, sid).filter(({ removing }) => !(removing && managesWorkloads(state)));
  const [first] = dependants;
  if (first !== undefined && !purge) {
    return refuse('HF_CONFLICT', `${first.sid} depends on ${sid}: change it first, or remove ${sid} with --purge`);
  }
  // A second removal gives up the order of the stops. That is the way out if something cannot be stopped.
  const confirmed = service.removal && ({ index: service.removal.index, dependants: [], isConfirmed: true } as const);
  const removal: Removal | undefined = service.removing ? confirmed : removalOf(state, service, dependants, index);
  for (const dependant of dependants)
    if (!removal?.dependants.includes(dependant.sid)) dropDependency(state, dependant, sid);
  if (purge) purgeFromRules(state, sid);
  releaseDependants(state, service);
  state.services[sid] = {
    ...without(service, ['removal']),
    removing: true,
    stopFailed: false,
    ...(removal && { removal }),
  };
  return done;
}

/** @param others the resources that may have required it until now */
export function removalOf(
  state: ClusterState,
  service: ServiceRecord,
  others: readonly ServiceRecord[],
  index: number,
): Removal | undefined {
  const isActive = (each: ServiceRecord): boolean =>
    tracksReplacements(state) ? mayBeActive(state, each) : mayRun(each.state);
  if (!hasStartGate(state) || !isActive(service) || service.requested === 'ignored')
    return tracksReplacements(state) ? { index, dependants: [] } : undefined;
  const dependants = others.filter((other) => isActive(other) && other.requires.includes(service.sid));
  return { index, dependants: dependants.map(({ sid }) => sid) };
}

function releaseDependants(state: ClusterState, { sid, removal }: ServiceRecord): void {
  for (const each of removal?.dependants ?? []) {
    const dependant = state.services[each];
    if (dependant !== undefined) dropDependency(state, dependant, sid);
  }
}

function dropDependency({ services }: ClusterState, dependant: ServiceRecord, sid: string): void {
  const [requires, after] = [
    dependant.requires.filter((other) => other !== sid),
    dependant.after.filter((other) => other !== sid),
  ];
  services[dependant.sid] = { ...dependant, requires, after };
}

/** Also removes the rules that have no resource left. */
function purgeFromRules(state: ClusterState, sid: string): void {
  for (const rule of rulesNaming(state, sid)) {
    const resources = rule.resources.filter((other) => other !== sid);
    if (resources.length === 0) delete state.rules[rule.id];
    else state.rules[rule.id] = { ...rule, resources };
  }
}

export function stopResource(state: ClusterState, command: Command & { type: 'resource-stop' }): ApplyResult {
  const { sid, timeoutS } = command;
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  if (service.requested === 'ignored') {
    return refuse(
      'HF_CONFLICT',
      `${sid} is ignored, so Holdfast does not stop it: manage it again with 'holdfast set ${sid} --state started'`,
    );
  }
  state.services[sid] = {
    ...without(service, ['isInterrupted', 'isRestarting', 'retriedAs']),
    requested: 'stopped',
    stopTimeoutS: timeoutS,
    stopFailed: false,
  };
  return done;
}

export function restartResource(state: ClusterState, sid: string): ApplyResult {
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  // It is restarted with its requirement anyway.
  if (service.requested === 'started' && isRestartPending(state, service)) return done;
  const obstacle = whyNoRestart(state, service);
  if (obstacle !== null) return refuse('HF_CONFLICT', `${sid} cannot be restarted, because ${obstacle}`);
  state.services[sid] = { ...service, requested: 'stopped', isRestarting: true, stopTimeoutS: null };
  return done;
}

export function pauseProbe(state: ClusterState, sid: string, untilMs: number | null): ApplyResult {
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  if (service.probe === '' && untilMs !== null)
    return refuse('HF_CONFLICT', `${sid} has no health probe to pause: see 'holdfast config ${sid}'`);
  state.services[sid] =
    untilMs === null ? without(service, ['probePausedUntilMs']) : { ...service, probePausedUntilMs: untilMs };
  return done;
}

export function isRestartPending(state: ClusterState, service: ServiceRecord): boolean {
  return [service, ...allRequirementsOf(state, service)].some(({ isRestarting }) => isRestarting);
}

function whyNoRestart(state: ClusterState, service: ServiceRecord): string | null {
  const { sid, requested, removing, isRestarting } = service;
  if (state.disarm !== null) return "the cluster is disarmed: run 'holdfast arm' first";
  if (isShutDown(state)) return `the cluster is shut down: ${startFirst}`;
  if (removing) return 'it is being removed: wait until it is gone';
  if (isRestarting) return null;
  if (requested !== 'started') return `it is ${requested}: run 'holdfast start ${sid}'`;
  if (service.state === 'error') return `it is in error: run 'holdfast retry ${sid}'`;
  if (service.state !== 'started') return `its state is ${service.state}: wait until it is running`;
  // Its disks could not be checked, so it would not start again.
  if (service.unstored?.cause === 'unreadable')
    return `its definition cannot be read: ${unstoredCauses.unreadable.remedy}`;
  // Without its requirement, it could not be started again.
  const lost = lostRequirement(state, service);
  return lost === null ? null : `${lost}: start that first`;
}

export function orderMove(state: ClusterState, command: Command & { type: 'resource-move' }): ApplyResult {
  const { sid, kind, nodeId } = command;
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  if (state.nodes[nodeId] === undefined) return noSuchNode(nodeId);
  if (service.removing) return refuse('HF_CONFLICT', `${sid} is being removed`);
  state.services[sid] = { ...service, order: { kind, nodeId } };
  return done;
}

export function dropOrder(state: ClusterState, command: Command & { type: 'service-order-dropped' }): ApplyResult {
  const service = state.services[command.sid];
  if (service === undefined) return noSuchResource(command.sid);
  if (service.uid !== command.expectUid) return refuse('HF_CONFLICT', `${command.sid} has changed in the meantime`);
  state.services[command.sid] = { ...service, order: null };
  return done;
}

export function forgetService(state: ClusterState, sid: string, expectUid: number): ApplyResult {
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  // The operator has vouched for it, see manager/services/removals.ts.
  const isGivenUp = service.state === 'error' && service.stopFailed;
  if (service.uid !== expectUid || !service.removing || (mayRun(service.state) && !isGivenUp)) {
    return refuse('HF_CONFLICT', `${sid} is not stopped yet`);
  }
  releaseDependants(state, service);
  delete state.services[sid];
  return done;
}
