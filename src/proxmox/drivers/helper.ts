/** Runs src/package/proxmox-helper, which calls Proxmox VE's API: one process for each operation on a guest. */

import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type CommandRunner, hiddenTicks, isLeft, type ProcessEnd, type ProcessOutput } from '../../host/os/process.js';
import { runProgram } from '../../host/os/programs.js';
import type { MoveWatch } from '../../ports/resource-driver.js';
import { jsonIn } from '../formats/manager-status.js';

export type HelperCall =
  | readonly ['start']
  | readonly ['stop']
  | readonly ['shutdown', seconds: string]
  | readonly ['migrate', node: string, how: 'online' | 'offline']
  | readonly ['volumes', ...ids: string[]]
  | readonly ['preconditions', ...sids: string[]];

export interface HelperResult {
  /** `failed`: Proxmox VE has reported an error. `interrupted`: the helper was killed. Neither says where the guest is. */
  readonly end: 'done' | 'failed' | 'interrupted' | 'not-begun';
  /** For display only. */
  readonly message: string;
  /** The JSON with which it has answered a question. */
  readonly answer?: unknown;
}

export interface HelperOptions {
  readonly program: string;
  /** For the files through which a task is followed; on an in-memory file system. */
  readonly directory: string;
  readonly run: CommandRunner;
  /** Waits for the programs of this name that an earlier agent has left. */
  readonly settle: (name: string) => Promise<unknown>;
}

const pollMs = 500;

export class Helper {
  readonly #options: HelperOptions;
  readonly #running = new Map<string, Promise<unknown>>();
  /** The guests for which nothing of an earlier agent is left. */
  readonly #inherited = new Set<string>();

  constructor(options: HelperOptions) {
    this.#options = options;
  }

  /** Waits for the operation that an earlier agent may have begun. It may be about to start the guest, or to migrate it. */
  async inherit(sid: string): Promise<void> {
    if (this.#inherited.has(sid)) return;
    await this.#options.settle(`proxmox:${sid}`);
    await this.#awaitTask(sid, Number.POSITIVE_INFINITY);
    await rm(this.#file(sid, '.task'), { force: true });
    this.#inherited.add(sid);
  }

  /** Waits until no operation on the guest is in progress. */
  async settle(sid: string): Promise<void> {
    await this.inherit(sid);
    await this.#running.get(sid);
  }

  /** Runs after the guest's earlier operations. When it resolves, its task has exited or was killed. Never rejects. */
  run(sid: string, call: HelperCall, timeoutMs: number, watch?: MoveWatch): Promise<HelperResult> {
    const result = (this.#running.get(sid) ?? Promise.resolve())
      .then(() => this.#run(sid, call, timeoutMs, watch))
      .catch((error: Error): HelperResult => ({ end: 'interrupted', message: error.message }))
      .finally(() => {
        if (this.#running.get(sid) === result) this.#running.delete(sid);
      });
    this.#running.set(sid, result);
    return result;
  }

  isRunning(sid: string): boolean {
    return this.#running.has(sid);
  }

  async #run(
    sid: string,
    [operation, ...more]: HelperCall,
    timeoutMs: number,
    watch?: MoveWatch,
  ): Promise<HelperResult> {
    const { program, directory, run } = this.#options;
    if (watch?.cancelled.aborted) return { end: 'not-begun', message: 'it was cancelled' };
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await this.#clear(sid);
    const untilMs = performance.now() + timeoutMs;
    const timer = watch && setInterval(() => void this.#follow(sid, watch), pollMs);
    try {
      const end = await runProgram(
        {
          name: `proxmox:${sid}`,
          file: program,
          args: [operation, sid, this.#file(sid), ...more],
          timeoutMs,
          killGraceMs: 2_000,
          keepBytes: 2_048,
        },
        run,
      );
      // The task is a process of its own, and outlives a helper that was killed.
      const pid = await this.#awaitTask(sid, untilMs);
      if (pid !== null) process.kill(pid, 'SIGKILL');
      const text = await readFile(this.#file(sid, '.answer'), 'utf8').catch(() => null);
      return { ...resultOf(end, timeoutMs), ...(text !== null && { answer: jsonIn(text) }) };
    } finally {
      clearInterval(timer);
      await this.#clear(sid);
    }
  }

  async #follow(sid: string, { cancelled, onProgress }: MoveWatch): Promise<void> {
    if (cancelled.aborted) await writeFile(this.#file(sid, '.cancel'), '').catch(() => undefined);
    const line = (await readFile(this.#file(sid, '.progress'), 'utf8').catch(() => '')).trim();
    if (line !== '') onProgress(line);
  }

  /** Waits for the helper, and then for its task. Returns the id of the process that is still running at that time. */
  async #awaitTask(sid: string, untilMs: number): Promise<number | null> {
    const readPid = async () => Number(await readFile(this.#file(sid, '.task'), 'latin1').catch(() => ''));
    for (let pid = await readPid(); pid > 1; ) {
      const isRunning = await isLeft({ pid, startTicks: hiddenTicks });
      if (isRunning && performance.now() >= untilMs) return pid;
      if (isRunning) await sleep(pollMs);
      const next = await readPid();
      if (!isRunning && next === pid) break;
      pid = next;
    }
    return null;
  }

  async #clear(sid: string): Promise<void> {
    await Promise.all(
      ['.task', '.progress', '.cancel', '.answer'].map((end) => rm(this.#file(sid, end), { force: true })),
    );
  }

  #file(sid: string, ending = ''): string {
    return join(this.#options.directory, `proxmox-${sid.replace(':', '-')}${ending}`);
  }
}

function resultOf(end: ProcessEnd & ProcessOutput, timeoutMs: number): HelperResult {
  if (end.kind === 'unstartable') return { end: 'not-begun', message: `its helper cannot be started: ${end.code}` };
  if (end.kind === 'timeout')
    return { end: 'interrupted', message: `Proxmox VE has not finished within ${Math.round(timeoutMs / 1_000)} s` };
  if (end.kind === 'signal') return { end: 'interrupted', message: `its helper was killed by ${end.signal}` };
  const message = (end.stdout.trim() || end.stderr.trim()).split('\n').at(-1) ?? '';
  return { end: end.status === 0 ? 'done' : 'failed', message };
}
