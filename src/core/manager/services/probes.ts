/** Whether the nodes have made sure that a resource is not running. It may have been started manually since it stopped. */

import type { LrmReport } from '../../protocol/messages.js';
import { hasBoundedProbeWait, type ServiceRecord } from '../../state/cluster-state.js';
import { startGateSince } from '../../state/needed-version.js';
import type { Round } from '../round.js';

export const probeWaitMs = 10_000;

/** Returns the nodes whose probe of the resource is still awaited. */
export function awaitedProbes(resource: ServiceRecord, round: Round): number[] {
  const { input, probedThrough, lookedThrough } = round;
  const { state, addedIndex, uid } = resource;
  // Older agents do not probe again for a failover.
  const isFresh = state === 'request_start' || (state === 'recovery' && input.usableVersion >= startGateSince);
  if (probedThrough >= addedIndex && (!isFresh || lookedThrough >= uid)) return [];
  if (hasBoundedProbeWait(resource) && round.ageInViewMs(resource) >= probeWaitMs) return [];
  const nodes = [...input.members, ...input.newcomers];
  return nodes.flatMap(([nodeId, { lrm }]) => (hasProbed(lrm, resource, isFresh) ? [] : nodeId));
}

/**
 * True if the node has probed the resource since it was added. A hung service manager blocks only the probes of its own
 * resources.
 * @param isFresh and since it entered its present state
 */
function hasProbed(report: LrmReport, { sid, addedIndex, uid }: ServiceRecord, isFresh: boolean): boolean {
  const { probedThrough, lookedThrough, looking } = report;
  const isSeen = probedThrough >= addedIndex && (!isFresh || (lookedThrough ?? uid) >= uid);
  if (isSeen || looking === undefined) return isSeen;
  const isKnown = looking.addedIndex >= addedIndex && (!isFresh || looking.startIndex >= uid);
  return isKnown && !looking.sids.includes(sid);
}

/** True if no probe is awaited, and the resource cannot have been left running on an unreachable node. */
export function isKnownToBeStopped(resource: ServiceRecord, round: Round): boolean {
  const { unheard } = round.input;
  return unheard.size === 0 && awaitedProbes(resource, round).length === 0 && !round.mayRunUnreachable(resource);
}
