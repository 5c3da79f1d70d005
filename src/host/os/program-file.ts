/** Finds programs, and caches their metadata until their files change. */

import { constants } from 'node:fs';
import { access, stat } from 'node:fs/promises';

export interface ProgramFile {
  readonly path: string;
  /** Changes whenever the file changes. */
  readonly version: string;
}

/**
 * Rejects with an error whose code is the name of an errno; `EISDIR` means that it is not a regular file.
 * @param known an earlier result, whose permissions need no second check
 */
export async function findProgram(path: string, known?: ProgramFile): Promise<ProgramFile> {
  const found = await stat(path);
  if (!found.isFile()) throw Object.assign(new Error(`${path} is not a regular file`), { code: 'EISDIR' });
  const version = `${found.mtimeMs} ${found.size} ${found.ino} ${found.mode}`;
  if (version !== known?.version) await access(path, constants.X_OK);
  return { path, version };
}

/** The size limit of each cache. The metadata of further programs is read again each time. */
const maxKept = 1000;

export class KeptDescriptions<T> {
  readonly #kept = new Map<string, { readonly version: string; readonly content: Promise<T> }>();

  /** Returns the cached result of `read` for this version of the file. `read` is called again only if it failed. */
  get({ path, version }: ProgramFile, read: () => Promise<T>): Promise<T> {
    const kept = this.#kept.get(path);
    if (kept?.version === version) return kept.content;
    const entry = { version, content: read() };
    if (kept !== undefined || this.#kept.size < maxKept) this.#kept.set(path, entry);
    // The cause may be transient, such as a lack of memory, so a failure is not cached.
    entry.content.catch(() => {
      if (this.#kept.get(path) === entry) this.#kept.delete(path);
    });
    return entry.content;
  }
}
