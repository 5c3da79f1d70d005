/**
 * Reserves memory for resources that are only waiting for their turn, so that a lower priority does not take it
 * meanwhile.
 */

import { headingFor, type PlacementContext, type PlacementNode } from '../../placement/context.js';
import { selectNode } from '../../placement/placement.js';
import { lackOfMemory } from '../../placement/situation.js';
import type { ServiceRecord } from '../../state/cluster-state.js';
import { allPredecessorsOf, lostRequirement } from '../../state/dependencies.js';
import { isWanted, type Round } from '../round.js';
import { basesOf, whyStartWaits } from '../services/requirements.js';
import { limitsMemory } from './limit.js';

/**
 * Reserves the memory that the resource is entitled to: beside its base, or where it ran until its requirement stopped
 * it.
 * @param isItsTurn all higher priorities have been placed, so it may reserve any node
 */
export function bookRoom(service: ServiceRecord, round: Round, isItsTurn: boolean): void {
  const { placement, input } = round;
  const { sid, failedNodeIds } = service;
  const placed = limitsMemory(input.state) ? placement.service(sid) : null;
  if (!placed?.load?.maxMemoryBytes || placed.occupies || !isWanted(service)) return;
  if (lostRequirement(input.state, service, round.lost) !== null) return;
  placement.book(sid, null);
  const bases = basesOf(service, round).flatMap((base) => placement.service(base.sid) ?? []);
  const claimedId = (): number | null => {
    if (bases.length > 0) return bases.flatMap((base) => headingFor(base) ?? [])[0] ?? null;
    if (!isItsTurn) return service.requires.length > 0 ? service.nodeId : null;
    const isWaiting = service.state === 'stopped' || whyStartWaits(service, round) !== null;
    return isWaiting ? selectNode(placement, { sid, preference: 'none', failedNodeIds }).nodeId : null;
  };
  const node = placement.node(claimedId() ?? 0);
  if (node === null || !mayStartOn(placement, sid, node)) return;
  placement.book(sid, node.nodeId);
  // The reservation is useless if what it waits for finds no node, perhaps because of this very reservation.
  const hasPlace = ({ sid: other }: ServiceRecord): boolean =>
    placement.service(other)?.occupies === true ||
    selectNode(placement, { sid: other, preference: 'none', failedNodeIds: [] }).nodeId !== null;
  if (allPredecessorsOf(input.state, service).filter(isWanted).every(hasPlace)) return;
  placement.book(sid, null);
  if (isItsTurn) placement.expectNowhere(sid);
}

/** A reservation on a node that its rules exclude would only keep other resources down. */
function mayStartOn(placement: PlacementContext, sid: string, node: PlacementNode): boolean {
  const bundle = placement.bundle(sid);
  const isAllowed = placement.classes(bundle.choice).some((nodes) => nodes.includes(node));
  return isAllowed && !placement.isKeptApart(bundle, node.nodeId) && lackOfMemory(placement, sid, node) === null;
}
