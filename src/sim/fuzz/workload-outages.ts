/** The outages that concern resources more than the cluster, each with the cluster in which it is most dangerous. */

import type { TimedFault } from '../faults.js';
import type { Random } from '../world/time.js';
import { degradedNode, failedStop, pulledCable, sharedOutage, unfitTarget } from './episodes/degraded-nodes.js';
import { lostRequirement } from './episodes/dependants.js';
import { abandonedMigration, startedUnnoticed } from './episodes/hidden-copies.js';
import { drawEpisode, type Episode } from './episodes/scene.js';
import type { FuzzPlan } from './plan.js';

const current = { hasOlderAgents: false } as const;

export const workloadOutages = [
  { draw: drawn(degradedNode), needs: { ...current, hasSupplies: true } },
  { draw: drawn(degradedNode), needs: { hasSupplies: true, hasOlderAgents: true } },
  { draw: drawn(sharedOutage), needs: { hasSupplies: true } },
  { draw: drawn(lostRequirement), needs: current },
  { draw: drawn(abandonedMigration), needs: {}, prepare: withLongMigrations },
  { draw: drawn(startedUnnoticed), needs: current },
] as const;

export const rareWorkloadOutages = [
  { draw: drawn(failedStop), needs: {} },
  { draw: drawn(unfitTarget), needs: { hasSupplies: true } },
  { draw: drawn(pulledCable), needs: { ...current, hasSupplies: true } },
] as const;

function drawn(episode: Episode): (scene: { readonly plan: FuzzPlan; readonly random: Random }) => TimedFault[] {
  return ({ plan, random }) => drawEpisode(episode, plan, random);
}

function withLongMigrations(plan: FuzzPlan): FuzzPlan {
  return { ...plan, migrateMs: [4_000, 7_000] };
}
