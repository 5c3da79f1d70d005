/**
 * Raises the cluster version once every voter runs a newer agent (§7). From then on, no node can be downgraded. Also keeps
 * this agent out of a cluster that is too old for it.
 */

import { incumbents } from '../log/compatibility.js';
import { isLive, type Peer } from '../log/membership.js';
import { isSettledLeader } from '../log/replica.js';
import { propose } from '../log/replication.js';
import { type Problem, problem } from '../problem.js';
import { notice } from '../protocol/effects.js';
import { nodeName } from '../state/electorate.js';
import { newClusterId } from '../state/lineage.js';
import { list } from '../text.js';
import { oldestVersion, releaseOf } from '../versions.js';
import type { ClusterPart, Turn } from './local-node.js';

/** The time that an operator has to notice a bad release and to downgrade. */
export const downgradeWindowMs = 3_600_000;

/** Returns the voters that are unreachable, or whose agent has not announced its version yet. */
export function unheardVoters({ electorate, peers }: ClusterPart): number[] {
  return electorate.nodes.flatMap(({ nodeId }) => (peers.get(nodeId)?.heartbeat == null ? nodeId : []));
}

export function versionDueMs({ node, cluster: { upgrade } }: Turn): number {
  if (node.log.committed.clusterVersion === undefined) return 0;
  return (upgrade?.sinceMs ?? Number.POSITIVE_INFINITY) + downgradeWindowMs;
}

export function raiseClusterVersion(turn: Turn): void {
  const { node, cluster, nowMs, wallMs, effects } = turn;
  const { replica, electorate } = cluster;
  const { clusterVersion = 0, clusterId, configurationIndex, fenceDevices } = node.log.committed;
  let common = replica.protocol;
  if (common > clusterVersion)
    for (const { nodeId } of electorate.nodes) common = Math.min(common, replica.protocols.get(nodeId) ?? 0);
  if (common <= Math.max(clusterVersion, oldestVersion)) cluster.upgrade = null;
  else if (cluster.upgrade?.version !== common) cluster.upgrade = { version: common, sinceMs: nowMs };
  if (!isSettledLeader(replica)) return;
  const { upgrade } = cluster;
  const isNewCluster = configurationIndex === 0 && fenceDevices === undefined;
  const isDue = upgrade !== null && (isNewCluster || nowMs - upgrade.sinceMs >= downgradeWindowMs);
  if (!isDue && clusterId !== undefined) return;
  // The id waits for all voters too, so a forced log cannot get another one than an absent node has.
  const areAllHeard = unheardVoters(cluster).length === 0;
  // A new log gets a version at once, because nothing may be decided without one.
  if (!areAllHeard && clusterVersion !== 0) return;
  const version = isDue && areAllHeard ? upgrade.version : Math.max(clusterVersion, oldestVersion);
  const id = areAllHeard &&
    clusterId === undefined && { clusterId: newClusterId(`${replica.incarnation} ${nowMs} ${wallMs}`) };
  propose(replica, [{ command: { type: 'cluster-version', version, ...id }, origin: null }], turn, effects);
}

/** Each return costs the other nodes a view change. */
const standBackMs = 30_000;

/** Returns why this agent takes no part until the other nodes are upgraded; null if it does. */
export function whyStandBack({ replica, peers, electorate }: ClusterPart): Problem | null {
  const names = incumbents(replica, peers).map((nodeId) => nodeName(electorate, nodeId));
  if (names.length === 0) return null;
  const release = releaseOf(oldestVersion);
  return problem(
    `this node stays out of the cluster, because the release on ${list(names)} is older than ${release}`,
    `install ${release} on all nodes first, or stop all older agents, as holdfast-upgrade(7) describes`,
  );
}

/** Leaves corosync's process group for a while if older agents run the cluster. Returns true if so. */
export function standsBack({ cluster, nowMs, effects }: Turn): boolean {
  const why = whyStandBack(cluster);
  if (why === null) return false;
  // Its first heartbeat may show a log that excludes them.
  const isAwaited = (peer: Peer): boolean => peer.heartbeat === null && isLive(peer, cluster.selfId, nowMs);
  if ([...cluster.peers.values()].some(isAwaited)) return false;
  notice(effects, 'cluster', 'error', why.text);
  effects.push({ type: 'leave', forMs: standBackMs });
  return true;
}
