import { assert } from '../../errors.js';
import { nodeForStart } from '../../placement/placement.js';
import { shutDownReason } from '../../state/cluster-shutdown.js';
import {
  type Command,
  isCalledBack,
  provedDead,
  type ServiceMemo,
  type ServiceRecord,
} from '../../state/cluster-state.js';
import { allRequirementsOf, lacksOnlyIgnored, lostRequirement } from '../../state/dependencies.js';
import { forcedStopSince, hasStartGate, managesWorkloads } from '../../state/needed-version.js';
import { type ServiceState, seeksNode } from '../../state/service-states.js';
import { ageMs, isWanted, spreadsStarts, wasEvacuated } from '../input.js';
import { isEvicted } from '../memory/reboot.js';
import { noteFailedTarget } from '../planner/back-off.js';
import type { Intent, Step } from '../planner/intents.js';
import { assignment } from '../planner/planner.js';
import {
  answerOfHost,
  answerOfTarget,
  asRequested,
  awaitsDependants,
  decideOn,
  evacuationOf,
  forget,
  forgetOrigin,
  hostOf,
  ignore,
  isNodeLeaving,
  isProtected,
  isStopBlocked,
  isToBeIgnored,
  membersOf,
  nameOf,
  nodeOf,
  originOf,
  type Round,
  transition,
} from '../round.js';
import { afterVanishing, awaitArrival, vanishedFrom, vanishingOf } from './adoption.js';
import { awaitsItsNode } from './cluster-start.js';
import { leaveAfterCrashes } from './crashes.js';
import { afterFailedStart, whileInError } from './failures.js';
import { freezeLimitOf } from './freeze-limit.js';
import { dropOrder, nextMove, objectionToRequest, requestedMove, whyRequestIsVoid } from './moves.js';
import { noResume, resumeAtArrival } from './pauses.js';
import { isKnownToBeStopped } from './probes.js';
import { interruptedRequirement } from './requirements.js';

/**
 * Decides what happens next to one resource. state/service-states.ts lists all transitions and when they happen. Here,
 * a function for each state picks one of them, states an intent for the planner, or returns null if the resource has to
 * wait.
 */
const nextFrom: Readonly<Record<ServiceState, (service: ServiceRecord, round: Round) => Step>> = {
  request_start: whileSeekingNode,
  request_start_balance: whileSeekingNode,
  started: whileStarted,
  request_stop: whileStopping,
  stopped: whileStopped,
  migrate: whileMigrating,
  relocate: whileRelocating,
  fence: whileFencing,
  recovery: whileRecovering,
  freeze: whileFrozen,
  error: whileInError,
  ignored: whileIgnored,
};

export function nextStep(service: ServiceRecord, round: Round): Step {
  return nextFrom[service.state](service, round) ?? dropImpossibleOrder(service);
}

/**
 * An operator's move request is carried out when the resource is `started` or `stopped`. It is kept only in states that
 * lead there by themselves.
 */
function dropImpossibleOrder(service: ServiceRecord): Command | null {
  const { state, order } = service;
  if (order === null || state === 'started' || state === 'stopped' || seeksNode(state)) return null;
  // Its node sees this request, and cancels the move.
  if (isCalledBack(service)) return null;
  return dropOrder(service, `its state is ${state}`);
}

/** True if its node has lost its lease for good, or is proved dead. */
function isLost(service: ServiceRecord, round: Round): boolean {
  const state = nodeOf(round, service.nodeId)?.state;
  return state === 'fence' || provedDead(round.input.state, service.nodeId, service.bootId);
}

function fence(service: ServiceRecord, round: Round): Command {
  return transition(service, 'fence', service.nodeId, `${nameOf(round, service.nodeId)} is lost`);
}

/**
 * The resource is known to be on that node: it keeps running there, or is stopped if it is no longer requested to run.
 */
function resume(
  service: ServiceRecord,
  nodeId: number | null,
  reason: string,
  more: { readonly memo?: Partial<ServiceMemo> } = {},
): Command {
  // If the requested state is `ignored`, it must not be stopped. The next round stops managing it.
  if (isWanted(service) || isToBeIgnored(service)) return transition(service, 'started', nodeId, reason, more);
  return transition(service, 'request_stop', nodeId, `${reason}; ${asRequested(service)}`, more);
}

