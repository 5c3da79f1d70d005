/**
 * One connection to a bus. It reads defensively: any local user can send it as many and as large messages as the bus
 * allows, and the agent's heartbeat runs in the same event loop.
 */

import { createConnection, type Socket } from 'node:net';
import { setImmediate as turn } from 'node:timers/promises';
import { decodeMessage, encodeCall, type Message, type Method, theBus } from './messages.js';

/** After reading for this long, the connection yields to the event loop. */
const sliceMs = 2;
/** Only the path in a header can be long. The paths of our services are not. */
const maxFieldsBytes = 16 * 1024;
/** A list of 5000 units fits, and takes about 50 ms to decode. */
export const maxBodyBytes = 1024 * 1024;
const skippedBytes = 16 * 1024;
const maxLineBytes = 1024;

export class Connection {
  readonly #socket: Socket;
  /** Why the connection ended. */
  #reason = 'the bus closed the connection';
  /** Called when there is more to read, or the connection has ended. */
  #wake: () => void = () => undefined;
  /** When this connection began to read in the current turn of the event loop. */
  #sliceStartMs = 0;
  #serial = 0;

  private constructor(socketPath: string) {
    this.#socket = createConnection(socketPath);
    this.#socket.on('readable', () => this.#wake());
    // Neither `end` nor `error` is always emitted, but `close` is.
    this.#socket.on('close', () => this.#wake());
    this.#socket.on('error', (error: NodeJS.ErrnoException) => {
      this.#reason = error.code ?? error.message;
    });
  }

  /** Connects to the bus and authenticates. Rejects with an Error that gives the reason. */
  static async open(socketPath: string, timeoutMs: number): Promise<Connection> {
    const connection = new Connection(socketPath);
    const timer = setTimeout(() => connection.close(`no answer within ${timeoutMs / 1000} s`), timeoutMs);
    try {
      await connection.#logIn();
      return connection;
    } catch (error) {
      connection.close('');
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }

  /** Delivers all messages, one by one. Resolves with the reason when the connection ends. */
  async receive(take: (message: Message) => void): Promise<string> {
    try {
      for (;;) take(await this.#next());
    } catch (error) {
      this.close((error as Error).message);
      return this.#reason;
    }
  }

  /**
   * Sends a call, and returns the serial number that the reply will carry. @throws DBusError if an argument is invalid
   */
  send(method: Method): number {
    const serial = (this.#serial % 0xffff_ffff) + 1;
    this.#socket.write(encodeCall(method, serial));
    this.#serial = serial;
    return serial;
  }

  close(reason: string): void {
    if (!this.#socket.destroyed) this.#reason = reason;
    this.#socket.destroy();
  }

  async #logIn(): Promise<void> {
    const userId = Buffer.from(String(process.getuid?.() ?? 0)).toString('hex');
    this.#socket.write(`\0AUTH EXTERNAL ${userId}\r\n`);
    const answer = await this.#readLine();
    if (!answer.startsWith('OK')) throw new Error(`the bus rejects this user: ${answer}`);
    this.#socket.write('BEGIN\r\n');
    const serial = this.send({ ...theBus, member: 'Hello' });
    for (;;) {
      const message = await this.#next();
      if (message.replySerial !== serial) continue;
      if (message.type === 'error') throw new Error(String(message.body()[0] ?? message.errorName));
      return;
    }
  }

  /** Reads the next message. Skips those that cannot be meant for this process. */
  async #next(): Promise<Message> {
    for (;;) {
      if (performance.now() - this.#sliceStartMs > sliceMs) {
        // Left to itself, Node would read megabytes before handling other events.
        await turn();
        this.#sliceStartMs = performance.now();
      }
      const start = await this.#read(16);
      const isLittleEndian = start[0] === 'l'.charCodeAt(0);
      const lengthAt = (at: number) => (isLittleEndian ? start.readUInt32LE(at) : start.readUInt32BE(at));
      const bodyBytes = lengthAt(4);
      const fieldsBytes = Math.ceil(lengthAt(12) / 8) * 8;
      if (fieldsBytes > maxFieldsBytes) {
        await this.#skip(fieldsBytes + bodyBytes);
        continue;
      }
      const fields = await this.#read(fieldsBytes);
      if (bodyBytes <= maxBodyBytes) {
        return decodeMessage(Buffer.concat([start, fields, await this.#read(bodyBytes)]));
      }
      await this.#skip(bodyBytes);
      return { ...decodeMessage(Buffer.concat([start, fields])), body: refuseLongBody };
    }
  }

  async #skip(bytes: number): Promise<void> {
    for (let left = bytes; left > 0; left -= skippedBytes) await this.#read(Math.min(left, skippedBytes));
  }

  async #readLine(): Promise<string> {
    let line = '';
    while (!line.endsWith('\r\n')) {
      if (line.length > maxLineBytes) throw new Error('this is not a D-Bus socket');
      line += (await this.#read(1)).toString('latin1');
    }
    return line.trimEnd();
  }

  async #read(bytes: number): Promise<Buffer> {
    for (;;) {
      const data: Buffer | null = bytes === 0 ? Buffer.alloc(0) : this.#socket.read(bytes);
      // At its end, the stream returns what is left.
      if (data?.length === bytes) return data;
      if (this.#socket.destroyed) throw new Error(this.#reason);
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }
}

function refuseLongBody(): never {
  throw new Error(`the reply is longer than ${maxBodyBytes} bytes`);
}
