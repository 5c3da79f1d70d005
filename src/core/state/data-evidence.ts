/**
 * The data rule (§2.9): a resource starts on a node, or migrates to it, only with evidence that it finds its own data there.
 * Starts, migrations, checks and the status all get their answer from `doubtsAbout`.
 */

import { typeOf } from '../names.js';
import { type Problem, problem } from '../problem.js';
import { list } from '../text.js';
import type { ClusterState } from './cluster-state.js';
import {
  compareLocations,
  type DiskLocation,
  type DiskOwner,
  isDirectory,
  isPresumed,
  isPrivate,
  type LocatedDisks,
  type RecordedLocation,
  type Sameness,
  volumeIn,
} from './disk-locations.js';
import { unobservedPath } from './footprint.js';

/** The node that has looked for the data. */
export interface DataSite {
  readonly nodeId: number;
  readonly node: string;
}

export function siteOf(state: ClusterState, nodeId: number): DataSite {
  return { nodeId, node: state.nodes[nodeId]?.name ?? `node ${nodeId}` };
}

/** A path under which a node is not known to have the resource's data. */
export type DataDoubt =
  | {
      readonly kind: Exclude<Sameness, 'same'>;
      readonly recorded: RecordedLocation;
      readonly found: DiskLocation | null;
    }
  /** `missing`: the directory does not exist there. `unbound`: the container's settings there do not name it. */
  | { readonly kind: 'missing' | 'unbound'; readonly recorded: RecordedLocation; readonly found: null }
  | { readonly kind: 'unrecorded'; readonly recorded?: undefined; readonly found: DiskLocation };

export function doubtsAbout(owner: DiskOwner, located: LocatedDisks, site: DataSite): DataDoubt[] {
  if (owner.unsharedDisks === 'replicated') return [];
  const record = new Map(owner.diskLocations?.map((entry) => [entry.path, entry]));
  const unbound = unboundOf(owner, located, site).map(
    (recorded) => ({ kind: 'unbound', recorded, found: null }) as const,
  );
  const doubts = [...located].flatMap(([path, found]): DataDoubt | [] => {
    const recorded = record.get(path);
    if (recorded === undefined) {
      const isKnown = found === null || mayVouch(owner, site) || isBesideRecorded(found, owner, site);
      return isKnown ? [] : { kind: 'unrecorded', found };
    }
    if (found === null) {
      // The driver reports a missing disk, but it would advise mounting one that no other node can have.
      if (recorded.nodeId !== site.nodeId && isPrivate(recorded, owner)) return { kind: 'different', recorded, found };
      // A missing directory may simply be created, as libvirt does for a TPM, and so may the file of a service.
      const mayBeCreated = isDirectory(recorded) || owner.footprint !== undefined;
      return mayBeCreated && !isPresumed(recorded) ? { kind: 'missing', recorded, found } : [];
    }
    const kind = compareLocations(recorded, found, site.nodeId, owner);
    return kind === 'same' ? [] : { kind, recorded, found };
  });
  return [...doubts, ...unbound];
}

/**
 * Returns the recorded paths that this node would not give to a container. Each node has its own settings for one, and
 * only the node that has run it or recorded it may drop a path from them.
 */
export function unboundOf(owner: DiskOwner, located: LocatedDisks, { nodeId }: DataSite): RecordedLocation[] {
  if (!['ct', 'compose', 'unit'].includes(typeOf(owner.sid))) return [];
  // A missing file is listed like a directory.
  const isListed = (path: string): boolean => located.has(path) || located.has(`${path}/`);
  const mayDrop = (entry: RecordedLocation): boolean => entry.nodeId === nodeId || owner.lastRun?.nodeId === nodeId;
  return (owner.diskLocations ?? []).filter((entry) => !isListed(entry.path) && !mayDrop(entry));
}

/** True if what this node has under a path without a record is the resource's data. An assignment alone proves nothing. */
export function mayVouch({ hasRun, lastRun, diskLocations = [] }: DiskOwner, site: DataSite): boolean {
  const isChosen = diskLocations.some((entry) => entry.nodeId === site.nodeId && isPresumed(entry));
  // New parameters clear `hasRun`, but may be only another name for the same data.
  const isLast = lastRun === undefined ? hasRun !== true : lastRun.nodeId === site.nodeId;
  return isLast || isChosen;
}

/** A node may fail right after a snapshot, before it has recorded the new overlay. */
function isBesideRecorded(found: DiskLocation, owner: DiskOwner, { nodeId }: DataSite): boolean {
  const isSameDirectory = (entry: RecordedLocation): boolean =>
    entry.id === found.id && compareLocations(entry, found, nodeId, owner) === 'same';
  return found.id !== '' && (owner.diskLocations ?? []).some(isSameDirectory);
}

export interface DataRefusal extends Problem {
  /** The node is about to have the evidence, or to know better. */
  readonly isPending: boolean;
}

/** A start that waits for pending evidence asks again after this time. */
export const pendingDataMs = 2_000;

/** Returns why the resource must not start on this node or migrate to it; null if it may. */
export function dataRefusal(owner: DiskOwner, located: LocatedDisks, site: DataSite): DataRefusal | null {
  const barring = owner.unsharedDisks === 'refuse' ? doubtsAbout(owner, located, site) : [];
  const doubt = barring.find(({ kind }) => kind !== 'unread') ?? barring[0];
  return doubt === undefined ? null : { ...problemOf(doubt, owner, site), isPending: doubt.kind === 'unread' };
}