// ---- waiting to start ----

function whileSeekingNode(service: ServiceRecord, round: Round): Step {
  if (service.removing) return forget(service, round);
  if (isToBeIgnored(service)) return ignore(service);
  if (!isWanted(service)) return transition(service, 'stopped', service.nodeId, asRequested(service));
  if (round.input.state.disarm !== null || !isKnownToBeStopped(service, round)) return null;
  const remainsOn = round.remains.get(service.sid);
  if (remainsOn !== undefined) {
    return transition(
      service,
      'stopped',
      service.nodeId,
      `parts of it are still running on ${nameOf(round, remainsOn)}`,
    );
  }
  const found = takeOver(service, round);
  if (found !== undefined) return found;
  return startIntent(service, round);
}

/** Returns the intent of a resource that waits for a node. */
export function startIntent(resource: ServiceRecord, { input, placement }: Round): Intent {
  const { state, nodeId, failedNodeIds } = resource;
  if (state === 'recovery' || state === 'fence') {
    // If its node is back already, in a new boot, the resource can start there again.
    const isSticky = placement.node(nodeId)?.unavailable === null;
    return { cause: 'failover', resource, isSticky, reason: (merit) => `${resource.reason}; ${merit}` };
  }
  const spreads = spreadsStarts(input.state) && state === 'request_start' && failedNodeIds.length === 0;
  return { cause: 'start', resource, isSticky: !spreads };
}

/**
 * Assigns a stray to the node on which it was found running. Returns undefined if the resource runs nowhere, and null
 * if it has to wait until its node is protected: before that, the node could be lost and keep running it.
 */
function takeOver(service: ServiceRecord, round: Round): Command | null | undefined {
  const nodeId = round.strays.get(service.sid);
  if (nodeId === undefined) return undefined;
  if (!isProtected(nodeId, round)) return noteFound(service, nodeId, round);
  return assignment(service, round, nodeId, `it was found running on ${nameOf(round, nodeId)}`);
}

/** Records in the log where a stray runs, in case its node is lost before it is protected. */
function noteFound(service: ServiceRecord, nodeId: number, round: Round): Command | null {
  const node = nodeOf(round, nodeId);
  const isNoted = service.nodeId === nodeId && service.bootId === node?.bootId;
  if (isNoted || node?.state !== 'online' || !isKnownToBeStopped(service, round)) return null;
  return { type: 'service-found', sid: service.sid, expectUid: service.uid, nodeId };
}

// ---- started ----

function whileStarted(service: ServiceRecord, round: Round): Step {
  if (isLost(service, round)) return fence(service, round);
  // The delays after a failure count from when the leader first sees it here.
  if (service.failedMoves > 0 || service.failedNodeIds.length > 0)
    ageMs(round.input.memory, service, round.input.nowMs);
  const answer = answerOfHost(round, service);
  const isEnding = hostOf(round, service)?.lrm.mode === 'shutdown';
  if (answer?.outcome === 'left' && !isToBeIgnored(service)) return afterVanishing(service, round);
  if (answer?.outcome === 'error' && isWanted(service) && !isEnding) return afterFailedStart(service, round, answer);
  if (answer?.outcome === 'running' && !service.running) {
    return { type: 'service-running', sid: service.sid, uid: service.uid };
  }
  const host = hostOf(round, service);
  if (host === undefined) return null;
  if (isToBeIgnored(service)) return ignore(service);
  const stop = stopIfNeeded(service, round);
  if (stop !== undefined) return stop;
  if (host.lrm.mode === 'restart') {
    return transition(service, 'freeze', service.nodeId, `${nameOf(round, service.nodeId)} is restarting`);
  }
  if (isEnding) return handOver(service, round);
  if (service.order !== null) return requestedMove(service, service.order, round);
  if (!service.running) return giveUpOnNode(service, round);
  return leaveAfterCrashes(service, round) ?? nextMove(service, round);
}

