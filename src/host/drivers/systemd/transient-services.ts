/**
 * Runs programs as transient systemd services.
 *
 * The agent runs in a sandbox, which its child processes inherit. Most resources cannot be managed from there: for
 * example, nothing may change network interfaces or write to `/etc`. A transient service is started by PID 1 and has no
 * sandbox. Daemons that it leaves behind keep running when the agent is restarted.
 */

import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type GroupMember,
  hiddenTicks,
  type ProcessEnd,
  type ProcessOutput,
  type ProcessRequest,
  pollMs,
  readLiving,
  runProcess,
} from '../../os/process.js';
import { programEnvironment } from '../../os/programs.js';
import type { Systemd, UnitState } from './systemd.js';

/** systemd kills a service this long after its timeout, if no agent has done so. */
const lateMs = 60_000;
/** Time for killed processes to disappear. */
const killedMs = 2_000;

/**
 * Runs a program, with two files. The first holds its environment, which may contain passwords, and is emptied once the
 * program has started. The second receives its exit status, so the result is known even if `systemd-run` loses its
 * connection. It is overwritten in place, which also works on a full file system. A restart of the service, as by
 * needrestart, finds no environment and succeeds without running anything.
 */
const script = '[ -s "$0" ] || exit 0; : >"$0" && { "$@"; echo $? 1<>"$0.end"; }';
/** A placeholder for the exit status. */
const noStatus = '\n';

type Services = Pick<Systemd, 'find' | 'waitFor' | 'kill' | 'processes' | 'property'>;

export class TransientServices {
  readonly #systemd: Services;
  readonly #directory: string;
  readonly #killGraceMs: number;
  #number = 0;

  /**
   * @param directory for files about the running programs; on an in-memory file system
   * @param killGraceMs time between SIGTERM and SIGKILL for the leftovers of an earlier agent
   */
  constructor(systemd: Services, directory: string, killGraceMs = 5_000) {
    this.#systemd = systemd;
    this.#directory = directory;
    this.#killGraceMs = killGraceMs;
  }

  /**
   * Runs a program as `runProcess` does. `unstartable` also means that systemd has not started it, or does not answer.
   * @param name says what the program is for, in letters, digits and `:_.-`. The next agent finds the program by it.
   * @param isQuiet keeps the service, and all that it logs itself, out of the journal
   */
  async run(name: string, request: ProcessRequest, isQuiet: boolean): Promise<ProcessEnd & ProcessOutput> {
    const unit = `holdfast:${name}:${process.pid}-${++this.#number}.service`;
    const file = join(this.#directory, unit);
    // Every user can read the description, and the journal keeps it. Arguments may be passwords, except those of a
    // resource agent.
    const purpose = name.startsWith('ocf:') ? (request.args[0] ?? '') : name;
    const options = optionsFor(unit, file, request, isQuiet);
    options.push(`--description=Holdfast: ${basename(request.file)} ${purpose}`);
    try {
      const problem = await this.#prepare(file, request.environment);
      if (problem !== null) return { ...notStarted(problem), stdout: '', stderr: '', truncated: false };
      return await this.#run(unit, file, request, options);
    } finally {
      // The result is known, whatever happens to the files.
      await Promise.all([file, `${file}.end`].map((path) => rm(path, { force: true }).catch(() => undefined)));
    }
  }

  /** Writes the files of a program. Returns why that is not possible now, for instance because `/run` is full. */
  async #prepare(file: string, environment: ProcessRequest['environment']): Promise<string | null> {
    try {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      await writeFile(`${file}.end`, noStatus, { mode: 0o600 });
      await writeFile(file, environmentFile(environment), { mode: 0o600 });
      return null;
    } catch (error) {
      return `${this.#directory}: ${(error as Error).message}`;
    }
  }

