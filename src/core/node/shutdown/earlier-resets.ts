/**
 * This node's resets for resources that it could not stop. The log does not keep them, because a successful start
 * clears a resource's failures. So each node remembers its own across boots, and reports them in its heartbeats.
 */

import { limits } from '../../state/cluster-state.js';
import type { LocalNode, SelfReset } from '../local-node.js';

const rememberedMs = 86_400_000;

/** Returns those of the last day. */
export function recentResets({ options }: LocalNode, nowMs: number): readonly SelfReset[] {
  return options.selfResets.filter(({ atMs }) => nowMs - atMs < rememberedMs);
}

/**
 * Returns what the next boot has to know. `due`: the reset that ended the previous boot; null if it ended otherwise.
 */
export function resetsToRemember(earlier: readonly SelfReset[], due: SelfReset | null): readonly SelfReset[] {
  return [...earlier, ...(due === null ? [] : [due])].slice(-limits.selfResetsKept);
}
