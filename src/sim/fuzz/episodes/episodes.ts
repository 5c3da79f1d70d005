/**
 * Episodes: a few steps in quick succession that lead into a situation which single faults and commands hardly ever
 * reach. They take seconds, and are added amid the other faults of a plan.
 */

import { Random } from '../../world/time.js';
import { bootstrapMs, type FuzzPlan, startedMs, withFaults } from '../plan.js';
import * as agents from './agents.js';
import * as claims from './claims.js';
import * as data from './data.js';
import * as placement from './placement.js';
import * as resources from './resources.js';
import { drawEpisode, type Episode } from './scene.js';
import * as services from './services.js';

export const episodes = {
  ...agents,
  ...claims,
  ...data,
  ...placement,
  ...resources,
  ...services,
} as const satisfies Record<string, Episode>;

/** Keeps these draws independent of all others. */
const episodeSalt = 227 * 2 ** 32;
const watchSalt = 229 * 2 ** 32;
/** The cluster has this long to react to the last step before everything is repaired. */
const reactionMs = 5_000;

export function withEpisodes(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + episodeSalt);
  const count = random.chance(0.5) ? 0 : random.int(1, 2);
  const drawn = Array.from({ length: count }, () => random.pick(Object.entries(episodes))).filter(
    (it) => it !== undefined,
  );
  const added = drawn.flatMap(([, episode]) => {
    // An early one meets a cluster that the other faults have not yet stopped.
    const lastMs = random.chance(0.5) ? startedMs : Math.max(startedMs, plan.faultsEndMs - 20_000);
    const fromMs = random.int(bootstrapMs + 6_000, lastMs);
    return drawEpisode(episode, plan, random).map((timed) => ({ ...timed, atMs: fromMs + timed.atMs }));
  });
  const faultsEndMs = Math.max(plan.faultsEndMs, ...added.map(({ atMs }) => atMs + reactionMs));
  const sources = [...(plan.sources ?? []), ...drawn.map(([name]) => name)];
  return withFaults({ ...plan, sources, faultsEndMs }, added);
}

/** A user watches some of the run on one node. */
export function withWatcher(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + watchSalt);
  // Most of what can be said about a VM concerns its storage and its networks.
  if (!random.chance(plan.hasSupplies ? 0.6 : 0.25)) return plan;
  const [on, atMs] = [random.pick(plan.nodes)?.nodeId ?? 1, random.int(0, plan.faultsEndMs / 2)];
  return withFaults(plan, [{ atMs, fault: { kind: 'watch', on, whileMs: plan.faultsEndMs - atMs + 10_000 } }]);
}
