/** When this node asks the others to prefer another leader (log/candidates.ts). */

import type { ClusterPart, LocalNode } from './local-node.js';
import { isWitness } from './members.js';
import { lacksDeviceVote } from './quorum-device/vote.js';

/** Older agents follow the lowest id, whatever its role. */
export function leadsLast(node: LocalNode, cluster: ClusterPart): boolean {
  const isUnfit = isWitness(cluster, cluster.selfId) || lacksDeviceVote(node, cluster);
  return isUnfit && node.log.committed.clusterVersion !== undefined;
}
