/** Runs `holdfast` on another node as root, for the commands that have `--ssh`. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text as readAll } from 'node:stream/consumers';
import { HoldfastError } from '../../core/errors.js';
import { readClusterFiles } from '../../host/corosync/setup.js';

export interface RemoteEnd {
  /** The exit code, a signal, or why ssh could not be run. Ssh's own is 255. */
  readonly status: number | string;
  readonly stdout: string;
}

/** Runs a command on the node with this name. */
export type OnNode = (name: string, command: string) => Promise<RemoteEnd>;

/** Longer than the limits of `cluster join` together. ssh itself notices a node that has died. */
const limitMs = 900_000;

/**
 * Its errors go to the terminal, on which ssh may also ask for a password.
 * @param address of a host, for root; or a URL `ssh://USER@HOST`
 * @param isUnattended it asks for nothing, and outlives Ctrl-C, so that its command cannot take effect after the next one
 */
export async function ssh(address: string, command: string, input = '', isUnattended = false): Promise<RemoteEnd> {
  const options = ['ConnectTimeout=10', 'ServerAliveInterval=10', ...(isUnattended ? ['BatchMode=yes'] : [])];
  const args = [
    ...options.flatMap((option) => ['-o', option]),
    address.startsWith('ssh://') ? address : `root@${address}`,
    command,
  ];
  const child = spawn('ssh', args, { stdio: ['pipe', 'pipe', 'inherit'], timeout: limitMs, detached: isUnattended });
  child.stdin.on('error', () => undefined);
  child.stdin.end(input);
  const stdout = readAll(child.stdout).catch(() => '');
  const [code, signal] = await once(child, 'exit').catch((error: Error) => [error.message]);
  return { status: code ?? signal, stdout: code === 0 || code === 1 ? await stdout : '' };
}

/** Reaches the node at its first address in corosync.conf. */
export const bySsh: OnNode = async (name, command) => {
  const { conf } = await readClusterFiles();
  const address = conf?.nodes.find((node) => node.name === name)?.addresses[0];
  if (address === undefined)
    throw new HoldfastError('HF_NOT_FOUND', `corosync.conf has no address for ${name}: omit --ssh`);
  return ssh(address, command);
};
