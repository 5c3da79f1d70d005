/** Tells a program that hangs from one that is slow, by the CPU time of all its processes. */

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

/** Calls `act` when a process and its descendants have used no CPU time for `idleMs`. Clear the timer to stop that. */
export function whenIdle(pid: number, idleMs: number, act: () => void): NodeJS.Timeout {
  let before: number | null = null;
  return setInterval(() => {
    const ticks = ticksOfTree(pid, allProcesses());
    if (ticks === before) act();
    before = ticks;
  }, idleMs);
}
