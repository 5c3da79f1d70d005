/** Explains to the operator why a resource is where it is, and what it is waiting for. */

import { untilTakeoverMs } from '../fencing/takeover.js';
import { whatItLacks } from '../manager/health/evacuation.js';
import { isHalted, isWanted, type ManagerInput, wasEvacuated } from '../manager/input.js';
import { type Intent, isIntent, queryOf } from '../manager/planner/intents.js';
import { selectFor, selectStart } from '../manager/planner/planner.js';
import { reserveBefore } from '../manager/planner/reservations.js';
import {
  awaitsReboot,
  howToFinishRemoval,
  howToProve,
  whyNotReplaced,
  whyStartWaits,
  whyUnknown,
} from '../manager/planner/start-gate.js';
import { Round } from '../manager/round.js';
import { whyNoCopyIsKept, whyNotFound } from '../manager/services/adoption.js';
import { awaitsItsNode } from '../manager/services/cluster-start.js';
import { nextMove } from '../manager/services/moves.js';
import { isKnownToBeStopped } from '../manager/services/probes.js';
import { startIntent } from '../manager/services/services.js';
import { asRequested } from '../manager/transitions.js';
import { asksForReset, hadItsResets } from '../manager/unstoppable.js';
import type { PlacementNode } from '../placement/context.js';
import type { NodeSelection } from '../placement/placement.js';
import { classOf, situationOf } from '../placement/query.js';
import { type ConsideredNode, considerNodes } from '../placement/reasons.js';
import { aside } from '../problem.js';
import type { HeldService } from '../protocol/messages.js';
import { isShutDown, shutDownReason } from '../state/cluster-shutdown.js';
import { isFenced, type ServiceRecord } from '../state/cluster-state.js';
import { hypervisorsOf } from '../state/fence-devices.js';
import { freezeLimitOf } from '../state/freeze-limit.js';
import { mayRun, type ServiceState, seeksNode } from '../state/service-states.js';
import { counted, list, plural } from '../text.js';
import { sentenceOn, whyBlocked } from './blocked.js';

export interface Explanation {
  readonly sid: string;
  readonly state: string;
  readonly node: string | null;
  /** Why the resource is in its state, and what comes next. The status says what it is doing. */
  readonly sentences: readonly string[];
  readonly nodes: readonly CandidateNode[];
}

/** A node as a candidate for the resource. */
export interface CandidateNode extends Pick<ConsideredNode, 'name' | 'suitability' | 'sentences'> {
  /** The resource is on this node now. */
  readonly current: boolean;
}

export function explain(input: ManagerInput, resource: ServiceRecord): Explanation {
  const { sid, state, nodeId: hostId } = resource;
  const round = new Round(input);
  reserveBefore(resource, round);
  const intent = intentOf(resource, round);
  const selection = selectFor(intent, round);
  const isPlaced = !seeksNode(state) && state !== 'stopped';
  // Without a view, every node would seem unreachable, even this one.
  const situation = input.members.size === 0 ? null : situationOf(round.placement, queryOf(intent));
  const considered = situation === null ? [] : considerNodes(situation, selection.nodeId);
  const nodes = considered.map(({ nodeId, name, ...rest }) => ({
    name,
    current: isPlaced && nodeId === hostId,
    ...rest,
  }));
  const lines = [...present(resource, round), ...past(resource, round), ...future(resource, round, selection)];
  const sentences = lines.filter((line) => typeof line === 'string');
  return { sid, state, node: hostId === null ? null : round.nameOf(hostId), sentences, nodes };
}

/** A sentence, unless there is nothing to say. */
type Line = string | false | null;

