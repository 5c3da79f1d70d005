/** Block devices that need no activation: plain and multipath LUNs, and any other that the kernel provides. */

import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { type Problem, problem } from '../../../core/problem.js';
import type { Finding } from '../../../ports/finding.js';
import { identifyDevice } from '../../health/device-identity.js';
import type { Question } from '../../health/storage-monitor.js';
import { readAttribute } from '../../os/files.js';
import { PathVolume } from '../path-volume.js';
import type { InspectedPath } from '../paths.js';
import type { Identity, Monitoring, StorageHost, StorageKind, Volume, WatchedDisk } from '../volume.js';

/** The kernel numbers these in the order in which it finds them. */
const unstableName = /^\/dev\/(sd[a-z]|vd[a-z]|nvme\d|dm-\d|rbd\d)[^/]*$/;

export class LunKind implements StorageKind {
  readonly #host: StorageHost;

  constructor(host: StorageHost) {
    this.#host = host;
  }

  async volumeOf(path: InspectedPath): Promise<Volume | null> {
    return path.type === 'device' ? new Lun(path, this.#host) : null;
  }

  async monitoringOf({ stack, isInUse, isHung }: WatchedDisk): Promise<Monitoring | null> {
    if (stack === undefined) return null;
    const key = [stack.place, ...stack.disks].join(' ');
    const mayRead = (): boolean => !stack.isExclusive || isInUse();
    // A hung read still counts while its VM is being stopped.
    if (!mayRead() && !isHung(key)) return null;
    const question: Question = async (read) => {
      if (!mayRead()) return { kind: 'missing' };
      const answer = await read();
      return answer.kind === 'missing' && isInUse() ? { kind: 'failed', error: 'ENOENT' } : answer;
    };
    return { key, place: stack.place, question };
  }
}

class Lun extends PathVolume {
  identify(): Promise<Identity> {
    return identifyDevice(this.path.number, this.host.root);
  }

  override async check(isWritten: boolean): Promise<readonly Finding[]> {
    if (!isWritten || (await readAttribute(this.#folder, 'ro')) !== '1') return [];
    const remedy = 'make it writable, or keep the VM off this node with a rule';
    return [{ ...problem(`its disk ${this.label} is a read-only device`, remedy), effect: 'cannot-run-yet' }];
  }

  override async remarks(): Promise<readonly Problem[]> {
    for (const holder of await readdir(join(this.#folder, 'holders')).catch(() => [])) {
      const uuid = await readAttribute(join(this.#folder, 'holders', holder), 'dm/uuid');
      if (!uuid?.startsWith('mpath-')) continue;
      const cause = `its disk ${this.label} is a single path of a multipath device, and fails with that path`;
      return [problem(cause, `use /dev/disk/by-id/dm-uuid-${uuid}`)];
    }
    const cause = `its disk ${this.label} may be another device after a reboot, or on another node`;
    return unstableName.test(this.label) ? [problem(cause, 'use its name in /dev/disk/by-id')] : [];
  }

  get #folder(): string {
    return join(this.host.root, 'sys/dev/block', this.path.number);
  }
}
