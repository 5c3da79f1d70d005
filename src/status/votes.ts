/** What the status says about the votes that agents can use, and about the loss of each node. */

import { isQuorate } from '../core/log/membership.js';
import { mayGoDown, quorumLeftBy } from '../core/log/usable-votes.js';
import { attendanceOf, whyVoteIsUnusable } from '../core/node/attendance.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import { isQuorum, quorumVotes, type Votes, votesOf } from '../core/state/electorate.js';
import type { NodeStatus, StatusReport } from './report.js';

export function voteStatus(
  node: LocalNode,
  cluster: ClusterPart,
  nodeId: number,
): Pick<NodeStatus, 'quorumLeft' | 'othersKeepLeases' | 'othersNeedDevice' | 'voteProblem'> {
  if (!isQuorate(node.membership)) return { quorumLeft: null };
  const attendance = attendanceOf(node, cluster);
  const { isSafe, keepsLeases } = mayGoDown(attendance, [nodeId]);
  const otherIds = [...attendance.members.keys()].filter((id) => id !== nodeId);
  const voteProblem = attendance.members.size === 0 ? null : whyVoteIsUnusable(node, cluster, attendance, nodeId);
  return {
    quorumLeft: quorumLeftBy(attendance, nodeId),
    ...(!isSafe && keepsLeases && { othersKeepLeases: true }),
    ...(isSafe && !isQuorum(attendance.electorate, otherIds) && { othersNeedDevice: true }),
    ...(voteProblem !== null && { voteProblem }),
  };
}

/**
 * Returns the votes of the log. While they change, a quorum also needs the former ones and those of corosync's configuration,
 * so without one, this returns the first of the three that has too few.
 */
export function countedVotes({
  cluster,
  membership,
}: LocalNode): Pick<StatusReport['cluster'], 'votes' | 'expectedVotes' | 'quorumVotes'> {
  const deviceVotes = cluster?.configuration.deviceIsVoting ? cluster.configuration.deviceVotes : 0;
  const count = (side: Votes) => ({
    votes: votesOf(side, membership.quorum?.members ?? []) + deviceVotes,
    expectedVotes: side.expectedVotes,
    quorumVotes: quorumVotes(side),
  });
  if (cluster === null) return count({ nodes: [], expectedVotes: 0 });
  const { electorate, configured } = cluster;
  const sides = isQuorate(membership) ? [] : [electorate, electorate.former ?? electorate, configured];
  return sides.map(count).find((side) => side.votes < side.quorumVotes) ?? count(electorate);
}

export function unusableVotes(node: LocalNode): Pick<StatusReport['cluster'], 'unusableVotes'> {
  const { cluster, membership } = node;
  if (cluster === null || !isQuorate(membership)) return {};
  const attendance = attendanceOf(node, cluster);
  const isUnusable = (nodeId: number): boolean => whyVoteIsUnusable(node, cluster, attendance, nodeId) !== null;
  const votes = votesOf(cluster.electorate, membership.quorum?.members.filter(isUnusable) ?? []);
  return votes === 0 || attendance.members.size === 0 ? {} : { unusableVotes: votes };
}