/** Returns undefined if the resource should keep running, and null if its dependants have to be stopped first. */
function stopIfNeeded(service: ServiceRecord, round: Round): Command | null | undefined {
  const { nodeId } = service;
  const lasting = isWanted(service) ? lostRequirement(round.input.state, service, round.lost) : asRequested(service);
  // An agent before cluster version 3 stops in any order.
  if (lasting !== null && !runsOnIgnored(service, round))
    return awaitsDependants(service, round) ? null : transition(service, 'request_stop', nodeId, lasting);
  const reason = interruptedRequirement(service, round);
  if (reason === null) return undefined;
  return transition(service, 'request_stop', nodeId, reason, { memo: { maintenanceNodeId: originOf(service, round) } });
}

/** An operator ignores a requirement to work on it by hand. Its dependants keep running, but are not started again. */
function runsOnIgnored(resource: ServiceRecord, round: Round): boolean {
  const { state } = round.input;
  if (!isWanted(resource) || !lacksOnlyIgnored(state, resource)) return false;
  if (round.down.has(resource.sid) || round.held.get(resource.sid)?.role === 'requirement') return false;
  // What has to leave its node waits for its dependants.
  const mustLeave = (each: ServiceRecord): boolean => each.state === 'started' && isNodeLeaving(each, round);
  return ![resource, ...allRequirementsOf(state, resource)].some(mustLeave);
}

/** True if its node is shutting down. What cannot be stopped there dies with the node, and is recovered after that. */
function endsWithItsNode(service: ServiceRecord, round: Round): boolean {
  return hostOf(round, service)?.lrm.leaving === true;
}

/**
 * Its node is shutting down and stops its resources, which other nodes start as soon as it has gone. If an operation
 * has failed there, that may take until the node is fenced, so the resources that can be stopped are moved away first.
 */
function handOver(service: ServiceRecord, round: Round): Step {
  const { nodeId } = service;
  const ofHost = [...(round.answers.get(nodeId ?? 0)?.values() ?? [])];
  if (!ofHost.some(({ outcome }) => outcome === 'error')) return null;
  const hasFailed = answerOfHost(round, service)?.outcome === 'error';
  return {
    cause: 'hand-over',
    resource: service,
    reason: (merit) => `${nameOf(round, nodeId)} is shutting down; ${merit}`,
    relocates: (member) => member.nodeId === nodeId,
    memoOf: ({ maintenanceNodeId }) => ({ maintenanceNodeId }),
    // What is left of its failed start still has to be stopped.
    otherwise: (reason) => (hasFailed ? transition(service, 'request_stop', nodeId, reason) : null),
  };
}

/** Stops a resource that its node has not started and can no longer start, so that another node can start it. */
function giveUpOnNode(service: ServiceRecord, round: Round): Command | null {
  const host = hostOf(round, service);
  const node = round.placement.node(service.nodeId ?? 0);
  if (host === undefined || host.lrm.canRun || node === null || node.unavailable === null) return null;
  // It may be running there after a failed move. The node reports that as soon as it sees the current request.
  if (answerOfHost(round, service) !== undefined || host.commitIndex < service.uid) return null;
  return transition(service, 'request_stop', service.nodeId, `${node.name} ${node.unavailable.reason}`);
}

// ---- stopping, stopped ----

function whileStopping(service: ServiceRecord, round: Round): Command | null {
  if (isLost(service, round)) return fence(service, round);
  const answer = answerOfHost(round, service);
  const memo = { ...evacuationOf(service), ...vanishingOf(service, round) };
  if (answer?.wasForced) {
    const reason = `${service.reason}; it did not stop in time, and was forced off`;
    const flag = round.input.usableVersion < forcedStopSince ? {} : ({ wasForced: true } as const);
    return transition(service, 'stopped', service.nodeId, reason, { memo: { ...memo, ...flag } });
  }
  if (answer?.outcome === 'stopped') return transition(service, 'stopped', service.nodeId, service.reason, { memo });
  const failed = answer?.outcome === 'error' && !endsWithItsNode(service, round);
  if (failed) return transition(service, 'error', service.nodeId, answer.detail, { memo });
  const isVoid = isStopBlocked(service, round) && hasStartGate(round.input.state) && mayKeepRunning(service, round);
  return isVoid ? transition(service, 'started', service.nodeId, 'its stop is no longer needed') : null;
}

