/**
 * The heartbeat disk: a shared disk over which agents exchange pulses when the network fails (§2.6). It may hang
 * forever, so no call here waits for it.
 */

import type { DiskPulse } from '../core/links/heartbeat-disk.js';
import type { ClusterConfiguration } from './cluster.js';

export interface HeartbeatDisk {
  /** The handler gets what is new in the slots of the other nodes. At the start, it gets their whole content. */
  start(handler: (fromId: number, pulse: DiskPulse) => void): void;
  /** Adopts corosync's configuration. Must be called whenever it changes; before the first call, nothing is written. */
  configure(configuration: ClusterConfiguration): void;
  /**
   * Uses the disk that the cluster option names, or none if it is empty. The handler gets nothing more from the previous
   * one. Has no effect on a node with a disk of its own.
   */
  follow(path: string): void;
  /** Writes the pulse into this node's slot, unless a newer one comes before the disk is ready for it. */
  write(pulse: DiskPulse): void;
  /** Null while there is no disk. */
  readonly condition: DiskCondition | null;
  close(): void;
}

export interface DiskCondition {
  /** The device, file or directory, as it is configured. */
  readonly path: string;
  /** The random id in the header. Nodes that see different ids do not share a disk. Null: it was not read yet. */
  readonly id: string | null;
  /** The combined duration of the last write and the read before it, in milliseconds; null if none has succeeded. */
  readonly tookMs: number | null;
  /** When the disk last responded, by CLOCK_BOOTTIME; null if never. */
  readonly answeredMs: number | null;
  /** The fault with its remedy, to follow "the heartbeat disk PATH"; null if it works. */
  readonly problem: string | null;
}
