/**
 * Searches for a node for each waiting set, such that all of them fit. The planner places one set at a time and spreads
 * them, which can leave gaps that are each too small for the last one.
 */

import type { PlacementContext } from '../../placement/context.js';
import { objectionsTo, penaltyOf } from '../../placement/objections.js';
import { situationOf } from '../../placement/query.js';

/** Bin packing has no quick solution in general. This many tests of a node take about 20 ms. */
const maxTests = 10_000;

/** The waiting members of one colocation set. */
type Group = readonly [string, ...string[]];

/**
 * Returns the node of each resource; null if the search has found no way.
 * @param placement is used up
 */
export function packTightly(placement: PlacementContext, sids: readonly string[]): ReadonlyMap<string, number> | null {
  const groups = groupsOf(placement, sids);
  const targets = new Map<string, number>();
  let testsLeft = maxTests;
  const place = (at: number): boolean => {
    const group = groups[at];
    if (group === undefined) return true;
    testsLeft -= placement.available.length;
    for (const nodeId of testsLeft < 0 ? [] : candidatesOf(placement, group[0])) {
      for (const sid of group) placement.assign(sid, nodeId);
      for (const sid of group) targets.set(sid, nodeId);
      if (place(at + 1)) return true;
      for (const sid of group) placement.release(sid);
    }
    return false;
  };
  return groups.length * placement.available.length <= maxTests && place(0) ? targets : null;
}

/** The largest come first, because they have the least choice. */
function groupsOf(placement: PlacementContext, sids: readonly string[]): Group[] {
  const groups = new Map<string | undefined, Group>();
  for (const sid of sids) {
    const [first] = placement.setOf(sid).sids;
    groups.set(first, [sid, ...(groups.get(first) ?? [])]);
  }
  return [...groups.values()].sort((a, b) => placement.memoryOfSetBytes(b[0]) - placement.memoryOfSetBytes(a[0]));
}

/** Returns the nodes that no filter forbids. Among equally good ones, the smallest gap comes first. */
function candidatesOf(placement: PlacementContext, sid: string): number[] {
  const situation = situationOf(placement, { sid, kind: 'start', urgency: 'down' });
  const candidates = placement.available.flatMap((node) => {
    const objections = objectionsTo(situation, node, ({ forbids }) => forbids);
    if (objections.some(({ forbids }) => forbids)) return [];
    const spareBytes = Math.min(placement.spareBytes(node.nodeId, sid, Number.MAX_SAFE_INTEGER), Number.MAX_VALUE);
    return { nodeId: node.nodeId, penalty: penaltyOf(objections), spareBytes };
  });
  return candidates.sort((a, b) => a.penalty - b.penalty || a.spareBytes - b.spareBytes).map(({ nodeId }) => nodeId);
}
