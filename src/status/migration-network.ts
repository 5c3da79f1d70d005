/** Warns of the nodes that cannot use the migration network or reach each other, before a migration needs that. */

import { brokenLink } from '../core/migration-links.js';
import { missingAddress } from '../core/migration-network.js';
import { typeOf } from '../core/names.js';
import type { ClusterPart } from '../core/node/local-node.js';
import { isWitness, memberIds } from '../core/node/members.js';
import { prefixed } from '../core/problem.js';
import type { ClusterState } from '../core/state/cluster-state.js';
import { nodeName } from '../core/state/electorate.js';
import type { Found } from './warnings/found.js';

export function migrationNetworkWarnings({ options, services }: ClusterState, cluster: ClusterPart): Found[] {
  const found = memberIds(cluster).flatMap((nodeId) => {
    const node = nodeName(cluster.electorate, nodeId);
    const missing = missingAddress(options.migrationNetwork, [[node, cluster.peers.get(nodeId)?.load]]);
    if (missing === null || isWitness(cluster, nodeId)) return [];
    return { ...prefixed(`VMs cannot be live-migrated to or from ${node}, because `, missing), node };
  });
  return found.length > 0 && Object.keys(services).some((sid) => typeOf(sid) === 'vm') ? found : [];
}

/** @param sourceIds default: all members */
export function brokenLinkWarnings(cluster: ClusterPart, sourceIds = memberIds(cluster)): Found[] {
  return sourceIds.flatMap((nodeId) => {
    const [node, links] = [nodeName(cluster.electorate, nodeId), cluster.peers.get(nodeId)?.load?.migrationLinks];
    const found = (links?.broken ?? []).flatMap((each) => brokenLink(node, links, each.node) ?? []);
    return found.map((each) => ({ ...each, node }));
  });
}
