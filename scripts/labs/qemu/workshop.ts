/**
 * Makes guests: QEMU's arguments, the choice between KVM and emulation, the network between guests, and their files.
 */

import { createHash } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ownTemporaryDirectory, run } from '../host.js';
import type { GuestFile } from '../images.js';
import type { Driver } from './drivers.js';
import {
  commonFiles,
  type NodeSettings,
  nodeFiles,
  type PackagedSettings,
  packagedFiles,
  writeInitrd,
} from './files.js';
import { Guest, type Sockets } from './guest.js';
import type { Images } from './images.js';

// --- the accelerator

/** With KVM the kernel boots in less than a second. A busy host gets some more. */
const trialMs = 8_000;

export type Accelerator = 'kvm' | 'tcg';
type Bootable = Pick<Images, 'vmlinux' | 'loader'>;

/**
 * Chooses KVM or TCG (emulation), and says why. On some hosts /dev/kvm exists but never boots a kernel, so KVM is
 * only chosen if it has just booted one.
 */
export async function chooseAccelerator(
  wanted: Accelerator | 'auto',
  images: Bootable,
): Promise<{ readonly accelerator: Accelerator; readonly reason: string }> {
  if (wanted !== 'auto') return { accelerator: wanted, reason: 'as requested' };
  if (!existsSync('/dev/kvm')) return { accelerator: 'tcg', reason: 'there is no /dev/kvm' };
  if (await kvmBoots(images)) return { accelerator: 'kvm', reason: 'it boots the kernel' };
  return { accelerator: 'tcg', reason: `/dev/kvm did not boot the kernel within ${trialMs / 1_000} s` };
}

async function kvmBoots({ vmlinux, loader }: Bootable): Promise<boolean> {
  const machine = ['-M', 'pc', '-accel', 'kvm', '-cpu', 'host', '-m', '256', '-nodefaults', '-display', 'none'];
  // At `lab.trial` the loader switches the guest off as soon as it runs.
  const kernel = ['-kernel', vmlinux, '-initrd', loader, '-append', 'console=ttyS0 quiet lab.trial'];
  const args = [...machine, ...kernel, '-serial', 'stdio', '-no-reboot'];
  const printed = await run('qemu-system-x86_64', args, { limitMs: trialMs }).catch(() => '');
  return printed.includes('LAB loader runs');
}

// --- QEMU's arguments

const usualModel = { memoryMb: 384, emulatedCpu: 'max', instructionNs: 2 };
/** systemd starts many processes, and a processor with fewer features is emulated faster. */
const packagedModel = { memoryMb: 768, emulatedCpu: 'Westmere', instructionNs: 1 };
/** ramoops keeps what a dying kernel says in this memory; see guest/init. */
const dumps = 'memmap=0x100000$0x17000000';
/** Makes the kernel print its messages and reset after a panic, and saves time at boot. */
const kernelWords = `console=ttyS0 panic=-1 quiet mitigations=off cryptomgr.notests tsc=unstable net.ifnames=0 ${dumps}`;

interface Machine {
  readonly driver: Driver;
  readonly accelerator: Accelerator;
  readonly images: Images;
  readonly memoryMb: number;
  readonly emulatedCpu: string;
  /** The duration of an instruction in a guest with its own time: a power of two, as in a slow real processor. */
  readonly instructionNs: number;
  readonly initrd: string;
  readonly disk: string;
  readonly hardware: Hardware;
}

export interface Hardware {
  /** Further arguments that connect the guest to a Hub. */
  readonly network?: readonly string[];
  /**
   * The guest's clocks advance with the instructions that it executes. So it is never too slow for its own time limits,
   * however busy the host is, but its time is not the host's.
   */
  readonly ownTime?: boolean;
}

