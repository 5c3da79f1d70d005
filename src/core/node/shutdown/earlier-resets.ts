/**
 * The resets of this node for services that it could not stop. The log does not have them, because a successful start clears
 * the failures of a service. So each node remembers its own across its boots, and tells the others in its heartbeats.
 */

import { limits } from '../../state/cluster-state.js';
import type { LocalNode, SelfReset } from '../local-node.js';

const rememberedMs = 86_400_000;

/** Returns those of the last day. */
export function recentResets({ options }: LocalNode, nowMs: number): readonly SelfReset[] {
  return options.selfResets.filter(({ atMs }) => nowMs - atMs < rememberedMs);
}

/** Returns what the next boot has to know. `due`: the reset that was to end the boot before; null if it did not end so. */
export function resetsToRemember(earlier: readonly SelfReset[], due: SelfReset | null): readonly SelfReset[] {
  return [...earlier, ...(due === null ? [] : [due])].slice(-limits.selfResetsKept);
}
