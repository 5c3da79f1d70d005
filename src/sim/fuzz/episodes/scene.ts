/** What an episode is, and the words in which episodes are written. */

import type { Command, Rule } from '../../../core/state/cluster-state.js';
import { type ClusterOptions, omittedSettings, type ResourceSettings } from '../../../core/state/settings.js';
import type { Fault, TimedFault } from '../../faults.js';
import type { Random } from '../../world/time.js';
import type { FuzzPlan } from '../plan.js';

export interface Scene {
  readonly random: Random;
  readonly plan: FuzzPlan;
  readonly nodeIds: readonly number[];
  /** The node that the episode is about, and another one if there is any. Users send their commands to `other`. */
  readonly node: number;
  readonly other: number;
  /** A resource of the plan, and one that is a VM. */
  readonly sid: string;
  readonly vm: string;
}

/** Times count from the beginning of the episode. */
export type Episode = (scene: Scene) => TimedFault[];

export function drawEpisode(episode: Episode, plan: FuzzPlan, random: Random): TimedFault[] {
  const nodeIds = plan.nodes.map(({ nodeId }) => nodeId);
  const node = random.pick(nodeIds) ?? 1;
  const other = random.pick(nodeIds.filter((nodeId) => nodeId !== node)) ?? node;
  const [sid = '', vm = ''] = [random.pick(plan.sids), random.pick(plan.sids.filter((each) => each.startsWith('vm:')))];
  return episode({ random, plan, nodeIds, node, other, sid, vm });
}

export function at(atMs: number, ...faults: readonly Fault[]): TimedFault[] {
  return faults.map((fault) => ({ atMs, fault }));
}

export function oneOf<const T>(random: Random, first: T, ...rest: readonly T[]): T {
  const all = [first, ...rest];
  return all[random.int(0, rest.length)] as T;
}

export function anyNode({ random, nodeIds }: Scene): number {
  return random.pick(nodeIds) ?? 1;
}

/** A node that plays no other part, if there is one. */
export function thirdNode({ random, nodeIds, node, other }: Scene): number {
  return random.pick(nodeIds.filter((nodeId) => nodeId !== node && nodeId !== other)) ?? other;
}

export function ask({ other }: Scene, command: Command): Fault {
  return { kind: 'ask', node: other, command };
}

export function setOptions(scene: Scene, changes: Partial<ClusterOptions>): Fault {
  return ask(scene, { type: 'options-set', changes });
}

export function set(scene: Scene, sid: string, changes: Partial<ResourceSettings>): Fault {
  return ask(scene, { type: 'resource-set', sid, changes, unset: [] });
}

export function add(scene: Scene, sid: string, nodeId: number | null, changes: Partial<ResourceSettings> = {}): Fault {
  const settings = { agent: 'sim', parameters: {}, definition: '', requested: 'started', ...omittedSettings } as const;
  return ask(scene, { type: 'resource-add', sid, nodeId, ...settings, ...changes });
}

export function migrate(scene: Scene, sid: string, nodeId: number): Fault {
  return ask(scene, { type: 'resource-move', sid, kind: 'migrate', nodeId });
}

export function maintain(scene: Scene, nodeId: number, enabled: boolean): Fault {
  return ask(scene, { type: 'node-maintenance', nodeId, enabled });
}

export function relate(scene: Scene, id: string, affinity: Rule['affinity'], resources: readonly string[]): Fault {
  const rule = { id, type: 'resource-affinity', affinity, resources, disabled: false, comment: '' } as const;
  return ask(scene, { type: 'rule-set', rule, mode: 'add' });
}

/** Keeps the resource on these nodes. */
export function confine(scene: Scene, sid: string, nodeIds: readonly number[]): Fault {
  const nodes = nodeIds.map((nodeId) => ({ name: `node${nodeId}`, priority: 0 }));
  const common = { id: `only-${sid.replace(':', '')}`, disabled: false, comment: '', affinity: 'positive' } as const;
  const rule = { ...common, type: 'node-affinity', resources: [sid], nodes, strict: true } as const;
  return ask(scene, { type: 'rule-set', rule, mode: 'add' });
}

/** Something that interrupts a node for a while. */
export function mishap({ random, plan }: Scene, node: number, atMs: number): TimedFault[] {
  const backMs = atMs + random.int(500, random.chance(0.7) ? 8_000 : 1.5 * plan.fenceBoundMs);
  const [fault, repair] = oneOf<readonly [Fault, Fault]>(
    random,
    [
      { kind: 'cable', node, plugged: false },
      { kind: 'cable', node, plugged: true },
    ],
    [
      { kind: 'power-off', nodes: [node] },
      { kind: 'power-on', nodes: [node] },
    ],
    [
      { kind: 'kill-agent', node, restartMs: null },
      { kind: 'start-agent', node },
    ],
  );
  return [...at(atMs, fault), ...at(backMs, repair)];
}
