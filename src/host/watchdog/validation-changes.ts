/** Watches the validation records while an agent runs. */

import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';

/** The polling interval for the records. The operator expects the agent to pick up the result of a validation soon. */
const pollMs = 5_000;

/**
 * Detects that a verdict was written or removed after the agent read the records. The agent chose its watchdog from
 * those records, so it must no longer arm it, and has to be restarted.
 */
export class ValidationChanges {
  readonly #directory: string;
  readonly #atStart: string;

  private constructor(directory: string, atStart: string) {
    this.#directory = directory;
    this.#atStart = atStart;
  }

  /** Must be called before the records are read, so that no change is missed. */
  static async open(stateDir: string): Promise<ValidationChanges> {
    const directory = join(stateDir, 'watchdog');
    return new ValidationChanges(directory, await stampOf(directory));
  }

  /** Returns a sentence if the records have changed, else null. Never rejects. */
  async problem(): Promise<string | null> {
    if ((await stampOf(this.#directory)) === this.#atStart) return null;
    return `the validation records in ${this.#directory} have changed since this agent started: restart the agent`;
  }

  /** Checks every few seconds while `mayNotify` returns true. Calls `notify` once, when the records have changed. */
  watch(mayNotify: () => boolean, notify: (problem: string) => void, everyMs = pollMs): void {
    const poll = async (): Promise<void> => {
      const problem = mayNotify() ? await this.problem() : null;
      if (problem !== null && mayNotify()) notify(problem);
      else setTimeout(poll, everyMs).unref();
    };
    setTimeout(poll, everyMs).unref();
  }
}

/** Returns a text that changes with each record, because records are replaced and never rewritten. Never rejects. */
async function stampOf(directory: string): Promise<string> {
  try {
    const names = (await readdir(directory)).filter((name) => name.endsWith('.json')).sort();
    const stamps = names.map(async (name) => {
      const { ino, ctimeNs } = await stat(join(directory, name), { bigint: true });
      return `${name} ${ino} ${ctimeNs}`;
    });
    return (await Promise.all(stamps)).join('\n');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return code === 'ENOENT' ? '' : String(code);
  }
}
