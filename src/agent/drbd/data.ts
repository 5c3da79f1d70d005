/**
 * Holds DRBD's requirements against data that is on DRBD under another name: a file system, a directory, a logical volume or
 * a link. The data rule finds the storage behind each path, so the type of the resource does not matter.
 */

import { HoldfastError } from '../../core/errors.js';
import { sortedUnique } from '../../core/names.js';
import { type Problem, problem } from '../../core/problem.js';
import { type DiskLocation, dependsOnOthers } from '../../core/state/disk-locations.js';
import type { Drbd, DrbdResource } from '../../ports/drbd.js';
import { extendDriver } from '../../ports/extend-driver.js';
import type { Finding } from '../../ports/finding.js';
import { hasDisks, type ResourceDefinition, type ResourceDriver } from '../../ports/resource-driver.js';
import { claimsWithHosts, locatedWithHosts } from './claims.js';
import { unknownDevice } from './replica.js';

export interface DrbdDataPorts {
  /** Without its module, no data is on DRBD, and none has to be located. */
  readonly drbd: Pick<Drbd, 'read'> & { isLoaded(): boolean };
  /** True if the cluster has a resource with this sid. */
  readonly isConfigured: (sid: string) => boolean;
}

/** Adds these findings to the checks of a driver, and completes its claims on DRBD devices. */
export function withDrbdData(driver: ResourceDriver, ports: DrbdDataPorts): ResourceDriver {
  const check = async (resource: ResourceDefinition): Promise<readonly Finding[]> => {
    const own = (await driver.check?.(resource)) ?? [];
    const problems = await problemsWith(driver, resource, ports);
    return [...own, ...problems.map((each): Finding => ({ ...each, effect: 'unsafe' }))];
  };
  const [locateDisks, claimsOf] = [driver.locateDisks?.bind(driver), driver.claimsOf?.bind(driver)];
  return extendDriver(driver, {
    check,
    ...(locateDisks && { locateDisks: async (each) => locatedWithHosts(await locateDisks(each), ports.drbd) }),
    ...(claimsOf && { claimsOf: async (each) => claimsWithHosts(await claimsOf(each), ports.drbd) }),
  });
}

async function problemsWith(
  driver: ResourceDriver,
  resource: ResourceDefinition,
  { drbd, isConfigured }: DrbdDataPorts,
): Promise<Problem[]> {
  if (resource.unsharedDisks === 'replicated' || !hasDisks(driver, resource) || !drbd.isLoaded()) return [];
  // The data rule reports storage that does not answer.
  const located = await driver.locateDisks?.(resource).catch(() => undefined);
  const locations = [...(located?.values() ?? [])].filter((location) => location !== null);
  // The agent judges the devices that it promotes.
  const named = driver.drbdDevicesOf?.(resource) ?? [];
  const devices = sortedUnique(locations.flatMap(devicesBelow)).filter((device) => !named.includes(device));
  if (devices.length === 0) return [];
  let all: readonly DrbdResource[];
  try {
    all = await drbd.read(true);
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    return [problem(error.message)];
  }
  const has = (paths: readonly string[]) => (each: DrbdResource) => paths.some((path) => each.devices.includes(path));
  const clustered = locations.filter(({ kind }) => kind === 'network').flatMap(devicesBelow);
  const isJudged = (each: DrbdResource): boolean =>
    // A resource of type `drbd` reports its own. A cluster file system on DRBD 8.4 needs two primaries, and no promotion.
    !has(named)(each) && (each.isShared || !(isConfigured(`drbd:${each.name}`) || has(clustered)(each)));
  const isAlone = !dependsOnOthers(resource);
  const problemWith = (each: DrbdResource): Problem | [] =>
    each.flaw ?? each.hazard ?? (isAlone && !each.isShared ? unpromoted(each.name) : []);
  const unknown = isAlone ? devices.filter((device) => !all.some(has([device]))) : [];
  return [...unknown.map(unknownDevice), ...all.filter(has(devices)).filter(isJudged).flatMap(problemWith)];
}

/** Returns the paths of the DRBD devices that a location is, or is built on. */
function devicesBelow({ id, backends = [] }: DiskLocation): string[] {
  return [id, ...backends].flatMap((each) => /\bdrbd:(\/dev\/\S+)/.exec(each)?.[1] ?? []);
}

/** It could not fail over, and the handler would leave its I/O frozen when the peer is lost. */
function unpromoted(name: string): Problem {
  const remedy = `add drbd:${name} as the base of its stack, see holdfast-drbd(7)`;
  return problem(`its data is on the DRBD resource ${name}, which nothing promotes for it`, remedy);
}
