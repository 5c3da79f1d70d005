/** Powers off this node through systemd, which stops the agent and everything else as in any other shutdown. */

import { HoldfastError } from '../../core/errors.js';
import { runProcess } from './process.js';

/** This is what `systemctl poweroff` does, except that no login session can inhibit it. */
const args = ['start', '--no-block', '--job-mode=replace-irreversibly', 'poweroff.target'];

export async function powerOffHost(): Promise<void> {
  const environment = { PATH: process.env.PATH ?? '/usr/sbin:/usr/bin:/sbin:/bin' };
  const limits = { timeoutMs: 15_000, killGraceMs: 1_000, keepBytes: 1_024 };
  const end = await runProcess({ file: 'systemctl', args, environment, ...limits });
  if (end.kind === 'exit' && end.status === 0) return;
  const why = end.kind === 'exit' ? end.stderr.trim() || `exit code ${end.status}` : end.kind;
  throw new HoldfastError('HF_AGENT', `this node cannot power itself off (${why}): run 'systemctl poweroff'`);
}
