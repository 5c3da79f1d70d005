/** The host that runs the guests: its programs, its clock, and directories that belong to one process at a time. */

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import type { Writable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from './command.js';
import { whenIdle } from './process-tree.js';

/** Returns CLOCK_MONOTONIC in milliseconds. All instants of the lab are in this clock. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

// --- programs

/** Longer than apt waits for a lock or for its mirror. */
const usualIdleMs = 900_000;
/**
 * Becomes its arguments, beside a guard that waits for a line on descriptor 3. If that is closed instead, the guard ends the
 * process group: with SIGTERM, and 5 s later with SIGKILL. That works from the first instant, whereas timeout(1) forgets its
 * child if a signal comes just after the fork.
 */
const guarded = `( (trap '' TERM; read -r _ <&3 || { kill -TERM 0; sleep 5; kill -KILL 0; }) >/dev/null 2>&1 & )
exec "$@" 3<&-`;
const env = { ...process.env, LC_ALL: 'C', DEBIAN_FRONTEND: 'noninteractive' };

/** Thrown where this host cannot run guests, which does not mean that a test has failed. */
export class UnfitMachine extends Error {}

/** Turns a failure of `work` into an UnfitMachine. */
export async function unfitIfFailed<T>(work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    throw new UnfitMachine(messageOf(error));
  }
}

interface RunOptions {
  /** Default: the program may take as long as it keeps working, as a build on a busy host needs to. */
  readonly limitMs?: number;
  /** Without `limitMs`, it is ended when it has used no CPU time between two looks that are this far apart. */
  readonly idleMs?: number;
  readonly cwd?: string;
  /** The name of the program in errors. Default: the program with its first argument. */
  readonly name?: string;
}

/**
 * Runs a program and returns what it printed. Rejects with the last line of its standard error if it fails. The program
 * and its children end when the time is over, and when this process ends for any reason.
 */
export function run(
  program: string,
  args: readonly string[] = [],
  { limitMs, idleMs = usualIdleMs, cwd, name = [program, ...args].slice(0, 2).join(' ') }: RunOptions = {},
): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = spawn('sh', ['-c', guarded, 'sh', program, ...args], {
      cwd,
      env,
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
    });
    const guard = (child.stdio[3] as Writable).on('error', () => undefined);
    let whyEnded: string | null = null;
    const end = (why: string): void => {
      whyEnded = why;
      guard.destroy();
    };
    const timer =
      limitMs === undefined
        ? whenIdle(child.pid ?? 0, idleMs, () => end(`has done nothing for ${idleMs / 1_000} s`))
        : setTimeout(end, limitMs, `took more than ${limitMs / 1_000} s`);
    let out = '';
    let err = '';
    child.stdout?.setEncoding('utf8').on('data', (text: string) => {
      out += text;
    });
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      err += text;
    });
    // A child that still holds the output is still guarded. One that has closed it is meant to stay.
    const hasEnded = [once(child, 'exit'), ...[child.stdout, child.stderr].map((stream) => stream && finished(stream))];
    void Promise.allSettled(hasEnded).then(() => guard.end('\n'));
    child.on('error', ({ message }) => reject(new Error(`${name} cannot be run: ${message}`)));
    child.on('close', (code, signal) => {
      clearTimeout(timer);
      if (code === 0) return resolve(out);
      if (whyEnded !== null) return reject(new Error(`${name} ${whyEnded}`));
      const reason = err.trim().split('\n').at(-1) || `it ended with ${signal ?? code}`;
      reject(new Error(`${name} failed: ${reason}`));
    });
  });
}

// --- directories that belong to one process at a time

const pollMs = 500;

/**
 * Locks a directory and returns a file descriptor that unlocks it when closed. Returns null if it is locked or gone.
 */
function lockDirectory(path: string): number | null {
  let descriptor: number;
  try {
    descriptor = openSync(path, 'r');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
  // The lock belongs to the open file, which flock shares with this process. The kernel drops it when both have ended.
  const stdio = ['ignore', 'ignore', 'ignore', descriptor] as const;
  if (spawnSync('flock', ['--nonblock', '3'], { stdio: [...stdio] }).status === 0) return descriptor;
  closeSync(descriptor);
  return null;
}

/** Does `work` while no other process does such work with this directory. */
export async function alone<T>(path: string, say: (text: string) => void, work: () => Promise<T>): Promise<T> {
  let descriptor = lockDirectory(path);
  if (descriptor === null) say(`another lab builds in ${path}: waiting for it`);
  while (descriptor === null) {
    await sleep(pollMs);
    descriptor = lockDirectory(path);
  }
  try {
    return await work();
  } finally {
    closeSync(descriptor);
  }
}

/** Makes a temporary directory for this process, and removes those with this prefix whose process has ended. */
export function ownTemporaryDirectory(prefix: string): string {
  const pattern = new RegExp(`^${prefix}[A-Za-z0-9]{6}$`);
  for (const name of readdirSync(tmpdir()).filter((each) => pattern.test(each))) removeIfUnlocked(join(tmpdir(), name));
  // Until it is locked, it has a name that other processes ignore.
  const made = mkdtempSync(join(tmpdir(), `new-${prefix}`));
  if (lockDirectory(made) === null) throw new Error(`${made} cannot be locked`);
  const place = join(tmpdir(), basename(made).slice('new-'.length));
  renameSync(made, place);
  return place;
}

function removeIfUnlocked(path: string): void {
  const descriptor = lockDirectory(path);
  if (descriptor === null) return;
  rmSync(path, { recursive: true, force: true });
  closeSync(descriptor);
}
