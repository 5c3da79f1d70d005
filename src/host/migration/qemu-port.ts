/**
 * Tests QEMU's ports for migrations. A firewall that rejects a connection looks like a port on which nothing listens, so
 * each node listens on one. It takes the last, because libvirt hands out the first a second before QEMU binds it.
 */

import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { connect, createServer, type Server } from 'node:net';
import { join } from 'node:path';

const defaultLastPort = 49_215;
const portsTried = 16;
const connectMs = 5_000;

export class QemuPort {
  readonly #root: string;
  #open: { readonly server: Server; readonly port: number } | null = null;

  /** @param root prefix of /etc, for tests */
  constructor(root = '/') {
    this.#root = root;
  }

  /** Returns the port; null if none is free. */
  async listen(): Promise<number | null> {
    if (this.#open !== null) return this.#open.port;
    const conf = await readFile(join(this.#root, 'etc/libvirt/qemu.conf'), 'utf8').catch(() => '');
    const last = Number(/^\s*migration_port_max\s*=\s*(\d+)/m.exec(conf)?.[1] ?? defaultLastPort);
    for (let port = last; port > last - portsTried; port--) {
      const server = createServer((socket) => socket.destroy()).unref();
      if ((await once(server.listen(port), 'listening').catch(() => null)) === null) continue;
      // A connection that cannot be accepted is no reason to end the agent.
      this.#open = { server: server.on('error', () => undefined), port };
      return port;
    }
    return null;
  }

  close(): void {
    this.#open?.server.close();
    this.#open = null;
  }
}

/** Returns why the port cannot be reached; null if it can. */
export async function whyUnreachable(host: string, port: number): Promise<string | null> {
  const socket = connect({ host, port }).on('error', () => undefined);
  const signal = AbortSignal.timeout(connectMs);
  try {
    await once(socket, 'connect', { signal });
    return null;
  } catch (error) {
    return signal.aborted ? 'no answer' : ((error as NodeJS.ErrnoException).code ?? 'no connection');
  } finally {
    socket.destroy();
  }
}
