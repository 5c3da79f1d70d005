/** Whether a colocation set fits into the memory of a node. */

import type { PlacedResource, PlacementNode } from './context.js';
import { headingFor, isPresentOn, sizeOf } from './context.js';
import type { MemoryLack } from './pools.js';
import type { Situation } from './query.js';

/** Returns the figures if the memory limit keeps the set off the node; null if it does not. */
export function lackOfMemory(situation: Situation, { nodeId, usableBytes }: PlacementNode): MemoryLack | null {
  if (usableBytes === undefined) return null;
  const { context, query, set, asker, members } = situation;
  // Where the set is already, a member that does not fit must not keep the others from joining it.
  const isHome = context.placesOf(set).has(nodeId);
  const counts = (member: PlacedResource): boolean =>
    !isHome || member === asker || (query.kind === 'move' && member.isActive);
  const arriving = members.filter((member) => counts(member) && !isPresentOn(member, nodeId));
  return lackFor(situation, nodeId, arriving, (bytes) => context.spareBytes(nodeId, asker.sid, bytes));
}

/** The same by the node's load, which also applies with `overcommit`. Unknown figures rule out no node. */
export function lackOfFreeMemory(situation: Situation, { nodeId }: PlacementNode): MemoryLack | null {
  const freeBytes = situation.context.usage.freeMemoryBytes(nodeId);
  if (freeBytes === null) return null;
  const arriving = situation.members.filter((member) => headingFor(member) !== nodeId);
  return lackFor(situation, nodeId, arriving, () => freeBytes);
}

function lackFor(
  { context, asker }: Situation,
  nodeId: number,
  arriving: readonly PlacedResource[],
  freeBytesFor: (neededBytes: number) => number,
): MemoryLack | null {
  const pooled = context.hugePagesFor(nodeId, asker.sid, arriving);
  if (typeof pooled !== 'number') return pooled;
  const neededBytes = arriving.reduce((sum, member) => sum + sizeOf(member), 0) - pooled;
  if (neededBytes === 0) return null;
  const freeBytes = freeBytesFor(neededBytes);
  return neededBytes > freeBytes ? { neededBytes, freeBytes } : null;
}

/** Such as `6 GiB of memory, and node1 has 4 GiB`. */
export function lackText({ neededBytes, freeBytes, isOfHugePages }: MemoryLack, { name }: PlacementNode): string {
  const gibibytes = (bytes: number): string => `${Math.round((Math.max(0, bytes) / 2 ** 30) * 10) / 10} GiB`;
  return `${gibibytes(neededBytes)} of ${isOfHugePages ? 'huge pages' : 'memory'}, and ${name} has ${gibibytes(freeBytes)}`;
}
