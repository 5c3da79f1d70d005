/**
 * Decides what happens when a resource could not be started or stopped.
 *
 * The cause is rarely known here: a disk that appears late after a power cut, a device that only one node has, a
 * database that waits for its storage. So one rule covers them all. The other nodes try. When they have failed too, the
 * resource is in `error`, and is retried on all nodes after a delay, until the cause is gone or it is no longer
 * requested to run.
 */

import type { PlacementNode } from '../../placement/context.js';
import { nodeForStart, otherNodeFor } from '../../placement/placement.js';
import type { LrmResult } from '../../protocol/messages.js';
import { type Command, limits, provedDead, type ServiceRecord } from '../../state/cluster-state.js';
import { ageInViewMs, ageMs, isWanted } from '../input.js';
import type { Step } from '../planner/intents.js';
import {
  asRequested,
  evacuationOf,
  forget,
  hostOf,
  ignore,
  isToBeIgnored,
  mayRunUnreachable,
  membersOf,
  nameOf,
  nodeOf,
  type Round,
  transition,
} from '../round.js';
import { endsByItself, hasEnded } from '../unstoppable.js';

/** Delay before a resource in `error` is retried. It grows with each failed start, up to the maximum. */
const pausePerStartMs = 15_000;
const shortestPauseMs = 30_000;
const longestPauseMs = 180_000;
/** A failed stop takes its full timeout again, so it is retried less often. */
const stopPauseMs = 120_000;

/** A member that has run for this long may be taken back to a node where it has failed to start. */
const stableMs = 600_000;

/**
 * The node has tried to start the resource as often as `maxRestart` allows (lrm/outcome.ts), and has given up. The next
 * node tries, as often as `maxRelocate` allows; if there is no other, the same node retries. After that the resource is
 * in `error`.
 */
