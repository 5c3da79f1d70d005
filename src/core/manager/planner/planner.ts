/**
 * Turns intents into commands, the most urgent first. Each takes the earlier ones into account. No other code begins a
 * move, or selects the node for a start. See ../../placement/README.md.
 */

import { assert } from '../../errors.js';
import { sometimes } from '../../marks.js';
import { type NodeSelection, selectNode } from '../../placement/placement.js';
import type { Urgency } from '../../placement/query.js';
import type { Command, ServiceRecord } from '../../state/cluster-state.js';
import { isToBeKilled, mayRestartForMaintenance } from '../../state/cluster-state.js';
import { allRequirementsOf, prioritiesOf, waitsFor } from '../../state/dependencies.js';
import { seeksNode } from '../../state/service-states.js';
import { unacceptedOf } from '../../state/unstored.js';
import { isWanted, movesLive } from '../input.js';
import { limitsMemory } from '../memory/limit.js';
import type { Round } from '../round.js';
import { resumeAtDeparture } from '../services/pauses.js';
import { keepsNodeWhileProbed, reprobe } from '../services/probes.js';
import { arrivalOn, evacuationOf, forcedReason, transition } from '../transitions.js';
import { backOffLeftMs } from './back-off.js';
import { type Cause, causes, type Intent, isIntent, queryOf, type Step } from './intents.js';
import { overrideReservations, reserveMemory } from './reservations.js';
import { awaitsOnlyItsTurn, whyStartWaits } from './start-gate.js';

const byUrgency: readonly Urgency[] = ['down', 'requested', 'must-leave', 'should-leave', 'joining', 'optional'];

/**
 * The orders that are tried when memory is short. Among equals, both place the sets that need the most memory first. The
 * second also lets one that waits for another reserve its memory before the smaller ones start.
 */
export const packings = ['ready-first', 'largest-first'] as const;
export type Packing = (typeof packings)[number];

export function plan(intents: readonly Intent[], round: Round, packing?: Packing): void {
  if (intents.length === 0) return;
  const { state, placement } = round;
  const resources = intents.map(({ resource }) => resource);
  const priorityOf = prioritiesOf(resources, state);
  const moves = intents.filter(({ cause }) => causes[cause].kind === 'move');
  const movingSets = new Set(moves.map(({ resource }) => placement.setOf(resource.sid)));
  const ranked = intents.map((intent) => {
    const { cause, resource } = intent;
    const row: Cause = causes[cause];
    const isStart = row.kind === 'start';
    if (isStart) reserveMemory(resource, round, false);
    const mayWait = isStart && packing !== 'largest-first' && resource.requires.length > 0;
    const waits = mayWait && waitsFor(state, resource) !== null;
    const size = packing === undefined ? 0 : placement.memoryOfSetBytes(resource.sid);
    // A start must not join a base that is about to leave.
    const isLast = isStart && round.basesOf(resource).some(({ sid }) => movingSets.has(placement.setOf(sid)));
    const urgency = isLast ? byUrgency.length : isStart ? 0 : byUrgency.indexOf(row.urgency);
    // Only one of these is carried out, and their cause has chosen the order.
    const priority = row.limit === 'one' ? 0 : (intent.rank ?? priorityOf(resource));
    return { intent, urgency, priority, waits: Number(waits), size };
  });
  // The sort is stable, so equals keep the order in which they were given.
  ranked.sort((a, b) => a.urgency - b.urgency || b.priority - a.priority || a.waits - b.waits || b.size - a.size);
  const holders = ranked.map(({ intent }) => intent.resource).filter(({ sid }) => placement.bookedNodeOf(sid) !== null);
  for (const { intent, priority } of ranked) {
    const lower = causes[intent.cause].kind === 'start' ? holders.filter((each) => priorityOf(each) < priority) : [];
    round.attempt(intent.resource.sid, () => {
      const overridden = overrideReservations(intent.resource, lower, round);
      carryOut(intent, round);
      for (const holder of overridden) reserveMemory(holder, round, false);
    });
  }
}

