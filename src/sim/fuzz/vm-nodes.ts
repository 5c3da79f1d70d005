/**
 * Turns the nodes of a random run with fence devices into VMs, and suspends one of them. Mostly the devices become their
 * hypervisors; otherwise they are virtual BMCs, which report a saved VM as off.
 */

import type { Fault, TimedFault } from '../faults.js';
import { Random } from '../world/time.js';
import { type FuzzPlan, startedMs } from './plan.js';

/** Keeps these draws independent of those of the plan and of the world. */
const vmSalt = 211 * 2 ** 32;

export function withVmNodes(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + vmSalt);
  const hasOlderAgents = plan.nodes.some(({ protocol }) => protocol !== undefined);
  if (plan.hasFenceDevices !== true || hasOlderAgents || !random.chance(0.35)) return plan;
  const hasHypervisors = random.chance(0.8);
  const added = random.chance(0.8) ? suspension(plan, hasHypervisors, random) : [];
  return {
    ...plan,
    ...(hasHypervisors && { hasHypervisors }),
    nodes: plan.nodes.map((node) => ({ ...node, isVm: true })),
    faults: [...plan.faults, ...added].sort((a, b) => a.atMs - b.atMs),
    faultsEndMs: Math.max(plan.faultsEndMs, ...added.map(({ atMs }) => atMs + 1_000)),
  };
}

/** The hypervisor may refuse the power-off or die, the leader may change, and the node may resume with no network. */
function suspension({ nodes, faultsEndMs, fenceBoundMs }: FuzzPlan, hasHypervisors: boolean, random: Random) {
  const anyNode = (): number => random.pick(nodes)?.nodeId ?? 1;
  const node = anyNode();
  const pausedMs = random.int(startedMs, Math.max(startedMs, faultsEndMs - fenceBoundMs));
  const lastsMs = random.int(1_000, 2 * fenceBoundMs + 20_000);
  const faults: TimedFault[] = [];
  const add = (chance: number, afterMs: number, ...each: Fault[]): void => {
    if (random.chance(chance)) faults.push(...each.map((fault) => ({ atMs: pausedMs + afterMs, fault })));
  };
  const device = (how: 'refuses' | 'silent' | 'works'): Fault => ({ kind: 'bmc', node, how });
  add(hasHypervisors ? 0.6 : 0, 0, device('refuses'));
  add(1, 0, { kind: 'pause', node, ...(random.chance(0.5) && { isSaved: true }) });
  const silentMs = random.int(0, lastsMs);
  add(0.4, silentMs, device('silent'));
  add(0.5, silentMs + random.int(500, 3_000), device('works'), device('refuses'));
  add(0.4, random.int(0, lastsMs), { kind: 'kill-agent', node: anyNode(), restartMs: 500 });
  add(0.4, lastsMs, { kind: 'cable', node, plugged: false });
  add(1, lastsMs, { kind: 'resume', node });
  add(1, lastsMs + random.int(0, fenceBoundMs), device('works'), { kind: 'cable', node, plugged: true });
  return faults;
}
