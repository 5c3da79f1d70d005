/** What a careful operator does when the cluster cannot continue by itself. */

import { forcedQuorumPlan, planForcedQuorum } from '../control/changes/forced-quorum.js';
import { HoldfastError } from '../core/errors.js';
import type { Command } from '../core/state/cluster-state.js';
import type { SimNode } from './world/node.js';
import type { World } from './world/world.js';

/**
 * Returns what `holdfast force-quorum` would request on this node; null if it refuses, or an unreachable node is
 * powered on.
 */
export function forceQuorumCommand({ nodes, replaced }: World, by: SimNode): Command | null {
  const node = by.agent?.node;
  if (node?.cluster == null) return null;
  const nowMs = by.clock.bootMs();
  try {
    const { off } = forcedQuorumPlan(node, node.cluster, nowMs);
    const isOn = nodes.some(({ name, up }) => up && off.includes(name)) || replaced.some(({ up }) => up);
    return isOn ? null : planForcedQuorum(node, node.cluster, off, nowMs, true).command;
  } catch (error) {
    if (error instanceof HoldfastError) return null;
    throw error;
  }
}
