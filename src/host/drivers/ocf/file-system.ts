/** Finds the storage behind a resource of the agent `Filesystem`, for the comparison with the cluster's record. */

import type { LocatedDisks } from '../../../core/state/disk-locations.js';
import type { ResourceDefinition } from '../../../ports/resource-driver.js';
import { entryOf, identifyMountSource, pathOfMountSource } from '../../storage/locations.js';
import type { Storage } from '../../storage/storage.js';

/** Returns null for any other resource, and for a network file system, whose parameter names the same server on all nodes. */
export function mountedPathOf({ agent, parameters }: ResourceDefinition): string | null {
  return agent.endsWith(':Filesystem') ? pathOfMountSource(parameters.device ?? '') : null;
}

export async function locateFileSystem(storage: Storage, resource: ResourceDefinition): Promise<LocatedDisks> {
  const path = mountedPathOf(resource);
  if (path === null) return new Map();
  const { fstype: type = '', options = '' } = resource.parameters;
  return new Map([entryOf(path, await identifyMountSource(storage, path, { name: path, type, options }))]);
}
