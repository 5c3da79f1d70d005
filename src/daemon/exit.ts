/**
 * Exits the daemon even if a file system is hung. Only then does systemd start the next agent, and the watchdog is
 * counting down.
 */

import { setTimeout as sleep } from 'node:timers/promises';

const patienceMs = 1_000;
const pollMs = 20;

/** The sysexits(3) code for an unusable configuration. A restart would not help. */
export const exitConfig = 78;
export const exitFailed = 70;

/**
 * process.exit() joins the threads that do file I/O, and one that waits for a dead NFS server never returns. A fatal
 * signal does not join them, and systemd counts SIGTERM as a clean exit.
 */
export async function exit(code: number): Promise<void> {
  const isBusy = () => process.getActiveResourcesInfo().some((name) => name.startsWith('FSReq'));
  for (const endMs = performance.now() + patienceMs; isBusy() && performance.now() < endMs; ) await sleep(pollMs);
  if (!isBusy()) process.exit(code);
  process.removeAllListeners('SIGTERM');
  process.kill(process.pid, 'SIGTERM');
}
