/** Turns the restart counters of systemd and Docker into the number of restarts since the last look, also by an earlier agent. */

import { TimeNotes } from './time-notes.js';

export class RestartCounts {
  readonly #notes: TimeNotes;

  /** @param directory see `TimeNotes` */
  constructor(directory: string | null, kind: string) {
    this.#notes = new TimeNotes(directory, `restarts-${kind}`);
  }

  /** What has happened before the first look does not count. A counter that has fallen was reset by a start. */
  async since(id: string, total: number): Promise<number> {
    const last = await this.#notes.get(id);
    if (last !== total) await this.#notes.set(id, total);
    return last === null || total < last ? 0 : total - last;
  }

  forget(id: string): Promise<void> {
    return this.#notes.delete(id);
  }
}
