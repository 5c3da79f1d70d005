/**
 * The connection to holdfast-disk (native/heartbeat_disk), which reads and writes the heartbeat disk. It may hang for
 * ever, so nothing here waits for it.
 */

import { createConnection, type Socket } from 'node:net';

const retryMs = 1_000;
/**
 * The program answers about once a second. After this much silence, the client reconnects: a hung program keeps its
 * connection even after it is killed, while its successor may already be working.
 */
const silenceMs = 10_000;

/** The kinds of frames, see native/heartbeat_disk/connection.h. */
const kinds = { disk: 1, pulse: 2, slot: 3, round: 4, problem: 5 } as const;
const lengthBytes = 4;

export interface DiskRequest {
  /** A device, a file, or a directory. */
  readonly path: string;
  readonly clusterName: string;
  /** This node's slot. */
  readonly slot: number;
  /** The number of slots to read, with the header in block 0. */
  readonly slots: number;
}

export interface DiskAnswers {
  /** The content of another node's slot has changed. After each connect, all slots in use are reported. */
  readonly onSlot: (slot: number, content: Buffer) => void;
  /** This node's slot has changed, and not through a write of this connection. */
  readonly onOverwritten: () => void;
  /** All slots were read. `tookMs` also covers the write; null if there was none. */
  readonly onRound: (id: string, tookMs: number | null) => void;
  /** See native/heartbeat_disk/problems.h; or `connect ERROR` if the program is unreachable. */
  readonly onProblem: (problem: string) => void;
}

/** Reconnects until it is closed. */
export class HeartbeatDiskClient {
  readonly #socketPath: string;
  readonly #request: DiskRequest;
  readonly #answers: DiskAnswers;
  #socket: Socket;
  #received: Buffer = Buffer.alloc(0);
  /** The program has accepted the last pulse, or there has been none since the last round. */
  #isReady = false;
  /** Until its first round has ended, a connection reports what was in the slots before. */
  #hasRead = false;
  /** The newest pulse that has not been sent yet. */
  #waiting: Buffer | null = null;
  #retryTimer: NodeJS.Timeout | undefined;
  #silenceTimer: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(socketPath: string, request: DiskRequest, answers: DiskAnswers) {
    this.#socketPath = socketPath;
    this.#request = request;
    this.#answers = answers;
    this.#socket = this.#connect();
  }

  /** Only the newest pulse counts: it replaces one that the program has not accepted yet. */
  write(pulse: Buffer): void {
    this.#waiting = pulse;
    this.#sendWaiting();
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#retryTimer);
    clearTimeout(this.#silenceTimer);
    this.#socket.destroy();
  }

  #connect(): Socket {
    const { path, clusterName, slot, slots } = this.#request;
    this.#received = Buffer.alloc(0);
    this.#isReady = false;
    this.#hasRead = false;
    const socket = createConnection(this.#socketPath);
    socket.unref();
    socket.on('data', (data: Buffer) => this.#receive(data));
    socket.on('error', ({ code }: NodeJS.ErrnoException) => {
      // EAGAIN: the program has been hung for so long that its connection backlog is full.
      if (!this.#isClosed && code !== 'EAGAIN') this.#answers.onProblem(`connect ${code}`);
    });
    this.#silenceTimer = setTimeout(() => socket.destroy(), silenceMs).unref();
    socket.on('close', () => {
      clearTimeout(this.#silenceTimer);
      if (this.#isClosed) return;
      this.#retryTimer = setTimeout(() => {
        this.#socket = this.#connect();
      }, retryMs).unref();
    });
    socket.write(frameOf(kinds.disk, numbersOf(slot, slots), Buffer.from(`${clusterName}\0${path}`)));
    return socket;
  }

  #sendWaiting(): void {
    if (!this.#isReady || this.#waiting === null) return;
    this.#socket.write(frameOf(kinds.pulse, this.#waiting));
    this.#isReady = false;
    this.#waiting = null;
  }

  #receive(data: Buffer): void {
    this.#silenceTimer?.refresh();
    this.#received = Buffer.concat([this.#received, data]);
    while (this.#received.length > lengthBytes && !this.#isClosed) {
      const end = lengthBytes + this.#received.readUInt32LE();
      if (this.#received.length < end) return;
      const frame = this.#received.subarray(lengthBytes, end);
      this.#received = this.#received.subarray(end);
      this.#take(frame.readUInt8(), frame.subarray(1));
    }
  }

  #take(kind: number, content: Buffer): void {
    if (kind === kinds.slot) {
      const slot = content.readUInt32LE();
      if (slot !== this.#request.slot) this.#answers.onSlot(slot, content.subarray(4));
      else if (this.#hasRead) this.#answers.onOverwritten();
      return;
    }
    this.#hasRead ||= kind === kinds.round;
    this.#isReady = true;
    this.#sendWaiting();
    const tookUs = kind === kinds.round ? content.readUInt32LE() : 0;
    if (kind === kinds.round) this.#answers.onRound(content.toString('hex', 4), tookUs === 0 ? null : tookUs / 1_000);
    else this.#answers.onProblem(content.toString());
  }
}

function frameOf(kind: number, ...content: readonly Buffer[]): Buffer {
  const bytes = content.reduce((sum, { length }) => sum + length, 1);
  const head = Buffer.alloc(lengthBytes + 1);
  head.writeUInt32LE(bytes);
  head.writeUInt8(kind, lengthBytes);
  return Buffer.concat([head, ...content]);
}

function numbersOf(...numbers: readonly number[]): Buffer {
  const buffer = Buffer.alloc(4 * numbers.length);
  for (const [i, number] of numbers.entries()) buffer.writeUInt32LE(number, 4 * i);
  return buffer;
}
