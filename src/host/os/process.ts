/** Runs programs with a timeout and bounded output, and kills process groups. */

import { readdir, readFile } from 'node:fs/promises';
import { getPriority, setPriority } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Child, type Program, startProgram } from './spawn.js';
import { within } from './within.js';

export interface ProcessRequest extends Program {
  readonly timeoutMs: number;
  /** Time between SIGTERM and SIGKILL after the timeout. */
  readonly killGraceMs: number;
  /** Number of bytes to keep from the end of stdout and of stderr. */
  readonly keepBytes: number;
  /** After this many bytes, stdout or stderr is closed, which terminates most programs. Default: no limit. */
  readonly maxBytes?: number;
  /** Also kills the processes that the program leaves behind when it exits. Default false. */
  readonly endsGroup?: boolean;
}

export interface ProcessOutput {
  readonly stdout: string;
  readonly stderr: string;
  /** True if `stdout` is only the end of what the program wrote. */
  readonly truncated: boolean;
}

/** `survivors` are processes of the group that hang in the kernel, and so have survived SIGKILL. */
export type ProcessEnd =
  | { readonly kind: 'exit'; readonly status: number; readonly survivors?: readonly GroupMember[] }
  | { readonly kind: 'signal'; readonly signal: string; readonly survivors: readonly GroupMember[] }
  | { readonly kind: 'timeout'; readonly survivors: readonly GroupMember[] }
  /** The program could not be started. `code` is the name of the errno. */
  | { readonly kind: 'unstartable'; readonly code: string };

/** Errors that a retry on this node cannot fix. All others are shortages, which may be transient. */
export const lastingErrors: ReadonlySet<string> = new Set([
  'ENOENT',
  'EACCES',
  'ENOEXEC',
  'EPERM',
  'ENOTDIR',
  'ELOOP',
  'E2BIG',
]);

/** A program that fills the kernel's buffer at once waits this long for its output to be read. */
const unreadMs = 100;
/** Time after the program's exit to wait for the end of its output, which a daemon may have inherited. */
const drainMs = 50;
/**
 * Beyond `afterBytes`, the output is read in throttled chunks, at about 3 MB/s. Reading everything that a runaway
 * program writes would take a whole core. It cannot be left unread either, since the program would block for ever, and
 * closing the pipe would kill a working program.
 */
export const throttle = { afterBytes: 4 * 1024 * 1024, pauseMs: 20 } as const;

/**
 * Runs a program without a shell, in its own session, with `/` as working directory. Never rejects.
 *
 * If the program exits, its children keep running unless `endsGroup` is set, because they may be daemons. If it is
 * killed or times out, its whole process group is killed before this resolves.
 */
export async function runProcess(request: ProcessRequest): Promise<ProcessEnd & ProcessOutput> {
  let child: Child;
  try {
    child = withNormalPriority(() => startProgram(request, Math.min(unreadMs, request.timeoutMs / 10)));
  } catch (error) {
    return { kind: 'unstartable', code: errorCode(error), stdout: '', stderr: '', truncated: false };
  }
  const stdout = new Tail(child.stdout, request);
  const stderr = new Tail(child.stderr, request);
  try {
    const end = await settle(child, request);
    if (end.kind === 'exit' || end.kind === 'signal') {
      // The end of a program's output is the most useful part.
      stdout.hurry();
      stderr.hurry();
      await within(drainMs, Promise.all([stdout.ended, stderr.ended]));
    }
    return { ...end, stdout: stdout.text(), stderr: stderr.text(), truncated: stdout.truncated };
  } finally {
    stdout.close();
    stderr.close();
  }
}

/** Runs a program, in the agent's sandbox or outside. `name` says what it is for, in letters, digits and `:_.-`. */
export type CommandRunner = (name: string, request: ProcessRequest) => Promise<ProcessEnd & ProcessOutput>;

export const runChild: CommandRunner = (_, request) => runProcess(request);

/**
 * Programs inherit the nice value of the thread that starts them, and must not inherit a raised priority from the
 * agent.
 */
export function withNormalPriority<T>(start: () => T): T {
  const own = getPriority();
  if (own >= 0) return start();
  trySetPriority(0);
  try {
    return start();
  } finally {
    trySetPriority(own);
  }
}

