/** Checks a request to finish a rolling upgrade, and turns it into a command. */

import { HoldfastError } from '../../core/errors.js';
import { unheardVoters } from '../../core/node/cluster-version.js';
import type { ClusterPart } from '../../core/node/local-node.js';
import { nodeName } from '../../core/state/electorate.js';
import { list } from '../../core/text.js';
import { releaseOf } from '../../core/versions.js';
import { fulfilled, type PlannedChange, planned } from './planned-change.js';

/**
 * A reachable agent that is too old already fails the check that all proposals pass.
 * @param force unreachable nodes may be left behind
 */
export function planFinishUpgrade(cluster: ClusterPart, force: boolean): PlannedChange {
  const { replica, electorate } = cluster;
  const command = { type: 'cluster-version', version: replica.protocol } as const;
  if (replica.log.committed.clusterVersion === replica.protocol) return fulfilled('', command);
  const missing = unheardVoters(cluster).map((nodeId) => nodeName(electorate, nodeId));
  const final = `at cluster version ${replica.protocol}, no node can be downgraded below ${releaseOf(replica.protocol)}`;
  if (missing.length === 0) return planned('', command, [final]);
  const risk = `${list(missing)} ${missing.length === 1 ? 'is' : 'are'} unreachable, and a node that returns with an older agent is excluded until it is upgraded`;
  if (force) return planned('', command, [final, risk]);
  throw new HoldfastError('HF_CONFLICT', `${risk}: wait for all nodes, or add --force`);
}
