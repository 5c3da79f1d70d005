/**
 * Gives up on a bad node: a resource that keeps crashing there moves, and nothing fails back to a node that keeps
 * crashing.
 */

import { selectNode } from '../../placement/placement.js';
import { type Command, limits, type ServiceRecord } from '../../state/cluster-state.js';
import { ageMs, nameOf, type Round } from '../round.js';
import { isPausing, isRisky, matesBeside, moveAlong, moveTo } from './moves.js';

/** A node that has been up for this long is stable again. */
export const stableNodeMs = 2 * 3_600_000;
/** A resource that has crashed on all nodes is itself at fault. It tries the others again only after this time. */
const nextTourMs = 3_600_000;

/**
 * Moves a resource that has crashed as often as `maxCrashes` allows. Until it can move, its node keeps restarting it.
 */
export function leaveAfterCrashes(service: ServiceRecord, round: Round): Command | null {
  const { sid, nodeId, maxCrashes } = service;
  const { memory, nowMs, state } = round.input;
  const { crashes = 0, detail = '' } = round.down.get(sid) ?? {};
  if (maxCrashes === 0 || crashes < maxCrashes || nodeId === null || state.disarm !== null) return null;
  const mates = matesBeside(service, round);
  if ([service, ...mates].some((each) => isPausing(each, round))) return null;
  const earlier = ageMs(memory, service, nowMs) < nextTourMs ? service.failedNodeIds : [];
  const failedNodeIds = [...earlier, nodeId].slice(-limits.failedNodesKept);
  const selection = selectNode(round.placement, {
    sid,
    preference: 'try-next',
    failedNodeIds,
    withBundle: mates.length > 0,
  });
  if (selection.nodeId === null || selection.lacksMemory || isRisky(mates, round, selection.nodeId)) return null;
  const what = `keeps crashing on ${nameOf(round, nodeId)}`;
  moveAlong(mates, round, selection.nodeId, `it is kept together with ${sid}, which ${what}`);
  const reason = `it ${what} (${detail}); ${selection.reason}`;
  return moveTo(service, round, selection.nodeId, reason, { kind: 'relocate', memo: { failedNodeIds } });
}

/**
 * Resets the crash count of nodes that have been up for long enough. In a cluster without resources, watchdogs are
 * validated without maintenance, and those resets are no crashes.
 */
export function noteStableNodes({ input: { state, members, memory, nowMs }, services, commands }: Round): void {
  for (const [nodeId, { bootId }] of members) {
    if (state.nodes[nodeId]?.crashes === undefined) continue;
    const seen = memory.upSince.get(nodeId);
    if (seen?.bootId !== bootId) memory.upSince.set(nodeId, { bootId, atMs: nowMs });
    else if (nowMs - seen.atMs >= stableNodeMs || services.length === 0) commands.push({ type: 'node-stable', nodeId });
  }
}
