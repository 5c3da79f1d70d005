/**
 * When two resource records may be the same workload, and when a record's workload may be active.
 *
 * Records that are configured side by side are different workloads: claims.ts refuses twins. That leaves
 * a removed record and one that has yet to run. A probe of the second need not find the first, because many resource
 * agents tell their instances apart by name. So the two count as the same workload if they share a _trait_. A wrong
 * match only delays a first start until the removed resource has stopped. The old parameters of a resource with a pending
 * change count as removed too, because another resource may be given them.
 */

import { typeOf } from '../names.js';
import { type ClusterState, type ServiceRecord, unmanagedIsGone } from './cluster-state.js';
import { tracksReplacements } from './needed-version.js';
import { mayRun } from './service-states.js';

/** True if the log knows of a node that may be running the resource, whether it is managed there or not. */
export function mayBeActive(state: ClusterState, { state: now, nodeId, bootId }: ServiceRecord): boolean {
  return mayRun(now) || !unmanagedIsGone(state, nodeId, bootId);
}

/** True if the resource has never run with its present agent and parameters, as far as the log shows. */
export function isNew(state: ClusterState, resource: ServiceRecord): boolean {
  return tracksReplacements(state) ? !resource.hasRun : !seemsToHaveRun(resource);
}

/** Stands in for `hasRun` in an older log. */
export function seemsToHaveRun({ isInterrupted, state }: ServiceRecord): boolean {
  return isInterrupted === true || mayRun(state) || state === 'recovery';
}

/** True if the workload that the record now names is about to be given up. */
export function isOutgoing({ removing, pendingChange, requested }: ServiceRecord): boolean {
  return removing || (pendingChange !== undefined && requested !== 'ignored');
}

/** The outgoing resources, by their traits. */
export class Removals {
  readonly #state: ClusterState;
  readonly #byTrait = new Map<string, ServiceRecord>();

  constructor(state: ClusterState) {
    this.#state = state;
  }

  add(removed: ServiceRecord): void {
    for (const trait of traitsOfRemoved(removed))
      if (mayRun(removed.state) || !this.#byTrait.has(trait)) this.#byTrait.set(trait, removed);
  }

  /**
   * Returns a removed resource that may be the same workload as this one.
   * @param foundOn the node on which a probe has found this one running
   */
  predecessorOf(resource: ServiceRecord, foundOn?: number): ServiceRecord | undefined {
    if (this.#byTrait.size === 0 || !isNew(this.#state, resource)) return undefined;
    const matches = traitsOfNew(resource, foundOn).flatMap((trait) => this.#byTrait.get(trait) ?? []);
    // Removed resources must not wait for themselves, or for each other.
    return matches.find(({ state }) => mayRun(state) || !isOutgoing(resource));
  }
}

function traitsOfRemoved(removed: ServiceRecord): string[] {
  const { sid, removing, removal, nodeId } = removed;
  const entry = removing ? [`entry ${removal?.index ?? 'unknown'}`] : [];
  return [...entry, `node ${nodeId}`, `type ${typeOf(sid)}`, ...traitsOfSettings(removed)];
}

function traitsOfNew(resource: ServiceRecord, foundOn: number | undefined): string[] {
  const { sid, uid, addedIndex, replaces = [] } = resource;
  return [
    // One `apply` has removed that and added this, directly or through further renames.
    ...[addedIndex, ...replaces].map((index) => `entry ${index}`),
    // An older log does not say which entry has removed a resource.
    ...(uid === addedIndex ? ['entry unknown'] : []),
    ...traitsOfSettings(resource),
    ...(confusableTypes[typeOf(sid)] ?? []).map((type) => `type ${type}`),
    // The probe may have seen the removed resource.
    ...(foundOn === undefined ? [] : [`node ${foundOn}`]),
  ];
}

/** A unit's name does not say what it runs: it may be an alias, a wrapper, the daemon of a resource agent, or Compose. */
const confusableTypes: Readonly<Record<string, readonly string[]>> = {
  unit: ['unit', 'ocf', 'compose'],
  ocf: ['unit'],
  compose: ['unit'],
};

/** Another agent for the same workload is given some of the same values, such as an address or a path. */
function traitsOfSettings({ agent, parameters, diskLocations = [] }: ServiceRecord): string[] {
  const values = [...Object.values(parameters), ...diskLocations.map(({ path }) => path)];
  return [...(agent === '' ? [] : [`agent ${agent}`]), ...values.map((value) => `value ${value}`)];
}
