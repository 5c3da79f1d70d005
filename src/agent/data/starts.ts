/** Holds back the start of a resource until this node has shown that it has the resource's data. */

import {
  type DataRefusal,
  type DataSite,
  dataRefusal,
  pendingDataMs,
  unlocatedRefusal,
} from '../../core/state/data-evidence.js';
import type { LocatedDisks } from '../../core/state/disk-locations.js';
import type { OperationResult, ResourceDefinition, ResourceDriver } from '../../ports/resource-driver.js';
import { hasDisks } from '../../ports/resource-driver.js';

/** True if the resource has data that must be compared before it starts or arrives. */
export function needsEvidence(driver: ResourceDriver | undefined, resource: ResourceDefinition): boolean {
  return resource.unsharedDisks === 'refuse' && hasDisks(driver, resource);
}

/** Finds the storage of one resource. */
export type DiskSearch = () => Promise<LocatedDisks>;

/** Returns a search that looks at its first call, because the periodic checks may be minutes old, and keeps that result. */
export function diskSearchFor(driver: ResourceDriver, resource: ResourceDefinition): DiskSearch {
  let result: Promise<LocatedDisks> | undefined;
  return () => {
    result ??= driver.locateDisks?.(resource) ?? Promise.resolve(new Map());
    return result;
  };
}

/** Returns why this node is not known to have the resource's data; null if it is. */
export async function refusalHere(
  search: DiskSearch,
  resource: ResourceDefinition,
  site: DataSite,
): Promise<DataRefusal | null> {
  return search().then(
    (located) => dataRefusal(resource, located, site),
    (error: Error) => unlocatedRefusal(resource, error),
  );
}

export function startOnOwnData(
  driver: ResourceDriver,
  resource: ResourceDefinition,
  site: DataSite,
  timeoutMs: number | undefined,
  search: DiskSearch,
): Promise<OperationResult> {
  if (!needsEvidence(driver, resource)) return driver.run('start', resource, timeoutMs);
  if (driver.comparesDisksAtStart) return driver.run('start', { ...resource, site }, timeoutMs);
  return refusalHere(search, resource, site).then((refusal) =>
    refusal === null ? driver.run('start', resource, timeoutMs) : refuseStart(driver, resource, refusal),
  );
}

/** A refusal also states that the resource does not run here, so that is checked first. */
export async function refuseStart(
  driver: ResourceDriver,
  resource: ResourceDefinition,
  refusal: DataRefusal,
): Promise<OperationResult> {
  const found = await driver.run('monitor', resource);
  if (found.outcome !== 'stopped' || found.hasVanished) return found;
  const told = { detail: refusal.text, durationMs: found.durationMs };
  return refusal.isPending ? { outcome: 'unclear', waitMs: pendingDataMs, ...told } : { outcome: 'unable', ...told };
}
