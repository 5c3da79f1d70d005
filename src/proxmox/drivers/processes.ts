/**
 * Finds and ends the processes of guests, without Perl and without /etc/pve. That has to work while /etc/pve hangs, and
 * while a guest is locked or its file is elsewhere. The sandbox hides these processes in /proc, so the evidence is their
 * sockets and their cgroups.
 */

import { type FSWatcher, readFileSync, watch } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { nameOf } from '../../host/drivers/outcomes.js';
import { type CommandRunner, errorCode } from '../../host/os/process.js';
import { runProgram } from '../../host/os/programs.js';
import { type QmpCommand, sendQmp } from './qmp.js';

/**
 * `absent`: nothing of it runs. `silent`: its QEMU exists, and does not answer. `orphaned`: a container has processes, but
 * LXC no longer controls them. Anything else is a run state of QEMU, and a container has only `running`.
 */
export type ProcessState = string;

export interface GuestProcesses {
  /** Rejects if that cannot be determined. */
  stateOf(sid: string): Promise<ProcessState>;
  /** Asks the guest to power off, and does not wait for that. */
  powerDown(sid: string): Promise<void>;
  /** Ends it. With SIGTERM, QEMU first flushes its disks. */
  kill(sid: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<void>;
  /** Does nothing for a container. */
  command(sid: string, command: QmpCommand): Promise<void>;
  /** True if its cgroup has processes, such as those that prepare its start. */
  hasLeftovers(sid: string): Promise<boolean>;
  controlGroupOf(sid: string): string;
  /** Counts the running guests of a type. */
  count(type: string, exceptSids?: readonly string[]): number;
  /** Calls the listener when a VM's process may have ended. */
  onChange(listener: (sid: string) => void): void;
}

const isVm = (sid: string): boolean => sid.startsWith('vm:');
const socketPatterns = { vm: /\/run\/qemu-server\/(\d+)\.qmp$/gm, ct: /@\/var\/lib\/lxc\/(\d+)\/command$/gm };

export class HostGuestProcesses implements GuestProcesses {
  readonly #run: CommandRunner;
  readonly #root: string;
  #listener: ((sid: string) => void) | null = null;
  #watcher: FSWatcher | null = null;

  /** @param root prefix of /proc, /run and /sys, for tests */
  constructor(run: CommandRunner, root = '/') {
    this.#run = run;
    this.#root = root;
  }

  async stateOf(sid: string): Promise<ProcessState> {
    if (!isVm(sid)) {
      if (await this.#isListening(sid)) return 'running';
      return (await this.hasLeftovers(sid)) ? 'orphaned' : 'absent';
    }
    this.#watch();
    const answer = await sendQmp(this.#runFile(sid, 'qmp'), 'query-status');
    if (typeof answer === 'object') return answer.status ?? 'silent';
    // The socket's file may have been removed while QEMU is still there.
    return answer === 'silent' || (await this.#isListening(sid)) ? 'silent' : 'absent';
  }

  async powerDown(sid: string): Promise<void> {
    if (isVm(sid)) await this.command(sid, 'system_powerdown');
    else await this.#stopContainer(sid, ['--nokill', '--nowait']);
  }

  async kill(sid: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    if (!isVm(sid)) return this.#stopContainer(sid, ['--kill']);
    // After a crash, the file may name a process that has nothing to do with the VM.
    const own = (await this.#isListening(sid)) ? await readText(this.#runFile(sid, 'pid')) : '';
    const inGroup = await readText(join(this.controlGroupOf(sid), 'cgroup.procs'));
    for (const pid of new Set(`${own}\n${inGroup}`.split('\n').map(Number))) {
      try {
        if (pid > 1) process.kill(pid, signal);
      } catch (error) {
        if (errorCode(error) !== 'ESRCH') throw error;
      }
    }
  }

  async command(sid: string, command: QmpCommand): Promise<void> {
    if (isVm(sid)) await sendQmp(this.#runFile(sid, 'qmp'), command);
  }

  async hasLeftovers(sid: string): Promise<boolean> {
    return /^populated 1$/m.test(await readText(join(this.controlGroupOf(sid), 'cgroup.events')));
  }

  controlGroupOf(sid: string): string {
    return join(this.#root, 'sys/fs/cgroup', isVm(sid) ? `qemu.slice/${nameOf(sid)}.scope` : `lxc/${nameOf(sid)}`);
  }

  count(type: string, exceptSids: readonly string[] = []): number {
    const ids = idsIn(readFileSync(join(this.#root, 'proc/net/unix'), 'latin1'), type === 'vm' ? 'vm' : 'ct');
    for (const sid of exceptSids) ids.delete(nameOf(sid));
    return ids.size;
  }

  onChange(listener: (sid: string) => void): void {
    this.#listener = listener;
    this.#watch();
  }

  /** The directory does not exist before the first VM has started. */
  #watch(): void {
    if (this.#watcher !== null || this.#listener === null) return;
    try {
      this.#watcher = watch(join(this.#root, 'run/qemu-server'), { persistent: false }, (_event, name) => {
        const [, id] = /^(\d+)\.pid$/.exec(name ?? '') ?? [];
        if (id !== undefined) this.#listener?.(`vm:${id}`);
      }).on('error', () => {
        this.#watcher = null;
      });
    } catch {
      // Polling finds the same, only later.
    }
  }

  /** The kernel may skip a line if other sockets change while the list is read, so a miss is confirmed. */
  async #isListening(sid: string): Promise<boolean> {
    const isListed = async () => (await this.#listening(isVm(sid) ? 'vm' : 'ct')).has(nameOf(sid));
    return (await isListed()) || isListed();
  }

  async #listening(type: 'vm' | 'ct'): Promise<ReadonlySet<string>> {
    const sockets = await readFile(join(this.#root, 'proc/net/unix'), 'latin1');
    return idsIn(sockets, type);
  }

  /** Its result does not matter: the caller looks at the container. */
  async #stopContainer(sid: string, options: readonly string[]): Promise<void> {
    await runProgram(
      { name: `lxc-stop:${nameOf(sid)}`, file: 'lxc-stop', args: ['-n', nameOf(sid), ...options], timeoutMs: 5_000 },
      this.#run,
    );
  }

  #runFile(sid: string, ending: 'qmp' | 'pid'): string {
    return join(this.#root, 'run/qemu-server', `${nameOf(sid)}.${ending}`);
  }
}

function idsIn(sockets: string, type: 'vm' | 'ct'): Set<string> {
  return new Set([...sockets.matchAll(socketPatterns[type])].map(([, id = '']) => id));
}

/** Returns nothing if the file, or its cgroup, does not exist. */
function readText(path: string): Promise<string> {
  return readFile(path, 'latin1').catch((error) =>
    ['ENOENT', 'ENODEV'].includes(errorCode(error)) ? '' : Promise.reject(error),
  );
}
