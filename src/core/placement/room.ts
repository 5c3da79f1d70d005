/**
 * Makes room for resources that rules keep apart from many others. When few nodes are left for that, resources that are
 * kept apart from the same others share a node (`sparingNodes`). If a resource still finds none, others move out of its
 * way (`findRoom`).
 *
 * Finding the best arrangement may take forever, so all searches of a round share a step budget. What they do not solve
 * stays as it is.
 */

import { headingFor, type PlacementContext, type PlacementNode } from './context.js';
import type { Bundle } from './rules.js';
import { isOpen, type Situation, situationOf } from './situation.js';

/** Returns the bundles that a rule keeps apart from this one. */
function rivalsOf(context: PlacementContext, bundle: Bundle): readonly Bundle[] {
  const known = context.rivals.get(bundle);
  if (known !== undefined) return known;
  const rivals = new Set<Bundle>();
  for (const { sids } of bundle.separations) for (const sid of sids) rivals.add(context.bundle(sid));
  rivals.delete(bundle);
  const found = [...rivals];
  context.rivals.set(bundle, found);
  return found;
}

function nodesFor(context: PlacementContext, bundle: Bundle): readonly PlacementNode[] {
  return context.classes(bundle.choice).flat();
}

/** Returns the nodes on which the resource leaves its rivals the most choice, if one of them has little. */
export function sparingNodes(
  { context, bundle }: Situation,
  nodes: readonly PlacementNode[],
): readonly PlacementNode[] {
  if (nodes.length < 2 || bundle.separations.length === 0 || !takeSteps(context, bundle)) return nodes;
  const rivals = rivalsOf(context, bundle);
  // With more nodes than rivals, it always finds one.
  const isShort = (rival: Bundle): boolean =>
    takeSteps(context, rival) && rivalsOf(context, rival).length >= nodesFor(context, rival).length;
  if (!rivals.some(isShort)) return nodes;
  const closed = nodes.map((node) => {
    const isUsable = (rival: Bundle): boolean =>
      nodesFor(context, rival).includes(node) && !context.isKeptApart(rival, node.nodeId);
    return takeSteps(context, bundle) ? rivals.filter(isUsable).length : 0;
  });
  const least = Math.min(...closed);
  return nodes.filter((_, index) => closed[index] === least);
}

/**
 * Charges for one pass over everything that a bundle is kept apart from. Returns false if this round's budget is used
 * up.
 * @param reserve steps that are left for others
 */
function takeSteps(context: PlacementContext, { separations }: Bundle, reserve = 0): boolean {
  context.stepsLeft -= 1 + separations.reduce((sum, { sids }) => sum + sids.length, 0);
  return context.stepsLeft > reserve;
}

/** The resources that have to leave their nodes, with their targets. */
export type RoomMoves = ReadonlyMap<string, number>;

/** A plan with more moves would be too disruptive. */
const mostMoves = 6;
/** Checking whether a resource finds a node costs this many steps. */
const stepsForPlace = 300;
/** The search for moves comes first, and leaves this many steps for the resources that start in the same round. */
const stepsForStarts = 50_000;

/**
 * Finds the fewest moves after which a waiting resource can start, and returns those that can begin now. The others
 * follow in later rounds, and there are fewer of them each time. Returns an empty map if all find a node, or if there
 * is no solution. Two resources that would have to swap nodes stay where they are, because one of them would have to
 * stop for that.
 * @param isMovable whether a running resource can be moved now
 */
export function findRoom(
  context: PlacementContext,
  waiting: readonly string[],
  isMovable: (sid: string) => boolean,
): RoomMoves {
  for (const bundle of new Set(waiting.map((sid) => context.bundle(sid)))) {
    context.stepsLeft -= stepsForPlace + nodesFor(context, bundle).length * bundle.separations.length;
    if (context.stepsLeft <= stepsForStarts) break;
    if (context.placesOf(bundle).size > 0 || hasPlace(context, bundle)) continue;
    for (let limit = 1; limit <= mostMoves && context.stepsLeft > stepsForStarts; limit++) {
      const moves = arrange({ context, isMovable, limit }, [bundle], new Map([[bundle, null]]));
      if (moves !== null) return moves;
    }
  }
  return new Map();
}

