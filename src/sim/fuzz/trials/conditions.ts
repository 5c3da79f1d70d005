/** The states, other than healthy, in which a trial finds the cluster. */

import type { Command } from '../../../core/state/cluster-state.js';
import type { Fault } from '../../faults.js';
import type { SimNode } from '../../world/node.js';

/** What a condition needs of the trial's stage. */
interface Stage {
  commit(node: SimNode, command: Command): Promise<unknown>;
  abandon(node: SimNode): void;
  readonly run: { inject(fault: Fault): void; pass(ms: number): Promise<unknown> };
}

/** Longer than any run. */
const neverMs = 86_400_000;
/** The evacuation of a degraded node has begun by then. */
const evacuationMs = 90_000;

/** Each resolves once it has been brought about, on that node if it concerns one. */
export const conditions = {
  frozen: (stage, node) => stage.commit(node, { type: 'disarm', mode: 'freeze' }),
  ignored: (stage, node) => stage.commit(node, { type: 'disarm', mode: 'ignore' }),
  degraded: ({ run }, { nodeId }) => {
    run.inject({ kind: 'uplink', node: nodeId, how: 'unplugged' });
    return run.pass(evacuationMs);
  },
  /** Its resources keep running without a watchdog, so no wait can fence it. */
  unfenced: async (stage, node) => {
    stage.abandon(node);
    stage.run.inject({ kind: 'stop-service', node: node.nodeId, restartMs: neverMs });
  },
} as const satisfies Record<string, (stage: Stage, node: SimNode) => Promise<unknown>>;

export type Condition = keyof typeof conditions;
