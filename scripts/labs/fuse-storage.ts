/**
 * A file system that misbehaves on command, as a network file system does when its server or the way to it has gone. It has one
 * file, `disk.img`, and is served by this process through FUSE. So this process must not touch it.
 */

import { closeSync, constants, openSync, readSync, writeSync } from 'node:fs';

/** The kernel's names for what it asks, see linux/fuse.h. */
const operations = {
  lookup: 1,
  getattr: 3,
  setattr: 4,
  open: 14,
  read: 15,
  write: 16,
  statfs: 17,
  release: 18,
  fsync: 20,
  flush: 25,
  init: 26,
  opendir: 27,
  readdir: 28,
  releasedir: 29,
  interrupt: 36,
} as const;
const transfers: readonly number[] = [operations.read, operations.write, operations.fsync];
/** FORGET and BATCH_FORGET. */
const unanswered: readonly number[] = [2, 42];
const errors = { ENOENT: 2, EINTR: 4, EIO: 5, ENOSPC: 28, ENOSYS: 38 } as const;
const headBytes = 40;
const answerHeadBytes = 16;
const mostWritten = 1 << 17;
/** The kernel refuses a shorter one, since a write has to fit. */
const messageBytes = 2 * mostWritten;
const pollMs = 2;
const slowMs = 2_000;
const rootNode = 1;
const fileNode = 2;

/**
 * `hangs`: reads and writes are not answered, but a waiting process can be killed. `sticks`: nothing is answered, and a
 * waiting process cannot be killed, as with a dead NFS server. `fails`: reads, writes and fsync return an error.
 * `full`: only writes do. `slow`: each read and each write takes two seconds.
 */
export type StorageMode = 'works' | 'hangs' | 'sticks' | 'fails' | 'full' | 'slow';

export interface FileContent {
  readonly size: number;
  read(offset: number, size: number): Buffer;
  write(offset: number, data: Buffer): void;
  /** Called for each fsync that succeeds. */
  flush?(): void;
}

interface Question {
  readonly operation: number;
  readonly id: bigint;
  readonly node: number;
  readonly body: Buffer;
  readonly askedMs: number;
}

export class FuseStorage {
  /** Has to be descriptor 3 of the shell that runs `mountCommand`, and closed there after that. */
  readonly descriptor = openSync('/dev/fuse', constants.O_RDWR | constants.O_NONBLOCK);
  readonly #content: FileContent;
  readonly #timer: NodeJS.Timeout;
  #mode: StorageMode = 'works';
  #waiting: Question[] = [];
  /** Writes of processes that were killed while they waited. */
  #late: Question[] = [];

  constructor(content: FileContent) {
    this.#content = content;
    this.#timer = setInterval(() => this.#serve(), pollMs);
  }

  /**
   * Mounts it at the directory in the shell variable $storage. libvirt live-migrates a VM only if its disk is on a file
   * system that it knows as shared, as this one appears to be.
   */
  static readonly mountCommand =
    'mount -i -t fuse.glusterfs -o fd=3,rootmode=40000,user_id=0,group_id=0,allow_other lab "$storage"';

  /** The number of those who wait for an answer. */
  get waiting(): number {
    return this.#waiting.length;
  }

