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

/**
 * Returns null if libvirt would not object.
 * @param mounts of the writable disks that are files
 * @param root prefix of /etc, for tests
 */
export async function unsafeMigration(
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
  const declared = unshared.length === 0 ? [] : await declaredShared(root);
  const found = unshared.find(([file]) => !declared.some((directory) => file.startsWith(join(directory, '/'))));
  if (found === undefined) return null;
  const [file, { type }] = found;
  return problem(
    `${refused} it does not know the file system of ${file} (${type}) to be shared`,
    'move the disk to shared storage, or if it is shared, add its directory to shared_filesystems in qemu.conf',
  );
}

async function declaredShared(root: string): Promise<string[]> {
  const text = await readFile(join(root, 'etc/libvirt/qemu.conf'), 'utf8').catch(() => '');
  const [, items = ''] = /^\s*shared_filesystems\s*=\s*\[([^\]]*)\]/m.exec(text.replaceAll(/^\s*#.*/gm, '')) ?? [];
  return [...items.matchAll(/["'](\/[^"']*)["']/g)].map(([, directory = '']) => directory);
}
