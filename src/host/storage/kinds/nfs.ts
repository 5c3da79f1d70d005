/**
 * Files on NFS, whose server keeps QEMU's locks when a node fails. With version 4 they last for the server's lease, and
 * Linux ignores `nolock` and `local_lock`. With version 3 they last until the node has rebooted, unless they are local.
 */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Problem, problem } from '../../../core/problem.js';
import type { ServerLocks } from '../../../core/protocol/messages.js';
import { type Mount, unescaped } from '../../os/mounts.js';
import { NoAnswer } from '../inspections.js';
import type { InspectedPath } from '../paths.js';
import type { Monitoring, StorageHost, StorageKind, Volume, WatchedDisk } from '../volume.js';
import { FileVolume, monitoringOfMount } from './file.js';

/** That of the Linux server. */
const defaultLeaseS = 90;

export class NfsKind implements StorageKind {
  readonly #host: StorageHost;
  /** One poll of the storage watch has one object for each mount, however many disks are on it. */
  readonly #leases = new WeakMap<Mount, number>();

  constructor(host: StorageHost) {
    this.#host = host;
  }

  async volumeOf(path: InspectedPath): Promise<Volume | null> {
    const { mount } = path;
    return mount && isNfs(mount) ? new NfsVolume(path, this.#host, mount, await this.#locksOf(mount)) : null;
  }

  async monitoringOf({ mount }: WatchedDisk): Promise<Monitoring | null> {
    if (!mount || !isNfs(mount)) return null;
    const locks = await this.#locksOf(mount);
    return { ...monitoringOfMount(mount), ...(locks && { locks }) };
  }

  /** Returns null if locks never reach the server. The kernel shows `nolock` as `local_lock=all`, too. */
  async #locksOf(mount: Mount): Promise<ServerLocks | null> {
    const { options, point } = mount;
    if (options.includes('local_lock=all') || options.includes('local_lock=posix')) return null;
    if (options.includes('vers=3') || options.includes('vers=2')) return { leaseS: null };
    const leaseS = this.#leases.get(mount) ?? (await readLease(point, this.#host.root));
    this.#leases.set(mount, leaseS);
    return { leaseS };
  }
}

/** For NFS 3 with locks on the server. */
export function lastingLocksProblem(place: string): Problem {
  const cause = `the NFS server of ${place} keeps the locks of a failed node until that node has rebooted, which can block a failover`;
  return problem(cause, "mount it with 'vers=3,nolock' on every node, see holdfast-storage(7)");
}

function isNfs({ type }: Mount): boolean {
  return type === 'nfs' || type === 'nfs4';
}

/** The kernel remembers the lease, so this does not ask the server. */
async function readLease(point: string, root: string): Promise<number> {
  const text = await readFile(join(root, 'proc/self/mountstats'), 'utf8').catch(() => '');
  const entry = text.split(/^device /m).findLast((each) => unescaped(each.split(' ')[3] ?? '') === point);
  return Number(/\blease_time=(\d+)/.exec(entry ?? '')?.[1]) || defaultLeaseS;
}

class NfsVolume extends FileVolume {
  readonly #mount: Mount;
  readonly #locks: ServerLocks | null;

  constructor(path: InspectedPath, host: StorageHost, mount: Mount, locks: ServerLocks | null) {
    super(path, host);
    this.#mount = mount;
    this.#locks = locks;
  }

  override get lockMs(): number {
    if (this.#locks === null) return 0;
    return this.#locks.leaseS === null ? super.lockMs : this.#locks.leaseS * 1_000;
  }

  override async remarks(): Promise<readonly Problem[]> {
    const { point, options } = this.#mount;
    const isSoft = options.includes('soft') || options.includes('softerr');
    const soft = `${point} is a soft NFS mount, where a slow server causes I/O errors and can corrupt its disk`;
    return [
      ...(this.#locks?.leaseS === null ? [lastingLocksProblem(point)] : []),
      ...(isSoft ? [problem(soft, "mount it with 'hard'")] : []),
    ];
  }

  /**
   * A client that has a delegation keeps its locks to itself. When it has failed, the server delays access to that one
   * file until the lease is over, and answers everything else.
   */
  override async isLocked(): Promise<boolean> {
    if (this.path.type !== 'hangs') {
      const result = await this.testLock().catch((error: Error) => error);
      if (!(result instanceof NoAnswer)) return result === true;
    }
    if (this.#locks?.leaseS == null) return false;
    return this.host.inspections.run('check:server', ['stat', '--file-system', '--'], [this.#mount.point]).then(
      ({ status }) => status === 0,
      () => false,
    );
  }
}
