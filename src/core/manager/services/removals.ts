/**
 * When the record of a removed resource is forgotten: after a proved stop, or because the user has said to leave it
 * running. Until then it is handled like any resource that should be stopped, and what may replace it waits.
 */

import { sometimes } from '../../marks.js';
import type { Command, ServiceRecord } from '../../state/cluster-state.js';
import { isNew, mayBeActive } from '../../state/workloads.js';
import type { Round } from '../round.js';
import { isKnownToBeStopped, probeWaitMs, reprobe } from './probes.js';

/** Returns null if the record has to stay. */
export function forgetIfGone(resource: ServiceRecord, round: Round): Command | null {
  // If it were added again, only the reachable nodes would probe it.
  if (!resource.removing || round.mayRunUnreachable(resource)) return null;
  const { sid, uid: expectUid } = resource;
  const forget: Command = { type: 'service-forget', sid, expectUid };
  if (isLeftRunning(resource)) return forget;
  if (resource.state !== 'stopped' || round.strays.has(sid) || round.remains.has(sid)) return null;
  // It may have been started manually since the last probes.
  if (isKnownToBeStopped(resource, round)) return resource.isProbing ? forget : (reprobe(resource, round) ?? forget);
  sometimes('removal-awaits-probes');
  // A resource whose probes never answer must be removable: Holdfast has not run it, or the operator vouches for it.
  const { state } = round;
  const needsNoProbes = resource.removal?.isConfirmed || (isNew(state, resource) && !mayBeActive(state, resource));
  return needsNoProbes && round.ageInViewMs(resource) >= probeWaitMs ? forget : null;
}

/** Before cluster version 4, the log cannot record that an operator has confirmed a removal. */
function isLeftRunning({ state, requested, stopFailed, removal }: ServiceRecord): boolean {
  if (state === 'ignored') return requested === 'ignored';
  return state === 'error' && stopFailed && (removal === undefined || removal.isConfirmed === true);
}
