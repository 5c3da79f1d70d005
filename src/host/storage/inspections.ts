/**
 * Runs programs that inspect the files of VMs. A call to a hung network file system never returns, and in the agent it
 * would tie up one of the few threads that also write the log to disk.
 */

import { type CommandRunner, type ProcessEnd, type ProcessOutput, runChild } from '../os/process.js';
import { RepeatedPrograms, StillHanging } from '../os/programs.js';

/** Network storage may be slow to answer. */
const answerMs = 10_000;
/** Enough for the mount table of a node with thousands of containers. */
const keepBytes = 4 * 1024 * 1024;

/** The storage has returned neither data nor an error in time. */
export class NoAnswer extends Error {}

export class Inspections {
  readonly #programs: RepeatedPrograms;

  constructor(run: CommandRunner = runChild) {
    this.#programs = new RepeatedPrograms(run);
  }

  /**
   * Runs a program with these files as its last arguments. Rejects if it does not exit, and keeps rejecting until it
   * has, so that processes do not pile up on hung storage.
   */
  async run(
    name: string,
    [file = '', ...args]: readonly string[],
    files: readonly string[],
    timeoutMs = answerMs,
  ): Promise<Extract<ProcessEnd, { kind: 'exit' }> & ProcessOutput> {
    const call = { name, file, args: [...args, ...files], timeoutMs, keepBytes };
    const end = await this.#programs.run(files.join('\n'), call).catch((error: Error) => {
      if (!(error instanceof StillHanging)) throw error;
      throw new NoAnswer(`an earlier check of the disks cannot be killed: ${error.message}`);
    });
    if (end.kind === 'timeout') throw new NoAnswer(`the disks ${files.join(', ')} do not answer`);
    if (end.kind !== 'exit') throw new Error(`${file} failed: ${end.failure}`);
    return end;
  }
}

/** False for a name that is no absolute path, or that would split a program's output into several lines. */
export function isPlainPath(path: string): boolean {
  return path.startsWith('/') && !path.includes('\n');
}

/** Returns the last message of a program, to be shown and never parsed. */
export function lastLineOf({ stderr }: Pick<ProcessOutput, 'stderr'>): string {
  return stderr.trim().split('\n').at(-1)?.trim() ?? '';
}
