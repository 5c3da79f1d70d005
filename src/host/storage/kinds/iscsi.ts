/** iSCSI LUNs that QEMU opens itself. */

import { once } from 'node:events';
import { createConnection } from 'node:net';
import type { Problem } from '../../../core/problem.js';
import type { Finding } from '../../../ports/finding.js';
import { hasUnsentData } from '../../os/tcp.js';
import type { NetworkDisk } from '../network-disks.js';
import { NetworkKind, NetworkVolume } from '../network-volume.js';

const connectMs = 5_000;
/** A refused connection is none: a firewall may still pass the VM's own. */
const outages: readonly unknown[] = ['ABORT_ERR', 'EHOSTUNREACH', 'ENETUNREACH', 'ETIMEDOUT'];

export class IscsiKind extends NetworkKind {
  protected readonly driver = 'iscsi';

  protected newVolume(disk: NetworkDisk): NetworkVolume {
    return new IscsiVolume(disk, this.host, disk.options.lun);
  }
}

class IscsiVolume extends NetworkVolume {
  /** A new login to an unreachable target fails, but a running QEMU keeps reconnecting, and its I/O hangs. */
  protected async isUnreachable(): Promise<boolean> {
    try {
      const socket = createConnection({ ...this.#portal, signal: AbortSignal.timeout(connectMs) });
      await once(socket, 'connect').finally(() => socket.destroy());
      return false;
    } catch (error) {
      return outages.includes((error as NodeJS.ErrnoException).code);
    }
  }

  /** A new login may work while the old connection still backs off. The target would accept its writes, too. */
  hasWritesInFlight(): Promise<boolean> {
    return hasUnsentData(this.#portal.port, this.host.root);
  }

  get #portal(): { readonly host: string; readonly port: number } {
    const [, host = '', port] = /^\[?(.+?)\]?:(\d+)$/.exec(String(this.disk.options.portal)) ?? [];
    return { host, port: Number(port) };
  }

  /** A guest that sends SCSI commands itself may have reserved the LUN, which does not keep it from failing over. */
  protected override findingOn(failure: Problem): Finding {
    return this.disk.mayRead ? super.findingOn(failure) : { ...failure, effect: 'advice' };
  }
}
