/** iSCSI LUNs that QEMU opens itself. */

import { once } from 'node:events';
import { createConnection } from 'node:net';
import type { Problem } from '../../../core/problem.js';
import type { Finding } from '../../../ports/resource-driver.js';
import type { ProbeResult } from '../disk-reads.js';
import type { NetworkDisk } from '../network-disks.js';
import { NetworkKind, NetworkVolume } from '../network-volume.js';
import type { Volume } from '../volume.js';

const connectMs = 5_000;
/** A refused connection is none: a firewall may still pass the VM's own. */
const outages: readonly unknown[] = ['ABORT_ERR', 'EHOSTUNREACH', 'ENETUNREACH', 'ETIMEDOUT'];

export class IscsiKind extends NetworkKind {
  protected readonly driver = 'iscsi';

  protected newVolume(disk: NetworkDisk): Volume {
    return new IscsiVolume(disk, this.host, disk.options.lun);
  }
}

class IscsiVolume extends NetworkVolume {
  /** A new login to an unreachable target fails, but a running QEMU keeps reconnecting, and its I/O hangs. */
  protected async afterFailure(): Promise<ProbeResult> {
    const [, host = '', port] = /^\[?(.+?)\]?:(\d+)$/.exec(String(this.disk.options.portal)) ?? [];
    try {
      const socket = createConnection({ host, port: Number(port), signal: AbortSignal.timeout(connectMs) });
      await once(socket, 'connect').finally(() => socket.destroy());
      return 'unknown';
    } catch (error) {
      return outages.includes((error as NodeJS.ErrnoException).code) ? 'hangs' : 'unknown';
    }
  }

  /** A guest that sends SCSI commands itself may have reserved the LUN, which does not keep it from failing over. */
  protected override findingOn(failure: Problem): Finding {
    return this.disk.mayRead ? super.findingOn(failure) : { ...failure, prevents: false, isAdvisory: true };
  }
}
