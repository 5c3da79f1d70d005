/** The CPU time of a program with all its processes. It tells one that hangs from one that is slow. */

import { readdirSync, readFileSync } from 'node:fs';

interface Process {
  readonly pid: number;
  readonly parent: number;
  /** Its own CPU time, and that of its children that have ended. */
  readonly ticks: number;
}

function allProcesses(): Process[] {
  const pids = readdirSync('/proc').map(Number).filter(Number.isInteger);
  return pids.flatMap((pid) => {
    try {
      // The fields after the name: see proc_pid_stat(5).
      const fields = (readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').at(-1) ?? '').split(' ').map(Number);
      return { pid, parent: fields[1] ?? 0, ticks: fields.slice(11, 15).reduce((sum, each) => sum + each, 0) };
    } catch {
      return []; // it has ended meanwhile
    }
  });
}

/** Returns the CPU time of a process and all its descendants, in ticks. */
function ticksOfTree(root: number, all: readonly Process[]): number {
  const children = all.filter(({ parent }) => parent === root);
  const own = all.find(({ pid }) => pid === root)?.ticks ?? 0;
  return children.reduce((sum, { pid }) => sum + ticksOfTree(pid, all), own);
}

const tickMs = 10;

/** Returns the CPU time of a process and all its descendants, living or ended. */
export function cpuMsOfTree(pid: number): number {
  return ticksOfTree(pid, allProcesses()) * tickMs;
}

/** Calls `act` when a process and its descendants have used no CPU time for `idleMs`. Clear the timer to stop that. */
export function whenIdle(pid: number, idleMs: number, act: () => void): NodeJS.Timeout {
  let beforeMs: number | null = null;
  return setInterval(() => {
    const cpuMs = cpuMsOfTree(pid);
    if (cpuMs === beforeMs) act();
    beforeMs = cpuMs;
  }, idleMs);
}
