/**
 * Moves of running resources: on an operator's request, because of a rule, to drain their node, or to balance the load.
 */

import { findMove, imbalance } from '../../placement/balancing.js';
import { headingFor, type PlacementNode } from '../../placement/context.js';
import { type NodeSelection, selectNode } from '../../placement/placement.js';
import { whyTooSmall } from '../../placement/reasons.js';
import { findRoom, needsNode, type RoomMoves } from '../../placement/room.js';
import type { Command, ServiceMemo, ServiceRecord } from '../../state/cluster-state.js';
import { waitsFor } from '../../state/dependencies.js';
import { type ServiceState, seeksNode } from '../../state/service-states.js';
import { lacksStorage } from '../health/faults.js';
import {
  ageInViewMs,
  ageMs,
  bundleOf,
  hostOf,
  isWanted,
  movesLive,
  nameOf,
  nodeOf,
  type Round,
  transition,
  wasEvacuated,
} from '../round.js';
import { resumeAtDeparture } from './pauses.js';
import { basesOf } from './requirements.js';

/** Delay before the manager retries a failed move. It doubles with each further failure. */
const failedMovePauseMs = 10_000;
const longestMovePauseMs = 900_000;
/**
 * A node that is being drained tries to migrate a resource live until its migrate timeout is over, or this many times.
 * Then it stops it, and another node starts it. Quick failures take about two minutes if the node is about to go down.
 * During maintenance, operators have more time to fix the cause, such as missing SSH keys.
 */
const movesTriedBeforeStop = { leaving: 4, maintenance: 8 } as const;

/**
 * When the first node of a preferred class is back, resources wait this long for the next one before they fail back.
 */
const othersReturnMs = 120_000;
/** A resource that runs apart from its colocated resources waits this long before it tries their node again. */
const forgiveMs = 120_000;

/**
 * The command that moves the resource: by live migration if its node supports that, otherwise by a stop and a start.
 */
export function moveTo(
  service: ServiceRecord,
  round: Round,
  targetId: number,
  reason: string,
  more: { readonly kind?: 'migrate' | 'relocate'; readonly memo?: Partial<ServiceMemo> } = {},
): Command {
  round.placement.move(service.sid, targetId);
  const host = hostOf(round, service);
  const basesHere = basesOf(service, round).filter(({ nodeId }) => nodeId === service.nodeId);
  const live = more.kind !== 'relocate' && [service, ...basesHere].every((each) => movesLive(each, host));
  const memo = { ...more.memo, ...(live && resumeAtDeparture(service, round)) };
  return transition(service, live ? 'migrate' : 'relocate', service.nodeId, reason, { targetId, memo });
}

// ---- moves that the operator has requested ----

/** Begins the requested move, together with the resources that a rule keeps on the same node, or drops the request. */
export function carryOutOrder(service: ServiceRecord, round: Round): Command | null {
  const { order } = service;
  if (order === null) return null;
  const obstacle = obstacleOn(service, round, order.nodeId) ?? missingStorage(service, round, order.nodeId);
  if (obstacle !== null) return dropOrder(service, obstacle);
  if (!service.running) return null;
  for (const mate of matesOf(service, round)) {
    if (mate.nodeId === order.nodeId || round.decided.has(mate.sid)) continue;
    const reason = `it is kept together with ${service.sid}, whose move was requested`;
    round.decided.add(mate.sid);
    round.commands.push(moveTo(mate, round, order.nodeId, reason, { kind: order.kind, memo: afterOrder(mate, round) }));
  }
  return moveTo(service, round, order.nodeId, `a move to ${nameOf(round, order.nodeId)} was requested`, {
    kind: order.kind,
    memo: afterOrder(service, round),
  });
}

/** A VM that arrives on hung storage would block libvirt there. Returns that as a clause, or null. */
function missingStorage(service: ServiceRecord, round: Round, nodeId: number): string | null {
  const user = [service, ...matesOf(service, round)].find(({ sid }) =>
    lacksStorage(round.input.loads, { sid, nodeId }),
  );
  return user === undefined ? null : `${nameOf(round, nodeId)} cannot read the storage of ${user.sid}`;
}

