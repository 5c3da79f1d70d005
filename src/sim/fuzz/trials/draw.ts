/** Draws the trials of a random run: once the cluster has settled, a user asks Holdfast what would happen, and then does it. */

import { type ChangePath, changePaths } from '../../../control/changes/table.js';
import type { Command } from '../../../core/state/cluster-state.js';
import { omittedSettings, resourceSettings } from '../../../core/state/settings.js';
import type { Fault } from '../../faults.js';
import type { Traits } from '../../world/resources.js';
import { Random } from '../../world/time.js';
import { type Condition, conditions } from './conditions.js';

/** They have the most forms, or the most consequences. */
const frequent: readonly ChangePath[] = [
  '/v1/resources',
  '/v1/resources/{sid}',
  '/v1/resources/{sid}/remove',
  '/v1/resources/{sid}/enable',
  '/v1/resources/{sid}/stop',
  '/v1/resources/{sid}/restart',
  '/v1/resources/{sid}/migrate',
  '/v1/resources/{sid}/relocate',
  '/v1/rules',
  '/v1/nodes/{node}/maintenance',
  '/v1/nodes/{node}/maintenance',
  '/v1/arm',
];

/** The second waits for the first, whose health probe takes longer than the run. */
export const bystanders: readonly string[] = ['ocf:780', 'ocf:781'];

/** What exists by then is unknown, so numbers pick from the resources and the nodes, modulo their count. */
export interface Trial {
  readonly kind: ChangePath | 'loss' | 'power-off';
  readonly resource: number;
  readonly node: number;
  /** The node that is asked. */
  readonly by: number;
  /** See `Picks`. Absent: 0. */
  readonly variant?: number;
  /** It is brought about first, and lasts. */
  readonly condition?: Condition;
  /** An unrelated resource is waiting to start meanwhile. */
  readonly hasBystander?: true;
  /** From now on, the health probe of the resource never succeeds. */
  readonly breaksProbe?: true;
  /** These strike first, and are not repaired. */
  readonly faults?: readonly Fault[];
}

export interface Trials {
  /** Adds resources that compete for memory, and depend on each other. */
  readonly layout: readonly Command[];
  readonly traits: Readonly<Record<string, Traits>>;
  /** No VM can migrate from the first node of a pair to the second, which the first one reports. */
  readonly brokenLinks?: readonly (readonly [fromId: number, toId: number])[];
  /** A node that one trial has powered off stays off for the next. */
  readonly steps: readonly Trial[];
}

interface Cluster {
  readonly seed: number;
  readonly nodes: readonly {
    readonly nodeId: number;
    readonly name: string;
    readonly load?: { readonly memoryBytes: number };
  }[];
  readonly hasSupplies?: boolean;
  readonly drbd?: { readonly nodeIds: readonly number[] };
}

/** Keeps these draws independent of all others. */
const salt = 149 * 2 ** 32;
const hardwareSalt = 223 * 2 ** 32;
const defaultMemoryMiB = 128 * 1_024;

export function withTrials<Plan extends Cluster>(plan: Plan): Plan & { readonly trials?: Trials } {
  const random = new Random(plan.seed + salt);
  if (!random.chance(0.5)) return plan;
  const sids = Array.from({ length: random.int(2, 7) }, (_, at) => `${random.chance(0.75) ? 'vm' : 'ct'}:${700 + at}`);
  const hardware = new Random(plan.seed + hardwareSalt);
  const traitsOf = (sid: string): Traits => ({
    ...(sid.startsWith('vm:') && hardware.chance(0.1) && { unmigratableToId: hardware.pick(plan.nodes)?.nodeId ?? 1 }),
    ...(sid.startsWith('vm:') && random.chance(0.1) && { refusesMigration: true }),
    ...(random.chance(0.3) && { readyMs: random.int(5_000, 40_000) }),
  });
  const traits = Object.fromEntries(sids.map((sid) => [sid, traitsOf(sid)]));
  const steps = Array.from({ length: random.int(1, 3) }, () => someTrial(plan, random));
  const pairs = plan.nodes.flatMap((from) => plan.nodes.map((to) => [from.nodeId, to.nodeId] as const));
  const share = hardware.pick([0, 0, 0, 0.3, 1]) ?? 0;
  const brokenLinks = pairs.filter(([fromId, toId]) => fromId !== toId && hardware.chance(share));
  return { ...plan, trials: { layout: someLayout(plan, sids, random), traits, brokenLinks, steps } };
}

