/** The agent's end of one worker. Nothing that the worker does, or fails to do, makes the agent wait. */

import type { Work, WorkPorts } from '../../control/work.js';
import type { Worker } from '../../control/workers.js';
import { HoldfastError } from '../../core/errors.js';
import type { ChildEnd, ConnectedChild } from '../../host/os/spawn.js';
import { errorOf, frameOf, Outbox, type Result, readMessages, type ToAgent, type ToWorker } from './messages.js';
import { MirrorSource } from './mirror.js';
import { lentPorts } from './ports.js';
import { ExportedPorts } from './remote.js';

export interface WorkerLog {
  error(detail: object, message: string): void;
}

/** Node's report of a crash is shorter. */
const stderrCharacters = 4_096;

export class WorkerProcess {
  /** Resolves when it can take work. Rejects if it ends before that. */
  readonly ready: Promise<void>;
  readonly #child: ConnectedChild;
  readonly #log: WorkerLog;
  readonly #outbox: Outbox<ToWorker>;
  readonly #source = new MirrorSource();
  /** The calls of the worker that have not been answered, by id. That of its start is 0. */
  readonly #pending = new Map<number, { resolve(value: unknown): void; reject(error: Error): void }>();
  #ports: ExportedPorts | null = null;
  #lastId = 0;
  #stderr = '';
  #hasExited = false;
  /** After a bug, or with work left over, its state cannot be trusted. */
  #isSpoiled = false;
  #end: Error | null = null;

  constructor(child: ConnectedChild, log: WorkerLog) {
    this.#child = child;
    this.#log = log;
    this.#outbox = new Outbox(
      (frame) => child.stdin.write(frame),
      (error) => this.#fail('a message to it could not be sent', error),
    );
    this.ready = new Promise((resolve, reject) => this.#pending.set(0, { resolve: () => resolve(), reject }));
    // A broken connection means that the worker has ended, which is reported below.
    for (const stream of [child.stdin, child.stdout, child.stderr]) stream.on('error', () => undefined);
    child.stderr.on('data', (chunk) => {
      this.#stderr = (this.#stderr + String(chunk)).slice(-stderrCharacters);
    });
    readMessages<ToAgent>(child.stdout, (message) => {
      try {
        if (this.#end === null) this.#handle(message);
      } catch (error) {
        this.#fail('its request could not be answered', error);
      }
    });
    child.ended.then((end) => {
      this.#hasExited = true;
      this.#fail(describe(end));
    });
  }

  /** True if it can take another request. */
  get isReusable(): boolean {
    return this.#end === null && !this.#isSpoiled && this.#pending.size === 0;
  }

  /** Gives it these ports, and the present state of their agent. */
  begin(ports: WorkPorts): Worker {
    const exported = new ExportedPorts((id, result) => this.#send({ kind: 'settled', id, result }));
    this.#ports = exported;
    try {
      this.#send({ kind: 'begin', ports: exported.export(lentPorts(ports, this.#source)) });
    } catch (error) {
      this.#fail('the state could not be copied to it', error);
    }
    const get =
      (_: object, name: keyof Work) =>
      (...args: unknown[]) =>
        this.#call(name, args);
    return new Proxy({}, { get }) as Worker;
  }

  /** Kills it. Its calls reject with this error. */
  end(error: Error): void {
    if (this.#end !== null) return;
    this.#end = error;
    const { pid, stdin, stdout, stderr } = this.#child;
    // Until it has been reaped, no other process can have its id.
    if (!this.#hasExited) process.kill(pid, 'SIGKILL');
    for (const stream of [stdin, stdout, stderr]) stream.destroy();
    for (const { reject } of this.#pending.values()) reject(error);
    this.#pending.clear();
  }

  #call(name: keyof Work, args: readonly unknown[]): Promise<unknown> {
    if (this.#end !== null) return Promise.reject(this.#end);
    const id = ++this.#lastId;
    this.#send({ kind: 'work', id, name, args });
    return new Promise((resolve, reject) => this.#pending.set(id, { resolve, reject }));
  }

  #send(message: ToWorker): void {
    if (this.#end === null) this.#outbox.add(message);
  }

  #handle(message: ToAgent): void {
    if (message.kind === 'ready') this.#answer(0, { value: undefined });
    else if (message.kind === 'done') {
      const { id, result, hasOpenCalls } = message;
      this.#isSpoiled ||= hasOpenCalls || ('failure' in result && result.failure.code === null);
      this.#answer(id, result);
    } else {
      const reply = this.#ports?.serve(message) ?? 'pending';
      if (message.kind === 'get' || message.isBlocking) this.#child.stdout.write(frameOf(reply));
      else if (reply !== 'pending') this.#send({ kind: 'settled', id: message.id, result: reply });
    }
  }

  #answer(id: number, result: Result): void {
    const call = this.#pending.get(id);
    this.#pending.delete(id);
    if ('failure' in result) call?.reject(errorOf(result.failure));
    else call?.resolve(result.value);
  }

  #fail(cause: string, err?: unknown): void {
    if (this.#end !== null) return;
    this.#log.error({ err, stderr: this.#stderr }, `a worker has failed, because ${cause}`);
    const text = `nothing was changed, because the agent's worker has failed (${cause}): see the log of holdfastd, and try again`;
    this.end(new HoldfastError('HF_INTERNAL', text));
  }
}

function describe(end: ChildEnd): string {
  return end.kind === 'exit' ? `it exited with status ${end.status}` : `it was killed by ${end.signal}`;
}
