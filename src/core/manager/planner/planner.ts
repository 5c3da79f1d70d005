/**
 * Turns intents into commands, the most urgent first. Each takes the earlier ones into account. No other code begins a
 * move, or selects the node for a start. See ../../placement/README.md.
 */

import { assert } from '../../errors.js';
import { typeOf } from '../../names.js';
import type { NodeSelection } from '../../placement/placement.js';
import { selectNode } from '../../placement/placement.js';
import type { Urgency } from '../../placement/query.js';
import type { Command, ServiceRecord } from '../../state/cluster-state.js';
import { allRequirementsOf, lostRequirement, prioritiesOf, waitsFor } from '../../state/dependencies.js';
import { seeksNode } from '../../state/service-states.js';
import { isWanted, movesLive } from '../input.js';
import { limitsMemory } from '../memory/limit.js';
import type { Round } from '../round.js';
import {
  basesOf,
  decideOn,
  evacuationOf,
  forgetOrigin,
  hostOf,
  isDrained,
  membersOf,
  nameOf,
  originOf,
  transition,
} from '../round.js';
import { resumeAtDeparture } from '../services/pauses.js';
import { backOffLeftMs } from './back-off.js';
import type { Cause, Intent, Step } from './intents.js';
import { causes, isIntent, queryOf } from './intents.js';
import { reserveMemory } from './reservations.js';
import { whyStartWaits } from './start-gate.js';

const byUrgency: readonly Urgency[] = ['down', 'requested', 'must-leave', 'should-leave', 'joining', 'optional'];

/** @param largestFirst among equals, the sets that need the most memory are placed first */
export function plan(intents: readonly Intent[], round: Round, largestFirst = false): void {
  const { state, attempt = (_, decision) => decision() } = round.input;
  const priorityOf = prioritiesOf(
    intents.map(({ resource }) => resource),
    state,
  );
  const movingSets = new Set(
    intents.flatMap(({ cause, resource }) =>
      causes[cause].kind === 'move' ? round.placement.setOf(resource.sid) : [],
    ),
  );
  const ranked = intents.map((intent) => {
    const { cause, resource } = intent;
    const row: Cause = causes[cause];
    const isStart = row.kind === 'start';
    if (isStart) reserveMemory(resource, round, false);
    const waits = isStart && resource.requires.length > 0 && waitsFor(state, resource) !== null;
    const size = largestFirst ? round.placement.memoryOfSetBytes(resource.sid) : 0;
    // A start must not join a base that is about to leave.
    const isLast = isStart && basesOf(resource, round).some(({ sid }) => movingSets.has(round.placement.setOf(sid)));
    const urgency = isLast ? byUrgency.length : isStart ? 0 : byUrgency.indexOf(row.urgency);
    // Only one of these is carried out, and their cause has chosen the order.
    const priority = row.limit === 'one' ? 0 : priorityOf(resource);
    return { intent, urgency, priority, waits: Number(waits), size };
  });
  // The sort is stable, so equals keep the order in which they were given.
  ranked.sort((a, b) => a.urgency - b.urgency || b.priority - a.priority || a.waits - b.waits || b.size - a.size);
  for (const { intent } of ranked) attempt(intent.resource.sid, () => carryOut(intent, round));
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
    else if (step !== null) decideOn(round, resource.sid, step);
  }
  if (!isStart || !limitsMemory(round.input.state)) return;
  reserveMemory(resource, round, true);
  for (const member of membersOf(resource, round))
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
  if (waits !== null) return intent.otherwise?.(waits) ?? null;
  const { nodeId, reason, lacksMemory } = selectStart(intent, round);
  if (nodeId === null) {
    if (lacksMemory) round.withoutRoom.add(resource.sid);
    return intent.otherwise?.(reason) ?? null;
  }
  const isSpread = resource.state === 'request_start' && !intent.isSticky && (resource.nodeId ?? nodeId) !== nodeId;
  if (!isSpread) return assignment(resource, round, nodeId, intent.reason?.(reason, nodeId) ?? reason);
  round.placement.assign(resource.sid, nodeId);
  return transition(resource, 'request_start_balance', nodeId, reason);
}

/** A resource that requires members of its set has no choice of node. Call this only when they are running. */
export function selectStart(intent: Intent, round: Round): NodeSelection {
  const bases = basesOf(intent.resource, round);
  const [base] = bases;
  if (base === undefined || base.nodeId === null) return selectFor(intent, round);
  const beside = `it has to run together with ${base.sid} on ${nameOf(round, base.nodeId)}`;
  const targetId = intent.targetId ?? base.nodeId;
  const apart = bases.find(({ nodeId, state }) => nodeId !== targetId || state === 'migrate');
  if (apart !== undefined) {
    const reason = `it requires ${apart.sid}, which is not on ${nameOf(round, apart.targetId ?? targetId)} yet`;
    return { nodeId: null, reason, lacksMemory: false };
  }
  const selection = selectFor({ ...intent, targetId, isBesideBase: true }, round);
  return { ...selection, reason: selection.nodeId === null ? `${beside}, but ${selection.reason}` : beside };
}

