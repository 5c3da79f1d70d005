import { HoldfastError } from '../core/errors.js';
import type { ClusterState, NodeRecord } from '../core/state/cluster-state.js';
import { nodeName } from '../core/state/electorate.js';
import { nodeNamed } from './known-names.js';

/**
 * Finds a node by the name that `holdfast status` shows. A name means the node that has it in corosync's node list. A
 * reinstalled host may have a new node id there, while the state still knows the old one, which is called `node id 3`.
 */
export function knownNode(state: ClusterState, name: string): NodeRecord {
  const { nodes, electorate = noVotes } = state;
  const voter = electorate.nodes.find((node) => node.name === name);
  if (voter === undefined) {
    const byId = Object.values(nodes).find((node) => nameById(node) === name);
    return byId === undefined ? nodeNamed(state, name) : { ...byId, name: nodeName(electorate, byId.nodeId) };
  }
  const record = nodes[voter.nodeId];
  if (record !== undefined) return { ...record, name };
  const text = `${name} has not joined the cluster yet: wait until 'holdfast status' shows it online`;
  throw new HoldfastError('HF_NOT_FOUND', text);
}

const noVotes = { nodes: [], expectedVotes: 0 } as const;

/** Returns the name of a node that is no longer in corosync's node list. */
export function nameById({ nodeId }: Pick<NodeRecord, 'nodeId'>): string {
  return nodeName(noVotes, nodeId);
}
