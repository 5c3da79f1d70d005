/**
 * Takes storage and networks away from the VMs of a random run, on one node or on several. The rest of the run is
 * mostly unchanged, but lasts long enough for most of these faults to be handled.
 */

import type { Rule } from '../../core/state/cluster-state.js';
import { omittedSettings } from '../../core/state/settings.js';
import type { Fault, TimedFault } from '../faults.js';
import { storages } from '../world/health.js';
import { Random } from '../world/time.js';
import type { FuzzPlan } from './plan.js';

const durationsMs = [
  [1_000, 40_000],
  [50_000, 100_000],
  [150_000, 350_000],
] as const;
/** VMs that all need /srv/a. */
const crowd = ['vm:111', 'vm:113', 'vm:115'];
/** Their node has tried to kill them by then, and may have been reset. */
const crowdedMs = 320_000;
/** Keeps these draws independent of those of the plan and of the world. */
const healthSalt = 17 * 2 ** 32;

export function withHealthFaults(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + healthSalt);
  const fromMs = plan.faults[0]?.atMs ?? 0;
  const uselessNodes = random.pick(['all', 'all', 'move', 'tell'] as const) ?? 'all';
  const changes = { uselessNodes, maxWorkers: random.pick([1, 2, 4]) ?? 4 };
  const ask: Fault = { kind: 'ask', node: plan.nodes[0]?.nodeId ?? 1, command: { type: 'options-set', changes } };
  // Nodes recover from packet loss only once it ends, and its end may have been truncated with the plan.
  const repairs: Fault[] = [
    { kind: 'narrow', on: null, narrow: false },
    ...plan.nodes.map(({ nodeId: node }): Fault => ({ kind: 'loss', node, rate: 0 })),
  ];
  const added: TimedFault[] = [
    { atMs: fromMs, fault: ask },
    ...repairs.map((fault) => ({ atMs: plan.faultsEndMs, fault })),
  ];
  let lastMs = plan.faultsEndMs;
  const count = random.int(1, 3);
  for (let i = 0; i < count; i++) {
    const atMs = random.int(fromMs + 5_000, Math.max(fromMs + 5_000, plan.faultsEndMs));
    // It takes two minutes until a VM is powered off, and two more until it may start elsewhere.
    const lastsMs = Math.round(random.within(random.pick(durationsMs) ?? durationsMs[0]));
    added.push(...healthFault(random, plan, atMs, lastsMs));
    lastMs = Math.max(lastMs, atMs + lastsMs + random.int(0, 20_000));
  }
  const isCrowded = random.chance(0.1);
  if (isCrowded) {
    added.push(...crowdedNode(random, plan, fromMs));
    lastMs = Math.max(lastMs, fromMs + crowdedMs);
  }
  const faultsEndMs = isCrowded || random.chance(0.7) ? lastMs : plan.faultsEndMs;
  // With the other faults on top, the cluster would hardly ever keep its quorum for that long.
  const kept = isCrowded ? plan.faults.filter(({ fault }) => fault.kind === 'ask') : plan.faults;
  const faults = [...kept, ...added].filter(({ atMs }) => atMs < faultsEndMs);
  return {
    ...plan,
    sources: [...(plan.sources ?? []), isCrowded ? 'crowded node' : 'health faults'],
    hasSupplies: true,
    sids: isCrowded ? [...plan.sids, ...crowd] : plan.sids,
    faults: faults.sort((a, b) => a.atMs - b.atMs),
    faultsEndMs,
  };
}

/** Storage or an uplink fails on one node, on all, or on one after the other, and then recovers. */
function healthFault(random: Random, { nodes }: FuzzPlan, atMs: number, lastsMs: number): TimedFault[] {
  const one = random.pick(nodes)?.nodeId ?? 1;
  const others = nodes.flatMap(({ nodeId }) => (nodeId === one ? [] : nodeId));
  // If the fault follows them, VMs could keep moving.
  const on = random.pick([[one], [one], [one, ...others], [one, ...others.slice(0, 1)]]) ?? [one];
  const spreadMs = random.pick([0, random.int(0, 60_000), random.int(60_000, 120_000)]) ?? 0;
  const name = random.pick(storages) ?? '/srv/a';
  const storage = random.pick(['fails', 'fails', 'hangs', 'hangs', 'sticks'] as const) ?? 'hangs';
  const uplink = random.pick(['unplugged', 'mute'] as const) ?? 'mute';
  const isStorage = random.chance(0.6);
  return on.flatMap((node, i): TimedFault[] => {
    const fault = (works: boolean): Fault =>
      isStorage
        ? { kind: 'storage', node, name, how: works ? 'works' : storage }
        : { kind: 'uplink', node, how: works ? 'works' : uplink };
    const beginsMs = atMs + i * spreadMs;
    return [
      { atMs: beginsMs, fault: fault(false) },
      { atMs: beginsMs + lastsMs, fault: fault(true) },
    ];
  });
}

/**
 * One node gets several VMs, and loses their storage until the end. They must not all leave at once. Another node may
 * be off meanwhile, so that a reset of this one would cost the quorum.
 */
function crowdedNode(random: Random, { nodes }: FuzzPlan, atMs: number): TimedFault[] {
  const { nodeId: node = 1, name = 'node1' } = random.pick(nodes) ?? {};
  const how = random.pick(['fails', 'sticks', 'sticks'] as const) ?? 'sticks';
  const others = nodes.flatMap(({ nodeId }) => (nodeId === node ? [] : nodeId));
  const off: Fault[] = others.length > 1 && random.chance(0.6) ? [{ kind: 'power-off', nodes: others.slice(-1) }] : [];
  const settings = {
    ...omittedSettings,
    agent: 'sim',
    parameters: {},
    definition: '',
    nodeId: node,
    requested: 'started',
  } as const;
  return [
    ...crowd.map(
      (sid): TimedFault => ({
        atMs,
        fault: { kind: 'ask', node, command: { type: 'resource-add', sid, ...settings } },
      }),
    ),
    { atMs: atMs + 20_000, fault: { kind: 'storage', node, name: '/srv/a', how } },
    ...off.map((fault) => ({ atMs: atMs + 40_000, fault })),
    ...(off.length === 0 && random.chance(0.5) ? rebootOfHome(node, name, atMs) : []),
  ];
}

/** The VMs prefer the crowded node, and it reboots. Its storage is still gone, so they must not fail back. */
function rebootOfHome(node: number, name: string, atMs: number): TimedFault[] {
  const rule: Rule = {
    id: 'crowd',
    type: 'node-affinity',
    affinity: 'positive',
    resources: crowd,
    nodes: [{ name, priority: 1 }],
    strict: false,
    disabled: false,
    comment: '',
  };
  return [
    { atMs: atMs + 10_000, fault: { kind: 'ask', node, command: { type: 'rule-set', rule, mode: 'add' } } },
    { atMs: atMs + 30_000, fault: { kind: 'power-off', nodes: [node] } },
    { atMs: atMs + 150_000, fault: { kind: 'power-on', nodes: [node] } },
  ];
}
