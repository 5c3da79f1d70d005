/**
 * What a test can do with the double, through `ProxmoxLab.pve`. Nodes are numbers, guests are ids, and paths are
 * relative to /etc/pve. Arguments and results travel as JSON.
 */

import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { until } from '../command.js';
import type { defaultTimes, GuestHabits, MigrationStep, NodeHabits } from './cluster.js';
import type { Double } from './double.js';
import { formatSections, lockIn, type Properties, parseSections, withLock } from './formats.js';
import type { Guest, LiveStatus, Run, Status } from './guest.js';
import type { HaDaemons, LrmStatus, ManagerStatus } from './ha-daemons.js';
import type { Host } from './host.js';
import { messages } from './messages.js';
import { Migration, migrationSteps } from './migration.js';
import { checkUnlocked, configOf, rollBack, shutDown, start } from './operations.js';
import { Task } from './task.js';
import { type GuestFile, guestPath, type Tree } from './tree.js';

export interface GuestOptions {
  /** Volume ids, which are made on the guest's node. By default there is one on the storage `shared`. */
  readonly disks?: readonly string[];
  /** Default: false. */
  readonly running?: boolean;
  /** More lines of its file, such as `{ onboot: 1 }`. */
  readonly config?: Readonly<Record<string, string | number>>;
}

/** Properties in resources.cfg. Null deletes one. */
export type HaProperties = Readonly<Record<string, string | number | null>>;

const haLock = 'priv/lock/domain-ha';

export class Controls {
  readonly #double: Double;
  readonly #tree: Tree;

  constructor(double: Double) {
    this.#double = double;
    this.#tree = double.cluster.tree;
  }

  // --- setup

