/**
 * Identifies a block device so that two nodes can check whether they have the same one. This reads only /sys, which
 * never hangs.
 */

import { existsSync } from 'node:fs';
import { readdir, realpath } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { sortedUnique } from '../../core/names.js';
import type { DiskLocation } from '../../core/state/disk-locations.js';
import { readAttribute } from '../os/files.js';
import type { Extent } from '../storage/volume.js';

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
  const [, , volumeUuid = ''] = lvmUuids.exec((await readAttribute(folder, 'dm/uuid')) ?? '') ?? [];
  const inode = id === '' ? await attachmentOf(folder) : volumeUuid;
  const isStacked = (await slavesOf(await wholeDiskOf(folder))).length > 0;
  const isOwn = id.startsWith('loop:') || (await isLocal(folder));
  return { ...describeDevice(name, id, isOwn), inode, ...(isStacked && (await backendsOf([number], root))) };
}

/** Returns the disks below these devices, see `DiskLocation`. @param numbers as in `8:16` */
export async function backendsOf(numbers: readonly string[], root: string): Promise<Pick<DiskLocation, 'backends'>> {
  const folders = await Promise.all(
    numbers.map((number) => realpath(join(root, 'sys/dev/block', number)).catch(() => [])),
  );
  const ids = await Promise.all(folders.flat().map((folder) => diskIdsOf(folder, root)));
  const backends = sortedUnique(ids.flat());
  return backends.length === 0 ? {} : { backends };
}

async function diskIdsOf(partitionOrDisk: string, root: string): Promise<string[]> {
  const folder = await wholeDiskOf(partitionOrDisk);
  // The disk below DRBD is local, but its data is not. Its minor number may differ between nodes, so the first id is
  // the one that they have in common.
  if (basename(folder).startsWith('drbd')) return ['drbd', `drbd:/dev/${basename(folder)}`];
  const [id, slaves] = [await idOf(folder, root), await slavesOf(folder)];
  const below = (await Promise.all(slaves.map((slave) => diskIdsOf(slave, root)))).flat();
  // Its paths come and go, and another node may use one of them directly.
  if (id.startsWith('multipath:')) return [id, ...below.filter((each) => each !== '')];
  return slaves.length === 0 ? [id] : below;
}

/**
 * Returns the ids under which a device is claimed, and those of all devices below it. The id of one without a name holds
 * only on this node.
 */
export async function extentOfDevice(number: string, root: string): Promise<Extent | null> {
  const folder = await realpath(join(root, 'sys/dev/block', number)).catch(() => null);
  return folder === null ? null : extentOf(folder, root);
}

async function extentOf(folder: string, root: string): Promise<Extent> {
  // The disk below DRBD is local, but its data is not.
  if (/^drbd\d+$/.test(basename(folder))) return { ids: [`drbd:/dev/${basename(folder)}`], parents: [] };
  const [id, whole] = [await idOf(folder, root), await wholeDiskOf(folder)];
  const lower = await Promise.all(
    (whole === folder ? await slavesOf(folder) : [whole]).map((each) => extentOf(each, root)),
  );
  const lowerIds = sortedUnique(lower.flatMap(({ ids }) => ids));
  // Another node may use a single path of a multipath device, or a partition on that.
  const paths = lowerIds.filter((each) => each.startsWith('wwid:'));
  if (id.startsWith('multipath:mpath-')) return { ids: [id, ...paths], parents: [] };
  const [, partition] = /^multipath:part(\d+)-/.exec(id) ?? [];
  const aliases = partition === undefined ? [] : paths.map((path) => `${path} part ${partition}`);
  const parents = sortedUnique([...lowerIds, ...lower.flatMap((each) => each.parents)]);
  return { ids: [id || `path:/dev/${basename(folder)}`, ...aliases], parents };
}

async function wholeDiskOf(folder: string): Promise<string> {
  return (await readAttribute(folder, 'partition')) ? dirname(folder) : folder;
}

async function slavesOf(folder: string): Promise<string[]> {
  const names = await readdir(join(folder, 'slaves')).catch(() => []);
  return (await Promise.all(names.map((name) => realpath(join(folder, 'slaves', name)).catch(() => [])))).flat();
}

/** Returns what stays the same if the kernel finds the disks in another order: the PCI slot, the SCSI unit and the partition. */
async function attachmentOf(folder: string): Promise<string> {
  const slot = folder.match(/(?<=\/)[\da-f]{4}:[\da-f]{2}:[\da-f]{2}\.\d(?=\/)/g)?.at(-1);
  const [, unit] = /\/\d+:(\d+:\d+:\d+)\/block\//.exec(folder) ?? [];
  return slot === undefined ? '' : [slot, unit, await readAttribute(folder, 'partition')].filter(Boolean).join(' ');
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
  const array = await readAttribute(folder, 'md/uuid');
  if (array) return /^[0-]+$/.test(array) ? '' : `md:${array}`;
  const file = await readAttribute(folder, 'loop/backing_file');
  // The nodes may be containers, whose host has given all of them this device. The kernel never uses a `diskseq` twice.
  if (file && existsSync(join(root, 'run/systemd/container')))
    return `bound:${await readAttribute(folder, 'diskseq')} ${file}`;
  if (file) return `loop:${file}`;
  const serial = basename(folder).startsWith('vd') && (await readAttribute(folder, 'serial'));
  if (serial) return `virtio:${serial}`;
  const wwid = (await readAttribute(folder, 'wwid')) || (await readAttribute(folder, 'device/wwid'));
  return wwid ? `wwid:${wwid}` : '';
}
