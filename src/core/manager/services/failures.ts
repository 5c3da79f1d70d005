/**
 * Decides what happens when a resource could not be started or stopped.
 *
 * The cause is rarely known here: a disk that appears late after a power cut, a device that only one node has, a
 * database that waits for its storage. So one rule covers them all. The other nodes try. When they have failed too, the
 * resource is in `error`, and is retried on all nodes after a delay, until the cause is gone or it is no longer
 * requested to run.
 */

import { sometimes } from '../../marks.js';
import type { PlacementNode } from '../../placement/context.js';
import { nodeForStart, otherNodeFor } from '../../placement/placement.js';
import type { LrmResult } from '../../protocol/messages.js';
import { type Command, limits, provedDead, type ServiceRecord } from '../../state/cluster-state.js';
import { isWanted } from '../input.js';
import type { Step } from '../planner/intents.js';
import type { Round } from '../round.js';
import { asRequested, evacuationOf, ignore, isToBeIgnored, transition } from '../transitions.js';
import { endsByItself, hasEnded } from '../unstoppable.js';

/** Delay before a resource in `error` is retried. It grows with each failed start, up to the maximum. */
const pausePerStartMs = 15_000;
const shortestPauseMs = 30_000;
const longestPauseMs = 180_000;
/** A failed stop takes its full timeout again, so it is retried less often. */
const stopPauseMs = 120_000;
/** A stop that has failed this long before a reset became possible is repeated first. */
const staleFailureMs = 30_000;

/** A member that has run for this long may be taken back to a node where it has failed to start. */
const stableMs = 600_000;

/**
 * The node has tried to start the resource as often as `maxRestart` allows (lrm/outcome.ts), and has given up. The next
 * node tries, as often as `maxRelocate` allows; if there is no other, the same node retries. After that the resource is
 * in `error`.
 */
export function afterFailedStart(resource: ServiceRecord, round: Round, { detail, permanent }: LrmResult): Step {
  const { sid, nodeId, maxRelocate } = resource;
  const strayOn = round.strays.get(sid);
  // It is already running on a node that was unreachable when this one was selected, so no other node may try to start
  // it.
  if (strayOn !== undefined)
    return transition(resource, 'request_stop', `${detail}; it was found running on ${round.nameOf(strayOn)}`);
  const members = round.membersOf(resource);
  // If it moved on alone now, neither of the two could join the other on a node where it has failed.
  if (members.some(({ targetId, state }) => targetId === nodeId && state !== 'fence')) return null;
  const tried = [...(resource.failedStarts === 0 ? [] : resource.failedNodeIds), nodeId ?? 0];
  // Failed nodes are kept until the whole set runs, even if this member has started meanwhile.
  const isSearching = members.some((member) => member.failedStarts > 0 && isWanted(member));
  const failedNodeIds = (isSearching ? [...resource.failedNodeIds, nodeId ?? 0] : tried).slice(-limits.failedNodesKept);
  const memo = { failedStarts: resource.failedStarts + 1, failedNodeIds };
  const name = round.nameOf(nodeId);
  const names = [...new Set(tried)].map((id) => round.nameOf(id)).join(', ');
  const giveUp = (): Command =>
    resource.failedStarts < maxRelocate
      ? transition(resource, 'started', `${detail}; no other node can take it, so ${name} retries`, memo)
      : transition(resource, 'error', `${detail}; tried on ${names}`, memo);
  // A node that cannot run it at all says nothing about the others. After the first `error`, each round tries all nodes.
  if (resource.failedStarts === maxRelocate && !permanent) return giveUp();
  // Two members that each fail on the node of the other must not stop each other in turn.
  const hasJustFailed = (member: ServiceRecord, on: number): boolean =>
    member.running && member.failedNodeIds.includes(on) && round.ageMs(member) < stableMs;
  const excludes = (node: PlacementNode): string | null => {
    const failed = tried.includes(node.nodeId) ? resource : members.find((each) => hasJustFailed(each, node.nodeId));
    return failed === undefined ? null : `${failed.sid} has failed to start on ${node.name}`;
  };
  return {
    cause: 'failed-start',
    resource,
    excludes,
    reason: (merit) => `${detail}; ${merit}`,
    reasonOfOthers: `it is kept together with ${sid}, which fails to start on ${name}`,
    relocates: (member) => member.sid === sid,
    memoOf: (member) => (member.sid === sid ? memo : {}),
    otherwise: giveUp,
  };
}

