/**
 * Runs the monitors of OCF resources, and the scripts that observe services, in a few transient services that last. A service
 * for each would cost several times as much as the program itself. Starts and stops get their own, in which the daemons stay.
 *
 * Invariant: two operations on a resource never overlap, not even those of two agents. So a shell notes in a file what
 * it is running, and the next agent waits for that.
 */

import { mkdir, readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { ProcessEnd, ProcessOutput, ProcessRequest } from '../../os/process.js';
import { MonitorShell } from './monitor-shell.js';
import { exitOf, notStarted, type TransientServices } from './transient-services.js';

const prefix = 'holdfast:monitors:';
/** A shell that has had no work for this long is ended. Resources are normally monitored and observed more often. */
const idleMs = 150_000;
const noOutput = { stdout: '', stderr: '', truncated: false } as const;

/** A monitor that may still be running. */
interface Unfinished {
  readonly unit: string;
  readonly deadlineMs: number;
}

export class MonitorServices {
  readonly #services: TransientServices;
  readonly #directory: string;
  /** The last one is used first, so that those of a burst end. */
  readonly #idle: { readonly shell: MonitorShell; readonly timer: NodeJS.Timeout }[] = [];
  /** By resource. */
  #unfinished: Promise<Map<string, Unfinished>> | undefined;
  /** The resources that have no service of their own left to wait for. */
  readonly #settled = new Set<string>();
  #number = 0;

  /** @param directory that of `services` */
  constructor(services: TransientServices, directory: string) {
    this.#services = services;
    this.#directory = directory;
  }

  /** See `Operations`. */
  async settle(sid: string): Promise<string[]> {
    const unfinished = await this.#findUnfinished();
    const monitor = unfinished.get(sid);
    const survivors = monitor === undefined ? [] : await this.#await(monitor);
    if (survivors.length > 0) return survivors;
    unfinished.delete(sid);
    if (!this.#settled.has(sid)) survivors.push(...(await this.#services.settle(sid)));
    if (survivors.length === 0) this.#settled.add(sid);
    return survivors;
  }

  /** See `Operations`. */
  async run(sid: string, request: ProcessRequest, isMonitor: boolean): Promise<ProcessEnd & ProcessOutput> {
    // A shell cannot export every name that a parameter may have.
    const isShared = isMonitor && Object.keys(request.environment).every((name) => /^[A-Za-z_]\w*$/.test(name));
    const shell = isShared ? (this.#takeIdle() ?? (await this.#start(request.timeoutMs))) : null;
    if (shell === null) {
      // If no shell could be started, a service of its own says why.
      this.#settled.delete(sid);
      return this.#services.run(sid, request, isMonitor);
    }
    const end = await shell.run(sid, request);
    if (typeof end === 'object' && exitOf(end.status).kind === 'exit') {
      this.#keep(shell);
      return { ...end, kind: 'exit' };
    }
    const { unit, output } = shell;
    (await this.#findUnfinished()).set(sid, { unit, deadlineMs: 0 });
    shell.close();
    // Whatever has ended the shell says nothing about the resource.
    if (end === 'gone') return { ...noOutput, ...notStarted(`${unit} has ended`) };
    const survivors = await this.#services.end(unit, request.killGraceMs);
    if (end === undefined) return { ...output, kind: 'timeout', survivors };
    return { ...output, kind: 'signal', signal: `signal ${end.status - 128}`, survivors };
  }

  async #start(limitMs: number): Promise<MonitorShell | null> {
    await mkdir(this.#directory, { recursive: true, mode: 0o700 }).catch(() => undefined);
    const unit = `${prefix}${process.pid}-${++this.#number}.service`;
    const shell = new MonitorShell(unit, join(this.#directory, unit));
    if ((await shell.start(limitMs)) && shell.isUsable) return shell;
    this.#drop(shell);
    return null;
  }

  #takeIdle(): MonitorShell | null {
    for (let next = this.#idle.pop(); next !== undefined; next = this.#idle.pop()) {
      clearTimeout(next.timer);
      if (next.shell.isUsable) return next.shell;
      this.#drop(next.shell);
    }
    return null;
  }

  #keep(shell: MonitorShell): void {
    const expire = () => {
      this.#idle.shift();
      this.#drop(shell);
    };
    if (shell.isUsable) this.#idle.push({ shell, timer: setTimeout(expire, idleMs).unref() });
    else this.#drop(shell);
  }

  #drop(shell: MonitorShell): void {
    shell.close();
    rm(shell.note, { force: true }).catch(() => undefined);
  }

  /** Lets a monitor finish in its time, and kills it otherwise. Returns the processes that survive. */
  async #await({ unit, deadlineMs }: Unfinished): Promise<string[]> {
    const note = join(this.#directory, unit);
    await this.#services.waitFor(unit, deadlineMs, ({ active }) => active === 'inactive' || active === 'failed');
    const hasFinished = (await readFile(note, 'utf8').catch(() => '')) === '';
    const survivors = hasFinished ? [] : await this.#services.end(unit);
    if (survivors.length === 0) await rm(note, { force: true });
    return survivors.map(({ text }) => text);
  }

  /** Reads the notes of earlier agents, once and before this one has any. */
  #findUnfinished(): Promise<Map<string, Unfinished>> {
    this.#unfinished ??= readNotes(this.#directory).catch((error: unknown) => {
      this.#unfinished = undefined;
      throw error;
    });
    return this.#unfinished;
  }
}

async function readNotes(directory: string): Promise<Map<string, Unfinished>> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const found = new Map<string, Unfinished>();
  for (const unit of (await readdir(directory)).filter((name) => name.startsWith(prefix))) {
    const [sid, timeoutMs] = (await readFile(join(directory, unit), 'utf8')).split(' ');
    if (sid && timeoutMs) found.set(sid, { unit, deadlineMs: performance.now() + Number(timeoutMs) });
    else await rm(join(directory, unit), { force: true });
  }
  return found;
}
