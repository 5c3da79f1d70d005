/** Finds what a file system is built on if its device number alone does not say so. See `backends` in `DiskLocation`. */

import { clusterBackend } from '../../core/state/disk-locations.js';
import { backendsOf, identifyDevice } from '../health/device-identity.js';
import type { Mount } from '../os/mounts.js';
import { BlockStacks } from './block-stack.js';
import type { StorageHost } from './volume.js';

/** Prints the GUID, and then the pool with its devices, one in each line. */
const describePool = 'zpool get -Hp -o value guid "$0" && zpool list -HLPv "$0"';

/**
 * `zfs send` copies the inodes and birth times of a dataset, so only its pool tells a replica from the original. The GUID
 * stays when the pool is imported elsewhere, or its disks are replaced.
 */
export async function backendsOfDataset({ source }: Mount, { inspections, root }: StorageHost): Promise<string[]> {
  const [pool = ''] = source.split(/[/@]/);
  const end = await inspections.run('check:zfs', ['sh', '-c', describePool], [pool]).catch(() => null);
  const [guid = '', ...lines] = end?.stdout.split('\n') ?? [];
  if (!/^\d+$/.test(guid)) return [''];
  const stacks = new BlockStacks(root);
  const devices = lines.flatMap((line) => /^\s+(\/dev\/\S+)/.exec(line)?.[1] ?? []);
  const numbers = await Promise.all(devices.map(async (device) => (await stacks.attributeOf(device, 'dev')) ?? []));
  const { backends = [] } = await backendsOf(numbers.flat(), root);
  return [`zpool:${guid}`, ...backends.filter(isDrbd)];
}

/**
 * For a directory of OCFS2 or GFS2, whose device may have another name on each node and after each boot. Returns none if the
 * device has no id.
 */
export async function backendsOfClustered({ number }: Mount, directory: string, root: string): Promise<string[]> {
  const { kind, id } = await identifyDevice(number, root);
  const { backends: below = [] } = await backendsOf([number], root);
  // Another node may use one path of a multipath device. Any other disk below may have further file systems.
  const names = kind !== 'device' ? [] : id.startsWith('multipath:mpath-') ? below : [id];
  const onDrbd = below.filter(isDrbd).map((device) => `${id} ${device}`.trim());
  return [...names, ...onDrbd].map((name) => clusterBackend(name, directory));
}

function isDrbd(backend: string): boolean {
  return backend.startsWith('drbd:');
}