export function dropOrder({ sid, uid }: ServiceRecord, reason: string): Command {
  return { type: 'service-order-dropped', sid, expectUid: uid, reason };
}

/**
 * A requested move clears the record of failures. It also gives the resource a new home, unless it left the old one
 * only for maintenance that is still in progress.
 */
function afterOrder({ maintenanceNodeId }: ServiceRecord, round: Round): Partial<ServiceMemo> {
  const origin = maintenanceNodeId === null ? null : round.placement.node(maintenanceNodeId);
  return {
    failedMoves: 0,
    failedNodeIds: [],
    maintenanceNodeId: origin?.unavailable == null ? null : maintenanceNodeId,
  };
}

/** Returns the running resources that a rule keeps on the same node. */
function matesOf(service: ServiceRecord, round: Round): ServiceRecord[] {
  return bundleOf(service, round).filter(
    ({ sid, state, running }) => sid !== service.sid && state === 'started' && running,
  );
}

/** Returns the resources that a rule keeps on the same node and that are running or starting there. */
export function matesBeside(service: ServiceRecord, round: Round): ServiceRecord[] {
  return bundleOf(service, round).filter(
    ({ sid, state, nodeId }) =>
      sid !== service.sid && state === 'started' && nodeId === service.nodeId && !round.decided.has(sid),
  );
}

/** True if a resource that a rule keeps on the same node is on its way there. */
export function awaitsMate(service: ServiceRecord, round: Round): boolean {
  return bundleOf(service, round).some(
    ({ state, targetId }) => (state === 'migrate' || state === 'relocate') && targetId === service.nodeId,
  );
}

/** True if one of these running resources might not work on that node. A move that can wait must not take that risk. */
export function isRisky(parts: readonly ServiceRecord[], round: Round, targetId: number): boolean {
  const target = round.placement.node(targetId);
  return parts.some(({ sid }) => target?.doubtAboutJoining?.(sid) != null);
}

export function moveAlong(mates: readonly ServiceRecord[], round: Round, targetId: number, reason: string): void {
  for (const mate of mates) {
    round.decided.add(mate.sid);
    round.commands.push(moveTo(mate, round, targetId, reason, mate.running ? {} : { kind: 'relocate' }));
  }
}

/** Returns why the resource cannot be moved to that node, as a clause; null if it can. */
export function obstacleOn(service: ServiceRecord, round: Round, nodeId: number): string | null {
  const target = round.placement.node(nodeId);
  if (target === null) return `node ${nodeId} is unknown`;
  if (service.nodeId === nodeId) return `it is already on ${target.name}`;
  if (round.input.state.disarm !== null) return `the cluster is ${round.input.state.disarm.phase}`;
  if (target.unavailable !== null) return `${target.name} ${target.unavailable}`;
  return obstacleToPlace(service, round, target);
}

/** Returns how the rules or the memory limit keep the resource off that node, as a clause; null if they do not. */
export function obstacleToPlace(service: ServiceRecord, round: Round, target: PlacementNode): string | null {
  const { placement: context } = round;
  const bundle = context.bundle(service.sid);
  if (context.isKeptApart(bundle, target.nodeId)) {
    return `a rule keeps it apart from a resource that is on ${target.name}, or moving to or from it`;
  }
  return obstacleByRule(service, round, target) ?? whyTooSmall(context, service.sid, target);
}

function obstacleByRule({ sid }: ServiceRecord, round: Round, { name }: PlacementNode): string | null {
  const { choice } = round.placement.bundle(sid);
  const isAllowed = choice === null || choice.classes.some((names) => names.includes(name));
  return isAllowed ? null : `rule ${choice.ruleId} does not allow ${name}`;
}

// ---- moves that the manager initiates ----

