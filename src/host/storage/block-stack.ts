/** Finds out what a block device is built on. This reads only /dev and /sys, which the kernel keeps in memory. */

import { readdir, realpath } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { readAttribute } from '../os/files.js';
import { parseMappedName } from './volume-groups.js';

export interface BlockStack {
  /** The volume group or the pool that the device belongs to, or else its path. The same on all nodes. */
  readonly place: string;
  /** The disks of a logical volume, sorted. Devices with the same place and the same disks fail together. */
  readonly disks: readonly string[];
  /**
   * Only the node that uses it may read it. A read of a mapped RBD image takes the exclusive lock from that node, and an open
   * DRBD device cannot be promoted elsewhere.
   */
  readonly isExclusive: boolean;
}

/** RBD_FEATURE_EXCLUSIVE_LOCK */
const exclusiveLock = 0x4;

/** Caches the underlying devices, which many volumes share. So each poll needs a new instance. */
export class BlockStacks {
  readonly #root: string;
  readonly #exclusive = new Map<string, boolean>();

  /** @param root prefix of /dev and /sys, for tests */
  constructor(root = '/') {
    this.#root = root;
  }

  /** Returns null if there is no such device. */
  async of(path: string): Promise<BlockStack | null> {
    const node = await realpath(join(this.#root, path)).catch(() => null);
    if (node === null) return null;
    const name = await this.#kernelName(basename(node));
    const group = await this.#volumeGroup(name);
    const [, pool] = /^(\/dev\/(?:zvol|rbd)\/[^/]+)\//.exec(path) ?? [];
    return {
      place: group === null ? (pool ?? path) : `/dev/${group}`,
      disks: group === null ? [] : [...new Set(await this.#disks(name))].sort(),
      isExclusive: await this.#isExclusive(name),
    };
  }

  /** Returns an attribute of a device in /sys, such as `dm/name`; undefined if there is none. */
  async attributeOf(path: string, attribute: string): Promise<string | undefined> {
    const node = await realpath(join(this.#root, path)).catch(() => null);
    return node === null ? undefined : readAttribute(this.#folder(await this.#kernelName(basename(node))), attribute);
  }

  /**
   * Returns the paths of the active logical volumes on these devices. LVM's own layers, whose UUIDs have a suffix, go with
   * their volumes.
   */
  async volumesOn(devices: readonly string[]): Promise<string[]> {
    const paths: string[] = [];
    for (const name of await readdir(this.#folder('')).catch(() => [])) {
      if (!/^LVM-\w{64}$/.test((await readAttribute(this.#folder(name), 'dm/uuid')) ?? '')) continue;
      if ((await this.#disks(name)).some((disk) => devices.includes(disk)))
        paths.push(`/dev/mapper/${await readAttribute(this.#folder(name), 'dm/name')}`);
    }
    return paths;
  }

  /** Without udev, the entries of /dev/mapper are device nodes rather than links to `dm-N`. */
  async #kernelName(name: string): Promise<string> {
    if ((await readAttribute(this.#folder(name), 'dev')) !== undefined) return name;
    for (const each of await readdir(this.#folder('')).catch(() => [])) {
      if (each.startsWith('dm-') && (await readAttribute(this.#folder(each), 'dm/name')) === name) return each;
    }
    return name;
  }

  async #volumeGroup(name: string): Promise<string | null> {
    if (!(await readAttribute(this.#folder(name), 'dm/uuid'))?.startsWith('LVM-')) return null;
    return parseMappedName((await readAttribute(this.#folder(name), 'dm/name')) ?? '')?.group ?? null;
  }

  /** Stops at anything but LVM: the members of a multipath device or a RAID come and go. */
  async #disks(name: string): Promise<string[]> {
    if ((await this.#volumeGroup(name)) === null) return [name];
    const disks: string[] = [];
    for (const below of await this.#below(name)) disks.push(...(await this.#disks(below)));
    return disks;
  }

  async #isExclusive(name: string): Promise<boolean> {
    const known = this.#exclusive.get(name);
    if (known !== undefined) return known;
    let isExclusive = /^drbd\d/.test(name) || (await this.#hasRbdLock(name));
    for (const below of await this.#below(name)) isExclusive ||= await this.#isExclusive(below);
    this.#exclusive.set(name, isExclusive);
    return isExclusive;
  }

  async #hasRbdLock(name: string): Promise<boolean> {
    const [, id] = /^rbd(\d+)/.exec(name) ?? [];
    if (id === undefined) return false;
    const features = await readAttribute(join(this.#root, 'sys/bus/rbd/devices', id), 'features');
    return features === undefined || (Number(features) & exclusiveLock) !== 0;
  }

  #below(name: string): Promise<string[]> {
    return readdir(join(this.#folder(name), 'slaves')).catch(() => []);
  }

  #folder(name: string): string {
    return join(this.#root, 'sys/class/block', name);
  }
}
