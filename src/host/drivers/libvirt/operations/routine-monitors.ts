/**
 * Monitors a VM with one call, if it ran at its last monitor and nothing has changed it since (unchanged-vms.ts).
 *
 * That call is never skipped or shared. A monitor may confirm this node's copy against a duplicate, which is then killed, so
 * it has to prove that the VM is active here now. The job query does, and it also waits for a libvirt that hangs on this VM.
 */

import type { DriverOutcome, ResourceDefinition } from '../../../../ports/resource-driver.js';
import type { Vm } from '../definitions/definition.js';
import type { Libvirt } from '../libvirt.js';
import type { UnchangedVms } from '../unchanged-vms.js';

interface LastMonitor {
  readonly stamp: string;
  readonly definition: string;
  readonly path: string;
  readonly result: DriverOutcome;
}

interface Begun {
  /** Null if the VM has to be monitored in full. */
  readonly result: DriverOutcome | null;
  /** Takes the result of the full monitor, and returns it. */
  readonly end: (path: string, result: DriverOutcome) => DriverOutcome;
}

export class RoutineMonitors {
  readonly #vms: Pick<UnchangedVms, 'stampOf'> | undefined;
  /** By sid. */
  readonly #last = new Map<string, LastMonitor>();

  constructor(vms: Pick<UnchangedVms, 'stampOf'> | undefined) {
    this.#vms = vms;
  }

  async begin({ resource, domain }: Vm, libvirt: Libvirt): Promise<Begun> {
    const { sid, definition } = resource;
    const last = this.#last.get(sid);
    this.#last.delete(sid);
    const stamp = isSettled(resource) ? ((await this.#vms?.stampOf(domain.uuid)) ?? null) : null;
    const end: Begun['end'] = (path, result) => {
      const isPlain = result.outcome === 'running' && result.paused === undefined && result.definition === undefined;
      if (stamp !== null && isPlain) this.#last.set(sid, { stamp, definition, path, result });
      return result;
    };
    const isSame = last?.stamp === stamp && last.definition === definition;
    return {
      result: isSame && (await libvirt.isActiveWithoutJob(last.path)) ? end(last.path, last.result) : null,
      end,
    };
  }
}

function isSettled({ place, isToResume, custody }: ResourceDefinition): boolean {
  return place === 'here' && isToResume !== true && custody?.role === 'owner';
}