/** Storage that does not answer is no evidence. Returns null if the resource needs none. */
export function unlocatedRefusal({ unsharedDisks }: DiskOwner, { message }: Error): DataRefusal | null {
  if (unsharedDisks !== 'refuse') return null;
  return {
    ...problem(`cannot check whether this node has its data (${message})`, 'check the storage'),
    isPending: false,
  };
}

// ---- words ----

export function wordsForDisk(location: Pick<DiskLocation, 'path' | 'content'>): string {
  if (location.path === unobservedPath) return 'its data';
  const volume = volumeIn(location.path);
  if (volume !== null) return `its volume ${volume}`;
  const what = location.content ? 'backing file' : isDirectory(location) ? 'directory' : 'disk';
  return `its ${what} ${location.path}`;
}

export function trustCommand(sid: string): string {
  return `'holdfast set ${sid} --unshared-disks replicated'`;
}

export function remedyForUnshared(sid: string): string {
  return `put it on shared storage, or, if any node's copy will do, run ${trustCommand(sid)}`;
}

export function remedyForUnknown(sid: string): string {
  return `if all nodes have the same data there, run ${trustCommand(sid)}`;
}

/** @param storage of the entry for `unobservedPath`, which has the reason there */
export function unobservedProblem(sid: string, { storage }: DiskLocation, effect = ''): Problem {
  const remedy = `if it has none, or all nodes have the same, run ${trustCommand(sid)}`;
  return problem(`it is unknown where it keeps its data (${storage})${effect}`, remedy);
}

/**
 * Names the path and the command that settles the doubt, as a clause about the resource.
 * @param effect what follows from it, such as `, so it would…`
 */
export function problemOf(doubt: DataDoubt, owner: DiskOwner, site: DataSite, effect = ''): Problem {
  if (doubt.found?.path === unobservedPath) return unobservedProblem(owner.sid, doubt.found, effect);
  const [cause, remedy] = wordsFor(doubt, owner, site);
  return problem(`${cause}${effect}`, remedy);
}

function wordsFor(doubt: DataDoubt, owner: DiskOwner, site: DataSite): readonly [cause: string, remedy: string] {
  const accept = `if ${site.node} has the right data, run 'holdfast data accept ${owner.sid} ${site.node}'`;
  if (doubt.kind === 'unrecorded')
    return [
      `its last node has not recorded where ${wordsForDisk(doubt.found)} is`,
      `wait for that node, or, ${accept}`,
    ];
  const { kind, recorded, found } = doubt;
  const disk = wordsForDisk(recorded);
  const isOwn = recorded.nodeId === site.nodeId;
  if (kind === 'unread') return [`${site.node} is still reading ${disk} to compare it`, 'wait for that'];
  if (kind === 'unbound')
    return [
      `${site.node} would start it without ${disk}`,
      `give it the same image and ${typeOf(owner.sid) === 'ct' ? '.nspawn file' : 'mounts'} as on ${recorded.node}, or, ${accept}`,
    ];
  if (kind === 'missing') {
    const remedy = volumeIn(recorded.path) === null ? 'mount or restore it' : `create it as on ${recorded.node}`;
    return [`${disk} is missing on ${site.node} (it was on ${recorded.storage})`, `${remedy}, or, ${accept}`];
  }
  // An anonymous volume has no other record.
  if (isPresumed(recorded) && volumeIn(recorded.path) !== null)
    return [`${disk} is not shared (${recorded.node} has it on its own storage)`, remedyForUnshared(owner.sid)];
  if (isPresumed(recorded))
    return [`${recorded.node} has yet to record where ${disk} is`, `wait for that node, or, ${accept}`];
  if (recorded.content && found?.content) {
    if (kind === 'unknown')
      return [`${recorded.node} has not finished reading ${disk}`, `wait for that, or, ${accept}`];
    return isOwn
      ? [`${disk} has changed since the VM started on it`, `restore that file, or, ${accept}`]
      : [`${disk} differs from that on ${recorded.node}`, `copy it from ${recorded.node}`];
  }
  // A clone differs only in what it is built on.
  const storageOf = ({ storage, backends = [] }: DiskLocation): string =>
    recorded.storage === found?.storage && backends.some(Boolean)
      ? `${storage} over ${list(backends.filter(Boolean))}`
      : storage;
  if (isOwn && found !== null)
    return [
      `${disk} has changed (it was on ${storageOf(recorded)}, and is now on ${storageOf(found)})`,
      `restore that, or, ${accept}`,
    ];
  const where = `${recorded.node} has it on ${storageOf(recorded)}${found === null ? '' : `, and ${site.node} on ${storageOf(found)}`}`;
  if (kind === 'unknown') return [`it is unknown whether ${disk} is shared (${where})`, remedyForUnknown(owner.sid)];
  if (isPrivate(recorded, owner)) return [`${disk} is not shared (${where})`, remedyForUnshared(owner.sid)];
  return [`${disk} is on other storage (${where})`, `connect ${site.node} to the right storage, or, ${accept}`];
}
