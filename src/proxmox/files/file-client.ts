/** Sends requests to the file server one at a time, and replaces a server that hangs. */

import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { programEnvironment } from '../../host/os/programs.js';
import { packageFile } from '../../host/package-files.js';
import { jsonIn } from '../formats/manager-status.js';
import {
  answerMs,
  type FileAnswer,
  type FileContents,
  type FileRequest,
  monotonicMs,
  type TimedRequest,
} from './protocol.js';

type Server = ChildProcessByStdio<Writable, Readable, null>;

/** A hung server cannot be killed. With this many, requests fail at once, until one of them has exited. */
const maxHung = 4;

/**
 * Returns the command that starts a file server.
 * @param isSandboxed in the sandbox, /etc/pve is read-only, and systemd would delay a restart of the agent for a hung child
 */
export function fileServerCommand(isSandboxed: boolean): string[] {
  const server = [process.execPath, '--max-semi-space-size=1', packageFile('dist/bundle/bin/file-server.js')];
  if (!isSandboxed) return server;
  const options = ['--quiet', '--pipe', '--wait', '--collect', '--description=Holdfast: access to /etc/pve'];
  // It has to start while the node shuts down, too.
  return ['systemd-run', ...options, '--property=DefaultDependencies=no', '--', ...server];
}

export class FileClient {
  readonly #command: readonly string[];
  readonly #limitMs: number;
  #server: Server | null = null;
  #onAnswer: ((answer: FileAnswer) => void) | null = null;
  #queue: Promise<unknown> = Promise.resolve();
  readonly #hung = new Set<Server>();
  #timeouts = 0;

  constructor(command: readonly string[], limitMs = answerMs) {
    this.#command = command;
    this.#limitMs = limitMs;
  }

  /** See `FileAccess`. Requests that wait behind one that times out fail with it. */
  request(request: FileRequest): Promise<FileContents> {
    const timeouts = this.#timeouts;
    const result = this.#queue.then(() => {
      if (timeouts === this.#timeouts && this.#hung.size < maxHung) return this.#send(request);
      throw new Error('no answer');
    });
    this.#queue = result.catch(() => undefined);
    return result;
  }

  close(): void {
    this.#server?.stdin.end();
    this.#server = null;
  }

  #send(request: FileRequest): Promise<FileContents> {
    this.#server ??= this.#start();
    const server = this.#server;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        this.#timeouts++;
        this.#hung.add(server);
        this.close();
        this.#onAnswer?.({ error: 'no answer' });
      }, this.#limitMs);
      this.#onAnswer = (answer) => {
        clearTimeout(timer);
        this.#onAnswer = null;
        if ('error' in answer) reject(new Error(answer.error));
        else resolve(answer.files);
      };
      const timed: TimedRequest = { ...request, untilMs: monotonicMs() + this.#limitMs };
      server.stdin.write(`${JSON.stringify(timed)}\n`);
    });
  }

  #start(): Server {
    const [file = '', ...args] = this.#command;
    const server = spawn(file, args, { cwd: '/', env: programEnvironment(), stdio: ['pipe', 'pipe', 'ignore'] });
    const onEnd = (): void => {
      this.#hung.delete(server);
      if (this.#server !== server) return;
      this.close();
      this.#onAnswer?.({ error: 'the file server has exited' });
    };
    server.on('error', onEnd);
    server.stdin.on('error', () => undefined);
    // The end of the output marks the end of the server. systemd-run may exit sooner, when D-Bus restarts.
    createInterface({ input: server.stdout })
      .on('line', (line) => {
        if (this.#server === server) this.#onAnswer?.(parseAnswer(line));
      })
      .on('close', onEnd);
    return server;
  }
}

function parseAnswer(line: string): FileAnswer {
  return (jsonIn(line) as FileAnswer | null) ?? { error: 'the file server has sent nonsense' };
}
