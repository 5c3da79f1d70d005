/** Explains to the operator why a resource is where it is, and what it is waiting for. */

import { untilTakeoverMs } from '../fencing/takeover.js';
import { whatItLacks } from '../manager/health/evacuation.js';
import type { ManagerInput } from '../manager/input.js';
import { isHalted, isWanted, wasEvacuated } from '../manager/input.js';
import type { Intent } from '../manager/planner/intents.js';
import { isIntent, queryOf } from '../manager/planner/intents.js';
import { selectFor, selectStart } from '../manager/planner/planner.js';
import { howToProve, whyStartWaits, whyUnknown } from '../manager/planner/start-gate.js';
import { asRequested, hostOf, nameOf, newRound, type Round } from '../manager/round.js';
import { whyNotFound } from '../manager/services/adoption.js';
import { awaitsItsNode } from '../manager/services/cluster-start.js';
import { freezeLimitOf } from '../manager/services/freeze-limit.js';
import { nextMove } from '../manager/services/moves.js';
import { isKnownToBeStopped } from '../manager/services/probes.js';
import { startIntent } from '../manager/services/services.js';
import { asksForReset, hadItsResets } from '../manager/unstoppable.js';
import type { PlacementNode } from '../placement/context.js';
import type { NodeSelection } from '../placement/placement.js';
import { classOf, situationOf } from '../placement/query.js';
import type { ConsideredNode } from '../placement/reasons.js';
import { considerNodes } from '../placement/reasons.js';
import type { HeldService } from '../protocol/messages.js';
import { isShutDown, shutDownReason } from '../state/cluster-shutdown.js';
import { isFenced, type ServiceRecord } from '../state/cluster-state.js';
import { lostRequirement } from '../state/dependencies.js';
import { mayRun, type ServiceState, seeksNode } from '../state/service-states.js';
import { counted, list, plural } from '../text.js';
import { sentenceOn, whyBlocked } from './blocked.js';

export interface Explanation {
  readonly sid: string;
  readonly state: string;
  readonly node: string | null;
  /** What is happening to the resource, why, and what comes next. */
  readonly sentences: readonly string[];
  readonly nodes: readonly CandidateNode[];
}

/** A node as a candidate for the resource. */
export interface CandidateNode extends Pick<ConsideredNode, 'name' | 'suitability' | 'sentences'> {
  /** The resource is on this node now. */
  readonly current: boolean;
}

export function explain(input: ManagerInput, service: ServiceRecord): Explanation {
  const round = newRound(input);
  const intent = intentOf(service, round);
  const selection = selectFor(intent, round);
  const isPlaced = !seeksNode(service.state) && service.state !== 'stopped';
  // Without a view, every node would seem unreachable, even this one.
  const considered =
    input.members.size === 0 ? [] : considerNodes(situationOf(round.placement, queryOf(intent)), selection.nodeId);
  return {
    sid: service.sid,
    state: service.state,
    node: service.nodeId === null ? null : nameOf(round, service.nodeId),
    sentences: [...present(service, round), ...past(service, round), ...future(service, round, selection)],
    nodes: considered.map(({ nodeId, name, suitability, sentences }) => ({
      name,
      current: isPlaced && nodeId === service.nodeId,
      suitability,
      sentences,
    })),
  };
}

/** Returns what the planner is asked for the resource. One that may stay is compared with the nodes that could take it. */
function intentOf(resource: ServiceRecord, round: Round): Intent {
  if (resource.state !== 'started' && !isMoving(resource.state)) return startIntent(resource, round);
  if (round.placement.node(resource.nodeId)?.unavailable != null) return { cause: 'drain', resource };
  const step = resource.state === 'started' ? nextMove(resource, round) : null;
  if (isIntent(step) && step.cause !== 'failback') return step;
  // A failback rules out the current node and its equals, which is of no interest. Why it waits for a better one is.
  const set = round.placement.setOf(resource.sid);
  const isBetter = (node: PlacementNode): boolean =>
    classOf(set, node) < classOf(set, { name: nameOf(round, resource.nodeId) });
  const excludes = (node: PlacementNode) => (isIntent(step) && isBetter(node) ? (step.excludes?.(node) ?? null) : null);
  return { cause: 'failback', resource, isSticky: true, excludes };
}

function present(service: ServiceRecord, round: Round): string[] {
  const { state, uid, reason, requested } = service;
  const waiting = whyWaiting(service, round);
  const lost = isWanted(service) ? lostRequirement(round.input.state, service) : null;
  const blocked = whyBlocked(service, round);
  const lines = [
    `${whatHappens(service, round)}.`,
    isHalted(round.input, service) ? 'It is paused on an I/O error.' : null,
    blocked && `${sentenceOn({ sid: 'It', ...blocked }, nameOf(round, service.nodeId)).text}.`,
    `Reason in log entry ${uid}: ${reason}.`,
    waiting === null || (isMoving(state) && !round.held.has(service.sid)) ? null : `It is waiting because ${waiting}.`,
    lost === null || lost === waiting
      ? null
      : `It cannot ${state === 'started' ? 'be started' : 'run'} now because ${lost}.`,
    requested === 'started' || reason === asRequested(service) ? null : `The requested state is ${requested}.`,
  ];
  return lines.filter((line) => line !== null);
}

