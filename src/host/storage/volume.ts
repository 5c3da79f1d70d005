/** The interface that every kind of storage implements. See README.md. */

import type { Problem } from '../../core/problem.js';
import type { DiskLocation } from '../../core/state/disk-locations.js';
import type { Finding } from '../../ports/finding.js';
import type { StorageCondition } from '../../ports/storage-watch.js';
import type { Question, StorageReader } from '../health/storage-monitor.js';
import type { Mount } from '../os/mounts.js';
import type { CommandRunner } from '../os/process.js';
import type { BlockStack, BlockStacks } from './block-stack.js';
import type { DiskReads, ProbeResult } from './disk-reads.js';
import type { Inspections } from './inspections.js';
import type { InspectedPath } from './paths.js';

export type Identity = Omit<DiskLocation, 'path'>;

/** The arguments of mount(8). */
export interface MountOptions {
  /** Empty or `auto` if mount has to find out. */
  readonly type: string;
  readonly options: string;
}

/** The ids of a disk on all nodes, and of the disks of which it is a part. See `Claim`. */
export interface Extent {
  readonly ids: readonly string[];
  readonly parents: readonly string[];
}

/**
 * The storage behind one disk, as this node sees it during one operation. Only `acquire` and `release` change anything.
 * Texts are clauses about the VM.
 */
export interface Volume {
  /** A path, or a URL without credentials. */
  readonly label: string;
  /** Undefined unless it is a regular file. */
  readonly mount?: Mount | undefined;
  /** How long the lock of a failed node can outlive it, milliseconds; 0 if no start has to wait for that. */
  readonly lockMs: number;
  /** Its path need not exist before `acquire`, and `check` reports if the volume itself is missing. */
  readonly isActivatedOnDemand?: true;
  /** A probe does not use the VM's connection to it. */
  readonly isOpenedByQemu?: true;
  /** Returns what other nodes compare their own volume with; null if there is nothing. Rejects without an answer. */
  identify(): Promise<Identity | null>;
  /** Returns what a writer claims; null if it is no disk, such as a directory. Call `identify` first. */
  extentOf?(identity: Identity): Promise<Extent | null>;
  /** False if other hosts may mount it at the same time. */
  isMountedAlone?(mount: MountOptions): Promise<boolean>;
  /** Returns what keeps this node from using it. Rejects without an answer. */
  check(isWritten: boolean): Promise<readonly Finding[]>;
  /** Returns what is unsafe or slow about the way it is set up, for a VM that writes to it. */
  remarks(): Promise<readonly Problem[]>;
  probe(): Promise<ProbeResult>;
  /** True if this node is still sending the writes of a QEMU that has exited. Absent if `probe` would wait for them. */
  hasWritesInFlight?(): Promise<boolean>;
  /** True if a QEMU, on any host, holds its write lock. False if that is unknown. */
  isLocked(): Promise<boolean>;
  /**
   * Makes it usable here, and returns why that has failed. Absent if it always is.
   * @param isExclusive no other VM uses it
   */
  acquire?(isExclusive: boolean): Promise<Problem | null>;
  /** Undoes `acquire` if it can. No later start may depend on that, because a node can fail first. */
  release?(): Promise<void>;
}

/** How the storage watch checks a disk. */
export interface Monitoring extends Pick<StorageCondition, 'place' | 'locks'> {
  /** Disks with the same key share a monitor. A replaced mount gets a new key, because the old one may still hang. */
  readonly key: string;
  readonly question: Question;
  /** Default: holdfast-probe. */
  readonly newReader?: () => StorageReader;
}

/** What one poll of the storage watch knows about a disk. Nothing in it has touched storage. */
export interface WatchedDisk {
  readonly name: string;
  /** Undefined for a device. */
  readonly mount: Mount | undefined;
  /** Undefined unless it is a device that exists, or has vanished under its VM. */
  readonly stack: BlockStack | undefined;
  readonly stacks: BlockStacks;
  /** True while a VM on this node uses it. */
  readonly isInUse: () => boolean;
  /** True if the monitor with this key waits for an answer. */
  readonly isHung: (key: string) => boolean;
}

/** Both methods return null for a disk of another kind. */
export interface StorageKind {
  volumeOf(path: InspectedPath): Promise<Volume | null>;
  /** Must not wait for storage. */
  monitoringOf(disk: WatchedDisk): Promise<Monitoring | null>;
}

/** What the kinds use to reach the host. */
export interface StorageHost {
  readonly run: CommandRunner;
  readonly inspections: Inspections;
  readonly reads: DiskReads;
  /** Prefix of /dev, /etc, /proc, /run, /sys and /usr, for tests. */
  readonly root: string;
}
