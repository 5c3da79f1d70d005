/** Lists the guests of libvirt and systemd-nspawn that run on this host, managed or not, without asking a daemon. */

import { readdirSync } from 'node:fs';
import { join } from 'node:path';

/** libvirt keeps a status file here for each running VM. */
export const qemuStateDirectory = 'run/libvirt/qemu';

/** Returns the names of their domains. */
export function runningVms(root = '/'): string[] {
  return namesIn(join(root, qemuStateDirectory), /^(.+)\.xml$/);
}

export function runningContainers(controlGroups: string): string[] {
  return namesIn(join(controlGroups, 'machine.slice'), /^systemd-nspawn@(.+)\.service$/);
}

function namesIn(directory: string, pattern: RegExp): string[] {
  try {
    return readdirSync(directory).flatMap((entry) => pattern.exec(entry)?.[1] ?? []);
  } catch {
    // The directory does not exist before the first guest has started.
    return [];
  }
}
