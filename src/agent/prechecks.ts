/**
 * Answers what a change or `holdfast check` asks this host about resources. It tries new parameters and probes before they
 * replace those of a running resource.
 */

import { typeOf } from '../core/names.js';
import type { PrecheckedResource, PrecheckQuestion, Sighting } from '../core/protocol/messages.js';
import type { ClusterState } from '../core/state/cluster-state.js';
import type { Clock } from '../ports/clock.js';
import { keepsOffNode, preventsStart } from '../ports/finding.js';
import type { ResourceDriver } from '../ports/resource-driver.js';
import type { Checks } from './checks.js';
import { CopySearch } from './copies.js';
import { within } from './within.js';

/** The asker waits a little longer for the reply. */
export const precheckMs = 15_000;

export interface PrecheckingNode {
  readonly selfId: number | null;
  readonly isWitness: boolean;
}

export interface PrecheckingHost {
  readonly drivers: ReadonlyMap<string, ResourceDriver>;
  readonly clock: Clock;
  readonly self: () => PrecheckingNode;
  readonly services: () => ClusterState['services'];
  readonly check: Checks['of'];
  readonly compare: Checks['differencesFrom'];
}

export function precheckAnswers(host: PrecheckingHost): (question: PrecheckQuestion) => Promise<Sighting[]> {
  const search = new CopySearch(host.drivers, host.clock, (sid) => Object.hasOwn(host.services(), sid));
  return async ({ resources, sought, checked }) => {
    const [first] = resources;
    if (first?.footprint !== undefined) return compareNow(host, first);
    if (sought === undefined && checked === undefined) return precheckHere(host.drivers, resources, host.self());
    if (host.self().isWitness) return [];
    return checked === undefined ? search.find(sought ?? []) : checkNow(host, checked);
  };
}

/** Returns a sighting for each way in which this host differs from the one that runs a new resource. */
async function compareNow(
  { self, compare, clock }: PrecheckingHost,
  resource: PrecheckedResource,
): Promise<Sighting[]> {
  const { sid, nodeId } = resource;
  if (self().isWitness || nodeId === null || nodeId === self().selfId) return [];
  const findings = await within(
    clock,
    precheckMs,
    compare({ ...resource, unsharedDisks: 'refuse', lastRun: { nodeId } }, 'thorough'),
  );
  return (findings ?? []).map((each) => ({
    about: sid,
    problem: each.text,
    ...(preventsStart(each) && { effect: 'obstacle' }),
  }));
}

/** The sighting has a problem if the check is inconclusive. */
async function checkNow({ services, check, clock }: PrecheckingHost, sid: string): Promise<Sighting[]> {
  const service = services()[sid];
  if (service === undefined) return [];
  const problem = await within(clock, precheckMs, check(service)).then(
    (findings) => (findings === null ? `its check has not ended within ${precheckMs / 1_000} s` : null),
    ({ message }: Error) => message,
  );
  return [{ about: sid, problem }];
}

/** Returns at most one sighting for each resource. Rejects if a driver cannot be asked. */
export async function precheckHere(
  drivers: ReadonlyMap<string, ResourceDriver>,
  resources: readonly PrecheckedResource[],
  self: PrecheckingNode,
): Promise<Sighting[]> {
  const found = await Promise.all(resources.map((each) => sightingOf(drivers.get(typeOf(each.sid)), each, self)));
  return found.filter((each) => each !== null);
}

async function sightingOf(
  driver: ResourceDriver | undefined,
  { replaced, hasNewAddress, nodeId, targetId, ...resource }: PrecheckedResource,
  { selfId, isWitness }: PrecheckingNode,
): Promise<Sighting | null> {
  const about = resource.sid;
  const harm = hasNewAddress ? await driver?.harmOf?.(resource) : null;
  if (harm) return { about, problem: harm, effect: 'harm' };
  if (isWitness) return null;
  const failure = resource.probe && nodeId === selfId ? await driver?.tryProbe?.(resource, precheckMs) : null;
  if (failure) return { about, problem: failure, effect: 'failed-probe' };
  if (replaced === undefined) {
    const isAsked = targetId !== undefined && (selfId === targetId || selfId === nodeId);
    const found = isAsked ? await driver?.precheck?.(resource, precheckMs) : null;
    if (!found || selfId === targetId) return found ? { about, ...found } : null;
    return found.effect === 'unprobed' ? { about, problem: found.problem, effect: 'slow' } : null;
  }
  const [findings = [], withNew, withOld] = await Promise.all([
    driver?.check?.(resource),
    driver?.precheck?.(resource, precheckMs),
    driver?.precheck?.({ ...resource, ...replaced }, precheckMs),
  ]);
  if (nodeId === selfId && withOld?.effect === 'unprobed') return { about, problem: withOld.problem, effect: 'slow' };
  const unprobed = [withOld, withNew].find((each) => each?.effect === 'unprobed');
  if (unprobed) return { about, ...unprobed };
  const obstacle = findings.find((finding) => keepsOffNode(finding, resource));
  const problem = obstacle?.text ?? withNew?.problem;
  return problem === undefined ? null : { about, problem, effect: 'obstacle' };
}
