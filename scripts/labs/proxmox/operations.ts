/** The work of the tasks that start and stop a guest, with Proxmox VE's checks in their order. */

import { lockIn, referencesIn, volumesIn, withLock } from './formats.js';
import type { Guest, Guests } from './guest.js';
import type { Host } from './host.js';
import { messages } from './messages.js';
import type { Task } from './task.js';
import { guestPath, type Tree } from './tree.js';

const kindOf = ({ file }: Task) => (file.type === 'qemu' ? 'VM' : 'CT');

/** Throws unless the guest's file is on the task's node. */
export function configOf(task: Task, tree: Tree): string {
  const path = guestPath(task.file, task.host.node);
  const config = tree.read(path);
  if (config === null) throw new Error(messages.noConfig(path));
  return config;
}

export function checkUnlocked(task: Task, config: string): void {
  const lock = lockIn(config);
  if (lock !== null) throw new Error(messages.locked(kindOf(task), lock));
}

/** Makes the guest's process on `host`. It does not execute yet. */
export async function launch(
  task: Task,
  guests: Guests,
  host: Host,
  status: 'prelaunch' | 'inmigrate',
): Promise<Guest> {
  const { id, type } = task.file;
  const { startMs = 200, startFailsOn = [] } = host.cluster.guestHabits.get(id) ?? {};
  await task.sleep(startMs);
  if (guests.on(host, id)) throw new Error(messages.alreadyRunning(kindOf(task), id));
  const guest = startFailsOn.includes(host.node) ? null : await guests.launch(host, task.file, status);
  if (guest !== null && !guest.process.isGone) return guest;
  throw new Error(type === 'qemu' ? messages.vmStartFailed : messages.ctStartFailed(id));
}

export async function start(task: Task, guests: Guests): Promise<void> {
  const { host, file } = task;
  const config = configOf(task, await task.write(messages.noQuorum));
  const existing = guests.on(host, file.id);
  if (existing && file.type === 'qemu' && lockIn(config) === 'backup') return existing.resume();
  if (!existing || file.type === 'qemu') checkUnlocked(task, config);
  if (existing) throw new Error(messages.alreadyRunning(kindOf(task), file.id));
  host.cluster.checkVolumes(volumesIn(config), host.node);
  const missing = referencesIn(config).find(({ id }) => id.startsWith('/') && !host.hasPath(id));
  if (missing) throw new Error(messages.noVolume(missing.id));
  await (await launch(task, guests, host, 'prelaunch')).resume();
}

/** With a timeout of 0 it is a hard stop. With `force`, a VM is terminated after the timeout. */
export async function shutDown(task: Task, guests: Guests, timeoutS: number, force: boolean): Promise<void> {
  const { host, file } = task;
  const isVm = file.type === 'qemu';
  const tree = await task.read();
  if (isVm && tree.guest(file.id)?.node !== host.node) throw new Error(messages.notOnNode(file.id, host.name));
  const config = configOf(task, tree);
  const guest = guests.on(host, file.id);
  if (guest === undefined) {
    if (isVm) return;
    throw new Error(messages.notRunning('CT', file.id));
  }
  checkUnlocked(task, config);
  host.cluster.hookCalls.push(`pre-stop ${file.id}`);
  const isPaused = guest.status === 'paused' || guest.status === 'prelaunch';
  if (timeoutS > 0 && isPaused && !force) throw new Error(messages.paused);
  if (timeoutS > 0 && !isPaused) {
    if (!isVm || !guest.habits.qmpIsSilent) void guest.powerDown();
    if (await task.until(() => guest.process.isGone, 1_000 * timeoutS)) return;
    if (!isVm || !force) throw new Error(isVm ? messages.vmShutdownTimeout : messages.ctShutdownTimeout);
    task.log(messages.terminating);
  }
  guest.process.send('exit');
  await task.until(() => guest.process.isGone);
}

/** Ends the guest under the lock `rollback`. With memory, it then starts the VM itself, past the HA manager. */
export async function rollBack(task: Task, guests: Guests, hasMemory: boolean): Promise<void> {
  const { host, file } = task;
  const { guestHabits } = host.cluster;
  const { rollbackMs = 1_000 } = guestHabits.get(file.id) ?? {};
  const setLock = async (lock: string | null): Promise<void> => {
    const tree = await task.write(messages.noQuorum);
    tree.write(guestPath(file, host.node), withLock(configOf(task, tree), lock), host.node);
  };
  await shutDown(task, guests, 0, true).catch((error) => (guests.on(host, file.id) ? Promise.reject(error) : null));
  checkUnlocked(task, configOf(task, await task.read()));
  await setLock('rollback');
  await task.sleep(rollbackMs);
  await setLock(null);
  if (!hasMemory) return;
  const setSilent = (qmpIsSilent: boolean) => guestHabits.set(file.id, { ...guestHabits.get(file.id), qmpIsSilent });
  setSilent(true);
  try {
    await (await launch(task, guests, host, 'prelaunch')).resume();
    await task.sleep(rollbackMs);
  } finally {
    setSilent(false);
  }
}
