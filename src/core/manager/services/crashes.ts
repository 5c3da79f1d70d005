/**
 * Gives up on a bad node: a resource that keeps crashing there moves, and nothing fails back to a node that keeps
 * crashing.
 */

import { limits, type ServiceRecord } from '../../state/cluster-state.js';
import type { Intent } from '../planner/intents.js';
import type { Round } from '../round.js';
import { nextMove } from './moves.js';

/** A node that has been up for this long is stable again. */
export const stableNodeMs = 2 * 3_600_000;
/** A resource that has crashed on all nodes is itself at fault. It tries the others again only after this time. */
const nextTourMs = 3_600_000;

/**
 * Moves a resource that has crashed as often as `maxCrashes` allows. Until it can move, its node or its supervisor keeps
 * restarting it.
 */
export function leaveAfterCrashes(resource: ServiceRecord, round: Round): Intent | null {
  const { sid, nodeId, maxCrashes } = resource;
  const { crashes = 0, detail = '' } = round.down.get(sid) ?? round.crashing.get(sid) ?? {};
  if (maxCrashes === 0 || crashes < maxCrashes || nodeId === null) return null;
  const earlier = round.ageMs(resource) < nextTourMs ? resource.failedNodeIds : [];
  const failedNodeIds = [...earlier, nodeId].slice(-limits.failedNodesKept);
  const what = `keeps crashing on ${round.nameOf(nodeId)}`;
  return {
    cause: 'crashes',
    resource,
    excludes: (node) => (failedNodeIds.includes(node.nodeId) ? `${sid} has failed on ${node.name}` : null),
    reason: (merit) => `it ${what} (${detail}); ${merit}`,
    reasonOfOthers: `it is kept together with ${sid}, which ${what}`,
    relocates: (member) => member.sid === sid,
    memoOf: (member) => (member.sid === sid ? { failedNodeIds } : {}),
    otherwise: () => nextMove(resource, round),
  };
}

/**
 * Resets the crash count of nodes that have been up for long enough. In a cluster without resources, watchdogs are
 * validated without maintenance, and those resets are no crashes.
 */
export function noteStableNodes({ input: { state, index, members, leader, nowMs }, commands }: Round): void {
  for (const [nodeId, { bootId }] of members) {
    if (state.nodes[nodeId]?.crashes === undefined) continue;
    const upMs = leader.lasting.ageMs(`boot of ${nodeId}`, bootId, nowMs);
    if (upMs >= stableNodeMs || index.order.length === 0) commands.push({ type: 'node-stable', nodeId });
  }
}
