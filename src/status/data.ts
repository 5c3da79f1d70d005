/** What the status says about resources whose data some nodes are not known to have. */

import type { ClusterPart } from '../core/node/local-node.js';
import { prefixed } from '../core/problem.js';
import type { Obstacle } from '../core/protocol/messages.js';
import type { ClusterState } from '../core/state/cluster-state.js';
import { nodeName } from '../core/state/electorate.js';
import { list } from '../core/text.js';
import { problemIn } from './remedies.js';
import type { Found } from './warnings/found.js';

/** Returns a warning for each such resource, in the words of the first node that has found it. */
export function dataWarnings({ services }: ClusterState, { peers, electorate }: ClusterPart): Found[] {
  const bySid = new Map<string, { readonly obstacle: Obstacle; readonly nodes: readonly string[] }>();
  for (const { nodeId, load } of [...peers.values()].sort((a, b) => a.nodeId - b.nodeId)) {
    for (const obstacle of load?.obstacles ?? []) {
      const service = services[obstacle.sid];
      // It only ranks the nodes.
      if (obstacle.concerns === 'start') continue;
      // A report may be older than the command that has settled it.
      if (!obstacle.isAboutData || service === undefined || service.unsharedDisks === 'replicated') continue;
      const key = `${obstacle.sid} ${obstacle.prevents}`;
      const first = bySid.get(key) ?? { obstacle, nodes: [] };
      bySid.set(key, { ...first, nodes: [...first.nodes, nodeName(electorate, nodeId)] });
    }
  }
  return [...bySid.values()].map(({ obstacle, nodes }) => {
    const { sid, prevents } = obstacle;
    const subject = prevents ? `${sid} cannot start on ${list(nodes)}, because ` : `${sid} on ${list(nodes)}: `;
    return { ...prefixed(subject, problemIn(obstacle)), subjects: [sid] };
  });
}
