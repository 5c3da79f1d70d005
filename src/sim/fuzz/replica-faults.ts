/**
 * Faults of the agents themselves and of their stores: exceptions, lasting slow disks, and foreign,
 * empty or diverged logs.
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
  readonly victim: number;
}

/** A fault, and its repair. */
type Pattern = (scene: Scene) => readonly [Fault, Fault?];

const patterns = { bug, lastingBug, haltedLog, slowDisk, swappedStore, diverged } as const satisfies Record<
  string,
  Pattern
>;

/** Adds one amid the other faults of some runs. outages.ts also draws them in a cluster that is otherwise healthy. */
export function withReplicaFaults(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + replicaSalt);
  if (!random.chance(0.2)) return plan;
  const fromMs = random.int(bootstrapMs + 6_000, Math.max(bootstrapMs + 20_000, plan.faultsEndMs));
  const name = random.pick([
    'bug',
    'bug',
    'bug',
    'haltedLog',
    'slowDisk',
    'swappedStore',
    'swappedStore',
    'diverged',
  ] as const);
  const added = replicaFault(name ?? 'bug')({ random, plan, victim: random.pick(plan.nodes)?.nodeId ?? 1 });
  const faults = [...plan.faults, ...added.map((each) => ({ ...each, atMs: fromMs + each.atMs }))];
  const faultsEndMs = Math.max(plan.faultsEndMs, ...added.map(({ atMs }) => fromMs + atMs + 1));
  return { ...plan, faults: faults.sort((a, b) => a.atMs - b.atMs), faultsEndMs };
}

/** Most of these faults do harm only at a commit, or when an agent restarts. So both follow. */
export function replicaFault(name: keyof typeof patterns): (scene: Scene) => TimedFault[] {
  return (scene) => {
    const { random, plan } = scene;
    const anyNode = (): number => random.pick(plan.nodes)?.nodeId ?? 1;
    const sid = random.pick(plan.sids) ?? '';
    const command = { type: 'resource-set', sid, changes: { comment: 'changed' }, unset: [] } as const;
    const change: Fault = { kind: 'ask', node: anyNode(), command };
    const restart: Fault = { kind: 'bug', nodes: [anyNode()], bug: { part: 'agent', times: 1 } };
    const [fault, repair = change] = patterns[name](scene);
    return [
      { atMs: 0, fault },
      { atMs: random.int(1, 10_000), fault: change },
      ...(random.chance(0.8) ? [{ atMs: random.int(1, 20_000), fault: restart }] : []),
      { atMs: 10_000 + random.int(plan.fenceBoundMs, 2 * plan.fenceBoundMs), fault: repair },
    ];
  };
}

/** Most bugs depend on the state, and so hit every node. */
function bug({ random, plan, victim: node }: Scene): readonly [Fault, Fault] {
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
    { part: 'core' },
    { part: 'core', times: 1 },
    { part: 'agent', times: 1 },
    { part: 'agent', times: 1 },
  ];
  const nodes = random.chance(0.6) ? plan.nodes.map(({ nodeId }) => nodeId) : [node];
  return [
    { kind: 'bug', nodes, bug: random.pick(bugs) ?? null },
    { kind: 'bug', nodes, bug: null },
  ];
}

/** A part that runs in every step keeps throwing, also in the next agent. So a restart cannot save the lease. */
function lastingBug({ random, plan }: Scene): readonly [Fault, Fault] {
  const part = random.pick(['core', 'core', 'reporting'] as const) ?? 'core';
  const planted = { kind: 'bug', nodes: plan.nodes.map(({ nodeId }) => nodeId), bug: { part } } as const;
  return [planted, { ...planted, bug: null }];
}

function haltedLog({ plan }: Scene): readonly [Fault, Fault] {
  const planted = { kind: 'bug', nodes: plan.nodes.map(({ nodeId }) => nodeId), bug: { part: 'entry' } } as const;
  return [planted, { ...planted, bug: null }];
}

function slowDisk({ random, victim: node }: Scene): readonly [Fault, Fault] {
  const slow = { kind: 'disk-slow', node, delayMs: random.int(1_000, random.chance(0.7) ? 6_000 : 20_000) } as const;
  return [slow, { ...slow, delayMs: 0 }];
}

function swappedStore({ random, victim: node }: Scene): readonly [Fault] {
  const foreign = { index: random.pick([3, 12, 5_000]) ?? 3, hasId: random.chance(0.6), wasForced: random.chance(0.3) };
  const solitary = { index: 3, hasId: true, wasForced: false, isSolitary: true } as const;
  return [
    { kind: 'swap-store', node, foreign: random.pick([null, null, solitary, foreign, foreign, foreign]) ?? null },
  ];
}

/** The first node usually leads, and its state is the most likely to spread. */
function diverged({ random, victim }: Scene): readonly [Fault] {
  return [{ kind: 'diverge', node: random.chance(0.5) ? 1 : victim }];
}
