/**
 * Finds and kills operations that an earlier holdfastd left running.
 *
 * Each operation runs in its own session, so it outlives a holdfastd that is killed. A start that keeps running could
 * bring up the resource after the next holdfastd has found it stopped, and the resource might then run twice in the
 * cluster. So each operation carries a marker in its environment, by which the next holdfastd finds it.
 */

import { open, readFile, readlink, stat } from 'node:fs/promises';
import { uptime } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  endGroup,
  errorCode,
  type GroupMember,
  isLeft,
  listPids,
  type ProcessEnd,
  type ProcessOutput,
  type ProcessRequest,
  pollMs,
  readLiving,
  runProcess,
  tickMs,
} from '../../os/process.js';

const markName = 'HOLDFAST_OPERATION';
const markRule = new RegExp(`^${markName}=(?<sid>ocf:\\S{1,64}) (?<driver>\\d{1,10}) (?<timeoutMs>\\d{1,9})$`);
/** How much of the environment is read. The marker comes first, so that parameters cannot push it out. */
const maxEnvironmentBytes = 64 * 1024;
/** Enough for the path and option of an interpreter, the path of the agent and the operation. */
const maxCommandBytes = 16 * 1024;
const operations: ReadonlySet<string> = new Set(['start', 'stop', 'monitor']);
/** The longest timeout of an operation. Nothing can delay the next operation for longer. */
export const maxTimeoutMs = 24 * 3_600_000;
/** The mode bits of a program that runs as its owner, whoever starts it. */
const setIdBits = 0o6000;
/** Reading the files in /proc of a process that hangs in the kernel can hang as well. */
const scanLimitMs = 10_000;

/** Runs the operations on resources. */
export interface Operations {
  /**
   * Waits until the earlier operations on a resource have finished or exceeded their own timeouts, then kills them.
   * Returns descriptions of the processes that survived SIGKILL. While there are any, no operation on the resource may
   * begin.
   */
  settle(sid: string): Promise<string[]>;
  /** @param isMonitor if true, the operation leaves no trace in the journal */
  run(sid: string, request: ProcessRequest, isMonitor: boolean): Promise<ProcessEnd & ProcessOutput>;
}

/** Runs operations as child processes. */
export class ChildOperations implements Operations {
  readonly #resources: string;
  readonly #killGraceMs: number;
  readonly #report: (text: string) => void;
  /** Leftovers by resource. */
  #found: Promise<Map<string, (Leftover | Survivors)[]>> | undefined;

  /** @param report receives a message about each operation that is found */
  constructor(ocfRoot: string, killGraceMs: number, report: (text: string) => void) {
    this.#resources = join(ocfRoot, 'resource.d', '/');
    this.#killGraceMs = killGraceMs;
    this.#report = report;
  }

  /** Rejects if /proc cannot be read; the next call retries. */
  async settle(sid: string): Promise<string[]> {
    // The scan runs once, before the first operation of this driver, so it finds none of the driver's own.
    this.#found ??= scan(this.#resources, this.#report);
    const found = await this.#found.catch((error: unknown) => {
      this.#found = undefined;
      throw new Error(`cannot scan for operations of an earlier holdfastd: /proc cannot be read (${errorCode(error)})`);
    });
    // In parallel, so that many take no longer than one.
    const ends = (found.get(sid) ?? []).map((leftover) => leftover.end(this.#killGraceMs));
    const survivors = (await Promise.all(ends)).flat();
    if (survivors.length === 0) found.delete(sid);
    return survivors;
  }

  async run(sid: string, request: ProcessRequest): Promise<ProcessEnd & ProcessOutput> {
    // The marker must come first. Daemons that the operation starts inherit it, and any user can forge one, so the
    // marker alone does not identify an operation.
    const mark = { [markName]: `${sid} ${process.pid} ${Math.ceil(request.timeoutMs)}` };
    const end = await runProcess({ ...request, environment: { ...mark, ...request.environment } });
    // A process that hangs in the kernel may still finish its work there. Until it is gone, the resource is not stopped.
    if ('survivors' in end && end.survivors.length > 0) {
      const found = await this.#found;
      found?.set(sid, [...(found.get(sid) ?? []), new Survivors(end.survivors)]);
    }
    return end;
  }
}

/** Processes that were sent SIGKILL but hang in the kernel. They may disappear later, or only with a reboot. */
class Survivors {
  #left: readonly GroupMember[];

  constructor(left: readonly GroupMember[]) {
    this.#left = left;
  }

  /** Returns descriptions of those that still exist. Rejects if /proc cannot be read. */
  async end(): Promise<string[]> {
    const left = await Promise.all(this.#left.map(isLeft));
    this.#left = this.#left.filter((_, i) => left[i]);
    return this.#left.map(({ text }) => text);
  }
}

/** An operation whose driver is gone. */
export class Leftover {
  readonly #leader: { readonly pid: number; readonly startTicks: number };
  readonly #deadlineMs: number;
  /** Processes that survived SIGKILL; undefined until the operation has been killed. */
  #survivors: Survivors | undefined;

