/**
 * RBD and iSCSI disks that QEMU opens itself. No file or device shows their health, so qemu-io opens them the same way.
 */

import { createHash } from 'node:crypto';
import type { Answer, StorageReader } from '../health/storage-monitor.js';
import type { CommandRunner } from '../os/process.js';

export interface NetworkDisk {
  /** The pool or the target, as a URL without credentials. */
  readonly place: string;
  /** The options of QEMU's block driver (`BlockdevOptionsRbd`, `BlockdevOptionsIscsi`). They call the secret `secretId`. */
  readonly options: Readonly<Record<string, unknown>>;
  /** The file with the secret in base64; null if none is needed. The secret itself never passes through the agent. */
  readonly secretFile: string | null;
  /** False if the disk is only opened, which also needs an answer from the server. */
  readonly mayRead: boolean;
}

export const secretId = 'secret0';

const prefix = 'qemu:';
/** Shorter than the time after which storage counts as hung. */
const answerMs = 15_000;

/** Returns the name that stands for the disk in `HealthNeeds`. */
export function networkDiskName(disk: NetworkDisk): string {
  return `${prefix}${JSON.stringify(disk)}`;
}

/** Returns null for a file or a device. */
export function networkDiskOf(name: string): NetworkDisk | null {
  return name.startsWith(prefix) ? JSON.parse(name.slice(prefix.length)) : null;
}

export class NetworkDiskReader implements StorageReader {
  readonly #run: CommandRunner;

  constructor(run: CommandRunner) {
    this.#run = run;
  }

  async open(): Promise<void> {
    // Each read has its own process.
  }

  async read(name: string): Promise<Answer> {
    const disk = networkDiskOf(name);
    if (disk === null) return { kind: 'missing' };
    const { place, options, secretFile, mayRead } = disk;
    const secret = secretFile === null ? [] : ['--object', `secret,id=${secretId},format=base64,file=${secretFile}`];
    // The guest controls the contents of the disk, so its format must not be guessed.
    const image = `json:${JSON.stringify({ driver: 'raw', file: options })}`;
    const end = await this.#run(`storage:${createHash('sha256').update(place).digest('hex').slice(0, 16)}`, {
      file: 'qemu-io',
      args: [...secret, '-r', '-c', mayRead ? 'read -q 0 4096' : 'length', image],
      environment: { PATH: process.env.PATH ?? '', LC_ALL: 'C' },
      timeoutMs: answerMs,
      killGraceMs: 500,
      keepBytes: 1_024,
    });
    if (end.kind === 'exit' && end.status === 0) return { kind: 'read' };
    // This says nothing about the storage. A transient service runs the program through a shell, which exits with 127.
    const isMissing = end.kind === 'exit' && end.status === 127;
    if (end.kind === 'unstartable' || isMissing) throw new Error('qemu-io cannot be run');
    // A missing module or a wrong key looks like an outage, so any failure may be the reader's own fault.
    if (end.kind === 'timeout')
      return { kind: 'failed', error: null, refusal: `no answer within ${answerMs / 1_000} s` };
    const [message = ''] = end.stderr.trim().split('\n').slice(-1);
    return { kind: 'failed', error: 'EIO', refusal: message.replace(`device ${image}`, 'it') || 'qemu-io failed' };
  }

  close(): void {
    // A process that is still running is killed at its timeout.
  }
}
