/** Shrinks the schedule of a run that has broken a rule. */

import { type FuzzPlan, startedMs } from './plan.js';

interface Broken {
  readonly atMs: number;
  readonly rule: string;
}

export interface Shrunk<Violation> {
  readonly plan: FuzzPlan;
  readonly violation: Violation;
}

/**
 * Searches for a shorter schedule that breaks the same rule, by dropping faults for as long as it still does.
 * @param violationOf runs a plan
 */
export async function shrink<Violation extends Broken>(
  plan: FuzzPlan,
  violation: Violation,
  violationOf: (plan: FuzzPlan) => Promise<Violation | null>,
  runsLimit = 400,
): Promise<Shrunk<Violation>> {
  let best = { plan, violation };
  let runs = 0;
  const attempt = async (shorter: FuzzPlan): Promise<boolean> => {
    runs++;
    const found = await violationOf(shorter);
    if (found?.rule === violation.rule) best = { plan: shorter, violation: found };
    return best.plan === shorter;
  };
  await attempt(cutAfter(plan, violation));
  const { trials, ...withoutTrials } = best.plan;
  if (trials !== undefined && !(await attempt(withoutTrials))) {
    await attempt({ ...best.plan, faults: [], faultsEndMs: startedMs });
    for (const list of ['steps', 'layout'] as const) {
      for (const dropped of [...trials[list]].reverse()) {
        const now = best.plan.trials ?? trials;
        await attempt({ ...best.plan, trials: { ...now, [list]: now[list].filter((each) => each !== dropped) } });
      }
    }
  }
  let size = Math.ceil(best.plan.faults.length / 2);
  while (size >= 1 && runs < runsLimit) {
    let removed = false;
    for (let from = 0; from < best.plan.faults.length && runs < runsLimit; ) {
      const faults = best.plan.faults.filter((_, i) => i < from || i >= from + size);
      if (await attempt({ ...best.plan, faults })) removed = true;
      else from += size;
    }
    if (!removed || size > 1) size = size === 1 ? 0 : Math.ceil(size / 2);
  }
  return best;
}

/** The repair follows the violation by this time, so that the schedule survives a small change of timing. */
const marginMs = 20_000;

/** Faults after the violation cannot have caused it. */
export function cutAfter(plan: FuzzPlan, { atMs }: Broken): FuzzPlan {
  const faultsEndMs = Math.min(plan.faultsEndMs, Math.ceil(atMs) + marginMs);
  return { ...plan, faults: plan.faults.filter((each) => each.atMs <= atMs), faultsEndMs };
}
