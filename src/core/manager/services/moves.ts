/** Why a running resource should move: an operator's request, a drain, a rule, or a better node. */

import type { PlacementContext, PlacementNode } from '../../placement/context.js';
import type { Reason } from '../../placement/filters.js';
import { evictionOf, vetoOf } from '../../placement/objections.js';
import { nodeForStart } from '../../placement/placement.js';
import { classOf, isOrigin, situationOf } from '../../placement/query.js';
import { findRoom, needsNode, type RoomMoves } from '../../placement/room.js';
import { nameOfChoice } from '../../placement/rules.js';
import type { Command, Order, ServiceMemo, ServiceRecord } from '../../state/cluster-state.js';
import { waitsFor } from '../../state/dependencies.js';
import { seeksNode } from '../../state/service-states.js';
import { resourceSettings } from '../../state/settings.js';
import { isWanted, movesLive, wasEvacuated } from '../input.js';
import { backOffLeftMs, failedRounds, failedTargetsOf } from '../planner/back-off.js';
import { type Intent, queryOf, type Step } from '../planner/intents.js';
import { isOutOfTime, mayBeRelocated } from '../planner/planner.js';
import type { Round } from '../round.js';
import { transition } from '../transitions.js';

/**
 * A node that is being drained tries to migrate a resource live until its migrate timeout is over, or this many times.
 * Then it stops it, and another node starts it. Quick failures take about two minutes if the node is about to go down.
 * During maintenance, operators have more time to fix the cause, such as missing SSH keys.
 */
export const movesTriedBeforeStop = { leaving: 4, maintenance: 8 } as const;
/** When the first node of a preferred class is back, resources wait this long for the next one before they fail back. */
const othersReturnMs = 120_000;
/** A resource that runs apart from its set waits this long before it tries a node where it has failed to start. */
const forgiveMs = 120_000;
/** A requested move waits at most this long for its target to check its storage, which counts as hung after 20 s. */
const checkWaitMs = 45_000;

// ---- moves that the operator has requested ----

/** Returns the requested move of the resource's set, or drops the request. */
export function requestedMove(resource: ServiceRecord, { kind, nodeId }: Order, round: Round): Step {
  const obstacle = whyRequestIsVoid(resource, nodeId, round);
  if (obstacle !== null) return dropRequest(resource, obstacle);
  if (!resource.running || awaitsCheck(resource, nodeId, round)) return null;
  return {
    cause: 'request',
    resource,
    targetId: nodeId,
    reason: () => `a move to ${round.nameOf(nodeId)} was requested`,
    reasonOfOthers: `it is kept together with ${resource.sid}, whose move was requested`,
    relocates: () => kind === 'relocate',
    memoOf: (member) => afterRequest(member, round),
    otherwise: (reason) => dropRequest(resource, reason),
  };
}

/** A node that has just booted may not know yet that it lacks the storage. The request is refused once it does. */
function awaitsCheck({ sid, uid }: ServiceRecord, nodeId: number, { placement, input }: Round): boolean {
  if (placement.node(nodeId)?.isUnchecked(sid) !== true) return false;
  return input.leader.inView.ageMs(`target of ${sid}`, `${uid} ${nodeId}`, input.nowMs) < checkWaitMs;
}

/** Returns why a request cannot be carried out, as a clause; null if it can. */
export function whyRequestIsVoid(resource: ServiceRecord, nodeId: number, round: Round): string | null {
  const { disarm } = round.state;
  if (resource.nodeId === nodeId) return `it is already on ${round.nameOf(nodeId)}`;
  if (disarm !== null) return `the cluster is ${disarm.phase}`;
  return round.input.unheard.has(nodeId) && resource.running
    ? null
    : (objectionToRequest(round.placement, resource.sid, nodeId)?.reason ?? null);
}

/** Returns why an operator cannot move the resource's set to that node. The agent that takes the request asks too. */
export function objectionToRequest(placement: PlacementContext, sid: string, nodeId: number): Reason | undefined {
  const node = placement.node(nodeId);
  if (node === null) return { reason: `node ${nodeId} is unknown` };
  const kind = placement.resource(sid)?.occupies ? 'move' : 'start';
  return vetoOf(situationOf(placement, { sid, kind, urgency: 'requested', targetId: nodeId }), node);
}

export function dropRequest({ sid, uid }: ServiceRecord, reason: string): Command {
  return { type: 'service-order-dropped', sid, expectUid: uid, reason };
}

/**
 * A requested move clears the record of failures. It also gives the resource a new home, unless it left the old one
 * only for maintenance that is still in progress.
 */
function afterRequest({ maintenanceNodeId }: ServiceRecord, { placement }: Round): Partial<ServiceMemo> {
  const isAway = placement.node(maintenanceNodeId)?.unavailable != null;
  return { failedMoves: 0, failedNodeIds: [], maintenanceNodeId: isAway ? maintenanceNodeId : null };
}

