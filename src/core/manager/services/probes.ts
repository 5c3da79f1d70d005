/** Whether the nodes have made sure that a resource is not running. It may have been started manually since it stopped. */

import type { LrmReport } from '../../protocol/messages.js';
import { hasBoundedProbeWait, type ServiceRecord } from '../../state/cluster-state.js';
import { startGateSince } from '../../state/needed-version.js';
import { ageInViewMs } from '../input.js';
import type { Round } from '../round.js';
import { mayRunUnreachable } from '../round.js';

const probeWaitMs = 10_000;

/** Returns the nodes whose probe of the resource is still awaited. */
export function awaitedProbes(resource: ServiceRecord, round: Round): number[] {
  const { input, probedThrough, lookedThrough } = round;
  const { state, addedIndex, uid } = resource;
  // Older agents do not probe again for a failover.
  const isFresh = state === 'request_start' || (state === 'recovery' && input.usableVersion >= startGateSince);
  if (probedThrough >= addedIndex && (!isFresh || lookedThrough >= uid)) return [];
  if (hasBoundedProbeWait(resource) && ageInViewMs(input.memory, resource, input.nowMs) >= probeWaitMs) return [];
  const nodes = [...input.members, ...input.newcomers];
  return nodes.flatMap(([nodeId, { lrm }]) => (hasProbed(lrm, resource, isFresh) ? [] : nodeId));
}

/**
 * True if the node has probed the resource since it was added. A hung service manager blocks only the probes of its own
 * resources.
 * @param isFresh and since it entered its present state
 */
function hasProbed(
  { probedThrough, lookedThrough, looking }: LrmReport,
  resource: ServiceRecord,
  isFresh: boolean,
): boolean {
  const { sid, addedIndex, uid } = resource;
  const isSeen = probedThrough >= addedIndex && (!isFresh || (lookedThrough ?? uid) >= uid);
  if (isSeen || looking === undefined) return isSeen;
  const isKnown = looking.addedIndex >= addedIndex && (!isFresh || looking.startIndex >= uid);
  return isKnown && !looking.sids.includes(sid);
}

/** True if no probe is awaited, and the resource cannot have been left running on an unreachable node. */
export function isKnownToBeStopped(resource: ServiceRecord, round: Round): boolean {
  return (
    round.input.unheard.size === 0 && awaitedProbes(resource, round).length === 0 && !mayRunUnreachable(resource, round)
  );
}
