/** What incidents are derived from, and where they go. */

import type { Entry } from '../core/protocol/messages.js';
import type { ClusterState } from '../core/state/cluster-state.js';
import type { IncidentRecord } from './record.js';

/** The records so far. */
export interface Records {
  /** Oldest first. */
  all(): readonly IncidentRecord[];
  /** Those that have not ended, oldest first. */
  open(): readonly IncidentRecord[];
  /** The newest one that tracks this resource, or null. */
  lastWith(sid: string): IncidentRecord | null;
  put(record: IncidentRecord): void;
}

export interface Committed {
  readonly entry: Entry;
  /** The command as a sentence. */
  readonly text: string;
  /** The result of all commands up to this one. */
  readonly state: ClusterState;
  readonly nameOf: (nodeId: number | null) => string;
  /** For how long this node has not heard that one; null if it never has, or if the command is an old one. */
  readonly silentMs?: (nodeId: number) => number | null;
  readonly isWitness?: (nodeId: number) => boolean;
}
