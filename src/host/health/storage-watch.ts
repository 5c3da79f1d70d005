/**
 * Monitors the storage behind disks, with one storage monitor for each mount, device, set of logical volumes, pool and
 * target.
 */

import { resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { limits } from '../../core/state/cluster-state.js';
import type { Clock } from '../../ports/clock.js';
import type { StorageCondition, StorageWatch } from '../../ports/storage-watch.js';
import { type Mount, mountOf, readMounts } from '../os/mounts.js';
import type { CommandRunner } from '../os/process.js';
import { type BlockStack, BlockStacks } from '../storage/block-stack.js';
import { networkDiskOf } from '../storage/network-disks.js';
import { Storage } from '../storage/storage.js';
import type { Monitoring } from '../storage/volume.js';
import { ProbeClient } from './probe-client.js';
import { type Question, StorageProbe } from './storage-monitor.js';

/** A load report has room for this many. src/package/holdfast-probe.socket allows for several agents. */
const maxProbes = limits.supplies;
/** The same limit as in Linux. */
const maxLinks = 40;

export interface StorageWatchOptions {
  /** The Unix socket of holdfast-probe. */
  readonly socket: string;
  readonly clock: Pick<Clock, 'bootMs'>;
  /** Runs qemu-io and LVM. */
  readonly run?: CommandRunner;
  /** The interval between two reads of the same storage. */
  readonly intervalMs?: number;
  /** Prefix of /proc, /dev and /sys, for tests. */
  readonly root?: string;
}

/** What one poll knows about this node. */
interface Layout {
  readonly mounts: readonly Mount[];
  readonly stacks: BlockStacks;
  /** The devices that were found, by path. */
  readonly devices: Map<string, BlockStack>;
}

export class HostStorageWatch implements StorageWatch {
  readonly #options: StorageWatchOptions;
  readonly #storage: Storage;
  readonly #intervalMs: number;
  readonly #timer: NodeJS.Timeout;
  #disks: readonly string[] = [];
  #isInUse: (disk: string) => boolean = () => false;
  #leftOut: readonly string[] = [];
  /** By storage key. */
  readonly #probes = new Map<string, StorageProbe>();
  /** By disk. Without a monitor, there is nothing to read here. */
  #found: ReadonlyMap<string, { readonly probe: StorageProbe | null; readonly storage: Monitoring | null }> = new Map();
  /** From the last poll. */
  #devices: ReadonlyMap<string, BlockStack> = new Map();
  #isPolling = false;
  #isClosed = false;
  #polledMs = 0;
  /** Since when `#poll` has been called without a gap. */
  #awakeMs = 0;

  constructor(options: StorageWatchOptions) {
    this.#options = options;
    this.#storage = new Storage(options.run, options.root);
    this.#intervalMs = options.intervalMs ?? 10_000;
    this.#timer = setInterval(() => this.#poll(), this.#intervalMs).unref();
  }

  watch(disks: readonly string[], isInUse = this.#isInUse): void {
    this.#isInUse = isInUse;
    if (isDeepStrictEqual(disks, this.#disks)) return;
    this.#disks = [...disks];
    this.#poll();
  }

  conditions(): ReadonlyMap<string, StorageCondition> {
    const awakeMs = this.#awakeSince(this.#options.clock.bootMs());
    return new Map(
      [...this.#found].map(([disk, { probe, storage }]): [string, StorageCondition] => {
        const { place = disk, locks } = storage ?? {};
        if (probe === null) return [disk, { place, answeredMs: null, watchedMs: null, error: null, isAbsent: true }];
        const { watchedMs } = probe.condition;
        return [
          disk,
          { ...probe.condition, place, ...(locks && { locks }), watchedMs: watchedMs && Math.max(watchedMs, awakeMs) },
        ];
      }),
    );
  }

  get leftOut(): readonly string[] {
    return this.#leftOut;
  }

  close(): void {
    this.#isClosed = true;
    clearInterval(this.#timer);
    for (const probe of this.#probes.values()) probe.close();
  }

  /**
   * While this agent or the whole node was stalled, no reads were issued, so the silence of the storage means nothing.
   */
  #awakeSince(nowMs: number): number {
    return nowMs - this.#polledMs > 3 * this.#intervalMs ? nowMs : this.#awakeMs;
  }

  /** Assigns the disks to storage monitors, and starts their reads. */
  async #poll(): Promise<void> {
    if (this.#isPolling) return;
    this.#isPolling = true;
    const disks = this.#disks;
    const sorted = await this.#sort(disks).catch(() => null);
    this.#isPolling = false;
    if (sorted === null || this.#isClosed) return;
    const nowMs = this.#options.clock.bootMs();
    this.#awakeMs = this.#awakeSince(nowMs);
    this.#polledMs = nowMs;

    const { questions, storages } = sorted;
    const wanted = new Map([...questions].slice(0, maxProbes));
    for (const [key, probe] of this.#probes) {
      // A hung monitor is kept, in case this storage is needed again.
      if (wanted.has(key) || probe.isWaiting) continue;
      probe.close();
      this.#probes.delete(key);
    }
    for (const [key, { storage, byDisk }] of wanted) {
      if (!this.#probes.has(key) && this.#probes.size < maxProbes) this.#probes.set(key, this.#newProbe(storage));
      this.#probes.get(key)?.ask(byDisk);
    }
    const found = [...storages].flatMap(([disk, storage]) => {
      const probe = storage === null ? null : this.#probes.get(storage.key);
      return probe === undefined ? [] : [[disk, { probe, storage }] as const];
    });
    this.#found = new Map(found);
    this.#leftOut = disks.filter((disk) => !this.#found.has(disk));
  }

  #newProbe({ newReader }: Monitoring): StorageProbe {
    const { socket, clock } = this.#options;
    return new StorageProbe(newReader?.() ?? new ProbeClient(socket), clock);
  }

  /**
   * Returns the storage of each disk, and the checks for each storage. A path with a symbolic link is also checked on
   * the storage that holds the link, because the link may change.
   */
  async #sort(disks: readonly string[]) {
    const { root } = this.#options;
    const mounts = disks.length === 0 ? [] : await readMounts(root);
    const layout: Layout = { mounts, stacks: new BlockStacks(root), devices: new Map() };
    const storages = new Map<string, Monitoring | null>();
    const questions = new Map<string, { readonly storage: Monitoring; readonly byDisk: Map<string, Question> }>();
    for (const disk of disks) {
      const isPath = /^\/[^\n\0]*$/.test(disk);
      if (!isPath && networkDiskOf(disk) === null) continue;
      let name: string | undefined = isPath ? resolve(disk) : disk;
      for (let links = 0; name !== undefined && links <= maxLinks; links++) {
        const storage = await this.#monitoringOf(name, () => this.#isInUse(disk), layout);
        storages.set(disk, storage);
        if (storage === null) break;
        const { key, question } = storage;
        const { byDisk } = questions.get(key) ?? { byDisk: new Map() };
        questions.set(key, { storage, byDisk: byDisk.set(name, question) });
        name = this.#probes.get(key)?.targetOf(name);
      }
    }
    this.#devices = layout.devices;
    return { questions, storages };
  }

  /** Returns null if there is nothing that this node may read. */
  async #monitoringOf(name: string, isInUse: () => boolean, layout: Layout): Promise<Monitoring | null> {
    const { mounts, stacks, devices } = layout;
    const isHung = (key: string): boolean => this.#probes.get(key)?.isWaiting === true;
    const disk = { name, mount: undefined, stack: undefined, stacks, isInUse, isHung };
    if (!name.startsWith('/')) return this.#storage.monitoringOf(disk);
    const mount = mountOf(name, mounts);
    if (mount !== undefined && (!name.startsWith('/dev/') || mount.point.startsWith('/dev/'))) {
      return this.#storage.monitoringOf({ ...disk, mount });
    }
    // The kernel removes a LUN whose paths are gone. That is a fault where a VM uses it, and normal elsewhere.
    const stack = (await stacks.of(name)) ?? (isInUse() ? this.#devices.get(name) : undefined);
    if (stack !== undefined) devices.set(name, stack);
    return this.#storage.monitoringOf({ ...disk, stack });
  }
}
