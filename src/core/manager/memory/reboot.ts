/** Selects the frozen resources that a rebooted node cannot start again, because they have grown or it has shrunk. */

import { sometimes } from '../../marks.js';
import { provedDead, type ServiceRecord } from '../../state/cluster-state.js';
import { allRequirementsOf, prioritiesOf } from '../../state/dependencies.js';
import { isWanted, resourcesOf } from '../input.js';
import type { Round } from '../round.js';
import { limitsMemory } from './limit.js';

export function isEvicted({ sid }: ServiceRecord, nodeId: number, round: Round): boolean {
  if (!limitsMemory(round.state) || !round.placement.isOverfull(nodeId)) return false;
  return round.once(`evicted from ${nodeId}`, () => evictedFrom(nodeId, round)).has(sid);
}

/** The node keeps what fits: the highest priority first, and a requirement before its dependants. */
function evictedFrom(nodeId: number, { input, state, pending, placement }: Round): Set<string> {
  const sizeOf = ({ sid }: ServiceRecord): number => placement.resource(sid)?.load?.maxMemoryBytes ?? 0;
  const hosted = pending.filter((resource) => resource.nodeId === nodeId);
  const frozen = hosted.filter((resource) => resource.state === 'freeze' && provedDead(state, nodeId, resource.bootId));
  let freeBytes = (placement.node(nodeId)?.load?.memoryBytes ?? 0) - placement.reservedBytes(nodeId);
  // The others wait for their probes meanwhile, and must not be evicted for one that already has been.
  const leaving = hosted.filter((resource) => resource.state === 'request_stop');
  for (const resource of [...frozen, ...leaving]) freeBytes += sizeOf(resource);
  const priorityOf = prioritiesOf(resourcesOf(input).filter(isWanted), state);
  const depthOf = (resource: ServiceRecord): number => allRequirementsOf(state, resource).length;
  const wanted = frozen.filter(isWanted).sort((a, b) => priorityOf(b) - priorityOf(a) || depthOf(a) - depthOf(b));
  const evicted = new Set<string>();
  for (const resource of wanted) {
    const fits = sizeOf(resource) <= Math.max(0, freeBytes);
    if (fits && !resource.requires.some((sid) => evicted.has(sid))) freeBytes -= sizeOf(resource);
    else evicted.add(resource.sid);
  }
  if (evicted.size > 0) sometimes('evicted');
  return evicted;
}
