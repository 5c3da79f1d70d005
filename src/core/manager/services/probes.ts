/** Whether the nodes have made sure that a resource is not running. It may have been started manually since it stopped. */

import type { LrmReport } from '../../protocol/messages.js';
import { hasBoundedProbeWait, type ServiceRecord } from '../../state/cluster-state.js';
import { startGateSince } from '../../state/needed-version.js';
import type { Round } from '../round.js';

const probeWaitMs = 10_000;

/** Returns the nodes whose probe of the resource is still awaited. */
export function awaitedProbes(resource: ServiceRecord, round: Round): number[] {
  const { members, newcomers, usableVersion } = round.input;
  // Older agents do not probe again for a failover.
  const isFresh =
    resource.state === 'request_start' || (resource.state === 'recovery' && usableVersion >= startGateSince);
  const awaited: number[] = [];
  for (const nodes of [members, newcomers])
    for (const [nodeId, { lrm }] of nodes) if (!hasProbed(lrm, resource, isFresh)) awaited.push(nodeId);
  const isOver = awaited.length > 0 && hasBoundedProbeWait(resource) && round.ageInViewMs(resource) >= probeWaitMs;
  return isOver ? [] : awaited;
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
