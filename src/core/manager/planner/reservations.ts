/**
 * Reserves memory for resources that are only waiting for their turn, so that a lower priority does not take it
 * meanwhile.
 */

import { headingFor, sizeOf } from '../../placement/context.js';
import { nodeForStart, selectNode } from '../../placement/placement.js';
import type { ServiceRecord } from '../../state/cluster-state.js';
import { allPredecessorsOf, prioritiesOf } from '../../state/dependencies.js';
import { seeksNode } from '../../state/service-states.js';
import { isWanted } from '../input.js';
import { limitsMemory } from '../memory/limit.js';
import type { Round } from '../round.js';
import { whyOrderWaits } from '../services/requirements.js';

/** A resource keeps its memory this long while it waits for probes. That may never end, and must not keep others down. */
const probingMs = 60_000;

/**
 * Reserves the memory that the resource is entitled to: beside its base, or where it ran until its requirement stopped
 * it.
 * @param isItsTurn all higher priorities have been placed, so it may reserve any node
 */
export function reserveMemory(resource: ServiceRecord, round: Round, isItsTurn: boolean): void {
  const { placement, state } = round;
  const { sid } = resource;
  const placed = limitsMemory(state) ? placement.resource(sid) : null;
  if (placed === null || sizeOf(placed) === 0 || placed.occupies || !isWanted(resource)) return;
  if (round.lostRequirement(resource) !== null) return;
  placement.book(sid, null);
  const targetId = claimOf(resource, round, isItsTurn);
  if (targetId === null) return;
  const query = { sid, kind: 'start', urgency: 'down', isSticky: true } as const;
  const { nodeId, lacksMemory } = selectNode(placement, { ...query, targetId: targetId ?? round.packed?.get(sid) });
  if (isItsTurn && nodeId === null && lacksMemory) round.unreserved.add(sid);
  if (nodeId === null) return;
  placement.book(sid, nodeId);
  // The reservation is useless if what it waits for finds no node, perhaps because of this very reservation.
  const hasPlace = ({ sid: other }: ServiceRecord): boolean =>
    placement.resource(other)?.occupies === true || nodeForStart(placement, other) !== null;
  if (allPredecessorsOf(state, resource).filter(isWanted).every(hasPlace)) return;
  placement.book(sid, null);
  if (!isItsTurn) return;
  placement.expectNowhere(sid);
  round.unreserved.add(sid);
}

/**
 * Cancels the reservations of lower priorities if only they keep the resource down. Returns their holders, which must reserve
 * what is left as soon as the resource has had its turn.
 */
export function overrideReservations(
  { sid }: ServiceRecord,
  lower: readonly ServiceRecord[],
  round: Round,
): readonly ServiceRecord[] {
  const { placement } = round;
  if (lower.length === 0 || nodeForStart(placement, sid) !== null) return [];
  const nodeIds = new Map(lower.map((each) => [each.sid, placement.bookedNodeOf(each.sid)]));
  for (const each of nodeIds.keys()) placement.book(each, null);
  if (nodeForStart(placement, sid) !== null) return lower;
  for (const [each, nodeId] of nodeIds) placement.book(each, nodeId);
  return [];
}

/** Makes the reservations that the planner makes before it gets to this resource. */
export function reserveBefore(resource: ServiceRecord, round: Round): void {
  if (!limitsMemory(round.state) || !seeksNode(resource.state)) return;
  const waiting = round.pending.filter(({ state }) => seeksNode(state));
  const priorityOf = prioritiesOf(waiting, round.state);
  const earlier = waiting.filter((each) => priorityOf(each) > priorityOf(resource));
  for (const each of earlier.sort((a, b) => priorityOf(b) - priorityOf(a))) reserveMemory(each, round, true);
}

/** Returns the node on which the resource may reserve memory: undefined for any, and null for none. */
function claimOf(resource: ServiceRecord, round: Round, isItsTurn: boolean): number | null | undefined {
  const bases = round.basesOf(resource).flatMap((base) => round.placement.resource(base.sid) ?? []);
  if (bases.length > 0) return bases.flatMap((base) => headingFor(base) ?? [])[0] ?? null;
  if (!isItsTurn) return resource.requires.length > 0 ? resource.nodeId : null;
  // The memory of a removal that it waits for must not go to a less urgent move before the record is forgotten.
  const replaced = round.removals.predecessorOf(resource);
  const isAboutToGo = replaced?.state === 'stopped' && round.ageMs(replaced) < probingMs;
  const isNext = (isAboutToGo || round.ageMs(resource) < probingMs) && !round.mayRunUnreachable(resource);
  return isNext || whyOrderWaits(resource, round) !== null ? undefined : null;
}
