/** The agent's part in DRBD, for resources of type `drbd` and for VMs alike. See holdfast-drbd(7). */

import { HoldfastError } from '../../core/errors.js';
import type { LocalNode } from '../../core/node/local-node.js';
import type { Command } from '../../core/state/cluster-state.js';
import type { Clock } from '../../ports/clock.js';
import type { Drbd } from '../../ports/drbd.js';
import type { Finding } from '../../ports/finding.js';
import type { OperationResult, ResourceDriver, ResourceOperation } from '../../ports/resource-driver.js';
import { DrbdPromotion } from './promotion.js';
import { DrbdRecorder } from './record.js';
import { type DrbdUser, devicesOf, findingsOn, type Replica, replicaOf } from './replica.js';

export interface DrbdPorts {
  readonly drbd: Drbd;
  readonly drivers: ReadonlyMap<string, ResourceDriver>;
  readonly clock: Clock;
}

export class AgentDrbd {
  readonly recorder: DrbdRecorder;
  readonly #promotion: DrbdPromotion;
  readonly #ports: DrbdPorts;

  constructor(node: LocalNode, ports: DrbdPorts, request: (command: Command) => Promise<number>) {
    const { drbd, drivers, clock } = ports;
    this.#ports = ports;
    this.#promotion = new DrbdPromotion(node, drbd, clock);
    const onLeftover = (sid: string, replica: Replica): void => this.#promotion.release(sid, replica);
    this.recorder = new DrbdRecorder({ node, drbd, drivers, request, onLeftover });
  }

  /** Carries out a driver's operation, with the promotion or demotion that it needs. */
  run(operation: ResourceOperation, resource: DrbdUser, run: () => Promise<OperationResult>): Promise<OperationResult> {
    const devices = devicesOf(this.#ports.drivers, resource);
    const isOnDrbd = devices.length > 0 || resource.drbd !== undefined;
    const result = isOnDrbd ? this.#promotion.around(operation, resource, devices, run) : run();
    const mayFreeze = operation === 'monitor' && this.recorder.reports !== undefined;
    return mayFreeze ? result.then((found) => this.#unlessFrozen(resource, found)) : result;
  }

  /** A freeze makes monitors and probes time out. A restart would not help, and its stop could get the node reset. */
  async #unlessFrozen({ sid, requires = [] }: DrbdUser, result: OperationResult): Promise<OperationResult> {
    const hasFailed = result.outcome === 'failed' || result.outcome === 'error';
    if (!hasFailed || !(await this.recorder.wasFrozen([sid, ...requires], this.#ports.clock.bootMs()))) return result;
    return { outcome: 'unclear', detail: `DRBD has frozen its I/O (${result.detail})`, durationMs: result.durationMs };
  }

  uses(resource: DrbdUser): boolean {
    return devicesOf(this.#ports.drivers, resource).length > 0;
  }

  /**
   * Settings that cannot be read are a finding too: no promotion succeeds then, and DRBD cannot run its handler. They may be
   * readable again at the next start, so they rule out no node.
   */
  async findingsOn(resource: DrbdUser): Promise<readonly Finding[]> {
    try {
      return findingsOn(resource, (await this.finder())(resource));
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      return [{ text: error.message, effect: 'unsafe' }];
    }
  }

  /** Returns what this node has of each resource, by its present settings. Rejects with a HoldfastError. */
  async finder(): Promise<(resource: DrbdUser) => Replica> {
    const { drbd, drivers } = this.#ports;
    const all = await drbd.read(true);
    return (resource) => replicaOf(resource, devicesOf(drivers, resource), all);
  }
}