function mayKeepRunning(resource: ServiceRecord, round: Round): boolean {
  return (
    isWanted(resource) &&
    round.calmBoots.get(resource.nodeId ?? 0) === resource.bootId &&
    stopIfNeeded(resource, round) === undefined
  );
}

function whileStopped(service: ServiceRecord, round: Round): Command | null {
  if (service.removing) return forget(service, round);
  if (isToBeIgnored(service)) return ignore(service);
  if (service.order !== null) {
    const { nodeId } = service.order;
    const obstacle = obstacleToLeave(service, round) ?? whyRequestIsVoid(service, nodeId, round);
    if (obstacle !== null) return dropOrder(service, obstacle);
    const reason = `a move was requested, so its next start is on ${nameOf(round, nodeId)}`;
    // Otherwise it would join them at their next start.
    for (const member of membersOf(service, round)) {
      if (member.sid === service.sid || member.state !== 'stopped' || round.decided.has(member.sid)) continue;
      if (obstacleToLeave(member, round) === null)
        decideOn(round, member.sid, transition(member, 'stopped', nodeId, reason));
    }
    return transition(service, 'stopped', nodeId, reason);
  }
  const remainsOn = round.remains.get(service.sid);
  if (remainsOn !== undefined && round.input.state.disarm === null) {
    const reason = `parts of it were found on ${nameOf(round, remainsOn)}, which has to stop them first`;
    return transition(service, 'request_stop', remainsOn, reason);
  }
  const hindrance = isWanted(service) ? lostRequirement(round.input.state, service, round.lost) : asRequested(service);
  if (hindrance === null) {
    if (round.input.state.disarm !== null) return null;
    if (awaitsItsNode(service, round) && !round.strays.has(service.sid)) return null;
    return transition(service, 'request_start', service.nodeId, asRequested(service), { memo: evacuationOf(service) });
  }
  const strayOn = round.strays.get(service.sid);
  if (strayOn !== undefined && round.input.state.disarm === null) {
    if (!isProtected(strayOn, round)) return noteFound(service, strayOn, round);
    const reason = `it was found running on ${nameOf(round, strayOn)}, but ${hindrance}`;
    return transition(service, 'request_stop', strayOn, reason);
  }
  // Its node has found that it is not running there, so the loss of that node no longer blocks its next start.
  const isCleared = service.bootId !== null && strayOn === undefined && isKnownToBeStopped(service, round);
  if (isCleared && round.input.state.disarm === null && managesWorkloads(round.input.state))
    return transition(service, 'stopped', service.nodeId, service.reason);
  return service.requested === 'stopped' ? rehome(service, round) : null;
}

/**
 * Returns why a stopped resource has to stay assigned to its node, as a clause; null if it need not. Reassigning it
 * would lose the record that it may still be running there.
 */
function obstacleToLeave(service: ServiceRecord, round: Round): string | null {
  if (service.bootId === null || isKnownToBeStopped(service, round)) return null;
  return `it may still be running on ${nameOf(round, service.nodeId)}, where it was unmanaged`;
}

/** Finds another node for the next start of a stopped resource whose node was fenced. */
function rehome(service: ServiceRecord, round: Round): Command | null {
  const node = nodeOf(round, service.nodeId);
  const dead = node?.fencedBootIds.includes(node.bootId) === true;
  // Resources that should run are placed first.
  if (!dead || service.bootId !== null || round.isFencing) return null;
  const nodeId = nodeForStart(round.placement, service.sid);
  if (nodeId === null || nodeId === service.nodeId) return null;
  round.placement.assign(service.sid, nodeId);
  const reason = `${node.name} was fenced, so its next start is on ${nameOf(round, nodeId)}`;
  return transition(service, 'stopped', nodeId, reason);
}

// ---- moving ----