export function addition(sid: string, settings: object = {}): Command {
  const own = { agent: 'sim', parameters: {}, definition: '', requested: 'started' } as const;
  return { type: 'resource-add', sid, nodeId: null, ...omittedSettings, ...own, ...settings };
}

function someLayout({ nodes }: Cluster, sids: readonly string[], random: Random): Command[] {
  const eighthMiB = (nodes[0]?.load?.memoryBytes ?? defaultMemoryMiB * 2 ** 20) / 2 ** 23;
  const isTight = random.chance(0.6);
  const resources = sids.map((sid, at) => {
    const earlier = at > 0 && random.chance(0.3) ? [random.pick(sids.slice(0, at))] : [];
    return addition(sid, {
      memoryMiB: isTight ? Math.floor(random.int(1, 5) * eighthMiB) : 0,
      priority: random.chance(0.2) ? random.int(-1, 1) : 0,
      requested: random.chance(0.1) ? 'stopped' : 'started',
      probeStartS: 60,
      onMigrateFailure: random.pick(resourceSettings.onMigrateFailure.words),
      [random.chance(0.75) ? 'requires' : 'after']: earlier,
    });
  });
  const common = { id: 'trial', disabled: false, comment: '' } as const;
  const affinity = random.chance(0.5) ? 'positive' : 'negative';
  const allowed = nodes.filter(() => random.chance(0.6)).map(({ name }) => ({ name, priority: random.int(0, 1) }));
  const rule = random.chance(0.5)
    ? ({ ...common, type: 'resource-affinity', affinity, resources: sids.slice(-2) } as const)
    : ({
        ...common,
        type: 'node-affinity',
        affinity: 'positive',
        resources: sids.slice(-1),
        nodes: allowed,
        strict: true,
      } as const);
  const rules: Command[] = random.chance(0.4) && allowed.length > 0 ? [{ type: 'rule-set', rule, mode: 'add' }] : [];
  // Balancing depends on future measurements, and no forecast claims to know those.
  return [{ type: 'options-set', changes: { autoRebalance: false } }, ...resources, ...rules];
}

function someTrial({ drbd, hasSupplies }: Cluster, random: Random): Trial {
  const path = random.chance(0.6) ? random.pick(random.chance(0.5) ? frequent : changePaths) : undefined;
  const kind = path ?? (random.chance(0.55) ? 'loss' : 'power-off');
  const picks = { resource: random.int(0, 99), node: random.int(0, 99), by: random.int(0, 99) };
  const possible = (Object.keys(conditions) as Condition[]).filter((each) => each !== 'degraded');
  const drawn = random.chance(0.25) ? random.pick(possible) : undefined;
  // Only some clusters monitor their networks.
  const condition = hasSupplies && random.chance(0.25) ? 'degraded' : drawn;
  if (kind === 'loss') return { kind, ...picks, ...(condition && { condition }) };
  if (kind !== 'power-off') {
    const change = { kind, ...picks, variant: random.int(0, 83) };
    if (condition !== undefined) return { ...change, condition };
    return {
      ...change,
      ...(random.chance(0.3) ? { hasBystander: true } : random.chance(0.2) && { breaksProbe: true }),
    };
  }
  const node = drbd === undefined ? undefined : random.pick(drbd.nodeIds);
  if (node === undefined) return { kind, ...picks };
  // While all nodes are up, this picks the one with the other replica.
  const peer = (drbd?.nodeIds.find((each) => each !== node) ?? node) - 1;
  const faults: Fault[] = [{ kind: 'drbd', node, what: 'disk-fails' }];
  return { kind, ...picks, ...(random.chance(0.7) && { node: peer }), faults };
}
