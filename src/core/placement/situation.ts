/**
 * A resource that needs a node, with everything that the context knows about it, and the checks of whether a node can
 * take it.
 */

import { compareText } from '../names.js';
import { headingFor, type PlacementContext, type PlacementNode } from './context.js';
import type { MemoryLack } from './pools.js';
import type { Bundle } from './rules.js';

/**
 * `none`: the resource stays where it is if it may. `best-score`: the best node, wherever the resource is now.
 * `try-next`: the resource has failed to start, and tries the next node in the order of `best-score`.
 */
export type Preference = 'none' | 'best-score' | 'try-next';

export interface PlacementQuery {
  readonly sid: string;
  readonly preference: Preference;
  /** Nodes on which it failed to start. `try-next` never uses them; `none` does if no other node is left. */
  readonly failedNodeIds: readonly number[];
  /** The rest of its bundle moves with it, so it need not join them. */
  readonly withBundle?: boolean;
  /** Also explain every node, for display. This takes time. */
  readonly explain?: boolean;
}

export interface Situation {
  readonly context: PlacementContext;
  readonly query: PlacementQuery;
  readonly bundle: Bundle;
  /** The available nodes that its rules allow, best class first. */
  readonly classes: readonly (readonly PlacementNode[])[];
  /** The node that it is on, if that is one of them. */
  readonly current: PlacementNode | null;
  /** The node that it left for maintenance. */
  readonly originNodeId: number | null;
  /** The number of other resources of its bundle on each node, by node id. */
  readonly mates: ReadonlyMap<number, number>;
  /**
   * Also avoid a node that may be degraded, or where a resource that a rule keeps apart from this one is expected to
   * start.
   */
  readonly isChoosy: boolean;
}

export function situationOf(context: PlacementContext, query: PlacementQuery, isChoosy = false): Situation {
  const bundle = context.bundle(query.sid);
  const service = context.service(query.sid);
  const classes = context.classes(bundle.choice);
  const current = service === null ? null : findNode(classes, service.nodeId);
  const originNodeId = service?.originNodeId ?? null;
  return {
    context,
    query,
    bundle,
    classes,
    current,
    originNodeId,
    mates: query.withBundle ? new Map() : context.mates(query.sid, bundle),
    isChoosy,
  };
}

function findNode(classes: Situation['classes'], nodeId: number | null): PlacementNode | null {
  for (const nodes of classes) {
    for (const node of nodes) if (node.nodeId === nodeId) return node;
  }
  return null;
}

/**
 * True if nothing prevents the resource from starting on the node, it has not failed there, and no resource is there
 * that a rule keeps apart from it.
 */
export function isOpen(situation: Situation, node: PlacementNode): boolean {
  const { context, bundle, isChoosy } = situation;
  if (barredBy(situation, node) !== null) return false;
  // On the node of its colocated resources, it waits for room instead (`choose`).
  if (!situation.mates.has(node.nodeId) && lackOfMemory(context, situation.query.sid, node) !== null) return false;
  if (isFailed(situation, node) || context.isKeptApart(bundle, node.nodeId)) return false;
  return !isChoosy || !context.isExpectedApart(bundle, node.nodeId);
}

/**
 * Returns why the resource cannot start on the node; null if nothing is known to prevent it, or if it is there. A rule
 * that keeps it together with others on the node takes precedence: the start will show whether the check still holds.
 * A running resource does not take that risk while its storage or network may have failed there.
 */
export function barredBy(situation: Situation, node: PlacementNode): string | null {
  const { query, current, mates } = situation;
  const lack = node.lacking.get(query.sid);
  if (lack !== undefined && avoidsLack(situation, node)) return lack;
  if (node === current) return null;
  if (mates.has(node.nodeId)) return canStay(situation) ? (node.doubtAboutJoining?.(query.sid) ?? null) : null;
  const doubt = node.doubtAbout(query.sid);
  return node.barred.get(query.sid) ?? (doubt !== null && avoidsDoubt(situation) ? doubt : null);
}

/**
 * A resource avoids a suspect node if it can stay where it is. If it has to leave, it first tries the others with room.
 */
function avoidsDoubt(situation: Situation): boolean {
  const { query, classes, isChoosy } = situation;
  if (canStay(situation)) return true;
  const isWelcome = (node: PlacementNode): boolean =>
    node.doubtAbout(query.sid) === null && !isFailed(situation, node) && hasRoom(situation, node);
  return isChoosy && classes.some((nodes) => nodes.some(isWelcome));
}

