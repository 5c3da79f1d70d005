/** Raises the cluster version once every voter runs a newer agent (§7). From then on, no node can be downgraded. */

import { isSettledLeader } from '../log/replica.js';
import { propose } from '../log/replication.js';
import { newClusterId } from '../state/lineage.js';
import { lineageSince } from '../state/needed-version.js';
import { firstRecordedVersion } from '../versions.js';
import type { ClusterPart, Turn } from './local-node.js';

/** The time that an operator has to notice a bad release and to downgrade. */
export const downgradeWindowMs = 3_600_000;

/** Returns the voters that are unreachable, or whose agent has not announced its version yet. */
export function unheardVoters({ electorate, peers }: ClusterPart): number[] {
  return electorate.nodes.flatMap(({ nodeId }) => (peers.get(nodeId)?.heartbeat == null ? nodeId : []));
}

export function versionDueMs({ cluster: { upgrade } }: Turn): number {
  return (upgrade?.sinceMs ?? Number.POSITIVE_INFINITY) + downgradeWindowMs;
}

export function raiseClusterVersion(turn: Turn): void {
  const { node, cluster, nowMs } = turn;
  const { replica, electorate } = cluster;
  const { clusterVersion = firstRecordedVersion - 1, configurationIndex, fenceDevices } = node.log.committed;
  let version = replica.protocol;
  if (version > clusterVersion)
    for (const { nodeId } of electorate.nodes) version = Math.min(version, replica.protocols.get(nodeId) ?? 0);
  if (version <= clusterVersion) {
    cluster.upgrade = null;
    // An operator has finished the upgrade, and only the leader can choose the id.
    if (needsId(turn, clusterVersion)) proposeVersion(turn, clusterVersion);
    return;
  }
  if (cluster.upgrade?.version !== version) cluster.upgrade = { version, sinceMs: nowMs };
  const isNewCluster = configurationIndex === 0 && fenceDevices === undefined;
  const isDue = isNewCluster || nowMs - cluster.upgrade.sinceMs >= downgradeWindowMs;
  if (isDue) proposeVersion(turn, version);
}

function needsId({ node }: Turn, version: number): boolean {
  return version >= lineageSince && node.log.committed.clusterId === undefined;
}

/** It waits for all voters, so a forced log cannot get another id than the one that an absent node has. */
function proposeVersion(turn: Turn, version: number): void {
  const { cluster, nowMs, wallMs, effects } = turn;
  const { replica } = cluster;
  if (!isSettledLeader(replica) || unheardVoters(cluster).length > 0) return;
  const id = needsId(turn, version) && { clusterId: newClusterId(`${replica.incarnation} ${nowMs} ${wallMs}`) };
  propose(replica, [{ command: { type: 'cluster-version', version, ...id }, origin: null }], turn, effects);
}
