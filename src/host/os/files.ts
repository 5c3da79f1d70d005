/** Small files: bounded reads, sysfs and procfs attributes, and writes that survive a reset. */

import { type BigIntStats, constants } from 'node:fs';
import { mkdir, open, readlink, rename, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { problem } from '../../core/problem.js';

export interface FilePart {
  readonly text: string;
  /** Time of the file's last modification, wall clock. */
  readonly modifiedMs: number;
  /** True if the file is longer than `text`. */
  readonly cut: boolean;
}

/**
 * Reads at most `maxBytes` from the beginning (`head`) or the end (`tail`) of a regular file.
 * @throws the error of the file system; ENXIO if it is not a regular file
 */
export async function readPart(path: string, end: 'head' | 'tail', maxBytes: number): Promise<FilePart> {
  // Without O_NONBLOCK, opening a FIFO would wait for a writer.
  const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const stat = await file.stat();
    if (!stat.isFile()) throw Object.assign(new Error(`ENXIO: ${path} is not a regular file`), { code: 'ENXIO' });
    const position = end === 'tail' ? Math.max(0, stat.size - maxBytes) : 0;
    const buffer = Buffer.alloc(maxBytes);
    let length = 0;
    // Files in procfs and sysfs may report size 0 and return their content in several pieces.
    for (let read = -1; read !== 0 && length < maxBytes; length += read) {
      read = (await file.read(buffer, length, maxBytes - length, position + length)).bytesRead;
    }
    return { text: buffer.toString('utf8', 0, length), modifiedMs: stat.mtimeMs, cut: stat.size > maxBytes };
  } finally {
    await file.close();
  }
}

/** The kernel limits a sysfs attribute to one page. */
const maxAttributeBytes = 4_096;

/** Returns the trimmed text of an attribute in sysfs or procfs, or undefined if it cannot be read. */
export async function readAttribute(folder: string, name: string): Promise<string | undefined> {
  try {
    const file = await open(join(folder, name), 'r');
    try {
      // Without a length, Node.js 18 reads nothing.
      const { buffer, bytesRead } = await file.read(Buffer.alloc(maxAttributeBytes), 0, maxAttributeBytes);
      return buffer.toString('utf8', 0, bytesRead).trim();
    } finally {
      await file.close();
    }
  } catch {
    // An attribute that a driver does not support is missing, or exists and fails when it is read.
    return undefined;
  }
}

/** Returns the value of an attribute that holds an integer, decimal or as 0x…; undefined if it does not. */
export async function readNumberAttribute(folder: string, name: string): Promise<number | undefined> {
  const text = await readAttribute(folder, name);
  const value = Number(text);
  return text && Number.isSafeInteger(value) ? value : undefined;
}

/** Returns the last part of a link's target, which in sysfs is the name of a driver; undefined if there is no link. */
export async function readLinkName(folder: string, name: string): Promise<string | undefined> {
  return readlink(join(folder, name)).then(
    (target) => basename(target),
    () => undefined,
  );
}

/**
 * Creates a directory if it does not exist. Its parent must exist. Node's recursive mkdir is not used, because it never
 * returns if the path is below /proc.
 */
export async function makeDirectory(path: string): Promise<void> {
  try {
    await mkdir(path, { mode: 0o700 });
    // Without this, a reset could remove the directory together with everything that is stored in it later.
    await syncDirectory(dirname(path));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
}

/**
 * Replaces a small file. When this resolves, the new content survives a reset. If it rejects, the file has either its
 * old content or the new one, in full.
 * @param text is called with the mark that the file will have, see `markOf`
 */
export async function writeDurably(
  path: string,
  text: (mark: string) => string | Uint8Array,
  mode = 0o600,
): Promise<void> {
  const temporary = `${path}.new`;
  try {
    await writeSynced(temporary, text, mode);
    await rename(temporary, path);
  } catch (error) {
    // A leftover would occupy space that a full disk does not have.
    await rm(temporary, { force: true }).catch(() => undefined);
    throw error;
  }
  await syncDirectory(dirname(path));
}

/**
 * Atomically replaces a small world-readable file that need not survive a reset. Other users may own the directory, so
 * a link that they have planted at the path of the temporary file is removed, not followed.
 */
export async function publish(path: string, text: string): Promise<void> {
  const temporary = `${path}.new`;
  await rm(temporary, { force: true });
  const file = await open(temporary, 'wx');
  try {
    await file.writeFile(text);
    // A service's umask may deny access that others need.
    await file.chmod(0o644);
  } finally {
    await file.close();
  }
  await rename(temporary, path);
}

async function writeSynced(path: string, text: (mark: string) => string | Uint8Array, mode: number): Promise<void> {
  const file = await open(path, 'w', 0o600);
  try {
    if (mode !== 0o600) await file.chmod(mode);
    await file.writeFile(text(markOf(await file.stat({ bigint: true }))));
    await file.sync();
  } finally {
    await file.close();
  }
}

/**
 * Returns a mark that distinguishes a file from its copies. A copy may get the inode of the original, which is freed
 * when the original is replaced, but its birth time cannot be set. On the few file systems without a birth time, it is
 * 0.
 */
export function markOf({ ino, birthtimeNs }: BigIntStats): string {
  return `${ino}.${birthtimeNs}`;
}

export async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r');
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}

const remedies: Readonly<Record<string, string>> = {
  ENOENT: 'create the missing directory in this path, or set another stateDir',
  ENOSPC: 'free up space on its file system',
  EDQUOT: 'free up space on its file system',
  EROFS: 'mount its file system read-write, or make it writable for the service (ReadWritePaths=)',
  EACCES: 'make it writable for root, and run this as root',
  EPERM: 'make it writable for root, and run this as root',
  EMFILE: 'raise the limit on open files (LimitNOFILE=)',
  ENFILE: 'raise the limit on open files (fs.file-max)',
  ENOTDIR: 'remove the file that stands where a directory should be, or set another stateDir',
  EEXIST: 'remove the file that stands where a directory should be, or set another stateDir',
};

/** Returns an HF_STORE error that names the path, the cause and the remedy. */
export function storeError(failed: 'read' | 'write', path: string, error: unknown): HoldfastError {
  const { code, message } = error as NodeJS.ErrnoException;
  const remedy = remedies[code ?? ''] ?? 'check its file system';
  return new HoldfastError('HF_STORE', problem(`cannot ${failed} ${path}: ${code ?? message}`, remedy), {
    cause: error,
  });
}
