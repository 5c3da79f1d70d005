import { assert } from '../../errors.js';
import { nodeForStart } from '../../placement/placement.js';
import type { Heartbeat } from '../../protocol/messages.js';
import { shutDownReason } from '../../state/cluster-shutdown.js';
import { type Command, isCalledBack, provedDead, type ServiceRecord } from '../../state/cluster-state.js';
import { allRequirementsOf, lacksOnlyIgnored } from '../../state/dependencies.js';
import { freezeLimitOf } from '../../state/freeze-limit.js';
import { mayRun, type ServiceState, seeksNode } from '../../state/service-states.js';
import { covers } from '../../state/withdrawal.js';
import { isWanted, spreadsStarts, wasEvacuated } from '../input.js';
import { isEvicted } from '../memory/reboot.js';
import { noteFailedTarget } from '../planner/back-off.js';
import type { Intent, Step } from '../planner/intents.js';
import { assignment } from '../planner/planner.js';
import { awaitsReboot, whyNotReplaced } from '../planner/start-gate.js';
import type { Round } from '../round.js';
import type { Changes } from '../transitions.js';
import {
  arrivalOn,
  asRequested,
  evacuationOf,
  forcedReason,
  ignore,
  isToBeIgnored,
  transition,
} from '../transitions.js';
import { afterVanishing, awaitArrival, vanishedFrom, vanishingOf, whyNoCopyIsKept } from './adoption.js';
import { awaitsItsNode } from './cluster-start.js';
import { leaveAfterCrashes } from './crashes.js';
import { afterFailedStart, whileInError } from './failures.js';
import { dropRequest, nextMove, objectionToRequest, requestedMove, whyRequestIsVoid } from './moves.js';
import { noResume, resumeAtArrival } from './pauses.js';
import { applyIfStopped } from './pending-change.js';
import { awaitedProbes, isKnownToBeStopped, keepsNodeWhileProbed, probeAgeMs, probeWaitMs, reprobe } from './probes.js';
import { forgetIfGone } from './removals.js';
import { interruptedRequirement } from './requirements.js';

/**
 * Decides what happens next to one resource. state/service-states.ts lists all transitions and when they happen. Here,
 * a function for each state picks one of them, states an intent for the planner, or returns null if the resource has to
 * wait.
 */
