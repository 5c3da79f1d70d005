/** Counts services in one way for everybody who is told about them: those that should run, and how many of them do. */

import type { NodeStatus, ServiceStatus, StatusReport } from './report.js';

type Known = Pick<StatusReport, 'nodes' | 'services' | 'options'>;

export interface Running {
  /** The number of services that should run. */
  readonly wanted: number;
  /** Those of them that do not run, or of which nobody can tell. */
  readonly missing: readonly ServiceStatus[];
}

export function runningOf(report: Known): Running {
  const wanted = report.services.filter(shouldRun);
  return { wanted: wanted.length, missing: wanted.filter((service) => !runs(service, report)) };
}

/** False for a service that is being removed. */
function shouldRun({ requested, isRemoving }: ServiceStatus): boolean {
  return requested === 'started' && !isRemoving;
}

/** A service that moves live runs meanwhile. */
function runs(service: ServiceStatus, report: Known): boolean {
  const { state, running } = service;
  const at = report.nodes.find(({ name }) => name === service.node);
  const isKnown = !isOutdated(service, report) || (at !== undefined && isKept(at, report));
  return ((state === 'started' && running) || state === 'migrate') && isKnown && service.isUnknown !== true;
}

/** True if a node is cut off, but known to live, and goes on with its services until its network is back. */
export function isKept({ heardOnDiskOnly, unprotected }: NodeStatus, { options }: Pick<Known, 'options'>): boolean {
  return heardOnDiskOnly && (options.isolated === 'keep' || unprotected);
}

/** True if a service that does not run is being started or moved, which lasts only a moment unless something is wrong. */
export function isUnderWay(service: ServiceStatus, report: Known): boolean {
  // A node that is cut off and lives stops its services, so that they start elsewhere.
  const isHandedOver = report.nodes.some(({ name, heardOnDiskOnly }) => name === service.node && heardOnDiskOnly);
  const isKnown = isHandedOver || !isOutdated(service, report);
  return ['started', 'request_stop', 'relocate'].includes(service.state) && isKnown && service.isUnknown !== true;
}

/** True if the state is only the last known one, because the service's node or this node is cut off. */
export function isOutdated({ node, state }: ServiceStatus, { nodes }: Known): boolean {
  const at = nodes.find(({ name }) => name === node);
  if (at === undefined || !['started', 'request_stop', 'migrate', 'relocate'].includes(state)) return false;
  return at.state === 'unknown' || at.state === 'fence' || at.lrm === 'unknown';
}
