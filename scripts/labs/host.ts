/** The host that runs the guests: its programs, its clock, and directories that belong to one process at a time. */

import { spawn, spawnSync } from 'node:child_process';
import { closeSync, mkdtempSync, openSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from './command.js';

/** Returns CLOCK_MONOTONIC in milliseconds. All instants of the lab are in this clock. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

// --- programs

/** The longest time that a program may take: mmdebstrap on a busy host with a slow mirror. */
const usualLimitMs = 900_000;
/** A program that ignores SIGTERM is killed after this time. */
const endS = 10;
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
  readonly limitMs?: number;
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
  { limitMs = usualLimitMs, cwd, name = [program, ...args].slice(0, 2).join(' ') }: RunOptions = {},
): Promise<string> {
  const limit = ['--pdeathsig', 'TERM', 'timeout', `--kill-after=${endS}`, String(limitMs / 1_000)];
  const startedMs = performance.now();
  return new Promise((resolve, reject) => {
    const child = spawn('setpriv', [...limit, program, ...args], { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] });
    let out = '';
    let err = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      out += text;
    });
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      err += text;
    });
    child.on('error', ({ message }) => reject(new Error(`${name} cannot be run: ${message}`)));
    child.on('close', (code, signal) => {
      if (code === 0) return resolve(out);
      if (performance.now() - startedMs >= limitMs) {
        return reject(new Error(`${name} took more than ${limitMs / 1_000} s`));
      }
      const reason = err.trim().split('\n').at(-1) || `it ended with ${signal ?? code}`;
      reject(new Error(`${name} failed: ${reason}`));
    });
  });
}

// --- directories that belong to one process at a time

const pollMs = 500;
/** Another lab that builds everything on a busy host needs a quarter of this time. */
const waitMs = 3_600_000;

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
  const startedMs = performance.now();
  let descriptor = lockDirectory(path);
  if (descriptor === null) say(`another lab builds in ${path}: waiting for it`);
  while (descriptor === null) {
    if (performance.now() - startedMs > waitMs) throw new Error(`another lab has been building in ${path} for an hour`);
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
