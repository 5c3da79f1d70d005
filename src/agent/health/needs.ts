/** Decides whether the storage and the networks of a VM matter on a given node. */

import { typeOf } from '../../core/names.js';
import type { CompiledRules } from '../../core/placement/rules.js';
import type { ClusterState, ServiceRecord } from '../../core/state/cluster-state.js';

export function runsOn({ state, running, nodeId }: ServiceRecord, selfId: number): boolean {
  return state === 'started' && running && nodeId === selfId;
}

/** False if a strict rule keeps the resource off the node, unless it is there anyway. */
export function mayRunOn(
  { sid, nodeId, targetId }: ServiceRecord,
  self: { readonly nodeId: number; readonly name: string },
  { sets }: CompiledRules,
): boolean {
  const classes = sets.get(sid)?.choice?.classes;
  return (
    nodeId === self.nodeId || targetId === self.nodeId || (classes?.some((names) => names.includes(self.name)) ?? true)
  );
}

/**
 * True if the resource's disks may be unusable on the node by design: it depends on a resource that does not run there,
 * and that may activate a volume or mount a file system. A VM cannot do that for its host, and neither can a dependency
 * that runs on a different node from the resource.
 */
export function awaitsProvider(service: ServiceRecord, selfId: number, services: ClusterState['services']): boolean {
  if (service.running && service.nodeId === selfId) return false;
  return [...service.requires, ...service.after].some((sid) => {
    const provider = services[sid];
    if (provider === undefined || typeOf(sid) === 'vm' || runsOn(provider, selfId)) return false;
    return !(service.state === 'started' && service.running && provider.running && provider.nodeId !== service.nodeId);
  });
}
