/** The lines through which the lab talks to a guest and to its QEMU, and the guest's clock. */

import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { monotonicMs } from '../host.js';

// --- sockets that carry lines

const retryMs = 20;
const maxLineBytes = 1024 * 1024;

export interface OpenOptions {
  readonly limitMs: number;
  /** Whether the program that has to open the socket still runs. */
  readonly isAlive: () => boolean;
}

/** Connects to a Unix socket that a program is about to open. Calls `onLine` for each line. */
export async function openLineSocket(
  path: string,
  onLine: (line: string) => void,
  { limitMs, isAlive }: OpenOptions,
): Promise<Socket> {
  const endMs = monotonicMs() + limitMs;
  while (isAlive() && monotonicMs() < endMs) {
    const socket = await tryConnect(path);
    if (socket !== null) {
      readLines(socket, onLine);
      return socket;
    }
    await sleep(retryMs);
  }
  throw new Error(`no program opened ${path}`);
}

function tryConnect(path: string): Promise<Socket | null> {
  return new Promise((resolve) => {
    const socket = connect(path);
    socket.once('connect', () => resolve(socket));
    socket.once('error', () => resolve(null));
  });
}

function readLines(socket: Socket, onLine: (line: string) => void): void {
  let rest = '';
  socket.setEncoding('utf8');
  socket.on('error', () => undefined);
  socket.on('data', (text: string) => {
    const lines = (rest + text).split('\n');
    // A guest that is reset may leave a line without an end.
    rest = (lines.pop() ?? '').slice(-maxLineBytes);
    for (const line of lines) onLine(line.replace(/\r$/, ''));
  });
}

// --- shell commands in the guest

/** The most that an error quotes of a command's output. */
const maxQuoted = 300;

interface PendingCommand {
  readonly command: string;
  readonly lines: string[];
  readonly late: NodeJS.Timeout;
  readonly resolve: (output: string) => void;
  readonly reject: (error: Error) => void;
}

/** Runs shell commands through the guest's control port; the other end is guest/control. */
export class Control {
  readonly #write: (text: string) => void;
  readonly #pending = new Map<string, PendingCommand>();
  #number = 0;

  constructor(write: (text: string) => void) {
    this.#write = write;
  }

