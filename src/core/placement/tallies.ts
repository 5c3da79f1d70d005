/** The sums of what resources use on a node. They outlast a round, which then need not count thousands of resources. */

import type { ServiceLoad } from '../state/load.js';

/** A running resource that is not about to move. */
export interface Tallied {
  readonly sid: string;
  readonly load: ServiceLoad | null;
  /** The measured load of its node includes it. */
  readonly measured: boolean;
}

export class Tally {
  readonly resources = new Map<string, Tallied>();
  /** Their limits, added up. `unlimited` counts those that may use all CPUs. */
  readonly all = { cpus: 0, unlimited: 0, memoryBytes: 0 };
  readonly unmeasured = { ...this.all };
  /** The node's report, from which the loads were taken. */
  report: { readonly sinceIndex: number; readonly services: readonly { readonly sid: string }[] } | undefined;

  /** Replaces what was counted for the resource. */
  set(sid: string, resource: Tallied | null): void {
    this.count(this.resources.get(sid) ?? null, -1);
    this.count(resource, 1);
    if (resource === null) this.resources.delete(sid);
    else this.resources.set(sid, resource);
  }

  private count(resource: Tallied | null, sign: 1 | -1): void {
    if (!resource?.load) return;
    for (const limits of resource.measured ? [this.all] : [this.all, this.unmeasured]) {
      limits.cpus += sign * resource.load.maxCpus;
      limits.unlimited += resource.load.maxCpus === 0 ? sign : 0;
      limits.memoryBytes += sign * resource.load.maxMemoryBytes;
    }
  }
}
