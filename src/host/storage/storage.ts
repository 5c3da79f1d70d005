/** Finds the kind of storage behind a disk, which is named by its path or by `networkDiskName`. */

import { type CommandRunner, runChild } from '../os/process.js';
import { DiskReads } from './disk-reads.js';
import { FileDigests } from './file-digests.js';
import { Inspections } from './inspections.js';
import { DrbdKind } from './kinds/drbd.js';
import { FileKind } from './kinds/file.js';
import { IscsiKind } from './kinds/iscsi.js';
import { LunKind } from './kinds/lun.js';
import { LvmKind } from './kinds/lvm.js';
import { NfsKind } from './kinds/nfs.js';
import { RbdKind } from './kinds/rbd.js';
import { inspectPath } from './paths.js';
import type { Monitoring, StorageHost, StorageKind, Volume, WatchedDisk } from './volume.js';

/** The first kind that recognizes a disk gets it. Whatever is left is a file. */
const kinds = [RbdKind, IscsiKind, DrbdKind, LvmKind, LunKind, NfsKind];

export class Storage {
  readonly #host: StorageHost;
  readonly #kinds: readonly StorageKind[];
  readonly #files: FileKind;
  readonly digests: FileDigests;

  /**
   * @param root see `StorageHost`
   * @param digestsFile see `FileDigests`
   */
  constructor(run: CommandRunner = runChild, root = '/', digestsFile: string | null = null) {
    this.#host = { run, root, inspections: new Inspections(run), reads: new DiskReads(run) };
    this.#kinds = kinds.map((Kind) => new Kind(this.#host));
    this.digests = new FileDigests(this.#host.inspections, digestsFile);
    this.#files = new FileKind(this.#host);
  }

  /** Also resolves if the disk is missing or hangs. */
  async volumeOf(name: string): Promise<Volume> {
    const path = await inspectPath(name, this.#host.inspections, this.#host.root);
    for (const kind of this.#kinds) {
      const volume = await kind.volumeOf(path);
      if (volume !== null) return volume;
    }
    return this.#files.volumeOf(path);
  }

  /** Returns null if there is nothing that this node may read. */
  async monitoringOf(disk: WatchedDisk): Promise<Monitoring | null> {
    for (const kind of this.#kinds) {
      const monitoring = await kind.monitoringOf(disk);
      if (monitoring !== null) return monitoring;
    }
    return this.#files.monitoringOf(disk);
  }
}
