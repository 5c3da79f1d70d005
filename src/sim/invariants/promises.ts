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

/** The shortest lease that a node with this bound has, whatever its watchdog. */
export function leaseMs(fenceBoundMs: number): number {
  return fenceBoundMs - 3 * Math.min(6_000, fenceBoundMs / 6) - 2_000;
}

/** A withdrawal can leave out this many resources. */
export const mostLeftOut = 8;
