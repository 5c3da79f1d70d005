/**
 * Makes room for resources that rules keep apart from many others. When few nodes are left for that, resources that are
 * kept apart from the same others share a node (`sparingNodes`). If a resource still finds none, others move out of its
 * way (`findRoom`).
 *
 * Finding the best arrangement may take forever, so all searches of a round share a step budget. What they do not solve
 * stays as it is.
 */

import { assert } from '../errors.js';
import { isPresentOn, type PlacementContext, type PlacementNode } from './context.js';
import type { FilterKind } from './filters.js';
import { lackOfFreeMemory, lackOfMemory } from './memory.js';
import { vetoOf } from './objections.js';
import { least, type Situation, situationOf, turnOf } from './query.js';
import type { ColocationSet } from './rules.js';

/** Returns the sets that a rule keeps apart from this one. */
function conflictsOf(context: PlacementContext, set: ColocationSet): readonly ColocationSet[] {
  const known = context.conflicts.get(set);
  if (known !== undefined) return known;
  const all = new Set(set.antiAffinities.flatMap(({ sids }) => sids.map((sid) => context.setOf(sid))));
  const others = [...all].filter((other) => other !== set);
  context.conflicts.set(set, others);
  return others;
}

function nodesFor(context: PlacementContext, set: ColocationSet): readonly PlacementNode[] {
  return context.classes(set.choice).flat();
}

/** Returns the nodes on which the resource leaves those that it is kept apart from the most choice, if one of them has little. */
export function sparingNodes({ context, set }: Situation, nodes: readonly PlacementNode[]): readonly PlacementNode[] {
  if (nodes.length < 2 || set.antiAffinities.length === 0 || !takeSteps(context, set)) return nodes;
  const others = conflictsOf(context, set);
  // With more nodes than conflicts, it always finds one.
  const isShort = (other: ColocationSet): boolean =>
    takeSteps(context, other) && conflictsOf(context, other).length >= nodesFor(context, other).length;
  if (!others.some(isShort)) return nodes;
  return least(nodes, (node) => {
    const isUsable = (other: ColocationSet): boolean =>
      nodesFor(context, other).includes(node) && context.conflictOn(other, node.nodeId) === undefined;
    return takeSteps(context, set) ? others.filter(isUsable).length : 0;
  });
}

/**
 * Charges for one pass over everything that a set is kept apart from. Returns false if this round's budget is used
 * up.
 * @param reserve steps that are left for others
 */
function takeSteps(context: PlacementContext, { antiAffinities }: ColocationSet, reserve = 0): boolean {
  context.stepsLeft -= 1 + antiAffinities.reduce((sum, { sids }) => sum + sids.length, 0);
  return context.stepsLeft > reserve;
}

/** The resources that have to leave their nodes, with their targets. */
export type RoomMoves = ReadonlyMap<string, number>;

/** Says whether a running resource can be moved now. */
type IsMovable = (sid: string) => boolean;

/** A plan with more moves would be too disruptive. */
const maxMoves = 6;
/** Checking whether a resource finds a node costs this many steps. */
const stepsForPlace = 300;
/** The search for moves comes first, and leaves this many steps for the resources that start in the same round. */
const stepsForStarts = 50_000;

/**
 * Finds the fewest moves after which a waiting resource can start, and returns those that can begin now. The others
 * follow in later rounds, and there are fewer of them each time. Returns an empty map if all find a node, or if there
 * is no solution. Two resources that would have to swap nodes stay where they are, because one of them would have to
 * stop for that.
 */
export function findRoom(context: PlacementContext, waiting: readonly string[], isMovable: IsMovable): RoomMoves {
  for (const set of new Set(waiting.map((sid) => context.setOf(sid)))) {
    context.stepsLeft -= stepsForPlace + nodesFor(context, set).length * set.antiAffinities.length;
    if (context.stepsLeft <= stepsForStarts) break;
    if (context.placesOf(set).size > 0 || hasPlace(context, set)) continue;
    for (let limit = 1; limit <= maxMoves && context.stepsLeft > stepsForStarts; limit++) {
      const moves = arrange({ context, isMovable, limit }, [set], new Map([[set, null]]));
      if (moves !== null) return moves;
    }
  }
  return new Map();
}

/** True if a waiting set can only start on this node, now or when those in its way have left. */
export function needsNode(context: PlacementContext, set: ColocationSet, node: PlacementNode): boolean {
  if (hasPlace(context, set, node)) return false;
  const veto = vetoOf(situationIn(context, set), node);
  return veto === undefined || (veto.kind === 'anti-affinity' && veto.remedy === undefined);
}

