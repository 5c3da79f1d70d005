/**
 * The Unix socket of the status server: its file, the permissions of its clients, and the rate at which they are read.
 */

import { chmodSync, lstatSync, mkdirSync, readFileSync, unlinkSync } from 'node:fs';
import { createConnection, type Server, type Socket } from 'node:net';
import { dirname } from 'node:path';
import { Duplex } from 'node:stream';
import { HoldfastError } from '../core/errors.js';
import { Turns } from './turns.js';

/** A socket address has 108 bytes for the path and a final NUL (unix(7)). libuv silently truncates a longer path. */
const maxPathBytes = 107;

/**
 * Makes `server` listen on `path`, and lets every user connect. Replaces the stale socket of a dead agent.
 * @throws HF_EXISTS if another agent listens there; HF_CONFIG if the path cannot be used
 */
export async function listenOnSocket(server: Server, path: string): Promise<void> {
  if (Buffer.byteLength(path) > maxPathBytes) {
    const message = `the socket path ${path} is longer than ${maxPathBytes} bytes: configure a shorter one`;
    throw new HoldfastError('HF_CONFIG', message);
  }
  try {
    mkdirSync(dirname(path), { recursive: true, mode: 0o755 });
    try {
      await listen(server, path);
    } catch (error) {
      if (codeOf(error) !== 'EADDRINUSE') throw error;
      await removeStale(path);
      await listen(server, path);
    }
    chmodSync(path, 0o666);
  } catch (error) {
    // So that the caller can try again.
    if (server.listening) server.close();
    if (error instanceof HoldfastError) throw error;
    throw new HoldfastError('HF_CONFIG', `cannot listen on ${path} (${codeOf(error)}): check its directory`, {
      cause: error,
    });
  }
}

function listen(server: Server, path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen(path, () => {
      server.removeListener('error', reject);
      resolve();
    });
  });
}

async function removeStale(path: string): Promise<void> {
  if (lstatSync(path, { throwIfNoEntry: false })?.isSocket() === false) {
    throw new HoldfastError('HF_CONFIG', `${path} exists and is not a socket: remove it, or configure another path`);
  }
  if (await hasListener(path)) {
    const message = `another holdfastd is listening on ${path}: stop it, or configure another socket`;
    throw new HoldfastError('HF_EXISTS', message);
  }
  try {
    unlinkSync(path);
  } catch (error) {
    if (codeOf(error) !== 'ENOENT') throw error;
  }
}

/** Also returns true for a process that is stopped, or whose backlog is full (EAGAIN). */
function hasListener(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = createConnection(path);
    probe.once('connect', () => {
      probe.destroy();
      resolve(true);
    });
    probe.once('error', (error) => resolve(!['ECONNREFUSED', 'ENOENT'].includes(codeOf(error))));
  });
}

function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : 'unknown error';
}

/** The process that opened a connection, according to SO_PEERCRED. The pid is 0 if it is in another pid namespace. */
export interface ClientCredentials {
  readonly pid: number;
  readonly uid: number;
  readonly gid: number;
}

/** Returns the text of /proc/PID/status, or null if the process has ended. */
export function readProcessStatus(pid: number): string | null {
  try {
    return readFileSync(`/proc/${pid}/status`, 'utf8');
  } catch {
    return null;
  }
}

/**
 * Returns true if the client may make changes: as root, or as a member of the admin group. SO_PEERCRED does not include
 * the supplementary groups, so they are read from the process. Its effective uid (the second of four) must still be
 * that of the client, because the pid may have been reused.
 */
export function mayChange(
  client: ClientCredentials,
  adminGid: number | undefined,
  read: (pid: number) => string | null,
): boolean {
  if (client.uid === 0) return true;
  if (adminGid === undefined) return false;
  if (client.gid === adminGid) return true;
  if (client.pid <= 0) return false;
  const status = read(client.pid);
  if (status === null || numbersOf(status, 'Uid')[1] !== client.uid) return false;
  return numbersOf(status, 'Groups').includes(adminGid);
}

/** Returns the text of /proc/PID/loginuid, or null if it cannot be read. */
export function readLoginUid(pid: number): string | null {
  try {
    return readFileSync(`/proc/${pid}/loginuid`, 'utf8');
  } catch {
    return null;
  }
}

/** The kernel's value for a process that belongs to no login. */
const noLogin = 4_294_967_295;

