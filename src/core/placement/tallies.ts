/** The sums of what resources use on each node. They outlast a round, which then need not count thousands of resources. */

import type { ServiceLoad } from '../state/load.js';

/** A running resource that is not about to move. */
export interface Tallied {
  readonly sid: string;
  readonly nodeId: number;
  readonly load: ServiceLoad | null;
  /** The measured load of its node includes it. */
  readonly measured: boolean;
}

/** The limits of some resources, added up. */
export interface Limits {
  cpus: number;
  /** The number of those that may use all CPUs. */
  unlimited: number;
  memoryBytes: number;
}

/** The report of a node from which its tally was made. */
interface Source {
  readonly sinceIndex: number;
  readonly services: readonly { readonly sid: string }[];
}

export interface Tally {
  readonly resources: Map<string, Tallied>;
  readonly all: Limits;
  readonly unmeasured: Limits;
}

export class Tallies {
  readonly byNode = new Map<number, Tally>();
  /** By node, the report from which the loads were taken. */
  readonly sources = new Map<number, Source | undefined>();
  private readonly bySid = new Map<string, Tallied>();

  get(sid: string): Tallied | undefined {
    return this.bySid.get(sid);
  }

  /** Replaces what was counted for the resource. */
  set(sid: string, resource: Tallied | null): void {
    const before = this.bySid.get(sid);
    if (before !== undefined) this.count(before, -1).resources.delete(sid);
    if (resource === null) this.bySid.delete(sid);
    else {
      this.bySid.set(sid, resource);
      this.count(resource, 1).resources.set(sid, resource);
    }
  }

  private count({ nodeId, load, measured }: Tallied, sign: 1 | -1): Tally {
    const tally = this.byNode.get(nodeId) ?? { resources: new Map(), all: noLimits(), unmeasured: noLimits() };
    this.byNode.set(nodeId, tally);
    if (load !== null) add(tally.all, load, sign);
    if (load !== null && !measured) add(tally.unmeasured, load, sign);
    return tally;
  }
}

function noLimits(): Limits {
  return { cpus: 0, unlimited: 0, memoryBytes: 0 };
}

function add(limits: Limits, { maxCpus, maxMemoryBytes }: ServiceLoad, sign: 1 | -1): void {
  limits.cpus += sign * maxCpus;
  limits.unlimited += maxCpus === 0 ? sign : 0;
  limits.memoryBytes += sign * maxMemoryBytes;
}
