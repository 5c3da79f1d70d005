/**
 * A change of the agent or the parameters of a resource that may be running. Only the old ones can find and stop that run,
 * so the record keeps them, and the new ones wait in `pendingChange`. The resource is stopped as for a restart, and the
 * manager applies the change when no node runs it (manager/services/pending-change.ts).
 */

import type { ServiceRecord } from './cluster-state.js';

/** What tells a driver which workload is meant, and what that claims. */
export type Identity = Pick<ServiceRecord, 'agent' | 'parameters' | 'claims'>;

/** Returns the resource as the operator has configured it. No operation may use that before the change is applied. */
export function asConfigured(resource: ServiceRecord): ServiceRecord {
  return resource.pendingChange === undefined ? resource : { ...resource, ...resource.pendingChange };
}

export function isSameIdentity(a: Identity, b: Identity): boolean {
  if (a.agent !== b.agent) return false;
  if (a.parameters === b.parameters) return true;
  const names = Object.keys(a.parameters);
  return (
    names.length === Object.keys(b.parameters).length &&
    names.every((name) => a.parameters[name] === b.parameters[name])
  );
}

/**
 * Requests the stop that a pending change needs. Every command that sets the state or the requested state ends with this,
 * so nothing is started with outdated parameters. A resource that cannot be stopped has to count as wanted, or its node
 * would not be reset for it.
 */
export function stoppedForChange(resource: ServiceRecord): ServiceRecord {
  const { pendingChange, requested, state } = resource;
  if (pendingChange === undefined || requested !== 'started') return resource;
  return state === 'error' || state === 'request_stop'
    ? resource
    : { ...resource, requested: 'stopped', isRestarting: true };
}