/**
 * Returns the id of the user who logged in, and who may since have become root with sudo. Null if the client belongs to
 * no login, such as a system service.
 */
export function loginOf({ pid }: ClientCredentials, read: (pid: number) => string | null): number | null {
  const text = pid > 0 ? read(pid)?.trim() : undefined;
  return text === undefined || !/^\d{1,10}$/.test(text) || Number(text) === noLogin ? null : Number(text);
}

/** Returns the numbers of a line such as `Uid:\t0\t0\t0\t0`. */
function numbersOf(status: string, field: string): readonly number[] {
  const line = status.split('\n').find((each) => each.startsWith(`${field}:`));
  const values = line?.slice(field.length + 1).trim();
  return values === undefined || values === '' ? [] : values.split(/\s+/).map(Number);
}

/**
 * Bytes that the HTTP parser receives in one turn. Node would read 64 KiB and parse them in one go. That can be 3600
 * short requests, and each takes 60 µs even if it is ignored.
 */
const sliceBytes = 512;

/** The time and the bytes that a client may still send after its last answer. */
const linger = { ms: 1_000, bytes: 1_048_576 } as const;

/** How often a client that has stopped sending is checked for whether it is still there. */
const probeIntervalMs = 250;

/** A connection that delivers one slice of bytes per turn. */
export class SlicedConnection extends Duplex {
  readonly #socket: Socket;
  readonly #turns: Turns;
  readonly #uid: number;
  readonly #job = () => this.#take();
  #wanted = false;
  /** Bytes that may still be discarded after the last answer; null before it. */
  #discard: number | null = null;

  constructor(socket: Socket, turns = new Turns(), uid = 0) {
    super({ readableHighWaterMark: sliceBytes });
    this.#socket = socket;
    this.#turns = turns;
    this.#uid = uid;
    socket.on('readable', () => this.#schedule());
    socket.on('timeout', () => this.emit('timeout'));
    socket.once('end', () => (this.#discard === null ? this.#onEnd() : this.#destroyIfDone()));
    socket.once('error', (error) => this.destroy(error));
    socket.once('close', () => this.destroy());
  }

  /**
   * The client has either gone, or only closed its sending side and awaits its answer. An empty write tells them apart,
   * because it fails on a Unix socket whose peer is closed.
   */
  #onEnd(): void {
    this.push(null);
    const probe = setInterval(() => {
      if (this.#socket.writable && this.#socket.writableLength === 0) this.#socket.write('');
    }, probeIntervalMs);
    this.#socket.once('close', () => clearInterval(probe));
  }

  #schedule(): void {
    if (!this.destroyed) this.#turns.add(this.#uid, this.#job);
  }

  #take(): void {
    if (this.#discard !== null) {
      const discarded: unknown = this.#socket.read();
      if (Buffer.isBuffer(discarded)) this.#discard -= discarded.length;
      if (this.#discard < 0) this.destroy();
    } else if (this.#wanted) this.#slice();
  }

  #slice(): void {
    const slice: unknown = this.#socket.read(Math.min(sliceBytes, this.#socket.readableLength));
    if (slice === null) return;
    this.#wanted = false;
    this.push(slice);
  }

  override _read(): void {
    this.#wanted = true;
    this.#schedule();
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: (error?: Error | null) => void): void {
    this.#socket.write(chunk, done);
  }

  override _final(done: (error?: Error | null) => void): void {
    this.#socket.end(done);
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#turns.remove(this.#uid, this.#job);
    this.#socket.destroy();
    done(error);
  }

  /** The net.Socket method that node:http uses to end idle connections. */
  setTimeout(timeoutMs: number, listener?: () => void): this {
    if (listener !== undefined) this.once('timeout', listener);
    this.#socket.setTimeout(timeoutMs);
    return this;
  }

  /**
   * The net.Socket method that node:http uses to end a connection after the last answer. If a Unix socket is closed
   * with unread bytes, a client that is still sending gets ECONNRESET instead of the answer. So they are drained first.
   */
  destroySoon(): void {
    if (this.destroyed || this.#discard !== null) return;
    this.#discard = linger.bytes;
    const timer = setTimeout(() => this.destroy(), linger.ms);
    this.once('close', () => clearTimeout(timer));
    this.end(() => this.#destroyIfDone());
    this.#schedule();
  }

  /** Destroys the connection once the answer is sent and the client has ended its side. */
  #destroyIfDone(): void {
    if (this.writableFinished && this.#socket.readableEnded) this.destroy();
  }
}
