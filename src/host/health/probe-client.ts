/** The connection to one holdfast-probe process (native/storage_probe), which reads files and block devices. */

import { createConnection, type Socket } from 'node:net';
import { resolve } from 'node:path';
import type { Answer, StorageReader } from './storage-monitor.js';

/** The path names no disk here. `check` reports that. */
const missingErrors: readonly string[] = ['ENOENT', 'ENOTDIR', 'ENOTBLK', 'ENAMETOOLONG', 'ELOOP'];
/** NFS returns these to a squashed root, but so does CephFS to a client that it has evicted. */
const refusals: readonly string[] = ['EACCES', 'EPERM'];

export class ProbeClient implements StorageReader {
  readonly #socketPath: string;
  #socket: Socket | null = null;
  #waiting: { readonly resolve: (line: string) => void; readonly reject: (error: Error) => void } | null = null;

  constructor(socketPath: string) {
    this.#socketPath = socketPath;
  }

  async open(onEnd: (error: Error) => void): Promise<void> {
    if (this.#socket !== null) return;
    this.#socket = this.#connect(onEnd);
    // The first line only confirms that the program is running.
    await this.#nextLine();
  }

  async read(path: string): Promise<Answer> {
    if (this.#socket === null) throw new Error('connect closed');
    this.#socket.write(`${path}\n`);
    const [word = '', ...rest] = (await this.#nextLine()).split(' ');
    if (word === 'read' || word === 'cached') return { kind: word };
    if (word === 'link') return { kind: 'link', target: resolve(rest.join(' ')) };
    if (missingErrors.includes(word)) return { kind: 'missing' };
    return { kind: 'failed', error: word, ...(refusals.includes(word) && { refusal: `permission denied (${word})` }) };
  }

  close(): void {
    this.#socket?.destroy();
  }

  #nextLine(): Promise<string> {
    return new Promise((resolve, reject) => {
      this.#waiting = { resolve, reject };
    });
  }

  #connect(onEnd: (error: Error) => void): Socket {
    const socket = createConnection(this.#socketPath).setEncoding('utf8').unref();
    let problem = 'closed';
    let received = '';
    socket.on('error', ({ code = problem }: NodeJS.ErrnoException) => {
      problem = code;
    });
    socket.on('close', () => {
      this.#socket = null;
      const error = new Error(`connect ${problem}`);
      this.#waiting?.reject(error);
      onEnd(error);
    });
    socket.on('data', (data: string) => {
      const lines = `${received}${data}`.split('\n');
      received = lines.pop() ?? '';
      for (const line of lines) this.#waiting?.resolve(line);
    });
    return socket;
  }
}
