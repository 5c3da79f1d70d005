/** Automatic balancing: finds the move that best evens out the load of the nodes. */

import { assert } from '../errors.js';
import { compareText } from '../names.js';
import type { ClusterOptions } from '../state/settings.js';
import type { PlacedResource, PlacementContext, PlacementNode } from './context.js';
import { vetoOf } from './objections.js';
import { least, type Situation, situationOf, turnOf } from './query.js';
import type { ColocationSet } from './rules.js';
import { type Change, closeness, criteriaOf, imbalanceOf, sum, withAdded } from './scores.js';
import type { Usage } from './usage.js';

/**
 * `bruteforce`: the move that leaves the smallest imbalance. `topsis`: the best move by CPU and memory usage, see
 * scores.ts.
 */
export type BalancingMethod = ClusterOptions['autoRebalanceMethod'];

export interface BalancingMove {
  /** The members of one set. */
  readonly sids: readonly string[];
  readonly sourceNodeId: number;
  readonly targetNodeId: number;
  readonly imbalanceAfter: number;
  /** A clause that could follow "because". */
  readonly reason: string;
}

/** Returns how unevenly the nodes are loaded (`imbalanceOf`); null with `basic` scheduling, or if a load is unknown. */
export function imbalance({ scheduling, usage }: PlacementContext): number | null {
  return scheduling === 'basic' || !usage.known ? null : imbalanceOf(usage.nodes)([]);
}

/**
 * Returns the best move that the rules allow. Equal moves are ordered by sid, then by the name of the target. Returns
 * null if there is none, if a resource is moving already, or if no move lowers the imbalance by the fraction `margin`
 * of it. Each move lowers the imbalance, even if `margin` is 0, so a series of moves terminates.
 */
export function findMove(context: PlacementContext, method: BalancingMethod, margin: number): BalancingMove | null {
  const before = imbalance(context);
  if (!before || context.resources().some(({ targetNodeId }) => targetNodeId !== null)) return null;
  const { usage } = context;
  const all = candidates(context);
  const imbalanceAfter = imbalanceOf(usage.nodes);
  const criteriaAfter = criteriaOf(usage.nodes);
  const costs =
    method === 'topsis'
      ? closeness(all.map((move) => criteriaAfter(changeOf(move, usage)))).map((near) => -near)
      : all.map((move) => imbalanceAfter(changeOf(move, usage)));
  const best = all[indexOfLeast(costs)];
  const after = best === undefined ? before : imbalanceAfter(changeOf(best, usage));
  if (best === undefined || after >= before || (before - after) / before < margin) return null;
  const { set, target } = best;
  const reason = `its move from ${set.source.name} to ${target.name} lowers the imbalance from ${before.toFixed(2)} to ${after.toFixed(2)}`;
  return {
    sids: set.sids,
    sourceNodeId: set.source.nodeId,
    targetNodeId: target.nodeId,
    imbalanceAfter: after,
    reason,
  };
}

/** Returns the index of the smallest value, the first one if there are several. */
function indexOfLeast(values: readonly number[]): number {
  return values.reduce((found, value, index) => (value < (values[found] ?? 0) ? index : found), 0);
}

function changeOf({ set, target }: Candidate, usage: Usage): Change {
  const [from, to] = [usage.byId.get(set.source.nodeId), usage.byId.get(target.nodeId)];
  assert(from !== undefined && to !== undefined, 'a node is balanced, although it is unavailable');
  return [
    { before: from, after: withAdded(from, -set.cpusOn(from.maxCpus), -set.memoryBytes) },
    { before: to, after: withAdded(to, set.cpusOn(to.maxCpus), set.memoryBytes) },
  ];
}

/** A set whose members all run on one available node, with its load. */
export interface RunningSet {
  readonly sids: readonly string[];
  readonly source: PlacementNode;
  /** The other nodes of its class. It would not stay on a node of another one. */
  readonly targets: readonly PlacementNode[];
  readonly situation: Situation;
  /** The current usage with `dynamic` scheduling, otherwise the upper limits. Unknown loads count as 0. */
  readonly cpusOn: (nodeCpus: number) => number;
  readonly memoryBytes: number;
}

interface Candidate {
  readonly set: RunningSet;
  readonly target: PlacementNode;
}

function candidates(context: PlacementContext): Candidate[] {
  const isMovable = ({ balanced, load }: PlacedResource): boolean => balanced && load !== null;
  const movable = runningSets(context).filter(({ situation }) => situation.members.every(isMovable));
  movable.sort((a, b) => compareText(a.sids[0] ?? '', b.sids[0] ?? ''));
  return movable.flatMap((set) => {
    const permitted = set.targets.filter((target) => vetoOf(set.situation, target) === undefined);
    return least(permitted, (target) => turnOf(set.situation, target)).map((target) => ({ set, target }));
  });
}

/** Returns the sets that automatic and requested balancing choose from. */
export function runningSets(context: PlacementContext): RunningSet[] {
  const seen = new Set<ColocationSet>();
  return context.resources().flatMap(({ sid }) => {
    const set = context.setOf(sid);
    return seen.has(set) || !seen.add(set) ? [] : (runningSet(context, sid) ?? []);
  });
}

function runningSet(context: PlacementContext, sid: string): RunningSet | null {
  const situation = situationOf(context, { sid, kind: 'move', urgency: 'optional' });
  const { set, asker, members } = situation;
  const source = context.node(asker.nodeId);
  const nodes = context.classes(set.choice).find((some) => some.some((node) => node === source));
  const runsThere = (member: PlacedResource): boolean =>
    member.isActive && member.running && member.nodeId === asker.nodeId && member.targetNodeId === null;
  if (source === null || nodes === undefined || !members.every(runsThere)) return null;
  const isDynamic = context.scheduling === 'dynamic';
  const cpus = sum(members.map(({ load }) => (isDynamic ? load?.cpus : load?.maxCpus) ?? 0));
  // As in usage.ts, a resource without a limit takes all CPUs of its node. Otherwise each of its moves would seem to help.
  const unlimited = isDynamic ? 0 : members.filter(({ load }) => load?.maxCpus === 0).length;
  const cpusOn = (nodeCpus: number): number => cpus + unlimited * nodeCpus;
  const memoryBytes = sum(members.map(({ load }) => (isDynamic ? load?.memoryBytes : load?.maxMemoryBytes) ?? 0));
  const targets = nodes.filter((node) => node !== source);
  return { sids: members.map((member) => member.sid), source, targets, situation, cpusOn, memoryBytes };
}