/** Moves the resource if it should be on another node by now. */
export function settle(service: ServiceRecord, round: Round): Command | null {
  const { sid, nodeId } = service;
  if (!isWanted(service) || nodeId === null) return null;
  if (isPausing(service, round) && !isOutOfTime(service, round)) return null;
  if (round.input.state.disarm !== null) return null;
  const selection = destination(service, round);
  const host = round.placement.node(nodeId);
  const roomTargetId = host?.unavailable === null ? roomOf(round).moves.get(sid) : undefined;
  // Another resource may have been sent there since the moves were planned.
  if (roomTargetId !== undefined && obstacleOn(service, round, roomTargetId) === null) {
    return moveTo(service, round, roomTargetId, 'it makes room for a resource that no other node can take');
  }
  // A node that takes no new resources keeps those that it runs, unless it is being drained.
  if (selection.nodeId === nodeId || (!isToBeEmptied(service, round) && host?.unavailable != null)) return null;
  if (selection.nodeId === null) return host?.unavailable == null ? null : waitForNode(service, round);
  // It only follows a requirement on its own node.
  const base = basesOf(service, round).find((each) => headingOf(each, round) !== selection.nodeId);
  if (base !== undefined) return base.state === 'freeze' ? waitForNode(service, round) : null;
  if (host?.unavailable === null && returnsLater(service, round, selection.nodeId)) return null;
  return moveTo(service, round, selection.nodeId, reasonToMove(service, round, host, selection.reason), {
    kind: cannotWait(service, round) ? 'relocate' : 'migrate',
    memo: { maintenanceNodeId: originOf(service, round) },
  });
}

function headingOf({ sid }: ServiceRecord, { placement }: Round): number | null {
  const placed = placement.service(sid);
  return placed && headingFor(placed);
}

/**
 * Returns where the resource should be: the node that placement selects, unless one of its colocated resources fails to
 * start there. That colocated resource cannot follow, so this resource stays with it or joins it.
 */
function destination(service: ServiceRecord, round: Round): Pick<NodeSelection, 'nodeId' | 'reason'> {
  const { sid } = service;
  const mates = bundleOf(service, round).filter((mate) => mate.sid !== sid && isWanted(mate));
  const failedNodeIds = isForgiving(service, mates, round) ? [] : service.failedNodeIds;
  const selection = selectNode(round.placement, { sid, preference: 'none', failedNodeIds });
  const cannotFollowTo = (nodeId: number | null): ServiceRecord | undefined =>
    mates.find((mate) => nodeId !== null && nodeId !== mate.nodeId && mate.failedNodeIds.includes(nodeId));
  const bound = cannotFollowTo(selection.nodeId);
  if (bound === undefined) return selection;
  const isFit = ({ state, nodeId }: ServiceRecord): boolean =>
    state === 'started' &&
    nodeId !== null &&
    !failedNodeIds.includes(nodeId) &&
    round.placement.node(nodeId)?.unavailable === null &&
    (nodeId === service.nodeId || round.placement.node(nodeId)?.lacking.has(sid) === false) &&
    cannotFollowTo(nodeId) === undefined;
  // Its dependants start after it, so none of them may be here yet.
  const host = round.placement.node(service.nodeId ?? 0);
  const isBase = bound.requires.includes(sid) && host !== null && obstacleByRule(service, round, host) === null;
  const home = [...mates, ...(isBase ? [service] : [])].find(isFit);
  if (home === undefined) return selection;
  const reason = `it is kept together with ${bound.sid}, which fails to start on ${nameOf(round, selection.nodeId)}`;
  return { nodeId: home.nodeId, reason };
}

/**
 * True if the resource may move to a node where it once failed to start, because it runs apart from its colocated
 * resources. The cause may be gone, and a failed live migration does no harm.
 */
function isForgiving(service: ServiceRecord, mates: readonly ServiceRecord[], round: Round): boolean {
  const isApart = mates.some(({ state, nodeId }) => state === 'started' && nodeId !== service.nodeId);
  if (!isApart || service.failedNodeIds.length === 0 || !movesLive(service, hostOf(round, service))) return false;
  return ageMs(round.input.memory, service, round.input.nowMs) >= forgiveMs;
}

/**
 * True if the resource will move to a preferred node, but not yet. After a power cut, the nodes of a site come back one
 * by one, and the first must not get everything. Also, a waiting resource that can only start there goes first.
 */
