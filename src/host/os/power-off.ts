/** Powers off this node through systemd, which stops the agent and everything else as in any other shutdown. */

import { HoldfastError } from '../../core/errors.js';
import { runProgram } from './programs.js';

/** This is what `systemctl poweroff` does, except that no login session can inhibit it. */
const args = ['start', '--no-block', '--job-mode=replace-irreversibly', 'poweroff.target'];

export async function powerOffHost(): Promise<void> {
  const { failure } = await runProgram({ file: 'systemctl', args, timeoutMs: 15_000 });
  if (failure === null) return;
  throw new HoldfastError('HF_AGENT', `this node cannot power itself off (${failure}): run 'systemctl poweroff'`);
}