function trySetPriority(priority: number): void {
  try {
    setPriority(priority);
  } catch {
    // The sandbox forbids any change, and raising it needs CAP_SYS_NICE. Neither may keep a program from running.
  }
}

/** Waits for the program to exit. Kills its group if it is killed or times out. */
async function settle(child: Child, request: ProcessRequest): Promise<ProcessEnd> {
  const unstartable = (error: unknown) => ({ kind: 'unstartable', code: errorCode(error) }) as const;
  const end = await within(request.timeoutMs, child.ended).catch(unstartable);
  if (end?.kind === 'unstartable' || (end?.kind === 'exit' && !request.endsGroup)) return end;
  // If the program was interrupted, its children must not continue its work after the result is reported.
  const survivors = child.pid === undefined ? [] : await endGroup(child.pid, request.killGraceMs);
  return { ...(end ?? { kind: 'timeout' }), survivors };
}

/** Keeps the last bytes of a stream. */
class Tail {
  /** Resolves when the stream ends or fails. */
  readonly ended: Promise<void>;
  truncated = false;
  #stream: Readable | null = null;
  #isClosed = false;
  readonly #keepBytes: number;
  #kept: Buffer = Buffer.alloc(0);
  #leftBytes: number;
  /** Bytes that are read without throttling. */
  #fastBytes: number = throttle.afterBytes;
  #pause: NodeJS.Timeout | undefined;