export function whileInError(resource: ServiceRecord, round: Round): Command | null {
  if (isToBeIgnored(resource)) return ignore(resource);
  const { nodeId, bootId, removing, stopFailed } = resource;
  const isCleared = resource.requested === 'disabled' || removing || resource.pendingChange !== undefined;
  const { retryErrors } = round.state.options;
  if ((isCleared || retryErrors) && provedDead(round.state, nodeId, bootId)) return afterReset(resource, round);
  const failedMs = failedForMs(resource, round);
  if (round.hostOf(resource) === undefined || round.nodeOf(nodeId)?.state !== 'online') return null;
  // Parts of it may still be running, so it is stopped first.
  if (isCleared && !stopFailed)
    return transition(resource, 'request_stop', `the error is cleared because ${asRequested(resource)}`);
  const resetMs = resetDueForMs(resource, round);
  // A reset is certain to end it, unlike another stop. But one that had to wait must not rest on an old failure.
  const isDue =
    resetMs === null ? isDueAgain(resource, failedMs, round) : stopFailed && failedMs - resetMs > staleFailureMs;
  if (!retryErrors || !isDue) return null;
  sometimes('error-retried');
  const reason = `${stopFailed ? 'the stop' : 'it'} is being retried`;
  // If it cannot be stopped although its storage is back, it is treated like any other resource.
  const evacuation = endsByItself(resource, round.input.loads) ? {} : evacuationOf(resource);
  return transition(resource, 'request_stop', reason, { failedNodeIds: [], ...evacuation });
}

/**
 * The reset has ended whatever was left of it. A node that could not stop it is used again only if no other can take
 * it.
 */
function afterReset(resource: ServiceRecord, round: Round): Command {
  const { sid, nodeId, stopFailed } = resource;
  const failedNodeIds = stopFailed && nodeId !== null ? [nodeId] : [];
  const startsElsewhere = stopFailed && isWanted(resource);
  const nextId = startsElsewhere ? (otherNodeFor(round.placement, sid) ?? nodeId) : nodeId;
  const changes = { nodeId: nextId, failedNodeIds, ...(startsElsewhere && evacuationOf(resource)) };
  return transition(resource, 'stopped', `${round.nameOf(nodeId)} was reset`, changes);
}

/** Returns for how long the resource's node has been the next to be reset; null if it is not. */
function resetDueForMs({ sid, nodeId }: ServiceRecord, { toReset, input: { leader, nowMs } }: Round): number | null {
  const isNext = toReset?.nodeId === nodeId;
  const forMs = leader.inOffice.ageMs(`reset for ${sid}`, isNext, nowMs);
  return isNext ? forMs : null;
}

/** A start that failed under another leader may have failed long ago, and one early attempt costs little. */
function failedForMs({ sid, uid, stopFailed }: ServiceRecord, { input: { leader, nowMs } }: Round): number {
  return leader.lasting.ageMs(sid, uid, nowMs, uid <= leader.baseIndex && !stopFailed ? longestPauseMs : 0);
}

/** True if a node could take the resource now, and the delay since the last attempt is over. */
function isDueAgain(resource: ServiceRecord, failedMs: number, round: Round): boolean {
  const { sid, failedStarts, stopFailed } = resource;
  const { leader, state, loads, members } = round.input;
  if (stopFailed && (endsByItself(resource, loads) || hasEnded(resource, members)) && state.disarm === null)
    return true;
  // The delay restarts in each view, and an unknown part of it has passed in earlier ones.
  const grownMs = resource.uid > leader.baseIndex ? failedStarts * pausePerStartMs : 0;
  const startPauseMs = Math.min(longestPauseMs, Math.max(shortestPauseMs, grownMs));
  const isPausing =
    round.ageInViewMs(resource) < (stopFailed ? stopPauseMs : startPauseMs) && failedMs < longestPauseMs;
  if ((isPausing && (stopFailed || !isCauseGone(resource, round))) || state.disarm !== null) return false;
  if (stopFailed || !isWanted(resource)) return true;
  return nodeForStart(round.placement, sid) !== null;
}

/** True if its node has reported a reason for the failed start, such as a stale replica, and no longer does. */
function isCauseGone({ sid, uid, nodeId, drbd }: ServiceRecord, { placement, input }: Round): boolean {
  const { leader, loads, nowMs } = input;
  const node = placement.node(nodeId);
  if (node === null || node.isUnchecked(sid)) return false;
  const hasFault = node.faults.some(({ phase, sids }) => phase !== 'past' && phase !== 'common' && sids.has(sid));
  const isStale = (node.replicaOf?.(sid)?.state ?? 'current') !== 'current';
  const isUnrecorded = drbd === undefined && loads.get(node.nodeId)?.drbd?.some((each) => each.sid === sid) === true;
  const subject = `cause for ${sid}`;
  if (!hasFault && !isStale && !isUnrecorded && !node.obstacles.has(sid))
    return leader.lasting.peekMs(subject, uid, nowMs) !== null;
  leader.lasting.ageMs(subject, uid, nowMs);
  return false;
}
