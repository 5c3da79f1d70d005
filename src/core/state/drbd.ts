/**
 * Which DRBD replicas of a resource have every acknowledged write. A node may become primary only if the record lists it
 * as current and DRBD calls its disk `UpToDate`. Each half covers a gap in the other: DRBD's secondary does not notice
 * that it misses writes while the link is cut, and nothing is recorded in time when a disk fails. See src/model/drbd.pml.
 */

export interface DrbdRecord {
  /** The DRBD resources that it covers. It says nothing about a disk that was added to the VM since. */
  readonly names: readonly string[];
  /** The nodes that are known to have a replica. */
  readonly nodeIds: readonly number[];
  /** Read it with `currentIdsOf`. */
  readonly currentIds: readonly number[];
  /** Log index of its last change. */
  readonly index: number;
  /** An operator has accepted the current replica, whatever DRBD says of it. Absent once that has been promoted. */
  readonly isAccepted?: true;
}

/** What a node says about these DRBD resources. apply/drbd.ts has the conditions of each. */
export type DrbdClaim = { readonly names: readonly string[] } /** It writes without its peer, or is about to. */ & (
  | { readonly kind: 'alone' }
  /** It has seen its peer connected, after it had read the record at `expectIndex`. */
  | { readonly kind: 'connected'; readonly peerId: number; readonly isInSync: boolean; readonly expectIndex: number }
  /** An operator has accepted its replica. */
  | { readonly kind: 'accepted' }
  /** The resource no longer uses them. */
  | { readonly kind: 'unused' }
);

/** DRBD's own names, from the best to the worst. `Down`: the DRBD resource is not up. */
export const drbdDisks = ['UpToDate', 'Consistent', 'Outdated', 'Inconsistent', 'Diskless', 'Down'] as const;
export type DrbdDisk = (typeof drbdDisks)[number];

/** From the best to the worst. A `StandAlone` node does not try to connect, as after a split brain. */
export const drbdConnections = ['Connected', 'Connecting', 'StandAlone'] as const;
export type DrbdConnection = (typeof drbdConnections)[number];

/** A node's replica of a resource. With several DRBD disks, it has the worst state of each kind. */
export interface DrbdReport {
  readonly sid: string;
  /** The DRBD resources that a start needs. */
  readonly names: readonly string[];
  /** The addresses of both hosts, by which they recognize each other's reports. */
  readonly pair: string;
  readonly isPrimary: boolean;
  readonly disk: DrbdDisk;
  readonly connection: DrbdConnection;
  /** DRBD holds back all I/O. */
  readonly isFrozen: boolean;
  /** Null unless a resync is in progress, in either direction. */
  readonly resyncPercent: number | null;
}

/**
 * Returns the nodes that the log knows to have every acknowledged write. A forced quorum may have lost a later change of
 * the record, so it rewrites that (log/forced-quorum.ts). Agents before protocol 5 do not, and their record is void until the
 * replicas have connected.
 */
export function currentIdsOf(
  { forcedIndex = 0 }: { readonly forcedIndex?: number },
  service: {
    readonly drbd?: DrbdRecord;
    readonly nodeId: number | null;
    readonly uid: number;
    readonly running: boolean;
  },
): readonly number[] {
  const { drbd, nodeId, uid, running } = service;
  if (drbd === undefined) return [];
  if (drbd.index >= forcedIndex) return drbd.currentIds;
  // This holds only until the node is fenced, which follows the force. Released agents judge claims by it.
  return drbd.currentIds.filter((each) => each === nodeId && running && uid <= forcedIndex);
}

/** True if the disk has whole data, which may be old. */
export function isAcceptable(disk: DrbdDisk): boolean {
  return disk === 'UpToDate' || disk === 'Consistent' || disk === 'Outdated';
}

/** What each state of a replica means, to follow "the replica on NODE". Only `current` may be promoted. */
export const replicaStates = {
  current: 'is current',
  resyncing: 'is resyncing',
  synced: 'is in sync, but not recorded as current yet',
  stale: 'is stale',
  unconfirmed: 'may be stale',
  diskless: 'has lost its disk',
  down: 'is down',
  unknown: 'is in an unknown state',
} as const;
export type ReplicaState = keyof typeof replicaStates;

/** The rule itself, for the planner, the status and each start. @param currentIds see `currentIdsOf` */
export function replicaStateOf(
  record: DrbdRecord | undefined,
  currentIds: readonly number[],
  nodeId: number,
  report: Pick<DrbdReport, 'names' | 'disk' | 'connection'> | undefined,
): ReplicaState {
  const isListed = currentIds.includes(nodeId);
  const isBehind = !isListed && currentIds.length > 0;
  if (report === undefined) return isBehind ? 'stale' : 'unknown';
  const { names, disk, connection } = report;
  const isCovered = isListed && names.every((name) => record?.names.includes(name));
  if (isCovered && (disk === 'UpToDate' || (record?.isAccepted && isAcceptable(disk)))) return 'current';
  if (disk === 'Down' || disk === 'Diskless') return disk === 'Down' ? 'down' : 'diskless';
  if (connection === 'Connected')
    return disk === 'UpToDate' ? 'synced' : disk === 'Inconsistent' ? 'resyncing' : 'unconfirmed';
  return isBehind || disk === 'Outdated' || disk === 'Inconsistent' ? 'stale' : 'unconfirmed';
}

/** Returns a clause such as `is resyncing (42 %)`. */
export function wordsForReplica(state: ReplicaState, resyncPercent: number | null = null): string {
  return replicaStates[state] + (state === 'resyncing' && resyncPercent !== null ? ` (${resyncPercent} %)` : '');
}

/** Returns undefined if the state ends by itself. */
export function remedyForReplica(state: ReplicaState, node: string, names: readonly string[]): string | undefined {
  if (state === 'stale' || state === 'unconfirmed') return 'connect it to its peer, see holdfast-drbd(7)';
  if (state === 'diskless') return `repair the disk of ${node}, then run 'drbdadm attach ${names.join(' ')}' there`;
  return state === 'down' ? `run 'drbdadm adjust ${names.join(' ')}' on ${node}` : undefined;
}
