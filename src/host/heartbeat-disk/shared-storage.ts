/**
 * Finds storage that may be shared with other nodes. A disk or a mount may hang for ever, so this reads only what the
 * kernel and udev keep in memory: the mount table, /sys, and names in /dev. It never opens or examines a disk or a
 * mount.
 */

import { readdir, readlink } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { compareText } from '../../core/names.js';
import type { SharedStorage } from '../../core/protocol/messages.js';
import { readAttribute } from '../os/files.js';
import { type Mount, readMounts } from '../os/mounts.js';

// ---- mounts ----

const networkTypes: readonly string[] = ['nfs', 'nfs4', 'ceph'];
const clusterTypes: readonly string[] = ['gfs2', 'ocfs2'];

/** Returns why a file system of this type is unsuitable, as a clause about "it"; null if it is suitable. */
export function refusedType(type: string): string | null {
  if (!clusterTypes.includes(type)) return null;
  return `it is ${type.toUpperCase()}, whose locking depends on the cluster network`;
}

export function sharedMounts(mounts: readonly Mount[]): SharedStorage[] {
  const found = new Map<string, SharedStorage>();
  // Containers mount the same directory again, at longer paths.
  for (const mount of [...mounts].sort((a, b) => a.point.length - b.point.length)) {
    const { type, point, options } = mount;
    if (!networkTypes.includes(type) && !clusterTypes.includes(type)) continue;
    const id = idOfMount(mount);
    const against = refusedType(type) ?? (options.includes('ro') ? 'it is mounted read-only' : null);
    if (!found.has(id)) found.set(id, { id, path: point, mayBeLocal: false, against });
  }
  return [...found.values()];
}

/** Returns the name of a network mount that is the same on all nodes. */
export function idOfMount({ type, source, root }: Mount): string {
  const whole = `${source}${root === '/' ? '' : root}`;
  if (type !== 'ceph') return whole;
  // `USER@FSID.NAME=/PATH`, or in older versions `MONITOR,MONITOR:/PATH`. Nodes may differ in the user and in the order
  // of the monitors.
  const [, named] = /^[^@/]*@(.*)$/.exec(whole) ?? [];
  if (named !== undefined) return `ceph ${named}`;
  const at = whole.indexOf(':/');
  return `ceph ${whole.slice(0, at).split(',').sort().join(',')}${whole.slice(at)}`;
}

// ---- disks ----

/** A disk or a partition. */
export interface BlockDevice {
  /** As in /sys/class/block. */
  readonly name: string;
  readonly number: string;
  /** Its place in /sys/devices, which shows how it is attached. */
  readonly place: string;
  /** The names in /dev/disk/by-id that point to it. */
  readonly links: readonly string[];
  readonly holders: readonly string[];
  readonly slaves: readonly string[];
  /** Begins with `mpath-` or `part1-mpath-`. Empty if it is not a multipath device. */
  readonly dmUuid: string;
  /** The kernel's copy of the disk's own name, such as `naa.6001405…`; empty if it has none. */
  readonly wwid: string;
  /** As detected by udev: a file system, LVM or a partition table; empty if it found nothing when it last looked. */
  readonly content: string;
  /** Null if it is not an RBD image. */
  readonly rbd: { readonly pool: string; readonly image: string; readonly features: number } | null;
}

/** iSCSI, Fibre Channel, and NVMe over a network. */
const remotePlace = /\/session\d+\/|\/rport-|\/nvme-fabrics\//;
/**
 * A virtual disk, a disk behind a controller, or a multipath disk. Local SATA, USB and NVMe disks are not ambiguous.
 */
const ambiguousPlace = /\/virtio\d+\/|\/host\d+\/target|\/end_device-|\/nvme-subsystem\//;
const localPlace = /\/ata\d+\/|\/usb\d+\//;
/** Names that are globally unique, or that the administrator has assigned. Other names can be the same on all nodes. */
const uniqueLinks = [/^wwn-/, /^scsi-3/, /^nvme-(?:eui|uuid)\./, /^dm-uuid-(?:part\d+-)?mpath-/, /^virtio-/];
const exclusiveLock = 0x4;

export function hasExclusiveLock({ rbd }: BlockDevice): boolean {
  return ((rbd?.features ?? 0) & exclusiveLock) !== 0;
}

export function sharedDisks(devices: readonly BlockDevice[], mounts: readonly Mount[]): SharedStorage[] {
  const byName = new Map(devices.map((device) => [device.name, device]));
  const below = ({ slaves }: BlockDevice) => slaves.flatMap((name) => byName.get(name) ?? []);
  const isRemote = (device: BlockDevice): boolean => remotePlace.test(device.place) || below(device).some(isRemote);
  return devices.flatMap((device) => {
    const { name, place, rbd, holders } = device;
    // The paths of a multipath device are not separate disks.
    if (holders.some((holder) => byName.get(holder)?.dmUuid.startsWith('mpath-'))) return [];
    const mayBeLocal = rbd === null && !isRemote(device);
    if (mayBeLocal && device.dmUuid === '' && (localPlace.test(place) || !ambiguousPlace.test(place))) return [];
    const known = rbd === null ? nameOf(device) : nameOfImage(device, rbd);
    if (known === null) return [];
    const use = useOf(device, devices, mounts);
    const against =
      use ??
      (hasExclusiveLock(device) ? "it has an exclusive lock: create it with 'rbd create --image-shared'" : null) ??
      (known.path === `/dev/${name}` ? `its name ${known.path} may change at the next boot` : null);
    return [{ ...known, mayBeLocal, against }];
  });
}