/** Returns the node that the planner would select for the intent now. It changes nothing. */
export function selectFor(intent: Intent, { placement }: Round): NodeSelection {
  return selectNode(placement, queryOf(intent));
}

function carryOut(intent: Intent, round: Round): void {
  const { cause, resource } = intent;
  const isStart = causes[cause].kind === 'start';
  if (cause !== 'reservation' && !round.decided.has(resource.sid) && !isPostponed(causes[cause], round)) {
    const step = isStart ? planStart(intent, round) : planMove(intent, round);
    if (isIntent(step)) carryOut(step, round);
    else if (step !== null) round.decide(resource.sid, step);
  }
  if (!isStart || !limitsMemory(round.state)) return;
  reserveMemory(resource, round, true);
  for (const member of round.membersOf(resource))
    if (member.requires.includes(resource.sid)) reserveMemory(member, round, false);
}

function isPostponed({ ignoresDisarm, ignoresUnheard, limit }: Cause, { input, moving }: Round): boolean {
  if (input.state.disarm !== null && !ignoresDisarm) return true;
  return (input.unheard.size > 0 && !ignoresUnheard) || (limit === 'one' && moving > 0);
}

// ---- starts ----

function planStart(intent: Intent, round: Round): Step {
  const { resource } = intent;
  const waits = whyStartWaits(resource, round);
  if (waits !== null) {
    const keepsNode = intent.cause === 'failover' || keepsNodeWhileProbed(resource, round);
    if (keepsNode && awaitsOnlyItsTurn(resource, round)) keepPlace(intent, round);
    return intent.otherwise?.(waits) ?? null;
  }
  const selection = keptPlace(intent, round) ?? selectStart(intent, round);
  round.input.leader.keptPlaces.delete(resource.sid);
  const { nodeId, reason, lacksMemory } = selection;
  round.starts.set(resource.sid, selection);
  if (nodeId === null) {
    if (lacksMemory) sometimes('memory-short');
    if (lacksMemory) round.withoutRoom.add(resource.sid);
    return intent.otherwise?.(reason) ?? null;
  }
  const probe = resource.state === 'relocate' ? null : reprobe(resource, round);
  if (probe !== null) {
    if (intent.cause === 'failover') round.input.leader.keptPlaces.set(resource.sid, selection);
    round.placement.assign(resource.sid, nodeId);
    round.noteBoot(resource.sid);
    return probe;
  }
  const isSpread = resource.state === 'request_start' && !intent.isSticky && (resource.nodeId ?? nodeId) !== nodeId;
  if (!isSpread) return assignment(resource, round, nodeId, intent.reason?.(reason, nodeId) ?? reason);
  round.placement.assign(resource.sid, nodeId);
  return transition(resource, 'request_start_balance', reason, { nodeId });
}

/** Probes and boots end in any order. The starts and moves that overtake this one leave it the node that the forecast has named. */
function keepPlace(intent: Intent, round: Round): void {
  const { sid } = intent.resource;
  const selection = keptPlace(intent, round) ?? selectStart(intent, round);
  round.input.leader.keptPlaces.set(sid, selection);
  if (selection.nodeId !== null) round.placement.assign(sid, selection.nodeId);
}

/** Returns the node that was kept for the resource, unless a filter objects to it by now. */
function keptPlace(intent: Intent, round: Round): NodeSelection | null {
  const { placement, input } = round;
  const { sid } = intent.resource;
  const kept = input.leader.keptPlaces.get(sid);
  if (kept?.nodeId == null || placement.placesOf(placement.setOf(sid)).size > 0) return null;
  const { nodeId } = selectFor({ ...intent, targetId: kept.nodeId, urgency: 'optional' }, round);
  return nodeId === null ? null : kept;
}

