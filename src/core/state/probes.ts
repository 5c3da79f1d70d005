/** When every node probes a resource before its start, and for how long the manager waits for that. */

import type { ServiceRecord } from './cluster-state.js';
import { mayRun } from './service-states.js';

/** True if every node has to probe the resource once after its `uid`. */
export function needsProbes({ state, isProbing }: ServiceRecord): boolean {
  return state === 'request_start' || state === 'recovery' || isProbing === true;
}

/** True if the log knows where the resource last ran, so that one hung driver must not keep it down on all nodes. */
export function hasBoundedProbeWait({ state, isInterrupted, hasVanished }: ServiceRecord): boolean {
  return (state === 'recovery' || isInterrupted === true || mayRun(state)) && !hasVanished;
}
