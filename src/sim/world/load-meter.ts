/** The capacity of the simulated nodes, and the load that their resources cause. */

import type { HugePagePool, NodeLoad, ServiceLoad } from '../../core/state/load.js';
import type { LoadMeter } from '../../ports/load-meter.js';
import type { ResourceDefinition } from '../../ports/resource-driver.js';

/** Cores and memory of a node. */
export type Capacity = Pick<NodeLoad, 'cpus' | 'memoryBytes' | 'hugePages'>;

export const defaultCapacity: Capacity = { cpus: 24, memoryBytes: 128 * 1024 ** 3 };

/** Has as much again in huge pages. */
export function capacityWithHugePages(pool: Partial<HugePagePool> = {}): Capacity {
  const { cpus, memoryBytes: bytes } = defaultCapacity;
  const hugePages = [{ pageKiB: 2_048, isDefault: true, bytes, freeBytes: bytes, canGrow: false, ...pool }];
  return { cpus, memoryBytes: 2 * bytes, hugePages };
}

export const hugePagesDefinition = '<domain><memoryBacking><hugepages/></memoryBacking></domain>';

/** The load of each resource, which is the same on every node. */
export class ServiceLoads {
  readonly #loads = new Map<string, ServiceLoad>();

  set(sid: string, load: Partial<ServiceLoad>): void {
    const none: ServiceLoad = { maxCpus: 0, maxMemoryBytes: 0, cpus: 0, memoryBytes: 0 };
    this.#loads.set(sid, { ...none, ...this.#loads.get(sid), ...load });
  }

  get(sid: string): ServiceLoad | null {
    return this.#loads.get(sid) ?? null;
  }
}

/** The load meter of one node. Its load is the sum of the resources that truly run there. */
export class SimLoadMeter implements LoadMeter {
  readonly #services: ServiceLoads;
  readonly #running: ReadonlySet<string>;
  readonly #definitionOf: (sid: string) => string | undefined;
  capacity: Capacity;
  /** Number of guests on this node that Holdfast does not manage. */
  unmanagedGuests = 0;
  guestsSinceMs = 0;
  /** An agent has been told of such guests. */
  haveGuestsRun = false;

  constructor(
    services: ServiceLoads,
    running: ReadonlySet<string>,
    capacity: Capacity,
    definitionOf: (sid: string) => string | undefined,
  ) {
    this.#definitionOf = definitionOf;
    this.#services = services;
    this.#running = running;
    this.capacity = capacity;
  }

  node(): NodeLoad | null {
    let usedCpus = 0;
    let usedMemoryBytes = this.capacity.hugePages?.reduce((sum, { bytes }) => sum + bytes, 0) ?? 0;
    for (const sid of this.#running) {
      const load = this.#services.get(sid);
      usedCpus += load?.cpus ?? 0;
      // The kernel counts the whole pool as used, and not again what a VM takes from it.
      const isPooled = this.capacity.hugePages !== undefined && this.#definitionOf(sid)?.includes('<hugepages');
      if (!isPooled) usedMemoryBytes += load?.memoryBytes ?? 0;
    }
    return { usedCpus, usedMemoryBytes, ...this.capacity };
  }

  otherGuests(): number {
    this.haveGuestsRun ||= this.unmanagedGuests > 0;
    return this.unmanagedGuests;
  }

  services(resources: readonly ResourceDefinition[]): ({ readonly sid: string } & ServiceLoad)[] {
    return resources.flatMap(({ sid }) => {
      const load = this.#services.get(sid);
      return load === null ? [] : [{ sid, ...load }];
    });
  }
}
