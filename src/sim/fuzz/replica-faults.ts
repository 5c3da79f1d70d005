/**
 * Adds faults of the agents themselves and of their stores to a random run: exceptions, lasting slow disks, and foreign,
 * empty or diverged logs. The rest of the run is unchanged.
 */

import type { Fault, TimedFault } from '../faults.js';
import type { PlantedBug } from '../world/bugs.js';
import { Random } from '../world/time.js';
import { bootstrapMs, type FuzzPlan } from './plan.js';

/** Keeps these draws independent of those of the plan and of the world. */
const replicaSalt = 29 * 2 ** 32;

interface Scene {
  readonly random: Random;
  readonly plan: FuzzPlan;
  readonly node: number;
}

/** A fault, and its repair. */
type Pattern = (scene: Scene) => readonly [Fault, Fault?];

const patterns: readonly Pattern[] = [bug, bug, bug, bug, slowDisk, slowDisk, swappedStore, swappedStore, diverged];

export function withReplicaFaults(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + replicaSalt);
  if (!random.chance(0.3)) return plan;
  const anyNode = (): number => random.pick(plan.nodes)?.nodeId ?? 1;
  const atMs = random.int(bootstrapMs + 6_000, Math.max(bootstrapMs + 20_000, plan.faultsEndMs));
  const endMs = atMs + random.int(plan.fenceBoundMs, 3 * plan.fenceBoundMs);
  const [fault, repair] = (random.pick(patterns) ?? bug)({ random, plan, node: anyNode() });
  const changes = { comment: 'changed' };
  const command = { type: 'resource-set', sid: random.pick(plan.sids) ?? '', changes, unset: [] } as const;
  // Most of these faults do harm only at a commit, or when an agent restarts.
  const added: TimedFault[] = [
    { atMs, fault },
    { atMs: atMs + random.int(1, 10_000), fault: { kind: 'ask', node: anyNode(), command } },
  ];
  if (random.chance(0.6))
    added.push({
      atMs: atMs + random.int(1, 20_000),
      fault: { kind: 'bug', nodes: [anyNode()], bug: { part: 'agent', times: 1 } },
    });
  if (repair !== undefined) added.push({ atMs: endMs, fault: repair });
  const faultsEndMs = Math.max(plan.faultsEndMs, ...added.map((each) => each.atMs + 1), endMs);
  return { ...plan, faults: [...plan.faults, ...added].sort((a, b) => a.atMs - b.atMs), faultsEndMs };
}

/** Most bugs depend on the state, and so hit every node. */
function bug({ random, plan, node }: Scene): readonly [Fault, Fault] {
  const subject = random.pick(plan.sids) ?? '';
  const bugs: readonly PlantedBug[] = [
    { part: 'manager' },
    { part: 'manager', subject: '' },
    { part: 'manager', subject },
    { part: 'command' },
    { part: 'entry' },
    { part: 'entry', times: 1 },
    { part: 'driver' },
    { part: 'driver', subject },
    { part: 'lrm' },
    { part: 'lrm', times: 1 },
    { part: 'fence-devices' },
    { part: 'reporting' },
    { part: 'background' },
    { part: 'agent', times: 1 },
    { part: 'agent', times: 1 },
  ];
  const nodes = random.chance(0.6) ? plan.nodes.map(({ nodeId }) => nodeId) : [node];
  return [
    { kind: 'bug', nodes, bug: random.pick(bugs) ?? null },
    { kind: 'bug', nodes, bug: null },
  ];
}

function slowDisk({ random, node }: Scene): readonly [Fault, Fault] {
  const slow = { kind: 'disk-slow', node, delayMs: random.int(1_000, random.chance(0.7) ? 6_000 : 20_000) } as const;
  return [slow, { ...slow, delayMs: 0 }];
}

function swappedStore({ random, node }: Scene): readonly [Fault] {
  const foreign = { index: random.pick([3, 12, 5_000]) ?? 3, hasId: random.chance(0.6), wasForced: random.chance(0.3) };
  return [{ kind: 'swap-store', node, foreign: random.chance(0.3) ? null : foreign }];
}

function diverged({ node }: Scene): readonly [Fault] {
  return [{ kind: 'diverge', node }];
}