// ---- moves that the manager initiates ----

/** Returns why the running resource should be on another node by now; null if it should not. */
export function nextMove(resource: ServiceRecord, round: Round): Step {
  const host = round.placement.node(resource.nodeId);
  if (!isWanted(resource) || host === null) return null;
  // A node that takes no new resources keeps those that it runs, unless it is being drained.
  if (host.unavailable !== null) return round.isDrained(resource) ? drain(resource, host, round) : null;
  const targetId = roomOf(round).moves.get(resource.sid);
  const reason = (): string => 'it makes room for a resource that no other node can take';
  if (targetId !== undefined) return { cause: 'room', resource, targetId, reason };
  const eviction = evictionOf(round.placement, resource.sid, host);
  if (eviction !== null) {
    const intent: Intent = {
      cause: 'rule',
      resource,
      canWait: true,
      reason: (merit) => `${eviction.reason}; ${merit}`,
    };
    if (eviction.kind !== 'anti-affinity') return intent;
    const isStillNeeded = (): boolean => evictionOf(round.placement, resource.sid, host) !== null;
    return { ...intent, isStillNeeded, rank: -costOfLeaving(resource, host, round) };
  }
  const gathering = gatheringOf(resource, round);
  const failback = failbackOf(resource, host, round);
  if (gathering === null || failback === null) return gathering ?? failback;
  // Gathering first would move some members twice, but is the way back after a failback that has half failed.
  const hasFailed = round.membersOf(resource).some(({ failedMoves }) => failedMoves > 0);
  return hasFailed ? gathering : { ...failback, otherwise: () => gathering };
}

/**
 * Of the sets that a rule keeps apart, the cheapest leave until one is left. A set that is not where it belongs would move
 * anyway. After that, the number of interruptions counts, and then the priority. As a rank, any cost is below all
 * priorities, so sets that must leave for another reason go first.
 */
function costOfLeaving(resource: ServiceRecord, host: PlacementNode, round: Round): number {
  const set = round.placement.setOf(resource.sid);
  const members = round.membersOf(resource).filter(({ nodeId, running }) => running && nodeId === host.nodeId);
  const belongs = round.placement.classes(set.choice)[0]?.includes(host) && round.placement.placesOf(set).size === 1;
  const isInterrupted = (member: ServiceRecord): boolean => !movesLive(member, round.hostOf(member));
  const interruptions = !belongs && set.failback ? 0 : 1 + members.filter(isInterrupted).length;
  const { min, max } = resourceSettings.priority;
  const priority = Math.max(min, ...members.map((member) => member.priority));
  return (1 + interruptions) * (max - min + 1) + priority;
}

function drain(resource: ServiceRecord, { name, unavailable }: PlacementNode, round: Round): Step {
  // If its node shuts down, the resource stops with it and waits for its return.
  const waitForNode = (): Step =>
    round.hostOf(resource)?.lrm.leaving === true
      ? transition(resource, 'freeze', `${name} is shutting down, and no other node can take it`)
      : null;
  if (round.basesOf(resource).some(({ state }) => state === 'freeze')) return waitForNode();
  return {
    cause: 'drain',
    resource,
    canWait: !round.isNodeLeaving(resource),
    reason: (merit) => `${name} ${unavailable?.reason}; ${merit}`,
    relocates: (member, targetId) => cannotWait(member, targetId, round),
    otherwise: waitForNode,
  };
}

/** True if enough live migrations have failed. Untried targets are selected first, so all have had their turn by then. */
function cannotWait(member: ServiceRecord, targetId: number, round: Round): boolean {
  if (!mayBeRelocated(member, round)) return false;
  if (isOutOfTime(member, round)) return true;
  return attemptsLeft(member, round) === 0 && failedTargetsOf(round.input, member.sid).includes(targetId);
}

/** Returns how many more live migrations may fail before a resource that `mayBeRelocated` is stopped. */
export function attemptsLeft(member: ServiceRecord, round: Round): number {
  const tries = movesTriedBeforeStop[round.isNodeLeaving(member) ? 'leaving' : 'maintenance'];
  return Math.max(0, tries - failedRounds(member, round.input));
}

/** Brings together a set that runs on several nodes. */
function gatheringOf(resource: ServiceRecord, round: Round): Intent | null {
  const { placement } = round;
  if (placement.placesOf(placement.setOf(resource.sid)).size < 2) return null;
  const active = round.membersOf(resource).filter(({ sid }) => placement.resource(sid)?.isActive);
  if (active.every(({ nodeId, targetId }) => (targetId ?? nodeId) === resource.nodeId)) return null;
  // The cause of a failed start may be gone, and a failed live migration does no harm.
  const isForgiven = (member: ServiceRecord): boolean =>
    movesLive(member, round.hostOf(member)) && round.ageMs(member) >= forgiveMs;
  const excludes = ({ nodeId, name }: PlacementNode): string | null => {
    const isBarred = (member: ServiceRecord): boolean =>
      (member.targetId ?? member.nodeId) !== nodeId && member.failedNodeIds.includes(nodeId) && !isForgiven(member);
    const failed = active.find(isBarred);
    return failed === undefined ? null : `${failed.sid} has failed to start on ${name}`;
  };
  return { cause: 'gathering', resource, isSticky: true, excludes };
}

