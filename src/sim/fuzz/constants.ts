/** Lowers the limits that a real cluster reaches after days, and a run of a few minutes never would. */

import { Random } from '../world/time.js';
import type { FuzzPlan } from './plan.js';

/** Keeps these draws independent of all others. */
const constantsSalt = 223 * 2 ** 32;

export function withConstants(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + constantsSalt);
  if (!random.chance(0.6)) return plan;
  const draw = (): number => random.pick([4, 8, 16, 32]) ?? 16;
  // Real nodes compact at different entries too, because their snapshots have different origins.
  const shared = random.chance(0.5) ? draw() : null;
  return { ...plan, nodes: plan.nodes.map((node) => ({ ...node, entriesKept: shared ?? draw() })) };
}
