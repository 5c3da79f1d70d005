/**
 * Remembers which VMs have run on this node and were not seen to stop. If such a VM is gone, it may have been migrated
 * manually, perhaps while the agent was restarting.
 */

import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ResourceDefinition } from '../../../ports/resource-driver.js';
import { type DomainStatus, offBy } from './libvirt.js';

export class RunNotes {
  readonly #directory: string | null;
  readonly #known = new Map<string, boolean>();

  /** @param directory for the next agent of this boot; on an in-memory file system. Null: only this agent remembers */
  constructor(directory: string | null) {
    this.#directory = directory;
  }

  /** @param status null if libvirt does not know the VM */
  hasVanished({ sid, place }: ResourceDefinition, status: DomainStatus | null): boolean {
    // libvirtd forgets why a VM is off when it restarts.
    const isUnexplained =
      status === null ||
      (status.state === 'off' && (status.reason === offBy.migration || status.reason === offBy.unknown));
    return isUnexplained && (place === 'here' || (place === 'assigned' && this.#has(sid)));
  }

  /** Records what an operation has seen. Returns true if the VM has vanished. */
  async follow(resource: ResourceDefinition, status: DomainStatus | null): Promise<boolean> {
    if (this.hasVanished(resource, status)) return true;
    await this.set(resource.sid, status !== null && status.state !== 'off');
    return false;
  }

  async set(sid: string, hasRun: boolean): Promise<void> {
    if (this.#has(sid) === hasRun) return;
    this.#known.set(sid, hasRun);
    if (this.#directory === null) return;
    const file = fileIn(this.#directory, sid);
    try {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      await (hasRun ? writeFile(file, '', { mode: 0o600 }) : rm(file, { force: true }));
    } catch {
      // The file system may be full. The next agent still knows from the log what has been running here.
    }
  }

  #has(sid: string): boolean {
    const hasRun = this.#known.get(sid) ?? (this.#directory !== null && existsSync(fileIn(this.#directory, sid)));
    this.#known.set(sid, hasRun);
    return hasRun;
  }
}

function fileIn(directory: string, sid: string): string {
  return join(directory, `ran-${encodeURIComponent(sid)}`);
}
