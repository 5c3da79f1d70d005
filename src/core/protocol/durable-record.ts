import type { Entry, Snapshot } from './messages.js';

/** The part of the log that is kept on disk. It is immutable, so it can be written while the log goes on. */
export interface DurableRecord {
  /** The newest epoch that this node has entered. It takes no part in earlier views any more. */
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
  /** A forced quorum that this node has heard of while its log lacked it, and the node that told it (forced-quorum.ts). */
  readonly lastForced?: { readonly index: number; readonly nodeId: number };
  /** This node still has everything that it ever acknowledged. */
  readonly valid: boolean;
  /**
   * The store was damaged, and this record was begun after that. It may look like that of a new node, but the node may
   * have acknowledged entries before. Never true together with `valid`.
   */
  readonly lost: boolean;
  readonly snapshot: Snapshot;
  /** Consecutive. The first one follows the snapshot. */
  readonly entries: readonly Entry[];
  /** Everything up to this index is committed. More may be. It lies between the snapshot and the last entry. */
  readonly commitIndex: number;
}
