/** Turns what this node finds behind a path into an entry that other nodes can compare. */

import { limits } from '../../core/state/cluster-state.js';
import type { DiskLocation } from '../../core/state/disk-locations.js';
import { claimed } from './claims.js';
import { isPlainPath } from './inspections.js';
import type { Storage } from './storage.js';
import type { Identity, MountOptions, Volume } from './volume.js';

export type LocatedEntry = readonly [path: string, found: DiskLocation | null];

/** The limit of `shortText` in the log. */
const shortLength = 256;

/** @param path the name under which all nodes know it */
export function entryOf(path: string, found: Identity | null): LocatedEntry {
  const fit = (text: string): string => text.slice(0, limits.text);
  if (found === null) return [fit(path), null];
  const { storage, id, inode, backends } = found;
  const short = { inode: inode.slice(-shortLength), ...(backends && { backends: fitted(backends) }) };
  return [fit(path), { ...found, path: fit(path), storage: fit(storage), id: fit(id), ...short }];
}

function fitted(backends: readonly string[]): string[] {
  return backends.filter((id) => id.length <= shortLength).slice(0, limits.backends);
}

/** For storage that exists, but that this node cannot tell from any other. */
export function unidentified(storage: string): Identity {
  return { kind: 'unknown', storage, id: '', inode: '' };
}

export function identityOf(volume: Volume): Promise<Identity | null> {
  return isPlainPath(volume.label)
    ? volume.identify()
    : Promise.resolve(unidentified('a path that cannot be inspected'));
}

export async function locatePath(storage: Storage, path: string): Promise<LocatedEntry> {
  return entryOf(path, await identityOf(await storage.volumeOf(path)));
}

/** True if what is below the path does not outlast a boot. */
export function isVolatile(path: string): boolean {
  return /^\/(dev|proc|run|sys|var\/run)(\/|$)/.test(path);
}

/** @param asFile where it is if it is no directory */
export async function locateBindSource(storage: Storage, source: string, asFile = source): Promise<LocatedEntry> {
  const directory = await locatePath(storage, `${source}/`);
  const file = directory[1] === null ? await locatePath(storage, asFile) : null;
  return file?.[1] ? file : directory;
}

/** For a source of mount(8) that is no path. Returns null for a file system without storage, such as tmpfs. */
export function serverIn(source: string): Identity | null {
  if (!/^\/\/|:/.test(source)) return null;
  return { kind: 'network', storage: source, id: `export:${source.replace(/\/+$/, '')}`, inode: '' };
}

const tagDirectories: Readonly<Record<string, string>> = {
  UUID: 'by-uuid',
  LABEL: 'by-label',
  PARTUUID: 'by-partuuid',
  PARTLABEL: 'by-partlabel',
  ID: 'by-id',
  '-U': 'by-uuid',
  '-L': 'by-label',
};

/** Returns the device, image or directory that a source of mount(8) names on this node; null if it is none, as for NFS. */
export function pathOfMountSource(source: string): string | null {
  const [, tag = '', name] = /^([A-Z]+(?==)|-[UL])[= ]*"?([^"]+)"?$/.exec(source.trim()) ?? [];
  if (Object.hasOwn(tagDirectories, tag)) return `/dev/disk/${tagDirectories[tag]}/${name}`;
  return /^\/[^/]/.test(source) ? source : null;
}

/**
 * The source of a bind mount is a directory, which stands for itself.
 * @param mount how a device or an image is mounted, and the name of its entry. Without it, nothing is claimed
 */
export async function identifyMountSource(
  storage: Storage,
  path: string,
  mount?: MountOptions & { readonly name: string },
): Promise<Identity | null> {
  const directory = path.startsWith('/dev/') ? null : await identityOf(await storage.volumeOf(`${path}/`));
  if (directory !== null) return directory;
  const volume = await storage.volumeOf(path);
  const identity = await identityOf(volume);
  return mount && (await volume.isMountedAlone?.(mount)) ? claimed(volume, identity, 'mount', mount.name) : identity;
}