  async #run(
    unit: string,
    file: string,
    request: ProcessRequest,
    options: readonly string[],
  ): Promise<ProcessEnd & ProcessOutput> {
    const deadlineMs = performance.now() + request.timeoutMs;
    const program = [request.file, ...request.args].map((word) => word.replaceAll('$', '$$$$'));
    const client = await runProcess({
      ...request,
      file: 'systemd-run',
      args: [...options, '--', '/bin/sh', '-c', script, file, ...program],
      environment: programEnvironment(),
    });
    const readStatus = () => readFile(`${file}.end`, 'latin1');
    let status = await readStatus();
    if (status === noStatus) {
      if ((await readFile(file, 'latin1')) !== '') {
        return { ...client, ...notStarted(client.stderr.trim() || 'no answer from systemd') };
      }
      await this.waitFor(unit, deadlineMs);
      status = await readStatus();
    }
    if (status !== noStatus) return { ...client, ...exitOf(Number(status)) };
    const isLate = performance.now() >= deadlineMs;
    const survivors = await this.end(unit, request.killGraceMs);
    return { ...client, ...(isLate ? { kind: 'timeout' } : { kind: 'signal', signal: 'a signal' }), survivors };
  }

  /**
   * Waits until all programs of that name, which an earlier agent may have started, have exited, and kills what a
   * killed one left behind. Returns descriptions of the processes that survived SIGKILL.
   */
  async settle(name: string): Promise<string[]> {
    const survivors: GroupMember[] = [];
    for (const unit of await this.#systemd.find(`holdfast:${name}:*`, ['activating', 'deactivating', 'failed'])) {
      const state = await this.waitFor(unit, Number.POSITIVE_INFINITY);
      // A service that has not failed may have left daemons of the resource, which must keep running.
      if (state.active !== 'failed') continue;
      // So may one of an older release whose restart has failed for lack of its environment file.
      if ((await this.#systemd.property(state, 'Service', 'Result')) === 'resources') continue;
      survivors.push(...(await this.end(unit)));
    }
    return survivors.map(({ text }) => text);
  }

  /** Waits until the program of a service has exited, but at most until this time of `performance.now()`. */
  waitFor(unit: string, deadlineMs: number, isEnded = isOver): Promise<UnitState> {
    return this.#systemd.waitFor(unit, isEnded, deadlineMs);
  }

  /** Kills all processes of a service. Returns the survivors. */
  async end(unit: string, graceMs = this.#killGraceMs): Promise<GroupMember[]> {
    const endsMs = performance.now() + graceMs;
    await this.#systemd.kill(unit, 'SIGTERM');
    for (let isKilled = false; ; await sleep(pollMs)) {
      const left = await this.#systemd.processes(unit);
      if (left.length === 0 || performance.now() >= endsMs + killedMs) return Promise.all(left.map(asMember));
      if (isKilled || performance.now() < endsMs) continue;
      await this.#systemd.kill(unit);
      isKilled = true;
    }
  }
}

const isOver = ({ active }: UnitState): boolean => !active.endsWith('activating');

function optionsFor(unit: string, record: string, request: ProcessRequest, isQuiet: boolean): string[] {
  const { timeoutMs, endsGroup } = request;
  return serviceOptions(unit, 'oneshot', [
    `EnvironmentFile=-${record}`,
    `KillMode=${endsGroup === true ? 'control-group' : 'process'}`,
    `TimeoutStartSec=${Math.ceil((timeoutMs + lateMs) / 1_000)}`,
    ...(isQuiet ? [quietProperty] : []),
  ]);
}

/** Keeps a service out of the journal. */
export const quietProperty = 'LogLevelMax=notice';

/** Returns the options with which `systemd-run` starts a service, and passes on its input and output until it ends. */
export function serviceOptions(unit: string, type: 'oneshot' | 'exec', properties: readonly string[]): string[] {
  // Once the node is shutting down, systemd starts no more ordinary services, not even one that stops a resource.
  const all = ['DefaultDependencies=no', ...properties];
  const options = ['--quiet', '--pipe', '--wait', '--collect', `--service-type=${type}`, `--unit=${unit}`];
  return [...options, ...all.map((property) => `--property=${property}`)];
}

/** Returns the content of a file for EnvironmentFile= (systemd.exec(5)). */
function environmentFile(environment: ProcessRequest['environment']): string {
  const quoted = (value: string): string => `"${value.replace(/["\\$`]/g, '\\$&')}"`;
  return Object.entries(environment)
    .map(([name, value]) => `${name}=${quoted(value)}\n`)
    .join('');
}

export function notStarted(code: string): ProcessEnd {
  return { kind: 'unstartable', code };
}

/** A shell reports a signal as 128 plus its number. OCF has meanings for some statuses above those of the usual signals. */
export function exitOf(status: number): ProcessEnd {
  return status > 128 && status < 160
    ? { kind: 'signal', signal: `signal ${status - 128}`, survivors: [] }
    : { kind: 'exit', status };
}

async function asMember(text: string): Promise<GroupMember> {
  const pid = Number.parseInt(text, 10);
  return { pid, startTicks: (await readLiving(pid))?.startTicks ?? hiddenTicks, text: `pid ${text}` };
}
