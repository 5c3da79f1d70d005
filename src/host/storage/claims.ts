/** Turns the storage behind a path into the claims of the resource that writes to it (core/state/claims.ts). */

import { basename, join } from 'node:path';
import type { Claim } from '../../core/state/claim-index.js';
import { limits } from '../../core/state/cluster-state.js';
import { readAttribute } from '../os/files.js';
import type { Extent, Identity, MountOptions, Volume } from './volume.js';

/** Several nodes may mount these at the same time. */
const clusterFileSystems = ['gfs', 'gfs2', 'ocfs2', 'gpfs', 'lustre'];

export function claimsOn({ ids, parents }: Extent, kind: Claim['kind'], name: string): Claim[] {
  const fit = (text: string): string => text.slice(-limits.text);
  const below = parents.length > 0 && { parents: parents.slice(0, limits.claimParents).map(fit) };
  return ids.map((id) => ({ kind, id: fit(id), name: name.slice(0, limits.text), ...below }));
}

/** Adds the claims on a volume to its identity. @param name the path under which all nodes know it */
export async function claimed(
  volume: Volume,
  identity: Identity | null,
  kind: Claim['kind'],
  name: string,
): Promise<Identity | null> {
  const extent = identity && (await volume.extentOf?.(identity));
  return identity && extent ? { ...identity, claims: claimsOn(extent, kind, name) } : identity;
}

/** A file has the ids of its directory. It is no part of the disk below, which the resource that mounts that claims. */
export function extentOfFile({ kind, id, backends = [] }: Identity, real: string): Extent {
  const directories = kind === 'network' ? [id, ...backends] : [id];
  const ids = id === '' ? [`path:${real}`] : directories.map((directory) => `${directory}/${basename(real)}`);
  return { ids, parents: [] };
}

/**
 * True if a mount writes to its device, and no other host may do that too.
 * @param number of the device, as in `8:16`; empty for an image
 */
export async function isExclusiveMount(
  { type, options }: MountOptions,
  number: string,
  root: string,
): Promise<boolean> {
  if (options.split(',').findLast((option) => /^r[ow]$/.test(option.trim())) === 'ro') return false;
  if (type !== '' && type !== 'auto') return !clusterFileSystems.includes(type);
  const properties = (await readAttribute(join(root, 'run/udev/data'), `b${number}`)) ?? '';
  return !clusterFileSystems.includes(/^E:ID_FS_TYPE=(.*)$/m.exec(properties)?.[1] ?? '');
}
