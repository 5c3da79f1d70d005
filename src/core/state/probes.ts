/** When every node probes a resource before its start, and for how long the manager waits for that. */

import type { ServiceRecord } from './cluster-state.js';
import { mayRun } from './service-states.js';

/** True if every node has to probe the resource once after its `uid`. */
export function needsProbes({ state, isProbing }: ServiceRecord): boolean {
  return state === 'request_start' || state === 'recovery' || isProbing === true;
}

/**
 * True if one hung driver must not keep the resource down on all nodes, because the log knows where it last ran. A removed
 * resource is probed again only once it is known to have stopped.
 */
export function hasBoundedProbeWait({
  state,
  isInterrupted,
  hasVanished,
  removing,
  isProbing,
  pendingChange,
}: ServiceRecord): boolean {
  if (removing && isProbing) return true;
  // Once the change is applied, no probe can find a run with the old parameters.
  if (pendingChange !== undefined && state === 'stopped' && !removing) return false;
  return (state === 'recovery' || isInterrupted === true || mayRun(state)) && !hasVanished;
}
