/** The jobs that users run on VMs, such as backups. A move would abort them, so it waits. */

import type { MigrationBlocker } from '../../../core/migration-blocker.js';
import { shellQuoted } from '../../../core/text.js';
import type { Domain } from './domain.js';
import { readStatusFile } from './qemu-process.js';

/** The names of libvirt's asynchronous jobs in its status file, with what they are called here. */
const jobNames: Readonly<Record<string, string>> = {
  backup: 'a backup',
  snapshot: 'a snapshot',
  dump: 'a memory dump',
  save: 'a save',
};

const blockJob = 'a block job';

/** Returns such as `a backup`; null if there is none. It reads only libvirt's status file, because QEMU may hang. */
export async function userJobOf(domain: Domain, root: string): Promise<string | null> {
  const status = (await readStatusFile(domain, root)) ?? '';
  const [, job = ''] = /<job [^>]*async='([^']*)'/.exec(status) ?? [];
  return jobNames[job] ?? (/<blockjobs active='yes'/.test(status) ? blockJob : null);
}

/** The age of a job is reported in these steps, so that the node's report rarely changes. */
const stepMinutes = 10;

export class JobBlockers {
  #all: readonly MigrationBlocker[] = [];
  /** By sid. libvirt does not record when a job began. */
  readonly #seen = new Map<string, { readonly job: string; readonly sinceMs: number }>();

  /** @param job null if it has none, or if that is unknown */
  note(sid: string, job: string | null, name = '', nowMs = performance.now()): void {
    if (job === null) this.#seen.delete(sid);
    else if (this.#seen.get(sid)?.job !== job) this.#seen.set(sid, { job, sinceMs: nowMs });
    const blocker = job === null ? undefined : blockerOf(sid, job, name, nowMs - (this.#seen.get(sid)?.sinceMs ?? 0));
    if (blocker?.reason === this.#all.find((each) => each.sid === sid)?.reason) return;
    this.#all = [...this.#all.filter((each) => each.sid !== sid), ...(blocker === undefined ? [] : [blocker])];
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

/** A backup tool that has died leaves its job behind, and only the age gives that away. */
function blockerOf(sid: string, job: string, name: string, ageMs: number): MigrationBlocker {
  const minutes = stepMinutes * Math.floor(ageMs / 60_000 / stepMinutes);
  const reason = `${job} of it ${minutes === 0 ? 'is running' : `has been running for over ${minutes} minutes`}`;
  const command = job === blockJob ? `blockjob ${shellQuoted(name)} DISK --abort` : `domjobabort ${shellQuoted(name)}`;
  return { sid, reason, shortcut: `end the job there with 'virsh ${command}'` };
}
