/** Monitors whether storage still responds. It may hang forever, so no call here waits for it. */

import type { ServerLocks } from '../core/protocol/messages.js';

export interface StorageWatch {
  /**
   * Sets the disks to monitor, as in `HealthNeeds`, the most important first. It may be called often, even with the same
   * ones.
   * @param isInUse whether a VM on this node is using the disk right now
   */
  watch(disks: readonly string[], isInUse?: (disk: string) => boolean): void;
  /** Returns the condition of the storage behind each monitored disk. */
  conditions(): ReadonlyMap<string, StorageCondition>;
  /**
   * The disks that are not monitored, because they are on too many storage locations, or their names cannot be used.
   */
  readonly leftOut: readonly string[];
  close(): void;
}

/** The storage has been silent since `answeredMs` or `watchedMs`, whichever is later. All times are by CLOCK_BOOTTIME. */
export interface StorageCondition {
  /** A name that is the same on all nodes: a mount point, a device, a volume group, a pool or an iSCSI target. */
  readonly place: string;
  readonly locks?: ServerLocks;
  /** When it was last seen to work; null if never. */
  readonly answeredMs: number | null;
  /** Since when it has been polled continuously; null if it is not being polled, so that its silence means nothing. */
  readonly watchedMs: number | null;
  /**
   * The last error, such as `EIO`, or `EROFS` for a read-only file system; null if there was none, or the storage has
   * worked since. While it is not polled, this says why. `connect ERROR` means that holdfast-probe is unreachable.
   */
  readonly error: string | null;
  /**
   * Present if the last answer was that there is nothing to read: the disks are missing here, or only the node that uses them
   * may read them. Such storage is neither healthy nor faulty.
   */
  readonly isAbsent?: true;
  /**
   * Present, with the reason, if the monitor has never had access, which may be the monitor's own fault. It is a
   * storage fault only if another node's monitor does have access.
   */
  readonly refusal?: string;
}
