/** libvirt knows only the volumes that it found when it last read their pool, and so none that another node has created since. */

import type { Vm } from '../definitions/definition.js';
import { type Disk, readDomain } from '../domain.js';
import { decodeState } from '../state/encoding.js';
import { runningIn, withDevices } from '../state/running.js';
import type { VmHost } from '../vm-host.js';

/**
 * Refreshes each pool in which libvirt does not know one of these disks, and no other: a refresh opens all images of a pool.
 * Never rejects, because libvirt then refuses the start or the migration itself.
 */
export async function refreshPools({ virsh, warn }: VmHost, sid: string, disks: readonly Disk[]): Promise<void> {
  const refreshed = new Set<string>();
  for (const { pool, file } of disks) {
    if (pool === null || file === null || refreshed.has(pool)) continue;
    try {
      if (await virsh.knowsVolume(pool, file)) continue;
      refreshed.add(pool);
      await virsh.refreshPool(pool);
    } catch (error) {
      refreshed.add(pool);
      warn(`the storage pool ${pool} cannot be refreshed for ${sid}: ${(error as Error).message}`);
    }
  }
}

/** A live migration also needs the disks that only the running VM has. */
export async function refreshPoolsForArrival(host: VmHost, { resource, cluster }: Vm): Promise<void> {
  const { running } = cluster.state;
  const devices = running === undefined ? '' : runningIn(await decodeState(running)).devices;
  const { images, backingFiles } = readDomain(withDevices(cluster.xml, devices));
  await refreshPools(host, resource.sid, [...images, ...backingFiles]);
}
