/** Finds programs, and keeps what they say about themselves until their files change. */

import { constants } from 'node:fs';
import { access, stat } from 'node:fs/promises';

export interface ProgramFile {
  readonly path: string;
  /** Changes whenever the file changes. */
  readonly version: string;
}

/** Rejects with an error that has the name of an errno as its code; `EISDIR` means that it is no regular file. */
export async function findProgram(path: string): Promise<ProgramFile> {
  const found = await stat(path);
  if (!found.isFile()) throw Object.assign(new Error(`${path} is not a regular file`), { code: 'EISDIR' });
  await access(path, constants.X_OK);
  return { path, version: `${found.mtimeMs} ${found.size} ${found.ino} ${found.mode}` };
}

/** Limit of each cache. What further programs say is read anew each time. */
const maxKept = 1000;

export class KeptDescriptions<T> {
  readonly #kept = new Map<string, { readonly version: string; readonly content: Promise<T> }>();

  /** Returns what `read` has returned for this version of the file. It is called again only if it has failed. */
  get({ path, version }: ProgramFile, read: () => Promise<T>): Promise<T> {
    const kept = this.#kept.get(path);
    if (kept?.version === version) return kept.content;
    const entry = { version, content: read() };
    if (kept !== undefined || this.#kept.size < maxKept) this.#kept.set(path, entry);
    // The reason may be temporary, such as a lack of memory, so a failure is not kept.
    entry.content.catch(() => {
      if (this.#kept.get(path) === entry) this.#kept.delete(path);
    });
    return entry.content;
  }
}
