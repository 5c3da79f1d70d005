/** Rolling upgrades as an operator meets them: what `status` says about versions, and `holdfast upgrade finish`. */

import { HoldfastError } from '../core/errors.js';
import { isTooOld, protocolOf, requiredVersion } from '../core/log/compatibility.js';
import { list } from '../core/names.js';
import { downgradeWindowMs, unheardVoters } from '../core/node/cluster-version.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import { nodeName } from '../core/state/electorate.js';
import { releaseOf } from '../core/versions.js';
import { type PlannedChange, planned } from './planned-change.js';
import type { VersionStatus, Warning } from './status-report.js';

export function versionStatus({ log, options, cluster }: LocalNode, nowMs: number): VersionStatus {
  const version = cluster === null ? log.version : requiredVersion(cluster.replica, cluster.peers);
  const upgrade = cluster?.upgrade ?? null;
  return {
    protocol: options.protocol,
    cluster: version,
    downgradeTo: version < options.protocol ? releaseOf(version) : null,
    finishesInMs: upgrade && Math.max(0, Math.round(upgrade.sinceMs + downgradeWindowMs - nowMs)),
    leftOut: cluster === null ? [] : leftOut(cluster).map(({ name }) => name),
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

export function versionWarnings(cluster: ClusterPart): Warning[] {
  const required = requiredVersion(cluster.replica, cluster.peers);
  return leftOut(cluster).map(({ name, protocol }) => ({
    about: 'versions',
    level: 'problem',
    text: `${name} is left out of the cluster, because its agent speaks protocol version ${protocol} and the cluster needs ${required}: upgrade ${name} to ${releaseOf(required)} or later`,
  }));
}

/**
 * Agents that are reachable and too old are refused by the guard of all proposals.
 * @param force unreachable nodes may be left behind
 */
export function planFinishUpgrade(cluster: ClusterPart, force: boolean): PlannedChange {
  const { replica, electorate } = cluster;
  const command = { type: 'cluster-version', version: replica.protocol } as const;
  if (replica.log.committed.clusterVersion === replica.protocol) return { ...planned('', command), unchanged: true };
  const missing = unheardVoters(cluster).map((nodeId) => nodeName(electorate, nodeId));
  const final = `at cluster version ${replica.protocol}, no node can be downgraded below ${releaseOf(replica.protocol)}`;
  if (missing.length === 0) return planned('', command, [final]);
  const risk = `${list(missing)} ${missing.length === 1 ? 'is' : 'are'} unreachable, and a node that returns with an older agent is left out until it is upgraded`;
  if (force) return planned('', command, [final, risk]);
  throw new HoldfastError('HF_CONFLICT', `${risk}: wait for all nodes, or add --force`);
}
