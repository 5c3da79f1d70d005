/** Relieves nodes that have less memory than their resources need, as soon as another node has room. */

import { selectNode } from '../placement/placement.js';
import type { ServiceRecord } from '../state/cluster-state.js';
import { seeksNode } from '../state/service-states.js';
import { limitsMemory } from './memory.js';
import { isPausing, matesBeside, moveAlong } from './moves.js';
import { basesOf } from './requirements.js';
import { hostOf, isWanted, movesLive, type Round } from './round.js';

/** Each try compares all nodes, so a round makes only this many for each overfull node. */
const mostTries = 16;

/** Moves one bundle at a time: one that can migrate live if possible, and the lowest priority first. */
export function shedLoad(round: Round): void {
  const { input, placement, services } = round;
  if (!limitsMemory(input.state) || input.state.disarm !== null || input.unheard.size > 0) return;
  const overfull = placement.available.filter(
    ({ nodeId, load }) => placement.reservedBytes(nodeId) > (load?.memoryBytes || Number.POSITIVE_INFINITY),
  );
  const cramped = services.flatMap((service) => (seeksNode(service.state) ? (crampedBase(service, round) ?? []) : []));
  if (overfull.length + cramped.length === 0) return;
  if (services.some(({ state }) => state === 'migrate' || state === 'relocate')) return;
  const isLive = (service: ServiceRecord): number => Number(movesLive(service, hostOf(round, service)));
  const candidates = overfull.flatMap(({ nodeId }) =>
    services
      .filter((service) => service.nodeId === nodeId && isMovable(service, round))
      .sort((a, b) => isLive(b) - isLive(a) || a.priority - b.priority || sizeOf(a, round) - sizeOf(b, round))
      .slice(0, mostTries),
  );
  [...candidates, ...cramped.slice(0, mostTries)].some((service) => moveAway(service, round));
}

function sizeOf({ sid }: ServiceRecord, { placement }: Round): number {
  return placement.memoryOfBundleBytes(sid);
}

function isMovable(service: ServiceRecord, round: Round): boolean {
  const isCalm = service.state === 'started' && service.running && service.order === null && isWanted(service);
  return isCalm && sizeOf(service, round) > 0 && !isPausing(service, round);
}

/** Returns the running part of a stack whose node has no room for this part. */
function crampedBase(service: ServiceRecord, round: Round): ServiceRecord | undefined {
  if (!isWanted(service)) return undefined;
  const base = basesOf(service, round).find((each) => isMovable(each, round));
  const sizeBytes = round.placement.service(service.sid)?.load?.maxMemoryBytes ?? 0;
  return sizeBytes > 0 && sizeBytes > round.placement.spareBytes(base?.nodeId ?? 0, service.sid) ? base : undefined;
}

function moveAway(service: ServiceRecord, round: Round): boolean {
  const { sid, nodeId } = service;
  const host = round.placement.node(nodeId ?? 0);
  const mates = matesBeside(service, round);
  if (host === null || mates.some((mate) => isPausing(mate, round))) return false;
  const failedNodeIds = [host.nodeId, ...[service, ...mates].flatMap((each) => each.failedNodeIds)];
  const { nodeId: targetId, lacksMemory } = selectNode(round.placement, {
    sid,
    preference: 'try-next',
    failedNodeIds,
    withBundle: true,
  });
  if (targetId === null || lacksMemory) return false;
  moveAlong([service, ...mates], round, targetId, `${host.name} has too little memory for its resources`);
  return true;
}
