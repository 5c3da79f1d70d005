/** Tries new parameters and probes on this host, before they replace those of a running resource. */

import { typeOf } from '../core/names.js';
import type { PrecheckedResource, Sighting } from '../core/protocol/messages.js';
import { dependsOnOthers } from '../core/state/disk-locations.js';
import type { ResourceDriver } from '../ports/resource-driver.js';

/** The asker waits a little longer for the reply. */
export const precheckMs = 15_000;

/** Returns at most one sighting for each resource. Rejects if a driver cannot be asked. */
export async function precheckHere(
  drivers: ReadonlyMap<string, ResourceDriver>,
  resources: readonly PrecheckedResource[],
  selfId: number | null,
): Promise<Sighting[]> {
  const found = await Promise.all(resources.map((each) => sightingOf(drivers.get(typeOf(each.sid)), each, selfId)));
  return found.filter((each) => each !== null);
}

async function sightingOf(
  driver: ResourceDriver | undefined,
  { replaced, hasNewAddress, nodeId, targetId, ...resource }: PrecheckedResource,
  selfId: number | null,
): Promise<Sighting | null> {
  const about = resource.sid;
  const harm = hasNewAddress ? await driver?.harmOf?.(resource) : null;
  if (harm) return { about, problem: harm, effect: 'harm' };
  const failure = resource.probe && nodeId === selfId ? await driver?.tryProbe?.(resource, precheckMs) : null;
  if (failure) return { about, problem: failure, effect: 'failed-probe' };
  const onTarget = targetId === selfId ? await driver?.precheck?.(resource, precheckMs) : null;
  if (onTarget) return { about, ...onTarget };
  if (replaced === undefined) return null;
  const [findings = [], withNew, withOld] = await Promise.all([
    driver?.check?.(resource),
    driver?.precheck?.(resource, precheckMs),
    // Its own node stops it instead.
    nodeId === selfId ? null : driver?.precheck?.({ ...resource, ...replaced }, precheckMs),
  ]);
  const unprobed = [withOld, withNew].find((each) => each?.effect === 'unprobed');
  if (unprobed) return { about, ...unprobed };
  const obstacle = findings.find(({ prevents, isFinal }) => prevents && (isFinal || !dependsOnOthers(resource)));
  const problem = obstacle?.text ?? withNew?.problem;
  return problem === undefined ? null : { about, problem, effect: 'obstacle' };
}
