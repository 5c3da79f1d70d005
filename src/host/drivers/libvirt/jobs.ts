/** The jobs that users run on VMs, such as backups. A move would abort them, so it waits. */

import type { MigrationBlocker } from '../../../core/migration-blocker.js';
import type { Domain } from './domain.js';
import { readStatusFile } from './qemu-process.js';

/** The names of libvirt's asynchronous jobs in its status file, with what they are called here. */
const jobNames: Readonly<Record<string, string>> = {
  backup: 'a backup',
  snapshot: 'a snapshot',
  dump: 'a memory dump',
  save: 'a save',
};

/** Returns such as `a backup`; null if there is none. It reads only libvirt's status file, because QEMU may hang. */
export async function userJobOf(domain: Domain, root: string): Promise<string | null> {
  const status = (await readStatusFile(domain, root)) ?? '';
  const [, job = ''] = /<job [^>]*async='([^']*)'/.exec(status) ?? [];
  return jobNames[job] ?? (/<blockjobs active='yes'/.test(status) ? 'a block job' : null);
}

export class JobBlockers {
  #all: readonly MigrationBlocker[] = [];

  /** @param job null if it has none, or if that is unknown */
  note(sid: string, job: string | null): void {
    const reason = job === null ? undefined : `${job} of it is running`;
    if (reason === this.#all.find((each) => each.sid === sid)?.reason) return;
    this.#all = [...this.#all.filter((each) => each.sid !== sid), ...(reason === undefined ? [] : [{ sid, reason }])];
  }

  has(sid: string): boolean {
    return this.#all.some((each) => each.sid === sid);
  }

  /** The list is the same object until it changes. @param isHere a VM that is ignored is no longer monitored */
  list(isHere: (sid: string) => boolean): readonly MigrationBlocker[] {
    for (const { sid } of this.#all) if (!isHere(sid)) this.note(sid, null);
    return this.#all;
  }
}
