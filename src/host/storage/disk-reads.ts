/** Reads from VM disks to check whether they answer. The read runs in another process, because it may hang for ever. */

import { createHash } from 'node:crypto';
import { Attempts } from '../os/attempts.js';
import type { CommandRunner } from '../os/process.js';

const answerMs = 10_000;

/** Bypasses the cache. An in-memory file system refuses that, but has no I/O path that could break. */
const read =
  'dd if="$0" of=/dev/null bs=4096 count=1 iflag=direct status=none || [ "$(stat --file-system --format=%T "$0")" = tmpfs ]';

export class DiskReads {
  readonly #attempts: Attempts;

  constructor(run?: CommandRunner) {
    this.#attempts = new Attempts(run);
  }

  /** True if the disk can be read. A read that could not be started counts as no answer. */
  async works(file: string): Promise<boolean> {
    return (await this.#run(file, read).catch((error: Error) => error.message)) === null;
  }

  /** True if the disk returns neither data nor an error. */
  async hangs(file: string): Promise<boolean> {
    return (await this.#run(file, `${read} || true`).catch(() => null)) !== null;
  }

  #run(file: string, script: string): Promise<string | null> {
    const name = `disk:${createHash('sha256').update(file).digest('hex').slice(0, 16)}`;
    const program = { file: 'sh', args: ['-c', script, file], environment: { LC_ALL: 'C' }, timeoutMs: answerMs };
    return this.#attempts.run(name, program);
  }
}
