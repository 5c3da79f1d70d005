/** Has the files from before a change for as long as that lasts, so that one that was killed can be undone. */

import { createHash } from 'node:crypto';
import { readFile, rm } from 'node:fs/promises';
import { decodeToken, encodeToken } from '../../host/corosync/setup.js';
import { storeError, writeDurably } from '../../host/os/files.js';
import type { Files } from './rollout.js';

/** A token, and then the digest of each set of files that the change may have left on this node, one per line. */
const path = '/etc/corosync/holdfast-undo';

export class UndoFile {
  readonly before: Files;
  readonly #digests: string[];

  constructor(before: Files, digests = [digestOf(before)]) {
    this.before = before;
    this.#digests = digests;
  }

  /** Returns null if there is none, or if this node's files have changed since: an undo would then revert that too. */
  static async read(present: Files): Promise<UndoFile | null> {
    const text = await readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return '';
      throw storeError('read', path, error);
    });
    const [token = '', ...digests] = text.split('\n');
    return digests.includes(digestOf(present)) ? new UndoFile(decodeToken(token), digests) : null;
  }

  static remove(): Promise<void> {
    return rm(path, { force: true });
  }

  /** Call this before any node gets these files. */
  async note(files: Files): Promise<void> {
    this.#digests.push(digestOf(files));
    const text = [encodeToken({ ...this.before, with: [] }), ...this.#digests].join('\n');
    await writeDurably(path, () => text, 0o600).catch((error) => Promise.reject(storeError('write', path, error)));
  }
}

/** Leaves out the key. It is installed a moment before corosync.conf, whose version rises with each change. */
function digestOf({ conf }: Files): string {
  return createHash('sha256').update(conf.text).digest('hex');
}
