/**
 * The times that `holdfast timing` and the manual promise, in milliseconds. They are derived independently here, from
 * corosync.conf and the bounds in the true log, so that a wrong budget in the core cannot shift them.
 */

import type { World } from '../world/world.js';

/** The timeouts of the quorum device together; 0 without one. */
export function deviceMs({ state: { electorate }, times }: World): number {
  const votes = (electorate?.deviceVotes ?? 0) + (electorate?.former?.deviceVotes ?? 0);
  return votes > 0 ? times.deviceTimeoutMs + times.deviceSyncTimeoutMs : 0;
}

/** From the loss of a node until the others have a view without it. */
export function newViewMs(world: World): number {
  const { tokenMs, consensusMs, deviceSyncTimeoutMs } = world.times;
  return tokenMs + consensusMs + (deviceMs(world) > 0 ? deviceSyncTimeoutMs : 0) + 4_000;
}

/** From the last grant to a lost node until it may be declared fenced. */
export function takeoverMs(world: World): number {
  const boundMs = Math.max(0, ...Object.values(world.state.nodes).map(({ fenceBoundMs }) => fenceBoundMs));
  return Math.max((boundMs + deviceMs(world) + 1_000) * 1.001, newViewMs(world));
}

/** After a proof: a probe, a start, and two samples of the checker. */
export const startMs = 10_000;
/** A failover waits for the probes of the other nodes for at most this long. */
export const probeWaitMs = 10_000;

/** For how long a resource may be down. A monitor finds a crash within 25 s, which is longer than the shortest failover. */
export function failoverMs(world: World): number {
  return Math.max(25_000, takeoverMs(world) + startMs);
}

/**
 * For how long a resource may stay on a degraded node. A fault counts after 30 s, another node must be better for 25 s, and each
 * is reported up to 10 s late. A missing carrier counts after 12 s, and is found up to 7 s late. Then the resources move, a few at
 * a time, in up to 6 s each.
 */
export function evacuationMs(world: World, isFloatingIp: boolean): number {
  const { services, options } = world.state;
  const viewMs = deviceMs(world) > 0 ? newViewMs(world) + deviceMs(world) : 0;
  return viewMs + (isFloatingIp ? 45_000 : 100_000) + (Object.keys(services).length * 6_000) / options.maxWorkers;
}

/** The shortest lease that a node with this bound has, whatever its watchdog. */
export function leaseMs(fenceBoundMs: number): number {
  return fenceBoundMs - 3 * Math.min(6_000, fenceBoundMs / 6) - 2_000;
}

/** A withdrawal can leave out this many resources. */
export const mostLeftOut = 8;

/** Under `max-booting`, a VM keeps its turn for 30 s after its start. */
export const bootingMs = 35_000;
