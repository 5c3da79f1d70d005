/**
 * A lab cluster whose nodes are virtualization hosts: containers of systemd-nspawn with a real systemd, D-Bus and
 * libvirt in them. Each runs the agent as a service, with an emulated watchdog.
 */

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { randomBytes, randomUUID } from 'node:crypto';
import { chmodSync, cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { root, until } from '../command.js';
import { run } from '../host.js';
import { Cluster } from '../runner/cluster.js';
import { type Images, sources, systemOf } from './images.js';

/** A busy host may need this long to boot a node, or to end one. */
const bootMs = 180_000;
const endMs = 30_000;
const commandMs = 120_000;
/** Leaves a lease of 9 s, and a watchdog timeout of 3 s. */
const quickBoundMs = 20_000;
const emulator = join(root, 'build', 'Release', 'watchdog-emulator');
const units = '/etc/systemd/system';
const searchPath = 'PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
/** A block device that all nodes have, if this host has loop devices. */
export const sharedDisk = '/dev/shared-disk';
/** EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH, see linux/ext4.h: nothing more is written, not even the journal. */
const dropWrites = 'open(F, "<", shift) && ioctl(F, 0x8004587d, $flags = pack("L", 2)) or die "$!\\n"';

export interface LabOptions {
  /** The nodes have neither Holdfast nor a cluster yet. */
  readonly isBare?: boolean;
  /** A failover takes about 20 s instead of 61. An agent that is killed has only 2.5 s to come back. */
  readonly isQuick?: boolean;
}

export class GuestLab extends Cluster {
  /**
   * Has the directories node1, node2, ..., and `shared`, which all nodes see as /shared. The hub adds `storage`, a file system
   * that they see as /storage.
   */
  readonly dir = mkdtempSync(join(tmpdir(), 'holdfast-guests-'));
  readonly images: Images;
  readonly #isBare: boolean;
  readonly isQuick: boolean;
  #hub: ChildProcess | null = null;
  readonly #clients: ChildProcess[] = [];

  constructor(images: Images, size = 3, { isBare = false, isQuick = false }: LabOptions = {}) {
    super(size);
    this.images = images;
    this.#isBare = isBare;
    this.isQuick = isQuick;
  }

  /** Starts the nodes. Unless they are bare, waits until their agents form a cluster. */
  async up(): Promise<void> {
    const key = randomBytes(256);
    mkdirSync(join(this.dir, 'shared'));
    for (const node of this.machines) {
      this.#install(node);
      if (!this.#isBare) this.#installHoldfast(node, key);
    }
    await this.#startHub();
    await this.boot(...this.machines);
    if (!this.#isBare) await this.untilWhole(bootMs);
  }

  /** Ends and removes everything that belongs to the lab. */
  down(): void {
    for (const client of this.#clients) client.stdin?.destroy();
    if (this.#hub?.kill() === true) {
      // This process cannot reap it here, and what has ended but was not reaped has no program any more.
      const wait = ['-c', 'while [ -e "$0" ]; do sleep 0.05; done', `/proc/${this.#hub.pid}/exe`];
      spawnSync('sh', wait, { timeout: endMs });
    }
    // The hub has removed it, unless it did not come to its start.
    rmSync(this.dir, { recursive: true, force: true });
  }

  /** Copies all logs to a new temporary directory and returns its path. */
  saveLogs(): string {
    const to = mkdtempSync(join(tmpdir(), 'holdfast-guests-logs-'));
    for (const node of this.machines) {
      const journal = ['--directory', this.path(node, 'disk/var/log/journal'), '--output', 'short-precise'];
      const { stdout } = spawnSync('journalctl', journal, { maxBuffer: 1e9 });
      writeFileSync(join(to, `node${node}.journal`), stdout);
      for (const name of ['console.log', 'emulator.log']) {
        if (existsSync(this.path(node, name))) cpSync(this.path(node, name), join(to, `node${node}.${name}`));
      }
    }
    return to;
  }

  /** The path of a file in the directory that all nodes see as /shared. */
  shared(name: string): string {
    return join(this.dir, 'shared', name);
  }

  /** The path of a file that belongs to a node, outside of it. */
  path(node: number, name = ''): string {
    return join(this.dir, `node${node}`, name);
  }

  // --- nodes

  /** Powers nodes on and waits until systemd has started everything. A node boots again after a reset by itself. */
  async boot(...nodes: readonly number[]): Promise<void> {
    for (const node of nodes) if (!this.#hasPower(node)) this.#powerOn(node);
    for (const node of nodes) await until(`node${node} to boot`, () => this.#isUp(node), bootMs);
  }

  /** Cuts the power of nodes: everything on them ends at once. */
  async powerOff(...nodes: readonly number[]): Promise<void> {
    for (const node of nodes) {
      writeFileSync(this.#cgroupFile(node, 'cgroup.kill'), '1');
      rmSync(this.path(node, 'machine.pid'), { force: true });
    }
    for (const node of nodes) await until(`node${node} to end`, () => !this.#hasPower(node), endMs);
  }

  /**
   * Cuts the power of a node, and drops what it has not flushed to the ext4 file system at `mountPoint`. After `powerOff`
   * alone, the kernel would unmount that cleanly.
   */
  async powerOffUnflushed(node: number, mountPoint: string): Promise<void> {
    // No process may live to see the I/O errors.
    writeFileSync(this.#cgroupFile(node, 'cgroup.freeze'), '1');
    const isFrozen = () => readFileSync(this.#cgroupFile(node, 'cgroup.events'), 'utf8').includes('frozen 1');
    await until(`node${node} to freeze`, isFrozen, endMs);
    await this.abortFileSystem(node, mountPoint);
    await this.powerOff(node);
    writeFileSync(this.#cgroupFile(node, 'cgroup.freeze'), '0');
  }

  /** The ext4 file system at `mountPoint` drops what it has not flushed, and fails every write until it is mounted again. */
  async abortFileSystem(node: number, mountPoint: string): Promise<void> {
    // A node's root is an overlay on this host's disk, which must never be hit instead.
    if (!readFileSync(`/proc/${this.pid(node)}/mounts`, 'utf8').includes(` ${mountPoint} ext4 `))
      throw new Error(`node${node} has not mounted ${mountPoint}`);
    await run('perl', ['-e', dropWrites, this.inside(node, mountPoint)]);
  }

  /** Shuts a node down as its user would. Resolves when it is off, or when it has ended and boots again. */
  async shutDown(node: number, how: 'poweroff' | 'reboot'): Promise<void> {
    const pid = this.pid(node);
    await this.run(node, 'systemctl', how);
    const hasEnded = () => this.#pidOf(node) !== pid;
    await until(`node${node} to shut down`, () => hasEnded() && (how === 'reboot' || !this.#hasPower(node)), bootMs);
  }

  reboot(node: number): Promise<void> {
    return this.shutDown(node, 'reboot');
  }

  isolate(node: number): Promise<void> {
    return this.cut(node, 'nodes');
  }

  /** Drops everything that a node sends and receives, or only its traffic with `from`, until `heal`. */
  async cut(node: number, from?: 'nodes' | 'server'): Promise<void> {
    await this.inHub(
      'nft',
      `add element bridge lab ${from === undefined ? 'cut' : `cut_${from}`} { "vb-node${node}" }`,
    );
  }

  /** Ends all cuts. */
  async heal(): Promise<void> {
    await this.inHub('nft', ['cut', 'cut_nodes', 'cut_server'].map((set) => `flush set bridge lab ${set}`).join(';'));
  }

  /** Everything that writes to /storage hangs from now on, until `thaw`. */
  async freeze(): Promise<void> {
    // Without a file system of its own, this would freeze that of the host.
    const freeze =
      'mountpoint -q "$0" || { echo "/storage cannot hang: this host has no loop devices" >&2; exit 1; }; fsfreeze --freeze "$0"';
    await this.inHub('sh', '-c', freeze, join(this.dir, 'storage'));
  }

  async thaw(): Promise<void> {
    await this.inHub('fsfreeze', '--unfreeze', join(this.dir, 'storage'));
  }

  /** Runs a command on a node as root and returns what it printed. */
  async run(node: number, ...command: readonly string[]): Promise<string> {
    const namespaces = ['--mount', '--uts', '--ipc', '--net', '--pid', '--cgroup'];
    const environment = ['env', '-i', searchPath, 'LC_ALL=C'];
    const enter = ['-t', String(this.pid(node)), ...namespaces, ...environment];
    return run('nsenter', [...enter, ...command], {
      limitMs: commandMs,
      name: `'${command.join(' ')}' on node${node}`,
    });
  }

  shell(node: number, script: string): Promise<string> {
    return this.run(node, 'sh', '-ec', script);
  }

  /** The pid of a node's systemd on this host. */
  pid(node: number): number {
    const pid = this.#pidOf(node);
    if (pid === null) throw new Error(`node${node} is off`);
    return pid;
  }

  /** Returns null while the node is off or starting. Its chassis may remove or rewrite the file at any moment. */
  #pidOf(node: number): number | null {
    try {
      return Number(readFileSync(this.path(node, 'machine.pid'), 'utf8')) || null;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
      throw error;
    }
  }

  /** The path of a file on a node, which need not be on its disk. */
  inside(node: number, file: string): string {
    return join(rootOf(this.pid(node)), file);
  }

  /** The CPU time of everything on a node, or of one of its slices. */
  cpuMs(node: number, slice = ''): number {
    const file = this.inside(node, join('/sys/fs/cgroup', slice, 'cpu.stat'));
    return existsSync(file) ? Number(/usage_usec (\d+)/.exec(readFileSync(file, 'utf8'))?.[1]) / 1_000 : 0;
  }

  /** The path of a node's system bus on this host. */
  busSocket(node: number): string {
    return this.inside(node, '/run/dbus/system_bus_socket');
  }

  protected override socketOf(node: number): string {
    try {
      return this.inside(node, '/run/holdfast/holdfast.sock');
    } catch {
      return this.path(node, 'off'); // it does not answer
    }
  }

  #hasPower(node: number): boolean {
    return readFileSync(this.#cgroupFile(node, 'cgroup.events'), 'utf8').includes('populated 1');
  }

  async #isUp(node: number): Promise<boolean> {
    // It exits with 1 unless the answer is `running`.
    const state = await this.run(node, 'sh', '-c', 'systemctl is-system-running || :').catch(() => '');
    return /^(running|degraded)$/m.test(state);
  }

  #powerOn(node: number): void {
    const options = [
      // The agent locks its keeper thread in memory. Without BPF, systemd ignores DevicePolicy= and IPAddressDeny=.
      '--capability=CAP_IPC_LOCK,CAP_BPF,CAP_PERFMON',
      '--system-call-filter=bpf',
      `--bind=${this.path(node, 'lab')}:/lab`,
      `--bind=${join(this.dir, 'shared')}:/shared`,
      `--bind=${join(this.dir, 'storage')}:/storage`,
      `--bind-ro=${this.images.guests}:/srv/guests`,
      `--bind-ro=${join(root, 'scripts/labs/cluster/ocf')}:/usr/lib/ocf/resource.d/holdfast`,
    ];
    if (!this.#isBare) {
      options.push(`--bind-ro=${root}:/usr/lib/holdfast`, `--bind-ro=${process.execPath}:/usr/local/bin/node`);
    }
    const chassis = ['bash', join(sources, 'chassis'), this.path(node), this.#cgroup(node), emulator, ...options];
    spawn('nsenter', [...this.#hubNamespaces(), ...chassis], { stdio: 'ignore', detached: true }).unref();
  }

  // --- guests

  /** Defines the small VM on all nodes, so that it can start on each and migrate between them. */
  async addVm(name: string, devices: VmDevices = {}): Promise<void> {
    writeFileSync(this.shared(`${name}.xml`), domainXml(name, devices));
    for (const node of this.machines) await this.run(node, 'virsh', 'define', `/shared/${name}.xml`);
  }

  /** Returns the text that a VM has written to its serial port. */
  serialOutput(node: number, name: string): string {
    return readFileSync(this.inside(node, serialFile(name)), 'utf8');
  }

  /** Gives all nodes a unit of systemd. */
  async addUnit(name: string, content: string): Promise<void> {
    for (const node of this.machines) {
      writeFileSync(this.inside(node, `/etc/systemd/system/${name}`), content);
      await this.run(node, 'systemctl', 'daemon-reload');
    }
  }

  /** Installs the small systemd-nspawn container on all nodes. */
  async addContainer(name: string): Promise<void> {
    const copy = ['cp', '--archive', '/srv/guests/container', `/var/lib/machines/${name}`];
    for (const node of this.machines) await this.run(node, ...copy);
  }

  // --- the hub

  /**
   * Starts a program of Node in the network of the nodes, on a host that is none of them. It has to end when its
   * standard input does. Returns a function that ends it before the lab ends.
   */
  async client(program: string, ...args: readonly string[]): Promise<() => void> {
    await this.clientHost();
    const command = [...this.#hubNamespaces(), process.execPath, program, ...args];
    const client = spawn('nsenter', command, { stdio: ['pipe', 'ignore', 'inherit'] });
    this.#clients.push(client);
    return () => client.stdin.destroy();
  }

  /** Returns the address of the host on which clients run, and the command that enters it. */
  async clientHost(): Promise<{ address: string; enter: string[] }> {
    await this.inHub('ip', 'address', 'replace', `${address(254)}/24`, 'dev', 'br0');
    return { address: address(254), enter: ['nsenter', ...this.#hubNamespaces()] };
  }

  async #startHub(): Promise<void> {
    const nodes = this.machines.map((node) => {
      const { root: disk, packages, language } = systemOf(this.images, node);
      return `node${node}=${[language, packages, disk].filter((layer) => layer !== null).join(':')}`;
    });
    const hub = ['bash', join(sources, 'hub'), this.dir, ...nodes];
    const namespaces = ['--mount', '--net', '--propagation', 'private'];
    const started = spawn('unshare', [...namespaces, ...hub], { stdio: ['pipe', 'pipe', 'pipe'], detached: true });
    this.#hub = started;
    let said = '';
    for (const stream of [started.stdout, started.stderr]) {
      stream.on('data', (text) => {
        said += text;
      });
    }
    await until('the hub to start', () => started.exitCode !== null || said.endsWith('ready\n'), endMs);
    if (started.exitCode !== null) throw new Error(`the nodes get no disks and no network: ${said.trim()}`);
  }

  #hubNamespaces(): string[] {
    return ['-t', String(this.#hub?.pid), '--mount', '--net'];
  }

  inHub(...command: readonly string[]): Promise<string> {
    return run('nsenter', [...this.#hubNamespaces(), ...command]);
  }

  /** The control group of a node, as the hub sees it. */
  #cgroup(node: number): string {
    return `/sys/fs/cgroup/${basename(this.dir)}/node${node}`;
  }

  #cgroupFile(node: number, name: string): string {
    return join(rootOf(this.#hub?.pid), this.#cgroup(node), name);
  }

  // --- disks

  /** Writes a file into the upper layer of a node's disk. */
  #write(node: number, file: string, content: string | Buffer, mode = 0o644): void {
    const place = this.path(node, join('disk', file));
    mkdirSync(dirname(place), { recursive: true });
    writeFileSync(place, content);
    chmodSync(place, mode);
  }

  /** Gives a node what it has of its own. */
  #install(node: number): void {
    // journald writes to the disk only if its directory exists.
    const directories = ['disk/var/log/journal', 'work', 'root', 'lab'];
    for (const name of directories) mkdirSync(this.path(node, name), { recursive: true });
    const write = (file: string, content: string) => this.#write(node, file, content);
    write('/etc/hostname', `node${node}\n`);
    write('/etc/machine-id', `${randomUUID().replaceAll('-', '')}\n`);
    write('/etc/hosts', ['127.0.0.1 localhost', ...this.machines.map((i) => `${address(i)} node${i}`), ''].join('\n'));
    // A copy of the device node. The Filesystem agent would take a bind mount for one of its own, and unmount it.
    write('/etc/tmpfiles.d/shared-disk.conf', `C ${sharedDisk} - - - - /lab/shared-disk\n`);
    write(`${units}/network.service`, networkService(node));
    write(`${units}/multi-user.target.d/network.conf`, '[Unit]\nWants=network.service\n');
    write(`${units}/cgroup-controllers.service`, controllersService);
    write(`${units}/libvirtd.service.d/lab.conf`, '[Unit]\nWants=cgroup-controllers.service\n');
    if (systemOf(this.images, node).debian === 12) {
      write(`${units}/holdfast.service.d/lab.conf`, `[Service]\nBindReadOnlyPaths=${bootIdCopy}:${bootIdFile}\n`);
    }
  }

  /** Puts a node into the cluster, with the agent of this checkout. */
  #installHoldfast(node: number, key: Buffer): void {
    const write = (file: string, content: string | Buffer, mode?: number) => this.#write(node, file, content, mode);
    write('/etc/corosync/authkey', key, 0o400);
    write('/etc/corosync/corosync.conf', corosyncConf(this.machines, this.isQuick));
    const bound = this.isQuick ? `fenceBoundMs = ${quickBoundMs}\n` : '';
    write(
      '/etc/holdfast/holdfast.conf',
      `${bound}migrateUri = "qemu+tcp://{node}/system"\n[watchdog]\nemulator = "/lab/watchdog.sock"\n`,
    );
    write(
      '/usr/local/bin/holdfast',
      '#!/bin/sh\nexec node /usr/lib/holdfast/dist/bundle/bin/holdfast.js "$@"\n',
      0o755,
    );
    const service = readFileSync(join(root, 'src/package/holdfast.service'), 'utf8');
    // Node is not in the checkout.
    write(`${units}/holdfast.service`, service.replace('/usr/bin/node', '/usr/local/bin/node'));
    write(`${units}/holdfast.service.d/share.conf`, agentShare);
    write(`${units}/agent-share.service`, agentShareService);
    // Those with which the agent monitors VM storage and networks.
    const helpers = ['holdfast-probe', 'holdfast-beacon'];
    const helperUnits = helpers.flatMap((each) => [`${each}.socket`, `${each}@.service`]);
    for (const name of [...helperUnits, 'holdfast-disk.socket', 'holdfast-disk.service', 'holdfast-override.service']) {
      write(`${units}/${name}`, readFileSync(join(root, 'src/package', name), 'utf8'));
    }
    const packaged = (name: string) => readFileSync(join(root, 'src/package', name));
    for (const kind of ['daemon', 'qemu']) {
      write(`/etc/libvirt/hooks/${kind}.d/holdfast`, packaged('start-guard-hook'), 0o755);
    }
    write(`${units}/systemd-nspawn@.service.d/holdfast.conf`, packaged('start-guard.conf'));
    write('/etc/systemd/system-generators/holdfast-start-guard', packaged('start-guard-generator'), 0o755);
    write('/usr/sbin/holdfast-ssh', packaged('holdfast-ssh'), 0o755);
    write('/usr/lib/sysusers.d/holdfast.conf', packaged('holdfast.sysusers'));
    write(`${units}/systemd-sysusers.service.d/lab.conf`, '[Unit]\nConditionNeedsUpdate=\n');
    write(`${units}/corosync.service.d/holdfast.conf`, packaged('corosync-restart.conf'));
    write('/etc/needrestart/conf.d/holdfast.conf', packaged('needrestart.conf'));
    write(`${units}/holdfast-deps.target`, packaged('holdfast-deps.target'));
    const wanted = ['holdfast.service', 'holdfast-disk.socket', ...helpers.map((name) => `${name}.socket`)];
    write(`${units}/multi-user.target.d/lab.conf`, `[Unit]\nWants=${wanted.join(' ')}\n`);
  }
}

/** The file system that a process sees, as a path on this host. */
function rootOf(pid: number | undefined): string {
  return join('/proc', String(pid), 'root');
}

export function address(node: number): string {
  return `10.78.0.${node}`;
}

/** Where a storage server may run in the hub. */
export const serverAddress = address(253);

const bootIdFile = '/proc/sys/kernel/random/boot_id';
/**
 * The sandbox of the agent has a /proc of its own. In a container, systemd 252 lets that show the boot id of this host.
 * systemd 257 takes the node's boot id over, and can mount nothing else there.
 */
const bootIdCopy = '/run/boot_id';

/**
 * libvirt has systemd create a scope for each VM only if it finds a cgroup controller. The lab cannot delegate any
 * without changing the cgroups of this host, so the nodes list one that neither libvirt nor systemd uses. The scopes
 * and their ordering are real; they limit nothing.
 */
const controllersService = `[Unit]
Before=libvirtd.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -ec 'echo misc >/run/cgroup.controllers; mount --bind /run/cgroup.controllers /sys/fs/cgroup/cgroup.controllers'
`;

/**
 * Without a CPU controller, CPUWeight=1000 has no effect. Nice -10 is the same share. Where the kernel schedules by session,
 * only the nice value of the session counts, see sched(7).
 */
const agentShare = '[Unit]\nWants=agent-share.service\n[Service]\nNice=-10\n';
/** A unit of its own, because systemd 252 cannot mount `bootIdCopy` for a privileged command of the agent's. */
const agentShareService = `[Unit]
After=holdfast.service
[Service]
ExecStart=-sh -c 'echo -10 >/proc/$$(systemctl show --value -p MainPID holdfast)/autogroup'
`;

/** The interface host0 is a bridge, so that VMs can be in the network of the nodes. */
function networkService(node: number): string {
  return `[Unit]
Before=network.target network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip link set host0 name wire
ExecStart=ip link add host0 type bridge stp_state 0 forward_delay 0
ExecStart=ip link set wire up master host0
ExecStart=ip address add ${address(node)}/24 dev host0
ExecStart=ip link set host0 up
ExecStart=cp ${bootIdFile} ${bootIdCopy}
`;
}

/** The place where a VM writes on its node. */
export function serialFile(name: string): string {
  return `/var/log/libvirt/qemu/${name}-serial.log`;
}

/** The VM has only the devices that are named. Without a disk, nothing keeps it from running twice. */
export interface VmDevices {
  /** Its address, where it has a web server: see vm-init. */
  readonly ip?: string;
  /** The bridge of its NIC. Default: that of the nodes. */
  readonly bridge?: string;
  /** The file on the nodes to which it writes. */
  readonly disk?: string;
}

/** Without `no_timer_check`, the kernel panics if a busy host delays the emulated timer. */
function domainXml(name: string, { ip, bridge = 'host0', disk }: VmDevices): string {
  const parameters = [ip === undefined ? '' : ` address=${ip}`, disk === undefined ? '' : ' disk=vda'].join('');
  const drive = `
    <disk type='file' device='disk'>
      <driver name='qemu' type='raw' cache='none' error_policy='stop' rerror_policy='stop'/>
      <source file='${disk}'/>
      <target dev='vda' bus='virtio'/>
    </disk>`;
  const card = `
    <interface type='bridge'>
      <source bridge='${bridge}'/>
      <model type='virtio'/>
      <rom enabled='no'/>
    </interface>`;
  return `<domain type='qemu'>
  <name>${name}</name>
  <uuid>${randomUUID()}</uuid>
  <memory unit='MiB'>96</memory>
  <os>
    <type arch='x86_64'>hvm</type>
    <kernel>/srv/guests/vmlinux</kernel>
    <initrd>/srv/guests/initrd</initrd>
    <cmdline>console=ttyS0 quiet no_timer_check${parameters}</cmdline>
  </os>
  <features><acpi/></features>
  <devices>
    <serial type='file'><source path='${serialFile(name)}'/></serial>
    <memballoon model='none'/>${ip === undefined ? '' : card}${disk === undefined ? '' : drive}
  </devices>
</domain>
`;
}

/** Unless `isQuick`, the times are corosync's own. */
function corosyncConf(nodes: readonly number[], isQuick: boolean): string {
  const list = nodes.map((node) => {
    return `  node {\n    nodeid: ${node}\n    name: node${node}\n    ring0_addr: ${address(node)}\n  }\n`;
  });
  return `totem {
  version: 2
  cluster_name: guests
  transport: knet
  crypto_cipher: aes256
  crypto_hash: sha256
${isQuick ? '  token: 2000\n  token_coefficient: 0\n' : ''}}
quorum {
  provider: corosync_votequorum
}
logging {
  to_syslog: yes
}
system {
  sched_rr: no
}
resources {
  watchdog_device: off
}
nodelist {
${list.join('')}}
`;
}
