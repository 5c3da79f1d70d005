/** Commands about fence devices, and about the nodes that they power-cycle (§2.7). */

import { isShutDown, startFirst } from '../cluster-shutdown.js';
import {
  type ApplyResult,
  type ClusterState,
  type Command,
  done,
  limits,
  provedDead,
  refuse,
} from '../cluster-state.js';
import { isDeviceQuorum, isQuorum } from '../electorate.js';
import { controlsSameHost, type DeviceSettings, devicesOf, type FenceDevice } from '../fence-devices.js';
import { mayRun } from '../service-states.js';
import { refuseTooLarge, sizeOfParameters } from '../settings-size.js';

export function setDevice(state: ClusterState, device: DeviceSettings, mode: 'add' | 'set'): ApplyResult {
  const { id, nodeId, level } = device;
  const devices = state.fenceDevices ?? {};
  const old = devices[id];
  if (mode === 'add' && old !== undefined)
    return refuse('HF_EXISTS', `fence device ${id} already exists: change it with 'holdfast fence set'`);
  if (mode === 'set' && old === undefined) return noSuchDevice(id);
  const busy = busyWith(state, nodeId) ?? (old === undefined ? null : busyWith(state, old.nodeId));
  // The power-off of a suspended node is repeated for ever, and may be failing because of its credentials.
  const isRepair = old !== undefined && state.nodes[nodeId]?.isSuspended && controlsSameHost(old, device);
  if (busy !== null && !isRepair) return busy;
  if (state.nodes[nodeId] === undefined)
    return refuse('HF_NOT_FOUND', `there is no node with id ${nodeId}: add it first`);
  if (old === undefined && Object.keys(devices).length >= limits.fenceDevices) {
    return refuse('HF_CONFLICT', `there are already ${limits.fenceDevices} fence devices: remove some first`);
  }
  const tooLarge = refuseTooLarge(state, sizeOfParameters(old?.parameters ?? {}), sizeOfParameters(device.parameters));
  if (tooLarge !== null) return tooLarge;
  if (old !== undefined && controlsSameHost(old, device)) {
    state.fenceDevices = { ...devices, [id]: { ...old, ...device } };
    return done;
  }
  // The node may have another power supply now, so the whole level has to be validated again.
  const levels = [level, ...(old?.level === undefined ? [] : [old.level])];
  state.fenceDevices = { ...withoutProof(devices, nodeId, levels), [id]: { ...device, machine: null, problem: '' } };
  return done;
}

export function removeDevice(state: ClusterState, id: string): ApplyResult {
  const { [id]: device, ...others } = state.fenceDevices ?? {};
  if (device === undefined) return noSuchDevice(id);
  const busy = busyWith(state, device.nodeId);
  if (busy !== null) return busy;
  // The remaining devices may not cut all of the node's power supplies.
  const left = withoutProof(others, device.nodeId, [device.level]);
  if (Object.keys(left).length > 0) state.fenceDevices = left;
  else delete state.fenceDevices;
  return done;
}

function withoutProof(
  devices: Readonly<Record<string, FenceDevice>>,
  nodeId: number,
  levels: readonly number[],
): Record<string, FenceDevice> {
  const entries = Object.values(devices).map((device): [string, FenceDevice] => {
    const isMeant = device.nodeId === nodeId && levels.includes(device.level);
    return [device.id, isMeant ? { ...device, machine: null, problem: '' } : device];
  });
  return Object.fromEntries(entries);
}

/** The devices that have powered a node off also have to power it on. */
function busyWith(state: ClusterState, nodeId: number): ApplyResult | null {
  const node = state.nodes[nodeId];
  // While a lost node is being powered on, a failing device can be corrected.
  const isFree = node?.power === undefined || (node.power.phase === 'on' && node.power.testedLevel === null);
  return isFree ? null : refuse('HF_BUSY', powerCycleInProgress(node.name));
}

export function powerCycleInProgress(name: string): string {
  return `${name} is being power-cycled by its fence devices: wait until 'holdfast status' no longer shows that`;
}

function noSuchDevice(id: string): ApplyResult {
  return refuse('HF_NOT_FOUND', `there is no fence device ${id}: 'holdfast fence list' shows them`);
}