const nextFrom: Readonly<Record<ServiceState, (resource: ServiceRecord, round: Round) => Step>> = {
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

export function nextStep(resource: ServiceRecord, round: Round): Step {
  // The age of its probes counts from when the leader first sees them complete.
  probeAgeMs(resource, round);
  return forgetIfGone(resource, round) ?? nextFrom[resource.state](resource, round) ?? dropImpossibleRequest(resource);
}

/**
 * An operator's move request is carried out when the resource is `started` or `stopped`. It is kept only in states that
 * lead there by themselves, and if it cancels a move, which its node does when it sees the request.
 */
function dropImpossibleRequest(resource: ServiceRecord): Command | null {
  const { state, order } = resource;
  const isKept = order === null || state === 'started' || state === 'stopped' || seeksNode(state);
  return isKept || isCalledBack(resource) ? null : dropRequest(resource, `its state is ${state}`);
}

/** True if its node has lost its lease for good, is proved dead, or has released it. */
function isLost(resource: ServiceRecord, round: Round): boolean {
  const { nodeId, bootId } = resource;
  return (
    round.nodeOf(nodeId)?.state === 'fence' || provedDead(round.state, nodeId, bootId) || isWithdrawn(resource, round)
  );
}

function isWithdrawn(resource: ServiceRecord, round: Round): boolean {
  return resource.targetBootId === null && hasWithdrawnFrom(resource, resource.nodeId, resource.bootId, round);
}

/**
 * True if this isolated node has stopped the resource, and what it requires or is kept together with there. The log shows
 * those as running until they are released, so it would start elsewhere without them.
 */
function hasWithdrawnFrom(
  resource: ServiceRecord,
  nodeId: number | null,
  bootId: string | null,
  round: Round,
): boolean {
  const withdrawal = round.input.withdrawn.get(nodeId ?? 0);
  if (withdrawal?.bootId !== bootId) return false;
  const isLeftThere = (other: ServiceRecord): boolean =>
    other.bootId === bootId && mayRun(other.state) && !covers(withdrawal, other);
  if ([...round.membersOf(resource), ...allRequirementsOf(round.state, resource)].some(isLeftThere)) return false;
  return covers(withdrawal, resource);
}

function fence(resource: ServiceRecord, round: Round): Command {
  return transition(resource, 'fence', `${round.nameOf(resource.nodeId)} is lost`);
}

/** The resource is known to be on a node: it keeps running there, or is stopped if it is no longer requested to run. */
function resume(resource: ServiceRecord, reason: string, changes?: Changes): Command {
  // If the requested state is `ignored`, it must not be stopped. The next round stops managing it.
  if (isWanted(resource) || isToBeIgnored(resource)) return transition(resource, 'started', reason, changes);
  return transition(resource, 'request_stop', `${reason}; ${asRequested(resource)}`, changes);
}

// ---- waiting to start ----

function whileSeekingNode(resource: ServiceRecord, round: Round): Step {
  if (isToBeIgnored(resource)) return ignore(resource);
  if (!isWanted(resource)) return transition(resource, 'stopped', asRequested(resource));
  if (round.state.disarm !== null || !isKnownToBeStopped(resource, round)) {
    keepTurn(resource, round);
    return keepsNodeWhileProbed(resource, round) ? startIntent(resource, round) : null;
  }
  const remainsOn = round.remains.get(resource.sid);
  if (remainsOn !== undefined)
    return transition(resource, 'stopped', `parts of it are still running on ${round.nameOf(remainsOn)}`);
  const strayOn = round.strays.get(resource.sid);
  if (strayOn === undefined) return startIntent(resource, round);
  // The probe may have found the resource that it replaces. It has to be repeated when that is gone.
  const replaced = whyNotReplaced(resource, round);
  return replaced === null ? adopt(resource, strayOn, round) : transition(resource, 'stopped', replaced);
}

/** A VM that is probed again keeps its place under `maxBooting`. Otherwise each free place would have all others probed too. */
function keepTurn(resource: ServiceRecord, round: Round): void {
  if (resource.isProbing && round.ageInViewMs(resource) < probeWaitMs) round.noteBoot(resource.sid);
}

/** Returns the intent of a resource that waits for a node. */
export function startIntent(resource: ServiceRecord, round: Round): Intent {
  const { state, nodeId, failedNodeIds } = resource;
  if (state === 'recovery' || state === 'fence') {
    // If its node is back already, in a new boot, the resource can start there again.
    const isSticky = round.placement.node(nodeId)?.unavailable === null;
    return { cause: 'failover', resource, isSticky, reason: (merit) => `${resource.reason}; ${merit}` };
  }
  if (state === 'request_start_balance') {
    // The node was chosen in the previous step, which has the reason.
    return {
      cause: 'start',
      resource,
      isSticky: true,
      reason: (merit, targetId) => (targetId === nodeId ? resource.reason : merit),
    };
  }
  const spreads = spreadsStarts(round.state) && state === 'request_start' && failedNodeIds.length === 0;
  return { cause: 'start', resource, isSticky: !spreads };
}

/** Assigns a stray to the node on which it runs, once that is protected. Before, it could be lost and keep running it. */
function adopt(resource: ServiceRecord, nodeId: number, round: Round): Command | null {
  if (!round.isProtected(nodeId)) return noteFound(resource, nodeId, round);
  if (whyNoCopyIsKept(resource, round) !== null) return null;
  return assignment(resource, round, nodeId, foundOn(nodeId, round));
}

/** Records in the log where a stray runs, in case its node is lost before it is protected. */
function noteFound(resource: ServiceRecord, nodeId: number, round: Round): Command | null {
  const node = round.nodeOf(nodeId);
  const isNoted = resource.nodeId === nodeId && resource.bootId === node?.bootId;
  const isUp = node?.state === 'online' || awaitsReboot(nodeId, round);
  // The note would choose among them.
  if (whyNoCopyIsKept(resource, round) !== null) return null;
  if (isNoted || !isUp || !isKnownToBeStopped(resource, round)) return null;
  return { type: 'service-found', sid: resource.sid, expectUid: resource.uid, nodeId };
}

function foundOn(nodeId: number, round: Round): string {
  return `it was found running on ${round.nameOf(nodeId)}`;
}

// ---- started ----

function whileStarted(resource: ServiceRecord, round: Round): Step {
  if (isLost(resource, round)) return fence(resource, round);
  const { sid, uid, nodeId, running, order } = resource;
  // The delays after a failure count from when the leader first sees it here.
  if (resource.failedMoves > 0 || resource.failedNodeIds.length > 0) round.ageMs(resource);
  const host = round.hostOf(resource);
  if (host === undefined) return null;
  const answer = round.answerOfHost(resource);
  const isEnding = host.lrm.mode === 'shutdown';
  if (answer?.outcome === 'left' && !isToBeIgnored(resource)) return afterVanishing(resource, round);
  if (answer?.outcome === 'error' && isWanted(resource) && !isEnding) return afterFailedStart(resource, round, answer);
  if (answer?.outcome === 'running' && !running) return { type: 'service-running', sid, uid };
  if (isToBeIgnored(resource)) return ignore(resource);
  const stop = stopIfNeeded(resource, round);
  if (stop !== undefined) return stop;
  if (host.lrm.mode === 'restart') return transition(resource, 'freeze', `${round.nameOf(nodeId)} is restarting`);
  if (isEnding) return handOver(resource, round);
  if (order !== null) return requestedMove(resource, order, round);
  if (!running) return giveUpOnNode(resource, host, round);
  return leaveAfterCrashes(resource, round) ?? nextMove(resource, round);
}

/** Returns undefined if the resource should keep running, and null if its dependants have to be stopped first. */
function stopIfNeeded(resource: ServiceRecord, round: Round): Command | null | undefined {
  const lasting = whyOff(resource, round);
  if (lasting !== null && !runsOnIgnored(resource, round))
    return round.awaitsDependants(resource) ? null : transition(resource, 'request_stop', lasting);
  const reason = interruptedRequirement(resource, round);
  if (reason === null) return undefined;
  return transition(resource, 'request_stop', reason, { maintenanceNodeId: round.originOf(resource) });
}

/** Returns why the resource should not run, as a clause; null if it should. */
function whyOff(resource: ServiceRecord, round: Round): string | null {
  return isWanted(resource) ? round.lostRequirement(resource) : asRequested(resource);
}

/** An operator ignores a requirement to work on it by hand. Its dependants keep running, but are not started again. */
function runsOnIgnored(resource: ServiceRecord, round: Round): boolean {
  if (!isWanted(resource) || !lacksOnlyIgnored(round.state, resource)) return false;
  if (round.down.has(resource.sid) || round.held.get(resource.sid)?.role === 'requirement') return false;
  // What has to leave its node waits for its dependants.
  const mustLeave = (each: ServiceRecord): boolean => each.state === 'started' && round.isNodeLeaving(each);
  return ![resource, ...allRequirementsOf(round.state, resource)].some(mustLeave);
}

/** True if its node is shutting down. What cannot be stopped there dies with the node, and is recovered after that. */
function endsWithItsNode(resource: ServiceRecord, round: Round): boolean {
  return round.hostOf(resource)?.lrm.leaving === true;
}

/**
 * Its node is shutting down and stops its resources, which other nodes start as soon as it has gone. If an operation
 * has failed there, that may take until the node is fenced, so the resources that can be stopped are moved away first.
 */
function handOver(resource: ServiceRecord, round: Round): Step {
  if (!round.hostOf(resource)?.lrm.results.some(({ outcome }) => outcome === 'error')) return null;
  const hasFailed = round.answerOfHost(resource)?.outcome === 'error';
  return {
    cause: 'hand-over',
    resource,
    reason: (merit) => `${round.nameOf(resource.nodeId)} is shutting down; ${merit}`,
    relocates: (member) => member.nodeId === resource.nodeId,
    memoOf: ({ maintenanceNodeId }) => ({ maintenanceNodeId }),
    // What is left of its failed start still has to be stopped.
    otherwise: (reason) => (hasFailed ? transition(resource, 'request_stop', reason) : null),
  };
}

/** Stops a resource that its node has not started and can no longer start, so that another node can start it. */
function giveUpOnNode(resource: ServiceRecord, host: Heartbeat, round: Round): Command | null {
  const node = round.placement.node(resource.nodeId);
  if (host.lrm.canRun || node === null || node.unavailable === null) return null;
  // It may be running there after a failed move. The node reports that as soon as it sees the current request.
  if (round.answerOfHost(resource) !== undefined || host.commitIndex < resource.uid) return null;
  return transition(resource, 'request_stop', `${node.name} ${node.unavailable.reason}`);
}

// ---- stopping, stopped ----

function whileStopping(resource: ServiceRecord, round: Round): Command | null {
  if (isLost(resource, round)) return fence(resource, round);
  const answer = round.answerOfHost(resource);
  const memo = { ...evacuationOf(resource), ...vanishingOf(resource, round) };
  if (answer?.wasForced)
    return transition(resource, 'stopped', forcedReason(resource.reason), { ...memo, wasForced: true });
  if (answer?.outcome === 'stopped') return transition(resource, 'stopped', resource.reason, memo);
  const hasFailed = answer?.outcome === 'error' && !endsWithItsNode(resource, round);
  if (hasFailed) return transition(resource, 'error', answer.detail, memo);
  if (!round.isStopBlocked(resource) || !isWanted(resource)) return null;
  const isOnSteadyNode = round.steadyBoots.get(resource.nodeId ?? 0) === resource.bootId;
  const isVoid = isOnSteadyNode && stopIfNeeded(resource, round) === undefined;
  return isVoid ? transition(resource, 'started', 'its stop is no longer needed') : null;
}

function whileStopped(resource: ServiceRecord, round: Round): Command | null {
  if (isToBeIgnored(resource)) return ignore(resource);
  if (resource.order !== null) return moveStopped(resource, resource.order.nodeId, round);
  const hindrance = whyOff(resource, round);
  const [remainsOn, strayOn] = [round.remains.get(resource.sid), round.strays.get(resource.sid)];
  if (round.state.disarm !== null) return rehome(resource, round);
  // The probe may have found the resource that it replaces, which is stopped under its own name.
  const seenOn = remainsOn ?? strayOn;
  const replaced = seenOn === undefined ? undefined : round.removals.predecessorOf(resource, seenOn);
  // Neither name should run, and a removal that is stuck on another node will not stop this copy.
  const isLeftOver = hindrance !== null && replaced?.stopFailed === true && replaced.nodeId !== seenOn;
  if (replaced !== undefined && !isLeftOver)
    return strayOn === undefined || replaced.nodeId === strayOn ? null : noteFound(resource, strayOn, round);
  if (remainsOn !== undefined) {
    const reason = `parts of it were found on ${round.nameOf(remainsOn)}, which has to stop them first`;
    return transition(resource, 'request_stop', reason, { nodeId: remainsOn });
  }
  if (hindrance === null) {
    if (strayOn === undefined && awaitsItsNode(resource, round)) return null;
    return transition(resource, 'request_start', asRequested(resource), evacuationOf(resource));
  }
  if (strayOn !== undefined) {
    if (!round.isProtected(strayOn)) return noteFound(resource, strayOn, round);
    return transition(resource, 'request_stop', `${foundOn(strayOn, round)}, but ${hindrance}`, { nodeId: strayOn });
  }
  if (resource.pendingChange !== undefined && !resource.removing) return applyIfStopped(resource, round);
  // Its node has found that it is not running there, so the loss of that node no longer blocks its next start.
  const isCleared = resource.bootId !== null && isKnownToBeStopped(resource, round);
  return isCleared ? transition(resource, 'stopped', resource.reason) : rehome(resource, round);
}

/** Gives a stopped resource the node that an operator has requested, for its next start. */
function moveStopped(resource: ServiceRecord, nodeId: number, round: Round): Command {
  // Reassigning it would lose the record that it may still be running there.
  const mayLeave = (each: ServiceRecord): boolean => each.bootId === null || isKnownToBeStopped(each, round);
  const obstacle = mayLeave(resource)
    ? whyRequestIsVoid(resource, nodeId, round)
    : `it may still be running on ${round.nameOf(resource.nodeId)}, where it was unmanaged`;
  if (obstacle !== null) return dropRequest(resource, obstacle);
  const reason = `a move was requested, so its next start is on ${round.nameOf(nodeId)}`;
  // Otherwise it would join them at their next start.
  for (const member of round.membersOf(resource))
    if (member.sid !== resource.sid && member.state === 'stopped' && !round.decided.has(member.sid) && mayLeave(member))
      round.decide(member.sid, transition(member, 'stopped', reason, { nodeId }));
  return transition(resource, 'stopped', reason, { nodeId });
}

/** Finds another node for the next start of a stopped resource whose node was fenced. */
function rehome(resource: ServiceRecord, round: Round): Command | null {
  const node = round.nodeOf(resource.nodeId);
  if (resource.requested !== 'stopped' || resource.bootId !== null) return null;
  if (!node?.fencedBootIds.includes(node.bootId)) return null;
  // Resources that should run are placed first.
  if (round.once('is fencing', () => round.pending.some(({ state }) => state === 'fence'))) return null;
  const nodeId = nodeForStart(round.placement, resource.sid);
  if (nodeId === null || nodeId === resource.nodeId) return null;
  round.placement.assign(resource.sid, nodeId);
  const reason = `${node.name} was fenced, so its next start is on ${round.nameOf(nodeId)}`;
  return transition(resource, 'stopped', reason, { nodeId });
}

// ---- moving ----

function whileMigrating(resource: ServiceRecord, round: Round): Command | null {
  const { nodeId, targetId, targetBootId } = resource;
  const [host, target] = [round.nameOf(nodeId), round.nameOf(targetId)];
  const kept = evacuationOf(resource);
  if (isLost(resource, round))
    return transition(resource, 'fence', `${host} was lost during the move to ${target}`, { targetId, ...kept });
  const answer = round.answerOfHost(resource);
  if (answer?.outcome === 'running') {
    if (!isCalledBack(resource)) noteFailedTarget(resource, round.input);
    return stay(resource, round, answer.detail);
  }
  // Only its node knows whether the move has begun. It gives up by itself if the target is not ready in time.
  if (answer?.outcome !== 'left') return null;
  if (answer.hasVanished && round.answerOfTarget(resource)?.hasArrived !== true) return awaitArrival(resource, round);
  if (provedDead(round.state, targetId, targetBootId))
    return transition(resource, 'recovery', `${target} was fenced after the move from ${host}`, { nodeId: targetId });
  // Its new node probes it before doing anything else.
  const reason = isCalledBack(resource) ? 'it had already left when its move was cancelled' : resource.reason;
  const pause = resumeAtArrival(resource, answer);
  return resume(resource, reason, { failedMoves: 0, ...arrivalOn(resource, targetId), ...kept, ...pause });
}

/** The move has failed, and the resource is still running on its node. */
function stay(resource: ServiceRecord, round: Round, detail: string): Command {
  const memo = { failedMoves: resource.failedMoves + 1, ...arrivalOn(resource, resource.nodeId) };
  const what = isCalledBack(resource) ? 'was cancelled' : `failed: ${detail}`;
  return resume(resource, `its move to ${round.nameOf(resource.targetId)} ${what}`, { ...memo, ...noResume(resource) });
}

function whileRelocating(resource: ServiceRecord, round: Round): Step {
  if (isLost(resource, round)) return fence(resource, round);
  const { sid, targetId } = resource;
  const answer = round.answerOfHost(resource);
  if (answer === undefined || (answer.outcome !== 'stopped' && endsWithItsNode(resource, round))) return null;
  if (answer.outcome === 'running') return stay(resource, round, answer.detail);
  if (answer.outcome !== 'stopped') return transition(resource, 'error', answer.detail, evacuationOf(resource));
  if (!isWanted(resource)) return transition(resource, 'stopped', asRequested(resource), { nodeId: targetId });
  if (resource.isProbing && awaitedProbes(resource, round).length > 0) return null;
  const wait = (reason: string, changes?: Changes): Command => transition(resource, 'request_start', reason, changes);
  const strayOn = round.strays.get(sid);
  if (strayOn !== undefined) return wait(foundOn(strayOn, round));
  if (answer.hasVanished)
    return wait(vanishedFrom(resource, round), { nodeId: targetId, ...vanishingOf(resource, round) });
  assert(targetId !== null, `${sid} is relocated without a target`);
  const nextId = (): number | null => (objectionToRequest(round.placement, sid, targetId) ? resource.nodeId : targetId);
  return {
    cause: 'arrival',
    resource,
    targetId,
    // Minutes pass after a kill, in which the target may have become degraded too.
    ...(wasEvacuated(resource) && { urgency: 'down' }),
    reason: () => resource.reason,
    otherwise: (reason) => wait(reason, { nodeId: nextId(), ...evacuationOf(resource) }),
  };
}

// ---- its node is lost ----

function whileFencing(resource: ServiceRecord, round: Round): Command | null {
  const isHostDead = provedDead(round.state, resource.nodeId, resource.bootId);
  if (resource.targetBootId !== null) return whileFencingBoth(resource, round, isHostDead);
  if (isHostDead) return recover(resource, round);
  if (isWithdrawn(resource, round))
    return {
      ...transition(resource, 'recovery', `${round.nameOf(resource.nodeId)} has released it`),
      isWithdrawn: true,
    };
  const node = round.nodeOf(resource.nodeId);
  const isBack = node?.state === 'online' && node.bootId === resource.bootId && round.input.members.has(node.nodeId);
  return isBack ? resume(resource, `${node.name} came back before it was fenced`) : null;
}

function recover(resource: ServiceRecord, round: Round): ReturnType<typeof transition> {
  return transition(resource, 'recovery', `${round.nameOf(resource.nodeId)} was fenced`);
}

/**
 * The node was lost during a move, so the resource may be on either node. Each of them has to be proved dead, or to
 * report whether the resource is running there.
 */
function whileFencingBoth(resource: ServiceRecord, round: Round, isHostDead: boolean): Command | null {
  const { nodeId, targetId, targetBootId } = resource;
  const isTargetDead = provedDead(round.state, targetId, targetBootId);
  // The target of a move withdraws only when nothing can arrive any more (node/heartbeat-disk/isolation.ts).
  const isTargetAbsent = !isTargetDead && round.nodeOf(targetId)?.state !== 'online';
  if (isHostDead && isTargetAbsent && hasWithdrawnFrom(resource, targetId, targetBootId, round))
    return { ...recover(resource, round), isWithdrawn: true };
  const onHost = isHostDead ? 'stopped' : round.answerOfHost(resource)?.outcome;
  const onTarget = isTargetDead ? 'stopped' : round.answerOfTarget(resource)?.outcome;
  if (onTarget === 'running' && onHost === 'stopped') {
    const changes = { ...arrivalOn(resource, targetId), ...evacuationOf(resource) };
    return resume(resource, `its move to ${round.nameOf(targetId)} was complete`, changes);
  }
  if (onTarget !== 'stopped') return null;
  if (isHostDead) return recover(resource, round);
  if (round.nodeOf(nodeId)?.state !== 'online' || onHost === undefined) return null;
  // It may have arrived since the target answered. As after any move, the target probes it before it starts it.
  if (onHost === 'stopped' && !isTargetDead) {
    const changes = { ...arrivalOn(resource, targetId), ...evacuationOf(resource) };
    return resume(resource, `${round.nameOf(nodeId)} came back before it was fenced, and it has left`, changes);
  }
  return resume(resource, `${round.nameOf(nodeId)} came back before it was fenced`, noResume(resource));
}

function whileRecovering(resource: ServiceRecord, round: Round): Step {
  if (isToBeIgnored(resource)) return ignore(resource);
  if (round.state.disarm?.phase === 'disarmed') return null;
  if (!isWanted(resource)) {
    const nextId = resource.requested === 'stopped' ? nodeForStart(round.placement, resource.sid) : null;
    const nodeId = nextId ?? resource.nodeId;
    return transition(resource, 'stopped', `${resource.reason}; ${asRequested(resource)}`, { nodeId });
  }
  const strayOn = round.strays.get(resource.sid);
  if (strayOn !== undefined) return adopt(resource, strayOn, round);
  // The power failed before the shutdown had stopped it.
  if (awaitsItsNode(resource, round)) return transition(resource, 'stopped', shutDownReason);
  // Only `request_start` makes all nodes probe it.
  if (resource.hasVanished) return transition(resource, 'stopped', vanishedFrom(resource, round));
  if (awaitedProbes(resource, round).length > 0) keepTurn(resource, round);
  return startIntent(resource, round);
}

// ---- left alone ----

function whileFrozen(resource: ServiceRecord, round: Round): Command | null {
  if (round.state.disarm !== null) return null;
  const { sid, nodeId, bootId } = resource;
  const node = round.nodeOf(nodeId);
  const name = round.nameOf(nodeId);
  const isDead = provedDead(round.state, nodeId, bootId);
  // Its node is shutting down, and has not stopped it yet. Its requirements wait for that.
  const lacking = runsOnIgnored(resource, round) ? null : round.lostRequirement(resource);
  const lost = round.hostOf(resource) && (lacking ?? interruptedRequirement(resource, round));
  if (lost) return transition(resource, 'request_stop', lost);
  const strayOn = round.strays.get(sid);
  // It was migrated just before its node went down. That node must not start it when it is back.
  if (strayOn !== undefined && isDead) return transition(resource, 'recovery', foundOn(strayOn, round));
  const heartbeat = round.input.members.get(nodeId ?? 0);
  if (heartbeat === undefined) {
    if (resource.removing && isDead) return transition(resource, 'recovery', `${name} runs nothing`);
    const limitS = freezeLimitOf(round.state);
    // The timer runs without a limit too, because one may be set later.
    const frozenMs = round.ageMs(resource);
    if (limitS === null || frozenMs < limitS * 1_000 || node?.unprotected) return null;
    return transition(resource, isDead ? 'recovery' : 'fence', `${name} did not return within ${limitS} s`);
  }
  const { mode, leaving } = heartbeat.lrm;
  const isManaging = mode === 'active' || (mode === 'maintenance' && !leaving);
  if (node?.state !== 'online' || heartbeat.bootId !== node.bootId || !isManaging || node.unprotected) return null;
  if (isToBeIgnored(resource)) return ignore(resource);
  // Only the old boot is proved dead. The new one may be running it, so it has to confirm the stop.
  if (isEvicted(resource, node.nodeId, round))
    return transition(resource, 'request_stop', `${name} has too little memory for its resources`);
  const thaw = resume(resource, `${name} is managing its resources again`);
  if (!isWanted(resource)) return thaw;
  // It may have been down for long. If a probe finds it elsewhere, its node does not start it (lrm/reconcile.ts).
  return reprobe(resource, round) ?? (resource.isProbing && awaitedProbes(resource, round).length > 0 ? null : thaw);
}

function whileIgnored(resource: ServiceRecord, round: Round): Command | null {
  if (resource.requested === 'ignored' || round.state.disarm !== null) return null;
  return transition(resource, 'request_start', 'it is managed again');
}