/** Returns the command that has the node start the resource, or adopt it. */
export function assignment(resource: ServiceRecord, round: Round, nodeId: number, reason: string): Command {
  assert(seeksNode(resource.state) || resource.state === 'relocate', `${resource.sid} is started in ${resource.state}`);
  round.placement.assign(resource.sid, nodeId);
  if (typeOf(resource.sid) === 'vm') round.booting.add(resource.sid);
  const memo = { ...forgetOrigin(resource, nodeId), ...evacuationOf(resource) };
  return transition(resource, 'started', nodeId, reason, { memo });
}

// ---- moves ----

/** Records the moves of all members itself. Returns what happens instead if there is no node. */
function planMove(intent: Intent, round: Round): Step {
  const { resource } = intent;
  assert(resource.state === 'started', `${resource.sid} is moved in ${resource.state}`);
  const cause: Cause = causes[intent.cause];
  const members = membersOf(resource, round);
  if (mustWait(cause, members, round)) return null;
  const { nodeId: targetId, reason } = selectFor(intent, round);
  if (targetId === null) return intent.otherwise?.(reason) ?? null;
  // The other members have their own intents to come here.
  if (targetId === resource.nodeId) return null;
  const movers = moversOf(intent, members, targetId, round);
  const hasGivenUpMigrating =
    intent.cause === 'drain' && resource.failedMoves > 0 && ![...movers.values()].includes(true);
  if (hasGivenUpMigrating && !intent.isOffline) return { ...intent, isOffline: true, relocates: () => true };
  const lost = movers.has(resource) ? null : lostRequirement(round.input.state, resource, round.lost);
  if (lost !== null) return intent.otherwise?.(lost) ?? null;
  // A set that is larger than the limit moves when nothing else does.
  const isOverLimit = round.moving > 0 && round.moving + movers.size > round.input.state.options.maxWorkers;
  if (cause.limit === 'workers' && isOverLimit) return null;
  const own = intent.reason?.(reason, targetId) ?? reason;
  for (const [member, isLive] of movers) {
    assert(member.nodeId !== targetId, `${member.sid} is moved to its own node`);
    round.placement.move(member.sid, targetId);
    round.moving++;
    const memo = {
      maintenanceNodeId: originOf(member, round),
      ...intent.memoOf?.(member),
      ...(isLive && resumeAtDeparture(member, round)),
    };
    const why = member.sid === resource.sid ? own : (intent.reasonOfOthers ?? own);
    decideOn(
      round,
      member.sid,
      transition(member, isLive ? 'migrate' : 'relocate', member.nodeId, why, { targetId, memo }),
    );
  }
  return null;
}

function mustWait({ backsOff, scouts, urgency }: Cause, members: readonly ServiceRecord[], round: Round): boolean {
  if (!backsOff || members.some((member) => isOutOfTime(member, round))) return false;
  return members.some((member) => {
    const isMoving = member.state !== 'relocate' && round.placement.resource(member.sid)?.targetNodeId != null;
    if (isMoving) return scouts && member.failedMoves > 0;
    if (member.state !== 'started') return false;
    // One that is still starting would be left behind.
    if (!member.running && urgency !== 'must-leave' && urgency !== 'joining') return true;
    return backOffLeftMs(member, round.input) > 0;
  });
}

/** Returns the members that move now, each with whether it migrates live. A base comes before its dependants. */
function moversOf(
  intent: Intent,
  members: readonly ServiceRecord[],
  targetId: number,
  round: Round,
): Map<ServiceRecord, boolean> {
  const cause: Cause = causes[intent.cause];
  const movers = new Map<ServiceRecord, boolean>();
  const isMovable = (member: ServiceRecord): boolean =>
    member.state === 'started' &&
    member.nodeId !== targetId &&
    (member.running || cause.interruptsStarts === true) &&
    isWanted(member) &&
    hostOf(round, member) !== undefined &&
    !round.decided.has(member.sid);
  const depthOf = (member: ServiceRecord): number => allRequirementsOf(round.input.state, member).length;
  for (const member of members.filter(isMovable).sort((a, b) => depthOf(a) - depthOf(b))) {
    const bases = basesOf(member, round);
    const staysBehind = (base: ServiceRecord): boolean =>
      !movers.has(base) && (base.targetId ?? base.nodeId) !== targetId;
    // After a failed start the member is not running, so it may go ahead of its base.
    if (member.running && bases.some(staysBehind)) continue;
    const isInterrupted = bases.some((base) => !(movers.get(base) ?? base.state !== 'relocate'));
    const canMigrate = member.running && !isInterrupted && movesLive(member, hostOf(round, member));
    const isLive = canMigrate && !intent.relocates?.(member, targetId);
    // Without its requirement, it could not be started again.
    if (isLive || !member.running || lostRequirement(round.input.state, member, round.lost) === null)
      movers.set(member, isLive);
  }
  const scouts = [...movers].filter(
    ([member, isLive]) => isLive && member.failedMoves > 0 && basesOf(member, round).length === 0,
  );
  return cause.scouts && scouts.length > 0 ? new Map(scouts) : movers;
}

/** True if its node is being drained, and the resource's migrate timeout is over. */
export function isOutOfTime(resource: ServiceRecord, round: Round): boolean {
  return isDrained(resource, round) && hostOf(round, resource)?.lrm.outOfTime?.includes(resource.sid) === true;
}
