/** Finds out whether this host needs a reboot. */

import { readdir, stat } from 'node:fs/promises';
import { uptime } from 'node:os';
import { join } from 'node:path';
import { compareText } from '../../core/names.js';

/**
 * Resolves with the reason, as a clause; null if there is none. Only unattended-upgrades makes a kernel's package leave the
 * flag, so the kernels are looked at too. Their versions say too little: an older one may be pinned on purpose, and a
 * security update may keep the version.
 */
export async function whyRebootIsNeeded(root = '/', bootedMs = Date.now() - uptime() * 1_000): Promise<string | null> {
  const changedMs = (path: string): Promise<number | null> =>
    stat(join(root, path)).then(
      // dpkg keeps the modification time that a file has in its package.
      ({ ctimeMs }) => ctimeMs,
      () => null,
    );
  const kernels = (await readdir(join(root, 'boot')).catch(() => [])).filter((name) => name.startsWith('vmlinuz-'));
  for (const name of kernels.sort((a, b) => compareText(sortable(b), sortable(a))))
    if (((await changedMs(`boot/${name}`)) ?? 0) > bootedMs)
      return `the kernel ${name.slice('vmlinuz-'.length)} was installed after it booted`;
  return (await changedMs('run/reboot-required')) === null ? null : 'a package has asked for a reboot';
}

/** Puts 6.1.0-10 after 6.1.0-9. */
function sortable(name: string): string {
  return name.replace(/\d+/g, (digits) => digits.padStart(8, '0'));
}