function qemuArguments(machine: Machine, sockets: Sockets): string[] {
  const { driver, images, memoryMb, hardware } = machine;
  return [
    ...[
      '-nodefaults',
      '-no-user-config',
      '-display',
      'none',
      '-M',
      driver.machine,
      '-m',
      String(memoryMb),
      '-smp',
      '1',
    ],
    ...['-uuid', hardwareId(machine.disk)],
    ...processor(hardware.ownTime ? 'own time' : machine.accelerator, machine),
    // `Guest` changes the action at a reboot once the guest is up.
    ...['-action', 'reboot=reset,shutdown=pause,panic=none'],
    ...['-kernel', images.vmlinux, '-initrd', machine.initrd, '-append', kernelWords],
    ...drive('root', images.root, 'readonly=on'),
    // QEMU outlives a reset of its guest, so the guest need not wait for the host's disk.
    ...drive('disk', machine.disk, 'cache=unsafe'),
    ...socket('console', sockets.console),
    ...['-serial', 'chardev:console', '-device', 'virtio-serial-pci'],
    ...(['control', 'observer', 'witness'] as const).flatMap((name) => [
      ...socket(name, sockets[name]),
      ...['-device', `virtserialport,chardev=${name},name=${name}`],
    ]),
    ...['-qmp', `unix:${sockets.qmp},server=on,wait=off`],
    ...driver.devices,
    ...(hardware.network ?? []),
  ];
}

/** The agent knows a guest by this id. It has to be the same in every boot, and another one for each guest. */
function hardwareId(disk: string): string {
  const digest = createHash('sha256').update(disk).digest('hex');
  return digest.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, '$1-$2-$3-$4-$5');
}

function processor(kind: Accelerator | 'own time', { emulatedCpu, instructionNs }: Machine): string[] {
  if (kind === 'kvm') return ['-accel', 'kvm', '-cpu', 'host'];
  if (kind === 'tcg') return ['-accel', 'tcg,thread=multi', '-cpu', emulatedCpu];
  return ['-accel', 'tcg,thread=single', '-cpu', emulatedCpu, '-icount', `shift=${Math.log2(instructionNs)},sleep=on`];
}

function drive(name: string, path: string, access: string): string[] {
  return ['-drive', `file=${path},if=none,id=${name},format=raw,${access}`, '-device', `virtio-blk-pci,drive=${name}`];
}

function socket(name: string, path: string): string[] {
  return ['-chardev', `socket,id=${name},path=${path},server=on,wait=off`];
}

// --- the network

/** A guest that does not read loses frames beyond this, as on a real wire. */
const maxQueuedBytes = 4 * 1024 * 1024;
const lengthBytes = 4;

/**
 * Connects guests as a network hub does. QEMU's `-netdev stream` sends each Ethernet frame after its length in four
 * bytes. It needs no privilege, and a guest can be isolated without noticing that its link is down.
 */
export class Hub {
  readonly #path: string;
  readonly #ports = new Map<string, Socket>();
  readonly #servers: Server[] = [];
  readonly #cut = new Set<string>();

  /** @param path the first part of the paths of its sockets */
  constructor(path: string) {
    this.#path = path;
  }

  /** Opens a port for a guest and returns QEMU's arguments for it. `number`, 1 to 255, ends the MAC address. */
  async open(name: string, number: number): Promise<string[]> {
    const path = `${this.#path}.${name}`;
    rmSync(path, { force: true });
    const server = createServer((connection) => this.#connect(name, connection));
    await new Promise<void>((resolve) => server.listen(path, resolve));
    this.#servers.push(server);
    const address = `52:54:00:77:00:${number.toString(16).padStart(2, '0')}`;
    return [
      ...['-netdev', `stream,id=network,server=off,addr.type=unix,addr.path=${path}`],
      ...['-device', `virtio-net-pci,netdev=network,mac=${address},romfile=`],
    ];
  }

  /** Drops all frames from and to this guest. */
  cut(name: string): void {
    this.#cut.add(name);
  }

  heal(name: string): void {
    this.#cut.delete(name);
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const port of this.#ports.values()) port.destroy();
  }

  #connect(name: string, port: Socket): void {
    this.#ports.set(name, port);
    let rest: Buffer = Buffer.alloc(0);
    port.on('error', () => undefined);
    port.on('data', (bytes: Buffer) => {
      rest = Buffer.concat([rest, bytes]);
      for (let end = frameEnd(rest); end <= rest.length; end = frameEnd(rest)) {
        this.#forward(name, rest.subarray(0, end));
        rest = rest.subarray(end);
      }
    });
  }

