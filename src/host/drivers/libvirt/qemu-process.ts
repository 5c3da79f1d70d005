/**
 * Finds the processes of VMs through libvirt's status files. This makes no calls, so a hung libvirtd delays nothing.
 *
 * A VM's usage is best read from the process itself: its cgroup may be libvirtd's, and includes the page cache. But in
 * a sandbox, the agent cannot see the processes of other users.
 */

import { existsSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { UsageReader } from '../../../ports/resource-driver.js';
import { cpuMsIn } from '../../os/process.js';
import { qemuStateDirectory } from '../running-guests.js';
import { controlGroupUsage } from '../systemd/control-group.js';
import type { Domain } from './domain.js';

/** Returns the cgroup of a process, as a path below the root cgroup; null if it cannot be found. */
export type FindControlGroup = (pid: number) => Promise<string | null>;

/**
 * Returns a function that reads a VM's usage, or null if the VM is not running.
 * @param root prefix of /run, /proc and /sys, for tests
 */
export async function vmUsage(
  { name, cpus, memoryMiB }: Domain,
  findControlGroup: FindControlGroup,
  root = '/',
): Promise<UsageReader | null> {
  const pid = await readFile(join(root, qemuStateDirectory, `${name}.pid`), 'latin1').catch(() => null);
  if (pid === null) return null;
  const most = { maxCpus: cpus, maxMemoryBytes: memoryMiB * 1024 ** 2 };
  const process = join(root, 'proc', pid.trim());
  if (!existsSync(process)) {
    const group = await findControlGroup(Number(pid));
    if (!group?.includes('/machine-qemu')) return null;
    const readGroup = controlGroupUsage(join(root, 'sys/fs/cgroup', group));
    return () => {
      const usage = readGroup();
      return usage && { ...usage, ...most };
    };
  }
  const read = (file: string) => readFileSync(join(process, file), 'latin1');
  return () => {
    try {
      const residentKiB = /^VmRSS:\s*(\d+) kB$/m.exec(read('status'))?.[1];
      return {
        cpuMs: cpuMsIn(read('stat')),
        memoryBytes: Number(residentKiB) * 1024,
        ...most,
      };
    } catch {
      return null; // it has exited
    }
  };
}

/** libvirt rewrites it when a job begins or ends, and when a device changes. */
export function statusFileOf({ name }: Domain, root: string): string {
  return join(root, qemuStateDirectory, `${name}.xml`);
}

export function readStatusFile(domain: Domain, root: string): Promise<string | null> {
  return readFile(statusFileOf(domain, root), 'utf8').catch(() => null);
}

/**
 * True if QEMU is copying, merging or backing up a disk of the VM. Reads only libvirt's status file, because QEMU may
 * hang.
 */
export async function hasBlockJob(domain: Domain, root = '/'): Promise<boolean> {
  return /<blockjobs active='yes'/.test((await readStatusFile(domain, root)) ?? '');
}

/** False if libvirt's status file shows that the running VM does not use this file or volume. */
export async function mayUse(domain: Domain, file: string, root = '/'): Promise<boolean> {
  const notes = await readStatusFile(domain, root);
  // The status file holds the live definition, and escapes some characters of a name as entities.
  return notes === null || /[&<>'"]/.test(file) || notes.includes(`'${file}'`);
}
