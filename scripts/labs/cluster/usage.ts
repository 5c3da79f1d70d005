/** The CPU time and memory that a product uses on a lab node, read from /proc. */

import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

/** USER_HZ is 100 on all architectures that Debian has. */
const tickMs = 10;

export interface ProcessUsage {
  readonly pid: number;
  readonly kind: 'daemon' | 'corosync';
  /** Of all its threads. From schedstat, because ticks are too coarse for an idle process. */
  readonly cpuMs: number;
  /** Of the programs that it has run: resource and fence agents. */
  readonly childrenMs: number;
}

/** Returns null for the lab's own scripts and the resources. All else counts, so that no helper of a product is missed. */
export function kindOf(commandLine: string): ProcessUsage['kind'] | null {
  const [program] = commandLine.split('\0');
  if (program === '' || program === 'sleep' || commandLine.includes('scripts/labs/cluster/')) return null;
  return program === 'corosync' ? 'corosync' : 'daemon';
}

/** Reads cutime and cstime of /proc/PID/stat. The name before them may contain anything. */
export function childrenMsIn(stat: string): number {
  const fields = stat.slice(stat.lastIndexOf(') ') + 2).split(' ');
  return (Number(fields[13]) + Number(fields[14])) * tickMs;
}

/**
 * Returns the MiB that processes with these smaps would use on a host of their own. PSS would be too small, because all
 * nodes share the pages of programs: here, each part of a file counts once, in full.
 */
export function memoryMibIn(allSmaps: readonly string[]): number {
  const files = new Map<string, number>();
  let ownKib = 0;
  for (const mapping of allSmaps.flatMap((smaps) => smaps.split(/\n(?=[0-9a-f]+-)/))) {
    const kib = (field: string) => Number(new RegExp(`^${field}: +(\\d+) kB`, 'm').exec(mapping)?.[1] ?? 0);
    const [, , offset, , , path = ''] = mapping.slice(0, mapping.indexOf('\n')).split(/ +/);
    if (path.startsWith('/') && !path.startsWith('/dev/')) {
      const part = `${path} ${offset}`;
      files.set(part, Math.max(files.get(part) ?? 0, kib('Rss') - kib('Anonymous')));
      ownKib += kib('Anonymous');
    } else ownKib += kib('Pss');
  }
  return [...files.values()].reduce((sum, each) => sum + each, ownKib) / 1_024;
}

const read = (pid: number, name: string): string => readFileSync(`/proc/${pid}/${name}`, 'latin1');

/** Returns the processes of the node whose PID 1 has this pid on the host. */
function processesOf(nodePid: number): ProcessUsage[] {
  const namespace = readlinkSync(`/proc/${nodePid}/ns/pid`);
  const pids = readdirSync('/proc').map(Number).filter(Number.isInteger);
  return pids.flatMap((pid) => {
    try {
      const kind = readlinkSync(`/proc/${pid}/ns/pid`) === namespace ? kindOf(read(pid, 'cmdline')) : null;
      if (kind === null) return [];
      const threadsNs = readdirSync(`/proc/${pid}/task`).map((id) =>
        Number.parseInt(read(pid, `task/${id}/schedstat`), 10),
      );
      const cpuMs = threadsNs.reduce((sum, ns) => sum + ns, 0) / 1e6;
      return [{ pid, kind, cpuMs, childrenMs: childrenMsIn(read(pid, 'stat')) }];
    } catch {
      return []; // it has ended meanwhile
    }
  });
}

/** Returns what the processes that ran all the time have used between two looks. */
export function usedBetween(before: readonly ProcessUsage[], after: readonly ProcessUsage[]): ProcessUsage[] {
  return after.flatMap((now) => {
    const then = before.find(({ pid }) => pid === now.pid);
    return then === undefined
      ? []
      : [{ ...now, cpuMs: now.cpuMs - then.cpuMs, childrenMs: now.childrenMs - then.childrenMs }];
  });
}

/** The means of several nodes. */
export interface MeanUsage {
  /** Per cent of a core. */
  readonly percent: (msOf: (each: ProcessUsage) => number) => number;
  /** Without corosync. */
  readonly memoryMib: () => number;
}

/** Watches the nodes whose PID 1 have these pids on the host. */
export async function usageDuring(nodePids: readonly number[], durationMs: number): Promise<MeanUsage> {
  const fromMs = performance.now();
  const before = nodePids.map(processesOf);
  await sleep(durationMs);
  const tookMs = performance.now() - fromMs;
  const used = nodePids.map((pid, i) => usedBetween(before[i] ?? [], processesOf(pid)));
  const mean = (values: readonly number[]) => values.reduce((sum, each) => sum + each, 0) / nodePids.length;
  const memoryMibOf = (processes: readonly ProcessUsage[]) =>
    memoryMibIn(processes.filter(({ kind }) => kind === 'daemon').map(({ pid }) => read(pid, 'smaps')));
  return {
    percent: (msOf) => (100 * mean(used.flat().map(msOf))) / tookMs,
    memoryMib: () => mean(used.map(memoryMibOf)),
  };
}
