/** Watches whether storage still answers. It may hang for ever, so no call here waits for it. */

export interface StorageWatch {
  /**
   * Takes the disks that matter now, as in `Supplies`, the most important first. It may be called often, also with the same ones.
   * @param isInUse tells whether a VM on this node uses the disk at this moment
   */
  watch(disks: readonly string[], isInUse?: (disk: string) => boolean): void;
  /** Returns the condition of the storage behind each disk that is watched. */
  conditions(): ReadonlyMap<string, StorageCondition>;
  /** The disks that are not watched, because they are on too many storages, or their names cannot be used. */
  readonly leftOut: readonly string[];
  close(): void;
}

/** The storage has been silent since `answeredMs` or `watchedMs`, whichever is later. All times are by CLOCK_BOOTTIME. */
export interface StorageCondition {
  /** A name that is the same on all nodes: a mount point, a device, a volume group, a pool or an iSCSI target. */
  readonly place: string;
  /** The time at which it was last seen to work; null: never yet. */
  readonly answeredMs: number | null;
  /** The time since which it has been asked again and again; null: nobody asks now, so its silence means nothing. */
  readonly watchedMs: number | null;
  /**
   * The last error, such as `EIO`, or `EROFS` for a read-only file system; null: there was none, or the storage has worked since.
   * While nobody asks, it says why. `connect ERROR` means that holdfast-probe cannot be reached.
   */
  readonly error: string | null;
  /**
   * Present if the last answer was that there is nothing to read: the disks are missing here, or only the node that uses them
   * may read them. Such storage is neither healthy nor faulty.
   */
  readonly isAbsent?: true;
  /**
   * Present if the probe has never got in, which may be the probe's own fault. Says why. It is a fault of the storage only if
   * another node's probe does get in.
   */
  readonly refusal?: string;
}
