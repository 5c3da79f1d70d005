/** A sign-off resets only a server that nothing depends on yet. */

import { HoldfastError } from '../../core/errors.js';
import { isDebianDefault } from '../../host/corosync/conf.js';
import { readBootId } from '../../host/os/machine.js';
import type { KnownWatchdog } from '../../host/watchdog/choice.js';
import { readCorosyncConf } from '../doctor/corosync-facts.js';
import { refusalOfDevice, refuseIfInUse } from '../watchdog/refusals.js';
import type { ReportOptions } from '../watchdog/report.js';

/** Returns why the watchdog cannot be tested, or null. With nowayout, the end of a test would itself reset the host. */
export function whyUnfit(known: KnownWatchdog): string | null {
  const cause = `${known.device} cannot be disarmed, so a sign-off could not be cancelled`;
  const remedy = "load its driver with nowayout=0, or use 'holdfast watchdog validate'";
  return refusalOfDevice(known) ?? (known.nowayout ? `${cause}: ${remedy}` : null);
}

/** Returns why this host may be in use, or null. */
export async function whyInUse({ socket, config }: ReportOptions): Promise<string | null> {
  const { corosyncConf, confProblem } = await readCorosyncConf();
  if (confProblem !== null || (corosyncConf !== null && !isDebianDefault(corosyncConf)))
    return "this host is in a cluster, and a sign-off is for a new server: use 'holdfast watchdog validate'";
  return refuseIfInUse(socket, config.stateDir, readBootId()).then(
    () => null,
    (error: unknown) => (error instanceof HoldfastError ? error.message : Promise.reject(error)),
  );
}
