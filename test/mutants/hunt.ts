import { readFileSync } from 'node:fs';
import { namedOutages, type OutageName } from '../../src/sim/fuzz/outages.js';
import { type FuzzPlan, newPlan } from '../../src/sim/fuzz/plan.js';
import { runPlan } from '../../src/sim/fuzz/run.js';
import { swarmPlan } from '../../src/sim/fuzz/swarm.js';
import type { Workload } from '../../src/sim/fuzz/workloads.js';

/**
 * Runs random seeds until one breaks a rule or the CPU time is used up, and prints the result as JSON. Arguments: the
 * CPU time in seconds, the first seed, and what the bug needs, if anything (`Bug` in plant.ts). That may also be the
 * JSON file of a schedule, which is run instead of a random plan.
 */
const limitS = Number(process.argv[2] ?? 60);
const firstSeed = Number(process.argv[3] ?? 1);
const [needs, word] = process.argv[4]?.split(' with ') ?? [];
const mix = {
  hasFenceDevices: needs === 'fence-devices',
  hasSupplies: needs === 'supplies',
  hasDrbd: needs === 'drbd',
  ...(needs !== undefined && needs in namedOutages && { outage: needs as OutageName }),
  ...(needs === 'two-nodes' && { nodes: 2 }),
  ...((needs === 'stack' || needs === 'busy' || needs === 'large') && { workload: needs as Workload }),
};

function cpuS(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000_000;
}

function planOf(seed: number): FuzzPlan {
  if (needs?.endsWith('.json')) return JSON.parse(readFileSync(needs, 'utf8'));
  return needs === 'storms' ? newPlan(seed) : swarmPlan(seed, mix);
}

for (let seed = firstSeed; ; seed++) {
  const plan = planOf(seed);
  if (word !== undefined && !JSON.stringify(plan.faults).includes(`"${word}"`)) continue;
  const { violation } = await runPlan(plan);
  if (violation === null && cpuS() < limitS) continue;
  process.stdout.write(`${JSON.stringify({ seed, cpuS: cpuS(), violation })}\n`);
  break;
}
