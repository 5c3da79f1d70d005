/** Relieves nodes that have less memory than their resources need, as soon as another node has enough. */

import { sometimes } from '../../marks.js';
import type { PlacementNode } from '../../placement/context.js';
import type { ServiceRecord } from '../../state/cluster-state.js';
import { movesLive, resourcesOf } from '../input.js';
import type { Intent } from '../planner/intents.js';
import type { Round } from '../round.js';
import { isSteady } from '../services/moves.js';
import { limitsMemory } from './limit.js';

/** Each attempt compares all nodes, so a round makes only this many for each overcommitted node. */
const maxTries = 16;

/** Returns the sets that could leave, the best first: those that can migrate live, and then the lowest priority. */
export function sheddingIntents(round: Round): Intent[] {
  const { input, placement } = round;
  if (!limitsMemory(input.state)) return [];
  const sizeOfSet = ({ sid }: ServiceRecord): number => placement.memoryOfSetBytes(sid);
  const isMovable = (resource: ServiceRecord): boolean => isSteady(resource, round) && sizeOfSet(resource) > 0;
  const isLive = (resource: ServiceRecord): number => Number(movesLive(resource, round.hostOf(resource)));
  // A stop in progress may free enough, and then nothing has to move.
  const isFreeing = (nodeId: number): boolean =>
    resourcesOf(input).some((each) => each.nodeId === nodeId && each.state === 'request_stop' && sizeOfSet(each) > 0);
  const overfull = placement.available.filter(({ nodeId }) => placement.isOverfull(nodeId) && !isFreeing(nodeId));
  const candidates = overfull.flatMap(({ nodeId }) =>
    resourcesOf(input)
      .filter((resource) => resource.nodeId === nodeId && isMovable(resource))
      .sort((a, b) => isLive(b) - isLive(a) || a.priority - b.priority || sizeOfSet(a) - sizeOfSet(b))
      .slice(0, maxTries),
  );
  // A member that does not fit beside the rest of its set can only start when that has moved.
  const waiting = round.recordsOf([...round.withoutRoom]);
  const cramped = waiting.flatMap((resource) => round.membersOf(resource).find(isMovable) ?? []).slice(0, maxTries);
  return [...candidates, ...cramped].map((resource) => {
    sometimes('shedding');
    const reason = `${round.nameOf(resource.nodeId)} has too little memory for its resources`;
    const excludes = ({ nodeId, name }: PlacementNode): string | null => {
      // It could not come back if it failed there again.
      const failed = round.membersOf(resource).find(({ failedNodeIds }) => failedNodeIds.includes(nodeId));
      return nodeId === resource.nodeId ? reason : failed ? `${failed.sid} has failed to start on ${name}` : null;
    };
    return { cause: 'shedding', resource, reason: () => reason, excludes };
  });
}
