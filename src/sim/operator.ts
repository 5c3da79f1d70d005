/** What a careful operator does on a node: forces quorum when the cluster cannot continue, or stops the agent. */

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
  // Corosync does not run on a node that its own configuration lacks.
  if (node?.cluster == null || !by.corosync.lists(by.nodeId)) return null;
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

/** As often as daemon/stopping.ts checks whether the agent may exit. */
const pollMs = 50;

/** `systemctl stop holdfast`, and later `systemctl start`, which replaces an agent that is still delaying its exit. */
export function stopService(world: World, node: SimNode, restartMs: number): void {
  const { agent } = node;
  if (agent === null) return;
  const startMs = world.nowMs + restartMs;
  const poll = (): void => {
    if (node.agent !== agent) return;
    const { end } = agent.node;
    const isReplaced = end?.delay != null && world.nowMs >= startMs;
    const waits = agent.failed === null && end?.isPrepared === false && !isReplaced;
    if (waits || node.isPaused) world.after(pollMs, poll);
    else node.endAgent(Math.max(pollMs, startMs - world.nowMs));
  };
  node.whenAgentResumes(() => {
    agent.dispatch({ type: 'end' });
    poll();
  });
}