/** True if the set could start now, on a node other than this one. */
function hasPlace(context: PlacementContext, set: ColocationSet, except: PlacementNode | null = null): boolean {
  const situation = situationIn(context, set);
  return nodesFor(context, set).some((node) => node !== except && vetoOf(situation, node) === undefined);
}

/** A set that runs gains nothing by making room, so it takes no risk for it. */
function situationIn(context: PlacementContext, set: ColocationSet): Situation {
  const sid = set.sids.find((each) => context.resource(each) !== null) ?? set.sids[0] ?? '';
  if (context.placesOf(set).size > 0) return situationOf(context, { sid, kind: 'move', urgency: 'optional' });
  return situationOf(context, { sid, kind: 'start', urgency: 'down' });
}

interface Search {
  readonly context: PlacementContext;
  readonly isMovable: IsMovable;
  /** The maximum number of sets that may move. */
  readonly limit: number;
}

/** The node of each set that the plan places; null: it leaves its node, and is about to get another one. */
type Plan = ReadonlyMap<ColocationSet, number | null>;

/** Finds a node for all sets in the queue. Those that are in the way join it. */
function arrange(search: Search, queue: readonly ColocationSet[], plan: Plan): RoomMoves | null {
  const { context, limit } = search;
  const [set, ...rest] = queue;
  if (set === undefined) return firstMoves(context, plan);
  const here = context.placesOf(set);
  const situation = situationIn(context, set);
  for (const node of [...nodesFor(context, set)].sort((a, b) => turnOf(situation, a) - turnOf(situation, b))) {
    const { nodeId } = node;
    if (here.has(nodeId) || vetoOf(situation, node, solvedByLeaving) !== undefined) continue;
    if (!takeSteps(context, set, stepsForStarts)) return null;
    const inTheWay = conflictsOf(context, set).filter((other) => {
      const planned = plan.get(other);
      return planned === undefined ? context.placesOf(other).has(nodeId) : planned === nodeId;
    });
    // The first set in the plan is started, not moved.
    if (plan.size - 1 + inTheWay.length > limit) continue;
    if (inTheWay.some((other) => plan.has(other) || !canMove(search, other))) continue;
    if (!fitsWithout(situation, node, inTheWay)) continue;
    const next = new Map([...plan, [set, nodeId] as const, ...inTheWay.map((other) => [other, null] as const)]);
    const moves = arrange(search, [...rest, ...inTheWay], next);
    if (moves !== null) return moves;
  }
  return null;
}

/** The objections that may end when other sets leave the node. */
const solvedByLeaving: FilterKind[] = ['anti-affinity', 'memory', 'free-memory'];

/** True if the set has the memory that the filters demand, once these others have left the node. */
function fitsWithout(situation: Situation, node: PlacementNode, sets: readonly ColocationSet[]): boolean {
  const { context, query } = situation;
  // To count memory that a move does not free would make room on one node after the other, without end.
  const leaving = sets.flatMap(({ sids }) => context.resources(sids)).filter((each) => isPresentOn(each, node.nodeId));
  if (lackOfMemory(situation, node, leaving) !== null) return false;
  return query.kind !== 'move' || lackOfFreeMemory(situation, node, leaving) === null;
}

function canMove({ context, isMovable }: Search, { sids }: ColocationSet): boolean {
  return sids.every((sid) => context.resource(sid) === null || isMovable(sid));
}

/**
 * Returns the moves of the plan that can begin now; null if the plan cannot be completed, because some of its moves
 * wait for each other.
 */
function firstMoves(context: PlacementContext, plan: Plan): RoomMoves | null {
  const left = new Set([...plan.keys()].filter((set) => context.placesOf(set).size > 0));
  const isFree = (set: ColocationSet): boolean =>
    !conflictsOf(context, set).some((other) => {
      const isThere = left.has(other) || !plan.has(other);
      return isThere && context.placesOf(other).has(plan.get(set) ?? 0);
    });
  let first: readonly ColocationSet[] | null = null;
  while (left.size > 0) {
    const free = [...left].filter(isFree);
    if (free.length === 0) return null;
    first ??= free;
    for (const set of free) left.delete(set);
  }
  const moves = new Map<string, number>();
  for (const set of first ?? []) {
    const nodeId = plan.get(set) ?? null;
    assert(nodeId !== null, `the plan leaves ${set.sids[0]} without a node`);
    for (const { sid, occupies } of context.resources(set.sids)) if (occupies) moves.set(sid, nodeId);
  }
  return moves;
}
