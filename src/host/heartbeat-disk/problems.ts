/** The problems that holdfast-disk reports (native/heartbeat_disk/problems.h), for people. */

import { resolve } from 'node:path';

const sentences: Readonly<Record<string, (path: string, detail: string) => string>> = {
  unprepared: (path) => `is not prepared: run 'holdfast disk prepare ${path}' on one node`,
  missing: (path) =>
    `is missing on this node: connect or mount it, and run 'holdfast disk prepare ${path}' if no node has done that`,
  foreign: () =>
    'contains other data, such as a partition table, a file system or LVM, so Holdfast does not write to it: ' +
    'name another disk, or write zeros over its first 4 MiB if nobody needs that data',
  overwritten: () =>
    "is also used by another cluster with the same name, such as a clone, which overwrites this cluster's heartbeats: " +
    'give each cluster its own device or directory',
  cluster: (_path, name) => `belongs to the cluster ${name}: name another disk`,
  version: () => 'was prepared by a later version of Holdfast: update this node',
  kind: () => 'is neither a block device nor a file nor a directory: name one of these',
  indirect: () => 'is on a file system that refuses direct I/O (O_DIRECT): use another file system or a block device',
  small: () => 'is smaller than 4 MiB: name a larger disk',
  size: () => 'is a file, but not one of exactly 4 MiB: name its directory, where a new file is made',
  unfinished: (_path, file) => `has an unfinished file: delete ${file}, and repeat this`,
  partitions: () => 'has partitions: name an empty partition, or another disk',
  signature: (_path, found) => `is in use for something else (${found}): name an empty disk`,
  filesystem: () =>
    'is on GFS2 or OCFS2, which stand still when the network fails: use another file system or a block device',
  connect: (_path, code) =>
    ['ENOENT', 'ECONNREFUSED'].includes(code)
      ? "cannot be used, because holdfast-disk does not run: run 'systemctl enable --now holdfast-disk.socket'"
      : `cannot be used, because holdfast-disk does not answer (${code}): see 'systemctl status holdfast-disk'`,
  open: (_path, code) =>
    code === 'EBUSY'
      ? 'is in use, by a mount, LVM, RAID or multipath: name a disk that nothing uses'
      : `cannot be opened (${code}): make it writable for root on this node`,
};

/** Returns the end of a sentence that begins with "the pulse disk PATH". */
export function heartbeatDiskProblem(path: string, problem: string): string {
  const [word = '', ...detail] = problem.split(' ');
  const sentence = Object.hasOwn(sentences, word) ? sentences[word] : undefined;
  return sentence?.(path, detail.join(' ')) ?? `does not work (${problem}): check the storage and the way to it`;
}

/** Returns why holdfast-disk does not see this path, as the end of the same sentence; null if it may see it. */
export function sandboxProblem(path: string): string | null {
  const hidden = ['/tmp', '/var/tmp'].find((each) => `${resolve(path)}/`.startsWith(`${each}/`));
  return hidden === undefined
    ? null
    : `is below ${hidden}, where holdfast-disk only sees files of its own (PrivateTmp=): name another place`;
}
