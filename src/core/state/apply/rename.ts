/** Renames nodes in everything that refers to them by name, so that no rule ever sees a name that its node lacks. */

import { loggedNodeName, loggedNodeNamePattern } from '../../names.js';
import type { ClusterState, NodePriority } from '../cluster-state.js';
import type { Voter } from '../electorate.js';
import type { FenceDevice } from '../fence-devices.js';
import { renamesNodes } from '../needed-version.js';

/** Returns the new name of each node that the state knows under another one, by its id. */
export function newNames(state: ClusterState, voters: readonly Voter[]): Map<number, string> {
  const names = new Map<number, string>();
  for (const { nodeId, name } of renamesNodes(state) ? voters : []) {
    const old = knownName(state, nodeId);
    if (old !== undefined && old !== name) names.set(nodeId, name);
  }
  return names;
}

/** A node that joins may get the id of a removed one, whose record is kept for a while. That is no rename. */
function knownName({ nodes, electorate }: ClusterState, nodeId: number): string | undefined {
  const voter = electorate?.nodes.find((each) => each.nodeId === nodeId);
  return voter && (nodes[nodeId]?.state === 'online' ? nodes[nodeId].name : voter.name);
}

/** All names change at once, so two nodes may swap theirs. */
export function renameNodes(state: ClusterState, names: ReadonlyMap<number, string>): void {
  if (names.size === 0) return;
  const inRules = new Map<string, string>();
  for (const [nodeId, name] of names) {
    const [old = '', node] = [knownName(state, nodeId), state.nodes[nodeId]];
    if (loggedNodeNamePattern.test(loggedNodeName(name))) inRules.set(loggedNodeName(old), loggedNodeName(name));
    if (node !== undefined) state.nodes[nodeId] = { ...node, name };
  }
  for (const group of Object.values(state.groups)) state.groups[group.name] = withNames(group, inRules);
  for (const rule of Object.values(state.rules))
    if (rule.type === 'node-affinity') state.rules[rule.id] = withNames(rule, inRules);
  for (const service of Object.values(state.services)) {
    if (!service.diskLocations?.some(({ nodeId }) => names.has(nodeId))) continue;
    const diskLocations = service.diskLocations.map((each) => ({ ...each, node: names.get(each.nodeId) ?? each.node }));
    state.services[service.sid] = { ...service, diskLocations };
  }
  if (state.fenceDevices !== undefined) state.fenceDevices = renamedDevices(state.fenceDevices, names);
}

/** An operator may have listed the new name in advance. The node keeps the priority that it has had. */
function withNames<Policy extends { readonly nodes: readonly NodePriority[] }>(
  policy: Policy,
  names: ReadonlyMap<string, string>,
): Policy {
  const taken = new Set(policy.nodes.flatMap(({ name }) => names.get(name) ?? []));
  if (taken.size === 0) return policy;
  const kept = policy.nodes.filter(({ name }) => names.has(name) || !taken.has(name));
  return { ...policy, nodes: kept.map(({ name, priority }) => ({ name: names.get(name) ?? name, priority })) };
}

/** The ids stay as they are if two would become the same. */
function renamedDevices(
  devices: Readonly<Record<string, FenceDevice>>,
  names: ReadonlyMap<number, string>,
): Readonly<Record<string, FenceDevice>> {
  const renamed = new Map(
    Object.values(devices).map((device) => {
      const name = names.get(device.nodeId);
      const id = name === undefined ? device.id : name + device.id.slice(device.id.lastIndexOf('/'));
      return [id, { ...device, id }];
    }),
  );
  return renamed.size === Object.keys(devices).length ? Object.fromEntries(renamed) : devices;
}
