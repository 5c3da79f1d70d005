/** Loads softdog, the kernel's software watchdog. */

import { runProgram } from '../os/programs.js';

/** Tests replace it. Whether it has worked shows in the list of watchdogs. */
export type LoadSoftdog = () => Promise<void>;

const timeoutMs = 30_000;

/**
 * The sandbox of holdfast.service can neither load a module nor read the kernel log, which alone shows `soft_noboot`. So
 * a unit does both. modprobe ignores a blacklist when it is given the module's name.
 */
export const loadSoftdog: LoadSoftdog = async () => {
  const byUnit = await runProgram({ file: 'systemctl', args: ['start', 'holdfast-softdog.service'], timeoutMs });
  if (byUnit.failure === null) return;
  const { failure } = await runProgram({ file: 'modprobe', args: ['softdog'], timeoutMs });
  if (failure !== null) throw new Error(`'modprobe softdog' failed (${failure})`);
};
