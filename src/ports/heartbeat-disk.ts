/**
 * The pulse disk: a disk that all nodes share, over which agents exchange pulses when the network fails (§2.6). It may hang
 * for ever, so no call here waits for it.
 */

import type { DiskPulse } from '../core/links/heartbeat-disk.js';
import type { LastView } from '../core/log/replica.js';
import type { ClusterConfiguration } from './cluster.js';

export interface HeartbeatDisk {
  /** The handler gets what is new in the slots of the other nodes. At the start, it gets everything that is in them. */
  start(handler: (fromId: number, pulse: DiskPulse) => void): void;
  /** Takes over corosync's configuration. Must be called whenever it changes; before that, nothing is written. */
  configure(configuration: ClusterConfiguration): void;
  /** Writes the pulse into the slot of this node, unless a newer one comes before the disk is ready for it. */
  write(pulse: DiskPulse): void;
  readonly condition: DiskCondition;
  /** Stores the view for the next agent of this node, on its own disk. Failures are only logged. */
  remember(view: LastView): void;
  close(): void;
}

export interface DiskCondition {
  /** The device, file or directory, as it is configured. */
  readonly path: string;
  /** The random id in the header. Nodes that see different ids do not share a disk. Null: it was not read yet. */
  readonly id: string | null;
  /** The time that the last write and the reading before it have taken together, milliseconds; null: none has succeeded. */
  readonly tookMs: number | null;
  /** The time at which the disk last answered, by CLOCK_BOOTTIME; null: never. */
  readonly answeredMs: number | null;
  /** The fault with its remedy, to follow "the pulse disk PATH"; null: it works. */
  readonly problem: string | null;
}
