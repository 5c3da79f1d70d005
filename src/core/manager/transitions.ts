/** The commands with which the manager changes the state of a resource. */

import type { Command, ServiceMemo, ServiceRecord } from '../state/cluster-state.js';
import type { ServiceState } from '../state/service-states.js';

/** The commands of a round must fit into one message. What is left over is decided in the next round. */
export const commandsPerRound = 128;

/** In characters. A reason may name many nodes, and the log limits the length of a command. */
const reasonLimit = 2_048;

/** What changes with the state. The resource keeps its node and its record of failures unless they are given. */
export type Changes = Partial<ServiceMemo & Pick<ServiceRecord, 'nodeId' | 'targetId'>>;

/**
 * Returns the command that puts the resource into another state. The reason is shown in the log, in `holdfast status`
 * and in explanations: a short clause that could follow "because" and that calls the resource "it".
 */
export function transition(
  resource: ServiceRecord,
  state: ServiceState,
  why: string,
  changes: Changes = {},
): Command & { type: 'service-state' } {
  const { sid, uid: expectUid, failedStarts, failedNodeIds, maintenanceNodeId, failedMoves } = resource;
  const { nodeId = resource.nodeId, targetId = null, ...changed } = changes;
  const memo = { failedStarts, failedNodeIds, maintenanceNodeId, failedMoves, ...changed };
  return { type: 'service-state', sid, expectUid, state, nodeId, targetId, memo, reason: why.slice(0, reasonLimit) };
}

/** Keeps the hour after an evacuation running through the next change of state, which would otherwise end it. */
export function evacuationOf({ rescue }: ServiceRecord): Changes {
  return rescue === undefined ? {} : { rescue };
}

/** Puts the resource on that node, and forgets that it has left it for maintenance. */
export function arrivalOn({ maintenanceNodeId }: ServiceRecord, nodeId: number | null): Changes {
  return maintenanceNodeId === nodeId ? { nodeId, maintenanceNodeId: null } : { nodeId };
}

export function forcedReason(reason: string): string {
  return `${reason}; it did not stop in time, and was forced off`;
}

export function isToBeIgnored({ requested }: ServiceRecord): boolean {
  return requested === 'ignored';
}

export function ignore(resource: ServiceRecord): Command {
  return transition(resource, 'ignored', asRequested(resource));
}

/** The reason for an action that the manager takes only on the operator's request. */
export function asRequested({ requested, removing, isRestarting, pendingChange }: ServiceRecord): string {
  if (removing) return 'it is being removed';
  if (pendingChange && (isRestarting || requested === 'started')) return 'its parameters were changed';
  return isRestarting ? 'a restart was requested' : `the requested state is ${requested}`;
}
