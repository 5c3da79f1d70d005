/**
 * Predicts whether libvirt would refuse a live migration as unsafe (qemuMigrationSrcIsSafe). It only looks at writable
 * disks. Their cache mode no longer matters, because QEMU has dropped its caches on arrival since version 4.0.
 */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Problem, problem } from '../../../../core/problem.js';
import type { Mount } from '../../../os/mounts.js';
import { parseXml } from '../../../os/xml.js';
import { devicesOf, isWritableDisk } from '../domain.js';
import type { Libvirt } from '../libvirt.js';

/** The file systems that libvirt takes to be shared (virFileIsSharedFS), as the mount table names them. */
const sharedTypes: readonly string[] = [
  'acfs',
  'afs',
  'beegfs',
  'ceph',
  'cifs',
  'fuse.glusterfs',
  'fuse.quobyte',
  'gfs2',
  'gpfs',
  'lustre',
  'nfs',
  'nfs4',
  'ocfs2',
  'smb3',
];

/** The first libvirt that reads `shared_filesystems`, as it numbers its versions. An older one ignores the setting. */
const declaredSince = 10_009_000;

/**
 * Returns null if libvirt would not object.
 * @param mounts of the writable disks that are files
 * @param root prefix of /etc, for tests
 */
export async function unsafeMigration(
  libvirt: Pick<Libvirt, 'version'>,
  definition: string,
  mounts: ReadonlyMap<string, Pick<Mount, 'type'>>,
  root: string,
): Promise<Problem | null> {
  const refused = 'libvirt refuses its live migration as unsafe, because';
  const disks = devicesOf(parseXml(definition)).filter(isWritableDisk);
  if (disks.some(({ attributes }) => attributes.get('type') === 'nvme')) {
    return problem(`${refused} it uses an NVMe disk of the host`, "use 'holdfast relocate', which restarts it");
  }
  const unshared = [...mounts].filter(([, { type }]) => !sharedTypes.includes(type));
  const declared = unshared.length === 0 ? [] : await declaredShared(libvirt, root);
  const found = unshared.find(([file]) => !declared.some((directory) => file.startsWith(join(directory, '/'))));
  if (found === undefined) return null;
  const [file, { type }] = found;
  return problem(
    `${refused} it does not know the file system of ${file} (${type}) to be shared`,
    'move the disk to shared storage such as NFS; if it is shared already, see holdfast-vm(7)',
  );
}

async function declaredShared(libvirt: Pick<Libvirt, 'version'>, root: string): Promise<string[]> {
  const text = await readFile(join(root, 'etc/libvirt/qemu.conf'), 'utf8').catch(() => '');
  const [, items = ''] = /^\s*shared_filesystems\s*=\s*\[([^\]]*)\]/m.exec(text.replaceAll(/^\s*#.*/gm, '')) ?? [];
  if (items === '' || (await libvirt.version()) < declaredSince) return [];
  return [...items.matchAll(/["'](\/[^"']*)["']/g)].map(([, directory = '']) => directory);
}
