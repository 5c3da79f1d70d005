/**
 * When the record of a removed resource is forgotten: after a proved stop, or because the user has said to leave it
 * running. Until then it is handled like any resource that should be stopped, and what may replace it waits.
 */

import type { Command, ServiceRecord } from '../../state/cluster-state.js';
import { isNew, mayBeActive } from '../../state/workloads.js';
import type { Round } from '../round.js';
import { isKnownToBeStopped, probeWaitMs } from './probes.js';

/** Returns null if the record has to stay. */
export function forgetIfGone(resource: ServiceRecord, round: Round): Command | null {
  // If it were added again, only the reachable nodes would probe it.
  if (!resource.removing || round.mayRunUnreachable(resource)) return null;
  const { sid, uid: expectUid } = resource;
  return isLeftRunning(resource) || isStopped(resource, round) ? { type: 'service-forget', sid, expectUid } : null;
}

/** Before cluster version 4, the log cannot record that an operator has confirmed a removal. */
function isLeftRunning({ state, requested, stopFailed, removal }: ServiceRecord): boolean {
  if (state === 'ignored') return requested === 'ignored';
  return state === 'error' && stopFailed && (removal === undefined || removal.isConfirmed === true);
}

function isStopped(resource: ServiceRecord, round: Round): boolean {
  const { sid, state, removal } = resource;
  if (state !== 'stopped' || round.strays.has(sid) || round.remains.has(sid)) return false;
  // A resource whose probes never answer must be removable: Holdfast has not run it, or the operator vouches for it.
  const needsNoProbes = removal?.isConfirmed || (isNew(resource) && !mayBeActive(round.state, resource));
  return isKnownToBeStopped(resource, round) || (needsNoProbes && round.ageInViewMs(resource) >= probeWaitMs);
}
