/** Checks requested changes to fence devices, and turns them into commands. */

import { isDeepStrictEqual } from 'node:util';
import { HoldfastError } from '../../core/errors.js';
import { nearestName } from '../../core/names.js';
import { tryOut } from '../../core/state/apply/apply.js';
import { whyNotTested } from '../../core/state/apply/fence-devices.js';
import type { ClusterState, Command, NodeRecord } from '../../core/state/cluster-state.js';
import { type DeviceSettings, devicesOf, type FenceDevice, levelsOf } from '../../core/state/fence-devices.js';
import type { FenceDevices, PoweredBy } from '../../ports/fence-devices.js';
import { knownNode } from '../known-nodes.js';
import type { FenceAdd, FenceSet } from './bodies.js';
import { type ChangeContext, type PlannedChange, planned } from './planned-change.js';

/** In milliseconds. A working device needs a fraction of this. */
const firstAnswerMs = 8_000;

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
  const problem = await firstAnswer(context, device);
  const twin = twinWarning(context.state, device);
  const next = `it is not used until it is validated: run 'holdfast fence validate ${name}'`;
  const command = { type: 'fence-device-set', device, mode: 'add' } as const;
  return planned(id, command, [...warnings, ...twin, ...lostValidations(context.state, command), problem ?? next]);
}

export function fencedNode({ state, isWitness }: ChangeContext, given: string): NodeRecord {
  const node = knownNode(state, given);
  if (!isWitness(node.nodeId)) return node;
  throw new HoldfastError('HF_CONFLICT', `${node.name} is a witness, which is never fenced and needs no fence device`);
}

/** Warns of the devices that a batch adds or invalidates. */
export function deviceWarnings({ fenceDevices: before = {} }: ClusterState, after: ClusterState): string[] {
  return Object.values(after.fenceDevices ?? {}).flatMap((device) => {
    const { id, level, machine } = device;
    if (machine !== null || isDeepStrictEqual(device, before[id])) return [];
    return [
      ...twinWarning(after, device),
      `${id} is not used until it is validated: run '${validateCommand(id, level)}'`,
    ];
  });
}

/** The command changes nothing. It is still committed, so that a node without quorum cannot report success. */
function planRepeatedAdd(existing: FenceDevice, parameters: PoweredBy['parameters']): PlannedChange {
  const { machine: _machine, problem: _problem, ...device } = existing;
  const { id } = device;
  if (!isDeepStrictEqual({ ...device.parameters }, { ...parameters })) {
    throw new HoldfastError(
      'HF_EXISTS',
      `this device already exists as ${id}, with different parameters: change them with 'holdfast fence set ${id}'`,
    );
  }
  return { ...planned(id, { type: 'fence-device-set', device, mode: 'set' }), unchanged: true };
}

/** Warns of the devices that the command would invalidate. */
function lostValidations(state: ClusterState, command: Command): string[] {
  const { fenceDevices: after = {} } = tryOut(state, command).after;
  return Object.values(state.fenceDevices ?? {})
    .filter(({ id, machine }) => machine !== null && after[id]?.machine === null)
    .map(
      ({ id }) =>
        `${id} is no longer validated, so it is not used: run '${validateCommand(id, after[id]?.level ?? 1)}'`,
    );
}

function validateCommand(id: string, level: number): string {
  return `holdfast fence validate ${id.slice(0, id.lastIndexOf('/'))}${level === 1 ? '' : ` --level ${level}`}`;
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
  const problem = await firstAnswer(context, device);
  const command = { type: 'fence-device-set', device, mode: 'set' } as const;
  const next = `it is not used until it is validated: run '${validateCommand(id, device.level)}'`;
  const last = problem ?? (known.machine === null ? next : null);
  const all = [...warnings, ...twinWarning(context.state, device), ...lostValidations(context.state, command)];
  return planned(id, command, last === null ? all : [...all, last]);
}

/** The parameters that together identify a device's target, each with its old name. */
const addresses = [['ip', 'ipaddr'], ['ipport'], ['plug', 'port'], ['systems_uri', 'systems-uri'], ['target']];

function addressOf(parameters: PoweredBy['parameters']): string {
  return JSON.stringify(addresses.map((names) => names.map((name) => parameters[name] ?? '').join('')));
}

/** Warns if a device of another node controls the same host. */
function twinWarning({ fenceDevices = {} }: ClusterState, { id, nodeId, parameters }: Omit<DeviceSettings, 'level'>) {
  const twin = Object.values(fenceDevices).find(
    (each) => each.nodeId !== nodeId && addressOf(each.parameters) === addressOf(parameters),
  );
  return twin === undefined
    ? []
    : [`${id} has the same address as ${twin.id}, which belongs to another node: check both`];
}

/** Queries the device from this node, and returns the failure as a sentence; null if it answers. */
async function firstAnswer(
  { fenceDevices, isReal }: { readonly fenceDevices: Pick<FenceDevices, 'run'>; readonly isReal: boolean },
  device: PoweredBy & { readonly id: string },
): Promise<string | null> {
  if (!isReal) return null;
  const answer = await fenceDevices.run(device, 'status', firstAnswerMs);
  return 'problem' in answer ? `this node cannot use ${device.id}, because it ${answer.problem}` : null;
}

export function planFenceRemove({ state }: ChangeContext, id: string): PlannedChange {
  const command = { type: 'fence-device-remove', id: deviceNamed(state, id).id } as const;
  return planned(id, command, lostValidations(state, command));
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