/** A resource that requires members of its set has no choice of node. Call this only when they are running. */
export function selectStart(intent: Intent, round: Round): NodeSelection {
  const bases = round.basesOf(intent.resource);
  const [base] = bases;
  if (base === undefined || base.nodeId === null) return selectFreely(confined(intent, round), round);
  const beside = `it has to run together with ${base.sid} on ${round.nameOf(base.nodeId)}`;
  const targetId = intent.targetId ?? base.nodeId;
  const apart = bases.find(({ nodeId, state }) => nodeId !== targetId || state === 'migrate');
  if (apart !== undefined) {
    const reason = `it requires ${apart.sid}, which is not on ${round.nameOf(apart.targetId ?? targetId)} yet`;
    return { nodeId: null, reason, lacksMemory: false };
  }
  const selection = selectFor({ ...intent, targetId, isConfined: true }, round);
  return { ...selection, reason: selection.nodeId === null ? `${beside}, but ${selection.reason}` : beside };
}

function selectFreely(intent: Intent, round: Round): NodeSelection {
  const targetId = intent.targetId === undefined ? round.packed?.get(intent.resource.sid) : undefined;
  const packed = targetId === undefined ? null : selectFor({ ...intent, targetId }, round);
  if (packed?.nodeId == null) return selectFor(intent, round);
  return { ...packed, reason: `with it on ${round.nameOf(packed.nodeId)}, all waiting resources fit into memory` };
}

/** What cannot leave its node starts there, even in maintenance. A blocker that ends by itself is worth waiting for. */
function confined(intent: Intent, { placement }: Round): Intent {
  const { sid } = intent.resource;
  if (intent.targetId !== undefined) return intent;
  const newest = placement.node(unacceptedOf(intent.resource)?.nodeId ?? null);
  if (newest?.unavailable?.kind === 'maintenance') return { ...intent, targetId: newest.nodeId, isConfined: true };
  const host = placement.blockingNode(sid);
  const isLasting = host?.migrationBlockers?.get(sid)?.remedy !== undefined;
  return isLasting ? { ...intent, targetId: host.nodeId, isConfined: true } : intent;
}

/** Returns the command that has the node start the resource, or adopt it. */
export function assignment(resource: ServiceRecord, round: Round, nodeId: number, reason: string): Command {
  assert(seeksNode(resource.state) || resource.state === 'relocate', `${resource.sid} is started in ${resource.state}`);
  round.placement.assign(resource.sid, nodeId);
  round.noteBoot(resource.sid);
  const force = wasForcedOff(resource, round) && ({ wasForced: true } as const);
  const changes = { ...arrivalOn(resource, nodeId), ...evacuationOf(resource), ...force };
  return transition(resource, 'started', force ? forcedReason(reason) : reason, changes);
}

/** The reason for the kill of a VM on hung storage says that already. */
function wasForcedOff(resource: ServiceRecord, round: Round): boolean {
  return resource.state === 'relocate' && !isToBeKilled(resource) && round.answerOfHost(resource)?.wasForced === true;
}

// ---- moves ----

/** Records the moves of all members itself. Returns what happens instead if there is no node. */
function planMove(intent: Intent, round: Round): Step {
  const { resource } = intent;
  assert(resource.state === 'started', `${resource.sid} is moved in ${resource.state}`);
  const cause: Cause = causes[intent.cause];
  if (intent.isStillNeeded?.() === false || mustWait(intent, round.membersOf(resource), round)) return null;
  const { nodeId: targetId, reason } = selectFor(intent, round);
  if (targetId === null) return intent.otherwise?.(reason) ?? null;
  // The other members have their own intents to come here.
  if (targetId === resource.nodeId) return null;
  assert(round.placement.node(targetId)?.unavailable === null, `${resource.sid} is moved to an unavailable node`);
  const movers = moversOf(intent, targetId, round);
  const hasGivenUpMigrating =
    intent.cause === 'drain' && resource.failedMoves > 0 && ![...movers.values()].includes(true);
  if (hasGivenUpMigrating && !intent.isOffline) return { ...intent, isOffline: true, relocates: () => true };
  // Only now is it known who would be stopped. The filters then keep a VM where its newest state is, unless its node fails it.
  const losesState = [...movers].some(([member, isLive]) => !isLive && unacceptedOf(member) !== undefined);
  if (losesState && !intent.isOffline && intent.cause !== 'evacuation') return { ...intent, isOffline: true };
  const lost = movers.has(resource) ? null : round.lostRequirement(resource);
  if (lost !== null) return intent.otherwise?.(lost) ?? null;
  // A set that is larger than the limit moves when nothing else does.
  const isOverLimit = round.moving > 0 && round.moving + movers.size > round.state.options.maxWorkers;
  if (cause.limit === 'workers' && isOverLimit) return null;
  const own = intent.reason?.(reason, targetId) ?? reason;
  for (const [member, isLive] of movers) {
    assert(member.nodeId !== targetId, `${member.sid} is moved to its own node`);
    round.placement.move(member.sid, targetId);
    round.moving++;
    const pause = isLive ? resumeAtDeparture(member, round) : {};
    const changes = { targetId, maintenanceNodeId: round.originOf(member), ...intent.memoOf?.(member), ...pause };
    const why = member.sid === resource.sid ? own : (intent.reasonOfOthers ?? own);
    round.decide(member.sid, transition(member, isLive ? 'migrate' : 'relocate', why, changes));
  }
  return null;
}