export function afterFailedStart(resource: ServiceRecord, round: Round, { detail, permanent }: LrmResult): Step {
  const { sid, nodeId, maxRelocate } = resource;
  const { memory, nowMs } = round.input;
  const strayOn = round.strays.get(sid);
  // It is already running on a node that was unreachable when this one was selected, so no other node may try to start
  // it.
  if (strayOn !== undefined) {
    const reason = `${detail}; it was found running on ${nameOf(round, strayOn)}`;
    return transition(resource, 'request_stop', nodeId, reason);
  }
  const members = membersOf(resource, round);
  // If it moved on alone now, neither of the two could join the other on a node where it has failed.
  if (members.some(({ targetId, state }) => targetId === nodeId && state !== 'fence')) return null;
  const tried = [...(resource.failedStarts === 0 ? [] : resource.failedNodeIds), nodeId ?? 0];
  // Failed nodes are kept until the whole set runs, even if this member has started meanwhile.
  const isSearching = members.some((member) => member.failedStarts > 0 && isWanted(member));
  const failedNodeIds = (isSearching ? [...resource.failedNodeIds, nodeId ?? 0] : tried).slice(-limits.failedNodesKept);
  const memo = { failedStarts: resource.failedStarts + 1, failedNodeIds };
  const name = nameOf(round, nodeId);
  const giveUp = (): Command => {
    if (resource.failedStarts < maxRelocate) {
      const reason = `${detail}; no other node can take it, so ${name} retries`;
      return transition(resource, 'started', nodeId, reason, { memo });
    }
    const names = [...new Set(tried)].map((id) => nameOf(round, id)).join(', ');
    return transition(resource, 'error', nodeId, `${detail}; tried on ${names}`, { memo });
  };
  // A node that cannot run it at all says nothing about the others. After the first `error`, each round tries all nodes.
  if (resource.failedStarts === maxRelocate && !permanent) return giveUp();
  // Two members that each fail on the node of the other must not stop each other in turn.
  const hasJustFailed = (member: ServiceRecord, on: number): boolean =>
    member.running && member.failedNodeIds.includes(on) && ageMs(memory, member, nowMs) < stableMs;
  const excludes = (node: PlacementNode): string | null => {
    const failed = tried.includes(node.nodeId)
      ? resource
      : members.find((member) => hasJustFailed(member, node.nodeId));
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

export function whileInError(service: ServiceRecord, round: Round): Command | null {
  if (isToBeIgnored(service)) return ignore(service);
  const isAbandoned = service.removing && service.stopFailed && !mayRunUnreachable(service, round);
  if (isAbandoned && !isReplaced(service, round)) return forget(service, round);
  const isCleared = service.requested === 'disabled' || service.removing;
  const { retryErrors } = round.input.state.options;
  if ((isCleared || retryErrors) && provedDead(round.input.state, service.nodeId, service.bootId)) {
    return afterReset(service, round);
  }
  const failedMs = failedForMs(service, round);
  if (hostOf(round, service) === undefined || nodeOf(round, service.nodeId)?.state !== 'online') return null;
  // Parts of it may still be running, so it is stopped first.
  if (isCleared && !service.stopFailed) {
    return transition(service, 'request_stop', service.nodeId, `the error is cleared because ${asRequested(service)}`);
  }
  // Its node is about to be reset, which is certain to end it, unlike another stop.
  if (!retryErrors || round.toReset?.nodeId === service.nodeId || !isDueAgain(service, failedMs, round)) return null;
  const reason = `${service.stopFailed ? 'the stop' : 'it'} is being retried`;
  // If it cannot be stopped although its storage is back, it is treated like any other resource.
  const rescue = endsByItself(service, round.input.loads) ? {} : evacuationOf(service);
  return transition(service, 'request_stop', service.nodeId, reason, { memo: { failedNodeIds: [], ...rescue } });
}

/** True if a resource that may be the same program under another name is waiting for this one to stop. */
function isReplaced({ removal }: ServiceRecord, { pending }: Round): boolean {
  return removal !== undefined && pending.some((other) => other.addedIndex === removal.index && isWanted(other));
}

/**
 * The reset has ended whatever was left of it. A node that could not stop it is used again only if no other can take
 * it.
 */
function afterReset(service: ServiceRecord, round: Round): Command {
  const { sid, nodeId, stopFailed } = service;
  const failedNodeIds = stopFailed && nodeId !== null ? [nodeId] : [];
  const startsElsewhere = stopFailed && isWanted(service);
  const nextId = startsElsewhere ? (otherNodeFor(round.placement, sid) ?? nodeId) : nodeId;
  const memo = { failedNodeIds, ...(startsElsewhere && evacuationOf(service)) };
  return transition(service, 'stopped', nextId, `${nameOf(round, nodeId)} was reset`, { memo });
}

/** A start that failed under another leader may have failed long ago, and one early attempt costs little. */
function failedForMs(service: ServiceRecord, { input: { memory, nowMs } }: Round): number {
  const { sid, uid, stopFailed } = service;
  const isInherited = uid <= memory.baseIndex && memory.failedSince.get(sid)?.uid !== uid;
  if (isInherited && !stopFailed) memory.failedSince.set(sid, { uid, atMs: nowMs - longestPauseMs });
  return ageMs({ since: memory.failedSince }, service, nowMs);
}

/** True if a node could take the resource now, and the delay since the last attempt is over. */
function isDueAgain(service: ServiceRecord, failedMs: number, round: Round): boolean {
  const { sid, failedStarts, stopFailed } = service;
  const { memory, nowMs, state, loads, members } = round.input;
  if (stopFailed && (endsByItself(service, loads) || hasEnded(service, members)) && state.disarm === null) return true;
  // The delay restarts in each view, and an unknown part of it has passed in earlier ones.
  const grownMs = service.uid > memory.baseIndex ? failedStarts * pausePerStartMs : 0;
  const startPauseMs = Math.min(longestPauseMs, Math.max(shortestPauseMs, grownMs));
  const isPausing =
    ageInViewMs(memory, service, nowMs) < (stopFailed ? stopPauseMs : startPauseMs) && failedMs < longestPauseMs;
  if (isPausing || state.disarm !== null) return false;
  if (stopFailed || !isWanted(service)) return true;
  return nodeForStart(round.placement, sid) !== null;
}
