/**
 * Tracks the load of each node, and scores the nodes for a resource that is about to start.
 *
 * Scoring builds its arrays with `push`. Once optimized, `map` returns another kind of array, and V8 then deoptimizes
 * every function that reads it, in the middle of a large failover.
 */

import type { NodeLoad, ServiceLoad } from '../state/load.js';
import type { ClusterOptions } from '../state/settings.js';
import type { Tally } from './tallies.js';

/**
 * How nodes are compared. `basic`: by the number of resources. `static`: by the resources' maximum CPUs and memory.
 * `dynamic`: by current usage.
 */
export type Scheduling = ClusterOptions['scheduler'];

export interface UsageNode {
  readonly nodeId: number;
  readonly load: NodeLoad | null;
  readonly otherGuests: number;
}

/** `measured`: the node's measured load includes the resource. `arriving`: it is moving there from another node. */
export type Presence = 'measured' | 'starting' | 'arriving';

/** The figures are meaningless if the node's load is unknown. */
export interface NodeUsage {
  readonly nodeId: number;
  readonly maxCpus: number;
  readonly maxMemoryBytes: number;
  services: number;
  cpus: number;
  memoryBytes: number;
}

export interface Scores {
  /** The scheduling that was used: `basic` instead of the configured one if figures are missing. */
  readonly by: Scheduling;
  /** By node id. Lower is better. */
  readonly byNode: ReadonlyMap<number, number>;
}

/**
 * The usage of all available nodes. A manager round updates it with each of its decisions, so that the next decision
 * takes them into account.
 */
export class Usage {
  readonly nodes: readonly NodeUsage[];
  /** True if the load of every node is known. */
  readonly known: boolean;
  private readonly scheduling: Scheduling;
  private readonly byId: ReadonlyMap<number, NodeUsage>;

  constructor(nodes: readonly UsageNode[], scheduling: Scheduling) {
    // Static scheduling adds up the resources' limits. The others start from the measured load.
    const fromZero = scheduling === 'static';
    this.scheduling = scheduling;
    this.known = nodes.every(({ load }) => load !== null && load.cpus > 0 && load.memoryBytes > 0);
    this.nodes = nodes.map(({ nodeId, load, otherGuests }) => ({
      nodeId,
      maxCpus: load?.cpus ?? 0,
      maxMemoryBytes: load?.memoryBytes ?? 0,
      services: otherGuests,
      cpus: fromZero ? 0 : (load?.usedCpus ?? 0),
      memoryBytes: fromZero ? 0 : (load?.usedMemoryBytes ?? 0),
    }));
    this.byId = new Map(this.nodes.map((node) => [node.nodeId, node]));
  }

  /** Adds a resource to a node, or removes it if `sign` is -1. */
  change(nodeId: number, load: ServiceLoad | null, presence: Presence, sign: 1 | -1): void {
    const node = this.byId.get(nodeId);
    if (node === undefined) return;
    node.services += sign;
    if (load === null || (presence === 'measured' && this.scheduling !== 'static')) return;
    const asMeasured = presence === 'arriving' && this.scheduling !== 'static';
    node.cpus += sign * (asMeasured ? load.cpus : maxCpusOn(node, load));
    node.memoryBytes += sign * (asMeasured ? load.memoryBytes : load.maxMemoryBytes);
  }

  /** Adds all resources of a tally to a node. */
  addTally(nodeId: number, { resources, all, unmeasured }: Tally): void {
    const node = this.byId.get(nodeId);
    if (node === undefined) return;
    const { cpus, unlimited, memoryBytes } = this.scheduling === 'static' ? all : unmeasured;
    node.services += resources.size;
    node.cpus += cpus + unlimited * node.maxCpus;
    node.memoryBytes += memoryBytes;
  }

  /** Returns null if unknown. Negative if the resources may use more than the node has. */
  freeMemoryBytes(nodeId: number): number | null {
    const node = this.byId.get(nodeId);
    return node === undefined || node.maxMemoryBytes === 0 ? null : node.maxMemoryBytes - node.memoryBytes;
  }

  /** Returns how much more memory the nodes would need for all resources to use their full limits. */
  lackingMemoryBytes(): number {
    return this.nodes.reduce((sum, { nodeId }) => sum + Math.max(0, -(this.freeMemoryBytes(nodeId) ?? 0)), 0);
  }

  services(nodeId: number): number {
    return this.byId.get(nodeId)?.services ?? 0;
  }

  /** Scores each node by the state of the cluster if the resource were started there. */
  scores(service: ServiceLoad | null): Scores {
    if (this.scheduling === 'basic' || !this.known || !isKnown(service)) {
      return { by: 'basic', byNode: new Map(this.nodes.map((node) => [node.nodeId, node.services])) };
    }
    const near = closeness(this.criteriaIfStarted(service), criteriaWeights);
    const byNode = new Map<number, number>();
    for (const { nodeId } of this.nodes) byNode.set(nodeId, 1 - (near[byNode.size] ?? 0));
    return { by: this.scheduling, byNode };
  }