/** Records the result of a validation or check of some devices. Those that were removed meanwhile are skipped. */
export function markDevices(state: ClusterState, command: Command & { type: 'fence-device-judged' }): ApplyResult {
  const { ids, machine, problem } = command;
  const marked = { ...state.fenceDevices };
  for (const id of ids) {
    const device = marked[id];
    if (device !== undefined) marked[id] = { ...device, machine, problem };
  }
  if (Object.keys(marked).length > 0) state.fenceDevices = marked;
  return done;
}

export function stepPower(state: ClusterState, command: Command & { type: 'node-power' }): ApplyResult {
  const { nodeId, bootId, phase, testedLevel, endsMaintenance, isCancelled } = command;
  const node = state.nodes[nodeId];
  if (node === undefined) return refuse('HF_NOT_FOUND', `there is no node with id ${nodeId}`);
  const { power, isValidationCancelled, ...rest } = node;
  if (phase !== 'off') {
    if (power?.bootId !== bootId) return refuse('HF_CONFLICT', `${node.name} is not being power-cycled`);
    state.nodes[nodeId] = {
      ...rest,
      ...(phase !== 'done' && { power: { bootId, phase, testedLevel } }),
      ...((isCancelled || isValidationCancelled) && { isValidationCancelled: true }),
    };
    return done;
  }
  if (power !== undefined) return refuse('HF_BUSY', powerCycleInProgress(node.name));
  if (node.bootId !== bootId) return refuse('HF_CONFLICT', `${node.name} is no longer in boot ${bootId}`);
  const refusal =
    testedLevel === null ? whyNotPowerFenced(state, nodeId, bootId) : whyNotTested(state, nodeId, testedLevel);
  if (refusal !== null) return refuse('HF_CONFLICT', refusal);
  state.nodes[nodeId] = {
    ...rest,
    maintenance: rest.maintenance && !endsMaintenance,
    power: { bootId, phase, testedLevel },
  };
  return done;
}

function whyNotPowerFenced(state: ClusterState, nodeId: number, bootId: string): string | null {
  const node = state.nodes[nodeId];
  if (node?.state === 'online') return `${node.name} is online`;
  return provedDead(state, nodeId, bootId) ? `${node?.name} is already known to run nothing` : null;
}

/** Returns why the fence devices of a node cannot be validated now, as a sentence; null if they can. */
export function whyNotTested(state: ClusterState, nodeId: number, level: number): string | null {
  const node = state.nodes[nodeId];
  if (node === undefined) return `there is no node with id ${nodeId}`;
  const { name } = node;
  if (!devicesOf(state, nodeId).some((device) => device.level === level)) {
    return `${name} has no fence devices of level ${level}: add one with 'holdfast fence add ${name}'`;
  }
  if (state.disarm !== null) return `${name} cannot be powered off while the cluster is disarmed: run 'holdfast arm'`;
  if (isShutDown(state)) return `${name} cannot be power-cycled while the cluster is shut down: ${startFirst}`;
  if (!node.maintenance) {
    return `${name} would be powered off with its resources: run 'holdfast maintenance enable ${name}' first`;
  }
  // An unmanaged resource may be running there too.
  const service = Object.values(state.services).find(
    (each) =>
      ((mayRun(each.state) || each.bootId === node.bootId) && each.nodeId === nodeId) || each.targetId === nodeId,
  );
  if (service !== undefined) return `${service.sid} is still running on ${name}: wait until it has moved, or stop it`;
  // Otherwise, there is no way to verify that the devices have powered off the right node.
  const absent = Object.values(state.nodes).find((each) => each.state === 'unknown' || each.state === 'fence');
  if (absent !== undefined) return `${absent.name} is unreachable: bring it back first`;
  const busy = Object.values(state.nodes).find((each) => each.power !== undefined);
  if (busy !== undefined) return powerCycleInProgress(busy.name);
  const others = Object.values(state.nodes).flatMap((each) =>
    each.nodeId !== nodeId && each.state === 'online' ? each.nodeId : [],
  );
  const { electorate } = state;
  if (electorate === undefined || isQuorum(electorate, others)) return null;
  // Released agents do not count the device while the votes change, and all agents must come to the same result.
  return !electorate.former && isDeviceQuorum(electorate, others)
    ? null
    : `without ${name}, the other nodes have no quorum: bring back more nodes first`;
}
