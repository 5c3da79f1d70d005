/**
 * Where a resource's data is. The same path need not be the same disk on two nodes, or on one node after a reboot. So the log
 * records what is behind each path, and a node compares that with what it finds. data-evidence.ts draws the conclusions.
 */

import type { Claim } from './claim-index.js';
import type { Footprint } from './footprint.js';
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
  /** As the definition names it: a path, `POOL/VOLUME`, or a `volumePath`. A directory ends with a slash. */
  readonly path: string;
  readonly kind: (typeof storageKinds)[number];
  /** For display, to follow "it is on": `nas:/vms`. */
  readonly storage: string;
  /** `SCHEME:NAME`; empty if there is none. Only names of the same scheme can be compared. */
  readonly id: string;
  /**
   * The inode of the directory, if its server and all clients see the same number. For a logical volume whose mapping
   * the node cannot refresh, the UUID in that mapping. For storage without an `id`, how it is attached, which only the same
   * node can compare. Otherwise empty.
   */
  readonly inode: string;
  /**
   * The ids of what it is built on: the disks below a volume, an array or a file system, the pool of a ZFS dataset, the
   * address of a file server, or a `clusterBackend`.
   * Cloned nodes have the same `id` for their own volumes. An empty one stands for a disk without an id. Absent if
   * there are none, and before cluster version 6.
   */
  readonly backends?: readonly string[];
  /** Only for a backing file of which each node has its own copy. Absent before cluster version 6. */
  readonly content?: FileContent;
  /** An empty directory on the root file system. This is not recorded. */
  readonly isEmpty?: true;
  /** It is on a file system that another resource mounts, and of which any copy will do. This is not recorded. */
  readonly isReplicated?: true;
  /** What the resource claims by writing to it. That has a record of its own. Absent if it may be shared. */
  readonly claims?: readonly Claim[];
}

export interface FileContent {
  /** SHA-256; empty while the file is being read. */
  readonly digest: string;
  /** Of the file. A new download has another one, while a VM that commits an overlay keeps it. */
  readonly inode: string;
}

export interface RecordedLocation extends Omit<DiskLocation, 'isEmpty' | 'isReplicated' | 'claims'> {
  readonly nodeId: number;
  readonly node: string;
}

/** The part of a resource that decides whether a node has its disks. */
export interface DiskOwner extends Partial<Pick<CommonSettings, 'unsharedDisks' | 'requires' | 'after'>> {
  readonly sid: string;
  readonly diskLocations?: readonly RecordedLocation[];
  readonly footprint?: Footprint;
  readonly hasRun?: true;
  readonly lastRun?: { readonly nodeId: number };
}

/** `unread`: this node is still reading its copy of a backing file. */
export type Sameness = 'same' | 'different' | 'unknown' | 'unread';

/**
 * Such a resource may later find on a node what is missing there now, for instance a file system that another resource
 * mounts.
 */
export function dependsOnOthers({ requires = [], after = [] }: Pick<DiskOwner, 'requires' | 'after'>): boolean {
  return requires.length > 0 || after.length > 0;
}

/** True if no other node can have this storage, unless this one exports it. */
export function isPrivate({ kind, content }: DiskLocation, owner: DiskOwner): boolean {
  return content === undefined && (kind === 'root' || (kind === 'local' && !dependsOnOthers(owner)));
}

/** True if it is probably only the mount point on which another resource will provide the data. */
export function awaitsMount({ isEmpty }: DiskLocation, owner: DiskOwner): boolean {
  return isEmpty === true && dependsOnOthers(owner);
}

/** Stands for whatever a node has under a path, or will create there. */
export const ownStorage: Omit<DiskLocation, 'path'> = { kind: 'root', storage: 'its own storage', id: '', inode: '' };

/** Returns an entry for that. The node replaces it with what it finds. */
export function presumedOn(nodeId: number, node: string, path: string): RecordedLocation {
  return { path, ...ownStorage, nodeId, node };
}

/** Nodes know the volume of a container by its name. Its directory may differ between them. */
export function volumePath(name: string): string {
  return `volume:${name}/`;
}

/** Returns null if the path is that of anything else. */
export function volumeIn(path: string): string | null {
  return /^volume:(.*)\/$/s.exec(path)?.[1] ?? null;
}

export function isPresumed({ kind, inode }: DiskLocation): boolean {
  return kind === 'root' && inode === '';
}

/**
 * - `release`: a VM's volumes are acquired for each start, and released afterwards.
 * - `keep`: they are not released. Another resource may have activated them, and would then count as failed; or not all
 *   are known to be shared.
 * - `local`: no other node uses them, so they cannot go stale. An incoming migration is still checked.
 */
