/** Commands about what the cluster could not store of a VM, see ../unstored.ts. */

import {
  type ApplyResult,
  type ClusterState,
  type Command,
  done,
  refuse,
  type ServiceRecord,
} from '../cluster-state.js';
import { mayRun } from '../service-states.js';
import { newestDefinitionOn } from '../unstored.js';
import { noSuchResource, without } from './resources.js';

export function noteUnstored(state: ClusterState, command: Command & { type: 'service-unstored' }): ApplyResult {
  const { sid, nodeId, part } = command;
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  if (!mayReport(service, command)) return refuse('HF_CONFLICT', `${sid} has changed in the meantime`);
  const before = service.unstored;
  const isAccepted = before?.isAccepted && before.digest === part?.digest;
  state.services[sid] =
    part === null
      ? without(service, ['unstored'])
      : { ...service, unstored: { ...part, nodeId, ...(isAccepted && { isAccepted }) } };
  return done;
}

/** Like an edit, a report may come from a former owner, as long as no other node may be running the VM. */
function mayReport(
  service: ServiceRecord,
  { nodeId, part, expectUid }: Command & { type: 'service-unstored' },
): boolean {
  if (service.unstored?.nodeId === nodeId) return true;
  if (part === null || newestDefinitionOn(service) !== null) return false;
  return service.nodeId === nodeId || (service.uid === expectUid && !mayRun(service.state));
}

export function acceptOlder(
  state: ClusterState,
  { sid, digest }: Command & { type: 'resource-accept-older' },
): ApplyResult {
  const service = state.services[sid];
  if (service === undefined) return noSuchResource(sid);
  if (service.unstored?.digest !== digest)
    return refuse('HF_CONFLICT', `the definition of ${sid} has changed in the meantime: see 'holdfast status'`);
  state.services[sid] = { ...service, unstored: { ...service.unstored, isAccepted: true } };
  return done;
}

/**
 * The VM runs on this node. If it got there although only another node had its newest definition, a live migration has carried
 * that along, and this node now has to store it.
 */
export function afterRunOn(service: ServiceRecord, nodeId: number | null): ServiceRecord {
  const { unstored } = service;
  if (unstored === undefined || nodeId === null || unstored.nodeId === nodeId) return service;
  return newestDefinitionOn(service) === null
    ? without(service, ['unstored'])
    : { ...service, unstored: { ...unstored, nodeId } };
}
