/** Loads softdog, the kernel's software watchdog. */

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

/** Tests replace it. Whether it has worked shows in the list of watchdogs. */
export type LoadSoftdog = () => Promise<void>;

const run = promisify(execFile);
const limits = { timeout: 30_000 };

/**
 * The sandbox of holdfast.service can neither load a module nor read the kernel log, which alone shows `soft_noboot`. So
 * a unit does both. modprobe ignores a blacklist when it is given the module's name.
 */
export const loadSoftdog: LoadSoftdog = async () => {
  await run('systemctl', ['start', 'holdfast-softdog.service'], limits).catch(() =>
    run('modprobe', ['softdog'], limits),
  );
};
