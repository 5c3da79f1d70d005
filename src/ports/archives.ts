/** The logs that `Store.archive` has kept, as far as the agent needs them to report what was lost. */

import type { ReplacedLog } from '../core/protocol/durable-record.js';
import type { ClusterState } from '../core/state/cluster-state.js';
import type { Loss } from '../core/state/configured.js';

export interface ArchiveNote {
  readonly name: string;
  readonly atMs: number;
  readonly reason: ReplacedLog['reason'];
  /** Null until the state that replaces it is known. */
  readonly loss: Loss | null;
  /** Its notification was sent, or it needs none. */
  readonly isSettled: boolean;
}

export interface ArchiveIncident {
  readonly id: string;
  readonly atMs: number;
  readonly node: string;
  /** A clause without the name of the archive, so that repeats have the same one. */
  readonly title: string;
  readonly archive: string;
  readonly loss: Loss;
}

/** The promises reject with a HoldfastError. */
export interface Archives {
  /** Oldest first, including those of earlier agents. */
  readonly notes: readonly ArchiveNote[];
  /** See `lossSteps`. */
  compare(name: string, successor: ClusterState, isRelated: boolean): Promise<Loss>;
  settle(name: string, loss: Loss): Promise<void>;
}
