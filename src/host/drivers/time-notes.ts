/** Times that a driver records for each resource, and that the next agent of this boot can read. */

import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

export class TimeNotes {
  readonly #directory: string | null;
  readonly #kind: string;
  readonly #known = new Map<string, number>();

  /**
   * @param directory on an in-memory file system. Null: only this agent remembers
   * @param kind the prefix of the file names
   */
  constructor(directory: string | null, kind: string) {
    this.#directory = directory;
    this.#kind = kind;
  }

  /** Returns null if there is no note. */
  async get(id: string): Promise<number | null> {
    const known = this.#known.get(id);
    if (known !== undefined || this.#directory === null) return known ?? null;
    const text = await readFile(this.#fileIn(this.#directory, id), 'latin1').catch(() => null);
    return text === null ? null : Number.parseInt(text, 10);
  }

  async set(id: string, atMs: number): Promise<void> {
    this.#known.set(id, atMs);
    if (this.#directory === null) return;
    try {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      await writeFile(this.#fileIn(this.#directory, id), String(atMs), { mode: 0o600 });
    } catch {
      // The file system may be full. Only this agent knows then.
    }
  }

  async delete(id: string): Promise<void> {
    this.#known.delete(id);
    if (this.#directory !== null) await rm(this.#fileIn(this.#directory, id), { force: true }).catch(() => undefined);
  }

  #fileIn(directory: string, id: string): string {
    return join(directory, `${this.#kind}-${id}`);
  }
}

/** The clock of the notes, which is the same for all agents of a boot. */
export function sinceBootMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n);
}
