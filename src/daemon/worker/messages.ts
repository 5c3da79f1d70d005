/**
 * The messages between the agent and a worker. The worker reads its stdin in its event loop. It writes to its stdout, and
 * reads there the replies that it blocks for. Both ends always come from the same build.
 */

import type { Readable } from 'node:stream';
import { deserialize, serialize } from 'node:v8';
import type { Work } from '../../control/work.js';
import { type ErrorCode, HoldfastError } from '../../core/errors.js';
import type { Problem } from '../../core/problem.js';

/** An error that is no HoldfastError has no code. */
export interface Failure {
  readonly code: ErrorCode | null;
  readonly problem: Problem;
  readonly stack: string | undefined;
}

export type Result = { readonly value: unknown } | { readonly failure: Failure };

export type ToWorker =
  /** Lends it to a request. */
  | { readonly kind: 'begin'; readonly ports: unknown }
  | { readonly kind: 'work'; readonly id: number; readonly name: keyof Work; readonly args: readonly unknown[] }
  /** The promise of a call has settled. */
  | { readonly kind: 'settled'; readonly id: number; readonly result: Result };

export type PortRequest =
  | { readonly kind: 'get'; readonly handle: number; readonly key: string }
  | {
      readonly kind: 'call';
      readonly id: number;
      readonly handle: number;
      readonly args: readonly unknown[];
      readonly isBlocking: boolean;
    };

export type ToAgent =
  | { readonly kind: 'ready' }
  /** With `hasOpenCalls`, a part of the work is still waiting for a port, and would continue in the next request. */
  | { readonly kind: 'done'; readonly id: number; readonly result: Result; readonly hasOpenCalls: boolean }
  | PortRequest;

/** The reply to a request that blocks. It is `pending` if the function has returned a promise. */
export type Reply = Result | 'pending';

export function failureOf(thrown: unknown): Failure {
  const error = thrown instanceof Error ? thrown : new Error(String(thrown));
  const { code, problem } = error instanceof HoldfastError ? error : { code: null, problem: { text: error.message } };
  return { code, problem, stack: code === null ? error.stack : undefined };
}

/** A failed assertion becomes an ordinary error, because it says nothing about the process that receives it. */
export function errorOf({ code, problem, stack }: Failure): Error {
  return code === null ? Object.assign(new Error(problem.text), { stack }) : new HoldfastError(code, problem);
}

export const headerBytes = 4;

/** A frame is its length, and a value in V8's format. */
export function frameOf(value: unknown): Buffer {
  const body = serialize(value);
  const header = Buffer.alloc(headerBytes);
  header.writeUInt32LE(body.length);
  return Buffer.concat([header, body]);
}

/** Calls the listener with each message of a stream whose frames are lists of messages. */
export function readMessages<Message>(stream: Readable, listener: (message: Message) => void): void {
  let bodyBytes: number | null = null;
  stream.on('readable', () => {
    for (let bytes: Buffer | null = stream.read(bodyBytes ?? headerBytes); bytes !== null; ) {
      // At its end, a stream returns what it has left.
      if (bytes.length < (bodyBytes ?? headerBytes)) return;
      const messages: readonly Message[] = bodyBytes === null ? [] : deserialize(bytes);
      bodyBytes = bodyBytes === null ? bytes.readUInt32LE() : null;
      for (const message of messages) listener(message);
      bytes = stream.read(bodyBytes ?? headerBytes);
    }
  });
}

/** Sends the messages of one turn of the event loop in one frame. */
export class Outbox<Message> {
  readonly #write: (frame: Buffer) => void;
  readonly #onError: (error: unknown) => void;
  readonly #waiting: Message[] = [];

  /** @param onError is called if messages could not be sent, such as one that is not plain data */
  constructor(write: (frame: Buffer) => void, onError: (error: unknown) => void) {
    this.#write = write;
    this.#onError = onError;
  }

  add(message: Message): void {
    if (this.#waiting.push(message) === 1) setImmediate(() => this.flush());
  }

  flush(): void {
    try {
      if (this.#waiting.length > 0) this.#write(frameOf(this.#waiting.splice(0)));
    } catch (error) {
      this.#onError(error);
    }
  }
}
