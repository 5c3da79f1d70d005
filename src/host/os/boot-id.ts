/**
 * Compares boot ids, and keeps the agent's the same throughout a boot. They have the form `MACHINE.BOOT`. Only the
 * kernel's part identifies the boot: the journal knows no other, and the machine id may be replaced without a reboot.
 */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { publish } from './files.js';

export function kernelPartOf(bootId: string): string {
  return bootId.slice(bootId.indexOf('.') + 1);
}

export function isSameBoot(a: string | null | undefined, b: string | null | undefined): boolean {
  return a != null && b != null && kernelPartOf(a) === kernelPartOf(b);
}

/**
 * Returns the id under which the first agent of this boot has run. With any other, the cluster would take this node for
 * a new host and grant it no lease, and the armed watchdog would reset it.
 * @param current the id by the present machine id
 * @param noted the id in the last agent's notes, for when the runtime directory has lost it
 * @param runtimeDirectory in memory, so it also works while a full disk takes no notes
 */
export async function pinBootId(current: string, noted: string | null, runtimeDirectory: string): Promise<string> {
  const file = join(runtimeDirectory, 'boot-id');
  const pinned = await readFile(file, 'utf8').catch(() => null);
  const bootId = [pinned, noted].find((earlier) => isSameBoot(earlier, current)) ?? current;
  // The agent has to start even if this fails, and the notes remain.
  await publish(file, bootId).catch(() => undefined);
  return bootId;
}
