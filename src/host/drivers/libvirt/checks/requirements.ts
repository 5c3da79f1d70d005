/** Finds the requirements of a VM that this node does not meet. */

import { existsSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import { type CommandRunner, runChild } from '../../../os/process.js';
import { parseXml } from '../../../os/xml.js';
import { Inspections, isPlainPath } from '../../../storage/inspections.js';
import { backingFilesOf } from '../disks/backing-files.js';
import { activePools, childOf, type Disk, type Domain, restoreDisk } from '../domain.js';
import { missingAddresses, missingForTuning } from './host-limits.js';

/** libvirt knows only the logical volumes that were active when it last read their pool. */
const poolRemedy = "name it with <source dev> instead of its pool, or activate it and run 'virsh pool-refresh'";

export class Requirements {
  readonly #inspections: Inspections;
  readonly #root: string;

  /** @param root prefix of /run and /sys, for tests */
  constructor(run: CommandRunner = runChild, root = '/') {
    this.#inspections = new Inspections(run);
    this.#root = root;
  }

  /**
   * Returns the cause and the remedy for each missing item. Rejects if the disks do not answer, because it is then
   * unknown whether they exist.
   * @param onDemand paths that need not exist before the start
   */
  async missingFor(domain: Domain, onDemand: readonly string[] = []): Promise<string[]> {
    const { disks, needs, usbDevices, memoryMiB } = domain;
    const nodeMiB = Math.floor(totalmem() / 1024 ** 2);
    const volumes = (await this.filesOf(disks.filter(({ pool }) => pool !== null))).map((file) => ({
      files: [file],
      problem: `its disk ${file} is missing: ${file.startsWith('/dev/') ? poolRemedy : restoreDisk}`,
    }));
    const chain = [...(await this.filesOf(domain.backingFiles)), ...(await this.unlistedBackingFiles(domain))];
    const backing = chain.map((file) => ({
      files: [file],
      problem: `the backing file ${file} of its disk is missing: mount or copy it`,
    }));
    const wanted = [...needs, ...volumes, ...backing].filter(
      ({ files }) => !files.some((file) => onDemand.includes(file)),
    );
    const stored = wanted.flatMap(({ files }) => files).filter((file) => !isInMemory(file));
    const missing = new Set(await this.missingFiles(stored));
    const isThere = (file: string) => (isInMemory(file) ? existsSync(join(this.#root, file)) : !missing.has(file));
    const usb = usbDevices.length === 0 ? [] : await this.#usbDevices();
    return [
      ...wanted.filter(({ files }) => !files.some(isThere)).map(({ problem }) => problem),
      ...usbDevices
        .filter((device) => !usb.includes(device))
        .map((device) => `the USB device ${device} is missing: plug it in, or keep the VM off this node with a rule`),
      ...(memoryMiB > nodeMiB ? [`it needs ${memoryMiB} MiB of memory, and the node has ${nodeMiB}`] : []),
      ...(await missingForTuning(domain, this.#root)),
      ...(await missingAddresses(domain, this.#root)),
    ];
  }

  /** Returns the backing files that only the headers of its images name. Rejects if the disks do not answer. */
  async unlistedBackingFiles({ images }: Domain): Promise<string[]> {
    const ends = await this.filesOf(images.flatMap(({ openEnd, isOptional }) => (isOptional ? [] : (openEnd ?? []))));
    return backingFilesOf(ends, this.#inspections);
  }

  /** Returns the files and block devices of those disks that have one. */
  async filesOf(disks: readonly Disk[]): Promise<string[]> {
    return (await Promise.all(disks.map((disk) => this.fileOf(disk)))).filter((file) => file !== null);
  }

  fileOf(disk: Disk): Promise<string | null> {
    return fileOf(disk, this.#root);
  }

  async missingFiles(paths: readonly string[]): Promise<string[]> {
    const plain = [...new Set(paths)].filter(isPlainPath);
    if (plain.length === 0) return [];
    const end = await this.#inspections.run('check:disks', ['stat', '--dereference', '--format=%n', '--'], plain);
    // The directory may be accessible only to QEMU.
    const other = end.stderr.split('\n').find((line) => line !== '' && !/No such file or directory$/.test(line));
    if (other !== undefined) throw new Error(other);
    const found = new Set(end.stdout.split('\n'));
    return plain.filter((path) => !found.has(path));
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

/** Returns the file or block device of a disk; null if it has none, or the pool of its volume is not active. */
export async function fileOf({ file, pool }: Disk, root: string): Promise<string | null> {
  if (file === null || pool === null) return file;
  try {
    const status = parseXml(await readFile(join(root, activePools, `${pool}.xml`), 'utf8'));
    const definition = childOf(status, 'pool');
    const directory = childOf(childOf(definition, 'target'), 'path')?.text.trim();
    const hasFiles = ['dir', 'fs', 'netfs', 'logical'].includes(definition?.attributes.get('type') ?? '');
    return hasFiles && directory ? join(directory, file) : null;
  } catch {
    return null;
  }
}