/** True if a waiting bundle can only start on this node, now or when those in its way have left. */
export function needsNode(context: PlacementContext, bundle: Bundle, nodeId: number): boolean {
  if (hasPlace(context, bundle, nodeId)) return false;
  const isUsable = nodesFor(context, bundle).some(
    (node) => node.nodeId === nodeId && !node.barred.has(bundle.sids[0] ?? ''),
  );
  const stays = (sid: string): boolean => {
    const service = context.service(sid);
    return service !== null && headingFor(service) === nodeId;
  };
  return isUsable && !rivalsOf(context, bundle).some((rival) => rival.sids.some(stays));
}

/** True if a resource of the bundle could start now, on a node other than this one. */
function hasPlace(context: PlacementContext, bundle: Bundle, exceptNodeId: number | null = null): boolean {
  const sid = bundle.sids[0] ?? '';
  const situation = situationOf(context, { sid, preference: 'none', failedNodeIds: [] });
  return nodesFor(context, bundle).some((node) => node.nodeId !== exceptNodeId && isOpen(situation, node));
}

interface Search {
  readonly context: PlacementContext;
  readonly isMovable: (sid: string) => boolean;
  /** The maximum number of bundles that may move. */
  readonly limit: number;
}

/** The node of each bundle that the plan places; null: it leaves its node, and is about to get another one. */
type Plan = ReadonlyMap<Bundle, number | null>;

/** Finds a node for all bundles in the queue. Those that are in the way join it. */
function arrange(search: Search, queue: readonly Bundle[], plan: Plan): RoomMoves | null {
  const { context, limit } = search;
  const [bundle, ...rest] = queue;
  if (bundle === undefined) return firstMoves(context, plan);
  const here = context.placesOf(bundle);
  for (const { nodeId, barred, doubtAbout } of nodesFor(context, bundle)) {
    if (here.has(nodeId) || bundle.sids.some((sid) => barred.has(sid) || doubtAbout(sid) !== null)) continue;
    if (!takeSteps(context, bundle, stepsForStarts)) return null;
    const inTheWay = rivalsOf(context, bundle).filter((rival) => {
      const planned = plan.get(rival);
      return planned === undefined ? context.placesOf(rival).has(nodeId) : planned === nodeId;
    });
    // The first bundle in the plan is started, not moved.
    if (plan.size - 1 + inTheWay.length > limit) continue;
    if (inTheWay.some((rival) => plan.has(rival) || !canMove(search, rival))) continue;
    const next = new Map([...plan, [bundle, nodeId] as const, ...inTheWay.map((rival) => [rival, null] as const)]);
    const moves = arrange(search, [...rest, ...inTheWay], next);
    if (moves !== null) return moves;
  }
  return null;
}

function canMove({ context, isMovable }: Search, { sids }: Bundle): boolean {
  return sids.every((sid) => context.service(sid) === null || isMovable(sid));
}

/**
 * Returns the moves of the plan that can begin now; null if the plan cannot be completed, because some of its moves
 * wait for each other.
 */
function firstMoves(context: PlacementContext, plan: Plan): RoomMoves | null {
  const left = new Set([...plan.keys()].filter((bundle) => context.placesOf(bundle).size > 0));
  const isFree = (bundle: Bundle): boolean =>
    !rivalsOf(context, bundle).some((rival) => {
      const isThere = left.has(rival) || !plan.has(rival);
      return isThere && context.placesOf(rival).has(plan.get(bundle) ?? 0);
    });
  let first: readonly Bundle[] | null = null;
  while (left.size > 0) {
    const free = [...left].filter(isFree);
    if (free.length === 0) return null;
    first ??= free;
    for (const bundle of free) left.delete(bundle);
  }
  const moves = new Map<string, number>();
  for (const bundle of first ?? []) {
    const nodeId = plan.get(bundle) ?? null;
    for (const sid of bundle.sids) if (nodeId !== null && context.service(sid)?.occupies) moves.set(sid, nodeId);
  }
  return moves;
}
