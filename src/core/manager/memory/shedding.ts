/** Relieves nodes that have less memory than their resources need, as soon as another node has room. */

import { selectNode } from '../../placement/placement.js';
import { lackOfMemory } from '../../placement/situation.js';
import type { ServiceRecord } from '../../state/cluster-state.js';
import { bundleOf, hostOf, isWanted, movesLive, nameOf, type Round } from '../round.js';
import { isPausing, isRisky, moveAlong } from '../services/moves.js';
import { limitsMemory } from './limit.js';

/** Each attempt compares all nodes, so a round makes only this many for each overcommitted node. */
const mostTries = 16;

/** Moves one bundle at a time: one that can migrate live if possible, and the lowest priority first. */
export function shedLoad(round: Round): void {
  const { input, placement, services } = round;
  if (!limitsMemory(input.state) || input.state.disarm !== null || input.unheard.size > 0) return;
  const overfull = placement.available.filter(({ nodeId }) => placement.isOverfull(nodeId));
  const cramped = (input.rules.bundles.size === 0 ? [] : services).flatMap(
    (service) => partWithoutRoom(service, round) ?? [],
  );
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

/** Returns a running part of the resource's bundle if the resource cannot join the rest for lack of memory. */
function partWithoutRoom(service: ServiceRecord, round: Round): ServiceRecord | undefined {
  const { placement, input } = round;
  const bundle = input.rules.bundles.get(service.sid);
  if (bundle === undefined || bundle.sids.length === 1 || !isWanted(service)) return undefined;
  const homes = [...placement.mates(service.sid, bundle).keys()].flatMap((nodeId) => placement.node(nodeId) ?? []);
  if (homes.length === 0 || homes.some((home) => lackOfMemory(placement, service.sid, home) === null)) return undefined;
  return partsOf(service, round).find((part) => isMovable(part, round));
}

function partsOf(service: ServiceRecord, round: Round): ServiceRecord[] {
  return bundleOf(service, round).filter(({ state }) => state === 'started');
}

function moveAway(service: ServiceRecord, round: Round): boolean {
  const parts = partsOf(service, round);
  if (parts.some((part) => isPausing(part, round) || hostOf(round, part) === undefined)) return false;
  const failedNodeIds = parts.flatMap((part) => [part.nodeId ?? 0, ...part.failedNodeIds]);
  const query = { sid: service.sid, preference: 'try-next', failedNodeIds, withBundle: true } as const;
  const { nodeId: targetId, lacksMemory } = selectNode(round.placement, query);
  if (targetId === null || lacksMemory || isRisky(parts, round, targetId)) return false;
  moveAlong(parts, round, targetId, `${nameOf(round, service.nodeId)} has too little memory for its resources`);
  return true;
}