  /** Returns the command's output. Rejects if it fails or is late, or if the guest is reset meanwhile. */
  run(command: string, limitMs: number): Promise<string> {
    this.#number += 1;
    const id = String(this.#number);
    return new Promise((resolve, reject) => {
      const late = setTimeout(() => this.#end(id, new Error(`no answer within ${limitMs} ms: ${command}`)), limitMs);
      this.#pending.set(id, { command, lines: [], late, resolve, reject });
      this.#write(`${id} ${command}\n`);
    });
  }

  /** Takes a line that the guest wrote. */
  take(line: string): void {
    const [, id = '', sign, rest = ''] = /^(\d+) ([|=]) ?(.*)$/.exec(line) ?? [];
    const pending = this.#pending.get(id);
    if (pending === undefined) return;
    if (sign === '|') pending.lines.push(rest);
    else if (rest === '0') this.#end(id, null);
    else {
      const output = pending.lines.join(' / ').slice(0, maxQuoted);
      this.#end(id, new Error(`'${pending.command}' ended with ${rest}: ${output}`));
    }
  }

  /** Rejects all pending commands, because no answer will come. */
  abandon(reason: string): void {
    for (const id of [...this.#pending.keys()]) this.#end(id, new Error(reason));
  }

  #end(id: string, error: Error | null): void {
    const pending = this.#pending.get(id);
    if (pending === undefined) return;
    clearTimeout(pending.late);
    this.#pending.delete(id);
    if (error === null) pending.resolve(pending.lines.join('\n').trim());
    else pending.reject(error);
  }
}

// --- QEMU

export interface QemuEvent {
  readonly name: string;
  readonly atMs: number;
  readonly data: { readonly reason?: string };
}

interface QemuAnswer {
  readonly error?: { readonly desc: string };
  readonly return?: unknown;
}

/** QEMU's own protocol, QMP: commands to the guest, and events with the time at which each happened. */
export class Qmp {
  #socket: Socket | null = null;
  readonly #pending = new Map<number, (answer: QemuAnswer) => void>();
  #number = 0;
  readonly #onEvent: (event: QemuEvent) => void;
  readonly #limitMs: number;

  /** @param limitMs how long a command waits for its answer */
  constructor(onEvent: (event: QemuEvent) => void, limitMs = 30_000) {
    this.#onEvent = onEvent;
    this.#limitMs = limitMs;
  }

  async open(path: string, options: OpenOptions): Promise<void> {
    this.#socket = await openLineSocket(path, (line) => this.#take(line), options);
    await this.send('qmp_capabilities');
  }

  /** Returns the answer. Rejects if QEMU refuses the command or does not answer. */
  send(execute: string, args?: object): Promise<unknown> {
    this.#number += 1;
    const id = this.#number;
    return new Promise((resolve, reject) => {
      const late = setTimeout(() => {
        this.#pending.delete(id);
        reject(new Error(`QEMU does not answer ${execute}`));
      }, this.#limitMs);
      this.#pending.set(id, ({ error, return: answer }) => {
        clearTimeout(late);
        if (error === undefined) resolve(answer);
        else reject(new Error(`QEMU refuses ${execute}: ${error.desc}`));
      });
      this.#socket?.write(`${JSON.stringify({ execute, id, ...(args && { arguments: args }) })}\n`);
    });
  }

  close(): void {
    this.#socket?.destroy();
  }

  #take(line: string): void {
    const message = JSON.parse(line);
    if (message.event !== undefined) {
      const { event, timestamp, data = {} } = message;
      this.#onEvent({ name: event, atMs: instantOf(timestamp), data });
    } else if (message.QMP === undefined) {
      const answer = this.#pending.get(message.id);
      this.#pending.delete(message.id);
      answer?.(message);
    }
  }
}

/**
 * Converts QEMU's stamp, which is in the wall clock, to `monotonicMs`. The wall clock only measures the short time
 * since the event, so it does no harm if it is set at another time.
 */
function instantOf({ seconds, microseconds }: { readonly seconds: number; readonly microseconds: number }): number {
  const agoMs = Date.now() - (seconds * 1_000 + microseconds / 1_000);
  return monotonicMs() - Math.max(0, agoMs);
}

// --- the guest's clock

/** Ten readings a second for ten minutes. */
const maxReadings = 6_000;
const maxQuestions = 100;
/**
 * Two clocks run apart by at most this much. Measured: 4 ms in 60 s when idle, 30 ms with three guests on a busy host.
 */
export const rateError = 0.0005;

interface Reading {
  readonly guestMs: number;
  readonly hostMs: number;
  readonly errorMs: number;
}

/**
 * Relates the guest's CLOCK_BOOTTIME to `monotonicMs`. The host asks, and the guest answers with its clock. The clock
 * was read at some moment between question and answer, so the middle is wrong by at most half of that time.
 */
export class GuestClock {
  /** The time at which each question was asked. */
  readonly #questions = new Map<string, number>();
  #readings: Reading[] = [];
  #number = 0;

  /** Returns the question to send now. */
  ask(hostMs: number): string {
    this.#number += 1;
    this.#questions.set(String(this.#number), hostMs);
    // The oldest question was for a boot that is over, or it would have been answered.
    const [oldest] = this.#questions.keys();
    if (this.#questions.size > maxQuestions && oldest !== undefined) this.#questions.delete(oldest);
    return String(this.#number);
  }

  /** Takes an answer that came at `hostMs`. Returns false if the question was for an earlier boot. */
  answered(question: string, guestMs: number, hostMs: number): boolean {
    const askedMs = this.#questions.get(question);
    this.#questions.delete(question);
    if (askedMs === undefined) return false;
    this.#readings.push({ guestMs, hostMs: (askedMs + hostMs) / 2, errorMs: (hostMs - askedMs) / 2 });
    if (this.#readings.length > maxReadings) this.#readings.shift();
    return true;
  }

  /** Forgets everything, because a new boot has a new clock. */
  restart(): void {
    this.#questions.clear();
    this.#readings = [];
  }

  /** Converts an instant of the guest by the reading that gives the smallest error. Returns null without a reading. */
  toHost(guestMs: number): { readonly atMs: number; readonly errorMs: number } | null {
    let best: { readonly atMs: number; readonly errorMs: number } | null = null;
    for (const reading of this.#readings) {
      const errorMs = reading.errorMs + Math.abs(guestMs - reading.guestMs) * rateError;
      if (best === null || errorMs < best.errorMs) best = { atMs: reading.hostMs + guestMs - reading.guestMs, errorMs };
    }
    return best;
  }
}
