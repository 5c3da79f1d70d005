/**
 * Decides about resources while the whole cluster is shut down (§9). Each is stopped where it is, after everything that
 * starts after it. Lost nodes, moves in progress and failed stops take their usual course in services/services.ts.
 */

import type { Heartbeat } from '../protocol/messages.js';
import { type ClusterShutdown, shutDownReason, tookPart } from '../state/cluster-shutdown.js';
import type { Command, ServiceRecord } from '../state/cluster-state.js';
import { levelsBelow } from '../state/dependencies.js';
import { needsFencing } from '../state/service-states.js';
import { type ManagerInput, resourcesOf } from './input.js';
import { isIntent, type Step } from './planner/intents.js';
import type { Round } from './round.js';
import { nextStep } from './services/services.js';
import { transition } from './transitions.js';

/** A forced stop, and the commit of its result, take less than this. */
export const pastDeadlineMs = 10_000;
/** A resource that is forced off has ended within this time. */
const forcingMs = 3_000;
/** A node whose probes hang cannot release its watchdog. The others wait for that only this long. */
const releaseMs = 30_000;
/** A node on the empty UPS has begun to power off this long after the deadline. */
export const keptPowerMs = 120_000;

export function decideShutdown(round: Round, shutdown: ClusterShutdown): Command[] {
  if (shutdown.autoStart && (hasPowerReturned(round.input) || hasKeptPower(round.input, shutdown)))
    return [{ type: 'cluster-start', nodeWaitS: shutdown.nodeWaitS }];
  const all = resourcesOf(round.input);
  const pending = all.filter((resource) => isPending(resource, round));
  round.dependantsOf = successorsOf(inTime(pending, shutdown, round), round);
  for (const resource of all) {
    const command = round.decided.has(resource.sid) ? null : nextStop(resource, round);
    // Nothing starts or moves any more.
    if (command !== null && !isIntent(command)) round.commands.push(command);
  }
  if (shutdown.phase !== 'stopping') return round.commands;
  const { shutdownAgeMs = 0 } = round.input;
  const isSettled = pending.length === 0 && round.commands.length === 0;
  const isOverdue = shutdown.deadlineS !== null && shutdownAgeMs >= shutdown.deadlineS * 1_000 + pastDeadlineMs;
  const isOver = areNodesReady(isSettled, shutdown, round) || isOverdue;
  return isOver ? [{ type: 'cluster-stopped', expectIndex: shutdown.index }] : round.commands;
}

/**
 * True if most of the nodes here have booted since the shutdown. One alone may have been reset while the others are
 * still on battery. A witness says nothing, because it often has another power supply.
 */
function hasPowerReturned({ state, members, unheard, witnessIds }: ManagerInput): boolean {
  const hosts = [...members].filter(([nodeId]) => !witnessIds.includes(nodeId));
  const rebooted = hosts.filter(([nodeId, { bootId }]) => !tookPart(state, nodeId, bootId));
  return unheard.size === 0 && 2 * rebooted.length > hosts.length;
}

/** True if a quorum has outlived the battery, which therefore was that of other nodes. */
function hasKeptPower({ members, unheard, shutdownAgeMs = 0 }: ManagerInput, shutdown: ClusterShutdown): boolean {
  const { phase, deadlineS, powersOff } = shutdown;
  if (phase !== 'stopped' || deadlineS === null || powersOff || unheard.size > 0) return false;
  return shutdownAgeMs >= deadlineS * 1_000 + keptPowerMs && [...members.values()].every(({ lrm }) => !lrm.leaving);
}

/** True if the resource may still be running, and waiting will change that. */
export function isPending(resource: ServiceRecord, round: Round): boolean {
  if (resource.state === 'freeze') return round.hostOf(resource) !== undefined;
  if (!needsFencing(resource.state)) return false;
  if (round.hostOf(resource) !== undefined)
    return resource.state !== 'request_stop' || round.answerOfHost(resource)?.outcome !== 'error';
  // Its node may come back for as long as its lease lasts.
  const node = round.nodeOf(resource.nodeId);
  return resource.state !== 'fence' && node !== undefined && round.ageInViewMs(resource) < round.input.leaseMsOf(node);
}

