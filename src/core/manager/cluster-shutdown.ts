/**
 * Decides about resources while the whole cluster is shut down (§9). Each is stopped where it is, after everything that
 * starts after it. Lost nodes, moves in progress and failed stops take their usual course in services/services.ts.
 */

import { type ClusterShutdown, shutDownReason, tookPart } from '../state/cluster-shutdown.js';
import type { Command, ServiceRecord } from '../state/cluster-state.js';
import { levelsBelow } from '../state/dependencies.js';
import { needsFencing } from '../state/service-states.js';
import type { ManagerInput } from './input.js';
import { ageInViewMs, servicesOf } from './input.js';
import type { Step } from './planner/intents.js';
import { isIntent } from './planner/intents.js';
import { answerOfHost, awaitsDependants, hostOf, nodeOf, type Round, transition } from './round.js';
import { nextStep } from './services/services.js';

/** A forced stop, and the commit of its result, take less than this. */
export const pastDeadlineMs = 10_000;
/** A resource that is forced off has ended within this time. */
const forcingMs = 3_000;
/** A node whose probes hang cannot release its watchdog. The others wait for that only this long. */
const releaseMs = 30_000;

export function decideShutdown(round: Round, shutdown: ClusterShutdown): Command[] {
  if (shutdown.autoStart && hasPowerReturned(round.input))
    return [{ type: 'cluster-start', nodeWaitS: shutdown.nodeWaitS }];
  const all = servicesOf(round.input);
  const pending = all.filter((service) => isPending(service, round));
  const ordered = { ...round, dependantsOf: successorsOf(inTime(pending, shutdown, round), round) };
  for (const service of all) {
    const command = round.decided.has(service.sid) ? null : nextStop(service, ordered);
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

/** True if the resource may still be running, and waiting will change that. */
export function isPending(service: ServiceRecord, round: Round): boolean {
  const { memory, nowMs, leaseMsOf } = round.input;
  if (service.state === 'freeze') return hostOf(round, service) !== undefined;
  if (!needsFencing(service.state)) return false;
  if (hostOf(round, service) !== undefined)
    return service.state !== 'request_stop' || answerOfHost(round, service)?.outcome !== 'error';
  // Its node may come back for as long as its lease lasts.
  const node = nodeOf(round, service.nodeId);
  return service.state !== 'fence' && node !== undefined && ageInViewMs(memory, service, nowMs) < leaseMsOf(node);
}

/** Returns those that have not used up their share of the deadline. A stop that hangs cannot be forced. */
function inTime(pending: readonly ServiceRecord[], { deadlineS }: ClusterShutdown, { input }: Round) {
  if (deadlineS === null) return pending;
  const { state, shutdownAgeMs = 0 } = input;
  const below = levelsBelow(state, servicesOf(input));
  const levels = 1 + Math.max(0, ...below.values());
  const endMs = ({ sid }: ServiceRecord): number => (1 - (below.get(sid) ?? 0) / levels) * deadlineS * 1_000;
  return pending.filter((service) => shutdownAgeMs < endMs(service) + forcingMs);
}

/** Returns, for each resource, a pending one that has to stop before it. */
function successorsOf(pending: readonly ServiceRecord[], { input }: Round): Round['dependantsOf'] {
  const successors = new Map<string, ServiceRecord[]>();
  // The loop also visits what it adds, each resource once.
  const open = pending.map((service) => ({ service, awaited: service }));
  for (const { service, awaited } of open) {
    for (const sid of [...service.requires, ...service.after]) {
      const predecessor = input.state.services[sid];
      if (predecessor === undefined || successors.has(sid)) continue;
      successors.set(sid, [awaited]);
      open.push({ service: predecessor, awaited });
    }
  }
  return (sid) => successors.get(sid) ?? [];
}

function nextStop(service: ServiceRecord, round: Round): Step {
  const { state, nodeId } = service;
  // These end in `started` or `recovery`, from where the resource is stopped when it is its turn.
  if (state === 'migrate' || state === 'fence') return nextStep(service, round);
  if (state === 'freeze') {
    const isBack = round.input.members.has(nodeId ?? 0) && nodeOf(round, nodeId)?.state === 'online';
    return isBack && !awaitsDependants(service, round)
      ? transition(service, 'request_stop', nodeId, shutDownReason)
      : null;
  }
  if (service.requested !== 'started' && service.requested !== 'stopped') return nextStep(service, round);
  // A disabled resource is stopped, and keeps its node whatever happens to that.
  const command = nextStep({ ...service, requested: 'disabled' }, round);
  if (isIntent(command) || command?.type !== 'service-state' || state === 'request_stop' || service.removing)
    return command;
  const isStop = command.state === 'request_stop' || (command.state === 'stopped' && state !== 'stopped');
  return isStop ? { ...command, reason: shutDownReason } : command;
}

/** True once nothing is left to stop, and the members have released their watchdogs or cannot. */
function areNodesReady(isSettled: boolean, { index }: ClusterShutdown, { input }: Round): boolean {
  const { memory, members, unheard, nowMs } = input;
  memory.settledSinceMs = isSettled && unheard.size === 0 ? (memory.settledSinceMs ?? nowMs) : null;
  if (memory.settledSinceMs === null) return false;
  const stuckIds = new Set(
    servicesOf(input).flatMap((each) => (each.stopFailed || needsFencing(each.state) ? each.nodeId : [])),
  );
  const areReleased = [...members].every(
    ([nodeId, { lrm, commitIndex }]) => commitIndex >= index && (stuckIds.has(nodeId) || (lrm.empty && !lrm.active)),
  );
  return areReleased || nowMs - memory.settledSinceMs >= releaseMs;
}