function canStay(situation: Situation): boolean {
  const { context, query, bundle, current } = situation;
  if (current === null || isFailed(situation, current) || context.isKeptApart(bundle, current.nodeId)) return false;
  return lackOfMemory(context, query.sid, current) === null;
}

/**
 * A resource that has a node never moves to one that lacks its storage or network, not even to join its colocated
 * resources: it would have to leave again and again. A resource that waits for a node tries the others first, unless
 * its colocated resources are on this one.
 */
function avoidsLack({ context, query, bundle, isChoosy }: Situation, { nodeId }: PlacementNode): boolean {
  const service = context.service(query.sid);
  return service?.occupies ? service.nodeId !== nodeId : isChoosy && !context.placesOf(bundle).has(nodeId);
}

/** True if the resource has failed to start on the node and that counts for this query. */
export function isFailed({ query, current }: Situation, node: PlacementNode): boolean {
  if (query.preference === 'best-score' || !query.failedNodeIds.includes(node.nodeId)) return false;
  return query.preference === 'try-next' || node !== current;
}

/** Returns the node with the most resources of the bundle, or null if none of these nodes has any. */
export function homeAmong({ mates }: Situation, nodes: readonly PlacementNode[]): PlacementNode | null {
  if (mates.size === 0) return null;
  const count = (node: PlacementNode): number => mates.get(node.nodeId) ?? 0;
  const withMates = nodes.filter((node) => count(node) > 0);
  return withMates.sort((a, b) => count(b) - count(a) || compareText(a.name, b.name))[0] ?? null;
}

/**
 * True if the whole bundle can return to the node that this resource left for maintenance: the others are there, are
 * moving there, or have left it for the same reason.
 */
export function returnsTogether({ context, query, bundle, mates, originNodeId }: Situation): boolean {
  if (mates.size === 0) return true;
  return bundle.sids.every((sid) => {
    const mate = sid === query.sid ? null : context.service(sid);
    const heading = mate === null ? null : headingFor(mate);
    return heading === null || heading === originNodeId || mate?.originNodeId === originNodeId;
  });
}

/**
 * Returns a resource of the bundle that runs on a node where this one failed to start. This one can then run nowhere:
 * on any other node it would break the rule that keeps them together.
 */
export function holdingMate({ context, query, bundle, classes }: Situation): string | null {
  if (query.preference !== 'try-next' || query.withBundle || bundle.sids.length === 1) return null;
  const holds = (sid: string): boolean => {
    const mate = sid === query.sid ? null : context.service(sid);
    if (!mate?.running || mate.nodeId === null || mate.targetNodeId !== null) return false;
    return query.failedNodeIds.includes(mate.nodeId) && findNode(classes, mate.nodeId) !== null;
  };
  return bundle.sids.find(holds) ?? null;
}

/** Returns the figures if the memory limit keeps the resource off the node; null if it does not. */
export function lackOfMemory(
  context: PlacementContext,
  sid: string,
  { nodeId, usableBytes }: PlacementNode,
): MemoryLack | null {
  if (usableBytes === undefined) return null;
  const service = context.service(sid);
  if ((service?.occupies && service.nodeId === nodeId) || service?.targetNodeId === nodeId) return null;
  const isAwaited = context.placesOf(context.bundle(sid)).has(nodeId);
  const pooled = context.hugePagesFor(nodeId, sid, !isAwaited);
  if (typeof pooled !== 'number') return pooled;
  const neededBytes = (isAwaited ? (service?.load?.maxMemoryBytes ?? 0) : context.memoryOfBundleBytes(sid)) - pooled;
  if (neededBytes === 0) return null;
  const freeBytes = context.spareBytes(nodeId, sid, neededBytes);
  return neededBytes > freeBytes ? { neededBytes, freeBytes } : null;
}

/** True if the node has enough free memory for the whole bundle, or if that is unknown. */
export function hasRoom(situation: Situation, node: PlacementNode): boolean {
  const { neededBytes, freeBytes } = room(situation, node);
  return freeBytes === null || neededBytes === 0 || neededBytes <= freeBytes;
}

export function room(
  { context, query, bundle }: Situation,
  { nodeId }: PlacementNode,
): { neededBytes: number; freeBytes: number | null; isOfHugePages?: true } {
  const pooled = context.hugePagesFor(nodeId, query.sid, true);
  if (typeof pooled !== 'number') return pooled;
  return {
    neededBytes: context.memoryNeededBytes(bundle, nodeId, query.sid) - pooled,
    freeBytes: context.usage.freeMemoryBytes(nodeId),
  };
}
