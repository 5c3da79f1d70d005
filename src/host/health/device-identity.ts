/**
 * Identifies a block device so that two nodes can check whether they have the same one. This reads only /sys, which
 * never hangs.
 */

import { readdir, realpath } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { DiskLocation } from '../../core/state/disk-locations.js';
import { readAttribute } from '../os/files.js';

/** SATA, USB, PCI NVMe, and ZFS volumes. A disk behind any other controller may be on a SAN. */
const localPlace = /\/ata\d+\/|\/usb\d+\/|\/pci[^/]*\/.*\/nvme\/|\/virtual\/block\/zd\d+/;
/** The UUID of the volume group, and that of the volume, which changes when it is created again. */
const lvmUuids = /^LVM-(\w{32})(\w{32})?/;

/**
 * @param number as in `8:16`
 * @param root prefix of /sys, for tests
 */
export async function identifyDevice(number: string, root = '/'): Promise<Omit<DiskLocation, 'path'>> {
  const folder = await realpath(join(root, 'sys/dev/block', number)).catch(() => null);
  if (folder === null) return { kind: 'unknown', storage: `the device ${number}`, id: '', inode: '' };
  const id = await idOf(folder, root);
  const name = (await readAttribute(folder, 'dm/name')) ?? basename(folder);
  const [, , inode = ''] = lvmUuids.exec((await readAttribute(folder, 'dm/uuid')) ?? '') ?? [];
  return { ...describeDevice(name, id, await isLocal(folder)), inode };
}

export function describeDevice(name: string, id: string, isLocal: boolean): Omit<DiskLocation, 'path' | 'inode'> {
  if (isLocal) return { kind: 'local', storage: `the local device ${name}`, id };
  if (id === '') return { kind: 'unknown', storage: `the device ${name}`, id };
  return { kind: 'device', storage: `the device ${name} (${id.slice(id.indexOf(':') + 1)})`, id };
}

/** @param mappedName its name in /dev/mapper */
export function logicalVolumeId(groupUuid: string, mappedName: string): string {
  return `lvm:${groupUuid.replaceAll('-', '')} ${mappedName}`;
}

async function isLocal(folder: string): Promise<boolean> {
  // The disk below DRBD is local, but its data is not.
  if (basename(folder).startsWith('drbd')) return false;
  const slaves = await readdir(join(folder, 'slaves')).catch(() => []);
  if (slaves.length === 0) return localPlace.test(folder);
  const below = await Promise.all(
    slaves.map((name) => realpath(join(folder, 'slaves', name)).then(isLocal, () => false)),
  );
  return !below.includes(false);
}

/** Returns `SCHEME:NAME`; empty if the device has no name that is the same on all nodes. */
async function idOf(folder: string, root: string): Promise<string> {
  const partition = await readAttribute(folder, 'partition');
  if (partition) {
    const disk = await idOf(dirname(folder), root);
    return disk && `${disk} part ${partition}`;
  }
  const uuid = await readAttribute(folder, 'dm/uuid');
  const [, group] = lvmUuids.exec(uuid ?? '') ?? [];
  if (group !== undefined) return logicalVolumeId(group, (await readAttribute(folder, 'dm/name')) ?? '');
  if (uuid) return `${/^(part\d+-)?mpath-/.test(uuid) ? 'multipath' : 'dm'}:${uuid}`;
  const [, rbd] = /^rbd(\d+)$/.exec(basename(folder)) ?? [];
  if (rbd !== undefined) {
    const image = join(root, 'sys/bus/rbd/devices', rbd);
    const names = await Promise.all(['pool', 'pool_ns', 'name'].map((name) => readAttribute(image, name)));
    return `rbd:${names.filter((name) => name).join('/')}`;
  }
  const wwid = (await readAttribute(folder, 'wwid')) || (await readAttribute(folder, 'device/wwid'));
  return wwid ? `wwid:${wwid}` : '';
}
