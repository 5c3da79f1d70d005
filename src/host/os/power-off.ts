/** Powers off or reboots this node through systemd, which stops the agent and everything else as in any other shutdown. */

import { HoldfastError } from '../../core/errors.js';
import { runProgram } from './programs.js';

/**
 * This is what `systemctl poweroff` and `systemctl reboot` do, except that no login session can inhibit it. Resolves with
 * the failure; null if systemd has agreed.
 */
export async function startTarget(target: 'poweroff.target' | 'reboot.target'): Promise<string | null> {
  const args = ['start', '--no-block', '--job-mode=replace-irreversibly', target];
  return (await runProgram({ file: 'systemctl', args, timeoutMs: 15_000 })).failure;
}

export async function powerOffHost(): Promise<void> {
  const failure = await startTarget('poweroff.target');
  if (failure === null) return;
  throw new HoldfastError('HF_AGENT', `this node cannot power itself off (${failure}): run 'systemctl poweroff'`);
}
