/**
 * The hardware of the lab: switches, hosts and BMCs, which end with this process. All that drives them is in one
 * directory, so that a `HostLab` in another process can use them, too.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import {
  appendFileSync,
  existsSync,
  openSync,
  readFileSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { bmcCommands, bmcConfiguration } from '../bmcs/ipmi-simulator.js';
import { until } from '../command.js';
import { ownTemporaryDirectory } from '../host.js';
import { Qmp } from '../qemu/ports.js';
import type { Accelerator } from '../qemu/workshop.js';
import { type Image, sources } from './image.js';

/** A host's number ends each of its addresses. */
export const nodes: readonly number[] = [1, 2, 3];
export const storageServer = 10;
export const hosts: readonly number[] = [storageServer, ...nodes];
export const nameOf = (host: number) => (host === storageServer ? 'storage' : `node${host}`);

export const bmcPassword = 'secret';
const bmcAddress = (node: number) => `10.77.0.${100 + node}`;
/** Through this port QEMU passes on what a node says to its own BMC. */
const bmcPort = 9002;

/** Returns the command that switches the power of a host in the lab with this directory. */
export function chassisOf(directory: string, host: number): [string, ...string[]] {
  return [join(sources, 'chassis'), join(directory, `${nameOf(host)}.power`), bmcAddress(host)];
}

const startMs = 60_000;
const reconnectMs = 1_000;
/** A host that has to wait for a processor misses its heartbeats. */
const niceValue = '-10';
const nics = [0, 1, 2, 3, 4];
/** Each node has a second, empty disk of its own. */
const localDiskBytes = 2 ** 30;

export class Rack {
  readonly directory = ownTemporaryDirectory('holdfast-hosts-');
  readonly #log = openSync(this.#path('rack.log'), 'a');
  readonly #processes = new Set<ChildProcess>();
  readonly #logins = new Map<number, ChildProcess>();
  readonly #image: Image;
  readonly #accelerator: Accelerator;
  #isClosed = false;

  constructor(image: Image, accelerator: Accelerator) {
    this.#image = image;
    this.#accelerator = accelerator;
  }

