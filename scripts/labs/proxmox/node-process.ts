/** A process of `process.pl` on a node. It is a child of the node's PID 1, so it dies with the node. */

import { spawn } from 'node:child_process';
import { Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { root } from '../command.js';
import type { Host } from './host.js';

export class NodeProcess {
  /** The pid on the node, and the start time in /proc; 0 until it is ready. */
  pid = 0;
  startTicks = 0;
  isGone = false;
  /** Resolves when it is ready or gone. */
  readonly started: Promise<void>;
  readonly #channel: Socket;

  /** @param onEvent gets the reports of `process.pl`, and `gone` at its end */
  constructor(host: Host, kind: 'vm' | 'ct' | 'task', id: number, onEvent: (event: string, text: string) => void) {
    if (host.boot === null) throw new Error(`${host.name} is off`);
    // A pid file counts only if its process has the command line of QEMU.
    const [name, ...more] = kind === 'vm' ? ['/usr/bin/kvm', '-pidfile', `/var/run/qemu-server/${id}.pid`] : [kind];
    const enter = ['-t', String(host.boot.pid), '-m', '-n', '-p', '-u', 'setsid', '-f'];
    const perl = ['bash', '-c', 'exec -a "$0" perl "$@"', name, `${root}scripts/labs/proxmox/process.pl`];
    const args = [...enter, ...perl, kind, String(id), ...more];
    const channel = spawn('nsenter', args, { stdio: ['ignore', 'ignore', 'inherit', 'pipe'] }).stdio[3];
    if (!(channel instanceof Socket)) throw new Error('nsenter cannot be run');
    this.#channel = channel;
    this.started = new Promise((resolve) => {
      onLines(channel, (line) => {
        const [event = '', ...rest] = line.split(' ');
        if (event !== 'ready') return onEvent(event, rest.join(' '));
        [this.pid = 0, this.startTicks = 0] = rest.map(Number);
        resolve();
      });
      channel.on('close', () => {
        this.isGone = true;
        onEvent('gone', '');
        resolve();
      });
    });
  }

  send(line: string): void {
    if (this.#channel.writable) this.#channel.write(`${line}\n`);
  }
}

/** Errors are ignored, because the peer may be killed at any time, and `close` follows. */
export function onLines(socket: Socket, take: (line: string) => void): void {
  createInterface({ input: socket })
    .on('line', take)
    .on('error', () => {});
  socket.on('error', () => {});
}