function whileMigrating(service: ServiceRecord, round: Round): Command | null {
  const { nodeId, targetId, targetBootId } = service;
  const [host, target] = [nameOf(round, nodeId), nameOf(round, targetId)];
  if (isLost(service, round)) {
    const reason = `${host} was lost during the move to ${target}`;
    return transition(service, 'fence', nodeId, reason, { targetId, memo: evacuationOf(service) });
  }
  const answer = answerOfHost(round, service);
  if (answer?.outcome === 'left') {
    if (answer.hasVanished && answerOfTarget(round, service)?.hasArrived !== true) return awaitArrival(service, round);
    if (provedDead(round.input.state, targetId, targetBootId)) {
      return transition(service, 'recovery', targetId, `${target} was fenced after the move from ${host}`);
    }
    // Its new node probes it before doing anything else.
    const reason = isCalledBack(service) ? 'it had already left when its move was cancelled' : service.reason;
    return resume(service, targetId, reason, {
      memo: {
        failedMoves: 0,
        ...forgetOrigin(service, targetId),
        ...evacuationOf(service),
        ...resumeAtArrival(service, answer, round),
      },
    });
  }
  if (answer?.outcome === 'running') {
    if (!isCalledBack(service)) noteFailedTarget(service, round.input);
    return stay(service, round, answer.detail);
  }
  // Only its node knows whether the move has begun. It gives up by itself if the target is not ready in time.
  return null;
}

/** The move has failed, and the resource is still running on its node. */
function stay(service: ServiceRecord, round: Round, detail: string): Command {
  const memo = { failedMoves: service.failedMoves + 1, ...forgetOrigin(service, service.nodeId), ...noResume(service) };
  const what = isCalledBack(service) ? 'was cancelled' : `failed: ${detail}`;
  const reason = `its move to ${nameOf(round, service.targetId)} ${what}`;
  return resume(service, service.nodeId, reason, { memo });
}

function whileRelocating(service: ServiceRecord, round: Round): Step {
  if (isLost(service, round)) return fence(service, round);
  const answer = answerOfHost(round, service);
  if (answer !== undefined && answer.outcome !== 'stopped') {
    if (endsWithItsNode(service, round)) return null;
    if (answer.outcome === 'running') return stay(service, round, answer.detail);
    return transition(service, 'error', service.nodeId, answer.detail, { memo: evacuationOf(service) });
  }
  if (answer === undefined) return null;
  if (!isWanted(service)) return transition(service, 'stopped', service.targetId, asRequested(service));
  const strayOn = round.strays.get(service.sid);
  if (strayOn !== undefined) {
    return transition(service, 'request_start', service.nodeId, `it was found running on ${nameOf(round, strayOn)}`);
  }
  if (answer.hasVanished) {
    const memo = vanishingOf(service, round);
    return transition(service, 'request_start', service.targetId, vanishedFrom(service, round), { memo });
  }
  const { targetId } = service;
  assert(targetId !== null, `${service.sid} is relocated without a target`);
  return {
    cause: 'arrival',
    resource: service,
    targetId,
    // Minutes pass after a kill, in which the target may have become degraded too.
    ...(wasEvacuated(service) && { urgency: 'down' }),
    reason: () => service.reason,
    otherwise: (reason) => {
      const nextId = objectionToRequest(round.placement, service.sid, targetId) ? service.nodeId : targetId;
      return transition(service, 'request_start', nextId, reason, { memo: evacuationOf(service) });
    },
  };
}

// ---- its node is lost ----

function whileFencing(service: ServiceRecord, round: Round): Command | null {
  const { state, members } = round.input;
  const hostDead = provedDead(state, service.nodeId, service.bootId);
  if (service.targetBootId !== null) return whileFencingBoth(service, round, hostDead);
  if (hostDead) return recover(service, round);
  const node = nodeOf(round, service.nodeId);
  const back = node?.state === 'online' && node.bootId === service.bootId && members.has(node.nodeId);
  return back ? resume(service, service.nodeId, `${node.name} came back before it was fenced`) : null;
}

function recover(service: ServiceRecord, round: Round): Command {
  return transition(service, 'recovery', service.nodeId, `${nameOf(round, service.nodeId)} was fenced`);
}

/**
 * The node was lost during a move, so the resource may be on either node. Each of them has to be proved dead, or to
 * report whether the resource is running there.
 */