/** Returns what the planner is asked for the resource. One that may stay is compared with the nodes that could take it. */
function intentOf(resource: ServiceRecord, round: Round): Intent {
  if (resource.state !== 'started' && !isMoving(resource.state)) return startIntent(resource, round);
  if (round.placement.node(resource.nodeId)?.unavailable != null) return { cause: 'drain', resource };
  const step = resource.state === 'started' ? nextMove(resource, round) : null;
  if (isIntent(step) && step.cause !== 'failback') return step;
  // A failback rules out the current node and its equals, which is of no interest. Why it waits for a better one is.
  const set = round.placement.setOf(resource.sid);
  const isBetter = (node: PlacementNode): boolean =>
    classOf(set, node) < classOf(set, { name: round.nameOf(resource.nodeId) });
  const excludes = (node: PlacementNode) => (isIntent(step) && isBetter(node) ? (step.excludes?.(node) ?? null) : null);
  return { cause: 'failback', resource, isSticky: true, excludes };
}

function present(resource: ServiceRecord, round: Round): Line[] {
  const { sid, state, uid, reason, requested } = resource;
  const waiting = whyWaiting(resource, round);
  const lost = isWanted(resource) ? round.lostRequirement(resource) : null;
  const blocked = whyBlocked(resource, round);
  const happening = whatHappens(resource, round);
  return [
    happening !== null && `${happening}.`,
    isHalted(round.input, resource) && 'It is paused on an I/O error.',
    blocked && `${sentenceOn({ sid: 'It', ...blocked }, round.nameOf(resource.nodeId)).text}.`,
    blocked?.error !== reason &&
      (state === 'error' ? `The cause: ${reason}.` : `Its last change, in log entry ${uid}: ${reason}.`),
    waiting !== null && (!isMoving(state) || round.held.has(sid)) && `It is waiting because ${waiting}.`,
    lost !== null && lost !== waiting && `It cannot ${state === 'started' ? 'be started' : 'run'} now because ${lost}.`,
    requested !== 'started' && reason !== asRequested(resource) && `The requested state is ${requested}.`,
  ];
}

function isMoving(state: ServiceState): boolean {
  return state === 'migrate' || state === 'relocate';
}

/** Returns null if the status says all that there is to say. */
function whatHappens(resource: ServiceRecord, round: Round): string | null {
  const [host, target] = [round.nameOf(resource.nodeId), round.nameOf(resource.targetId)];
  const report = round.hostOf(resource)?.lrm;
  const detailIn = (listed?: readonly { readonly sid: string; readonly detail: string }[]): string | undefined =>
    listed?.find(({ sid }) => sid === resource.sid)?.detail;
  const [unseen, wait, down] = [report?.unseen, report?.storageWaits, report?.down].map(detailIn);
  if (unseen !== undefined && resource.state !== 'error')
    return `It is assigned to ${host}, which cannot determine whether it is running${aside(unseen)}`;
  if (wait !== undefined && resource.state !== 'error') return `It is waiting for its storage on ${host}: ${wait}`;
  if (down !== undefined) return `It has stopped unexpectedly on ${host}${aside(down)}, and will be restarted there`;
  switch (resource.state) {
    case 'request_start':
    case 'request_start_balance':
      return resource.hasVanished ? 'It is not known whether or where it is running' : null;
    case 'started':
      if (round.input.members.size === 0) return `It was last known to be on ${host}; this node is not in a view now`;
      return round.hostOf(resource) === undefined ? `${host} is unreachable` : null;
    case 'request_stop':
    case 'stopped':
    case 'migrate':
    case 'freeze':
      return null;
    case 'relocate':
      return `It is being stopped on ${host}, and will be started on ${target}`;
    case 'fence':
      return `${host} is lost and may still be running it, so no other node may start it yet`;
    case 'recovery':
      return `It is no longer running on ${host}`;
    case 'error':
      return failure(resource, round);
    case 'ignored':
      return 'Holdfast does not know whether it is running';
  }
}

function failure({ sid, nodeId, stopFailed }: ServiceRecord, round: Round): string {
  const host = round.nameOf(nodeId);
  const { retryErrors } = round.state.options;
  const [what, again] = stopFailed
    ? [`${host} could not stop it and may still be running it, so no other node may start it`, 'The stop']
    : [`It has failed on ${host}`, 'It'];
  return retryErrors
    ? `${what}. ${again} will be retried after a delay`
    : `${what}. It is left alone until 'holdfast disable ${sid}' clears the error`;
}

