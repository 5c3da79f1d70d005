/** Checks whether this node has the CPUs, NUMA nodes and huge pages that a VM is tuned for, and its addresses. */

import { BlockList, isIPv4 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { readAttribute } from '../../../os/files.js';
import { mayReserveAtStart, readHugePages } from '../../../os/memory.js';
import type { Domain } from '../domain.js';

/** The kernel's limit. */
const maxCpus = 8_192;

/**
 * Returns the cause and the remedy for each missing item.
 * @param root prefix of /sys and /etc, for tests
 */
export async function missingForTuning(domain: Domain, root: string): Promise<string[]> {
  const { cpuSets, numaSets } = domain.tuning;
  const remedy = "change the VM's tuning, or add a rule that keeps the VM off this node";
  const cpu = await firstMissing(cpuSets, join(root, 'sys/devices/system/cpu'), 'possible');
  const node = await firstMissing(numaSets, join(root, 'sys/devices/system/node'), 'online');
  return [
    cpu === null ? null : `it is pinned to CPU ${cpu}, which this node does not have: ${remedy}`,
    node === null ? null : `its memory is bound to NUMA node ${node}, which this node does not have: ${remedy}`,
    missingHugePages(domain, root),
  ].filter((problem) => problem !== null);
}

/** Returns the cause and the remedy for each address on which QEMU could not listen here. */
export async function missingAddresses({ name, listenAddresses }: Domain, root: string): Promise<string[]> {
  if (listenAddresses.length === 0) return [];
  const familyOf = (address: string) => (isIPv4(address) ? 'ipv4' : 'ipv6');
  const own = new BlockList();
  own.addSubnet('127.0.0.0', 8);
  const assigned = Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address));
  for (const address of ['0.0.0.0', '::', ...assigned]) own.addAddress(address, familyOf(address));
  const missing: string[] = [];
  for (const address of listenAddresses.filter((each) => !own.check(each, familyOf(each)))) {
    if ((await readAttribute(join(root, 'proc/sys/net', familyOf(address)), 'ip_nonlocal_bind')) === '1') continue;
    const remedy = `change that to 127.0.0.1 or 0.0.0.0 with 'virsh edit ${name}'`;
    missing.push(`it listens on ${address}, which is no address of this node: ${remedy}`);
  }
  return missing;
}

async function firstMissing(sets: readonly string[], folder: string, attribute: string): Promise<number | null> {
  const listed = sets.length === 0 ? null : await readAttribute(folder, attribute);
  if (!listed) return null;
  const present = membersOf(listed);
  return sets.flatMap((set) => [...membersOf(set)]).find((member) => !present.has(member)) ?? null;
}

/** Reads a set such as `0-7,^3,9`. */
function membersOf(set: string): Set<number> {
  const members = new Set<number>();
  for (const part of set.split(',')) {
    const [, not, first, last = first] = /^\s*(\^?)(\d+)(?:-(\d+))?\s*$/.exec(part) ?? [];
    for (let member = Number(first); member <= Math.min(Number(last), Number(first) + maxCpus); member++) {
      if (not === '') members.add(member);
      else members.delete(member);
    }
  }
  return members;
}

/** Counts all reserved pages, not the free ones: those change with each start, and the VM itself may be using them. */
function missingHugePages({ tuning: { hugePages }, memoryMiB }: Domain, root: string): string | null {
  if (hugePages === null || mayReserveAtStart(root)) return null;
  const reservedKiB = new Map(readHugePages(root).map(({ pageKiB, maxBytes }) => [pageKiB, maxBytes / 1024]));
  const remedy = 'reserve them, or keep it off this node with a rule';
  const absent = hugePages.sizesKiB.find((size) => !reservedKiB.get(size));
  if (absent !== undefined) return `it needs huge pages of ${absent} KiB, and this node has none: ${remedy}`;
  const usable = [...reservedKiB].filter(
    ([size]) => hugePages.sizesKiB.length === 0 || hugePages.sizesKiB.includes(size),
  );
  const totalMiB = Math.floor(usable.reduce((sum, [, kiB]) => sum + kiB, 0) / 1024);
  if (!hugePages.isForAllMemory || totalMiB >= memoryMiB) return null;
  return `it needs ${memoryMiB} MiB of huge pages, and this node has ${totalMiB}: ${remedy}`;
}
