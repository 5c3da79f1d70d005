import type { LrmReport } from '../../protocol/messages.js';
import type { ServiceRecord } from '../../state/cluster-state.js';
import { mayRunUnreachable, type Round } from '../round.js';

/**
 * Has the node looked whether the service runs there, since it was added and since it was last to be started? A service manager
 * that hangs holds up only the looks at its own services.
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
 * True if every member has looked for the service, and it cannot have been left running on an unreachable node. Somebody may
 * have started it by hand while it was not to run, so the nodes look again each time.
 */
export function isKnownToBeStopped(service: ServiceRecord, round: Round): boolean {
  const { input, probedThrough, lookedThrough, reports } = round;
  if (input.unheard.size > 0) return false;
  const isSeen =
    probedThrough >= service.addedIndex && (service.state !== 'request_start' || lookedThrough >= service.uid);
  if (!isSeen && !reports.every((report) => hasProbedFor(report, service))) return false;
  return !mayRunUnreachable(service, round);
}
