/** Finds out what a virtual machine needs and this node does not have. */

import { existsSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import {
  type CommandRunner,
  type GroupMember,
  isLeft,
  type ProcessEnd,
  type ProcessOutput,
  runChild,
} from '../../process.js';
import { parseXml } from '../xml.js';
import { activeNetworks, activePools, childOf, type Disk, type Domain, type Network } from './domain.js';

/** A disk on a network may take a while to answer. */
const lookMs = 10_000;
const keepBytes = 64 * 1024;

export class Requirements {
  readonly #run: CommandRunner;
  readonly #root: string;
  /** Processes of the last look that even SIGKILL has not ended. */
  #hanging: readonly GroupMember[] = [];

  /** @param root prefix of /run and /sys, for tests */
  constructor(run: CommandRunner = runChild, root = '/') {
    this.#run = run;
    this.#root = root;
  }

  /**
   * Returns the cause and the remedy for each thing that is missing. Rejects if the disks do not answer: nobody can tell
   * then whether they are there.
   */
  async missingFor({ disks, needs, usbDevices, memoryMiB }: Domain): Promise<string[]> {
    const nodeMiB = Math.floor(totalmem() / 1024 ** 2);
    const volumes = (await Promise.all(disks.filter(({ pool }) => pool !== null).map((disk) => this.fileOf(disk))))
      .filter((file) => file !== null)
      .map((file) => ({ files: [file], problem: `its disk ${file} is missing: mount or create it` }));
    const wanted = [...needs, ...volumes];
    const stored = wanted.flatMap(({ files }) => files).filter((file) => !isInMemory(file));
    const missing = new Set(await this.#missingFiles(stored));
    const isThere = (file: string) => (isInMemory(file) ? existsSync(join(this.#root, file)) : !missing.has(file));
    const usb = usbDevices.length === 0 ? [] : await this.#usbDevices();
    return [
      ...wanted.filter(({ files }) => !files.some(isThere)).map(({ problem }) => problem),
      ...usbDevices
        .filter((device) => !usb.includes(device))
        .map(
          (device) => `the USB device ${device} is missing: plug it in, or keep the machine off this node with a rule`,
        ),
      ...(memoryMiB > nodeMiB ? [`it needs ${memoryMiB} MiB of memory, and the node has ${nodeMiB}`] : []),
    ];
  }

  /** Returns the file or block device of a disk; null if it has none, or the pool of its volume is not active. */
  async fileOf({ file, pool }: Disk): Promise<string | null> {
    if (file === null || pool === null) return file;
    try {
      const status = parseXml(await readFile(join(this.#root, activePools, `${pool}.xml`), 'utf8'));
      const definition = childOf(status, 'pool');
      const directory = childOf(childOf(definition, 'target'), 'path')?.text.trim();
      const hasFiles = ['dir', 'fs', 'netfs', 'logical'].includes(definition?.attributes.get('type') ?? '');
      return hasFiles && directory ? join(directory, file) : null;
    } catch {
      return null;
    }
  }

  /** Returns the name of the bridge; null if the network is not active, or has no bridge. */
  async bridgeOf(network: Network): Promise<string | null> {
    if ('bridge' in network) return network.bridge;
    try {
      const status = parseXml(await readFile(join(this.#root, activeNetworks, `${network.network}.xml`), 'utf8'));
      return childOf(childOf(status, 'network'), 'bridge')?.attributes.get('name') ?? null;
    } catch {
      return null;
    }
  }

  /**
   * Returns a disk that another machine has open, perhaps on another node; null if there is none, or if nobody can tell.
   * QEMU locks the disks that it writes to, and so does `qemu-io`, for a moment.
   */
  async lockedDisk({ disks }: Domain): Promise<string | null> {
    for (const disk of disks) {
      const file = await this.fileOf(disk);
      if (file === null) continue;
      const canOpen = async (...options: readonly string[]): Promise<boolean> => {
        // The guest writes what is in the file, so its format must not be guessed.
        const args = ['-f', 'raw', ...options, '-c', 'quit', file];
        const end = await this.#look('check:locks', 'qemu-io', args);
        return end.kind === 'exit' && end.status === 0;
      };
      if (!(await canOpen()) && (await canOpen('-r', '-U'))) return file;
    }
    return null;
  }

  /**
   * Another process looks, because a call to a network file system that does not answer never ends. It would take one of
   * the few threads that also write the log to disk.
   */
  async #missingFiles(paths: readonly string[]): Promise<string[]> {
    // In the definition, such names are written with entities.
    const plain = [...new Set(paths)].filter((path) => path.startsWith('/') && !/[&\n]/.test(path));
    if (plain.length === 0) return [];
    for (const member of this.#hanging) {
      if (await isLeft(member)) throw new Error(`an earlier look at the disks cannot be ended: ${member.text}`);
    }
    const args = ['--dereference', '--format=%n', '--', ...plain];
    const end = await this.#look('check:disks', 'stat', args);
    this.#hanging = 'survivors' in end ? (end.survivors ?? []) : [];
    if (end.kind !== 'exit') throw new Error(`the disks ${plain.join(', ')} do not answer`);
    // Perhaps only QEMU may look into the directory.
    const other = end.stderr.split('\n').find((line) => line !== '' && !/No such file or directory$/.test(line));
    if (other !== undefined) throw new Error(other);
    const found = new Set(end.stdout.split('\n'));
    return plain.filter((path) => !found.has(path));
  }

  #look(name: string, file: string, args: readonly string[]): Promise<ProcessEnd & ProcessOutput> {
    const environment = { PATH: process.env.PATH ?? '', LC_ALL: 'C' };
    return this.#run(name, { file, args, environment, timeoutMs: lookMs, killGraceMs: 1_000, keepBytes });
  }

  async #usbDevices(): Promise<string[]> {
    const directory = join(this.#root, '/sys/bus/usb/devices');
    const read = (device: string, name: string) => readFile(join(directory, device, name), 'latin1').catch(() => '');
    const names = await readdir(directory).catch(() => []);
    return Promise.all(
      names.map(async (name) => `${(await read(name, 'idVendor')).trim()}:${(await read(name, 'idProduct')).trim()}`),
    );
  }
}

/** True for files of the kernel and of running programs, which always answer. */
function isInMemory(file: string): boolean {
  return /^\/(sys|run)\//.test(file);
}
