/** The status warnings about a resource that runs on a node to which it is not assigned. */

import type { ClusterPart } from '../core/node/local-node.js';
import type { Problem } from '../core/problem.js';
import { problem } from '../core/problem.js';
import type { ClusterState } from '../core/state/cluster-state.js';
import { nodeName } from '../core/state/electorate.js';

const maxLines = 10;

/** Returns a warning for each such copy that a node reports. */
export function duplicateWarnings({ services }: ClusterState, { peers, electorate }: ClusterPart): Problem[] {
  const all = [...peers.values()].flatMap(({ nodeId, heartbeat }) =>
    (heartbeat?.lrm.copies ?? []).map(({ sid, isDuplicate, failure }) => {
      const name = nodeName(electorate, nodeId);
      const ownerId = services[sid]?.nodeId ?? null;
      const owner = ownerId === null ? 'another node' : nodeName(electorate, ownerId);
      if (failure !== undefined) {
        return problem(
          `the second copy of ${sid} on ${name} has not stopped (${failure})`,
          'stop it there, and check its data',
        );
      }
      if (isDuplicate)
        return problem(`${sid} ran on both ${owner} and ${name}, and is being stopped on ${name}`, 'check its data');
      return problem(
        `${sid} runs on ${name}, but is assigned to ${owner}, which has not confirmed that it runs there too`,
        `if it does, stop it on ${name} and check its data`,
      );
    }),
  );
  const rest = all.length - maxLines;
  return [
    ...all.slice(0, maxLines),
    ...(rest > 0 ? [problem(`${rest} more resources are running on nodes to which they are not assigned`)] : []),
  ];
}
