/** The question that placement answers: which node should this colocation set run on? */

import { headingFor, type PlacedResource, type PlacementContext, type PlacementNode, unplaced } from './context.js';
import type { ColocationSet } from './rules.js';

/**
 * How much is lost by waiting, least first. The more urgent a query is, the more objections it overrides.
 * - `optional`: it runs well where it is.
 * - `joining`: the members of its set run on different nodes.
 * - `should-leave`: it runs badly where it is.
 * - `must-leave`: it may not stay.
 * - `down`: it does not run.
 */
export const urgencies = ['optional', 'joining', 'should-leave', 'must-leave', 'down'] as const;
/** `requested`: an operator has chosen the node, which is refused only for what cannot work. */
export type Urgency = (typeof urgencies)[number] | 'requested';

export interface PlacementQuery {
  /** The member that asks. */
  readonly sid: string;
  /** `start`: only this member is placed, and it joins the others. `move`: all active members move. */
  readonly kind: 'start' | 'move';
  readonly urgency: Urgency;
  /** It has to leave, but not before an objection that is about to end or to be confirmed has done so. */
  readonly canWait?: boolean;
  /** It stays on its current or last node if it may. */
  readonly isSticky?: boolean;
  /** Only this node is considered. */
  readonly targetId?: number | undefined;
  /** It is stopped for the move, so its failed live migrations say nothing about a node. */
  readonly isOffline?: boolean;
  /** It can start only on that node, where it has a requirement or a migration blocker. */
  readonly isConfined?: boolean;
  /** Returns why the cause of the move rules the node out, as a clause; null if it does not. */
  readonly excludes?: ((node: PlacementNode) => string | null) | undefined;
}

/** A query, with what the context knows about its set. It is valid until the context changes. */
export interface Situation {
  readonly context: PlacementContext;
  readonly query: PlacementQuery;
  readonly set: ColocationSet;
  readonly asker: PlacedResource;
  /** The members that run or should run, beginning with the one that asks. */
  readonly members: readonly PlacedResource[];
  /** The other members that each node has or will have. A move ignores those that cannot follow it. */
  readonly homes: ReadonlyMap<number, readonly PlacedResource[]>;
}

export function situationOf(context: PlacementContext, query: PlacementQuery): Situation {
  const set = context.setOf(query.sid);
  const asker = context.resource(query.sid) ?? unplaced(query.sid);
  const members = [asker];
  const homes = new Map<number, PlacedResource[]>();
  for (const sid of set.sids) {
    const member = sid === query.sid ? null : context.resource(sid);
    if (member === null) continue;
    members.push(member);
    const nodeId = query.kind === 'start' || member.isActive ? headingFor(member) : null;
    if (nodeId !== null && !homes.get(nodeId)?.push(member)) homes.set(nodeId, [member]);
  }
  return { context, query, set, asker, members, homes };
}

/** Returns the node's class in the set's node affinity: 0 is the best, and -1 is not allowed. */
export function classOf({ choice }: ColocationSet, { name }: Pick<PlacementNode, 'name'>): number {
  return choice?.classes.findIndex((names) => names.includes(name)) ?? 0;
}

/** True if the node is the one that the whole set has left for maintenance, apart from members that are back. */
export function isOrigin({ asker, members }: Situation, nodeId: number): boolean {
  const returns = (member: PlacedResource): boolean =>
    member.originNodeId === nodeId || (headingFor(member) ?? nodeId) === nodeId;
  return asker.originNodeId === nodeId && members.every(returns);
}

/** The targets of failed migrations take turns. Returns -1 if none has failed there, and the most for the latest failure. */
export function turnOf({ query, members }: Situation, { nodeId }: PlacementNode): number {
  if (query.isOffline || query.kind === 'start') return -1;
  return members.reduce((turn, { failedTargetIds }) => Math.max(turn, failedTargetIds.lastIndexOf(nodeId)), -1);
}

/** Returns the nodes with the lowest rank. */
export function least(nodes: readonly PlacementNode[], rank: (node: PlacementNode) => number): PlacementNode[] {
  const ranks = nodes.map(rank);
  const lowest = Math.min(...ranks);
  return nodes.filter((_, index) => ranks[index] === lowest);
}
