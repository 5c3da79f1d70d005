/**
 * What remains of an entry that a forced quorum drops. Decisions are made again, but the nodes have acted on facts:
 * which boot holds a lease, how long its reset may take, and which cluster it belongs to. Without those, a resource
 * could start elsewhere too early. They are set directly, because the code that applies the entry may be the bug.
 */

import type { ClusterState, Command, NodeRecord } from '../state/cluster-state.js';

export function keepFacts(state: ClusterState, command: Command): void {
  if (command.type === 'node-up') keepRegistration(state, command);
  if (command.type === 'node-unprotected') {
    const node = state.nodes[command.nodeId];
    if (node?.bootId === command.bootId)
      state.nodes[node.nodeId] = { ...node, unprotected: true, ...(command.isEnded && { isEnded: true }) };
  }
  if (command.type === 'node-suspended') {
    const node = state.nodes[command.nodeId];
    if (node?.bootId === command.bootId) state.nodes[node.nodeId] = { ...node, isSuspended: true };
  }
  if (command.type === 'cluster-version') {
    state.clusterVersion = Math.max(state.clusterVersion ?? 0, command.version);
    if (command.clusterId !== undefined) state.clusterId ??= command.clusterId;
  }
}

/** The leader registers a boot only when the previous one holds nothing, so the entry itself is the proof of that. */
function keepRegistration(
  { nodes }: ClusterState,
  { nodeId, name, bootId, fenceBoundMs }: Command & { type: 'node-up' },
): void {
  const old = nodes[nodeId];
  if (old?.fencedBootIds.includes(bootId)) return;
  const unprotected = old?.bootId === bootId && old.unprotected;
  const registration = { nodeId, name, bootId, fenceBoundMs, unprotected, releasedBootId: null };
  const blank: Pick<NodeRecord, 'fencedBootIds' | 'maintenance'> & Partial<NodeRecord> = {
    fencedBootIds: [],
    maintenance: false,
  };
  const { isEnded: _, isSuspended: _wasSuspended, hasFailedReading: _failed, ...kept } = old ?? blank;
  nodes[nodeId] = { ...kept, ...registration, state: 'online' };
}