/** Returns those that have not used up their share of the deadline. A stop that hangs cannot be forced. */
function inTime(pending: readonly ServiceRecord[], { deadlineS }: ClusterShutdown, round: Round) {
  if (deadlineS === null) return pending;
  const { state, shutdownAgeMs = 0 } = round.input;
  const below = levelsBelow(state, resourcesOf(round.input));
  const levels = 1 + Math.max(0, ...below.values());
  const endMs = ({ sid }: ServiceRecord): number => (1 - (below.get(sid) ?? 0) / levels) * deadlineS * 1_000;
  return pending.filter((resource) => shutdownAgeMs < endMs(resource) + forcingMs || isBeingForced(resource, round));
}

/** A node that was unreachable during its share can only begin the stop when it is back. */
function isBeingForced(resource: ServiceRecord, round: Round): boolean {
  if (round.hostOf(resource) === undefined) return false;
  return resource.state === 'request_stop' ? !round.hasWaitedInView(resource, forcingMs) : resource.state === 'started';
}

/** Returns, for each resource, a pending one that has to stop before it. */
function successorsOf(pending: readonly ServiceRecord[], { input }: Round): Round['dependantsOf'] {
  const successors = new Map<string, ServiceRecord[]>();
  // The loop also visits what it adds, each resource once.
  const open = pending.map((resource) => ({ resource, awaited: resource }));
  for (const { resource, awaited } of open) {
    for (const sid of [...resource.requires, ...resource.after]) {
      const predecessor = input.state.services[sid];
      if (predecessor === undefined || successors.has(sid)) continue;
      successors.set(sid, [awaited]);
      open.push({ resource: predecessor, awaited });
    }
  }
  return (sid) => successors.get(sid) ?? [];
}

function nextStop(resource: ServiceRecord, round: Round): Step {
  const { state, nodeId } = resource;
  // These end in `started` or `recovery`, from where the resource is stopped when it is its turn.
  if (state === 'migrate' || state === 'fence') {
    // One that is no longer wanted would be stopped at once, and in a shutdown its node does not check the order.
    const mustWait = resource.requested !== 'ignored' && round.awaitsDependants(resource);
    return nextStep(mustWait ? { ...resource, requested: 'started', removing: false } : resource, round);
  }
  if (state === 'freeze') {
    const isBack = round.input.members.has(nodeId ?? 0) && round.nodeOf(nodeId)?.state === 'online';
    return isBack && !round.awaitsDependants(resource) ? transition(resource, 'request_stop', shutDownReason) : null;
  }
  if (resource.requested !== 'started' && resource.requested !== 'stopped') return nextStep(resource, round);
  // A disabled resource is stopped, and keeps its node whatever happens to that.
  const command = nextStep({ ...resource, requested: 'disabled' }, round);
  if (isIntent(command) || command?.type !== 'service-state' || state === 'request_stop' || resource.removing)
    return command;
  const isStop = command.state === 'request_stop' || (command.state === 'stopped' && state !== 'stopped');
  return isStop ? { ...command, reason: shutDownReason } : command;
}

/** True once nothing is left to stop, and the members have released their watchdogs or cannot. */
function areNodesReady(isSettled: boolean, { index }: ClusterShutdown, { input }: Round): boolean {
  const { leader, members, unheard, nowMs } = input;
  const settledMs = leader.inView.ageMs('shutdown', isSettled && unheard.size === 0, nowMs);
  if (!isSettled || unheard.size > 0) return false;
  const stuck = resourcesOf(input).filter(({ stopFailed, state }) => stopFailed || needsFencing(state));
  const isReleased = ([nodeId, { lrm, commitIndex }]: [number, Heartbeat]): boolean =>
    commitIndex >= index && ((lrm.empty && !lrm.active) || stuck.some((resource) => resource.nodeId === nodeId));
  return [...members].every(isReleased) || settledMs >= releaseMs;
}
