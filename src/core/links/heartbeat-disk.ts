/**
 * The messages of agents over the pulse disk, and the memory that each agent has of it. The pulse disk is a disk that all
 * nodes share, on which each node has a slot (§2.6). It keeps leases alive while the network between the nodes is down, and
 * lets a node that is cut off hand over its services.
 */
export interface DiskPulse {
  readonly incarnation: string;
  readonly bootId: string;
  /** Counts the pulses of this incarnation on the disk, from 1. */
  readonly number: number;
  /** Numbered together with the heartbeats. Whoever reads the pulse grants a lease for it, as for a heartbeat (§2.1). */
  readonly seq: number;
  /** Version of the electorate in the sender's log; empty if its log has none. */
  readonly electorate: string;
  /** For each other node, its newest heartbeat or pulse for which the sender has granted a lease. */
  readonly echoes: readonly { readonly nodeId: number; readonly incarnation: string; readonly seq: number }[];
  /** The view that the sender leads; null if it leads none. So a node outside learns that the others go on without it. */
  readonly leads: LedView | null;
  /**
   * The sender is outside the view with this epoch, runs nothing, and will start nothing before it is in a later one. It had
   * committed the log up to this index. With `isArmed`, it still needs a lease, see node/heartbeat-disk/isolation.ts.
   */
  readonly withdrawn: { readonly epoch: number; readonly commitIndex: number; readonly isArmed?: true } | null;
  /** The sender has a resource that is down and that it will not start, so `isolated=keep` must not keep it. */
  readonly cannotRestart?: true;
  /** See log/forced-quorum.ts. */
  readonly forcedIndex?: number;
  /** For the status only. Agents of protocol 2 do not send it, and it is the first thing to go if a slot is too small. */
  readonly hearing?: DiskHearing;
}

export interface LedView {
  readonly epoch: number;
  readonly memberIds: readonly number[];
  /** The nodes outside the view at which a migration may still arrive. Agents of protocol 2 do not say. */
  readonly targetIds?: readonly number[];
  /** The nodes outside the view that hold resources. Agents of protocol 2 do not say. */
  readonly holderIds?: readonly number[];
}

/** Whom an agent hears through the disk. Of a node in neither list, it cannot tell. */
export interface DiskHearing {
  readonly heardIds: readonly number[];
  /** The nodes that it does not hear through the disk, although their agents have been running for long enough. */
  readonly missedIds: readonly number[];
}

/** All that this agent remembers of the pulse disk. */
export interface DiskLinks {
  /** Number of pulses that were written. */
  written: number;
  /** The newest pulse in the slot of each other node. */
  readonly slots: Map<number, DiskSlot>;
  /** The epoch of the view that was last stored for the next agent. */
  rememberedEpoch: number;
  /** The agents that corosync reaches, and since when this agent has heard each without a break. */
  readonly present: Map<number, { readonly incarnation: string | null; readonly sinceMs: number }>;
  /** As of the last pulse that was written. */
  hearing: DiskHearing;
}

export interface DiskSlot {
  /** The highest number of each agent that has written there. A write that has hung may still arrive after newer ones. */
  readonly numbers: Map<string, number>;
  /** Time at which the newest pulse came; null if it was in the slot before this agent read it first. */
  readonly atMs: number | null;
  readonly pulse: DiskPulse;
}

export function newDiskLinks(): DiskLinks {
  return {
    written: 0,
    slots: new Map(),
    rememberedEpoch: 0,
    present: new Map(),
    hearing: { heardIds: [], missedIds: [] },
  };
}

export interface Isolation {
  phase: IsolationPhase;
  /** The newest view of the others that this node is not in, and when it was last heard of; null: there is none. */
  others: {
    readonly epoch: number;
    readonly leaderId: number;
    readonly heardMs: number;
    readonly mayArrive: boolean;
    /** The leader's log assigns resources to this node, perhaps by entries that this node has never received. */
    readonly isHolder: boolean;
  } | null;
  /** The migrations to this node that its own log still has are known to have ended, and it has probed again since. */
  areMovesOver: boolean;
  /** The newest word of each node outside the view that it runs nothing. */
  readonly withdrawn: Map<number, Withdrawal>;
}

/** A boot that runs nothing, and starts nothing before it is in a later view than this one. */
export interface Withdrawal {
  readonly bootId: string;
  readonly epoch: number;
  readonly commitIndex: number;
}

export type IsolationPhase =
  /** The node is in a view, or may be in one again in time. */
  | 'none'
  /** It stops its services. */
  | 'stopping'
  /** Nothing runs here, and the others may know. */
  | 'withdrawn';

export function newIsolation(): Isolation {
  return { phase: 'none', others: null, areMovesOver: false, withdrawn: new Map() };
}

/** An isolated node stops its services by force this long before its lease ends. */
export function forcedStopLeadMs(leaseMs: number): number {
  return Math.min(10_000, leaseMs / 4);
}
