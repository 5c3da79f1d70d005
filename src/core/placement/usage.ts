/** Tracks the load of each node, and scores the nodes for a resource that is about to start. */

import type { NodeLoad, ServiceLoad } from '../state/load.js';
import type { ClusterOptions } from '../state/settings.js';
import { closeness, criteriaOf, type Shares, sum, withAdded } from './scores.js';
import type { Tally } from './tallies.js';

/**
 * How nodes are compared. `basic`: by the number of resources. `static`: by the resources' maximum CPUs and memory.
 * `dynamic`: by current usage.
 */
export type Scheduling = ClusterOptions['scheduler'];

/**
 * `measured`: the node's measured load includes the resource. `arriving`: it is moving there from another node.
 * `expected`: it will most likely start there, but has no claim to memory yet.
 */
export type Presence = 'measured' | 'starting' | 'arriving' | 'expected';

/** The figures are meaningless if the node's load is unknown. */
export interface NodeUsage extends Shares {
  readonly nodeId: number;
  resources: number;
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
  readonly byId: ReadonlyMap<number, NodeUsage>;

  constructor(
    nodes: readonly { nodeId: number; load: NodeLoad | null; otherGuests: number }[],
    scheduling: Scheduling,
  ) {
    // Static scheduling adds up the resources' limits. The others start from the measured load.
    const fromZero = scheduling === 'static';
    this.scheduling = scheduling;
    this.known = nodes.every(({ load }) => load !== null && load.cpus > 0 && load.memoryBytes > 0);
    this.nodes = nodes.map(({ nodeId, load, otherGuests }) => ({
      nodeId,
      maxCpus: load?.cpus ?? 0,
      maxMemoryBytes: load?.memoryBytes ?? 0,
      resources: otherGuests,
      cpus: fromZero ? 0 : (load?.usedCpus ?? 0),
      memoryBytes: fromZero ? 0 : (load?.usedMemoryBytes ?? 0),
    }));
    this.byId = new Map(this.nodes.map((node) => [node.nodeId, node]));
  }

  /** Adds a resource to a node, or removes it if `sign` is -1. */
  change(nodeId: number, load: ServiceLoad | null, presence: Presence, sign: 1 | -1): void {
    const node = this.byId.get(nodeId);
    if (node === undefined) return;
    node.resources += sign;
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
    node.resources += resources.size;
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
    return sum(this.nodes.map(({ nodeId }) => Math.max(0, -(this.freeMemoryBytes(nodeId) ?? 0))));
  }

  resources(nodeId: number): number {
    return this.byId.get(nodeId)?.resources ?? 0;
  }

  /**
   * Scores each node by the state of the cluster if the resource were started there, by node id. Lower is better.
   * Returns null with `basic` scheduling, or if figures are missing.
   */
  scores(load: ServiceLoad | null): ReadonlyMap<number, number> | null {
    if (this.scheduling === 'basic' || !this.known || load === null || load.maxMemoryBytes <= 0) return null;
    const criteriaAfter = criteriaOf(this.nodes);
    const rows: number[][] = [];
    for (const node of this.nodes)
      rows.push(criteriaAfter([{ before: node, after: withAdded(node, maxCpusOn(node, load), load.maxMemoryBytes) }]));
    const near = closeness(rows);
    const scores = new Map<number, number>();
    for (const { nodeId } of this.nodes) scores.set(nodeId, 1 - (near[scores.size] ?? 0));
    return scores;
  }
}

/** A resource without a limit may use all CPUs of the node. */
function maxCpusOn(node: NodeUsage, load: ServiceLoad): number {
  return load.maxCpus === 0 ? node.maxCpus : load.maxCpus;
}
