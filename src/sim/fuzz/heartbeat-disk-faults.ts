/**
 * Gives the cluster of a random run a heartbeat disk, and adds faults of the disk and of the whole network. The rest of
 * the run is unchanged, so a seed can be compared with and without the disk.
 */

import type { Fault, TimedFault } from '../faults.js';
import { Random } from '../world/time.js';
import type { FuzzPlan } from './plan.js';

/** Keeps these draws independent of those of the plan and of the world. */
const diskSalt = 11 * 2 ** 32;
const diskFaults = ['fails', 'hangs', 'slow', 'torn'] as const;

export function withHeartbeatDisk(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + diskSalt);
  const nodeIds = plan.nodes.map(({ nodeId }) => nodeId);
  const added: TimedFault[] = [];
  const fromMs = (plan.faults[0]?.atMs ?? 0) + 5_000;
  const count = random.int(1, 5);
  for (let i = 0; i < count; i++) {
    const atMs = random.int(fromMs, Math.max(fromMs, plan.faultsEndMs));
    const lastsMs = random.int(2_000, 2 * plan.fenceBoundMs);
    const draw = random.pick([outage, cutOff, brokenDisk, brokenDisk]) ?? outage;
    added.push(...draw(random, nodeIds, atMs, lastsMs));
  }
  const faults = [...plan.faults, ...added].sort((a, b) => a.atMs - b.atMs);
  const lastMs = Math.max(...added.map(({ atMs }) => atMs));
  const faultsEndMs = random.chance(0.5) ? Math.max(plan.faultsEndMs, lastMs + 1) : plan.faultsEndMs;
  return { ...plan, hasPulseDisk: true, faults: faults.filter(({ atMs }) => atMs < faultsEndMs), faultsEndMs };
}

/** A total network outage, during which agents are restarted and a node may die. */
function outage(random: Random, nodeIds: readonly number[], atMs: number, lastsMs: number): TimedFault[] {
  const within = (): number => atMs + random.int(0, lastsMs);
  const steps: TimedFault[] = [
    { atMs, fault: { kind: 'partition', groups: nodeIds.map((nodeId) => [nodeId]) } },
    { atMs: atMs + lastsMs, fault: { kind: 'heal' } },
  ];
  for (const node of nodeIds) {
    const restartMs = random.int(100, 1_000);
    if (random.chance(0.4)) steps.push({ atMs: within(), fault: { kind: 'kill-agent', node, restartMs } });
  }
  if (random.chance(0.2))
    steps.push({ atMs: within(), fault: { kind: 'power-off', nodes: [pickOne(random, nodeIds)] } });
  return steps;
}

function cutOff(random: Random, nodeIds: readonly number[], atMs: number, lastsMs: number): TimedFault[] {
  const node = pickOne(random, nodeIds);
  const groups = [[node], nodeIds.filter((nodeId) => nodeId !== node)];
  return [
    { atMs, fault: { kind: 'partition', groups } },
    { atMs: atMs + lastsMs, fault: { kind: 'heal' } },
  ];
}

function brokenDisk(random: Random, nodeIds: readonly number[], atMs: number, lastsMs: number): TimedFault[] {
  const how = random.pick(diskFaults) ?? 'fails';
  const on = random.chance(0.3) ? nodeIds : [pickOne(random, nodeIds)];
  return on.flatMap((node): TimedFault[] => {
    const fault = (now: Extract<Fault, { kind: 'pulse-disk' }>['how']): Fault => ({
      kind: 'pulse-disk',
      node,
      how: now,
    });
    return [
      { atMs, fault: fault(how) },
      { atMs: atMs + lastsMs, fault: fault('works') },
    ];
  });
}

function pickOne(random: Random, nodeIds: readonly number[]): number {
  return random.pick(nodeIds) ?? 1;
}
