/** Names the resources that are down or run twice, for the metrics. It is much cheaper than the whole status. */

import { isQuorate } from '../core/log/membership.js';
import { isHeardOnDiskOnly } from '../core/node/heartbeat-disk/exchange.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import { isShutDown } from '../core/state/cluster-shutdown.js';
import type { ClusterState, ServiceRecord } from '../core/state/cluster-state.js';
import { isSameHost } from '../core/state/cluster-state.js';
import { isAlarming } from './duplicates.js';
import { resourcesIn } from './listing.js';

export interface ResourceFaults {
  /** Those that should run and are not known to, in a stable order; null if this node has no quorum, and cannot know. */
  readonly down: readonly string[] | null;
  /** Those that run on this node although they are assigned to another one. */
  readonly stray: readonly string[];
}

export function resourceFaults({ cluster, log, membership }: LocalNode, nowMs: number): ResourceFaults {
  if (cluster === null) return { down: null, stray: [] };
  const stray =
    cluster.peers
      .get(cluster.selfId)
      ?.heartbeat?.lrm.copies?.filter(isAlarming)
      .map(({ sid }) => sid) ?? [];
  return { down: isQuorate(membership) ? downIn(log.committed, cluster, nowMs) : null, stray };
}

function downIn(state: ClusterState, cluster: ClusterPart, nowMs: number): string[] {
  if (isShutDown(state)) return [];
  // For each node that is known to run its resources, the exceptions that it reports.
  const exceptions = new Map<number | null, ReadonlySet<string>>();
  for (const { nodeId, state: nodeState, unprotected } of Object.values(state.nodes)) {
    const isKept = (state.options.isolated === 'keep' || unprotected) && isHeardOnDiskOnly(cluster, nodeId, nowMs);
    const { down = [], unseen = [] } = cluster.peers.get(nodeId)?.heartbeat?.lrm ?? {};
    if (nodeState === 'online' || isKept) exceptions.set(nodeId, new Set([...down, ...unseen].map(({ sid }) => sid)));
  }
  const isDown = (service: ServiceRecord): boolean => {
    const { sid, state: now, requested, removing, running, nodeId } = service;
    if (requested !== 'started' || removing) return false;
    if (state.disarm !== null && (now === 'freeze' || now === 'ignored')) return false;
    const runs = now === 'migrate' || (now === 'started' && running && !hasRebooted(cluster, service));
    return !runs || (exceptions.get(nodeId)?.has(sid) ?? true);
  };
  return resourcesIn(state)
    .filter(isDown)
    .map(({ sid }) => sid);
}

/** True if the boot that ran the resource has ended. The log does not say so until the cluster can decide again. */
export function hasRebooted(cluster: ClusterPart | null, { nodeId, bootId }: ServiceRecord): boolean {
  if (cluster === null || nodeId === null || bootId === null) return false;
  const current = nodeId === cluster.selfId ? cluster.lrm.bootId : cluster.peers.get(nodeId)?.heartbeat?.bootId;
  return current !== undefined && current !== bootId && isSameHost(current, bootId);
}