function isMoving(state: ServiceState): boolean {
  return state === 'migrate' || state === 'relocate';
}

function whatHappens(service: ServiceRecord, round: Round): string {
  const host = nameOf(round, service.nodeId);
  const target = nameOf(round, service.targetId);
  const unseen = hostOf(round, service)?.lrm.unseen?.find(({ sid }) => sid === service.sid);
  if (unseen !== undefined && service.state !== 'error') {
    return `It is assigned to ${host}, which cannot determine whether it is running (${unseen.detail})`;
  }
  const wait = hostOf(round, service)?.lrm.storageWaits?.find(({ sid }) => sid === service.sid);
  if (wait !== undefined && service.state !== 'error')
    return `It is waiting for its storage on ${host}: ${wait.detail}`;
  const down = hostOf(round, service)?.lrm.down?.find(({ sid }) => sid === service.sid);
  if (down !== undefined) return `It has stopped unexpectedly on ${host} (${down.detail}), and will be restarted there`;
  switch (service.state) {
    case 'request_start':
    case 'request_start_balance':
      return service.hasVanished ? 'It is not known whether or where it is running' : 'It is waiting to be started';
    case 'started':
      if (round.input.members.size === 0) return `It was last known to be on ${host}; this node is not in a view now`;
      if (hostOf(round, service) === undefined) return `It is assigned to ${host}, which is unreachable`;
      return service.running ? `It is running on ${host}` : `It is being started on ${host}`;
    case 'request_stop':
      return `It is being stopped on ${host}`;
    case 'stopped':
      return 'It is stopped';
    case 'migrate':
      return `It is being live-migrated from ${host} to ${target}`;
    case 'relocate':
      return `It is being stopped on ${host}, and will be started on ${target}`;
    case 'fence':
      return `${host} is lost and may still be running it, so no other node may start it yet`;
    case 'recovery':
      return `It is no longer running on ${host}, and is waiting to be restarted`;
    case 'freeze':
      return `It is frozen in its current state on ${host}`;
    case 'error':
      return failure(service, round);
    case 'ignored':
      return 'It is unmanaged, so it is not known whether it is running';
  }
}

function failure({ sid, nodeId, stopFailed }: ServiceRecord, round: Round): string {
  const host = nameOf(round, nodeId);
  const { retryErrors } = round.input.state.options;
  const [what, again] = stopFailed
    ? [`${host} could not stop it and may still be running it, so no other node may start it`, 'The stop']
    : [`It has failed on ${host}`, 'It'];
  return retryErrors
    ? `${what}. ${again} will be retried after a delay`
    : `${what}. It is left alone until 'holdfast disable ${sid}' clears the error`;
}

function past(service: ServiceRecord, round: Round): string[] {
  const { failedNodeIds, failedMoves } = service;
  const failed = [...new Set(failedNodeIds)].map((nodeId) => nameOf(round, nodeId)).join(', ');
  const lines = [
    failed === '' ? null : `It has failed on ${failed}.`,
    failedMoves === 0 ? null : `Failed moves since the last successful one: ${failedMoves}. The next one is delayed.`,
  ];
  return lines.filter((line) => line !== null);
}

function future(service: ServiceRecord, round: Round, selection: NodeSelection): string[] {
  const { order, removing, requires, after } = service;
  const lack = whatItLacks(service, round);
  const lines = [
    order === null ? null : `A move to ${nameOf(round, order.nodeId)} was requested (${order.kind}).`,
    removing ? 'It is being removed.' : null,
    lack === null ? whereNext(service, round, selection) : `${lack}.`,
    lack === null && service.running && wasEvacuated(service)
      ? 'It stays on its new node for an hour after that move.'
      : null,
    service.stack === '' ? null : `It is part of stack:${service.stack}.`,
    requires.length === 0 ? null : `It runs only while these resources are running: ${list(requires)}.`,
    after.length === 0 ? null : `When it starts together with ${list(after)}, it starts last.`,
  ];
  return lines.filter((line) => line !== null);
}

/** Says where the resource belongs, if it should run and its current state does not already decide that. */
function whereNext(service: ServiceRecord, round: Round, { nodeId, reason }: NodeSelection): string | null {
  const { state, order } = service;
  if (!isWanted(service) || order !== null || isMoving(state) || state === 'error' || state === 'freeze') return null;
  if (round.input.members.size === 0) return null;
  if (nodeId === null) {
    const isSaid = whyWaiting(service, round) === reason || whyBlocked(service, round) !== null;
    return isSaid ? null : `No node can take it now, because ${reason}.`;
  }
  if (nodeId === service.nodeId && mayRun(state))
    return reason === service.reason ? 'It stays there.' : `It stays there: ${reason}.`;
  return `The best node for it now is ${nameOf(round, nodeId)}: ${reason}.`;
}

