/**
 * Whether the nodes have made sure that a resource is not running. It may have been started manually since it stopped, so
 * every start of a resource that has been down rests on fresh probes.
 */

import { sometimes } from '../../marks.js';
import type { LrmReport } from '../../protocol/messages.js';
import type { Command, ServiceRecord } from '../../state/cluster-state.js';
import { hasBoundedProbeWait, needsProbes } from '../../state/probes.js';
import type { Round } from '../round.js';

export const probeWaitMs = 10_000;
/** A start that has waited for longer than this since its probes, as for a node or a requirement, needs new ones. */
const freshMs = 10_000;

/** Returns the nodes whose probe of the resource is still awaited. */
export function awaitedProbes(resource: ServiceRecord, round: Round): number[] {
  const { input, probedThrough, lookedThrough } = round;
  const { addedIndex, uid } = resource;
  const isFresh = needsProbes(resource);
  if (probedThrough >= addedIndex && (!isFresh || lookedThrough >= uid)) return [];
  if (hasBoundedProbeWait(resource) && round.hasWaitedInView(resource, probeWaitMs)) return [];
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

/**
 * True if a start that awaits its probes keeps its node. Otherwise a less urgent resource that it is kept apart from could
 * take the last one. A probe that hangs holds up the others for `probeWaitMs` at most.
 */
export function keepsNodeWhileProbed(resource: ServiceRecord, round: Round): boolean {
  if (resource.state === 'relocate' || round.placement.setOf(resource.sid).antiAffinities.length === 0) return false;
  return awaitedProbes(resource, round).length > 0 && !round.hasWaitedInView(resource, probeWaitMs);
}

/**
 * Returns the time since the wait for the resource's probes has ended; 0 while it lasts. Every round has to call this, so
 * that the leader sees that end.
 */
export function probeAgeMs(resource: ServiceRecord, round: Round): number {
  const { sid, uid, state } = resource;
  const { leader, nowMs } = round.input;
  // The probes before `request_start_balance` were fresh when it began.
  if (!needsProbes(resource) && state !== 'request_start_balance') return Number.POSITIVE_INFINITY;
  // The pending probe of a node that joins later does not make those of the others any fresher.
  const knownMs = leader.probes.peekMs(sid, uid, nowMs);
  if (knownMs !== null) return knownMs;
  const awaited = -uid;
  if (awaitedProbes(resource, round).length > 0) {
    leader.probes.ageMs(sid, awaited, nowMs);
    return 0;
  }
  // Probes that ended under another leader may have ended long ago.
  const isInherited = uid <= leader.baseIndex && leader.probes.peekMs(sid, awaited, nowMs) === null;
  return leader.probes.ageMs(sid, uid, nowMs, isInherited ? freshMs : 0);
}

/** Returns the command that has every node probe a resource whose start is next; null if its probes are fresh or under way. */
export function reprobe(resource: ServiceRecord, round: Round): Command | null {
  if (probeAgeMs(resource, round) < freshMs) return null;
  sometimes('probes-repeated');
  return { type: 'service-probe', sid: resource.sid, expectUid: resource.uid };
}