export type VolumePolicy = 'release' | 'keep' | 'local';

export function volumePolicyOf(owner: DiskOwner): VolumePolicy {
  const diskLocations = (owner.diskLocations ?? []).filter((each) => !isDirectory(each) && !each.content);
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
  if (found.isReplicated && recorded.kind !== 'root') return 'same';
  if (recorded.content?.digest && found.content) {
    if (found.content.digest === '') return 'unread';
    return recorded.content.digest === found.content.digest ? 'same' : 'different';
  }
  if (recorded.nodeId === nodeId) return compareOnItsNode(recorded, found);
  const pair = [recorded, found];
  if (pair.some(({ kind }) => kind === 'unknown') || (recorded.content && found.content)) return 'unknown';
  if (pair.some(({ kind }) => kind === 'network')) return compareExports(recorded, found);
  // Nodes that were cloned from one image have the same ids for these.
  if (pair.some((each) => isPrivate(each, owner) || each.kind === 'root')) return 'different';
  const sameness = compareIds(recorded, found);
  if (sameness !== 'same') return sameness;
  return mayHaveSameInode(recorded, found) ? compareBackends(recorded, found) : 'different';
}

/** A node knows its own disks, even those that it cannot name to another node. */
function compareOnItsNode(recorded: DiskLocation, found: DiskLocation): Sameness {
  if (recorded.id === '' && recorded.inode === '') return hasLostItsMount(recorded, found) ? 'different' : 'same';
  const pair = [recorded, found];
  if (pair.some(({ kind }) => kind === 'root')) return recorded.kind === found.kind ? 'same' : 'different';
  if (recorded.id === '' && found.id === '') return recorded.inode === found.inode ? 'same' : 'different';
  if (pair.some(({ kind }) => kind === 'network')) return compareExports(recorded, found);
  // A snapshot or clone of a LUN has the volumes of the original, with their ids.
  return compareBackends(recorded, found) === 'different' ? 'different' : compareIds(recorded, found);
}

/** At least one of them is a network file system. */
function compareExports(recorded: DiskLocation, found: DiskLocation): Sameness {
  if (shareBackend(recorded, found)) return 'same';
  // The id of a cluster file system has only the name of its device, which another LUN may have.
  if (deviceSchemesOf(recorded).some((scheme) => deviceSchemesOf(found).includes(scheme))) return 'different';
  if (recorded.id === found.id) return 'same';
  if (recorded.kind === 'device' || found.kind === 'device') return 'different';
  // A server can have several addresses, and a node can be the server.
  return mayHaveSameInode(recorded, found) ? 'unknown' : 'different';
}

/** Stands for a directory of a cluster file system. @param deviceId as in `DiskLocation` */
export function clusterBackend(deviceId: string, directory: string): string {
  return `cluster:${deviceId} ${directory}`;
}

function deviceSchemesOf({ backends = [] }: DiskLocation): string[] {
  return backends.flatMap((each) => /^cluster:(\w+):/.exec(each)?.[1] ?? []);
}

function compareIds({ id }: DiskLocation, { id: other }: DiskLocation): Sameness {
  const [scheme, otherScheme] = [id, other].map((each) => each.split(':', 1)[0]);
  if (scheme === '' || scheme !== otherScheme) return 'unknown';
  return id === other ? 'same' : 'different';
}

/** One disk in common is enough, because a volume may have been extended since. */
function compareBackends(recorded: DiskLocation, found: DiskLocation): Sameness {
  if (shareBackend(recorded, found)) return 'same';
  if (recorded.backends?.includes('') || found.backends?.includes('')) return 'unknown';
  return recorded.backends && found.backends ? 'different' : 'same';
}

function shareBackend({ backends = [] }: DiskLocation, { backends: others = [] }: DiskLocation): boolean {
  return backends.some((id) => id !== '' && others.includes(id));
}

function mayHaveSameInode({ inode }: DiskLocation, { inode: other }: DiskLocation): boolean {
  return inode === other || inode === '' || other === '';
}

/** A file below an empty mount point is a leftover. */
export function hasLostItsMount(recorded: DiskLocation, found: DiskLocation): boolean {
  if (found.kind === 'root') return recorded.kind !== 'root';
  return found.kind === 'local' && recorded.kind === 'network';
}

/** By path, what a node has found for all that a resource writes to or builds on. Null: there is nothing under that path. */
export type LocatedDisks = ReadonlyMap<string, DiskLocation | null>;

export function isDirectory({ path }: Pick<DiskLocation, 'path'>): boolean {
  return path.endsWith('/');
}
