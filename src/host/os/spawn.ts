/**
 * Starts a program in its own session, with `/` as working directory.
 *
 * Node forks, which copies the agent's page tables, and then makes each page that the agent writes to fault. With many
 * resources, that cost more than everything else that an idle agent does. The addon uses posix_spawn(3), which copies
 * nothing. Whatever the addon cannot start is left to Node, so the errors are Node's, and commands work without the addon.
 */

import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { Socket } from 'node:net';
import { constants } from 'node:os';
import { resolve } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { loadNative, type SpawnNative } from './native.js';
import { within } from './within.js';

export interface Program {
  readonly file: string;
  readonly args: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** Text for stdin. Default: none. */
  readonly input?: string;
}

export type ChildEnd =
  | { readonly kind: 'exit'; readonly status: number }
  | { readonly kind: 'signal'; readonly signal: string };

/** It does not keep this process alive, but its streams do. */
export interface Child {
  readonly pid: number | undefined;
  /** These resolve when the program ends, or after `unreadMs`. Null if there is nothing to read. */
  readonly stdout: Promise<Readable | null>;
  readonly stderr: Promise<Readable | null>;
  /** Rejects if the program could not be started. */
  readonly ended: Promise<ChildEnd>;
}

/**
 * @param unreadMs how long its output may wait in the kernel. Most monitors end sooner and print nothing, so they need no
 * streams, which cost more than the start.
 * @throws Node's error for some programs that cannot be started
 */
export function startProgram(program: Program, unreadMs: number): Child {
  const { stdin, ...child } = startWithAddon(program, unreadMs) ?? startWithNode(program);
  // A program need not read its input.
  stdin?.on('error', () => undefined).end(program.input);
  return child;
}

/** A child that talks with this process. Each of its standard streams is a socket that works in both directions. */
export interface ConnectedChild extends Pick<Child, 'ended'> {
  readonly pid: number;
  readonly stdin: Socket;
  readonly stdout: Socket;
  readonly stderr: Socket;
}

/** Returns null if it cannot be started. */
export function startConnected(program: Program): ConnectedChild | null {
  const child = spawnWithAddon(program, true);
  if (child === null) return null;
  const open = (fd: number): Socket => new Socket({ fd, readable: true, writable: true });
  return { ...child, stdin: open(child.stdin), stdout: open(child.stdout), stderr: open(child.stderr) };
}

type Started = Child & { readonly stdin: Writable | null };

function startWithNode({ file, args, environment, input }: Program): Started {
  const child = spawn(file, args, {
    cwd: '/',
    env: { ...environment },
    detached: true,
    stdio: [input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'],
  });
  child.unref();
  const ended = new Promise<ChildEnd>((resolve, reject) => {
    child.once('error', reject);
    child.once('exit', (status, signal) => {
      resolve(signal === null ? { kind: 'exit', status: status ?? -1 } : { kind: 'signal', signal });
    });
  });
  // Despite their types, the streams are undefined if there were no file descriptors left (EMFILE).
  return {
    pid: child.pid,
    stdin: child.stdin ?? null,
    stdout: Promise.resolve(child.stdout ?? null),
    stderr: Promise.resolve(child.stderr ?? null),
    ended,
  };
}

/** Null if it cannot be loaded. */
let addon: SpawnNative | null | undefined;
/** The children of the addon that have not ended, by pid. Node waits only for its own. */
const running = new Map<number, (end: ChildEnd) => void>();

function spawnWithAddon({ file, args, environment }: Program, hasInput: boolean) {
  if (addon === undefined) addon = openAddon();
  const words = [file, ...args];
  const variables = Object.entries(environment).map(([name, value]) => `${name}=${value}`);
  // C would cut such a string short.
  if (addon === null || [...words, ...variables].some((text) => text.includes('\0'))) return null;
  const path = file.includes('/') ? file : findInPath(file, environment.PATH);
  const child = path === undefined ? null : addon.spawn(path, words, variables, hasInput);
  return child && { ...child, ended: new Promise<ChildEnd>((resolve) => running.set(child.pid, resolve)) };
}

function startWithAddon(program: Program, unreadMs: number): Started | null {
  const child = spawnWithAddon(program, program.input !== undefined);
  if (child === null) return null;
  const stdin = program.input === undefined ? null : new Socket({ fd: child.stdin, readable: false, writable: true });
  // A program that has left its input unread may have passed it on to a daemon.
  const ended = child.ended.finally(() => stdin?.destroy());
  const isDue = within(unreadMs, ended);
  const output = (fd: number) =>
    isDue.then(() => (addon?.closeIfEnded(fd) ? null : new Socket({ fd, readable: true, writable: false })));
  return { pid: child.pid, stdin, stdout: output(child.stdout), stderr: output(child.stderr), ended };
}

function findInPath(name: string, directories: string | undefined): string | undefined {
  return directories
    ?.split(':')
    .map((directory) => resolve('/', directory, name))
    .find(existsSync);
}

function openAddon(): SpawnNative | null {
  try {
    const native = loadNative();
    process.on('SIGCHLD', () => reap(native));
    return native;
  } catch {
    return null;
  }
}

/** One signal may stand for several children. */
function reap(native: SpawnNative): void {
  for (const [pid, report] of running) {
    const status = native.reap(pid);
    if (status === null) continue;
    running.delete(pid);
    report(status >= 0 ? { kind: 'exit', status } : { kind: 'signal', signal: signalName(-status) });
  }
}

function signalName(signal: number): string {
  return Object.entries(constants.signals).find(([, number]) => number === signal)?.[0] ?? `signal ${signal}`;
}
