/** Commands about resources: their settings, their requested state, and moves. */

import {
  type ApplyResult,
  type ClusterState,
  type Command,
  done,
  hasRoomForTpm,
  limits,
  refuse,
  refuseTooLarge,
  type ServiceRecord,
  sizeOfResource,
} from '../cluster-state.js';
import { cycleThrough } from '../dependencies.js';
import { managesWorkloads } from '../needed-version.js';
import { mayRun } from '../service-states.js';
import { type ResourceSettings, settingDefaults } from '../settings.js';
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

export function noSuchResource(sid: string): ApplyResult {
  return refuse('HF_NOT_FOUND', `there is no resource ${sid}: 'holdfast status' lists them`);
}

export function alreadyExists(sid: string): ApplyResult {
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
  state.services[command.sid] = newResource(state, command, index);
  return done;
}

/** Returns null if the resource can be added. Unlike `tryOut`, it needs no copy of the state. */
export function refuseAddition(state: ClusterState, command: Command & { type: 'resource-add' }): ApplyResult | null {
  const { sid } = command;
  if (state.services[sid] !== undefined) return alreadyExists(sid);
  if (Object.keys(state.services).length >= limits.services) {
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
    refuseTooLarge(state, sizeOfResource(state.services[sid] ?? blank), sizeOfResource(changed));
  if (refusal !== null) return refusal;
  state.services[sid] = changed;
  return done;
}

/** Returns the record with the changes, or the refusal if its own state does not allow them. */
export function changedResource(
  state: ClusterState,
  { sid, changes, unset, edit }: Command & { type: 'resource-set' },
  index: number,
): ServiceRecord | ApplyResult {
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  if (service.uid !== (edit?.expectUid ?? service.uid))
    return refuse('HF_CONFLICT', `${sid} has changed in the meantime`);
  const changesIdentity = changes.agent !== undefined || changes.parameters !== undefined || unset.length > 0;
  if (mayRun(service.state) && changesIdentity) {
    const text = `the agent and the parameters of ${sid} cannot change in state ${service.state}`;
    return refuse('HF_CONFLICT', `${text}: ${howToStop(state, service)}`);
  }
  const merged = { ...service.parameters, ...changes.parameters };
  const kept = Object.entries(merged).filter(([name]) => !unset.includes(name));
  if (kept.length > limits.parameters) {
    return refuse('HF_ARGUMENT', `${sid} may have at most ${limits.parameters} parameters: remove some with --unset`);
  }
  return {
    ...service,
    ...changes,
    parameters: Object.fromEntries(kept),
    // An edit is not an operator's request, so it leaves a stop as it is.
    ...(edit === undefined && { stopFailed: false, stopTimeoutS: null }),
    // The operator requests another state, so earlier failures no longer count.
    failedStarts: changes.requested === undefined ? service.failedStarts : 0,
    failedNodeIds: changes.requested === undefined ? service.failedNodeIds : [],
    // With another agent or other parameters it is a different resource, which may already be running somewhere.
    addedIndex: changesIdentity ? index : service.addedIndex,
  };
}

export function removeResource(state: ClusterState, command: Command & { type: 'resource-remove' }): ApplyResult {
  const { sid, purge } = command;
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  // One that is being removed too keeps its dependencies, so that both stop in order.
  const dependants = Object.values(state.services).filter(
    ({ requires, after, removing }) =>
      (requires.includes(sid) || after.includes(sid)) && !(removing && managesWorkloads(state)),
  );
  const [first] = dependants;
  if (first !== undefined && !purge) {
    return refuse('HF_CONFLICT', `${first.sid} depends on ${sid}: change it first, or remove ${sid} with --purge`);
  }
  for (const dependant of dependants) {
    state.services[dependant.sid] = {
      ...dependant,
      requires: dependant.requires.filter((other) => other !== sid),
      after: dependant.after.filter((other) => other !== sid),
    };
  }
  if (purge) purgeFromRules(state, sid);
  state.services[sid] = { ...service, removing: true, stopFailed: false };
  return done;
}

/** Also removes the rules that have no resource left. */
function purgeFromRules(state: ClusterState, sid: string): void {
  for (const rule of Object.values(state.rules)) {
    if (!rule.resources.includes(sid)) continue;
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
  state.services[sid] = { ...service, requested: 'stopped', stopTimeoutS: timeoutS, stopFailed: false };
  return done;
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
  // If it could not be stopped, Holdfast abandons it: it may still be running, but it will not be started a second
  // time.
  const isGivenUp = service.state === 'error' && service.stopFailed;
  if (service.uid !== expectUid || !service.removing || (mayRun(service.state) && !isGivenUp)) {
    return refuse('HF_CONFLICT', `${sid} is not stopped yet`);
  }
  delete state.services[sid];
  return done;
}
