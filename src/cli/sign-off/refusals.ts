/** A sign-off resets only a server that nothing depends on yet. */

import { HoldfastError } from '../../core/errors.js';
import { isDebianDefault } from '../../host/corosync/conf.js';
import { readBootId } from '../../host/os/machine.js';
import { readCorosyncConf } from '../doctor/corosync-facts.js';
import { refuseIfInUse } from '../watchdog/refusals.js';
import type { ReportOptions } from '../watchdog/report.js';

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
