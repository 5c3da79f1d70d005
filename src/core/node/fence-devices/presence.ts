/** Which nodes are in this node's view. */

import type { NodeRecord } from '../../state/cluster-state.js';
import type { Turn } from '../local-node.js';
import { isInView } from '../members.js';

/** A node that was powered off has left the view by then. Corosync may need that long to form a ring without it. */
export const vanishMs = 60_000;

/** Returns the boot id of the node if it is in the view, else null. */
export function presentBootId({ cluster }: Turn, nodeId: number): string | null {
  return isInView(cluster, nodeId) ? (cluster.peers.get(nodeId)?.heartbeat?.bootId ?? null) : null;
}

/** Returns a node other than this one that is missing from the view. */
export function absentOther(turn: Turn, exceptId: number): NodeRecord | undefined {
  return Object.values(turn.node.log.committed.nodes).find(
    ({ nodeId, state }) => nodeId !== exceptId && state !== 'gone' && !isInView(turn.cluster, nodeId),
  );
}
