/** Holds back the start of a resource until this node has shown that it has the resource's data. */

import {
  type DataRefusal,
  type DataSite,
  dataRefusal,
  pendingDataMs,
  unlocatedRefusal,
} from '../../core/state/data-evidence.js';
import type { OperationResult, ResourceDefinition, ResourceDriver } from '../../ports/resource-driver.js';
import { hasDisks } from '../../ports/resource-driver.js';

/** True if the resource has data that must be compared before it starts or arrives. */
export function needsEvidence(driver: ResourceDriver | undefined, resource: ResourceDefinition): boolean {
  return resource.unsharedDisks === 'refuse' && hasDisks(driver, resource);
}

/** Looks at the storage now, because the periodic checks may be minutes old. */
export async function refusalHere(
  driver: ResourceDriver,
  resource: ResourceDefinition,
  site: DataSite,
): Promise<DataRefusal | null> {
  return (driver.locateDisks?.(resource) ?? Promise.resolve(new Map())).then(
    (located) => dataRefusal(resource, located, site),
    (error: Error) => unlocatedRefusal(resource, error),
  );
}

export function startOnOwnData(
  driver: ResourceDriver,
  resource: ResourceDefinition,
  site: DataSite,
  timeoutMs: number | undefined,
): Promise<OperationResult> {
  if (!needsEvidence(driver, resource)) return driver.run('start', resource, timeoutMs);
  if (driver.comparesDisksAtStart) return driver.run('start', { ...resource, site }, timeoutMs);
  return refusalHere(driver, resource, site).then((refusal) =>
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
