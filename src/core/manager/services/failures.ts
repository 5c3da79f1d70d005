/**
 * Decides what happens when a resource could not be started or stopped.
 *
 * The cause is rarely known here: a disk that appears late after a power cut, a device that only one node has, a
 * database that waits for its storage. So one rule covers them all. The other nodes try. When they have failed too, the
 * resource is in `error`, and is retried on all nodes after a delay, until the cause is gone or it is no longer
 * requested to run.
 */

import { selectNode } from '../../placement/placement.js';
import type { LrmResult } from '../../protocol/messages.js';
import { type Command, limits, provedDead, type ServiceRecord } from '../../state/cluster-state.js';
import {
  ageInViewMs,
  ageMs,
  asRequested,
  evacuationOf,
  forget,
  hostOf,
  ignore,
  isToBeIgnored,
  isWanted,
  mayRunUnreachable,
  nameOf,
  nodeOf,
  type Round,
  transition,
} from '../round.js';
import { endsByItself, hasEnded } from '../unstoppable.js';
import { matesBeside, moveAlong } from './moves.js';

/** Delay before a resource in `error` is retried. It grows with each failed start, up to the maximum. */
const pausePerStartMs = 15_000;
const shortestPauseMs = 30_000;
const longestPauseMs = 180_000;
/** A failed stop takes its full timeout again, so it is retried less often. */
const stopPauseMs = 120_000;

/**
 * The node has tried to start the resource as often as `maxRestart` allows (lrm/outcome.ts), and has given up. The next
 * node tries, as often as `maxRelocate` allows; if there is no other, the same node retries. After that the resource is
 * in `error`.
 */
export function afterFailedStart(service: ServiceRecord, round: Round, { detail, permanent }: LrmResult): Command {
  const { nodeId, maxRelocate } = service;
  const strayOn = round.strays.get(service.sid);
  // It is already running on a node that was unreachable when this one was selected, so no other node may try to start
  // it.
  if (strayOn !== undefined) {
    const reason = `${detail}; it was found running on ${nameOf(round, strayOn)}`;
    return transition(service, 'request_stop', nodeId, reason);
  }
  const before = service.failedStarts === 0 ? [] : service.failedNodeIds;
  const failedNodeIds = nodeId === null ? before : [...before, nodeId];
  const failedStarts = service.failedStarts + 1;
  const memo = { failedStarts, failedNodeIds: failedNodeIds.slice(-limits.failedNodesKept) };
  const mates = matesBeside(service, round);
  const query = { sid: service.sid, preference: 'try-next', failedNodeIds, withBundle: mates.length > 0 } as const;
  const selection = selectNode(round.placement, query);
  const isUntried = selection.nodeId !== null && !failedNodeIds.includes(selection.nodeId);
  // A node that cannot run it at all says nothing about the others. After the first `error`, each round tries all nodes.
  const isUnlimited = permanent || service.failedStarts > maxRelocate;
  if (failedStarts > maxRelocate && !(isUnlimited && isUntried)) {
    const tried = [...new Set(failedNodeIds)].map((id) => nameOf(round, id)).join(', ');
    return transition(service, 'error', nodeId, `${detail}; tried on ${tried}`, { memo });
  }
  const name = nameOf(round, nodeId);
  if (selection.nodeId === null || selection.nodeId === nodeId) {
    const reason = `${detail}; no other node can take it, so ${name} retries`;
    return transition(service, 'started', nodeId, reason, { memo });
  }
  round.placement.move(service.sid, selection.nodeId);
  moveAlong(mates, round, selection.nodeId, `it is kept together with ${service.sid}, which fails to start on ${name}`);
  const reason = `${detail}; ${selection.reason}`;
  return transition(service, 'relocate', nodeId, reason, { targetId: selection.nodeId, memo });
}

export function whileInError(service: ServiceRecord, round: Round): Command | null {
  if (isToBeIgnored(service)) return ignore(service);
  if (service.removing && service.stopFailed && !mayRunUnreachable(service, round)) return forget(service, round);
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

/**
 * The reset has ended whatever was left of it. A node that could not stop it is used again only if no other can take
 * it.
 */
function afterReset(service: ServiceRecord, round: Round): Command {
  const { sid, nodeId, stopFailed } = service;
  const failedNodeIds = stopFailed && nodeId !== null ? [nodeId] : [];
  const query = { sid, preference: 'try-next', failedNodeIds } as const;
  const startsElsewhere = stopFailed && isWanted(service);
  const nextId = startsElsewhere ? (selectNode(round.placement, query).nodeId ?? nodeId) : nodeId;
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
  return selectNode(round.placement, { sid, preference: 'best-score', failedNodeIds: [] }).nodeId !== null;
}
