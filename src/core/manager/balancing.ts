/** Automatic balancing: one move at a time, once the imbalance has persisted and while nothing else starts or moves. */

import { findMove, imbalance } from '../placement/balancing.js';
import { needsFencing, seeksNode } from '../state/service-states.js';
import type { Intent } from './planner/intents.js';
import type { Round } from './round.js';

export function balancingIntents(round: Round): Intent[] {
  const { state, memory, nowMs } = round.input;
  const { options } = state;
  if (!options.autoRebalance || options.scheduler === 'basic' || isAnythingUnderWay(round)) return [];
  if (options.scheduler === 'dynamic' && !areLoadsCurrent(round)) return [];
  const now = imbalance(round.placement);
  if (now === null || now <= options.autoRebalanceThreshold) {
    memory.imbalancedSinceMs = null;
    return [];
  }
  memory.imbalancedSinceMs ??= nowMs;
  if (nowMs - memory.imbalancedSinceMs < options.autoRebalanceHoldS * 1_000) return [];
  memory.imbalancedSinceMs = null;
  const move = findMove(round.placement, options.autoRebalanceMethod, options.autoRebalanceMargin);
  const resource = state.services[move?.sids[0] ?? ''];
  if (move === null || resource === undefined) return [];
  return [{ cause: 'balancing', resource, targetId: move.targetNodeId, reason: () => move.reason }];
}

/** True if every node has measured its load since a resource last started, stopped or moved anywhere. */
function areLoadsCurrent({ input, placement }: Round): boolean {
  return placement.available.every(({ nodeId }) => {
    const report = input.loads.get(nodeId);
    return report !== undefined && report.sinceIndex >= input.state.placedIndex;
  });
}

function isAnythingUnderWay({ pending }: Round): boolean {
  return pending.some(({ state, running }) =>
    state === 'started' ? !running : seeksNode(state) || needsFencing(state),
  );
}
