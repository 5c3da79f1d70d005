import type { ClusterState, Command } from '../state/cluster-state.js';
import type { Overruled } from '../state/lineage.js';
import type { Entry, Snapshot, ViewMember } from './messages.js';

/** The part of the log that is kept on disk. It is immutable, so it can be written while the log keeps growing. */
export interface DurableRecord {
  /** The newest epoch that this node has entered. It no longer takes part in earlier views. */
  readonly enteredEpoch: number;
  /**
   * The candidate that the epoch was entered for. Two may ask for the same epoch, and this node follows only this one.
   */
  readonly enteredFor: number;
  /** The last view in which this log was stored. Never greater than `enteredEpoch`. */
  readonly viewEpoch: number;
  /**
   * With a quorum device, the members that had to store that view. Every later view that commits is stored by one of them, so
   * together they know the newest log, however long they were down (device-views.ts).
   */
  readonly storingIds?: readonly number[];
  /** The members of the last view, to which a restarted agent keeps granting leases. */
  readonly lastView?: { readonly epoch: number; readonly members: readonly ViewMember[] };
  /**
   * A forced quorum that this node heard of while its log lacked it, and the node that reported it (forced-quorum.ts).
   */
  readonly lastForced?: { readonly index: number; readonly nodeId: number };
  /** The forced quorums that this node knows to be void (log/lineage.ts). */
  readonly overruled?: Overruled;
  /** The fence bound that an agent of this boot may use before it has caught up in a view (node/times.ts). */
  readonly bound?: { readonly bootId: string; readonly boundMs: number };
  /** This node still has everything that it ever acknowledged. */
  readonly valid: boolean;
  /**
   * The store was damaged, and this record was created after that. It may resemble that of a new node, but the node may
   * have acknowledged entries before. Never true together with `valid`.
   */
  readonly lost: boolean;
  readonly snapshot: Snapshot;
  /** Consecutive. The first one follows the snapshot. */
  readonly entries: readonly Entry[];
  /** Everything up to this index is committed. More may be. It lies between the snapshot and the last entry. */
  readonly commitIndex: number;
}

/** A log that is about to be overwritten. It is archived first. */
export interface ReplacedLog {
  /**
   * - `forced`: quorum was forced, and that log replaces this one.
   * - `diverged`: its state or its entries differ from those of the other replicas.
   * - `solitary`: the host was a cluster of its own, and has joined another.
   * - `foreign`, `forked`: an operator has set it aside, as another cluster's log or as the losing side of a forced quorum.
   */
  readonly reason: 'forced' | 'diverged' | 'solitary' | 'foreign' | 'forked';
  readonly record: DurableRecord;
  /** What it adds up to, including entries that only other nodes may know to be committed. */
  readonly state: ClusterState;
  /** The users' commands that `state` lacks, because they throw. They may have been acknowledged. */
  readonly unapplied?: readonly Command[];
  /** The state that replaces it; null if this node starts again with an empty log. */
  readonly successor: ClusterState | null;
}