/** Returns to a node that a rule prefers, or that the set has left for maintenance. */
function failbackOf(resource: ServiceRecord, host: PlacementNode, round: Round): Intent | null {
  const set = round.placement.setOf(resource.sid);
  const isInBestClass = round.placement.classes(set.choice)[0]?.includes(host);
  if (!set.failback || (isInBestClass && resource.maintenanceNodeId === null)) return null;
  const excludes = (node: PlacementNode): string | null => {
    const gain = classOf(set, host) - classOf(set, node);
    if (gain > 0) return whyFailbackWaits(resource, node, round);
    const returns = gain === 0 && node !== host && node.nodeId === resource.maintenanceNodeId;
    const isShared = returns && isOrigin(situationOf(round.placement, queryOf(intent)), node.nodeId);
    return isShared ? null : `${node.name} is no better than ${host.name}`;
  };
  const reason = (merit: string, targetId: number): string => {
    const name = round.nameOf(targetId);
    const isPreferred = classOf(set, { name }) < classOf(set, host) && targetId !== resource.maintenanceNodeId;
    return isPreferred && set.choice ? `${nameOfChoice(set.choice)} prefers ${name} to ${host.name}` : merit;
  };
  const intent: Intent = { cause: 'failback', resource, excludes, reason };
  return intent;
}

/**
 * After a power cut, the nodes of a site come back one by one, and the first must not get everything. Also, a waiting
 * resource that can only start there goes first.
 */
function whyFailbackWaits(resource: ServiceRecord, target: PlacementNode, round: Round): string | null {
  const { placement } = round;
  const set = placement.setOf(resource.sid);
  // A member that has stayed on the target would never follow, so the others go there.
  if (!placement.placesOf(set).has(target.nodeId) && round.membersOf(resource).some(wasEvacuated))
    return 'it stays for an hour after an evacuation';
  const needsTarget = (sid: string): boolean =>
    set.antiAffinities.some(({ sids }) => sids.includes(sid)) && needsNode(placement, placement.setOf(sid), target);
  const waiting = roomOf(round).waiting.find(needsTarget);
  if (waiting !== undefined) return `${waiting} can only start on ${target.name}`;
  const isMissing = (node: PlacementNode): boolean =>
    classOf(set, node) === classOf(set, target) &&
    node.unavailable !== null &&
    node.unavailable.kind !== 'idle' &&
    round.nodeOf(node.nodeId)?.maintenance === false;
  const missing = resource.maintenanceNodeId === null ? placement.nodes.find(isMissing) : undefined;
  // The timer restarts with each node that comes back.
  const waits = missing !== undefined && round.ageInViewMs(resource) < othersReturnMs;
  return waits ? `${missing.name} may be back in a moment too` : null;
}

/** The waiting resources that rules keep apart from others, and what has to move so that they find a node. */
interface Room {
  readonly waiting: readonly string[];
  readonly moves: RoomMoves;
}

function roomOf(round: Round): Room {
  return round.once('room', () => findRoomIn(round));
}

function findRoomIn(round: Round): Room {
  const { state, placement, pending } = round;
  const isKeptApart = ({ sid }: ServiceRecord): boolean => placement.setOf(sid).antiAffinities.length > 0;
  const waiting = pending
    .filter((each) => seeksNode(each.state) && isWanted(each) && isKeptApart(each) && waitsFor(state, each) === null)
    .sort((a, b) => b.priority - a.priority)
    .map(({ sid }) => sid);
  // The move in progress may be all that is needed.
  if (round.moving > 0) return { waiting, moves: new Map() };
  // Its old node may be just the one to which another resource has to move.
  for (const sid of waiting) if (nodeForStart(placement, sid) === null) placement.expectNowhere(sid);
  return { waiting, moves: findRoom(placement, waiting, (sid) => isSteady(state.services[sid], round)) };
}

/** True if the resource runs as requested on a node in normal operation, and no move of it is pending or backing off. */
export function isSteady(resource: ServiceRecord | undefined, round: Round, longestDelayMs?: number): boolean {
  if (resource?.state !== 'started' || !resource.running || resource.order !== null || !isWanted(resource))
    return false;
  return (
    round.steadyBoots.get(resource.nodeId ?? 0) === resource.bootId &&
    backOffLeftMs(resource, round.input, longestDelayMs) === 0
  );
}
