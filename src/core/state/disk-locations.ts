/**
 * Where a VM's data is. The same path on two nodes need not be the same disk, so the log records what is behind each
 * path on the node that has the data. Any other node compares that with what it finds, even if the first one is dead.
 */

import type { CommonSettings } from './settings.js';

/**
 * - `root`: the root file system of the node.
 * - `local`: another local file system or a local disk. Only a resource that activates it can bring it to another node.
 * - `bound`: a local file system in a node that is a container. Its host may have given the same directory to other nodes.
 * - `network`: a network or cluster file system.
 * - `device`: a block device that other nodes may have as well.
 */
export const storageKinds = ['root', 'local', 'bound', 'network', 'device', 'unknown'] as const;

/**
 * What is behind the path of a disk on one node. For a file, this describes its directory: backups and snapshots replace files
 * under the same name.
 */
export interface DiskLocation {
  /** As the definition names it: a path, or `POOL/VOLUME`. A directory that the VM shares ends with a slash. */
  readonly path: string;
  readonly kind: (typeof storageKinds)[number];
  /** For display, to follow "it is on": `nas:/vms`. */
  readonly storage: string;
  /** `SCHEME:NAME`; empty if there is none. Only names of the same scheme can be compared. */
  readonly id: string;
  /**
   * The inode of the directory, if its server and all clients see the same number. For a logical volume whose mapping
   * the node cannot refresh, the UUID in that mapping. Otherwise empty.
   */
  readonly inode: string;
}

export interface RecordedLocation extends DiskLocation {
  readonly nodeId: number;
  readonly node: string;
}

/** The part of a resource that decides whether a node has its disks. */
export interface DiskOwner extends Partial<Pick<CommonSettings, 'unsharedDisks' | 'requires' | 'after'>> {
  readonly sid: string;
  readonly diskLocations?: readonly RecordedLocation[];
}

export type Sameness = 'same' | 'different' | 'unknown';

/**
 * Such a resource may later find on a node what is missing there now, for instance a file system that another resource
 * mounts.
 */
export function dependsOnOthers({ requires = [], after = [] }: Pick<DiskOwner, 'requires' | 'after'>): boolean {
  return requires.length > 0 || after.length > 0;
}

/** True if no other node can have this storage, unless this one exports it. */
export function isPrivate({ kind }: DiskLocation, owner: DiskOwner): boolean {
  return kind === 'root' || (kind === 'local' && !dependsOnOthers(owner));
}

/**
 * - `release`: a VM's volumes are acquired for each start, and released afterwards.
 * - `keep`: they are not released. Another resource may have activated them, and would then count as failed; or not all
 *   are known to be shared.
 * - `local`: no other node uses them, so they cannot go stale. An incoming migration is still checked.
 */
export type VolumePolicy = 'release' | 'keep' | 'local';

export function volumePolicyOf(owner: DiskOwner): VolumePolicy {
  const diskLocations = (owner.diskLocations ?? []).filter((location) => !isDirectory(location));
  if (diskLocations.length === 0 || dependsOnOthers(owner)) return 'keep';
  if (diskLocations.every((location) => isPrivate(location, owner))) return 'local';
  return diskLocations.some(({ kind }) => kind === 'local') ? 'keep' : 'release';
}

/** Compares what a node has under a path with the record. */
export function compareLocations(
  recorded: RecordedLocation,
  found: DiskLocation,
  nodeId: number | null,
  owner: DiskOwner,
): Sameness {
  if (recorded.nodeId === nodeId) return hasLostItsMount(recorded, found) ? 'different' : 'same';
  const pair = [recorded, found];
  const has = (kind: DiskLocation['kind']): boolean => pair.some((each) => each.kind === kind);
  if (has('unknown')) return 'unknown';
  const mayBeSame = recorded.inode === found.inode || pair.some(({ inode }) => inode === '');
  if (has('network')) {
    if (recorded.id === found.id) return 'same';
    if (has('device')) return 'different';
    // A server can have several names, and a node can be the server.
    return mayBeSame ? 'unknown' : 'different';
  }
  // Nodes that were cloned from one image have the same ids for these.
  if (pair.some((each) => isPrivate(each, owner))) return 'different';
  const [scheme, otherScheme] = pair.map(({ id }) => id.split(':', 1)[0]);
  if (scheme === '' || scheme !== otherScheme) return 'unknown';
  return recorded.id === found.id && mayBeSame ? 'same' : 'different';
}

/** A node may move its own disks to other storage, but a file below an empty mount point is a leftover. */
function hasLostItsMount(recorded: DiskLocation, found: DiskLocation): boolean {
  if (found.kind === 'root') return recorded.kind !== 'root';
  return found.kind === 'local' && recorded.kind === 'network';
}

/** By path, what a node has found for each disk that a VM writes to, or has written to. Null: there is nothing under that path. */
export type LocatedDisks = ReadonlyMap<string, DiskLocation | null>;

/** A disk that a node is not known to share with the node that has the data. */
export interface DiskMismatch {
  readonly recorded: RecordedLocation;
  readonly found: DiskLocation | null;
  readonly sameness: Exclude<Sameness, 'same'>;
}

export function mismatchesOf(owner: DiskOwner, located: LocatedDisks, nodeId: number | null): DiskMismatch[] {
  if (owner.unsharedDisks === 'replicated') return [];
  return (owner.diskLocations ?? []).flatMap((recorded): DiskMismatch[] => {
    const found = located.get(recorded.path);
    // The definition no longer has this disk.
    if (found === undefined) return [];
    if (found === null) {
      return recorded.nodeId !== nodeId && isPrivate(recorded, owner)
        ? [{ recorded, found, sameness: 'different' }]
        : [];
    }
    const sameness = compareLocations(recorded, found, nodeId, owner);
    return sameness === 'same' ? [] : [{ recorded, found, sameness }];
  });
}

function isDirectory({ path }: DiskLocation): boolean {
  return path.endsWith('/');
}

export function wordsForDisk(location: DiskLocation): string {
  return `its ${isDirectory(location) ? 'directory' : 'disk'} ${location.path}`;
}

/** Says what differs, as a clause about the VM. */
export function wordsForMismatch({ recorded, found, sameness }: DiskMismatch): string {
  const { node, storage } = recorded;
  const where = `${node} has it on ${storage}${found === null ? '' : `, and here it is on ${found.storage}`}`;
  if (sameness === 'unknown') return `it is unknown whether ${wordsForDisk(recorded)} is shared (${where})`;
  return `${wordsForDisk(recorded)} is not shared (${where})`;
}

export function remedyForUnshared(sid: string): string {
  return `put it on shared storage that all nodes mount, or, if the copies are kept in sync, run 'holdfast set ${sid} --unshared-disks replicated'`;
}

/** Returns why a node must not start the VM from the disks that it has, with the remedy; null if it may. */
export function unsharedDiskRefusal(owner: DiskOwner, located: LocatedDisks, nodeId: number | null): string | null {
  if (owner.unsharedDisks !== 'refuse') return null;
  const mismatch = mismatchesOf(owner, located, nodeId).find(({ sameness }) => sameness === 'different');
  return mismatch === undefined ? null : `${wordsForMismatch(mismatch)}: ${remedyForUnshared(owner.sid)}`;
}
