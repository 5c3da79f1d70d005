/**
 * Extends `--unshared-disks replicated` from a file system to the services on it. The operator has said that any node's copy
 * of it will do, so their data only has to be on that mount.
 */

import { dependsOnOthers, type LocatedDisks } from '../../../core/state/disk-locations.js';
import { extendDriver } from '../../../ports/extend-driver.js';
import type { ResourceDefinition, ResourceDriver } from '../../../ports/resource-driver.js';
import { readMountPoints } from '../../os/mounts.js';
import { nameOf } from '../outcomes.js';

/** @param resources returns the configured ones */
export function withReplicatedMounts(
  driver: ResourceDriver,
  resources: () => readonly ResourceDefinition[],
  readPoints = readMountPoints,
): ResourceDriver {
  const locate = driver.observer && driver.locateDisks?.bind(driver);
  if (locate === undefined) return driver;
  const locateDisks = async (resource: ResourceDefinition): Promise<LocatedDisks> => {
    const located = await locate(resource);
    const points = dependsOnOthers(resource) ? resources().flatMap(replicatedPointOf) : [];
    if (points.length === 0) return located;
    const pointOf = await readPoints();
    const isOnOne = (path: string) => points.includes(pointOf(path));
    return new Map(
      [...located].map(([path, found]) => [path, found && isOnOne(path) ? { ...found, isReplicated: true } : found]),
    );
  };
  return extendDriver(driver, { locateDisks });
}

function replicatedPointOf({ sid, agent, parameters, unsharedDisks }: ResourceDefinition): string[] {
  if (unsharedDisks !== 'replicated') return [];
  if (agent.endsWith(':Filesystem')) return [(parameters.directory ?? '').replace(/\/+$/, '')];
  const [, name] = /^(.+)\.mount$/.exec(sid.startsWith('unit:') ? (parameters.unit ?? nameOf(sid)) : '') ?? [];
  // systemd.unit(5) has these escapes.
  const path = name
    ?.replaceAll('-', '/')
    .replace(/\\x(\w\w)/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 16)));
  return path === undefined ? [] : [`/${path}`];
}
