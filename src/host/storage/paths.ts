/** Identifies the storage behind a disk's path on this node. It opens neither files nor devices. */

import { existsSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { limits } from '../../../../core/state/cluster-state.js';
import type { DiskLocation, LocatedDisks } from '../../../../core/state/disk-locations.js';
import { identifyDevice } from '../../../health/device-identity.js';
import { idOfMount } from '../../../heartbeat-disk/shared-storage.js';
import { type Mount, mountOf, parseMounts } from '../../../os/mounts.js';
import { type Inspections, isPlainPath } from '../../../storage/inspections.js';

type Storage = Omit<DiskLocation, 'path'>;

/** All clients of these file systems see the server's inode numbers. */
const withSharedInodes = ['nfs', 'nfs4', 'ceph', 'fuse.glusterfs', 'gfs2', 'ocfs2', 'lustre', 'gpfs'];
const networkTypes = [...withSharedInodes, 'cifs', 'smb3'];
const localTypes = ['ext2', 'ext3', 'ext4', 'xfs', 'btrfs', 'zfs', 'f2fs', 'jfs', 'bcachefs', 'tmpfs', 'overlay'];
const blockDevice = 0o060000;
const regularFile = 0o100000;
const fileTypeBits = 0o170000;

/**
 * Prints two records for each file: its real path, and its mode and device number with the inode and the birth time of
 * its directory. Both are empty if it cannot be found. The mount table comes last, because the agent sees only that of
 * its sandbox.
 */
const script = `for file; do
  if real=$(realpath -e -- "$file") && own=$(stat -c '%f %t %T' -- "$real") && above=$(stat -c '%i %.9W' -- "\${real%/*}/")
  then printf '%s\\0%s\\0' "$real" "$own $above"
  else printf '\\0\\0'
  fi
done
cat "$0"`;

export class DiskLocator {
  readonly #inspections: Inspections;
  readonly #root: string;

  /** @param root prefix of /proc, /run and /sys, for tests */
  constructor(inspections: Inspections, root = '/') {
    this.#inspections = inspections;
    this.#root = root;
  }

  /** Rejects if the storage does not answer. */
  async locate(files: readonly string[]): Promise<LocatedDisks> {
    const { inspected, mounts } = await this.#inspect(files);
    const located = new Map<string, DiskLocation | null>();
    for (const { path, real, facts } of inspected) {
      const found = real === '' ? null : await this.#storageOf(real, facts, mounts);
      const fit = (text: string) => text.slice(0, limits.text);
      located.set(path, found && { path, ...found, storage: fit(found.storage), id: fit(found.id) });
    }
    return located;
  }

  /** Returns the mount of each of these that is a regular file. Rejects if the storage does not answer. */
  async mountsOfFiles(files: readonly string[]): Promise<ReadonlyMap<string, Mount>> {
    const { inspected, mounts } = await this.#inspect(files);
    return new Map(
      inspected.flatMap(({ path, real, facts: [mode = ''] }) => {
        const isFile = real !== '' && (Number.parseInt(mode, 16) & fileTypeBits) === regularFile;
        const mount = isFile ? mountOf(real, mounts) : undefined;
        return mount === undefined ? [] : [[path, mount] as const];
      }),
    );
  }

  async #inspect(files: readonly string[]) {
    const paths = [...new Set(files)].filter((path) => isPlainPath(path) && path.length <= limits.text);
    if (paths.length === 0) return { inspected: [], mounts: [] };
    const program = ['sh', '-c', script, join(this.#root, 'proc/self/mountinfo')];
    const { stdout, truncated } = await this.#inspections.run('check:locations', program, paths);
    const records = stdout.split('\0');
    if (truncated || records.length !== 2 * paths.length + 1) throw new Error('its disks cannot be located');
    const inspected = paths.map((path, i) => {
      const [real = '', facts = ''] = records.slice(2 * i);
      return { path, real, facts: facts.split(' ') };
    });
    return { inspected, mounts: parseMounts(records.at(-1) ?? '') };
  }

  async #storageOf(real: string, facts: readonly string[], mounts: readonly Mount[]): Promise<Storage> {
    const [mode = 0, major, minor] = facts.slice(0, 3).map((digits) => Number.parseInt(digits, 16));
    if ((mode & fileTypeBits) === blockDevice) {
      return { ...(await identifyDevice(`${major}:${minor}`, this.#root)), inode: '' };
    }
    const [inode = '', birth = ''] = facts.slice(3);
    const mount = mountOf(real, mounts);
    const unknown = { kind: 'unknown', storage: `a file system of type ${mount?.type}`, id: '', inode: '' } as const;
    // If the file itself is mounted, its directory says nothing about it.
    if (mount === undefined || mount.point === real) return { ...unknown, storage: 'a mount of its own' };
    const { type, point, number, source } = mount;
    if (networkTypes.includes(type)) {
      const id = `export:${join(idOfMount(mount), relative(point, dirname(real)), '.')}`;
      return { kind: 'network', storage: source, id, inode: withSharedInodes.includes(type) ? inode : '' };
    }
    if (!localTypes.includes(type)) return unknown;
    if (number === mountOf('/', mounts)?.number)
      return { kind: 'root', storage: 'the root file system', id: '', inode };
    const storage = `the local ${type} file system ${point}`;
    // Both are preserved when another node mounts the file system. A copy has a different birth time.
    const directory = `${inode} ${birth}`;
    if (existsSync(join(this.#root, 'run/systemd/container'))) {
      return { kind: 'bound', storage, id: `bound:${number} ${directory}`, inode };
    }
    return { kind: 'local', storage, id: Number(birth) > 0 ? `directory:${directory}` : '', inode };
  }
}
