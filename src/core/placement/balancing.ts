/** Automatic balancing: finds the move that best evens out the load of the nodes. */

import { compareText } from '../names.js';
import type { ServiceLoad } from '../state/load.js';
import type { ClusterOptions } from '../state/settings.js';
import type { PlacedResource, PlacementContext, PlacementNode } from './context.js';
import { vetoOf } from './objections.js';
import type { Situation } from './query.js';
import { situationOf, turnOf } from './query.js';
import type { ColocationSet } from './rules.js';
import {
  closeness,
  cpuShare,
  criteriaWeights,
  memoryShare,
  type NodeUsage,
  Ratios,
  type Shares,
  withoutNoise,
} from './usage.js';

/**
 * `bruteforce`: the move that leaves the smallest imbalance. `topsis`: the best move by CPU and memory usage, see
 * usage.ts.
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

/**
 * Returns how unevenly the nodes are loaded: the standard deviation of their loads divided by the mean. 0 is perfectly
 * even. The load of a node is the mean of its CPU usage and its memory usage. Returns null with `basic` scheduling, or
 * if the load of a node is unknown.
 */
export function imbalance(context: PlacementContext): number | null {
  if (context.scheduling === 'basic' || !context.usage.known) return null;
  return withoutNoise(variation(context.usage.nodes.map(loadOf)));
}

/**
 * Returns the best move that the rules allow. Equal moves are ordered by sid, then by the name of the target. Returns
 * null if there is none, if a resource is moving already, or if no move lowers the imbalance by the fraction `margin`
 * of it. Each move lowers the imbalance, even if `margin` is 0, so a series of moves terminates.
 */
export function findMove(context: PlacementContext, method: BalancingMethod, margin: number): BalancingMove | null {
  const before = imbalance(context);
  if (before === null || before === 0 || somethingMoves(context)) return null;
  const all = candidates(context);
  const imbalances = imbalancesAfter(context.usage.nodes, all);
  const index = method === 'topsis' ? nearestToIdeal(context.usage.nodes, all) : indexOfLeast(imbalances);
  const candidate = all[index];
  const after = imbalances[index] ?? before;
  if (candidate === undefined || after >= before || (before - after) / before < margin) return null;
  const { set, target } = candidate;
  return {
    sids: set.sids,
    sourceNodeId: set.source.nodeId,
    targetNodeId: target.nodeId,
    imbalanceAfter: after,
    reason: `its move from ${set.source.name} to ${target.name} lowers the imbalance from ${before.toFixed(2)} to ${after.toFixed(2)}`,
  };
}

/** A set whose members all run on one available node, with its load. */
export interface RunningSet {
  readonly sids: readonly string[];
  readonly source: PlacementNode;
  /** The other nodes of its class. It would not stay on a node of another one. */
  readonly targets: readonly PlacementNode[];
  readonly situation: Situation;
  /** The current usage with `dynamic` scheduling, otherwise the upper limits. Unknown loads count as 0. */
  readonly cpus: number;
  readonly memoryBytes: number;
}

interface Candidate {
  readonly set: RunningSet;
  readonly target: PlacementNode;
  readonly sourceIndex: number;
  readonly targetIndex: number;
}

function somethingMoves(context: PlacementContext): boolean {
  for (const resource of context.allResources()) if (resource.targetNodeId !== null) return true;
  return false;
}

function candidates(context: PlacementContext): Candidate[] {
  const indexOf = new Map(context.usage.nodes.map((node, index) => [node.nodeId, index]));
  const movable = runningSets(context).filter(({ situation }) =>
    situation.members.every(({ balanced, load }) => balanced && load !== null),
  );
  const found: Candidate[] = [];
  for (const set of movable.sort((a, b) => compareText(a.sids[0] ?? '', b.sids[0] ?? ''))) {
    const sourceIndex = indexOf.get(set.source.nodeId) ?? 0;
    const permitted = set.targets.filter((target) => vetoOf(set.situation, target) === undefined);
    const turn = Math.min(...permitted.map((target) => turnOf(set.situation, target)));
    for (const target of permitted) {
      if (turnOf(set.situation, target) > turn) continue;
      found.push({ set, target, sourceIndex, targetIndex: indexOf.get(target.nodeId) ?? 0 });
    }
  }
  return found;
}