  setTimes(times: Partial<typeof defaultTimes>): void {
    Object.assign(this.#double.cluster.times, times);
  }

  createVm(id: number, node: number, options: GuestOptions = {}): Promise<void> {
    return this.#create({ id, type: 'qemu' }, node, options);
  }

  createCt(id: number, node: number, options: GuestOptions = {}): Promise<void> {
    return this.#create({ id, type: 'lxc' }, node, options);
  }

  /** Sets the nodes that have a volume, for instance as a replica of that age. */
  placeVolume(volume: string, nodes: readonly number[], ageMs = 0): void {
    this.#double.cluster.volumes.set(volume, new Set(nodes));
    if (nodes.length > 1) this.#double.cluster.replicatedMs.set(volume, Date.now() - ageMs);
  }

  // --- files, regardless of quorum and locks

  read(path: string): string | null {
    const data = this.#tree.read(path);
    return data === null ? null : Buffer.from(data, 'latin1').toString();
  }

  /** Null makes a directory. */
  write(path: string, text: string | null): void {
    this.#tree.write(path, text === null ? null : Buffer.from(text).toString('latin1'), 0);
  }

  remove(path: string): void {
    this.#tree.remove(path);
  }

  /** The names of directories end with a slash. */
  list(directory: string): string[] {
    const isFile = (name: string) => this.#tree.read(directory === '' ? name : `${directory}/${name}`) !== null;
    return this.#tree.list(directory).map((name) => (isFile(name) ? name : `${name}/`));
  }

  moveFile(id: number, node: number): void {
    this.#tree.rename(this.#file(id).path, guestPath(this.#file(id), node), 0);
  }

  setLock(id: number, lock: string | null): void {
    const { path } = this.#file(id);
    this.#tree.write(path, withLock(this.#tree.read(path) ?? '', lock), 0);
  }

  // --- what users do; the qm methods also take containers, and only leave a request for an HA-managed guest

  haAdd(id: number, properties: HaProperties = {}): Promise<void> {
    return this.#editResource(id, { state: 'started', ...properties });
  }

  haSet(id: number, properties: HaProperties): Promise<void> {
    return this.#editResource(id, properties);
  }

  haRemove(id: number): Promise<void> {
    return this.#editResource(id, null);
  }

  /** @param line such as `enable-node-maintenance node2` */
  crmCommand(line: string): Promise<void> {
    return this.#editHaFile('ha/crm_commands', (text) => `${text}${line}\n`);
  }

  qmStart(id: number): Promise<void> {
    if (this.#isManaged(id)) return this.haSet(id, { state: 'started' });
    return this.#task(id, 'start', (task) => start(task, this.#double.guests));
  }

  qmStop(id: number): Promise<void> {
    return this.qmShutdown(id, 0);
  }

  qmShutdown(id: number, timeoutS = 60): Promise<void> {
    if (this.#isManaged(id)) return this.crmCommand(`stop ${this.#sid(id)} ${timeoutS}`);
    return this.#task(id, timeoutS > 0 ? 'shutdown' : 'stop', (task) =>
      shutDown(task, this.#double.guests, timeoutS, false),
    );
  }

  qmMigrate(id: number, node: number): Promise<void> {
    if (this.#isManaged(id)) return this.crmCommand(`migrate ${this.#sid(id)} node${node}`);
    return this.#task(id, 'migrate', (task) =>
      new Migration(task, this.#double.guests, this.#double.host(node)).run(true),
    );
  }

  /** Shuts the guest down. If it is HA-managed, the start is left to the HA manager. */
  async qmReboot(id: number): Promise<void> {
    await this.#task(id, 'reboot', (task) => shutDown(task, this.#double.guests, 60, false));
    await this.qmStart(id);
  }

  qmRollback(id: number, hasMemory: boolean): Promise<void> {
    return this.#task(id, 'rollback', (task) => rollBack(task, this.#double.guests, hasMemory));
  }

  /** Restores a backup over a stopped guest, which is locked for that time. */
  qmRestore(id: number, forMs: number): Promise<void> {
    return this.#task(id, 'restore', async (task) => {
      checkUnlocked(task, configOf(task, await task.write(messages.noQuorum)));
      if (this.#double.guests.of(id).length > 0) throw new Error(messages.alreadyRunning('VM', id));
      this.setLock(id, 'create');
      await task.sleep(forMs);
      this.setLock(id, null);
    });
  }

  /** Sets a line of the guest's file. Null deletes it. */
  qmSet(id: number, key: string, value: string | null): void {
    const { path } = this.#file(id);
    const others = (this.#tree.read(path) ?? '').replace(new RegExp(`^${key}:.*\n`, 'm'), '');
    this.#tree.write(path, (value === null ? '' : `${key}: ${value}\n`) + others, 0);
  }

  /** Locks the guest. A stopped VM gets a QEMU in `prelaunch`. */
  async startBackup(id: number): Promise<void> {
    const file = this.#file(id);
    const host = this.#double.host(file.node);
    this.setLock(id, 'backup');
    if (file.type === 'qemu' && !this.#double.guests.on(host, id))
      await this.#double.guests.launch(host, file, 'prelaunch');
  }

  async endBackup(id: number): Promise<void> {
    const idle = this.#double.guests.of(id).filter(({ status }) => status === 'prelaunch');
    await Promise.all(idle.map((guest) => end(guest, 'exit')));
    this.setLock(id, null);
  }

  // --- faults and habits

  /** SIGKILL. The pid file and the socket file stay. */
  crash(id: number): Promise<void> {
    return end(this.#executing(id), 'crash');
  }

  /** The guest's own system powers off. */
  powerOffInside(id: number): void {
    void this.#executing(id).powerDown();
  }

  setStatus(id: number, status: LiveStatus): void {
    this.#executing(id).status = status;
  }

  /** Habits that are not named stay as they are. */
  setGuestHabits(id: number, habits: GuestHabits): void {
    const all = this.#double.cluster.guestHabits;
    all.set(id, { ...all.get(id), ...habits });
  }

  setNodeHabits(node: number, habits: NodeHabits): void {
    Object.assign(this.#double.host(node).habits, habits);
  }

  /** Requests to the node's /etc/pve wait until this is called with null, or the node reboots. */
  hang(node: number, requests: 'all' | 'writes' | null): void {
    this.#double.host(node).hangs = requests;
  }

  /** The node's /etc/pve is empty for this time, and gets a new `starttime`. */
  restartPmxcfs(node: number, emptyMs: number): void {
    this.#double.host(node).restartPmxcfs(emptyMs);
  }

  // --- observations

  fileNode(id: number): number | null {
    return this.#tree.guest(id)?.node ?? null;
  }

  lockOf(id: number): string | null {
    return lockIn(this.#tree.read(this.#file(id).path) ?? '');
  }

  /** The node that executes the guest. */
  where(id: number): number | null {
    return this.#double.guests.of(id).find(({ executes }) => executes)?.host.node ?? null;
  }

  /** All its processes, including those that do not execute it. */
  processes(id: number): { node: number; status: Status }[] {
    return this.#double.guests.of(id).map(({ host, status }) => ({ node: host.node, status }));
  }

  runs(id: number): Run[] {
    return this.#double.guests.runs(id);
  }

  migrationStep(id: number): MigrationStep | null {
    return migrationSteps.get(id) ?? null;
  }

  managerStatus(): ManagerStatus | null {
    return JSON.parse(this.read('ha/manager_status') || 'null');
  }

  lrmStatus(node: number): LrmStatus | null {
    return JSON.parse(this.read(`nodes/node${node}/lrm_status`) || 'null');
  }

  units(node: number): HaDaemons['states'] {
    return this.#double.daemonsOf(node).states;
  }

  isWritable(node: number): boolean {
    return this.#double.host(node).isWritable;
  }

  /** The changes of /etc/pve that the double did not make itself, such as `node1 create ha/x`. */
  foreignChanges(): string[] {
    return this.#double.cluster.foreignChanges;
  }

  /** The starts from a replica that lacked writes. */
  staleStarts(): Double['cluster']['staleStarts'] {
    return this.#double.cluster.staleStarts;
  }

  hookCalls(): string[] {
    return this.#double.cluster.hookCalls;
  }

  violations(): string[] {
    return [...this.#double.cluster.violations];
  }

  async #create(file: Guest['file'], node: number, options: GuestOptions): Promise<void> {
    const { id, type } = file;
    const { disks = [`shared:${id}/vm-${id}-disk-0.raw`], running = false, config = {} } = options;
    const keyOf = (i: number) => (type === 'qemu' ? `scsi${i}` : i === 0 ? 'rootfs' : `mp${i - 1}`);
    const drives = Object.fromEntries(disks.map((volume, i) => [keyOf(i), `${volume},size=1G`]));
    const all = { cores: 1, memory: 64, [type === 'qemu' ? 'name' : 'hostname']: `guest${id}`, ...drives, ...config };
    const lines = Object.entries(all).map(([key, value]) => `${key}: ${value}\n`);
    this.#tree.create(guestPath(file, node), lines.sort().join(''), 0);
    for (const volume of disks) {
      this.placeVolume(volume, [node]);
      if (!volume.startsWith('shared:')) continue;
      const path = `${this.#double.cluster.dir}/shared/pve/images/${volume.slice('shared:'.length)}`;
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, Buffer.alloc(4_096));
    }
    if (running) await (await this.#double.guests.launch(this.#double.host(node), file, 'prelaunch')).resume();
  }

  #file(id: number): GuestFile {
    const file = this.#tree.guest(id);
    if (file === undefined) throw new Error(`there is no guest ${id}`);
    return file;
  }

  #sid(id: number): string {
    return `${this.#file(id).type === 'qemu' ? 'vm' : 'ct'}:${id}`;
  }

  #isManaged(id: number): boolean {
    return this.#double.cluster.managed().includes(this.#sid(id));
  }

  #executing(id: number): Guest {
    const guest = this.#double.guests.of(id).find(({ executes }) => executes);
    if (guest === undefined) throw new Error(`guest ${id} does not run`);
    return guest;
  }

  async #task(id: number, verb: string, work: (task: Task) => Promise<void>): Promise<void> {
    const task = new Task(this.#double.host(this.#file(id).node), this.#file(id));
    const result = await task.run(verb, () => work(task));
    if (result !== 'OK') throw new Error(result);
  }

  #editResource(id: number, properties: HaProperties | null): Promise<void> {
    const sid = this.#sid(id);
    return this.#editHaFile('ha/resources.cfg', (text) => {
      const resources = parseSections(text);
      const merged = Object.entries({ ...resources.get(sid), ...properties }).filter(([, value]) => value !== null);
      const section: Properties = Object.fromEntries(merged.map(([key, value]) => [key, String(value)]));
      if (properties === null) resources.delete(sid);
      else resources.set(sid, section);
      return formatSections(resources);
    });
  }

  /** The user works on any node that can write. The edit is one step, so it only has to find the lock free. */
  async #editHaFile(path: string, edit: (text: string) => string): Promise<void> {
    const { daemons, cluster } = this.#double;
    const writer = (): Host | undefined => daemons.find(({ host }) => host.isWritable)?.host;
    await until('a node with a writable /etc/pve', writer, 60_000);
    const tryEdit = () => {
      const lock = this.#tree.get(haLock);
      if (lock?.data === null && Date.now() - lock.mtimeMs > cluster.times.lockExpiryMs) this.#tree.remove(haLock);
      if (this.#tree.get(haLock) !== undefined) return false;
      this.#tree.write(path, edit(this.#tree.read(path) ?? ''), 0);
      return true;
    };
    await until('the lock', tryEdit, 10_000).catch(() => Promise.reject(new Error(messages.clusterLockTimeout)));
  }
}

async function end({ process }: Guest, how: 'exit' | 'crash'): Promise<void> {
  process.send(how);
  await until('the process of the guest to end', () => process.isGone, 30_000);
}
