/** Reads from VM disks to check whether they answer. The read runs in another process, because it may hang for ever. */

import { createHash } from 'node:crypto';
import type { CommandRunner } from '../os/process.js';
import { Inspections, NoAnswer } from './inspections.js';

/** `unknown`: it cannot be probed, or the probe was refused for a reason that need not affect a running VM. */
export type ProbeResult = 'works' | 'fails' | 'hangs' | 'unknown';

/**
 * Bypasses the cache. An in-memory file system refuses that, but has no I/O path that could break. That excuses no
 * device, although /dev is one.
 */
const read =
  'dd if="$0" of=/dev/null bs=4096 count=1 iflag=direct status=none || { [ ! -b "$0" ] && [ "$(stat --file-system --format=%T "$0")" = tmpfs ]; }';

export class DiskReads {
  readonly #inspections: Inspections;

  constructor(run?: CommandRunner) {
    this.#inspections = new Inspections(run);
  }

  /** A read that could not be started counts as failed. */
  probe(file: string): Promise<ProbeResult> {
    const name = `disk:${createHash('sha256').update(file).digest('hex').slice(0, 16)}`;
    return this.#inspections.run(name, ['sh', '-c', read], [file]).then(
      ({ status }) => (status === 0 ? 'works' : 'fails'),
      (error: unknown) => (error instanceof NoAnswer ? 'hangs' : 'fails'),
    );
  }

  async works(file: string): Promise<boolean> {
    return (await this.probe(file)) === 'works';
  }
}
