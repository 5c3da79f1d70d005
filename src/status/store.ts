/** The state of this node's store, and whether the reachable nodes have what a forced quorum needs. */

import { participants } from '../core/log/compatibility.js';
import { livePeers, type Peer } from '../core/log/membership.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import { isWitness } from '../core/node/members.js';
import { type Problem, problem } from '../core/problem.js';
import { durationText } from '../core/text.js';
import type { ReportInput } from './input.js';
import { logConflicts } from './replicas.js';
import type { StoreState } from './report.js';

export function storeState({ cluster, log }: LocalNode, nowMs: number): StoreState {
  if (cluster?.replica.storing === false) return 'failed';
  if (log.halt !== null) return 'halted';
  if (!log.record.valid) return log.record.lost ? 'lost' : 'empty';
  if (cluster === null) return 'ok';
  if (logConflicts(cluster, nowMs).length > 0) return 'conflict';
  return cluster.replica.slowSaveMs > 0 ? 'slow' : 'ok';
}

/** Returns why this node does not store the log; null if it does. A hung disk reports no error. */
export function storeProblemOf({ node, nowMs, storeProblem, stateDir }: ReportInput): Problem | null {
  const replica = node.cluster?.replica;
  if (storeProblem !== null || replica?.storing !== false) return storeProblem;
  const waitedMs = Math.max(replica.slowSaveMs, replica.unsavedSinceMs === 0 ? 0 : nowMs - replica.unsavedSinceMs);
  const cause = `a write to ${stateDir ?? 'its state directory'} has not finished within ${durationText(waitedMs)}`;
  return problem(cause, "check that disk, and the kernel's log");
}

export function presentPeers({ replica, peers, selfId }: ClusterPart, nowMs: number): readonly Peer[] {
  return livePeers(participants(replica, peers), selfId, nowMs);
}

export const onlyWitnesses = problem(
  'no reachable node can run resources, because a witness runs none',
  "check this node's network, and run 'holdfast status' on a server",
);

export const noIntactStore = problem(
  'no reachable node has an intact store, so the cluster would continue without any configuration',
  'start a node that has the store',
);

/** Returns one of these two if it forbids a forced quorum; otherwise null. */
export function forceObstacle(cluster: ClusterPart, nowMs: number): Problem | null {
  const { selfId, replica } = cluster;
  const others = presentPeers(cluster, nowMs).filter(({ nodeId }) => nodeId !== selfId);
  if (isWitness(cluster, selfId) && others.every(({ nodeId }) => isWitness(cluster, nodeId))) return onlyWitnesses;
  // A node whose store was lost has committed nothing until it gets the log of a view.
  const isIntact = replica.log.record.valid || others.some(({ heartbeat }) => (heartbeat?.commitIndex ?? 0) > 0);
  return isIntact ? null : noIntactStore;
}