  /** @param remainingMs the rest of the operation's own timeout */
  constructor(leader: { readonly pid: number; readonly startTicks: number }, remainingMs: number) {
    this.#leader = leader;
    this.#deadlineMs = performance.now() + remainingMs;
  }

  /** Returns descriptions of the processes that survived SIGKILL. Rejects if /proc cannot be read. */
  async end(killGraceMs: number): Promise<string[]> {
    if (this.#survivors === undefined) {
      if (await this.#endsInTime()) return [];
      this.#survivors = new Survivors(await endGroup(this.#leader.pid, killGraceMs));
    }
    return this.#survivors.end();
  }

  /** Returns false if the process has exceeded its timeout. It is identified by its start time, as pids are reused. */
  async #endsInTime(): Promise<boolean> {
    while (await isLeft(this.#leader)) {
      if (performance.now() >= this.#deadlineMs) return false;
      await sleep(pollMs);
    }
    return true;
  }
}

async function scan(resources: string, report: (text: string) => void): Promise<Map<string, Leftover[]>> {
  const limit = new AbortController();
  const late = sleep(scanLimitMs, undefined, { signal: limit.signal }).then(() => {
    throw Object.assign(new Error(`no answer in ${scanLimitMs} ms`), { code: 'ETIMEDOUT' });
  });
  try {
    return await Promise.race([findLeftovers(resources, limit.signal, report), late]);
  } finally {
    late.catch(() => undefined);
    limit.abort();
  }
}

async function findLeftovers(
  resources: string,
  limit: AbortSignal,
  report: (text: string) => void,
): Promise<Map<string, Leftover[]>> {
  const found = new Map<string, Leftover[]>();
  const namespace = await readlink('/proc/self/ns/pid');
  for (const pid of await listPids()) {
    limit.throwIfAborted();
    const mark = await readMark(pid, resources, namespace).catch((error: unknown) => {
      // The process has exited, or belongs to another user and so is not an operation.
      if (['ENOENT', 'ESRCH', 'EACCES', 'EPERM'].includes(errorCode(error))) return undefined;
      throw error;
    });
    if (mark === undefined) continue;
    const { sid, text, remainingMs, leftover } = mark;
    const next = `operations on ${sid} will wait for it, and it will be killed after ${Math.ceil(remainingMs / 1_000)} s`;
    report(`an earlier holdfastd left ${text} running: ${next}`);
    found.set(sid, [...(found.get(sid) ?? []), leftover]);
  }
  return found;
}

/** Returns undefined unless the process is an operation whose driver is gone. */
async function readMark(pid: number, resources: string, namespace: string) {
  const leader = await readLiving(pid);
  if (leader === undefined || leader.session !== pid) return undefined;
  // Checked before anything that the process controls, because reading the memory of a hostile one may never return.
  if (!(await isOwn(pid)) || (await readlink(`/proc/${pid}/ns/pid`)) !== namespace) return undefined;
  const command = await readStart(`/proc/${pid}/cmdline`, maxCommandBytes);
  // A daemon in its own session has inherited the marker from its agent, but has a different command line.
  const [agent = '', operation = ''] = command.slice(-2);
  if (!agent.startsWith(resources) || !operations.has(operation)) return undefined;
  const environment = await readStart(`/proc/${pid}/environ`, maxEnvironmentBytes);
  const { sid, driver, timeoutMs } = environment.map((entry) => markRule.exec(entry)?.groups).find(Boolean) ?? {};
  // An operation whose parent is still its driver is not a leftover. In a lab, several drivers share one host.
  if (sid === undefined || leader.parent === Number(driver)) return undefined;
  const ageMs = uptime() * 1000 - leader.startTicks * tickMs;
  const limitMs = Math.min(Number(timeoutMs), maxTimeoutMs);
  const remainingMs = Math.min(limitMs, Math.max(0, limitMs - ageMs));
  const text = `pid ${pid} (${leader.comm}: ${agent} ${operation})`;
  return { sid, text, remainingMs, leftover: new Leftover(leader, remainingMs) };
}

/**
 * Returns whether a process was started by the same user as this holdfastd. Its real, effective and saved user ids show
 * that, unless its program is setuid: any user may start such a program, and it can then change all three.
 */
async function isOwn(pid: number): Promise<boolean> {
  const uids =
    /^Uid:(.*)$/m
      .exec(await readFile(`/proc/${pid}/status`, 'latin1'))?.[1]
      ?.trim()
      .split(/\s+/) ?? [];
  if (uids.length === 0 || uids.some((uid) => Number(uid) !== process.getuid?.())) return false;
  return ((await stat(`/proc/${pid}/exe`)).mode & setIdBits) === 0;
}

/**
 * Returns the NUL-terminated strings at the beginning of a file in /proc. One read returns the whole file, if it fits.
 */
async function readStart(path: string, maxBytes: number): Promise<string[]> {
  const file = await open(path);
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(maxBytes), 0, maxBytes, 0);
    return buffer.toString('utf8', 0, bytesRead).split('\0').slice(0, -1);
  } finally {
    await file.close();
  }
}