  constructor(opened: Promise<Readable | null>, { keepBytes, maxBytes = Number.POSITIVE_INFINITY }: ProcessRequest) {
    this.#keepBytes = keepBytes;
    this.#leftBytes = maxBytes;
    this.ended = opened.then((stream) => (stream === null ? undefined : this.#read(stream)));
  }

  text(): string {
    return this.#kept.toString('utf8');
  }

  /** Reads the rest without throttling. */
  hurry(): void {
    this.#fastBytes = Number.POSITIVE_INFINITY;
    clearTimeout(this.#pause);
    this.#stream?.resume();
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#pause);
    this.#stream?.destroy();
  }

  #read(stream: Readable): Promise<void> {
    this.#stream = stream;
    if (this.#isClosed) stream.destroy();
    return new Promise((resolve) => {
      stream.on('data', (chunk: Buffer) => this.#push(chunk));
      stream.on('error', () => resolve());
      stream.on('close', () => resolve());
    });
  }

  #push(chunk: Buffer): void {
    this.#leftBytes -= chunk.length;
    this.#fastBytes -= chunk.length;
    if (this.#leftBytes < 0) this.close();
    else if (this.#fastBytes < 0) {
      this.#stream?.pause();
      this.#pause = setTimeout(() => this.#stream?.resume(), throttle.pauseMs);
    }
    const all = Buffer.concat([this.#kept, chunk]);
    this.truncated ||= all.length > this.#keepBytes;
    this.#kept = all.length > this.#keepBytes ? Buffer.from(all.subarray(-this.#keepBytes)) : all;
  }
}

/** A process as shown by /proc/PID/stat (proc(5)). */
export interface LivingProcess {
  readonly pid: number;
  readonly comm: string;
  /** The state of its first thread: `Z` if that one has exited and others have not. */
  readonly state: string;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
  /** Start time in ticks since boot. Pids are reused, but pid and start time together identify one process. */
  readonly startTicks: number;
}

/** The start time of a process that /proc hides from this one, as the sandbox of holdfast.service does. */
export const hiddenTicks = 0;

function exists(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return errorCode(error) !== 'ESRCH';
  }
}

export interface GroupMember {
  readonly pid: number;
  /** Undefined if /proc could not be read. `pid` is then the id of the group, and this member stands for all of it. */
  readonly startTicks: number | undefined;
  /** Description for messages, such as `pid 12 (mount, state D)`. */
  readonly text: string;
}

/** Time for a killed group to disappear. Even a busy host that has much memory to free needs less. */
const killedMs = 2000;
export const pollMs = 50;

/**
 * Sends SIGTERM to a process group, and SIGKILL after `graceMs`. Returns the processes that are left. Never rejects.
 */
export async function endGroup(groupId: number, graceMs: number): Promise<GroupMember[]> {
  signalGroup(groupId, 'SIGTERM');
  if ((await waitForGroup(groupId, graceMs)).length === 0) return [];
  signalGroup(groupId, 'SIGKILL');
  return waitForGroup(groupId, killedMs);
}

/**
 * Reads the state of a process. Returns undefined if it does not exist or is a zombie, since a zombie may stay for ever
 * if PID 1 does not reap it. A killed process with a thread that hangs in the kernel, for instance in a write, looks like
 * a zombie but counts two threads or more. That write can still happen.
 * @param root prefix of /proc, for tests
 */
export async function readLiving(pid: number, root = '/'): Promise<LivingProcess | undefined> {
  const stat = await readFile(join(root, `/proc/${pid}/stat`), 'latin1').catch((error: unknown) => {
    if (['ENOENT', 'ESRCH'].includes(errorCode(error))) return '';
    throw error;
  });
  // The fields are: pid (comm) state ppid pgrp session ..., the 20th is num_threads, the 22nd is starttime. comm may
  // contain spaces and brackets.
  const [, comm = '', rest = ''] = /^\d+ \((.*)\) (.*)/s.exec(stat) ?? [];
  const [state = '', ...fields] = rest.split(' ');
  if (state === '' || state === 'X' || (state === 'Z' && Number(fields[16]) <= 1)) return undefined;
  const [parent = 0, group = 0, session = 0] = fields.map(Number);
  return { pid, comm, state, parent, group, session, startTicks: Number(fields[18]) };
}

/** The unit of the times in /proc (USER_HZ), the same on all platforms that Node supports. */
export const tickMs = 10;

/** Returns the CPU time of a process, milliseconds. `stat` is the text of /proc/PID/stat. */
export function cpuMsIn(stat: string): number {
  // The name of the program may contain spaces and brackets. utime and stime are the 12th and 13th field after it.
  const [user, system] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(11, 13)
    .map(Number);
  return ((user ?? 0) + (system ?? 0)) * tickMs;
}

/** Returns whether a process, or any member of its group if only the group is known, still exists. */
export async function isLeft({ pid, startTicks }: Omit<GroupMember, 'text'>): Promise<boolean> {
  if (startTicks === undefined) return signalGroup(pid, 0);
  if (startTicks === hiddenTicks) return exists(pid);
  return (await readLiving(pid))?.startTicks === startTicks;
}

/** Lists all processes. Rejects if /proc cannot be read. */
export async function listPids(): Promise<number[]> {
  return (await readdir('/proc')).filter((name) => /^\d+$/.test(name)).map(Number);
}

/** Returns the name of the errno of an error that Node has thrown. */
export function errorCode(error: unknown): string {
  return (error as NodeJS.ErrnoException).code ?? String(error);
}

async function waitForGroup(groupId: number, limitMs: number): Promise<GroupMember[]> {
  const startMs = performance.now();
  for (;;) {
    const members = await groupMembers(groupId);
    if (members.length === 0 || performance.now() - startMs >= limitMs) return members;
    await sleep(pollMs);
  }
}

/** Looks for members in /proc, because kill(2) also counts zombies. Relies on kill(2) alone if /proc cannot be read. */
async function groupMembers(groupId: number): Promise<GroupMember[]> {
  if (!signalGroup(groupId, 0)) return [];
  try {
    const members: GroupMember[] = [];
    for (const pid of await listPids()) {
      const found = await readLiving(pid);
      if (found?.group !== groupId) continue;
      const state = found.state === 'Z' ? 'one of its threads hangs' : `state ${found.state}`;
      members.push({ pid, startTicks: found.startTicks, text: `pid ${pid} (${found.comm}, ${state})` });
    }
    return members;
  } catch (error) {
    const text = `process group ${groupId} (/proc cannot be read: ${errorCode(error)})`;
    return [{ pid: groupId, startTicks: undefined, text }];
  }
}

/** Signals a process group. Returns false if the group does not exist. */
function signalGroup(groupId: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(-groupId, signal);
  } catch (error) {
    // EPERM: the group exists but belongs to another user now.
    return errorCode(error) === 'EPERM';
  }
}