function whileFencingBoth(service: ServiceRecord, round: Round, hostDead: boolean): Command | null {
  const { nodeId, targetId, targetBootId } = service;
  const targetDead = provedDead(round.input.state, targetId, targetBootId);
  const onHost = hostDead ? 'stopped' : answerOfHost(round, service)?.outcome;
  const onTarget = targetDead ? 'stopped' : answerOfTarget(round, service)?.outcome;
  if (onTarget === 'running' && onHost === 'stopped') {
    return resume(service, targetId, `its move to ${nameOf(round, targetId)} was complete`, {
      memo: { ...forgetOrigin(service, targetId), ...evacuationOf(service) },
    });
  }
  if (onTarget !== 'stopped') return null;
  if (hostDead) return recover(service, round);
  const back = nodeOf(round, nodeId)?.state === 'online' && onHost !== undefined;
  if (!back) return null;
  return resume(service, nodeId, `${nameOf(round, nodeId)} came back before it was fenced`, {
    memo: noResume(service),
  });
}

function whileRecovering(service: ServiceRecord, round: Round): Step {
  if (service.removing) return forget(service, round);
  if (isToBeIgnored(service)) return ignore(service);
  if (round.input.state.disarm?.phase === 'disarmed') return null;
  if (!isWanted(service)) {
    const home = service.requested === 'stopped' ? nodeForStart(round.placement, service.sid) : service.nodeId;
    return transition(service, 'stopped', home ?? service.nodeId, `${service.reason}; ${asRequested(service)}`);
  }
  const found = takeOver(service, round);
  if (found !== undefined) return found;
  // The power failed before the shutdown had stopped it.
  if (awaitsItsNode(service, round)) return transition(service, 'stopped', service.nodeId, shutDownReason);
  // Only `request_start` makes all nodes probe it.
  if (service.hasVanished) return transition(service, 'stopped', service.nodeId, vanishedFrom(service, round));
  return startIntent(service, round);
}

// ---- left alone ----

function whileFrozen(service: ServiceRecord, round: Round): Command | null {
  const { state, memory, nowMs, members } = round.input;
  if (state.disarm !== null) return null;
  // Its node is shutting down, and has not stopped it yet. Its requirements wait for that.
  const lacking = runsOnIgnored(service, round) ? null : lostRequirement(state, service, round.lost);
  const lost = hostOf(round, service) && (lacking ?? interruptedRequirement(service, round));
  if (lost) return transition(service, 'request_stop', service.nodeId, lost);
  const strayOn = round.strays.get(service.sid);
  // It was migrated just before its node went down. That node must not start it when it is back.
  if (strayOn !== undefined && provedDead(state, service.nodeId, service.bootId)) {
    return transition(service, 'recovery', service.nodeId, `it was found running on ${nameOf(round, strayOn)}`);
  }
  const node = nodeOf(round, service.nodeId);
  const heartbeat = service.nodeId === null ? undefined : members.get(service.nodeId);
  const managesServices =
    heartbeat?.lrm.mode === 'active' || (heartbeat?.lrm.mode === 'maintenance' && !heartbeat.lrm.leaving);
  if (node?.state === 'online' && heartbeat?.bootId === node.bootId && managesServices && !node.unprotected) {
    if (isToBeIgnored(service)) return ignore(service);
    // Only the old boot is proved dead. The new one may be running it, so it has to confirm the stop.
    if (isEvicted(service, node.nodeId, round))
      return transition(
        service,
        'request_stop',
        service.nodeId,
        `${node.name} has too little memory for its resources`,
      );
    return resume(service, service.nodeId, `${node.name} is managing its resources again`);
  }
  if (heartbeat !== undefined) return null;
  const limitS = freezeLimitOf(state.options);
  const ageSoFarMs = ageMs(memory, service, nowMs);
  if (limitS === null || ageSoFarMs < limitS * 1_000 || node?.unprotected) return null;
  const reason = `${nameOf(round, service.nodeId)} did not return within ${limitS} s`;
  const dead = provedDead(state, service.nodeId, service.bootId);
  return transition(service, dead ? 'recovery' : 'fence', service.nodeId, reason);
}

function whileIgnored(service: ServiceRecord, round: Round): Command | null {
  if (service.removing) return forget(service, round);
  if (service.requested === 'ignored' || round.input.state.disarm !== null) return null;
  return transition(service, 'request_start', service.nodeId, 'it is managed again');
}
