/** What the status says about nodes on which a resource would run with another configuration or program. */

import type { ClusterPart } from '../core/node/local-node.js';
import { prefixed } from '../core/problem.js';
import type { Obstacle } from '../core/protocol/messages.js';
import { nodeName } from '../core/state/electorate.js';
import { list } from '../core/text.js';
import { problemIn } from './remedies.js';
import type { Found } from './warnings/found.js';

/** Returns one warning for the nodes that differ in the same way. */
export function differenceWarnings({ peers, electorate }: ClusterPart): Found[] {
  const all = new Map<string, { readonly obstacle: Obstacle; readonly nodes: readonly string[] }>();
  for (const { nodeId, load } of [...peers.values()].sort((a, b) => a.nodeId - b.nodeId))
    for (const obstacle of load?.obstacles.filter(({ isDifference }) => isDifference) ?? []) {
      const key = `${obstacle.sid} ${obstacle.text}`;
      all.set(key, { obstacle, nodes: [...(all.get(key)?.nodes ?? []), nodeName(electorate, nodeId)] });
    }
  return [...all.values()].map(({ obstacle, nodes }) => {
    const { sid, prevents } = obstacle;
    const subject = prevents ? `${sid} cannot start on ${list(nodes)}, because ` : `${sid} on ${list(nodes)}: `;
    return { ...prefixed(subject, problemIn(obstacle)), subjects: [sid] };
  });
}
