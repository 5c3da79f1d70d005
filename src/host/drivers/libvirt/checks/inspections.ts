/**
 * Runs programs that look at the files of VMs. A call to a network file system that does not answer never ends, and in the agent it
 * would take one of the few threads that also write the log to disk.
 */

import {
  type CommandRunner,
  type GroupMember,
  isLeft,
  type ProcessEnd,
  type ProcessOutput,
  runChild,
} from '../../../os/process.js';

/** A disk on a network may take a while to answer. */
const answerMs = 10_000;
/** Enough for the mount table of a node with thousands of containers. */
const keepBytes = 4 * 1024 * 1024;

export class Inspections {
  readonly #run: CommandRunner;
  /** By the files that they look at, the processes that even SIGKILL has not ended. */
  readonly #hanging = new Map<string, readonly GroupMember[]>();

  constructor(run: CommandRunner = runChild) {
    this.#run = run;
  }

  /**
   * Runs a program with these files as its last arguments. Rejects if it does not exit, and until it has: hung storage must not
   * collect a process with each attempt.
   */
  async run(
    name: string,
    [file = '', ...args]: readonly string[],
    files: readonly string[],
  ): Promise<Extract<ProcessEnd, { kind: 'exit' }> & ProcessOutput> {
    const key = files.join('\n');
    for (const member of this.#hanging.get(key) ?? []) {
      if (await isLeft(member)) throw new Error(`an earlier look at the disks cannot be ended: ${member.text}`);
    }
    const environment = { PATH: process.env.PATH ?? '', LC_ALL: 'C' };
    const limits = { timeoutMs: answerMs, killGraceMs: 1_000, keepBytes };
    const end = await this.#run(name, { file, args: [...args, ...files], environment, ...limits });
    const survivors = 'survivors' in end ? (end.survivors ?? []) : [];
    if (survivors.length === 0) this.#hanging.delete(key);
    else this.#hanging.set(key, survivors);
    if (end.kind !== 'exit') throw new Error(`the disks ${files.join(', ')} do not answer`);
    return end;
  }
}

/** False for a name that the definition writes with entities, or that would break the output of a program into lines. */
export function isPlainPath(path: string): boolean {
  return path.startsWith('/') && !/[&\n]/.test(path);
}
