/** The content of /etc/pve, with the rules that pmxcfs applies to changes. Paths are relative, and '' is the root. */

import { posix } from 'node:path';

export type Errno = 'EPERM' | 'ENOENT' | 'EACCES' | 'EEXIST' | 'EFBIG' | 'ENOSYS' | 'ENOTEMPTY';

export class FsError extends Error {
  constructor(readonly code: Errno) {
    super(code);
  }
}

export interface Entry {
  /** The bytes of a file as latin1; null for a directory. */
  readonly data: string | null;
  readonly mtimeMs: number;
  readonly version: number;
  /** The node that made the last change; 0 for a test. */
  readonly writer: number;
}

export interface GuestFile {
  readonly id: number;
  readonly node: number;
  readonly type: 'qemu' | 'lxc';
  readonly path: string;
}

export function guestFileAt(path: string): GuestFile | null {
  const [, node, folder, id] = /^nodes\/node(\d+)\/(qemu-server|lxc)\/([1-9]\d*)\.conf$/.exec(path) ?? [];
  return id === undefined
    ? null
    : { id: Number(id), node: Number(node), type: folder === 'lxc' ? 'lxc' : 'qemu', path };
}

export function guestPath({ id, type }: Pick<GuestFile, 'id' | 'type'>, node: number): string {
  return `nodes/node${node}/${type === 'lxc' ? 'lxc' : 'qemu-server'}/${id}.conf`;
}

const parentOf = (path: string) => posix.dirname(path).replace(/^\.$/, '');
const maxFileBytes = 1 << 20;

export class Tree {
  #entries = new Map<string, Entry>([['', { data: null, mtimeMs: Date.now(), version: 0, writer: 0 }]]);
  #version = 0;
  /** Changes whenever a guest's file does. */
  guestsVersion = 0;

  copy(): Tree {
    const copy = new Tree();
    copy.#entries = new Map(this.#entries);
    copy.guestsVersion = this.guestsVersion;
    return copy;
  }

  get(path: string): Entry | undefined {
    return this.#entries.get(path);
  }

  read(path: string): string | null {
    return this.get(path)?.data ?? null;
  }

  list(directory: string): string[] {
    const paths = [...this.#entries.keys()].filter((path) => path !== '' && parentOf(path) === directory);
    return paths.map((path) => posix.basename(path));
  }

  guests(): GuestFile[] {
    return [...this.#entries.keys()].flatMap((path) => guestFileAt(path) ?? []);
  }

  guest(id: number): GuestFile | undefined {
    return this.guests().find((guest) => guest.id === id);
  }

  create(path: string, data: string | null, writer: number): void {
    if (this.#entries.has(path)) throw new FsError('EEXIST');
    this.write(path, data, writer);
  }

  write(path: string, data: string | null, writer: number, mtimeMs = Date.now()): void {
    this.#checkPlace(path, path);
    if (data !== null && data.length > maxFileBytes) throw new FsError('EFBIG');
    this.#entries.set(path, { data, mtimeMs, version: this.#count(path), writer });
  }

  remove(path: string): void {
    if (!this.#entries.has(path)) throw new FsError('ENOENT');
    if (this.list(path).length > 0) throw new FsError('ENOTEMPTY');
    this.#entries.delete(path);
    this.#count(path);
  }

  rename(from: string, to: string, writer: number): void {
    const entry = this.get(from);
    if (entry === undefined) throw new FsError('ENOENT');
    this.#checkPlace(to, from);
    this.remove(from);
    this.write(to, entry.data, writer);
  }

  /** Only its owner can renew a lock. The time 0 removes a lock that has expired, but fails all the same. */
  touch(path: string, mtimeMs: number, writer: number, lockExpiryMs: number): void {
    const entry = this.get(path);
    if (entry === undefined) throw new FsError('ENOENT');
    if (entry.data === null && parentOf(path) === 'priv/lock') {
      if (mtimeMs === 0 && Date.now() - entry.mtimeMs > lockExpiryMs) this.remove(path);
      const isOlder = Math.floor(mtimeMs / 1_000) < Math.floor(entry.mtimeMs / 1_000);
      if (isOlder || entry.writer !== writer) throw new FsError('EACCES');
    }
    this.write(path, entry.data, writer, mtimeMs);
  }

  /** A guest id exists once, so a file may only take it from `source`. */
  #checkPlace(path: string, source: string): void {
    if (this.get(parentOf(path))?.data !== null) throw new FsError('ENOENT');
    const id = guestFileAt(path)?.id;
    const other = id === undefined ? undefined : this.guest(id)?.path;
    if (other !== undefined && other !== path && other !== source) throw new FsError('EEXIST');
  }

  #count(path: string): number {
    if (guestFileAt(path) !== null) this.guestsVersion++;
    return ++this.#version;
  }
}
