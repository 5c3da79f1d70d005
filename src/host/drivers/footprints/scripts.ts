/** Runs the shell scripts that look at processes and files. The agent's sandbox hides both, and storage may hang. */

import type { CommandRunner } from '../../os/process.js';
import { RepeatedPrograms } from '../../os/programs.js';

const answerMs = 20_000;
const mostAttempts = 3;
/** Without it, an answer that was cut short would pass for one that has found nothing. */
const endMark = '//end//';
const keepBytes = 16 * 1024 * 1024;

export class Scripts {
  readonly #programs: RepeatedPrograms;

  constructor(run: CommandRunner) {
    this.#programs = new RepeatedPrograms(run);
  }

  /**
   * Gives a script these words as `$@`, and returns its output. Processes and files come and go, so its exit status says
   * nothing. Rejects if it does not run to its end.
   * @param mountPoint the file system that it touches. No script is run for that while an earlier one hangs
   */
  async run(name: string, script: string, words: readonly string[], mountPoint = ''): Promise<string> {
    const args = ['-c', `${script}\nprintf '%s' '${endMark}'`, 'sh', ...words];
    const call = { name: `observe:${name}`, file: 'sh', args, timeoutMs: answerMs, keepBytes };
    for (let attempt = 1; ; attempt++) {
      const end = await this.#programs.run(`${name} ${mountPoint}`, call);
      if (end.truncated) throw new Error(`cannot inspect ${name}, because there are too many`);
      if (end.failure === null && end.stdout.endsWith(endMark)) return end.stdout.slice(0, -endMark.length);
      // The shell that was to run it may have ended meanwhile.
      if (end.kind === 'timeout' || attempt === mostAttempts)
        throw new Error(`cannot inspect ${name} (${end.failure ?? 'the answer was lost'})`);
    }
  }
}