  #forward(from: string, frame: Buffer): void {
    if (this.#cut.has(from)) return;
    for (const [name, port] of this.#ports) {
      if (name === from || this.#cut.has(name)) continue;
      if (port.writableLength < maxQueuedBytes) port.write(frame);
    }
  }
}

/** The end of the first frame; Infinity until its length has arrived. */
function frameEnd(bytes: Buffer): number {
  return bytes.length < lengthBytes ? Number.POSITIVE_INFINITY : lengthBytes + bytes.readUInt32BE(0);
}

// --- guests

const diskSize = '96M';

/** Makes guests, and leaves neither processes nor files behind. */
export class Workshop {
  readonly #directory = ownTemporaryDirectory('holdfast-qemu-');
  readonly #guests = new Set<Guest>();
  readonly #images: Images;
  readonly #accelerator: Accelerator;
  readonly #common: readonly GuestFile[];

  constructor(images: Images, accelerator: Accelerator) {
    this.#images = images;
    this.#accelerator = accelerator;
    this.#common = commonFiles(images.programs);
  }

  /** Starts a guest with an empty disk. */
  start(name: string, node: NodeSettings, hardware: Hardware = {}): Promise<Guest> {
    const machine = { driver: node.driver, images: this.#images, ...usualModel, hardware };
    return this.#start(name, [...this.#common, ...nodeFiles(node)], machine);
  }

  /** Starts a guest whose `root` has systemd and the package. It inherits the disk of an earlier guest of this name. */
  startPackaged(name: string, node: PackagedSettings, root: string, hardware: Hardware): Promise<Guest> {
    const machine = { driver: node.driver, images: { ...this.#images, root }, ...packagedModel, hardware };
    return this.#start(name, packagedFiles(this.#images.programs, node), machine);
  }

  async #start(
    name: string,
    files: readonly GuestFile[],
    machine: Omit<Machine, 'accelerator' | 'initrd' | 'disk'>,
  ): Promise<Guest> {
    const directory = this.path(name);
    mkdirSync(directory, { recursive: true });
    const initrd = join(directory, 'initrd');
    const disk = join(directory, 'disk');
    writeInitrd(initrd, this.#images.loader, files);
    if (!existsSync(disk)) {
      await run('truncate', ['-s', diskSize, disk]);
      await run('mke2fs', ['-q', '-F', '-t', 'ext4', disk]);
    }
    const guest = new Guest(name, directory);
    this.#guests.add(guest);
    await guest.start((sockets) =>
      qemuArguments({ ...machine, accelerator: this.#accelerator, initrd, disk }, sockets),
    );
    return guest;
  }

  async stop(guest: Guest): Promise<void> {
    await guest.stop();
    this.#guests.delete(guest);
  }

  /** Returns a path for something that several guests use. */
  path(name: string): string {
    return join(this.#directory, name);
  }

  /** Copies the guests' logs to a new directory and returns its path; null if there was no guest. */
  saveLogs(): string | null {
    const logs = readdirSync(this.#directory).map((name) => ({ name, log: this.path(`${name}/guest.log`) }));
    const written = logs.filter(({ log }) => existsSync(log));
    if (written.length === 0) return null;
    const to = mkdtempSync(join(tmpdir(), 'holdfast-qemu-logs-'));
    for (const { name, log } of written) cpSync(log, join(to, `${name}.log`));
    return to;
  }

  /** Ends all guests without waiting, and removes their files. */
  close(): void {
    for (const guest of this.#guests) guest.kill();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
