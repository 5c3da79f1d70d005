/** Adds live migration to the driver of Proxmox VE's guests. */

import { setTimeout as sleep } from 'node:timers/promises';
import { carryOut, unclear } from '../../host/drivers/outcomes.js';
import type { DriverOutcome, MoveWatch, OperationResult, ResourceDefinition } from '../../ports/resource-driver.js';
import { isGone } from '../bridge/file-steps.js';
import { defaultStartMs, GuestDriver, type GuestDriverPorts, pollMs } from './guest-driver.js';

/** A cancelled task can take minutes to notice that its target is dead. */
const cancelMs = 5_000;

export class VmDriver extends GuestDriver {
  constructor(ports: GuestDriverPorts) {
    super('vm', ports);
  }

  onChange(listener: (sid: string) => void): void {
    this.ports.processes.onChange(listener);
  }

  migrate(resource: ResourceDefinition, target: string, watch?: MoveWatch): Promise<OperationResult> {
    const { sid } = resource;
    const work = () => this.ports.guestFiles.exclusively(sid, () => this.#migrate(resource, target, watch));
    return carryOut('migrate', sid, work, (error) => unclear((error as Error).message));
  }

  async #migrate(resource: ResourceDefinition, target: string, watch: MoveWatch | undefined): Promise<DriverOutcome> {
    const { helper, processes, files, view } = this.ports;
    const { sid, timeoutMigrateS = 0 } = resource;
    const obstacle = helper.isRunning(sid)
      ? 'its last operation is still ending'
      : await this.obstacleToMove(sid, target);
    if (obstacle !== null) return { outcome: 'running', detail: obstacle };

    const cancel = new AbortController();
    const progress = { cancelled: cancel.signal, onProgress: (line: string) => watch?.onProgress(line) };
    // The LRM cancels it at its own timeout.
    const task = helper.run(sid, ['migrate', target, 'online'], timeoutMigrateS * 1_000 + defaultStartMs, progress);
    let cancelledMs = Number.POSITIVE_INFINITY;
    for (;;) {
      const end = await Promise.race([task, sleep(pollMs)]);
      if (end !== undefined) {
        const after = await this.probe(resource);
        return after.outcome === 'running' ? { ...after, detail: end.message } : after;
      }
      const [now, latest] = [view(), files.latest];
      // Proxmox VE does not notice that the target has died.
      const isTargetLost = now !== null && latest !== null && isGone(now, latest, target);
      if (!cancel.signal.aborted && (isTargetLost || watch?.cancelled.aborted)) {
        cancel.abort();
        cancelledMs = performance.now();
      }
      if (performance.now() - cancelledMs < cancelMs) continue;
      // The task has had its SIGTERM. If the VM still runs after this command, no migration can complete.
      await processes.command(sid, 'migrate_cancel');
      const detail = isTargetLost ? `${target} was lost` : 'it was cancelled';
      if ((await processes.stateOf(sid)) === 'running') return { outcome: 'running', detail };
    }
  }
}
