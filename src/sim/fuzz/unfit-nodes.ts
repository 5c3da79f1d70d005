/** Makes some nodes unfit for single resources, or keeps single resources from leaving their nodes. */

import type { Fault, TimedFault } from '../faults.js';
import { Random } from '../world/time.js';
import type { FuzzPlan } from './plan.js';
import { bootstrapMs, withFaults } from './plan.js';

/** Keeps these draws independent of all others. */
const unfitSalt = 103 * 2 ** 32;
const blockerSalt = 131 * 2 ** 32;
const backupSalt = 211 * 2 ** 32;

export function withUnfitNodes(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + unfitSalt);
  if (!random.chance(0.15)) return plan;
  const anyNode = (): number => random.pick(plan.nodes)?.nodeId ?? 1;
  const added = Array.from({ length: random.int(1, 3) }, (): TimedFault[] => {
    const [atMs, sid] = [random.int(bootstrapMs, plan.faultsEndMs), random.pick(plan.sids) ?? ''];
    const unfit: Fault = { kind: 'unfit', node: anyNode(), sid, isReported: random.chance(0.5) };
    const dies: Fault[] = random.chance(0.6) ? [{ kind: 'resource-dies', sid }] : [];
    return [unfit, ...dies].map((fault) => ({ atMs, fault }));
  });
  return withFaults(plan, added.flat());
}

export function withMigrationBlockers(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + blockerSalt);
  if (!random.chance(0.15)) return plan;
  const added = Array.from({ length: random.int(1, 3) }, (): TimedFault => {
    const [atMs, sid] = [random.int(bootstrapMs, plan.faultsEndMs), random.pick(plan.sids) ?? ''];
    const [node, whileMs] = [random.pick(plan.nodes)?.nodeId ?? 1, random.int(0, plan.faultsEndMs - atMs)];
    return { atMs, fault: { kind: 'migration-blocker', node, sid, isLasting: random.chance(0.5), whileMs } };
  });
  return withFaults(plan, added);
}

/** A VM is being backed up, and an operator asks for its migration meanwhile. */
export function withBackups(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + backupSalt);
  const sid = random.pick(plan.sids.filter((each) => each.startsWith('vm:')));
  if (sid === undefined || !random.chance(0.1)) return plan;
  const anyNode = (): number => random.pick(plan.nodes)?.nodeId ?? 1;
  const atMs = random.int(bootstrapMs, plan.faultsEndMs);
  const whileMs = random.int(0, plan.faultsEndMs - atMs);
  const command = { type: 'resource-move', sid, kind: 'migrate', nodeId: anyNode() } as const;
  return withFaults(plan, [
    { atMs, fault: { kind: 'migration-blocker', node: anyNode(), sid, isLasting: false, isJob: true, whileMs } },
    { atMs: atMs + random.int(0, Math.min(whileMs, 5_000)), fault: { kind: 'ask', node: anyNode(), command } },
  ]);
}
