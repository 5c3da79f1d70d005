/** What the volumes have in common that QEMU opens over the network. No file shows their health, so qemu-io opens them. */

import { createHash } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { machine } from 'node:os';
import { join } from 'node:path';
import { type Problem, problem } from '../../core/problem.js';
import type { Finding } from '../../ports/finding.js';
import type { Answer, StorageReader } from '../health/storage-monitor.js';
import { runProgram } from '../os/programs.js';
import type { ProbeResult } from './disk-reads.js';
import { lastLineOf } from './inspections.js';
import { type NetworkDisk, networkDiskOf, secretId } from './network-disks.js';
import type { InspectedPath } from './paths.js';
import type { Monitoring, StorageHost, StorageKind, Volume, WatchedDisk } from './volume.js';

/** Shorter than the time after which storage counts as hung. */
const answerMs = 15_000;

type Opening =
  | { readonly kind: 'opened' | 'hangs' | 'no-program' | 'no-driver' }
  | { readonly kind: 'failed'; readonly message: string };

async function open({ place, options, secretFile, mayRead }: NetworkDisk, host: StorageHost): Promise<Opening> {
  const secret = secretFile === null ? [] : ['--object', `secret,id=${secretId},format=base64,file=${secretFile}`];
  // The guest controls the contents of the disk, so its format must not be guessed.
  const image = `json:${JSON.stringify({ driver: 'raw', file: options })}`;
  const end = await runProgram(
    {
      name: `storage:${createHash('sha256').update(place).digest('hex').slice(0, 16)}`,
      file: 'qemu-io',
      args: [...secret, '-r', '-c', mayRead ? 'read -q 0 4096' : 'length', image],
      timeoutMs: answerMs,
    },
    host.run,
  ).catch(() => null);
  if (end?.kind === 'timeout') return { kind: 'hangs' };
  // A transient service runs the program through a shell, which exits with 127 if there is none.
  if (end?.kind !== 'exit' || end.status === 127) return { kind: 'no-program' };
  if (end.status === 0) return { kind: 'opened' };
  if (await lacksModule(`block-${options.driver}.so`, host.root)) return { kind: 'no-driver' };
  return { kind: 'failed', message: lastLineOf(end).replace(`device ${image}`, 'it') || 'qemu-io failed' };
}

/** False if QEMU has no modules where Debian keeps them, because its drivers may be built in. */
async function lacksModule(file: string, root: string): Promise<boolean> {
  const modules = await readdir(join(root, `usr/lib/${machine()}-linux-gnu/qemu`)).catch(() => null);
  return modules !== null && !modules.includes(file);
}

export abstract class NetworkKind implements StorageKind {
  protected readonly host: StorageHost;
  /** QEMU's name for the block driver. */
  protected abstract readonly driver: string;

  constructor(host: StorageHost) {
    this.host = host;
  }

  protected abstract newVolume(disk: NetworkDisk): NetworkVolume;

  async volumeOf({ name }: InspectedPath): Promise<Volume | null> {
    const disk = networkDiskOf(name);
    return disk?.options.driver === this.driver ? this.newVolume(disk) : null;
  }

  async monitoringOf({ name }: WatchedDisk): Promise<Monitoring | null> {
    const disk = networkDiskOf(name);
    if (disk?.options.driver !== this.driver) return null;
    const { place } = disk;
    return { key: place, place, question: (read) => read(), newReader: () => this.#newReader() };
  }

  /** Each read has its own process, which is killed at its timeout. So there is nothing to open or close. */
  #newReader(): StorageReader {
    const read = async (name: string): Promise<Answer> => {
      const disk = networkDiskOf(name);
      return disk === null ? { kind: 'missing' } : this.newVolume(disk).read();
    };
    return { read, open: async () => undefined, close: () => undefined };
  }
}

export abstract class NetworkVolume implements Volume {
  /** The next writer breaks the lock of an RBD image itself, and a LUN has none. */
  readonly lockMs = 0;
  readonly isOpenedByQemu = true;
  readonly label: string;
  protected readonly disk: NetworkDisk;
  protected readonly host: StorageHost;

  constructor(disk: NetworkDisk, host: StorageHost, name: unknown) {
    this.label = `${disk.place}/${name}`;
    this.disk = disk;
    this.host = host;
  }

  /** After a failure of qemu-io, returns true if the I/O of a VM that has the disk open already would hang. */
  protected abstract isUnreachable(): Promise<boolean>;

  /** The definition names the server, so every node opens the same disk. */
  async identify(): Promise<null> {
    return null;
  }

  async check(_isWritten: boolean): Promise<readonly Finding[]> {
    const opening = await this.#open();
    const cannot = `QEMU cannot open its disk ${this.label}`;
    switch (opening.kind) {
      case 'hangs':
        throw new Error(`the disk ${this.label} does not answer`);
      case 'no-driver':
        return [
          {
            ...problem(`${cannot} without a driver`, 'install the package qemu-block-extra'),
            effect: 'cannot-run-yet',
          },
        ];
      case 'failed':
        return [
          this.findingOn(
            problem(`${cannot} (${opening.message})`, "check its server, its name and this node's secret"),
          ),
        ];
      default:
        return [];
    }
  }

  protected findingOn(failure: Problem): Finding {
    return { ...failure, effect: 'cannot-run-yet' };
  }

  async remarks(): Promise<readonly Problem[]> {
    return [];
  }

  async probe(): Promise<ProbeResult> {
    const { kind } = await this.#open();
    if (kind === 'opened') return 'works';
    return kind === 'hangs' ? 'hangs' : 'unknown';
  }

  /** For the storage watch. */
  async read(): Promise<Answer> {
    const opening = await this.#open();
    switch (opening.kind) {
      case 'opened':
        return { kind: 'read' };
      case 'hangs':
        return { kind: 'failed', error: null };
      case 'failed':
        // A wrong key looks like an outage, so this may be the reader's own fault.
        return { kind: 'failed', error: 'EIO', refusal: opening.message };
      case 'no-program':
        throw new Error('qemu-io cannot be run');
      case 'no-driver':
        // This says nothing about the storage, and `check` reports it.
        return { kind: 'missing' };
    }
  }

  async #open(): Promise<Opening> {
    const opening = await open(this.disk, this.host);
    return opening.kind === 'failed' && (await this.isUnreachable()) ? { kind: 'hangs' } : opening;
  }

  async isLocked(): Promise<boolean> {
    return false;
  }
}
