/** Checks requested changes to fence devices, and turns them into commands. */

import { isDeepStrictEqual } from 'node:util';
import { HoldfastError } from '../../core/errors.js';
import { nearestName } from '../../core/names.js';
import { whyNotTested } from '../../core/state/apply/fence-devices.js';
import type { ClusterState, NodeRecord } from '../../core/state/cluster-state.js';
import { addressOf, devicesOf, type FenceDevice, levelsOf } from '../../core/state/fence-devices.js';
import type { PoweredBy } from '../../ports/fence-devices.js';
import { knownNode } from '../known-nodes.js';
import type { FenceAdd, FenceSet } from './bodies.js';
import { type ChangeContext, fulfilled, type PlannedChange, planned } from './planned-change.js';

export async function planFenceAdd(
  context: ChangeContext,
  { node, level, agent, parameters: typed }: FenceAdd,
): Promise<PlannedChange> {
  const { nodeId, name } = fencedNode(context, node);
  const { parameters, warnings } = await context.fenceDevices.examine({ agent, parameters: typed });
  const existing = devicesOf(context.state, nodeId).find(
    (each) => each.level === level && each.agent === agent && addressOf(each.parameters) === addressOf(parameters),
  );
  if (existing !== undefined) return planRepeatedAdd(existing, parameters);
  const numbers = devicesOf(context.state, nodeId).map(({ id }) => Number(id.slice(id.lastIndexOf('/') + 1)));
  const id = `${name}/${Math.max(0, ...numbers) + 1}`;
  const device = { id, nodeId, level, agent, parameters };
  return planned(id, { type: 'fence-device-set', device, mode: 'add' }, warnings);
}

export function fencedNode({ state, isWitness }: ChangeContext, given: string): NodeRecord {
  const node = knownNode(state, given);
  if (!isWitness(node.nodeId)) return node;
  throw new HoldfastError('HF_CONFLICT', `${node.name} is a witness, which is never fenced and needs no fence device`);
}

function planRepeatedAdd(existing: FenceDevice, parameters: PoweredBy['parameters']): PlannedChange {
  const { machine: _machine, problem: _problem, ...device } = existing;
  const { id } = device;
  if (!isDeepStrictEqual({ ...device.parameters }, { ...parameters })) {
    throw new HoldfastError(
      'HF_EXISTS',
      `this device already exists as ${id}, with different parameters: change them with 'holdfast fence set ${id}'`,
    );
  }
  return fulfilled(id, { type: 'fence-device-set', device, mode: 'set' });
}

export async function planFenceSet(
  context: ChangeContext,
  id: string,
  { level, parameters: typed, unset }: FenceSet,
): Promise<PlannedChange> {
  const known = deviceNamed(context.state, id);
  const missing = unset.find((name) => !Object.hasOwn(known.parameters, name));
  if (missing !== undefined)
    throw new HoldfastError('HF_ARGUMENT', `${id} has no parameter ${missing}: 'holdfast fence list' shows them`);
  const kept = Object.fromEntries(Object.entries(known.parameters).filter(([name]) => !unset.includes(name)));
  const { agent } = known;
  const { parameters, warnings } = await context.fenceDevices.examine({ agent, parameters: { ...kept, ...typed } });
  const device = { id, nodeId: known.nodeId, level: level ?? known.level, agent, parameters };
  return planned(id, { type: 'fence-device-set', device, mode: 'set' }, warnings);
}

export function planFenceRemove({ state }: ChangeContext, id: string): PlannedChange {
  return planned(id, { type: 'fence-device-remove', id: deviceNamed(state, id).id });
}

/** Without a level, the first unvalidated one is validated, or else the first one. */
export function planFenceValidate(
  { state, mayGoDown }: ChangeContext,
  node: string,
  level?: number,
  endsMaintenance = false,
): PlannedChange {
  const { nodeId, name, bootId, state: now } = knownNode(state, node);
  const levels = levelsOf(state, nodeId);
  const next = levels.find((devices) => devices.some(({ machine }) => machine === null)) ?? levels[0];
  const testedLevel = level ?? next?.[0]?.level ?? 1;
  const refusal = now === 'online' ? whyNotTested(state, nodeId, testedLevel) : `${name} is not online: bring it back`;
  if (refusal !== null) throw new HoldfastError('HF_CONFLICT', refusal);
  // The quorum device may be unreachable, or a disk full, which the log does not know.
  if (mayGoDown([nodeId])?.isSafe === false) {
    const why = `without ${name}, the other nodes would have no quorum`;
    throw new HoldfastError('HF_CONFLICT', `${why}: bring back the missing votes first, which 'holdfast status' names`);
  }
  return planned(name, {
    type: 'node-power',
    nodeId,
    bootId,
    phase: 'off',
    testedLevel,
    ...(endsMaintenance && { endsMaintenance }),
  });
}

/** @throws HF_NOT_FOUND with the most similar name */
function deviceNamed({ fenceDevices = {} }: ClusterState, id: string): FenceDevice {
  const device = Object.hasOwn(fenceDevices, id) ? fenceDevices[id] : undefined;
  if (device !== undefined) return device;
  const near = nearestName(id, Object.keys(fenceDevices));
  const remedy = near === undefined ? "'holdfast fence list' shows them" : `did you mean ${near}?`;
  throw new HoldfastError('HF_NOT_FOUND', `there is no fence device ${id}: ${remedy}`);
}
