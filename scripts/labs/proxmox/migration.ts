/** The work of a migration task, in Proxmox VE's steps, so that a fault leaves what it would leave there. */

import { messageOf } from '../command.js';
import type { MigrationStep } from './cluster.js';
import { parseSections, volumesIn, withLock } from './formats.js';
import type { Guest, Guests } from './guest.js';
import type { Boot, Host } from './host.js';
import { messages } from './messages.js';
import { checkUnlocked, configOf, launch } from './operations.js';
import type { Task } from './task.js';
import { guestPath } from './tree.js';

/** The step of each guest's live migration, while one is under way. */
export const migrationSteps = new Map<number, MigrationStep>();

export class Migration {
  readonly #task: Task;
  readonly #guests: Guests;
  readonly #source: Host;
  readonly #target: Host;
  readonly #sourceBoot: Boot | null;
  /** The tunnel does not survive a reboot of the target. */
  readonly #targetBoot: Boot | null;
  #localVolumes: string[] = [];

  constructor(task: Task, guests: Guests, target: Host) {
    this.#task = task;
    this.#guests = guests;
    this.#source = task.host;
    this.#target = target;
    this.#sourceBoot = task.host.boot;
    this.#targetBoot = target.boot;
  }

  async run(isOnline: boolean): Promise<void> {
    const task = this.#task;
    if (this.#source === this.#target) throw new Error(messages.targetIsLocal);
    const config = configOf(task, await task.write(messages.noQuorum));
    checkUnlocked(task, config);
    const guest = this.#guests.on(this.#source, task.file.id);
    if (guest && task.file.type === 'lxc') throw new Error(messages.noLiveContainers);
    if (guest && !isOnline) throw new Error(messages.needsOnline);
    this.#localVolumes = volumesIn(config).filter((volume) => !this.#source.cluster.isShared(volume));
    try {
      this.#checkSsh();
      const [unmovable] = this.#source.cluster.unmovableIn(config);
      if (unmovable) throw new Error(messages.unmovable(unmovable.id, unmovable.isMedium));
      this.#source.cluster.checkVolumes(this.#localVolumes, this.#source.node);
      this.#log(`starting migration to node '${this.#target.name}'`);
      await this.#setLock(this.#source, 'migrate');
    } catch (error) {
      throw this.#failure(error, messages.migrationAborted);
    }
    try {
      await (guest ? this.#live(guest) : this.#offline());
    } catch (error) {
      throw this.#failure(error, guest ? messages.migrationProblems : messages.migrationAborted);
    } finally {
      migrationSteps.delete(task.file.id);
    }
    this.#log('migration finished successfully');
  }

  async #offline(): Promise<void> {
    try {
      await this.#task.sleep(500);
      if (this.#localVolumes.length > 0) await this.#copy(() => {});
    } catch (error) {
      await this.#setLock(this.#source, null);
      throw error;
    }
    await this.#rename();
    this.#checkSsh();
    await this.#setLock(this.#target, null);
  }

  async #live(guest: Guest): Promise<void> {
    const task = this.#task;
    let incoming: Guest | undefined;
    try {
      await task.until(() => !this.#target.readsWait);
      if (this.#target.isEmpty) throw new Error(messages.noPmxcfs);
      incoming = await launch(task, this.#guests, this.#target, 'inmigrate');
      const { process } = incoming;
      migrationSteps.set(task.file.id, 'copying');
      await this.#copy(() => {
        if (guest.process.isGone) throw new Error(messages.notRunning('VM', task.file.id));
        if (process.isGone && this.#isConnected()) throw new Error('online migrate failure - aborting');
      });
    } catch (error) {
      await this.#abort(incoming);
      throw error;
    }
    const wasRunning = guest.status === 'running';
    await guest.halt('postmigrate');
    incoming.memory = guest.memory;
    incoming.status = 'paused';
    // From here on there is no way back, whatever fails.
    await this.#rename();
    await this.#pass('renamed-not-resumed');
    if (this.#isConnected() && wasRunning) await incoming.resume();
    const hasArrived = this.#isConnected() && !incoming.process.isGone;
    if (hasArrived) await this.#pass('resumed-not-unlocked');
    guest.process.send('exit');
    await task.block(() => guest.process.isGone);
    this.#checkSsh();
    await this.#setLock(this.#target, null);
    if (!hasArrived) throw new Error('resume failed');
  }

  /** A target that has gone silent is not noticed: the copy just never ends. */
  async #copy(check: () => void): Promise<void> {
    const { copyMs } = this.#source.cluster.times;
    const stepMs = 250;
    let copiedMs = 0;
    for (let round = 0; ; round++) {
      const mib = ((512 * Math.min(copiedMs, copyMs)) / (copyMs + stepMs)).toFixed(1);
      if (round % 4 === 0) this.#log(`migration active, transferred ${mib} MiB of 512.0 MiB VM-state, 128.0 MiB/s`);
      await this.#task.sleep(stepMs);
      check();
      if (!this.#isConnected()) continue;
      copiedMs += stepMs;
      if (copiedMs >= copyMs && !this.#isHeldAt('copying')) return;
    }
  }

  async #abort(incoming: Guest | undefined): Promise<void> {
    if (this.#task.process.isGone) {
      // The incoming QEMU exits if its connection is reset, which a node without power does not do.
      setTimeout(() => {
        const isReset = this.#source.boot === this.#sourceBoot || this.#source.habits.resetsConnections;
        if (isReset) incoming?.process.send('exit');
      }, 1_000);
      return;
    }
    if (this.#isConnected()) {
      incoming?.process.send('exit');
      await this.#task.block(() => incoming?.process.isGone ?? true);
    } else {
      const endMs = performance.now() + this.#source.cluster.times.tunnelMs;
      await this.#task.block(() => performance.now() >= endMs);
    }
    await this.#setLock(this.#source, null);
  }

  async #rename(): Promise<void> {
    const { file } = this.#task;
    const from = guestPath(file, this.#source.node);
    const tree = await this.#task.write(messages.notWritable(from));
    configOf(this.#task, tree);
    tree.rename(from, guestPath(file, this.#target.node), this.#source.node);
    const jobs = [...parseSections(tree.read('replication.cfg')).keys()];
    const isReplicated = jobs.some((job) => job.startsWith(`local:${file.id}-`));
    for (const volume of this.#localVolumes) {
      const nodes = this.#source.cluster.volumes.get(volume)?.add(this.#target.node);
      if (!isReplicated) nodes?.delete(this.#source.node);
      this.#source.cluster.replicatedMs.set(volume, Date.now());
    }
    // The target gets what the source has, even if it had newer data itself.
    const newest = this.#source.cluster.newestData.get(file.id);
    if (newest?.has(this.#source.node)) newest.add(this.#target.node);
    else newest?.delete(this.#target.node);
  }

  async #setLock(host: Host, lock: string | null): Promise<void> {
    const path = guestPath(this.#task.file, host.node);
    const tree = await this.#task.write(messages.notWritable(path), host);
    const config = tree.read(path);
    if (config === null) throw new Error(messages.noConfig(path));
    tree.write(path, withLock(config, lock), host.node);
  }

  async #pass(step: MigrationStep): Promise<void> {
    migrationSteps.set(this.#task.file.id, step);
    // Each step is a round trip over SSH.
    const endMs = performance.now() + 100;
    await this.#task.block(() => performance.now() >= endMs && !this.#isHeldAt(step));
  }

  #isHeldAt(step: MigrationStep): boolean {
    const { id } = this.#task.file;
    return migrationSteps.has(id) && this.#source.cluster.guestHabits.get(id)?.holdMigrationAt === step;
  }

  #isConnected(): boolean {
    const isMember = this.#source.boot?.ring.members.includes(this.#target.node) === true;
    return isMember && this.#targetBoot !== null && this.#target.boot === this.#targetBoot;
  }

  #checkSsh(): void {
    const isBroken = this.#source.habits.sshIsBroken || this.#target.habits.sshIsBroken;
    if (isBroken || !this.#isConnected()) throw new Error(messages.noSsh(`10.77.0.${this.#target.node}`));
  }

  /** The result of the task does not name the reason. Only its log does. */
  #failure(reason: unknown, result: string): Error {
    this.#log(`ERROR: ${messageOf(reason)}`);
    return new Error(result);
  }

  #log(text: string): void {
    this.#task.log(`${new Date().toISOString().slice(0, 19).replace('T', ' ')} ${text}`);
  }
}