function returnsLater(service: ServiceRecord, round: Round, targetId: number): boolean {
  const { input, placement } = round;
  const bundle = placement.bundle(service.sid);
  const { choice, separations } = bundle;
  const levelOf = (nodeId: number | null): number =>
    choice?.classes.findIndex((names) => names.includes(nameOf(round, nodeId))) ?? -1;
  const preferred = choice?.classes[levelOf(targetId)] ?? [];
  if (levelOf(targetId) >= levelOf(service.nodeId)) return false;
  // Colocated resources wait for each other. One that has stayed on the target would never follow, so the others go
  // there.
  const joinsMate = placement.mates(service.sid, bundle).has(targetId);
  if (!joinsMate && [service, ...matesBeside(service, round)].some(wasEvacuated)) return true;
  const isRival = (sid: string): boolean => separations.some(({ sids }) => sids.includes(sid));
  const needsTarget = (sid: string): boolean => needsNode(placement, placement.bundle(sid), targetId);
  if (separations.length > 0 && roomOf(round).waiting.some((sid) => isRival(sid) && needsTarget(sid))) return true;
  const isMissing = ({ name, nodeId, unavailable }: PlacementNode): boolean => {
    const node = nodeOf(round, nodeId);
    return preferred.includes(name) && unavailable !== null && node?.state !== 'gone' && node?.maintenance === false;
  };
  if (service.maintenanceNodeId !== null || !placement.nodes.some(isMissing)) return false;
  // The timer restarts with each node that comes back.
  return ageInViewMs(input.memory, service, input.nowMs) < othersReturnMs;
}

/** The waiting resources that rules keep apart from others, and what has to move so that they find a node. */
interface Room {
  readonly waiting: readonly string[];
  readonly moves: RoomMoves;
}

/** Computed once per round, on first use. */
const rooms = new WeakMap<Round, Room>();

function roomOf(round: Round): Room {
  const known = rooms.get(round);
  if (known !== undefined) return known;
  const room = findRoomIn(round);
  rooms.set(round, room);
  return room;
}

function findRoomIn(round: Round): Room {
  const { input, placement, services } = round;
  const isWaiting = (service: ServiceRecord): boolean =>
    seeksNode(service.state) && isWanted(service) && placement.bundle(service.sid).separations.length > 0;
  const waiting = services.filter((service) => isWaiting(service) && waitsFor(input.state, service) === null);
  const sids = [...waiting].sort((a, b) => b.priority - a.priority).map(({ sid }) => sid);
  // One at a time: the move in progress may be all that is needed.
  const isMoving = services.some(({ state }) => state === 'migrate' || state === 'relocate');
  if (sids.length === 0 || isMoving || input.unheard.size > 0) return { waiting: sids, moves: new Map() };
  const isMovable = (sid: string): boolean => {
    const service = input.state.services[sid];
    const isCalm = service?.state === 'started' && service.running && service.order === null;
    return isCalm && isWanted(service) && hostOf(round, service) !== undefined && !isPausing(service, round);
  };
  return { waiting: sids, moves: findRoom(placement, sids, isMovable) };
}

/** Says why the resource leaves its node, if that is not clear from why it prefers the other one. */
function reasonToMove(service: ServiceRecord, round: Round, host: PlacementNode | null, preference: string): string {
  if (host === null) return preference;
  const obstacle =
    host.unavailable === null ? obstacleByRule(service, round, host) : `${host.name} ${host.unavailable}`;
  return obstacle === null ? preference : `${obstacle}; ${preference}`;
}

/** True if its node is being drained, and has made enough attempts to migrate the resource live. */
function cannotWait(service: ServiceRecord, round: Round): boolean {
  const { failedMoves, nodeId } = service;
  if (isOutOfTime(service, round)) return true;
  if (hostOf(round, service)?.lrm.leaving === true || round.toReset?.nodeId === nodeId)
    return failedMoves >= movesTriedBeforeStop.leaving;
  return nodeOf(round, nodeId)?.maintenance === true && failedMoves >= movesTriedBeforeStop.maintenance;
}

