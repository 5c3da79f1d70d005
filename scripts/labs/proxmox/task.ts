/**
 * A task of Proxmox VE. Its work runs in the server, but is bound to a process on the node: SIGTERM to that process
 * cancels the work, and its death ends the work at the next wait, without any cleanup.
 */

import { appendFileSync, renameSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../command.js';
import { log } from './cluster.js';
import type { Host } from './host.js';
import { messages } from './messages.js';
import { NodeProcess } from './node-process.js';
import type { GuestFile, Tree } from './tree.js';

const pollMs = 25;
const hex = (value: number) => Math.floor(value).toString(16).toUpperCase().padStart(8, '0');
/** The lines of each node's task list by UPID, oldest first. */
const taskLists = new Map<Host, Map<string, string>>();
/** The task that holds each lock file, by node and path. */
const lockHolders = new Map<string, Task>();

export class Task {
  isCancelled = false;
  onLog: (line: string) => void = () => {};
  readonly process: NodeProcess;
  #isOver = false;

  constructor(
    readonly host: Host,
    readonly file: Pick<GuestFile, 'id' | 'type'>,
  ) {
    this.process = new NodeProcess(host, 'task', file.id, (event) => {
      if (event === 'term') this.isCancelled = true;
    });
  }

  /** Does the work under the guest's lock file, and returns `OK` or the error. `verb` is part of the task's type. */
  async run(verb: string, work: () => Promise<void>): Promise<string> {
    await this.process.started;
    const type = `${this.file.type === 'qemu' ? 'qm' : 'vz'}${verb}`.replace('qmmigrate', 'qmigrate');
    const numbers = [this.process.pid, this.process.startTicks, Date.now() / 1_000].map(hex).join(':');
    const upid = `UPID:${this.host.name}:${numbers}:${type}:${this.file.id}:root@pam:`;
    this.#list(upid, '0');
    const result = await this.#lock()
      .then(work)
      .then(() => 'OK', messageOf);
    this.#isOver = true;
    const status = this.process.isGone ? messages.killed : result;
    const end = `${hex(Date.now() / 1_000)} ${status}`;
    this.#list(upid, `1 ${end}`);
    appendFileSync(`${this.host.dir}/pve-log/tasks/index`, `${upid} ${end}\n`);
    this.process.send('exit');
    return status;
  }

  log(line: string): void {
    log(`${this.host.name} task for ${this.file.id}: ${line}`);
    this.onLog(line);
  }

  /** Waits until `isDone`, and returns false after `limitMs`. Throws if the task is cancelled. */
  async until(isDone: () => boolean, limitMs = Number.POSITIVE_INFINITY): Promise<boolean> {
    const deadline = performance.now() + limitMs;
    await this.block(() => this.isCancelled || isDone() || performance.now() >= deadline);
    if (this.isCancelled) throw new Error(messages.interrupted);
    return isDone();
  }

  async sleep(ms: number): Promise<void> {
    await this.until(() => false, ms);
  }

  /** A wait that SIGTERM does not end. */
  async block(isDone: () => boolean): Promise<void> {
    while (!this.process.isGone && !isDone()) await sleep(pollMs);
    if (this.process.isGone) throw new Error(messages.killed);
  }

  async read(): Promise<Tree> {
    await this.block(() => !this.host.readsWait);
    if (this.host.isEmpty) throw new Error(messages.noPmxcfs);
    return this.host.view;
  }

  /** Waits as a write to /etc/pve on `host` would. Throws `refusal` without quorum. */
  async write(refusal: string, host = this.host): Promise<Tree> {
    await this.block(() => !host.writesWait);
    if (!host.isWritable) throw new Error(host.isEmpty ? messages.noPmxcfs : refusal);
    return host.cluster.tree;
  }

  async #lock(): Promise<void> {
    const { id, type } = this.file;
    const path = type === 'qemu' ? `/var/lock/qemu-server/lock-${id}.conf` : `/run/lock/lxc/pve-config-${id}.lock`;
    const key = `${this.host.name}${path}`;
    const take = () => {
      const holder = lockHolders.get(key);
      if (holder === undefined || holder.#isOver) lockHolders.set(key, this);
      return lockHolders.get(key) === this;
    };
    if (!(await this.until(take, this.host.cluster.times.guestLockMs))) throw new Error(messages.lockTimeout(path));
  }

  #list(upid: string, state: string): void {
    const list = taskLists.get(this.host) ?? new Map<string, string>();
    taskLists.set(this.host, list.set(upid, `${upid} ${state}\n`));
    const path = `${this.host.dir}/pve-log/tasks/active`;
    writeFileSync(`${path}.tmp`, [...list.values()].reverse().join(''));
    renameSync(`${path}.tmp`, path);
    log(`${upid} ${state}`);
  }
}
