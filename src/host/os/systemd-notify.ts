/** The agent as a systemd service (sd_notify(3)). */

import { errnoName, type Native } from './native.js';

/** True if systemd runs this process as a service of `Type=notify`. */
export function isService(): boolean {
  return process.env.NOTIFY_SOCKET !== undefined;
}

/**
 * Notifies systemd that the agent has started, and from then on that its event loop is alive. If the loop hangs for
 * `WatchdogSec=`, systemd restarts the agent, long before the lease expires.
 * @param onProblem called with the reason if systemd cannot be notified
 */
export function reportToSystemd(native: Pick<Native, 'notify'>, onProblem: (why: string) => void): void {
  const socket = process.env.NOTIFY_SOCKET;
  if (socket === undefined) return;
  const error = native.notify(socket, 'READY=1');
  if (error !== 0) onProblem(errnoName(error));
  const watchdogMs = Number(process.env.WATCHDOG_USEC ?? 0) / 1_000;
  if (watchdogMs > 0) setInterval(() => native.notify(socket, 'WATCHDOG=1'), watchdogMs / 3).unref();
}

/** Sets the text that `systemctl status` shows, and the console beside a slow job. An empty one removes it. */
export function showStatus(native: Pick<Native, 'notify'>, text: string): void {
  const socket = process.env.NOTIFY_SOCKET;
  // A line break would begin another assignment.
  if (socket !== undefined) native.notify(socket, `STATUS=${text.replace(/\p{Cc}+/gu, ' ')}`);
}