  /** Powers everything on. The hosts are still booting when it resolves. */
  async start(): Promise<void> {
    const switches = this.#spawn(['unshare', '--net', join(sources, 'switches'), ...hosts.map(nameOf)]);
    const said = () => readFileSync(this.#path('rack.log'), 'utf8');
    await until('the switches', () => switches.exitCode !== null || said().endsWith('ready\n'), startMs);
    if (switches.exitCode !== null) throw new Error(`the lab's networks cannot be built: ${said().trim()}`);
    symlinkSync(`/proc/${switches.pid}/ns/net`, this.#path('net'));
    // Commands share the login of `#stayLoggedIn`, and fail at once while there is none.
    writeFileSync(this.#path('ssh'), `ControlPath ${this.#path('%n.login')}\nProxyCommand false\nLogLevel error\n`);
    writeFileSync(this.#path('empty.disk'), '');
    truncateSync(this.#path('empty.disk'), localDiskBytes);
    for (const node of nodes) this.#startBmc(node);
    await Promise.all(hosts.map((host) => this.#startHost(host)));
  }

  close(): void {
    this.#isClosed = true;
    for (const child of this.#processes) child.kill('SIGKILL');
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }

  #path(name: string): string {
    return join(this.directory, name);
  }

  #spawn(command: readonly string[]): ChildProcess {
    const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...command], {
      detached: true,
      stdio: ['ignore', this.#log, this.#log],
    });
    this.#processes.add(child);
    return child.once('exit', () => this.#processes.delete(child));
  }

  #spawnInNetwork(command: readonly string[]): ChildProcess {
    return this.#spawn(['nsenter', `--net=${this.#path('net')}`, ...command]);
  }

  #startBmc(node: number): void {
    const path = this.#path(`${nameOf(node)}.bmc`);
    const chassis = chassisOf(this.directory, node).join(' ');
    const configuration = bmcConfiguration(`${bmcAddress(node)} 623`, bmcPassword, chassis, chassis);
    writeFileSync(`${path}.conf`, `${configuration}serial 15 ${bmcAddress(node)} ${bmcPort} codec VM\n`);
    writeFileSync(`${path}.emu`, bmcCommands);
    this.#spawnInNetwork(['ipmi_sim', '-n', '-c', `${path}.conf`, '-f', `${path}.emu`, '-s', path]);
  }

  async #startHost(host: number): Promise<void> {
    const path = this.#path(nameOf(host));
    const qemu = this.#spawnInNetwork(['nice', '-n', niceValue, 'qemu-system-x86_64', ...this.#qemuArguments(host)]);
    appendFileSync(`${path}.events.log`, '');
    const monitor = new Qmp(({ name }) => {
      appendFileSync(`${path}.events.log`, `${new Date().toISOString()} ${name}\n`);
      // The host cannot close the connection any more.
      if (name === 'RESET' || name === 'STOP') this.#logins.get(host)?.kill();
    });
    await monitor.open(`${path}.monitor`, { limitMs: startMs, isAlive: () => qemu.exitCode === null });
    // With autogroups, a nice value counts only within a session.
    const autogroup = `/proc/${qemu.pid}/autogroup`;
    if (existsSync(autogroup)) writeFileSync(autogroup, niceValue);
    void this.#stayLoggedIn(host);
  }

  /** Keeps one ssh connection to a host, because a login takes an emulated processor seconds. */
  async #stayLoggedIn(host: number): Promise<void> {
    const path = this.#path(nameOf(host));
    const options = [
      ...['BatchMode=yes', 'ConnectTimeout=30', 'StreamLocalBindUnlink=yes'],
      ...['StrictHostKeyChecking=no', 'UserKnownHostsFile=/dev/null'],
    ];
    while (!this.#isClosed) {
      rmSync(`${path}.login`, { force: true });
      const login = this.#spawnInNetwork([
        ...['ssh', '-qMN', '-F', 'none', '-i', this.#image.key, '-S', `${path}.login`],
        ...options.flatMap((option) => ['-o', option]),
        ...['-L', `${path}.agent:/run/holdfast/holdfast.sock`, `root@10.77.0.${host}`],
      ]);
      this.#logins.set(host, login);
      await once(login, 'exit');
      await sleep(reconnectMs);
    }
  }

  #qemuArguments(host: number): string[] {
    const name = nameOf(host);
    const path = this.#path(name);
    const { vmlinux, loader, disk } = this.#image;
    const isEmulated = this.#accelerator === 'tcg';
    const kernelWords = [
      'console=ttyS0 loglevel=5 systemd.show_status=error net.ifnames=0',
      `lab_name=${name} lab_number=${host}`,
      ...(isEmulated ? emulationWords() : []),
    ];
    const nic = (i: number) => [
      ...['-netdev', `tap,id=nic${i},ifname=${name}-${i},script=no,downscript=no`, '-device'],
      `virtio-net-pci,netdev=nic${i},romfile=,speed=1000,duplex=full,mac=52:54:00:77:0${i}:0${host.toString(16)}`,
    ];
    const nodeDevices = [
      // Behind the system disk, so that it is /dev/vdb.
      ...['-drive', `file=${this.#path('empty.disk')},format=raw,if=virtio,snapshot=on`],
      ...['-device', 'i6300esb'],
      ...['-chardev', `socket,id=bmc,host=${bmcAddress(host)},port=${bmcPort},reconnect=1`],
      ...['-device', 'ipmi-bmc-extern,id=bmc,chardev=bmc', '-device', 'isa-ipmi-kcs,bmc=bmc'],
    ];
    return [
      ...['-nodefaults', '-no-user-config', '-display', 'none', '-M', 'pc', '-uuid', randomUUID()],
      // One processor with few features is emulated fastest.
      ...(isEmulated
        ? ['-accel', 'tcg,tb-size=768', '-cpu', 'Nehalem']
        : ['-accel', 'kvm', '-cpu', 'host', '-smp', '2']),
      ...['-m', host === storageServer ? '512' : '2048', '-action', 'shutdown=pause'],
      ...['-kernel', vmlinux, '-initrd', loader, '-append', kernelWords.join(' ')],
      // QEMU outlives resets and power losses, and so does its temporary layer over the disk.
      ...['-drive', `file=${disk},format=raw,if=virtio,snapshot=on`, '-device', 'virtio-rng-pci'],
      ...nics.flatMap(nic),
      ...(host === storageServer ? [] : nodeDevices),
      ...['-serial', `file:${path}.console.log`],
      ...['monitor', 'power'].flatMap((socket) => ['-qmp', `unix:${path}.${socket},server=on,wait=off`]),
    ];
  }
}

/** Returns the kernel parameters that make an emulated processor reliable and fast. */
export function emulationWords(): string[] {
  // An emulated processor reads the TSC of this machine, and cannot calibrate it while that is busy. BogoMIPS are
  // twice its rate in MHz, whatever the present clock speed is.
  const bogomips = Number(/^bogomips\s*: (\S+)/m.exec(readFileSync('/proc/cpuinfo', 'utf8'))?.[1]);
  return [
    `tsc_early_khz=${Math.round(bogomips * 500)} tsc=reliable no_timer_check`,
    // QEMU sometimes crashes a kernel that patches its own code, early in the boot. load-root restores Debian's defaults.
    'oops=panic panic=1',
    // QEMU reuses the code that it has translated only at the same address.
    'nokaslr norandmaps',
    'systemd.default_device_timeout_sec=600 systemd.default_timeout_start_sec=600',
    'mitigations=off init_on_alloc=0 cryptomgr.notests udev.children_max=2 lsm=yama,apparmor 8250.nr_uarts=1',
  ];
}
