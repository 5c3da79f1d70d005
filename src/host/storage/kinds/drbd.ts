/** DRBD devices. The agent promotes them and checks their settings (agent/drbd), so this only keeps out of its way. */

import { join } from 'node:path';
import { readAttribute } from '../../os/files.js';
import type { ProbeResult } from '../disk-reads.js';
import { PathVolume } from '../path-volume.js';
import type { InspectedPath } from '../paths.js';
import type { Identity, Monitoring, StorageHost, StorageKind, Volume } from '../volume.js';

const major = '147';

export class DrbdKind implements StorageKind {
  readonly #host: StorageHost;

  constructor(host: StorageHost) {
    this.#host = host;
  }

  async volumeOf(path: InspectedPath): Promise<Volume | null> {
    const isDrbd = path.type === 'device' && path.number.startsWith(`${major}:`);
    return isDrbd ? new DrbdVolume(path, this.#host) : null;
  }

  /** It is monitored like any device that only its user may read. */
  async monitoringOf(): Promise<Monitoring | null> {
    return null;
  }
}

/** A secondary is read-only, which is no obstacle. */
class DrbdVolume extends PathVolume {
  /** The path is all that nodes can compare: they know their peer from DRBD. */
  async identify(): Promise<Identity> {
    return {
      kind: 'device',
      storage: 'DRBD',
      id: `drbd:${this.label.startsWith('/dev/drbd') ? this.label : this.path.real}`,
      inode: '',
    };
  }

  override async probe(): Promise<ProbeResult> {
    const isSecondary = (await readAttribute(join(this.host.root, 'sys/dev/block', this.path.number), 'ro')) === '1';
    return isSecondary ? 'unknown' : super.probe();
  }
}
