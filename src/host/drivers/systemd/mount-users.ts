/** Finds the processes that keep a file system from being unmounted. */

import { list } from '../../../core/text.js';
import type { CommandRunner } from '../../os/process.js';
import { runProgram } from '../../os/programs.js';
import type { Systemd, UnitState } from './systemd.js';

/** It reads only the links in /proc, and so does not touch a file system that may hang. */
const script = `find /proc/[0-9]*/cwd /proc/[0-9]*/root /proc/[0-9]*/exe /proc/[0-9]*/fd -maxdepth 1 \\
  \\( -lname "$0" -o -lname "$0/*" \\) 2>/dev/null | cut -d / -f 3 | sort -nu | head -n 10 |
  while read -r pid; do echo "$(cat "/proc/$pid/comm") (pid $pid)"; done`;

/**
 * Explains why a mount unit does not stop, with a remedy.
 * @param run has to run programs outside the agent's sandbox
 */
export async function whyBusy(systemd: Systemd, run: CommandRunner, state: UnitState): Promise<string> {
  const where = String(await systemd.property(state, 'Mount', 'Where'));
  const args = ['-c', script, where.replace(/[*?[\\]/g, '\\$&')];
  const { stdout } = await runProgram({ name: 'mount-users', file: 'sh', args, timeoutMs: 5_000 }, run);
  const users = stdout.split('\n').filter(Boolean);
  return users.length === 0
    ? `${where} cannot be unmounted: see 'journalctl -u ${state.id}'`
    : `${where} cannot be unmounted, because it is in use by ${list(users)}: end that use`;
}
