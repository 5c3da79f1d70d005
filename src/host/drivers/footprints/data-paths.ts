/** Tells the data of a workload from its logs, caches, sockets and temporary files. In doubt, a file is data. */

import { dirname } from 'node:path';
import { isVolatile } from '../../storage/locations.js';

/** What the Filesystem Hierarchy Standard sets aside, and the scratch directories of Debian's proxies, resolvers and engines. */
const disposableTree =
  /^\/(tmp|var\/(tmp|log|cache|lock)|var\/lib\/(nginx|haproxy|unbound|docker|containerd|containers|sss|systemd|dpkg|apt))(\/|$)/;
/** The first two names often belong to the storage, as in /mnt/cache. */
const disposableDirectory = /^(\/[^/]+){2,}\/(cache|tmp|temp)(\/|$)|\/(\.cache|__pycache__)(\/|$)/;
/** A log that is named by a number is the journal of a database. */
const disposableFile = /(\/[^/]*[^\d/][^/]*[._]log([.-][\d-]+)?|\.(pid|lock|sock|socket|tmp)|\/nohup\.out)$/;
/** They belong to the system, or to many programs. */
const commonDirectory = /^\/((etc|home|mnt|opt|root|srv|usr|var|var\/lib|var\/spool|home\/[^/]+))?$/;
const blockDevice = /^\/dev\/((s|v|xv|z|m|rb|drb|nb)d[a-z]*\d*(p\d+)?|nvme\d+n\w+|dm-\d+|loop\d+)$/;

export function isDisposable(path: string): boolean {
  return isVolatile(path) || disposableTree.test(path) || disposableDirectory.test(path);
}

/** Returns the path that stands for a file which a process writes to; null if that is no data. */
export function dataPathOf(file: string): string | null {
  if (isDisposable(file) || disposableFile.test(file) || file.endsWith(' (deleted)')) return null;
  return commonDirectory.test(dirname(file)) ? file : dirname(file);
}

/** True if a process may have its data there, and not just its program or its configuration. */
export function mayHoldData(directory: string): boolean {
  const isOfSystem = /^\/(etc|usr|bin|sbin|lib|boot)(\/|$)/.test(directory);
  return directory.startsWith('/') && !isOfSystem && !commonDirectory.test(directory) && !isDisposable(directory);
}

/** The standard reserves these for the state of programs. */
export function isStateDirectory(directory: string): boolean {
  return /^\/var\/(lib|spool)\/./.test(directory);
}

export function isBlockDevice(path: string): boolean {
  return blockDevice.test(path);
}

/** Leaves out the paths that another one contains. */
export function outermost(paths: readonly string[], mountPointOf: (path: string) => string): string[] {
  const all = new Set(paths);
  const isContained = (path: string): boolean => {
    const point = mountPointOf(path);
    for (let above = path; above !== point && above !== '/'; above = dirname(above))
      if (all.has(dirname(above))) return true;
    return false;
  };
  return [...all].filter((path) => !isContained(path));
}
