/** Operator messages for the problems that holdfast-disk reports (native/heartbeat_disk/problems.h). */

import { resolve } from 'node:path';

const sentences: Readonly<Record<string, (path: string, detail: string) => string>> = {
  unprepared: (path) => `is not prepared: run 'holdfast disk prepare ${path}' on one node`,
  missing: (path) =>
    `is missing on this node: connect or mount it, and run 'holdfast disk prepare ${path}' if that has not been done on any node`,
  foreign: () =>
    'contains other data, such as a partition table, a file system or LVM, so Holdfast does not write to it: ' +
    'choose another disk, or zero its first 4 MiB if that data is not needed',
  overwritten: () =>
    "is also used by another cluster with the same name, such as a clone, which overwrites this cluster's heartbeats: " +
    'give each cluster its own device or directory',
  cluster: (_path, name) => `belongs to the cluster ${name}: choose another disk`,
  version: () => 'was prepared by a later version of Holdfast: upgrade this node',
  kind: () => 'is not a block device, a file or a directory: choose one of these',
  indirect: () =>
    'is on a file system that does not support direct I/O (O_DIRECT): use another file system or a block device',
  small: () => 'is smaller than 4 MiB: choose a larger disk',
  size: () => 'is a file that is not exactly 4 MiB: specify its directory, and a new file will be created there',
  unfinished: (_path, file) => `has an incomplete file: delete ${file}, and try again`,
  partitions: () => 'has partitions: choose an empty partition, or another disk',
  signature: (_path, found) => `is in use for something else (${found}): choose an empty disk`,
  filesystem: () =>
    'is on GFS2 or OCFS2, which freeze when the network fails: use another file system or a block device',
  connect: (_path, code) =>
    ['ENOENT', 'ECONNREFUSED'].includes(code)
      ? "cannot be used, because holdfast-disk is not running: run 'systemctl enable --now holdfast-disk.socket'"
      : `cannot be used, because holdfast-disk does not answer (${code}): see 'systemctl status holdfast-disk'`,
  open: (_path, code) =>
    code === 'EBUSY'
      ? 'is in use by a mount, LVM, RAID or multipath: choose an unused disk'
      : `cannot be opened (${code}): make it writable for root on this node`,
};

/** Returns the end of a sentence that begins with "the heartbeat disk PATH". */
export function heartbeatDiskProblem(path: string, problem: string): string {
  const [word = '', ...detail] = problem.split(' ');
  const sentence = Object.hasOwn(sentences, word) ? sentences[word] : undefined;
  return (
    sentence?.(path, detail.join(' ')) ?? `does not work (${problem}): check the storage and the network path to it`
  );
}

/** Returns why holdfast-disk cannot see this path, as the end of the same sentence; null if it may see it. */
export function sandboxProblem(path: string): string | null {
  const hidden = ['/tmp', '/var/tmp'].find((each) => `${resolve(path)}/`.startsWith(`${each}/`));
  return hidden === undefined
    ? null
    : `is under ${hidden}, where holdfast-disk sees only its own files (PrivateTmp=): choose another location`;
}