/**
 * Returns what keeps the resource from running or stopping, as a clause that could follow "because"; null if nothing
 * does.
 */
export function whyWaiting(service: ServiceRecord, round: Round): string | null {
  const host = nameOf(round, service.nodeId);
  if (service.removing && !mayRun(service.state)) return whyUnknown(service, round);
  const notFound = whyNotFound(service, round);
  if (notFound !== null) return notFound;
  const held = mayRun(service.state) ? round.held.get(service.sid) : undefined;
  if (held !== undefined) return whyHeld(held);
  switch (service.state) {
    case 'request_start':
    case 'request_start_balance':
    case 'recovery':
      return whyNotStarted(service, round);
    case 'stopped':
      if (service.requested !== 'started') return null;
      if (isShutDown(round.input.state)) return shutDownReason;
      if (awaitsItsNode(service, round)) return `the cluster is starting, and ${host} is not back yet`;
      return lostRequirement(round.input.state, service);
    case 'fence':
      return whyNotFenced(service, round);
    case 'freeze':
      return whyFrozen(service, round);
    case 'error':
      return whyNotReset(service, round);
    case 'migrate':
      return `${host} is migrating it to ${nameOf(round, service.targetId)}`;
    case 'relocate':
      return `${host} has to stop it before ${nameOf(round, service.targetId)} can start it`;
    default:
      return null;
  }
}

export function whyHeld({ by, role }: HeldService): string {
  return role === 'dependant'
    ? `${by}, which requires it, has to stop first`
    : `it requires ${by}, which is not ready yet`;
}

function whyNotStarted(service: ServiceRecord, round: Round): string | null {
  const { state, unheard, electorate } = round.input;
  if (state.disarm !== null) return `the cluster is ${state.disarm.phase}`;
  if (unheard.size > 0) return 'some nodes have not reported yet';
  const strayOn = round.strays.get(service.sid);
  if (strayOn !== undefined && isKnownToBeStopped(service, round))
    return `it is already running on ${nameOf(round, strayOn)}, which is not protected yet`;
  const dependency = whyStartWaits(service, round);
  if (dependency !== null) return dependency;
  const { nodeId: best, reason } = selectStart(startIntent(service, round), round);
  return best === null && electorate.nodes.length > 0 ? reason : null;
}

function whyNotFenced(service: ServiceRecord, round: Round): string {
  const { state, silences, electorate } = round.input;
  const lost = [service.nodeId, service.targetBootId === null ? null : service.targetId].find(
    (nodeId) => nodeId !== null && !round.input.members.has(nodeId),
  );
  if (lost === undefined || lost === null) {
    const [host, target] = [nameOf(round, service.nodeId), nameOf(round, service.targetId)];
    return `its move was interrupted, and ${host} and ${target} have not yet reported where it is running`;
  }
  const record = state.nodes[lost];
  const name = nameOf(round, lost);
  if (record?.power?.phase === 'off') {
    return `${name} has to be fenced first, and its fence devices are powering it off`;
  }
  if (record !== undefined && isFenced(state, lost, record.bootId))
    return `${name} is fenced, and the manager has yet to recover it`;
  if (record?.unprotected) {
    return `${name} had no armed watchdog when it was lost, so it cannot self-fence: ${howToProve(name)}`;
  }
  const inMs = untilTakeoverMs(electorate, silences.get(lost) ?? [], record?.fenceBoundMs ?? 0);
  return inMs === null
    ? `${name} has to be fenced first, and too few nodes are online to do that`
    : `${name} has to be fenced first, which takes another ${Math.ceil(inMs / 1_000)} s`;
}

/** Says why its node does not self-fence for a resource that cannot be stopped. */
function whyNotReset(service: ServiceRecord, round: Round): string | null {
  if (!asksForReset(service)) return null;
  const { members, loads, state } = round.input;
  const host = nameOf(round, service.nodeId);
  if (!hadItsResets(members, service.sid)) {
    const guests = loads.get(service.nodeId ?? 0)?.otherGuests ?? 0;
    if (guests === 0 || !state.options.retryErrors) return null;
    return `a reset of ${host} would kill ${counted(guests, 'unmanaged guest')}: stop or move ${plural(guests, 'it', 'them')}, or end ${service.sid} manually`;
  }
  return `it has caused two node resets within a day, and ${host} cannot stop it either: find the cause, then reboot ${host}`;
}

function whyFrozen(service: ServiceRecord, round: Round): string {
  const { state } = round.input;
  if (state.disarm !== null) return `the cluster is ${state.disarm.phase}`;
  const limit = freezeLimitOf(state.options);
  const expected = `${nameOf(round, service.nodeId)} is expected back`;
  return limit === null ? expected : `${expected} within ${limit} s; after that, it fails over`;
}
