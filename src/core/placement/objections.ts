/** Applies the filters to a node, for every member of a set, and weighs what they find by the urgency of the query. */

import { headingFor, type PlacedResource, type PlacementContext, type PlacementNode } from './context.js';
import { type Filter, type FilterKind, filters, type Reason } from './filters.js';
import { type Situation, situationOf, type Urgency, urgencies } from './query.js';

export interface Objection extends Reason {
  readonly kind: FilterKind;
  /** False: the node is a last resort. */
  readonly forbids: boolean;
}

const rows = Object.entries(filters) as [FilterKind, Filter][];

/**
 * Returns the objections to the node, the gravest first.
 * @param isEnough ends the search early
 */
export function objectionsTo(
  situation: Situation,
  node: PlacementNode,
  isEnough: (objection: Objection) => boolean = () => false,
): Objection[] {
  const objections: Objection[] = [];
  for (const [kind, filter] of rows) {
    const objection = objectionOf(kind, filter, situation, node);
    if (objection === null) continue;
    objections.push(objection);
    if (isEnough(objection)) break;
  }
  return objections;
}

/** Returns the gravest objection that forbids the node, leaving out some kinds. */
export function vetoOf(situation: Situation, node: PlacementNode, except?: FilterKind[]): Objection | undefined {
  const counts = ({ kind, forbids }: Objection): boolean => forbids && !except?.includes(kind);
  return objectionsTo(situation, node, counts).find(counts);
}

/** Returns why a running resource may not stay on its node; null if it may. */
export function evictionOf(context: PlacementContext, sid: string, host: PlacementNode): Objection | null {
  const situation = situationOf(context, { sid, kind: 'move', urgency: 'optional' });
  for (const [kind, { evicts }] of rows) {
    const found = evicts?.(situation, host);
    if (found) return { ...found, kind, forbids: true };
  }
  return null;
}

/** Returns a number that is 0 for no objections, and that is lower for milder ones. */
export function penaltyOf(objections: readonly Objection[]): number {
  return objections.reduce((sum, { kind }) => sum + 2 ** -rows.findIndex(([each]) => each === kind), 0);
}

function objectionOf(kind: FilterKind, filter: Filter, situation: Situation, node: PlacementNode): Objection | null {
  const { query, asker, members } = situation;
  if (query.urgency === 'requested' && !filter.refusesRequest) return null;
  if (filter.scope === 'set') {
    const found = filter.test(situation, node, asker);
    return found && { ...found, kind, forbids: forbids(filter, query.urgency) };
  }
  let mildest: Objection | null = null;
  for (const member of members) {
    const isFirstStart = query.kind === 'start' && !situation.homes.has(node.nodeId);
    const isBound = filter.isCertain && !member.occupies && (member === asker || isFirstStart);
    const found =
      isBound || isConcerned(filter, situation, node.nodeId, member) ? filter.test(situation, node, member) : null;
    if (found === null) continue;
    const urgency = isBound ? query.urgency : urgencyOf(situation, node, member);
    if (urgency !== null && (forbids(filter, urgency) || (filter.isBrief && query.canWait)))
      return { ...found, kind, forbids: true };
    mildest ??= { ...found, kind, forbids: false };
  }
  return mildest;
}

function isConcerned({ scope }: Filter, situation: Situation, nodeId: number, member: PlacedResource): boolean {
  const { query, asker, homes } = situation;
  // A check may be stale, and moving the others needs evidence. The start will show whether the objection holds.
  if (query.kind === 'start' && query.urgency === 'down' && homes.has(nodeId)) return false;
  const isThere = member !== asker && member.occupies ? headingFor(member) === nodeId : member.nodeId === nodeId;
  if (scope === 'newcomer') return !isThere;
  return !(isThere && member.occupies && asker.occupies && asker.nodeId === nodeId);
}

/**
 * Returns how urgent the query is for one member; null if nothing about that member forbids the node. One that is not
 * moved must not keep the others down or on a bad node, and one that is down may always try its own node.
 */
function urgencyOf({ query, asker }: Situation, { nodeId }: PlacementNode, member: PlacedResource): Urgency | null {
  if (member === asker) return !member.occupies && member.nodeId === nodeId ? null : query.urgency;
  if (query.kind === 'start' || (!member.isActive && query.urgency !== 'optional')) return null;
  return query.urgency === 'down' ? 'should-leave' : query.urgency;
}

function forbids({ forbidsUpTo }: Filter, urgency: Urgency): boolean {
  if (urgency === 'requested') return true;
  return forbidsUpTo !== null && urgencies.indexOf(urgency) <= urgencies.indexOf(forbidsUpTo);
}
