/** Whether a colocation set fits into the memory of a node. */

import { headingFor, isPresentOn, type PlacedResource, type PlacementNode, sizeOf } from './context.js';
import type { MemoryLack } from './pools.js';
import type { Situation } from './query.js';

/**
 * Returns the figures if the memory limit keeps the set off the node; null if it does not.
 * @param leaving resources on the node whose memory counts as free
 */
export function lackOfMemory(
  situation: Situation,
  { nodeId, usableBytes }: PlacementNode,
  leaving: readonly PlacedResource[] = [],
): MemoryLack | null {
  if (usableBytes === undefined) return null;
  const { context, query, set, asker, members } = situation;
  // Where the set is already, a member that does not fit must not keep the others from joining it.
  const isHome = context.placesOf(set).has(nodeId);
  const counts = (member: PlacedResource): boolean =>
    !isHome || member === asker || (query.kind === 'move' && member.isActive);
  const arriving = members.filter((member) => counts(member) && !isPresentOn(member, nodeId));
  return lackFor(situation, nodeId, { arriving, leaving }, (bytes) => context.spareBytes(nodeId, asker.sid, bytes));
}

/** The same by the node's load, which also applies with `overcommit`. Unknown figures rule out no node. */
export function lackOfFreeMemory(
  situation: Situation,
  { nodeId }: PlacementNode,
  leaving: readonly PlacedResource[] = [],
): MemoryLack | null {
  const freeBytes = situation.context.usage.freeMemoryBytes(nodeId);
  if (freeBytes === null) return null;
  const arriving = situation.members.filter((member) => headingFor(member) !== nodeId);
  return lackFor(situation, nodeId, { arriving, leaving }, () => freeBytes);
}

function lackFor(
  { context, asker }: Situation,
  nodeId: number,
  { arriving, leaving }: Record<'arriving' | 'leaving', readonly PlacedResource[]>,
  freeBytesFor: (neededBytes: number) => number,
): MemoryLack | null {
  const pooled = context.hugePagesFor(nodeId, asker.sid, arriving, leaving);
  if (typeof pooled !== 'number') return pooled;
  const neededBytes = arriving.reduce((sum, member) => sum + sizeOf(member), 0) - pooled;
  if (neededBytes === 0) return null;
  const freeBytes = freeBytesFor(neededBytes) + context.ordinaryBytesOf(nodeId, leaving);
  return neededBytes > freeBytes ? { neededBytes, freeBytes } : null;
}

/** Such as `node1 has only 4 of the 6 GiB of memory`. */
export function lackText({ neededBytes, freeBytes, isOfHugePages }: MemoryLack, { name }: PlacementNode): string {
  const inGiB = (bytes: number): number => Math.round((Math.max(0, bytes) / 2 ** 30) * 10) / 10;
  const what = isOfHugePages ? 'huge pages' : 'memory';
  return `${name} has only ${inGiB(freeBytes)} of the ${inGiB(neededBytes)} GiB of ${what}`;
}
