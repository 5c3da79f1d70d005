/** Follows a rolling reboot, during which any node may be down. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { RollingRebootStatus } from '../../../src/status/rolling-reboot/report.js';
import { messageOf, until } from '../command.js';
import type { Cluster } from './cluster.js';

const pollMs = 1_000;

/** Waits until a node that is up reports such a run. Rejects if the run pauses first. */
export async function untilRun(
  lab: Cluster,
  what: string,
  isReached: (run: RollingRebootStatus) => boolean,
  limitMs: number,
): Promise<void> {
  let last = 'there is no run';
  const look = async (): Promise<boolean> => {
    for (const node of lab.machines) {
      const { code, body } = await lab.ask(node, 'GET', '/v1/cluster/reboot', undefined, 5_000);
      const run = code === 200 ? (body as { rollingReboot: RollingRebootStatus | null }).rollingReboot : null;
      if (run === null) continue;
      if (isReached(run)) return true;
      last = `${run.summary} (${run.pause?.text ?? run.waitsFor})`;
      if (run.pause !== null) throw new Error('the run has paused');
    }
    return sleep(pollMs, false);
  };
  await until(what, look, limitMs).catch((error: unknown) => {
    throw new Error(`${messageOf(error)}: ${last}`);
  });
}
