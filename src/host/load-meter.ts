/** Measures the load of this node, and of the resources that run on it. */

import { readFileSync } from 'node:fs';
import { availableParallelism, freemem, totalmem } from 'node:os';
import { setImmediate as turn } from 'node:timers/promises';
import type { HugePagePool, NodeLoad, ServiceLoad } from '../core/state/load.js';
import type { LoadMeter } from '../ports/load-meter.js';
import type { ResourceDefinition, ResourceDriver, ResourceUsage, UsageReader } from '../ports/resource-driver.js';
import { mayHaveHugePages, mayReserveAtStart, readHugePages, reclaimableArcBytes } from './os/memory.js';

/** Figures that could not be refreshed for this long are dropped. */
const staleMs = 120_000;
/**
 * Reading a resource's usage takes about 0.1 ms. With hundreds of resources, each is read less often, so that this
 * takes less than a quarter of a percent of a core.
 */
const readGapMs = 60;
/** Other agents reject heartbeats with larger figures. */
const mostEver = 2 ** 60;

/** One resource, from its start to its end. */
interface Run {
  readonly read: UsageReader;
  usage: ResourceUsage;
  readAtMs: number;
  /** Null after the first reading: an average needs two. */
  load: ServiceLoad | null;
}

export class HostLoadMeter implements LoadMeter {
  readonly #drivers: ReadonlyMap<string, ResourceDriver>;
  readonly #nowMs: () => number;
  readonly #root: string;
  #earlier = cpuTimes();
  /** By sid. */
  readonly #runs = new Map<string, Run>();
  /** The types that are being measured. A type whose driver is waiting for systemd does not block the others. */
  readonly #busy = new Set<string>();

  /** @param root prefix of /etc, /proc and /sys, for tests */
  constructor(drivers: ReadonlyMap<string, ResourceDriver>, nowMs: () => number = () => performance.now(), root = '/') {
    this.#root = root;
    this.#drivers = drivers;
    this.#nowMs = nowMs;
  }

  /** `usedCpus` is the average since the previous call. */
  node(): NodeLoad {
    const now = cpuTimes();
    const total = now.total - this.#earlier.total;
    const idle = now.idle - this.#earlier.idle;
    this.#earlier = now;
    const cpuCount = availableParallelism();
    const memoryBytes = totalmem();
    const hugePages = poolsIn(this.#root);
    return {
      cpus: cpuCount,
      memoryBytes,
      usedCpus: total > 0 ? Math.max(0, cpuCount * (1 - idle / total)) : 0,
      usedMemoryBytes: Math.max(0, memoryBytes - freemem() - reclaimableArcBytes(this.#root)),
      ...(hugePages.length > 0 && { hugePages }),
    };
  }

  otherGuests(managed: readonly ResourceDefinition[]): number {
    const counts = [...this.#drivers.values()].map((driver) => driver.countOtherGuests?.(ofType(driver, managed)) ?? 0);
    return counts.reduce((sum, count) => sum + count, 0);
  }

  /** `cpus` is the average between the last two measurements. */
  services(resources: readonly ResourceDefinition[]): ({ readonly sid: string } & ServiceLoad)[] {
    const here = new Set(resources.map(({ sid }) => sid));
    for (const sid of this.#runs.keys()) if (!here.has(sid)) this.#runs.delete(sid);
    for (const driver of this.#drivers.values()) {
      if (this.#busy.has(driver.type)) continue;
      this.#busy.add(driver.type);
      // A type that cannot be measured has no figures; there is no other effect.
      const end = () => this.#busy.delete(driver.type);
      this.#measure(driver, ofType(driver, resources)).then(end, end);
    }
    const oldestMs = this.#nowMs() - staleMs;
    return resources.flatMap(({ sid }) => {
      const run = this.#runs.get(sid);
      return run === undefined || run.load === null || run.readAtMs < oldestMs ? [] : [{ sid, ...run.load }];
    });
  }

  /** Measures the resources one by one, and yields to the agent in between. */
  async #measure(driver: ResourceDriver, resources: readonly ResourceDefinition[]): Promise<void> {
    const freshMs = Math.min(staleMs / 2, resources.length * readGapMs);
    for (const resource of resources) {
      const { readAtMs = Number.NEGATIVE_INFINITY } = this.#runs.get(resource.sid) ?? {};
      if (this.#nowMs() - readAtMs < freshMs) continue;
      await turn();
      if (!this.#readAgain(resource.sid)) await this.#find(driver, resource).catch(() => undefined);
    }
  }

  /** Returns false if the resource has to be found first, or again. */
  #readAgain(sid: string): boolean {
    const run = this.#runs.get(sid);
    const usage = run?.read() ?? null;
    if (run === undefined || usage === null) {
      this.#runs.delete(sid);
      return false;
    }
    const nowMs = this.#nowMs();
    // The CPU time of a unit starts from zero when the unit is restarted.
    const usedMs = usage.cpuMs < run.usage.cpuMs ? usage.cpuMs : usage.cpuMs - run.usage.cpuMs;
    Object.assign(run, { usage, readAtMs: nowMs, load: loadOf(usage, usedMs / (nowMs - run.readAtMs)) });
    return true;
  }

  async #find(driver: ResourceDriver, resource: ResourceDefinition): Promise<void> {
    const read = (await driver.findUsage?.(resource)) ?? null;
    const usage = read?.() ?? null;
    if (read !== null && usage !== null) {
      this.#runs.set(resource.sid, { read, usage, readAtMs: this.#nowMs(), load: null });
    }
  }
}

function poolsIn(root: string): HugePagePool[] {
  if (!mayHaveHugePages(root)) return [];
  return readHugePages(root)
    .filter(({ bytes }) => bytes > 0)
    .map(({ maxBytes, ...pool }) => ({ ...pool, canGrow: maxBytes > pool.bytes || mayReserveAtStart(root) }));
}

function ofType({ type }: ResourceDriver, resources: readonly ResourceDefinition[]): ResourceDefinition[] {
  return resources.filter(({ sid }) => sid.startsWith(`${type}:`));
}

/**
 * Returns null if a figure is missing or implausible. Without its memory, a resource would seem easier to move than it
 * is.
 */
function loadOf({ maxCpus, maxMemoryBytes, memoryBytes }: ResourceUsage, cpus: number): ServiceLoad | null {
  if (memoryBytes === null) return null;
  const load = { maxCpus, maxMemoryBytes, cpus, memoryBytes };
  return Object.values(load).every((figure) => figure >= 0 && figure <= mostEver) ? load : null;
}

/**
 * Returns the total time of all CPUs since boot, and how much of it they were idle, in ticks. `os.cpus` also reads the
 * frequency of each one.
 */
function cpuTimes(): { readonly total: number; readonly idle: number } {
  const [, ...ticks] = readFileSync('/proc/stat', 'latin1').split('\n', 1).join().split(/ +/).map(Number);
  const [user = 0, nice = 0, system = 0, idle = 0, _iowait, irq = 0] = ticks;
  return { total: user + nice + system + idle + irq, idle };
}
