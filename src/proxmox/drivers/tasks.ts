/**
 * Distinguishes a stop by one of Proxmox VE's tasks from a crash. A reboot or a rollback shuts the guest down, and leaves
 * its start to the HA manager. Once the task has ended, only the list of tasks shows that a user has asked for it.
 */

import { readPart } from '../../host/os/files.js';

const taskLists = ['/var/log/pve/tasks/active', '/var/log/pve/tasks/index'];
const readBytes = 256 * 1024;

/** The tasks that stop a guest, without the prefix `qm` or `vz`. */
const stoppingTasks = 'reboot|rollback|suspend|restore';
/** What such a task has done, by the lock that it holds meanwhile. A stop under any other lock is a crash. */
const stoppingLocks: Readonly<Record<string, string>> = {
  rollback: 'rollback',
  suspending: 'suspend',
  suspended: 'suspend',
  create: 'restore',
};

export function stoppingTaskUnder(lock: string | null): string | null {
  return stoppingLocks[lock ?? ''] ?? null;
}

/** Names a task that stops the guest, and is in progress or has ended since that time by the wall clock; null if there is none. */
export async function stoppingTask(
  sid: string,
  sinceMs: number,
  lists: readonly string[] = taskLists,
): Promise<string | null> {
  const [type, id] = sid.split(':');
  const task = `${type === 'vm' ? 'qm' : 'vz'}(${stoppingTasks})`;
  // UPID:NODE:PID:PROCESS-START:START:TYPE:ID:USER: [SAVED] [END [STATUS]], with times in hexadecimal seconds.
  const line = new RegExp(`^UPID:(?:[^:\\n]*:){4}${task}:${id}:[^\\s]*(?: [01]\\b)?(?: ([0-9A-F]{8}))?`, 'gm');
  for (const path of lists) {
    const part = await readPart(path, path.endsWith('active') ? 'head' : 'tail', readBytes).catch(() => null);
    for (const [, verb = '', ended] of (part?.text ?? '').matchAll(line)) {
      if (ended === undefined || (Number.parseInt(ended, 16) + 1) * 1_000 >= sinceMs) return verb;
    }
  }
  return null;
}
