/** What `status` says about versions during a rolling upgrade. */

import { isTooOld, protocolOf, requiredVersion } from '../core/log/compatibility.js';
import { downgradeWindowMs, whyStandBack } from '../core/node/cluster-version.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import { problem } from '../core/problem.js';
import { nodeName } from '../core/state/electorate.js';
import { oldestVersion, releaseOf } from '../core/versions.js';
import type { VersionStatus } from './report.js';
import type { Found } from './warnings/found.js';

export function versionStatus({ log, options, cluster }: LocalNode, nowMs: number): VersionStatus {
  const version = cluster === null ? log.version : requiredVersion(cluster.replica, cluster.peers);
  const oldest = Math.max(version, oldestVersion);
  const upgrade = cluster?.upgrade ?? null;
  return {
    protocol: options.protocol,
    cluster: version,
    downgradeTo: oldest < options.protocol ? releaseOf(oldest) : null,
    finishesInMs: upgrade && Math.max(0, Math.round(upgrade.sinceMs + downgradeWindowMs - nowMs)),
    leftOut: cluster === null || whyStandBack(cluster) !== null ? [] : leftOut(cluster).map(({ name }) => name),
  };
}

/** Returns the reachable nodes whose agent cannot read the log. This node may be one of them. */
function leftOut({ replica, peers, electorate }: ClusterPart): { readonly name: string; readonly protocol: number }[] {
  const required = requiredVersion(replica, peers);
  return [...peers.values()].flatMap(({ nodeId, heartbeat }) => {
    if (heartbeat === null) return [];
    const protocol = protocolOf(heartbeat);
    const isOut = nodeId === replica.selfId ? protocol < required : isTooOld(replica, peers, nodeId);
    return isOut ? { name: nodeName(electorate, nodeId), protocol } : [];
  });
}

export function versionWarnings(cluster: ClusterPart): Found[] {
  const standBack = whyStandBack(cluster);
  if (standBack !== null) return [standBack];
  const required = requiredVersion(cluster.replica, cluster.peers);
  return leftOut(cluster).map(({ name: node, protocol }) => {
    const cause = `${node} is excluded from the cluster, because its agent speaks protocol version ${protocol} and the cluster needs ${required}`;
    return { ...problem(cause, `upgrade ${node} to ${releaseOf(required)} or later`), node };
  });
}
