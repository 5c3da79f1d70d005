/**
 * Distinguishes a reboot from a crash. "Reboot" in the GUI, and `qm reboot`, shut the guest down and leave its start to the HA
 * manager. Only the list of tasks shows that a user has asked for it.
 */

import { readPart } from '../../host/os/files.js';

const taskLists = ['/var/log/pve/tasks/active', '/var/log/pve/tasks/index'];
const readBytes = 256 * 1024;

/** True if a reboot of the guest is in progress, or has ended since that time by the wall clock. */
export async function isRebooted(sid: string, sinceMs: number, lists: readonly string[] = taskLists): Promise<boolean> {
  const [type, id] = sid.split(':');
  const task = type === 'vm' ? 'qmreboot' : 'vzreboot';
  // UPID:NODE:PID:PROCESS-START:START:TYPE:ID:USER: [SAVED] [END [STATUS]], with times in hexadecimal seconds.
  const line = new RegExp(`^UPID:(?:[^:\\n]*:){4}${task}:${id}:[^\\s]*(?: [01]\\b)?(?: ([0-9A-F]{8}))?`, 'gm');
  for (const path of lists) {
    const part = await readPart(path, path.endsWith('active') ? 'head' : 'tail', readBytes).catch(() => null);
    for (const [, ended] of (part?.text ?? '').matchAll(line)) {
      if (ended === undefined || (Number.parseInt(ended, 16) + 1) * 1_000 >= sinceMs) return true;
    }
  }
  return false;
}