function mustWait(intent: Intent, members: readonly ServiceRecord[], round: Round): boolean {
  const { backsOff, scouts, urgency }: Cause = causes[intent.cause];
  if (!backsOff || members.some((member) => isOutOfTime(member, round))) return false;
  return members.some((member) => {
    const isMoving = member.state !== 'relocate' && round.placement.resource(member.sid)?.targetNodeId != null;
    if (isMoving) return scouts && member.failedMoves > 0;
    if (member.state !== 'started') return false;
    // One that is still starting would be left behind.
    if (!member.running && urgency !== 'must-leave' && urgency !== 'joining') return true;
    return backOffLeftMs(member, round.input, intent.longestDelayMs) > 0;
  });
}

/** Returns the members that move now, each with whether it migrates live. A base comes before its dependants. */
function moversOf(intent: Intent, targetId: number, round: Round): Map<ServiceRecord, boolean> {
  const { interruptsStarts, scouts }: Cause = causes[intent.cause];
  const movers = new Map<ServiceRecord, boolean>();
  const depthOf = (member: ServiceRecord): number => allRequirementsOf(round.state, member).length;
  for (const member of round.membersOf(intent.resource).sort((a, b) => depthOf(a) - depthOf(b))) {
    const { sid, state, nodeId, running } = member;
    const [host, bases] = [round.hostOf(member), round.basesOf(member)];
    if (state !== 'started' || nodeId === targetId || host === undefined || round.decided.has(sid)) continue;
    const staysBehind = (base: ServiceRecord): boolean =>
      !movers.has(base) && (base.targetId ?? base.nodeId) !== targetId;
    if (!isWanted(member) || (!running && !interruptsStarts)) continue;
    // After a failed start the member is not running, so it may go ahead of its base.
    if (running && bases.some(staysBehind)) continue;
    const isInterrupted = bases.some((base) => !(movers.get(base) ?? base.state !== 'relocate'));
    const isLive = running && !isInterrupted && movesLive(member, host) && !intent.relocates?.(member, targetId);
    // Without its requirement, it could not be started again.
    if (isLive || !running || round.lostRequirement(member) === null) movers.set(member, isLive);
  }
  const hasFailed = ([member, isLive]: [ServiceRecord, boolean]): boolean =>
    isLive && member.failedMoves > 0 && round.basesOf(member).length === 0;
  return scouts && [...movers].some(hasFailed) ? new Map([...movers].filter(hasFailed)) : movers;
}

/** True if the resource is stopped once it has failed to migrate live. A node that is about to go down cannot wait. */
export function mayBeRelocated(resource: ServiceRecord, round: Round): boolean {
  const waits = !mayRestartForMaintenance(round.state, resource) || unacceptedOf(resource) !== undefined;
  return waits ? round.isNodeLeaving(resource) : round.isDrained(resource);
}

/** True if it has to leave its node, and its migrate timeout is over. */
export function isOutOfTime(resource: ServiceRecord, round: Round): boolean {
  return mayBeRelocated(resource, round) && round.hostOf(resource)?.lrm.outOfTime?.includes(resource.sid) === true;
}
