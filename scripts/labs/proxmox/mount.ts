/** Serves the FUSE requests for /etc/pve of one boot of a node. The layouts are those of linux/fuse.h. */

import { constants } from 'node:os';
import { log } from './cluster.js';
import { generatedFiles, type Host } from './host.js';
import { FsError, guestFileAt } from './tree.js';

// biome-ignore format: a table
const opcodes = {
  lookup: 1, forget: 2, getattr: 3, setattr: 4, readlink: 5, mkdir: 9, unlink: 10, rmdir: 11, rename: 12, open: 14,
  read: 15, write: 16, statfs: 17, release: 18, fsync: 20, flush: 25, init: 26, opendir: 27, readdir: 28,
  releasedir: 29, create: 35, interrupt: 36, batchForget: 42,
} as const;
type Operation = keyof typeof opcodes;
const operations = new Map(Object.entries(opcodes).map(([name, code]) => [Number(code), name as Operation]));
/** Interrupts are ignored, so that not even SIGKILL ends a waiting process, and its change still takes place. */
const unanswered = new Set<Operation | undefined>(['forget', 'batchForget', 'interrupt']);
const changes = new Set<Operation | undefined>(['setattr', 'mkdir', 'unlink', 'rmdir', 'rename', 'write', 'create']);
const neverWaiting = new Set<Operation | undefined>(['init', 'release', 'releasedir', 'flush']);
const setattrBits = { modeOrOwner: 0b111, size: 1 << 3, mtime: 1 << 5, mtimeNow: 1 << 8 } as const;
const directIo = 1;
const bigWrites = 1 << 5;
const empty = Buffer.alloc(0);

interface Request {
  readonly operation: Operation | undefined;
  readonly unique: bigint;
  readonly inode: number;
  readonly body: Buffer;
}

export class Mount {
  readonly #host: Host;
  readonly #send: (reply: Buffer) => void;
  /** Like pmxcfs, it works by path: an open file that is replaced shows the new content. */
  readonly #paths = new Map([[1, '']]);
  /** By path, with a slash after directories: the kernel does not let an inode change its type. */
  readonly #inodes = new Map([['/', 1]]);
  #input = empty;
  #waiting: Request[] = [];

  constructor(host: Host, send: (reply: Buffer) => void) {
    this.#host = host;
    this.#send = send;
  }

  receive(bytes: Buffer): void {
    this.#input = Buffer.concat([this.#input, bytes]);
    while (this.#input.length >= 4 && this.#input.length >= this.#input.readUInt32LE(0)) {
      const message = this.#input.subarray(0, this.#input.readUInt32LE(0));
      this.#input = this.#input.subarray(message.length);
      const operation = operations.get(message.readUInt32LE(4));
      if (unanswered.has(operation)) continue;
      const inode = message.readUInt32LE(16);
      this.#waiting.push({ operation, unique: message.readBigUInt64LE(8), inode, body: message.subarray(40) });
    }
    this.serve();
  }

  /** Answers the requests that need not wait any longer. */
  serve(): void {
    for (const request of this.#waiting.splice(0)) {
      const waits = changes.has(request.operation) ? this.#host.writesWait : this.#host.readsWait;
      if (waits && !neverWaiting.has(request.operation)) this.#waiting.push(request);
      else this.#answer(request);
    }
  }