function nameOfImage({ name }: BlockDevice, { pool, image }: NonNullable<BlockDevice['rbd']>) {
  const partition = /^rbd\d+p(\d+)$/.exec(name)?.[1];
  const id = `${pool}/${image}${partition === undefined ? '' : `-part${partition}`}`;
  return { id, path: `/dev/rbd/${id}` };
}

/** Returns null if there is no way to know whether another node has the same disk. */
function nameOf({ links, wwid, name }: BlockDevice): Pick<SharedStorage, 'id' | 'path'> | null {
  for (const pattern of uniqueLinks) {
    const [link] = links.filter((each) => pattern.test(each)).sort(compareText);
    if (link !== undefined) return { id: link, path: `/dev/disk/by-id/${link}` };
  }
  return wwid.startsWith('naa.') ? { id: `wwn-0x${wwid.slice(4)}`, path: `/dev/${name}` } : null;
}

/** Returns what the device is used for here, as a clause; null if it is free. */
function useOf(
  { name, number, content, holders, place }: BlockDevice,
  devices: readonly BlockDevice[],
  mounts: readonly Mount[],
): string | null {
  const mount = mounts.find((each) => each.number === number);
  if (mount !== undefined) return `it is mounted at ${mount.point}`;
  if (devices.some((each) => each.place === `${place}/${each.name}` && each.name !== name)) return 'it has partitions';
  if (content !== '') return `it contains ${content}`;
  return holders.length > 0 ? `${holders.join(' and ')} uses it` : null;
}

// ---- this node ----

/** @param root prefix of /proc, /sys, /dev and /run, for tests */
export async function readSharedStorage(root = '/'): Promise<SharedStorage[]> {
  const mounts = await readMounts(root);
  return [...sharedMounts(mounts), ...sharedDisks(await readBlockDevices(root), mounts)];
}

export async function readBlockDevices(root = '/'): Promise<BlockDevice[]> {
  const links = await linksByName(join(root, 'dev/disk/by-id'));
  const devices: BlockDevice[] = [];
  // Sequentially, because a node may have thousands of disk paths.
  for (const name of await namesIn(join(root, 'sys/class/block'))) {
    const device = await readBlockDevice(root, name, links.get(name) ?? []);
    if (device !== null) devices.push(device);
  }
  return devices;
}

async function readBlockDevice(root: string, name: string, links: readonly string[]): Promise<BlockDevice | null> {
  const folder = join(root, 'sys/class/block', name);
  const place = await readlink(folder).catch(() => '');
  const attribute = async (path: string): Promise<string> => (await readAttribute(folder, path)) ?? '';
  const dmUuid = name.startsWith('dm-') ? await attribute('dm/uuid') : '';
  const isMultipath = /^(?:part\d+-)?mpath-/.test(dmUuid);
  const isDisk = remotePlace.test(place) || ambiguousPlace.test(place) || /^rbd\d/.test(name) || isMultipath;
  if (!isDisk) return null;
  const number = await attribute('dev');
  return {
    name,
    number,
    place,
    links,
    holders: await namesIn(join(folder, 'holders')),
    slaves: await namesIn(join(folder, 'slaves')),
    dmUuid,
    // Not the `serial` attribute: reading it makes the kernel query a virtio disk, which may hang.
    wwid: await attribute('device/wwid'),
    content: await contentOf(root, number),
    rbd: await rbdOf(root, name),
  };
}

async function contentOf(root: string, number: string): Promise<string> {
  const found = (await readAttribute(join(root, 'run/udev/data'), `b${number}`)) ?? '';
  // A partition also has the entries of its disk, such as the type of the partition table.
  const isPartition = found.includes('E:ID_PART_ENTRY_NUMBER=');
  const table = isPartition ? undefined : /^E:ID_PART_TABLE_TYPE=(.+)$/m.exec(found)?.[1];
  return /^E:ID_FS_TYPE=(.+)$/m.exec(found)?.[1] ?? (table === undefined ? '' : 'a partition table');
}

async function rbdOf(root: string, name: string): Promise<BlockDevice['rbd']> {
  const [, number] = /^rbd(\d+)/.exec(name) ?? [];
  if (number === undefined) return null;
  const folder = join(root, 'sys/bus/rbd/devices', number);
  const [pool, space, image, features] = await Promise.all(
    ['pool', 'pool_ns', 'name', 'features'].map((attribute) => readAttribute(folder, attribute)),
  );
  if (!pool || !image) return null;
  return { pool: space ? `${pool}/${space}` : pool, image, features: Number(features) || 0 };
}

async function linksByName(folder: string): Promise<Map<string, string[]>> {
  const byName = new Map<string, string[]>();
  for (const link of await namesIn(folder)) {
    const name = basename(await readlink(join(folder, link)).catch(() => ''));
    byName.set(name, [...(byName.get(name) ?? []), link]);
  }
  return byName;
}

async function namesIn(folder: string): Promise<string[]> {
  return (await readdir(folder).catch(() => [])).sort(compareText);
}

const pollIntervalMs = 60_000;

/** Scans for shared storage now and every minute. Returns a function that returns the latest result. */
export function followSharedStorage(read = readSharedStorage): () => readonly SharedStorage[] {
  let found: readonly SharedStorage[] = [];
  const scan = async (): Promise<void> => {
    // Without /proc or /sys, nothing is found, and no harm is done.
    found = await read().catch(() => []);
    setTimeout(scan, pollIntervalMs).unref();
  };
  scan();
  return () => found;
}
