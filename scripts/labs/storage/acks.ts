/** Receives the acknowledgements of one VM outside of the nodes, where no fault can take them away. */

import { spawn } from 'node:child_process';
import { Socket } from 'node:dgram';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { Observer } from './cluster.js';
import type { Endpoint } from './writer.js';

/** The VM's word that a record is durable. */
export interface Ack {
  readonly number: number;
  /** Changes when the VM boots, but not in a live migration. */
  readonly boot: number;
  /** The address and port of the sender, which stand for one QEMU process. */
  readonly qemu: string;
  readonly node: number;
  /** By `performance.now`. */
  readonly atMs: number;
}

export class AckLog {
  /** In the order of their arrival. */
  readonly acks: Ack[] = [];
  readonly #unfinished = new Map<string, string>();

  /** QEMU sends each byte by itself. A line that was split by a migration, or has lost a byte, is dropped. */
  receive(text: string, { address, port }: Endpoint, atMs: number): void {
    const qemu = `${address}:${port}`;
    const lines = `${this.#unfinished.get(qemu) ?? ''}${text}`.split('\n');
    this.#unfinished.set(qemu, lines.pop() ?? '');
    for (const line of lines.filter((each) => /^[0-9a-f]{8}$/.test(each))) {
      const word = (at: number) => Number.parseInt(line.slice(at, at + 4), 16);
      this.acks.push({ number: word(0), boot: word(4), qemu, node: Number(address.split('.')[3]), atMs });
    }
  }
}

/** Returns a socket on a free port of the observer, which feeds `log` until it is closed. */
export async function listen({ address, enter }: Observer, log: AckLog): Promise<Socket> {
  const command = [...enter, process.execPath, fileURLToPath(new URL('listener.js', import.meta.url)), address];
  const child = spawn('env', command, { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
  const ended = once(child, 'exit');
  const [, socket]: unknown[] = await Promise.race([once(child, 'message'), ended]);
  if (!(socket instanceof Socket)) throw new Error(`cannot listen on ${address}: the lab must have that address`);
  child.disconnect();
  await ended;
  return socket.on('message', (bytes, from) => log.receive(bytes.toString('latin1'), from, performance.now()));
}
