/** A node's state for duplicate copies of resources. duplicates.ts has the protocol. */
export interface DuplicateMemory {
  /** The resources that run here although they are not assigned to this node, by id. */
  readonly strays: Map<string, Stray>;
  /** The sightings that other nodes report of this node's resources. */
  readonly rivals: Map<string, Rival>;
  /** When this node last confirmed its own copy of each OCF resource to a rival. */
  readonly confirmedMs: Map<string, number>;
  /** OCF resources whose monitor seems to see the copy on another node. This node no longer confirms them. */
  readonly notNodeLocal: Set<string>;
  /** The probes and stops in progress, by operation id, each with the resource's `uid` when it began. */
  readonly operations: Map<number, number>;
  /** Resources for which the driver has reported a change since their last probe. */
  readonly changed: Set<string>;
  /** What is left of the current round of background probes. The last one is next. */
  round: string[];
  /** Null until this node has first caught up. */
  nextRoundMs: number | null;
  nextProbeMs: number;
  /** The revision of the LRM's report from which `strays` was last filled. */
  revision: number;
}

export interface Stray {
  nextProbeMs: number;
  /** It ran before the resource was added, and the addition has chosen another copy. So its stop is no incident. */
  isExpected: boolean;
  /** The operator has been told, and heartbeats list it. */
  isReported: boolean;
  /** It has been proved to be a second copy. */
  isDuplicate: boolean;
  /** The probe that the owner is asked to answer; null if there is none. */
  sighting: Sighting | null;
  /** Why the last stop failed; null if none has. */
  failure: string | null;
}

export interface Sighting {
  /** The id of the probe's operation. */
  readonly id: number;
  readonly uid: number;
  readonly atMs: number;
  /** `confirmed`: the owner's copy ran after this probe. `proved`: this copy still ran after that. */
  phase: 'seen' | 'confirmed' | 'proved';
  /** Operations from this id on began after the confirmation. */
  firstProofId: number;
}

export interface Rival {
  readonly sid: string;
  readonly nodeId: number;
  readonly sighting: number;
  /** Operations from this id on began after this node heard of the sighting. */
  readonly firstOperationId: number;
  /** Null until such an operation has monitored the local copy. */
  runsHere: boolean | null;
}

export function newDuplicateMemory(): DuplicateMemory {
  return {
    strays: new Map(),
    rivals: new Map(),
    confirmedMs: new Map(),
    notNodeLocal: new Set(),
    operations: new Map(),
    changed: new Set(),
    round: [],
    nextRoundMs: null,
    nextProbeMs: 0,
    revision: 0,
  };
}