function isOutOfTime(service: ServiceRecord, round: Round): boolean {
  return isToBeEmptied(service, round) && hostOf(round, service)?.lrm.outOfTime?.includes(service.sid) === true;
}

function isToBeEmptied(service: ServiceRecord, round: Round): boolean {
  const isToBeReset = round.toReset !== null && round.toReset.nodeId === service.nodeId;
  return (
    isToBeReset || nodeOf(round, service.nodeId)?.maintenance === true || hostOf(round, service)?.lrm.leaving === true
  );
}

/** No other node can take the resource. If its node shuts down, the resource stops with it and waits for its return. */
function waitForNode(service: ServiceRecord, round: Round): Command | null {
  if (hostOf(round, service)?.lrm.leaving !== true) return null;
  const reason = `${nameOf(round, service.nodeId)} is shutting down, and no other node can take it`;
  return transition(service, 'freeze', service.nodeId, reason);
}

/** Returns the node to which the resource returns after maintenance: the first one that it had to leave. */
export function originOf(service: ServiceRecord, round: Round): number | null {
  return service.maintenanceNodeId ?? (isToBeEmptied(service, round) ? service.nodeId : null);
}

/** True if the last move failed so recently that the next one has to wait. */
export function isPausing(service: ServiceRecord, round: Round): boolean {
  if (service.failedMoves === 0) return false;
  return ageMs(round.input.memory, service, round.input.nowMs) < pauseMs(service);
}

function pauseMs({ failedMoves }: ServiceRecord): number {
  return failedMoves === 0 ? 0 : Math.min(longestMovePauseMs, failedMovePauseMs * 2 ** (failedMoves - 1));
}

/**
 * Returns the maximum time until a move is retried; 0 if none has failed. Only the leader knows when the delay began.
 * This records nothing, because operators may ask at any time.
 */
export function pauseLeftMs(service: ServiceRecord, { input }: Round): number {
  const seen = input.memory.since.get(service.sid);
  const pausedMs = seen?.uid === service.uid ? input.nowMs - seen.atMs : 0;
  return Math.max(0, pauseMs(service) - pausedMs);
}

/**
 * Balances the load: one move at a time, once the imbalance has persisted and while nothing else starts or moves. The
 * next move waits until the loads show the effect of the last one.
 */
export function balance(round: Round): void {
  const { state, memory, nowMs } = round.input;
  const { options } = state;
  if (!options.autoRebalance || options.scheduler === 'basic' || state.disarm !== null || isAnythingUnderWay(round))
    return;
  if (options.scheduler === 'dynamic' && !areLoadsCurrent(round)) return;
  const now = imbalance(round.placement);
  if (now === null || now <= options.autoRebalanceThreshold) {
    memory.imbalancedSinceMs = null;
    return;
  }
  memory.imbalancedSinceMs ??= nowMs;
  if (nowMs - memory.imbalancedSinceMs < options.autoRebalanceHoldS * 1_000) return;
  memory.imbalancedSinceMs = null;
  const move = findMove(round.placement, options.autoRebalanceMethod, options.autoRebalanceMargin);
  for (const sid of move?.sids ?? []) {
    const service = state.services[sid];
    if (service === undefined || move === null) continue;
    round.commands.push(moveTo(service, round, move.targetNodeId, move.reason));
  }
}

/** True if every node has measured its load since a resource last started, stopped or moved anywhere. */
function areLoadsCurrent({ input, placement }: Round): boolean {
  return placement.available.every(({ nodeId }) => {
    const report = input.loads.get(nodeId);
    return report !== undefined && report.sinceIndex >= input.state.placedIndex;
  });
}

const statesUnderWay: ReadonlySet<ServiceState> = new Set(['migrate', 'relocate', 'fence', 'request_stop']);

function isAnythingUnderWay({ services }: Round): boolean {
  return services.some(
    ({ state, running }) => seeksNode(state) || statesUnderWay.has(state) || (state === 'started' && !running),
  );
}
