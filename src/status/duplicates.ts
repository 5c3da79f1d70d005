/** The status warnings about a resource that runs on a node to which it is not assigned. */

import type { ClusterPart } from '../core/node/local-node.js';
import type { Problem } from '../core/problem.js';
import { aside, problem } from '../core/problem.js';
import type { ForeignCopy } from '../core/protocol/messages.js';
import type { ClusterState } from '../core/state/cluster-state.js';
import { nodeName } from '../core/state/electorate.js';
import type { Found } from './warnings/found.js';

/** Returns a warning for each such copy that a node reports. */
export function duplicateWarnings({ services }: ClusterState, { peers, electorate }: ClusterPart): Found[] {
  return [...peers.values()].flatMap(({ nodeId, heartbeat }) =>
    (heartbeat?.lrm.copies ?? []).filter(isAlarming).map((copy) => {
      const ownerId = services[copy.sid]?.nodeId ?? null;
      const owner = ownerId === null ? 'another node' : nodeName(electorate, ownerId);
      return { ...wordsFor(copy, nodeName(electorate, nodeId), owner), subjects: [copy.sid] };
    }),
  );
}

/** False for a copy that is being stopped as the addition of its resource has announced. */
export function isAlarming({ isExpected, failure }: ForeignCopy): boolean {
  return !isExpected || failure !== undefined;
}

function wordsFor({ sid, isDuplicate, failure }: ForeignCopy, name: string, owner: string): Problem {
  if (failure !== undefined)
    return problem(
      `the second copy of ${sid} on ${name} has not stopped${aside(failure)}`,
      'stop it there, and check its data',
      failure,
    );
  if (isDuplicate)
    return problem(`${sid} ran on both ${owner} and ${name}, and is being stopped on ${name}`, 'check its data');
  return problem(
    `${sid} runs on ${name}, but is assigned to ${owner}, which has not confirmed that it runs there too`,
    `if it does, stop it on ${name} and check its data`,
  );
}
