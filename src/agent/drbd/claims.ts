/** Adds the hosts of a DRBD device to the claims on it. Two pairs of nodes may each have their own /dev/drbd0. */

import type { Claim } from '../../core/state/claim-index.js';
import type { LocatedDisks } from '../../core/state/disk-locations.js';
import type { Drbd } from '../../ports/drbd.js';

const scheme = 'drbd:';

export async function claimsWithHosts(claims: readonly Claim[], drbd: Pick<Drbd, 'read'>): Promise<readonly Claim[]> {
  if (!claims.some(({ id, parents = [] }) => [id, ...parents].some((each) => each.startsWith(scheme)))) return claims;
  // The checks report settings that cannot be read.
  const all = await drbd.read().catch(() => []);
  const withHosts = (id: string): string => {
    const resource = all.find(({ devices }) => devices.some((device) => id === scheme + device));
    return resource === undefined ? id : `${id} of ${resource.pair}`;
  };
  return claims.map(({ id, parents, ...claim }) => ({
    ...claim,
    id: withHosts(id),
    ...(parents && { parents: parents.map(withHosts) }),
  }));
}

export async function locatedWithHosts(located: LocatedDisks, drbd: Pick<Drbd, 'read'>): Promise<LocatedDisks> {
  const changed = new Map(located);
  for (const [path, found] of located)
    if (found?.claims) changed.set(path, { ...found, claims: await claimsWithHosts(found.claims, drbd) });
  return changed;
}
