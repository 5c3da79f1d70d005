/**
 * Finds the processes of virtual machines by the files in which libvirt notes what it runs. This calls nobody, so a
 * libvirtd that hangs delays nothing.
 *
 * The process itself says what a machine uses. Its control group may be that of libvirtd, and counts cached disks. But in a
 * sandbox, the agent does not see the processes of other users.
 */

import { existsSync, readFileSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { UsageReader } from '../../../ports/resource-driver.js';
import { cpuMsIn } from '../../os/process.js';
import { controlGroupUsage } from '../systemd/control-group.js';
import type { Domain } from './domain.js';

const stateDirectory = 'run/libvirt/qemu';

/** Returns the control group of a process, as a path below that of the root; null if it cannot be found. */
export type FindControlGroup = (pid: number) => Promise<string | null>;

/**
 * Returns the function that reads what a machine uses, or null if it does not run.
 * @param root prefix of /run, /proc and /sys, for tests
 */
export async function machineUsage(
  { name, cpus, memoryMiB }: Domain,
  findControlGroup: FindControlGroup,
  root = '/',
): Promise<UsageReader | null> {
  const pid = await readFile(join(root, stateDirectory, `${name}.pid`), 'latin1').catch(() => null);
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
      return null; // it has ended
    }
  };
}

/** True if QEMU copies, merges or backs up a disk of the machine. This asks only libvirt's notes, because QEMU may hang. */
export async function hasBlockJob({ name }: Domain, root = '/'): Promise<boolean> {
  const notes = await readFile(join(root, stateDirectory, `${name}.xml`), 'utf8').catch(() => '');
  return /<blockjobs active='yes'/.test(notes);
}

/** False if libvirt's notes show that the running VM does not use this file or volume. */
export async function mayUse({ name }: Domain, file: string, root = '/'): Promise<boolean> {
  const notes = await readFile(join(root, stateDirectory, `${name}.xml`), 'utf8').catch(() => null);
  // The notes hold the live definition, and write some characters of a name as entities.
  return notes === null || /[&<>'"]/.test(file) || notes.includes(`'${file}'`);
}

/** Counts the machines that run. */
export async function countMachines(root = '/'): Promise<number> {
  const files = await readdir(join(root, stateDirectory)).catch(() => []);
  return files.filter((file) => file.endsWith('.xml')).length;
}
