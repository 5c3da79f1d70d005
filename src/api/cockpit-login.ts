/**
 * Finds the user behind Cockpit's administrative access on a host without sudo. Since version 355, the user's bridge has
 * systemd start the privileged one, which so belongs to no login. Its unit is named after the pid of the user's bridge.
 */

import { readFileSync } from 'node:fs';
import { type ClientCredentials, loginOf } from './socket.js';

type ProcessFile = 'cgroup' | 'stat' | 'loginuid';

/** Only an administrator can create a unit in this slice, whereas any user can name one in their own. */
const unitPattern = /^\d+:[^:\n]*:\/system\.slice\/cockpit-superuser-(\d{1,10})\.service$/m;

/** Returns null if the client is not Cockpit's privileged bridge, or if the user's bridge has ended. */
export function cockpitLoginOf(client: ClientCredentials, read = readProcessFile): number | null {
  if (client.uid !== 0 || client.pid <= 0) return null;
  const [, named] = unitPattern.exec(read(client.pid, 'cgroup') ?? '') ?? [];
  if (named === undefined) return null;
  const pid = Number(named);
  const login = loginOf({ ...client, pid }, () => read(pid, 'loginuid'));
  // A process that is younger than the client has only inherited the pid, and may be anybody's.
  return startOf(read(pid, 'stat')) <= startOf(read(client.pid, 'stat')) ? login : null;
}

/** Returns field 22 of /proc/PID/stat, or NaN. The second field is the program's name, which may contain anything. */
function startOf(stat: string | null): number {
  return Number(stat?.slice(stat.lastIndexOf(')') + 2).split(' ')[19]);
}

function readProcessFile(pid: number, name: ProcessFile): string | null {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'utf8');
  } catch {
    return null;
  }
}
