import type { LrmReport } from '../../protocol/messages.js';
import type { ServiceRecord } from '../../state/cluster-state.js';
import { mayRunUnreachable, type Round } from '../round.js';

/**
 * Has the node probed the resource since it was added, and since its start was last requested? A hung service manager
 * blocks only the probes of its own resources.
 */
export function hasProbedFor({ probedThrough, lookedThrough, looking }: LrmReport, service: ServiceRecord): boolean {
  const { sid, addedIndex, uid, state } = service;
  const isToStart = state === 'request_start';
  const isSeen = probedThrough >= addedIndex && (!isToStart || (lookedThrough ?? uid) >= uid);
  if (isSeen || looking === undefined) return isSeen;
  const isKnown = looking.addedIndex >= addedIndex && (!isToStart || looking.startIndex >= uid);
  return isKnown && !looking.sids.includes(sid);
}

/**
 * True if every member has probed the resource, and it cannot have been left running on an unreachable node. It may
 * have been started manually while it was meant to be stopped, so the nodes probe again before each start.
 */
export function isKnownToBeStopped(service: ServiceRecord, round: Round): boolean {
  const { input, probedThrough, lookedThrough, reports } = round;
  if (input.unheard.size > 0) return false;
  const isSeen =
    probedThrough >= service.addedIndex && (service.state !== 'request_start' || lookedThrough >= service.uid);
  if (!isSeen && !reports.every((report) => hasProbedFor(report, service))) return false;
  return !mayRunUnreachable(service, round);
}
