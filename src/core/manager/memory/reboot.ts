/** Selects the frozen resources that a rebooted node cannot start again, because they have grown or it has shrunk. */

import { provedDead, type ServiceRecord } from '../../state/cluster-state.js';
import { allRequirementsOf, prioritiesOf } from '../../state/dependencies.js';
import { isWanted, servicesOf } from '../input.js';
import type { Round } from '../round.js';
import { limitsMemory } from './limit.js';

export function isEvicted({ sid }: ServiceRecord, nodeId: number, round: Round): boolean {
  if (!limitsMemory(round.input.state) || !round.placement.isOverfull(nodeId)) return false;
  const evicted = round.evicted.get(nodeId) ?? evictedFrom(nodeId, round);
  round.evicted.set(nodeId, evicted);
  return evicted.has(sid);
}

/** The node keeps what fits: the highest priority first, and a requirement before its dependants. */
function evictedFrom(nodeId: number, { input, pending, placement }: Round): Set<string> {
  const { state } = input;
  const sizeOf = ({ sid }: ServiceRecord): number => placement.resource(sid)?.load?.maxMemoryBytes ?? 0;
  const hosted = pending.filter((service) => service.nodeId === nodeId);
  const frozen = hosted.filter((service) => service.state === 'freeze' && provedDead(state, nodeId, service.bootId));
  let freeBytes = (placement.node(nodeId)?.load?.memoryBytes ?? 0) - placement.reservedBytes(nodeId);
  for (const service of frozen) freeBytes += sizeOf(service);
  const priorityOf = prioritiesOf(servicesOf(input).filter(isWanted), state);
  const depthOf = (service: ServiceRecord): number => allRequirementsOf(state, service).length;
  const wanted = frozen.filter(isWanted).sort((a, b) => priorityOf(b) - priorityOf(a) || depthOf(a) - depthOf(b));
  const evicted = new Set<string>();
  for (const service of wanted) {
    const fits = sizeOf(service) <= Math.max(0, freeBytes);
    if (fits && !service.requires.some((sid) => evicted.has(sid))) freeBytes -= sizeOf(service);
    else evicted.add(service.sid);
  }
  return evicted;
}