/** Returns the sets that automatic and requested balancing choose from. */
export function runningSets(context: PlacementContext): RunningSet[] {
  const seen = new Set<ColocationSet>();
  return context.allResources().flatMap(({ sid }) => {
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
  const sum = (of: (load: ServiceLoad) => number): number =>
    members.reduce((total, { load }) => total + (load === null ? 0 : of(load)), 0);
  const isDynamic = context.scheduling === 'dynamic';
  return {
    sids: members.map((member) => member.sid),
    source,
    targets: nodes.filter((node) => node !== source),
    situation,
    cpus: sum((load) => (isDynamic ? load.cpus : load.maxCpus)),
    memoryBytes: sum((load) => (isDynamic ? load.memoryBytes : load.maxMemoryBytes)),
  };
}

/**
 * Returns the imbalance after each move. A move changes only two nodes, so their deviations are updated in the sums.
 */
function imbalancesAfter(nodes: readonly NodeUsage[], all: readonly Candidate[]): Float64Array {
  const loads = nodes.map(loadOf);
  const mean = loads.reduce((sum, load) => sum + load, 0) / loads.length;
  const squares = loads.reduce((sum, load) => sum + (load - mean) ** 2, 0);
  return Float64Array.from(all, ({ set, sourceIndex, targetIndex }) => {
    const source = (loads[sourceIndex] ?? 0) - mean;
    const target = (loads[targetIndex] ?? 0) - mean;
    const left = loadWith(nodes[sourceIndex], set, -1) - mean;
    const joined = loadWith(nodes[targetIndex], set, 1) - mean;
    const shift = (left + joined - source - target) / loads.length;
    const variance = (squares + left ** 2 + joined ** 2 - source ** 2 - target ** 2) / loads.length - shift ** 2;
    return mean + shift <= 0 ? 0 : withoutNoise(Math.sqrt(Math.max(0, variance)) / (mean + shift));
  });
}

/** Returns the index of the smallest value, the first one if there are several. */
function indexOfLeast(values: Float64Array): number {
  return values.reduce((least, value, index) => (value < (values[least] ?? 0) ? index : least), 0);
}

/** Returns the index of the move that TOPSIS rates best. */
function nearestToIdeal(nodes: readonly NodeUsage[], all: readonly Candidate[]): number {
  const cpu = new Ratios(nodes, cpuShare);
  const memory = new Ratios(nodes, memoryShare);
  const rows = all.map(({ set, sourceIndex, targetIndex }) => {
    const source = changed(nodes[sourceIndex], set, -1);
    const target = changed(nodes[targetIndex], set, 1);
    const [meanCpu, mostCpu] = cpu.meanAndMost(sourceIndex, cpuShare(source), targetIndex, cpuShare(target));
    const [meanMemory, mostMemory] = memory.meanAndMost(
      sourceIndex,
      memoryShare(source),
      targetIndex,
      memoryShare(target),
    );
    return [meanCpu, mostCpu, meanMemory, mostMemory];
  });
  const near = closeness(rows, criteriaWeights);
  return near.reduce((top, value, index) => (value > (near[top] ?? 0) ? index : top), 0);
}

/** Returns the usage of a node with or without the set. The figures may not match exactly, so it is at least 0. */
function changed(node: NodeUsage | undefined, { cpus, memoryBytes }: RunningSet, sign: -1 | 1): Shares {
  return {
    cpus: Math.max(0, (node?.cpus ?? 0) + sign * cpus),
    memoryBytes: Math.max(0, (node?.memoryBytes ?? 0) + sign * memoryBytes),
    maxCpus: node?.maxCpus ?? 1,
    maxMemoryBytes: node?.maxMemoryBytes ?? 1,
  };
}

function loadWith(node: NodeUsage | undefined, set: RunningSet, sign: -1 | 1): number {
  return loadOf(changed(node, set, sign));
}

function loadOf(node: Shares): number {
  return (cpuShare(node) + memoryShare(node)) / 2;
}

function variation(values: readonly number[]): number {
  const sum = values.reduce((total, value) => total + value, 0);
  if (sum === 0) return 0;
  const mean = sum / values.length;
  const squares = values.reduce((total, value) => total + (value - mean) ** 2, 0);
  return Math.sqrt(squares / values.length) / mean;
}