  #answer(request: Request): void {
    const head = Buffer.alloc(16);
    let content: Buffer = empty;
    try {
      content = changes.has(request.operation) ? this.#change(request) : this.#query(request);
    } catch (error) {
      if (!(error instanceof FsError)) throw error;
      head.writeInt32LE(-constants.errno[error.code], 4);
    }
    head.writeUInt32LE(head.length + content.length);
    head.writeBigUInt64LE(request.unique, 8);
    this.#send(Buffer.concat([head, content]));
  }

  #query({ operation, inode, body }: Request): Buffer {
    const path = this.#paths.get(inode) ?? '';
    switch (operation) {
      case 'init':
        return words(7, 31, 0, bigWrites, 0, 1 << 17, 1, ...Array<number>(9).fill(0));
      case 'lookup':
        return this.#entry(childOf(path, body, 0));
      case 'getattr':
        return Buffer.concat([words(0, 0, 0, 0), this.#attributes(path, inode)]);
      case 'readlink':
        return Buffer.from(`nodes/${this.#host.name}`);
      case 'open':
      case 'opendir':
        return words(0, 0, operation === 'open' ? directIo : 0, 0);
      case 'read': {
        const offset = body.readUInt32LE(8);
        return Buffer.from((this.#find(path).data ?? '').slice(offset, offset + body.readUInt32LE(16)), 'latin1');
      }
      case 'readdir':
        return this.#listing(path, body.readUInt32LE(8), body.readUInt32LE(16));
      case 'statfs':
        return Buffer.alloc(80);
      case 'release':
      case 'releasedir':
      case 'flush':
      case 'fsync':
        return empty;
      default:
        throw new FsError('ENOSYS');
    }
  }

  #change({ operation, inode, body }: Request): Buffer {
    const { node, cluster, name } = this.#host;
    const tree = this.#host.writable();
    const own = this.#paths.get(inode) ?? '';
    const nameAt = operation === 'create' ? 16 : operation === 'mkdir' || operation === 'rename' ? 8 : 0;
    const path = operation === 'write' || operation === 'setattr' ? own : childOf(own, body, nameAt);
    if (path === 'local' || generatedFiles.includes(path)) throw new FsError('EACCES');
    let reply: Buffer = empty;
    if (operation === 'create' || operation === 'mkdir') {
      tree.create(path, operation === 'create' ? '' : null, node);
      reply = Buffer.concat([this.#entry(path), operation === 'create' ? words(0, 0, directIo, 0) : empty]);
    } else if (operation === 'write') {
      const [old, offset, data] = [this.#find(path).data ?? '', body.readUInt32LE(8), body.toString('latin1', 40)];
      tree.write(path, old.slice(0, offset).padEnd(offset, '\0') + data + old.slice(offset + data.length), node);
      reply = words(data.length, 0);
    } else if (operation === 'setattr') {
      this.#setAttributes(path, body);
      reply = Buffer.concat([words(0, 0, 0, 0), this.#attributes(path, inode)]);
    } else if (operation === 'rename') {
      this.#rename(path, childOf(this.#paths.get(body.readUInt32LE(0)) ?? '', body, body.indexOf(0, nameAt) + 1));
    } else tree.remove(path);
    cluster.foreignChanges.push(`${name} ${operation} ${path}`);
    return reply;
  }

  #setAttributes(path: string, body: Buffer): void {
    const { node, cluster } = this.#host;
    const [valid, size] = [body.readUInt32LE(0), body.readUInt32LE(16)];
    if (valid & setattrBits.modeOrOwner) throw new FsError('EPERM');
    if (valid & setattrBits.size) {
      cluster.tree.write(path, (this.#find(path).data ?? '').slice(0, size).padEnd(size, '\0'), node);
    } else if (valid & setattrBits.mtime) {
      const mtimeMs = valid & setattrBits.mtimeNow ? Date.now() : 1_000 * body.readUInt32LE(40);
      cluster.tree.touch(path, mtimeMs, node, cluster.times.lockExpiryMs);
    }
  }

  #rename(from: string, to: string): void {
    const { node, name, habits, cluster } = this.#host;
    const { data } = this.#find(from);
    cluster.tree.rename(from, to, node);
    const slash = data === null ? '/' : '';
    const inode = this.#inodeOf(from + slash);
    this.#inodes.delete(from + slash);
    this.#inodes.set(to + slash, inode);
    this.#paths.set(inode, to);
    if (guestFileAt(from) === null) return;
    log(`${name} renames ${from} to ${to}`);
    if (typeof habits.undoNextRenameMs !== 'number') return;
    setTimeout(() => {
      if (cluster.tree.get(to) === undefined) return;
      cluster.tree.remove(to);
      cluster.tree.write(from, data, 0);
      log(`the rename of ${from} is undone`);
    }, habits.undoNextRenameMs);
    habits.undoNextRenameMs = null;
  }

  #find(path: string): { readonly data: string | null; readonly mtimeMs: number } {
    if (path !== '' && this.#host.isEmpty) throw new FsError('ENOENT');
    if (path === 'local') return { data: `nodes/${this.#host.name}`, mtimeMs: 0 };
    if (generatedFiles.includes(path)) return { data: this.#host.generate(path), mtimeMs: 0 };
    const entry = this.#host.view.get(path);
    if (entry === undefined) throw new FsError('ENOENT');
    return entry;
  }

  #inodeOf(key: string): number {
    const inode = this.#inodes.get(key) ?? this.#paths.size + 1;
    this.#inodes.set(key, inode);
    this.#paths.set(inode, key.replace(/\/$/, ''));
    return inode;
  }

  /** All timeouts are 0, so the kernel caches nothing. */
  #entry(path: string): Buffer {
    const inode = this.#inodeOf(this.#find(path).data === null ? `${path}/` : path);
    return Buffer.concat([words(inode, ...Array<number>(9).fill(0)), this.#attributes(path, inode)]);
  }

  #attributes(path: string, inode: number): Buffer {
    const { data, mtimeMs } = this.#find(path);
    const isWritable = this.#host.isQuorate && !generatedFiles.includes(path);
    const mode = (path === 'local' ? 0o120555 : data === null ? 0o040555 : 0o100440) | (isWritable ? 0o200 : 0);
    // pmxcfs keeps whole seconds.
    const time = Math.floor(mtimeMs / 1_000);
    return words(inode, 0, data?.length ?? 0, 0, 0, 0, time, 0, time, 0, time, 0, 0, 0, 0, mode, 1, 0, 0, 0, 4_096, 0);
  }

  #listing(path: string, offset: number, maxBytes: number): Buffer {
    const own = path === '' ? [...generatedFiles, 'local'] : [];
    const names = this.#host.isEmpty ? [] : [...own, ...this.#host.view.list(path)];
    let listing = empty;
    for (const [i, name] of names.slice(offset).entries()) {
      const padded = Buffer.from(name.padEnd(8 * Math.ceil(name.length / 8), '\0'), 'latin1');
      // The inode and the type are left unknown.
      const longer = Buffer.concat([listing, words(0xffffffff, 0, offset + i + 1, 0, name.length, 0), padded]);
      if (longer.length > maxBytes) break;
      listing = longer;
    }
    return listing;
  }
}

function childOf(directory: string, body: Buffer, at: number): string {
  const name = body.toString('latin1', at, body.indexOf(0, at));
  return directory === '' ? name : `${directory}/${name}`;
}

function words(...values: readonly number[]): Buffer {
  return Buffer.from(Uint32Array.from(values).buffer);
}