  /**
   * Everybody who waits is answered as soon as it no longer hangs.
   * @param lateMs writes of processes that were killed arrive now if they are no older than this, as with TCP
   */
  behave(mode: StorageMode, lateMs = 0): void {
    this.#mode = mode;
    if (mode === 'hangs' || mode === 'sticks') return;
    const sinceMs = performance.now() - lateMs;
    for (const { askedMs, body } of this.#late.splice(0)) if (askedMs >= sinceMs) this.#write(body);
    for (const question of this.#waiting.splice(0)) this.#answer(question);
  }

  /** The kernel then lets everybody go who still waits. */
  close(): void {
    clearInterval(this.#timer);
    closeSync(this.descriptor);
  }

  #hasToWait(operation: number): boolean {
    // Closing a file does not block.
    const isClosing = operation === operations.release || operation === operations.releasedir;
    return this.#mode === 'sticks' ? !isClosing : this.#mode === 'hangs' && transfers.includes(operation);
  }

  #serve(): void {
    const message = Buffer.alloc(messageBytes);
    try {
      for (;;) this.#take(message.subarray(0, readSync(this.descriptor, message)));
    } catch {
      // There is no request, or it is not mounted.
    }
  }

  #take(message: Buffer): void {
    const operation = message.readUInt32LE(4);
    if (unanswered.includes(operation)) return;
    const question = {
      operation,
      id: message.readBigUInt64LE(8),
      node: Number(message.readBigUInt64LE(16)),
      body: Buffer.from(message.subarray(headBytes)),
      askedMs: performance.now(),
    };
    if (operation === operations.interrupt) {
      if (this.#mode === 'hangs') this.#letGo(question.body.readBigUInt64LE(0));
      return;
    }
    if (this.#hasToWait(operation)) this.#waiting.push(question);
    else if (this.#mode === 'slow' && transfers.includes(operation)) setTimeout(() => this.#answer(question), slowMs);
    else this.#answer(question);
  }

  /** A waiting process was killed. The write that was under way may still arrive. */
  #letGo(id: bigint): void {
    const at = this.#waiting.findIndex((question) => question.id === id);
    const [question] = at < 0 ? [] : this.#waiting.splice(at, 1);
    if (question === undefined) return;
    if (question.operation === operations.write) this.#late.push(question);
    this.#send(question.id, errors.EINTR);
  }

  #answer(question: Question): void {
    this.#send(question.id, this.#contentFor(question));
  }

  #send(id: bigint, content: Buffer | number): void {
    const isError = typeof content === 'number';
    const head = Buffer.alloc(answerHeadBytes);
    head.writeUInt32LE(answerHeadBytes + (isError ? 0 : content.length));
    head.writeInt32LE(isError ? -content : 0, 4);
    head.writeBigUInt64LE(id, 8);
    try {
      writeSync(this.descriptor, isError ? head : Buffer.concat([head, content]));
    } catch {
      // The process that asked has gone.
    }
  }

  #write(body: Buffer): Buffer {
    const size = body.readUInt32LE(16);
    this.#content.write(Number(body.readBigUInt64LE(8)), body.subarray(headBytes, headBytes + size));
    return numbers(size, 0);
  }

  /** Returns the answer or the number of an error. */
  #contentFor({ operation, node, body }: Question): Buffer | number {
    if (this.#mode === 'fails' && transfers.includes(operation)) return errors.EIO;
    switch (operation) {
      case operations.init:
        // The version; no read-ahead and no options.
        return numbers(7, 31, 0, 0, 0, mostWritten, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0);
      case operations.lookup:
        if (body.toString('utf8', 0, body.length - 1) !== 'disk.img') return errors.ENOENT;
        return Buffer.concat([numbers(fileNode, 0, 0, 0, 0, 0, 0, 0, 0, 0), this.#attributesOf(fileNode)]);
      case operations.getattr:
      case operations.setattr:
        return Buffer.concat([numbers(0, 0, 0, 0), this.#attributesOf(node)]);
      case operations.read:
        return this.#content.read(Number(body.readBigUInt64LE(8)), body.readUInt32LE(16));
      case operations.write:
        return this.#mode === 'full' ? errors.ENOSPC : this.#write(body);
      case operations.open:
      case operations.opendir:
        return numbers(0, 0, 0, 0);
      case operations.statfs:
        return Buffer.alloc(80);
      case operations.fsync:
        this.#content.flush?.();
        return Buffer.alloc(0);
      case operations.readdir:
      case operations.release:
      case operations.releasedir:
      case operations.flush:
        return Buffer.alloc(0);
      default:
        return errors.ENOSYS;
    }
  }

  #attributesOf(node: number): Buffer {
    const mode = node === rootNode ? 0o040755 : 0o100666;
    const size = node === rootNode ? 0 : this.#content.size;
    // The number of the file, its size, its blocks, three times; then the mode, and one link.
    return numbers(node, 0, size, 0, size / 512, 0, ...[0, 0, 0, 0, 0, 0, 0, 0, 0], mode, 1, 0, 0, 0, 4_096, 0);
  }
}

function numbers(...values: readonly number[]): Buffer {
  const buffer = Buffer.alloc(4 * values.length);
  for (const [i, value] of values.entries()) buffer.writeUInt32LE(value, 4 * i);
  return buffer;
}
