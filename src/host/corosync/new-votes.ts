/**
 * When a new node gets its vote. Corosync counts a vote as missing from the moment it is in the file. So a vote that would
 * raise the quorum waits until its node has joined. That is the vote that makes the total even, and it lets the cluster
 * survive no further loss: nothing is lost if it is given only with the next change.
 */

import { type CorosyncConf, type NewNode, withNode, withoutNode } from './conf.js';
import { withNodeKeys } from './edits.js';

/** Returns the configuration in which no node awaits its vote, with the same version. */
export function withAllVotes(conf: CorosyncConf): CorosyncConf {
  const keys = ['quorum_votes', 'holdfast_vote'].map((key) => [key, null] as const);
  const given = withNodeKeys(conf, (at) => new Map(conf.nodes[at]?.awaitsVote ? keys : []));
  // The node ids may have come from a DNS lookup.
  return { ...given, nodes: conf.nodes.map(({ awaitsVote: _, ...node }) => node) };
}

/**
 * Returns the configuration with one more node. All present nodes must have joined.
 * @param expectedVotes as corosync counts them now
 * @param isVoteGivenAtOnce the caller gives the vote as soon as the node has joined
 */
export function withMember(
  conf: CorosyncConf,
  node: NewNode,
  expectedVotes: number,
  isVoteGivenAtOnce: boolean,
): CorosyncConf {
  const { nodes, hasQuorumDevice, deviceVotes } = conf;
  const raisesQuorum = (expectedVotes + nodes.filter(({ awaitsVote }) => awaitsVote).length) % 2 === 1;
  // Corosync derives the votes of a device only if each node has one, and otherwise stops using the device.
  const needsEqualVotes = hasQuorumDevice && deviceVotes === undefined;
  // A single node would lose its quorum later instead, when a third node brings two more votes.
  const awaitsVote = raisesQuorum && !needsEqualVotes && (nodes.length > 1 || isVoteGivenAtOnce);
  return withNode(withAllVotes(conf), { ...node, ...(awaitsVote && { awaitsVote }) });
}

/** Returns the configuration without a node. One that awaits its vote takes over that of the removed one. */
export function withoutMember(conf: CorosyncConf, name: string): CorosyncConf {
  return withAllVotes(withoutNode(conf, name));
}
