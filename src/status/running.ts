/** Counts the resources that should run, and how many of them do, in the same way for every display. */

import type { NodeFacts, NodeStatus, ServiceFacts, ServiceStatus, StatusFacts, StatusReport } from './report.js';

type Surroundings = Pick<StatusFacts, 'nodes' | 'options'> & Partial<Pick<StatusFacts, 'disarm' | 'shutdown'>>;
type Known = Surroundings & Pick<StatusReport, 'services'>;

export interface Running {
  /** The number of resources that should run, without the unmonitored ones. */
  readonly wanted: number;
  /** Those of them that are not running, or whose state is unknown. */
  readonly missing: readonly ServiceStatus[];
  /** The number of resources that should run, and that the disarmed cluster has left as they were. */
  readonly unmonitored: number;
}

export function runningOf(report: Known): Running {
  const all = wantedIn(report);
  const wanted = all.filter((service) => !isUnmonitored(service, report));
  const missing = wanted.filter((service) => !runs(service, report));
  return { wanted: wanted.length, missing, unmonitored: all.length - wanted.length };
}

/** True from the request for a shutdown of the cluster until its next start. No resource should run then. */
export function isShutDownOnPurpose({ shutdown }: Pick<Known, 'shutdown'>): boolean {
  return shutdown === 'stopping' || shutdown === 'stopped';
}

/** On a node that is known to run nothing, a frozen resource is known not to run. */
function isUnmonitored({ state, node }: ServiceStatus, { disarm, nodes }: Known): boolean {
  if (disarm == null || state !== (disarm.mode === 'freeze' ? 'freeze' : 'ignored')) return false;
  const host = nodes.find(({ name }) => name === node)?.state;
  return state === 'ignored' || (host !== 'fenced' && host !== 'released');
}

/** Returns the resources that should run. One that is being removed should not. */
export function wantedIn(report: Known): ServiceStatus[] {
  if (isShutDownOnPurpose(report)) return [];
  return report.services.filter(({ requested, isRemoving }) => requested === 'started' && !isRemoving);
}

/** True if the resource runs according to the log. It keeps running during a live migration. */
export function isRunning({ state, running }: Pick<ServiceStatus, 'state' | 'running'>): boolean {
  return state === 'migrate' || (state === 'started' && running);
}

function runs(service: ServiceStatus, report: Known): boolean {
  return isRunning(service) && isCertain(service, report);
}

/** True if the resource's node is heard, or known to keep it running, and can tell its state. */
export function isCertain(service: ServiceFacts, report: Surroundings): boolean {
  if (service.isUnknown) return false;
  return !isOutdated(service, report) || report.nodes.some((at) => at.name === service.node && isKept(at, report));
}

/** True if it has been started, and its dependants need not wait for it any more. */
export function isReady({ state, running, isWarmingUp }: ServiceStatus): boolean {
  return state === 'started' && running && !isWarmingUp;
}

/** True if it is being started or is warming up, and has not failed. */
export function isStarting(service: ServiceStatus): boolean {
  return service.state === 'started' && !isReady(service) && !service.hasFailed;
}

/** True if the log shows the node as online, in maintenance or not. */
export function isUp({ state }: Pick<NodeStatus, 'state'>): boolean {
  return state === 'online' || state === 'maintenance';
}

/** The log shows a node as online for some seconds after it has gone down, so only a later heartbeat proves that it is up. */
export function isHeardSince({ lastHeardAgoMs }: NodeStatus, { wallMs }: StatusReport, sinceWallMs: number): boolean {
  return lastHeardAgoMs !== null && wallMs - lastHeardAgoMs > sinceWallMs;
}

/** True if a node is isolated but known to be alive, and keeps running its resources until its network is back. */
export function isKept({ heardOnDiskOnly, unprotected }: NodeFacts, { options }: Pick<Known, 'options'>): boolean {
  return heardOnDiskOnly && (options.isolated === 'keep' || unprotected);
}

/**
 * True if a resource that is not running is being started or moved, which lasts only a moment unless something is
 * wrong.
 */
export function isUnderWay(service: ServiceStatus, report: Known): boolean {
  // While the cluster starts, a resource waits for its node and for what it depends on.
  if (report.shutdown === 'starting' && ['stopped', 'request_start'].includes(service.state)) return true;
  // An isolated node that is alive stops its resources, so that they can start elsewhere.
  const isHandedOver = report.nodes.some(({ name, heardOnDiskOnly }) => name === service.node && heardOnDiskOnly);
  const isKnown = isHandedOver || !isOutdated(service, report);
  return ['started', 'request_stop', 'relocate'].includes(service.state) && isKnown && service.isUnknown !== true;
}

/** True if the state is only the last known one, because the resource's node or this node is isolated. */
export function isOutdated({ node, state }: ServiceFacts, { nodes }: Surroundings): boolean {
  const at = nodes.find(({ name }) => name === node);
  if (at === undefined || !['started', 'request_stop', 'migrate', 'relocate'].includes(state)) return false;
  return at.state === 'unknown' || at.state === 'fence' || at.lrm === 'unknown';
}
