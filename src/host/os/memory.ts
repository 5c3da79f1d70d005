/**
 * Finds the memory that the kernel does not count as available, although VMs can get it: huge pages and ZFS's cache.
 * It reads synchronously, because the kernel generates these files from memory.
 */

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { HugePagePool } from '../../core/state/load.js';

export interface HostPool extends Omit<HugePagePool, 'canGrow'> {
  /** Its size once the kernel has added all the surplus pages that it may. */
  readonly maxBytes: number;
}

/** Most hosts have none, and one file shows that. Linux before 4.16 does not say. */
export function mayHaveHugePages(root: string): boolean {
  return !/^Hugetlb:\s*0 kB/m.test(textOf(join(root, 'proc/meminfo')));
}

/** Returns a pool for each page size, the empty ones too. @param root prefix of /proc and /sys, for tests */
export function readHugePages(root: string): HostPool[] {
  const folder = join(root, 'sys/kernel/mm/hugepages');
  const defaultKiB = Number(/^Hugepagesize:\s*(\d+)/m.exec(textOf(join(root, 'proc/meminfo')))?.[1]);
  return namesIn(folder).map((name) => {
    const pageKiB = Number(/\d+/.exec(name)?.[0]);
    const bytesOf = (kind: string) => Number(textOf(join(folder, name, `${kind}_hugepages`))) * pageKiB * 1024;
    const bytes = bytesOf('nr');
    return {
      pageKiB,
      isDefault: pageKiB === defaultKiB,
      bytes,
      // Reserved pages are promised to a process that has not touched them yet.
      freeBytes: Math.max(0, bytesOf('free') - bytesOf('resv')),
      maxBytes: bytes + Math.max(0, bytesOf('nr_overcommit') - bytesOf('surplus')),
    };
  });
}

/** Administrators often reserve huge pages in a libvirt hook, just before the start. That cannot be checked in advance. */
export function mayReserveAtStart(root: string): boolean {
  const hooks = join(root, 'etc/libvirt/hooks');
  return namesIn(hooks).includes('qemu') || namesIn(join(hooks, 'qemu.d')).some((name) => !name.includes('holdfast'));
}

/** Under pressure, ZFS shrinks its ARC down to `zfs_arc_min`. */
export function reclaimableArcBytes(root: string): number {
  const stats = textOf(join(root, 'proc/spl/kstat/zfs/arcstats'));
  const bytesOf = (name: string) => Number(new RegExp(`^${name} +\\d+ +(\\d+)$`, 'm').exec(stats)?.[1]);
  return Math.max(0, bytesOf('size') - bytesOf('c_min')) || 0;
}

function textOf(file: string): string {
  try {
    return readFileSync(file, 'latin1');
  } catch {
    return '';
  }
}

function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}
