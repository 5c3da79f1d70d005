/**
 * The single answer to "who counts?" (§2.8). A participant is a reachable agent that can read the log
 * (log/compatibility.ts). Views are formed from participants, and a member of the view counts with the report that it
 * has sent in this view.
 */

import type { Heartbeat } from '../protocol/messages.js';
import { holdersOf, isHeldByOther } from '../state/cluster-state.js';
import type { ClusterPart, Configuration, LocalNode } from './local-node.js';

export type Role =
  /** It is not in the view. */
  | 'absent'
  /** It is in the view, and has not reported in it yet. Nothing is decided about it. */
  | 'unheard'
  /**
   * It has reported, but another host may still be running resources under its node id. It counts as absent until that
   * host is fenced.
   */
  | 'newcomer'
  | 'member';

type Known = Pick<ClusterPart, 'replica' | 'peers'>;

/** A witness votes and stores the log, but runs no resources. corosync.conf says which nodes are witnesses. */
export function isWitness(
  { configuration }: { readonly configuration: Pick<Configuration, 'witnessIds'> },
  nodeId: number,
): boolean {
  return configuration.witnessIds?.includes(nodeId) ?? false;
}

/** True if this node is a witness, and nothing is left on it from before it became one. */
export function isIdleWitness({ lrm }: Pick<ClusterPart, 'lrm'>): boolean {
  return lrm.isWitness && lrm.mine.size === 0;
}

export function memberIds({ replica }: Pick<Known, 'replica'>): number[] {
  return replica.view?.members.map(({ nodeId }) => nodeId) ?? [];
}

export function isInView({ replica }: Pick<Known, 'replica'>, nodeId: number | null): boolean {
  return replica.view?.members.some((member) => member.nodeId === nodeId) ?? false;
}

/**
 * Returns the last heartbeat of a member if it was sent in this view, by the agent that has entered the view. An older report of
 * silence could come from a node that has granted the lost node a lease since (§2.4).
 */
export function reportOf({ replica: { view }, peers }: Known, nodeId: number): Heartbeat | null {
  const heartbeat = peers.get(nodeId)?.heartbeat;
  if (heartbeat == null || heartbeat.epoch !== view?.epoch) return null;
  const isMember = view.members.some((each) => each.nodeId === nodeId && each.incarnation === heartbeat.incarnation);
  return isMember ? heartbeat : null;
}

export function roleOf({ log }: LocalNode, cluster: Known, nodeId: number): Role {
  const report = reportOf(cluster, nodeId);
  if (report === null) return isInView(cluster, nodeId) ? 'unheard' : 'absent';
  return isHeldByOther(log.committed, nodeId, report.bootId) ? 'newcomer' : 'member';
}

/** True if the boot that the log has under this node id is missing from the view. */
export function isMissing(node: LocalNode, cluster: Known, nodeId: number): boolean {
  const role = roleOf(node, cluster, nodeId);
  return role === 'absent' || role === 'newcomer';
}

/**
 * True if the committed log has resources on this node. The set is cached until the next commit, because most events
 * need it.
 */
export function isHolder({ log }: LocalNode, cluster: ClusterPart, nodeId: number): boolean {
  const { commitIndex } = log.record;
  if (cluster.holders.commitIndex !== commitIndex) cluster.holders = { commitIndex, nodeIds: holdersOf(log.committed) };
  return cluster.holders.nodeIds.has(nodeId);
}

/** A hung corosync never ends its node's view. Then only the disk shows that the others have a later one. */
export function hasCurrentView({ replica: { view }, isolation: { others } }: ClusterPart): boolean {
  return view !== null && view.epoch > (others?.epoch ?? 0);
}
