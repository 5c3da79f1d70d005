/** DRBD on this node. */

import type { Problem } from '../core/problem.js';
import { type DrbdDisk, type DrbdReport, drbdConnections, drbdDisks } from '../core/state/drbd.js';

export interface DrbdState extends Omit<DrbdReport, 'sid' | 'names' | 'pair'> {
  /** Null unless it is connected. */
  readonly peer: { readonly isPrimary: boolean; readonly disk: DrbdDisk } | null;
}

/** A resource that has a replica on this node, by DRBD's configuration or because it is up. */
export interface DrbdResource {
  readonly name: string;
  /** All paths of its volumes. */
  readonly devices: readonly string[];
  /** See `DrbdReport`. */
  readonly pair: string;
  /** DRBD 9 promotes and protects it by itself, so it is shared storage to Holdfast. */
  readonly isShared: boolean;
  /** Its fence-peer handler is Holdfast's. */
  readonly hasHandler: boolean;
  /** Why it must not be promoted with its settings, with the lines that fix them; null if it may. */
  readonly flaw: Problem | null;
  /** A setting that would make a later fault worse. `add` refuses it, but to refuse a start would only add an outage. */
  readonly hazard: Problem | null;
  /** What will not work as the operator may expect. */
  readonly remarks: readonly Problem[];
  readonly state: DrbdState;
}

export interface Drbd {
  /**
   * The states are read after the call has begun. The settings may be a minute old, unless `isFresh`. Rejects with a
   * HoldfastError if they cannot be read or are not understood.
   */
  read(isFresh?: boolean): Promise<readonly DrbdResource[]>;
  /**
   * Makes this node primary. DRBD may call the fence-peer handler meanwhile. Resolves with the reason for a failure, or null.
   * @param isForced even if its disk is not `UpToDate`
   */
  promote(name: string, isForced: boolean): Promise<string | null>;
  /** Makes it secondary, which fails while a device is open. Resolves with the reason for a failure, or null. */
  demote(name: string): Promise<string | null>;
}

/** Returns the path by which a resource of type `drbd` names its DRBD resource. */
export function drbdPathOf(name: string): string {
  return `/dev/drbd/by-res/${name}`;
}

/** Returns the worst state of each kind among several volumes. */
export function worstOf(states: readonly DrbdState[]): DrbdState {
  const worst = (disks: readonly DrbdDisk[]): DrbdDisk => drbdDisks.findLast((each) => disks.includes(each)) ?? 'Down';
  const peers = states.flatMap(({ peer }) => peer ?? []);
  const percents = states.flatMap(({ resyncPercent }) => resyncPercent ?? []);
  const connection = drbdConnections.findLast((each) => states.some((state) => state.connection === each));
  return {
    isPrimary: states.some(({ isPrimary }) => isPrimary),
    disk: worst(states.map(({ disk }) => disk)),
    connection: connection ?? 'StandAlone',
    isFrozen: states.some(({ isFrozen }) => isFrozen),
    resyncPercent: percents.length === 0 ? null : Math.min(...percents),
    peer:
      connection === 'Connected'
        ? { isPrimary: peers.some(({ isPrimary }) => isPrimary), disk: worst(peers.map(({ disk }) => disk)) }
        : null,
  };
}