function past({ state, failedNodeIds, failedMoves }: ServiceRecord, round: Round): Line[] {
  const failed = [...new Set(failedNodeIds)].map((nodeId) => round.nameOf(nodeId)).join(', ');
  return [
    failed !== '' && state !== 'error' && `It has failed on ${failed}.`,
    failedMoves > 0 && `Failed moves since the last successful one: ${failedMoves}.`,
  ];
}

function future(resource: ServiceRecord, round: Round, selection: NodeSelection): Line[] {
  const { order, removing, running, stack, requires, after } = resource;
  const lack = whatItLacks(resource, round);
  return [
    order && `A move to ${round.nameOf(order.nodeId)} was requested (${order.kind}).`,
    removing && 'It is being removed.',
    lack === null ? whereNext(resource, round, selection) : `${lack}.`,
    lack === null && running && wasEvacuated(resource) && 'It stays on its new node for an hour after that move.',
    stack !== '' && `It is part of stack:${stack}.`,
    requires.length > 0 && `It runs only while these resources are running: ${list(requires)}.`,
    after.length > 0 && `When it starts together with ${list(after)}, it starts last.`,
  ];
}

/** Says where the resource belongs, if it should run and its current state does not already decide that. */
function whereNext(resource: ServiceRecord, round: Round, { nodeId, reason }: NodeSelection): string | null {
  const { state, order } = resource;
  if (!isWanted(resource) || order !== null || isMoving(state) || state === 'error' || state === 'freeze') return null;
  if (round.input.members.size === 0 || whyBlocked(resource, round) !== null) return null;
  if (nodeId === null)
    return whyWaiting(resource, round) === reason ? null : `No node can take it now, because ${reason}.`;
  if (nodeId === resource.nodeId && mayRun(state))
    return reason === resource.reason ? 'Nothing requires a move.' : `It stays there: ${reason}.`;
  return `The best node for it now is ${round.nameOf(nodeId)}: ${reason}.`;
}

/**
 * Returns what keeps the resource from running or stopping, as a clause that could follow "because"; null if nothing
 * does.
 */
export function whyWaiting(resource: ServiceRecord, round: Round): string | null {
  const host = round.nameOf(resource.nodeId);
  if (resource.removing && (!mayRun(resource.state) || resource.state === 'freeze' || resource.stopFailed))
    return whyNotGone(resource, round);
  const notFound = whyNotFound(resource, round);
  if (notFound !== null) return notFound;
  const held = mayRun(resource.state) ? round.held.get(resource.sid) : undefined;
  if (held !== undefined) return whyHeld(held);
  if (seeksNode(resource.state)) return whyNotStarted(resource, round);
  switch (resource.state) {
    case 'stopped':
      if (resource.pendingChange !== undefined) return whyNotApplied(resource, round);
      if (resource.requested !== 'started') return null;
      if (isShutDown(round.state)) return shutDownReason;
      if (awaitsItsNode(resource, round)) return `the cluster is starting, and ${host} is not back yet`;
      return round.lostRequirement(resource) ?? whyNotReplaced(resource, round);
    case 'fence':
      return whyNotFenced(resource, round);
    case 'freeze':
      return whyFrozen(resource, round);
    case 'error':
      return whyNotReset(resource, round);
    case 'migrate':
      return `${host} is migrating it to ${round.nameOf(resource.targetId)}`;
    case 'relocate':
      return `${host} has to stop it before ${round.nameOf(resource.targetId)} can start it`;
    default:
      return null;
  }
}

function whyNotApplied(resource: ServiceRecord, round: Round): string {
  if (round.state.disarm !== null) return "its new parameters apply only after 'holdfast arm'";
  return whyUnknown(resource, round) ?? 'all nodes have to confirm that it no longer runs with its old parameters';
}

function whyNotGone(removed: ServiceRecord, round: Round): string | null {
  const remedy = howToFinishRemoval(removed, round);
  return whyUnknown(removed, round) ?? (remedy === null ? null : `it may still be running: ${remedy}`);
}

