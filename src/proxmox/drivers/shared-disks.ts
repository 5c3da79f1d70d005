/** Probes a guest's volumes on shared storage. A local one has no successor on another node that it could harm. */

import type { LastWrites } from '../../host/drivers/last-writes.js';
import type { DriverOutcome } from '../../ports/resource-driver.js';
import type { ClusterFiles } from '../files/cluster-files.js';
import { pathOf } from '../formats/storage.js';
import type { Helper } from './helper.js';

export interface SharedDisksPorts {
  readonly files: Pick<ClusterFiles, 'latest'>;
  readonly helper: Pick<Helper, 'run' | 'isRunning'>;
  readonly lastWrites: Pick<LastWrites, 'expect' | 'areExpected' | 'check' | 'forget'>;
  /** True if the disk can be read. */
  readonly isReadable: (path: string) => Promise<boolean>;
}

/** The time for Proxmox VE to find volumes that have no path. */
const probeMs = 15_000;

export class SharedDisks {
  readonly #ports: SharedDisksPorts;

  constructor(ports: SharedDisksPorts) {
    this.#ports = ports;
  }

  paths(sid: string): string[] {
    return this.#of(sid)?.flatMap(({ path }) => path ?? []) ?? [];
  }

  /** Names the volumes that do not answer. Proxmox VE probes those without a path, as on Ceph. */
  async silent(sid: string): Promise<string[]> {
    const disks = this.#of(sid);
    if (disks === null) return ['those that Proxmox VE has not named'];
    const pathless = disks.flatMap(({ id, path }) => (path === null ? id : []));
    const unread = this.paths(sid).map(async (path) => ((await this.#ports.isReadable(path)) ? [] : [path]));
    return (await Promise.all([...unread, this.#unfound(sid, pathless)])).flat();
  }

  /** Returns the result of a stop, unless the guest was killed and may still have writes in flight. */
  async afterLastWrites(sid: string, result: DriverOutcome): Promise<DriverOutcome> {
    const { lastWrites } = this.#ports;
    return (await lastWrites.areExpected(sid)) ? lastWrites.check(sid, () => this.silent(sid), result.detail) : result;
  }

  async #unfound(sid: string, volumes: string[]): Promise<string[]> {
    const { helper } = this.#ports;
    if (volumes.length === 0 || helper.isRunning(sid)) return volumes;
    return (await helper.run(sid, ['volumes', ...volumes], probeMs)).end === 'done' ? [] : volumes;
  }

  /** Returns null if they are not known. */
  #of(sid: string): { readonly id: string; readonly path: string | null }[] | null {
    const { latest } = this.#ports.files;
    const volumes = latest?.guests.get(sid)?.preconditions?.volumes;
    if (latest === null || volumes === undefined) return null;
    return volumes.flatMap(({ id, isShared }) => (isShared ? { id, path: pathOf(id, latest.storages) } : []));
  }
}