  /** Returns one row per node: the criteria of the whole cluster if the resource were started on that node. */
  private criteriaIfStarted(service: ServiceLoad): number[][] {
    const cpu = new Ratios(this.nodes, cpuShare);
    const memory = new Ratios(this.nodes, memoryShare);
    const rows: number[][] = [];
    for (const node of this.nodes) {
      const cpus = (node.cpus + maxCpusOn(node, service)) / node.maxCpus;
      const bytes = (node.memoryBytes + service.maxMemoryBytes) / node.maxMemoryBytes;
      const ofCpu = cpu.meanAndMost(rows.length, cpus);
      const ofMemory = memory.meanAndMost(rows.length, bytes);
      rows.push([ofCpu[0], ofCpu[1], ofMemory[0], ofMemory[1]]);
    }
    return rows;
  }
}

/** A resource without a limit may use all CPUs of the node. */
function maxCpusOn(node: NodeUsage, load: ServiceLoad): number {
  return load.maxCpus === 0 ? node.maxCpus : load.maxCpus;
}

function isKnown(load: ServiceLoad | null): load is ServiceLoad {
  return load !== null && load.maxMemoryBytes > 0;
}

/**
 * Weights of the four criteria: mean CPU usage, highest CPU usage, mean memory usage, highest memory usage. Memory
 * weighs more because it cannot be shared like CPU time, and one overloaded node is worse than a high mean.
 */
export const criteriaWeights = [1, 2, 5, 10] as const;

export type Shares = Pick<NodeUsage, 'cpus' | 'memoryBytes' | 'maxCpus' | 'maxMemoryBytes'>;

export function cpuShare(node: Shares): number {
  return node.cpus / node.maxCpus;
}

export function memoryShare(node: Shares): number {
  return node.memoryBytes / node.maxMemoryBytes;
}

/** The share of CPU or of memory that is in use on each node. */
export class Ratios {
  private readonly values: number[] = [];
  private readonly squares: number;
  /** The three fullest nodes. At least one of them keeps its ratio. */
  private readonly fullestFirst: number[] = [];

  constructor(nodes: readonly NodeUsage[], shareOf: (node: Shares) => number) {
    const { values } = this;
    for (const node of nodes) values.push(shareOf(node));
    this.squares = values.reduce((sum, value) => sum + value * value, 0);
    while (this.fullestFirst.length < Math.min(3, values.length)) {
      let fullest = -1;
      for (let index = 0; index < values.length; index++) {
        const isFuller = fullest < 0 || (values[index] ?? 0) > (values[fullest] ?? 0);
        if (isFuller && !this.fullestFirst.includes(index)) fullest = index;
      }
      this.fullestFirst.push(fullest);
    }
  }

  /**
   * Returns the root mean square and the maximum if one or two nodes, given by index, had other ratios. Both are
   * increased by 1, because on an almost idle cluster twice the load is still not a relevant difference.
   */
  meanAndMost(index: number, value: number, otherIndex = index, otherValue = value): [number, number] {
    let squares = this.squares + value * value - (this.values[index] ?? 0) ** 2;
    if (otherIndex !== index) squares += otherValue * otherValue - (this.values[otherIndex] ?? 0) ** 2;
    let most = Math.max(value, otherValue);
    for (const unchanged of this.fullestFirst) {
      if (unchanged === index || unchanged === otherIndex) continue;
      most = Math.max(most, this.values[unchanged] ?? 0);
      break;
    }
    return [1 + Math.sqrt(Math.max(0, squares) / this.values.length), 1 + most];
  }
}

/**
 * Rates alternatives with TOPSIS, by their distance from the best and from the worst value of every criterion. Lower
 * values are better in all criteria. Returns one figure per alternative, from 0 (worst in everything) to 1 (best in
 * everything). Equal alternatives get equal figures.
 */
export function closeness(alternatives: readonly (readonly number[])[], weights: readonly number[]): number[] {
  const columns: Scaling[] = [];
  for (const weight of weights) columns.push(scaling(alternatives, columns.length, weight));
  const figures: number[] = [];
  for (const row of alternatives) {
    let toBest = 0;
    let toWorst = 0;
    for (const { criterion, factor, best, worst } of columns) {
      const value = (row[criterion] ?? 0) * factor;
      toBest += (value - best) ** 2;
      toWorst += (value - worst) ** 2;
    }
    const span = Math.sqrt(toBest) + Math.sqrt(toWorst);
    figures.push(span === 0 ? 1 : withoutNoise(Math.sqrt(toWorst) / span));
  }
  return figures;
}

interface Scaling {
  readonly criterion: number;
  /** Normalizes and weights the values of the criterion. */
  readonly factor: number;
  readonly best: number;
  readonly worst: number;
}

function scaling(alternatives: readonly (readonly number[])[], criterion: number, weight: number): Scaling {
  let squares = 0;
  let least = Number.POSITIVE_INFINITY;
  let most = Number.NEGATIVE_INFINITY;
  for (const row of alternatives) {
    const value = row[criterion] ?? 0;
    squares += value * value;
    if (value < least) least = value;
    if (value > most) most = value;
  }
  const factor = squares === 0 ? 0 : weight / Math.sqrt(squares);
  return { criterion, factor, best: least * factor, worst: most * factor };
}

/** Rounds, so that alternatives tie if they differ only by rounding errors. Ties are then broken by name. */
export function withoutNoise(value: number): number {
  return Math.round(value * 1e9) / 1e9;
}
