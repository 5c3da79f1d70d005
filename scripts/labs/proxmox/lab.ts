/** A lab cluster whose nodes look like Proxmox VE hosts. */

import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { Lab, type Outcome } from '../cluster/lab.js';
import { root, until } from '../command.js';
import type { Controls } from './controls.js';

type Remote<T> = {
  readonly [K in keyof T]: T[K] extends (...args: infer A) => infer R ? (...args: A) => Promise<Awaited<R>> : never;
};

export class ProxmoxLab extends Lab {
  /** The methods of `Controls`, which run in the double's server. */
  readonly pve = new Proxy({} as Remote<Controls>, {
    get:
      (_, method) =>
      (...args: unknown[]) =>
        this.#call(String(method), args),
  });

  constructor(name: string, settings: Readonly<Record<string, string>> = {}, size?: number) {
    super(name, { ...settings, PROXMOX: '1' }, size);
  }

  /** Also waits until all nodes can write to /etc/pve. With NOAGENT, it waits for nothing else. */
  override async up(): Promise<void> {
    await (this.env.NOAGENT ? this.run('up', this.machines.length) : super.up());
    await this.untilWritable();
  }

  async untilWritable(nodes = this.machines, limitMs = 60_000): Promise<void> {
    for (const node of nodes)
      await until(`a writable /etc/pve on node${node}`, () => this.pve.isWritable(node), limitMs);
  }

  /** Runs the helper on a node, as the agent does. */
  helper(node: number, ...args: readonly (string | number)[]): Promise<Outcome> {
    return this.try('in', node, `${root}src/package/proxmox-helper`, ...args);
  }

  async #call(method: string, args: readonly unknown[]): Promise<unknown> {
    const socket = connect(`${this.dir}/proxmox.sock`);
    // JSON would turn an omitted argument into null, which does not select the default.
    const given = args.slice(0, args.findLastIndex((arg) => arg !== undefined) + 1);
    socket.write(`test\t${method}\t${JSON.stringify(given)}\n`);
    const { result, error } = JSON.parse(await text(socket)) as { result?: unknown; error?: string };
    if (error !== undefined) throw new Error(`${method}: ${error}`);
    return result;
  }
}
