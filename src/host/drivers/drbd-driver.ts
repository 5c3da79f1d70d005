/**
 * The driver for resources of type `drbd`, which run where DRBD is primary. The agent promotes the node before a start,
 * as it does for a VM (agent/drbd/promotion.ts).
 */

import { HoldfastError } from '../../core/errors.js';
import { type Drbd, drbdPathOf } from '../../ports/drbd.js';
import type { Finding } from '../../ports/finding.js';
import type {
  DriverOutcome,
  OperationResult,
  ResourceDefinition,
  ResourceDriver,
  ResourceOperation,
} from '../../ports/resource-driver.js';
import { carryOut, nameOf, running, stopped, unable, unclear } from './outcomes.js';

const monitorIntervalMs = 10_000;
/** udev, or a check of the storage, may have the device open for a moment. */
const demotions = 3;

export class DrbdDriver implements ResourceDriver {
  readonly type = 'drbd';
  readonly #drbd: Drbd;
  readonly #pause: () => Promise<unknown>;

  /** @param pause waits between two attempts to demote */
  constructor(drbd: Drbd, pause: () => Promise<unknown>) {
    this.#drbd = drbd;
    this.#pause = pause;
  }

  drbdDevicesOf({ sid }: ResourceDefinition): readonly string[] {
    return [drbdPathOf(nameOf(sid))];
  }

  async validate({ sid, agent, parameters }: ResourceDefinition): Promise<void> {
    if (agent === '' && Object.keys(parameters).length === 0) return;
    const text = `${sid} has neither a resource agent nor parameters: its settings are in /etc/drbd.d`;
    throw new HoldfastError('HF_ARGUMENT', text);
  }

  /** The agent adds what it finds about DRBD, but only checks the resources of drivers that have this. */
  async check(): Promise<readonly Finding[]> {
    return [];
  }

  async monitorIntervalMs(): Promise<number> {
    return monitorIntervalMs;
  }

  run(operation: ResourceOperation, { sid }: ResourceDefinition): Promise<OperationResult> {
    const work = (): Promise<DriverOutcome> => (operation === 'stop' ? this.#stop(sid) : this.#roleOf(sid));
    return carryOut(operation, sid, work, (error) => unclear((error as Error).message));
  }

  async #roleOf(sid: string): Promise<DriverOutcome> {
    const found = (await this.#drbd.read()).find(({ name }) => name === nameOf(sid));
    if (found === undefined) return unable(`DRBD has no resource ${nameOf(sid)} on this node`);
    return found.state.isPrimary ? running : stopped("this node is not DRBD's primary");
  }

  async #stop(sid: string): Promise<DriverOutcome> {
    for (let attempt = 1; ; attempt++) {
      const role = await this.#roleOf(sid);
      if (role !== running) return role;
      const failure = await this.#drbd.demote(nameOf(sid));
      if (failure === null) return stopped("this node is now DRBD's secondary");
      if (attempt === demotions) return { outcome: 'error', detail: failure };
      await this.#pause();
    }
  }
}