export function whyHeld({ by, role }: HeldService): string {
  return role === 'dependant'
    ? `${by}, which requires it, has to stop first`
    : `it requires ${by}, which is not ready yet`;
}

function whyNotStarted(resource: ServiceRecord, round: Round): string | null {
  const { state, unheard, electorate } = round.input;
  if (state.disarm !== null) return `the cluster is ${state.disarm.phase}`;
  if (unheard.size > 0) return 'some nodes have not reported yet';
  const undecided = whyNoCopyIsKept(resource, round);
  if (undecided !== null) return undecided;
  const strayOn = round.strays.get(resource.sid);
  if (strayOn !== undefined && isKnownToBeStopped(resource, round))
    return `it is already running on ${round.nameOf(strayOn)}, which ${awaitsReboot(strayOn, round) ? 'was declared fenced and cannot take it: stop it there' : 'is not protected yet'}`;
  const dependency = round.lostRequirement(resource) ?? whyStartWaits(resource, round);
  if (dependency !== null) return dependency;
  const { nodeId: best, reason } = selectStart(startIntent(resource, round), round);
  return best === null && electorate.nodes.length > 0 ? reason : null;
}

function whyNotFenced(resource: ServiceRecord, round: Round): string {
  const { state, silences, electorate } = round.input;
  const lost = [resource.nodeId, resource.targetBootId === null ? null : resource.targetId].find(
    (nodeId) => nodeId !== null && !round.input.members.has(nodeId),
  );
  if (lost === undefined || lost === null) {
    const [host, target] = [round.nameOf(resource.nodeId), round.nameOf(resource.targetId)];
    return `its move was interrupted, and ${host} and ${target} have not yet reported where it is running`;
  }
  const record = state.nodes[lost];
  const name = round.nameOf(lost);
  if (record?.isSuspended) return `${name} was paused or saved, and its hypervisor has to power it off first`;
  if (record?.power?.phase === 'off')
    return `${name} has to be fenced first, and its fence devices are powering it off`;
  if (record !== undefined && isFenced(state, lost, record.bootId))
    return `${name} is fenced, and the manager has yet to recover it`;
  if (record?.unprotected)
    return `${name} had no armed watchdog when it was lost, so it cannot self-fence: ${howToProve(name)}`;
  const inMs = untilTakeoverMs(electorate, silences.get(lost) ?? [], record?.fenceBoundMs ?? 0);
  if (inMs === 0 && hypervisorsOf(state, lost, record?.bootId ?? '').length > 0)
    return `${name} may have been paused, so its hypervisor has to power it off, or see it run for the takeover time`;
  return inMs === null
    ? `${name} has to be fenced first, and too few nodes are online to do that`
    : `${name} has to be fenced first, which takes another ${Math.ceil(inMs / 1_000)} s`;
}

/** Says why its node does not self-fence for a resource that cannot be stopped. */
function whyNotReset(resource: ServiceRecord, round: Round): string | null {
  if (!asksForReset(resource)) return null;
  const { members, loads, state } = round.input;
  const host = round.nameOf(resource.nodeId);
  if (!hadItsResets(members, resource.sid)) {
    const guests = loads.get(resource.nodeId ?? 0)?.otherGuests ?? 0;
    if (guests === 0 || !state.options.retryErrors) return null;
    return `a reset of ${host} would kill ${counted(guests, 'unmanaged guest')}: stop or move ${plural(guests, 'it', 'them')}, or end ${resource.sid} manually`;
  }
  return `it has caused two node resets within a day, and ${host} cannot stop it either: find the cause, then reboot ${host}`;
}

function whyFrozen(resource: ServiceRecord, round: Round): string {
  const { state } = round;
  if (state.disarm !== null) return `the cluster is ${state.disarm.phase}`;
  const limit = freezeLimitOf(state);
  const expected = `${round.nameOf(resource.nodeId)} is expected back`;
  return limit === null ? expected : `${expected} within ${limit} s; after that, it fails over`;
}
