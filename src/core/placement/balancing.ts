/** Automatic balancing: finds the move that best evens out the load of the nodes. */

import { compareText } from '../names.js';
import type { ServiceLoad } from '../state/load.js';
import type { ClusterOptions } from '../state/settings.js';
import { headingFor, type PlacementContext, type PlacementNode } from './context.js';
import type { Bundle } from './rules.js';
import { isOpen, type Situation, situationOf } from './situation.js';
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
  /** All resources of a bundle, sorted. */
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
  const { bundle, target } = candidate;
  return {
    sids: bundle.sids,
    sourceNodeId: bundle.source.nodeId,
    targetNodeId: target.nodeId,
    imbalanceAfter: after,
    reason: `its move from ${bundle.source.name} to ${target.name} lowers the imbalance from ${before.toFixed(2)} to ${after.toFixed(2)}`,
  };
}

/** A bundle that may be moved, with its load. */
interface MovableBundle {
  readonly sids: readonly string[];
  readonly source: PlacementNode;
  /** The class of nodes that it is in. Balancing does not move it to another class. */
  readonly nodes: readonly PlacementNode[];
  readonly situation: Situation;
  /** The current usage with `dynamic` scheduling, otherwise the upper limits. */
  readonly cpus: number;
  readonly memoryBytes: number;
  readonly maxMemoryBytes: number;
}

interface Candidate {
  readonly bundle: MovableBundle;
  readonly target: PlacementNode;
  readonly sourceIndex: number;
  readonly targetIndex: number;
}

function somethingMoves(context: PlacementContext): boolean {
  for (const service of context.allServices()) if (service.targetNodeId !== null) return true;
  return false;
}

function candidates(context: PlacementContext): Candidate[] {
  const indexOf = new Map(context.usage.nodes.map((node, index) => [node.nodeId, index]));
  const found: Candidate[] = [];
  for (const bundle of movableBundles(context)) {
    const sourceIndex = indexOf.get(bundle.source.nodeId) ?? 0;
    for (const target of bundle.nodes) {
      if (target === bundle.source || !isOpen(bundle.situation, target)) continue;
      if ((context.usage.freeMemoryBytes(target.nodeId) ?? 0) < bundle.maxMemoryBytes) continue;
      found.push({ bundle, target, sourceIndex, targetIndex: indexOf.get(target.nodeId) ?? 0 });
    }
  }
  return found;
}

function movableBundles(context: PlacementContext): MovableBundle[] {
  const bundles = new Set<Bundle>();
  for (const service of context.allServices()) if (service.balanced) bundles.add(context.bundle(service.sid));
  const sorted = [...bundles].sort((a, b) => compareText(a.sids[0] ?? '', b.sids[0] ?? ''));
  return sorted.flatMap((bundle) => movableBundle(context, bundle) ?? []);
}

/** Returns null unless the whole bundle is on one available node, may be moved, and has a known load. */
function movableBundle(context: PlacementContext, bundle: Bundle): MovableBundle | null {
  const members = bundle.sids.flatMap((sid) => context.service(sid) ?? []);
  const home = members[0] === undefined ? null : headingFor(members[0]);
  if (members[0] === undefined || home === null) return null;
  const loads = members.flatMap((service) => service.load ?? []);
  if (loads.length < members.length) return null;
  if (!members.every((service) => service.balanced && headingFor(service) === home)) return null;
  const situation = situationOf(context, { sid: members[0].sid, preference: 'none', failedNodeIds: [] });
  const nodes = situation.classes.find((some) => some.some((node) => node.nodeId === home)) ?? [];
  const source = nodes.find((node) => node.nodeId === home);
  if (source === undefined) return null;
  const sum = (of: (load: ServiceLoad) => number): number => loads.reduce((total, load) => total + of(load), 0);
  const maxMemoryBytes = sum((load) => load.maxMemoryBytes);
  const dynamic = context.scheduling === 'dynamic';
  const cpus = sum((load) => (dynamic ? load.cpus : load.maxCpus));
  const memoryBytes = dynamic ? sum((load) => load.memoryBytes) : maxMemoryBytes;
  return { sids: members.map(({ sid }) => sid), source, nodes, situation, cpus, memoryBytes, maxMemoryBytes };
}

/**
 * Returns the imbalance after each move. A move changes only two nodes, so their deviations are updated in the sums.
 */
function imbalancesAfter(nodes: readonly NodeUsage[], all: readonly Candidate[]): Float64Array {
  const loads = nodes.map(loadOf);
  const mean = loads.reduce((sum, load) => sum + load, 0) / loads.length;
  const squares = loads.reduce((sum, load) => sum + (load - mean) ** 2, 0);
  return Float64Array.from(all, ({ bundle, sourceIndex, targetIndex }) => {
    const source = (loads[sourceIndex] ?? 0) - mean;
    const target = (loads[targetIndex] ?? 0) - mean;
    const left = loadWith(nodes[sourceIndex], bundle, -1) - mean;
    const joined = loadWith(nodes[targetIndex], bundle, 1) - mean;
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
  const rows = all.map(({ bundle, sourceIndex, targetIndex }) => {
    const source = changed(nodes[sourceIndex], bundle, -1);
    const target = changed(nodes[targetIndex], bundle, 1);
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

/** Returns the usage of a node with or without the bundle. The figures may not match exactly, so it is at least 0. */
function changed(node: NodeUsage | undefined, { cpus, memoryBytes }: MovableBundle, sign: -1 | 1): Shares {
  return {
    cpus: Math.max(0, (node?.cpus ?? 0) + sign * cpus),
    memoryBytes: Math.max(0, (node?.memoryBytes ?? 0) + sign * memoryBytes),
    maxCpus: node?.maxCpus ?? 1,
    maxMemoryBytes: node?.maxMemoryBytes ?? 1,
  };
}

function loadWith(node: NodeUsage | undefined, bundle: MovableBundle, sign: -1 | 1): number {
  return loadOf(changed(node, bundle, sign));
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
