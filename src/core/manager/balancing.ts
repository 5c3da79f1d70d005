/** Automatic balancing: one move at a time, once the imbalance has persisted and while nothing else starts or moves. */

import { sometimes } from '../marks.js';
import { findMove, imbalance } from '../placement/balancing.js';
import type { ServiceRecord } from '../state/cluster-state.js';
import { needsFencing, seeksNode } from '../state/service-states.js';
import type { Intent } from './planner/intents.js';
import type { Round } from './round.js';

export function balancingIntents(round: Round): Intent[] {
  const { state, leader, nowMs } = round.input;
  const { options } = state;
  if (!options.autoRebalance || options.scheduler === 'basic' || round.pending.some(isUnderWay)) return [];
  if (options.scheduler === 'dynamic' && !areLoadsCurrent(round)) return [];
  const isImbalanced = (imbalance(round.placement) ?? 0) > options.autoRebalanceThreshold;
  const lastsMs = leader.inOffice.ageMs('imbalance', isImbalanced, nowMs);
  if (!isImbalanced || lastsMs < options.autoRebalanceHoldS * 1_000) return [];
  // The next move waits as long again.
  leader.inOffice.reset('imbalance');
  const move = findMove(round.placement, options.autoRebalanceMethod, options.autoRebalanceMargin);
  const resource = state.services[move?.sids[0] ?? ''];
  if (move === null || resource === undefined) return [];
  sometimes('balanced');
  return [{ cause: 'balancing', resource, targetId: move.targetNodeId, reason: () => move.reason }];
}

/** True if every node has measured its load since a resource last started, stopped or moved anywhere. */
function areLoadsCurrent({ input: { loads }, state, placement }: Round): boolean {
  return placement.available.every(({ nodeId }) => (loads.get(nodeId)?.sinceIndex ?? -1) >= state.placedIndex);
}

function isUnderWay({ state, running }: ServiceRecord): boolean {
  return state === 'started' ? !running : seeksNode(state) || needsFencing(state);
}
