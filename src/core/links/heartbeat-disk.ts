import type { Activity } from '../state/activity.js';
import type { Lineage } from '../state/lineage.js';
import type { Withdrawal } from '../state/withdrawal.js';

/**
 * The messages that agents exchange over the heartbeat disk, and each agent's state for it. The heartbeat disk is a
 * shared disk on which each node has a slot (§2.6). It keeps leases alive while the network between the nodes is down,
 * and lets an isolated node hand over its resources.
 */

export interface DiskPulse extends Lineage, Activity {
  readonly incarnation: string;
  readonly bootId: string;
  /** Counts the pulses of this incarnation on the disk, from 1. */
  readonly number: number;
  /** Numbered together with the heartbeats. Each reader grants a lease for it, as for a heartbeat (§2.1). */
  readonly seq: number;
  /** Version of the electorate in the sender's log; empty if its log has none. */
  readonly electorate: string;
  /** For each other node, its newest heartbeat or pulse for which the sender has granted a lease. */
  readonly echoes: readonly { readonly nodeId: number; readonly incarnation: string; readonly seq: number }[];
  /**
   * The view that the sender leads; null if it leads none. From this, a node outside learns that the others continue
   * without it.
   */
  readonly leads: LedView | null;
  /**
   * The sender is outside the view with this epoch, runs nothing, and will start nothing before it is in a later one.
   * With `isArmed`, it still needs a lease, see node/heartbeat-disk/isolation.ts. With `unprobed`, it may still run those.
   */
  readonly withdrawn: (Omit<Withdrawal, 'bootId'> & { readonly isArmed?: true }) | null;
  /** The sender is stopping its resources in order to withdraw, so migrations to it have to be cancelled. */
  readonly isHandingOver?: true;
  /** Its hand-over may outlast its lease, and can still succeed. */
  readonly needsTime?: true;
  /** The sender has a resource that is down and that it will not start, so `isolated=keep` must not apply to it. */
  readonly cannotRestart?: true;
  /** For the status only. It is dropped first if a slot is too small. */
  readonly hearing?: DiskHearing;
}

export interface LedView {
  readonly epoch: number;
  readonly memberIds: readonly number[];
  /** The nodes outside the view at which a migration may still arrive. */
  readonly targetIds?: readonly number[];
  /** The nodes outside the view that hold resources, or for whose probe a start waits. */
  readonly holderIds?: readonly number[];
}

/** The nodes that an agent hears through the disk. A node in neither list is undetermined. */
export interface DiskHearing {
  readonly heardIds: readonly number[];
  /** The nodes that it does not hear through the disk, although their agents have been running for long enough. */
  readonly missedIds: readonly number[];
}

/** This agent's state for the heartbeat disk. */
export interface DiskLinks {
  /** The cluster option `heartbeatDisk` that the slots belong to, if this node follows it. */
  option: string;
  /** Number of pulses written. */
  written: number;
  /** The newest pulse in the slot of each other node. */
  readonly slots: Map<number, DiskSlot>;
  /** The agents that corosync reaches, and since when this agent has heard each without a break. */
  readonly present: Map<number, { readonly incarnation: string | null; readonly sinceMs: number }>;
  /** As of the last pulse that was written. */
  hearing: DiskHearing;
}

export interface DiskSlot {
  /** The highest number of each agent that has written there. A hung write may still land after newer ones. */
  readonly numbers: Map<string, number>;
  /** When the newest pulse arrived; null if it was already in the slot at this agent's first read. */
  readonly atMs: number | null;
  readonly pulse: DiskPulse;
}

export function newDiskLinks(): DiskLinks {
  return {
    option: '',
    written: 0,
    slots: new Map(),
    present: new Map(),
    hearing: { heardIds: [], missedIds: [] },
  };
}

export interface Isolation {
  phase: IsolationPhase;
  /** The newest view of the others that this node is not in, and when it was last seen; null if there is none. */
  others: {
    readonly epoch: number;
    readonly leaderId: number;
    readonly heardMs: number;
    /** A later forced quorum ends that view. */
    readonly forcedIndex: number;
    readonly mayArrive: boolean;
    /** The leader's log assigns resources to this node, perhaps by entries that this node has never received. */
    readonly isHolder: boolean;
  } | null;
  /** The migrations to this node that its own log still has are known to have ended, and it has probed again since. */
  areMovesOver: boolean;
  /** The resources that this node's withdrawal does not cover yet. */
  unprobed: readonly string[];
  /** Since when the hand-over has been late, and when its stops are forced however its lease is renewed; null if it is not. */
  late: { readonly sinceMs: number; readonly forcedMs: number } | null;
  /** For each node outside the view, its newest report that it runs nothing. */
  readonly withdrawn: Map<number, Withdrawal>;
}

export type IsolationPhase =
  /** The node is in a view, or may rejoin one in time. */
  | 'none'
  /** It is stopping its resources. */
  | 'stopping'
  /** Nothing runs here, and that may be reported to the others. */
  | 'withdrawn';

export function newIsolation(): Isolation {
  return { phase: 'none', others: null, areMovesOver: false, unprobed: [], late: null, withdrawn: new Map() };
}

/** An isolated node force-stops its resources this long before its lease expires. */
export function forcedStopLeadMs(leaseMs: number): number {
  return Math.min(10_000, leaseMs / 4);
}
