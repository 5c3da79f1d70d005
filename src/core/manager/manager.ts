/**
 * The manager decides for the whole cluster. It runs on the leader, which calls it repeatedly. Each call reads the
 * committed state and the members' reports, and returns the next steps as commands for the log. The nodes act on a
 * command only when it is committed.
 *
 * A round decides about nodes (nodes.ts), then resources (services/services.ts), disarming (below) and degraded
 * nodes (health/evacuation.ts). With nothing else to do, it relieves overcommitted nodes (memory/shedding.ts) and
 * balances the load (services/moves.ts). While the whole cluster is shut down, cluster-shutdown.ts decides about resources.
 */

import { bugLimits } from '../protocol/bugs.js';
import type { Command, Disarm, ServiceRecord } from '../state/cluster-state.js';
import { prioritiesOf, waitsFor } from '../state/dependencies.js';
import { needsFencing, seeksNode } from '../state/service-states.js';
import { decideShutdown } from './cluster-shutdown.js';
import { evacuateDegradedNodes } from './health/evacuation.js';
import { bookRoom } from './memory/bookings.js';
import { limitsMemory } from './memory/limit.js';
import { shedLoad } from './memory/shedding.js';
import { decideNodes } from './nodes.js';
import {
  answerOfHost,
  bundleOf,
  compareSids,
  isRestarting,
  type ManagerInput,
  newRound,
  nodeOf,
  type Round,
  transition,
} from './round.js';
import { finishStart } from './services/cluster-start.js';
import { noteStableNodes } from './services/crashes.js';
import { balance } from './services/moves.js';
import { nextStep } from './services/services.js';
import { selectStart } from './services/starts.js';

/** The commands of a round must fit into one message. What is left over is decided in the next round. */
export const commandsPerRound = 128;

export function decide(input: ManagerInput): Command[] {
  const nodes = decideNodes(input);
  // Decisions about resources depend on the committed states of the nodes, so these are committed first.
  if (nodes.length > 0) return nodes.slice(0, commandsPerRound);
  const first = newRound(input);
  const { shutdown } = input.state;
  if (shutdown !== undefined && shutdown.phase !== 'starting')
    return decideShutdown(first, shutdown).slice(0, commandsPerRound);
  const round = decideServices(first);
  const disarming = decideDisarm(round);
  if (disarming !== null) return disarming;
  const { attempt = run } = input;
  attempt('evacuation', () => evacuateDegradedNodes(round));
  attempt('cluster start', () => round.commands.push(...finishStart(round)));
  // The loads mean little while nodes are still booting.
  if (round.commands.length === 0 && shutdown === undefined) attempt('memory limit', () => shedLoad(round));
  if (round.commands.length === 0 && shutdown === undefined) attempt('balancing', () => balance(round));
  attempt('crash counts', () => noteStableNodes(round));
  return round.commands.slice(0, commandsPerRound);
}

/**
 * Resources are placed in the order of their ids, so a small one may take the room that a large one needs. If memory
 * runs short because of that, the round is repeated with the largest resources first. Returns the round that counts.
 */
function decideServices(round: Round): Round {
  const lackBeforeBytes = round.placement.usage.lackingMemoryBytes();
  decideInOrder(round, false);
  const isShort = (each: Round): boolean =>
    each.placement.usage.lackingMemoryBytes() > lackBeforeBytes ||
    (each.commands.length > 0 && each.withoutRoom.size > 0);
  if (!isShort(round)) return round;
  const other = newRound(round.input);
  decideInOrder(other, true);
  return isShort(other) ? round : other;
}

/**
 * Decides first about running and stopping resources, because that may make room. Resources that need a node come next,
 * by priority: those that leave a node, then those that wait for one. Stopped ones come last.
 */
function decideInOrder(round: Round, largestFirst: boolean): void {
  const { state } = round.input;
  const isLimited = limitsMemory(state);
  const seeking = round.notable.filter(
    (service) => seeksNode(service.state) || isRestarting(state, service, round.lost),
  );
  for (const service of seeking) bookRoom(service, round, false);
  const leaving: ServiceRecord[] = [];
  const stopped: ServiceRecord[] = [];
  for (const service of round.services) {
    if (seeksNode(service.state)) continue;
    if (service.state === 'stopped') stopped.push(service);
    else if (isLimited && round.placement.node(service.nodeId ?? 0)?.unavailable != null) leaving.push(service);
    else decideOne(round, service);
  }
  const priorityOf = prioritiesOf([...leaving, ...seeking], state);
  // A base is placed first, so that its dependants can follow in the same round.
  leaving.sort((a, b) => priorityOf(b) - priorityOf(a) || a.requires.length - b.requires.length);
  for (const service of leaving) decideOne(round, service);
  const size = new Map(seeking.map(({ sid }) => [sid, largestFirst ? round.placement.memoryOfBundleBytes(sid) : 0]));
  const sizeOf = ({ sid }: ServiceRecord): number => size.get(sid) ?? 0;
  const blocked = new Set(
    seeking.filter((service) => service.requires.length > 0 && waitsFor(state, service) !== null),
  );
  const waits = (service: ServiceRecord): number => Number(blocked.has(service));
  seeking.sort(
    (a, b) =>
      priorityOf(b) - priorityOf(a) || waits(a) - waits(b) || sizeOf(b) - sizeOf(a) || compareSids(a.sid, b.sid),
  );
  for (const service of seeking) {
    if (service.state !== 'stopped') decideOne(round, service);
    if (!isLimited) continue;
    bookRoom(service, round, true);
    for (const mate of bundleOf(service, round)) if (mate.requires.includes(service.sid)) bookRoom(mate, round, false);
  }
  for (const service of stopped) decideOne(round, service);
}

function decideOne(round: Round, service: ServiceRecord): void {
  if (round.decided.has(service.sid)) return;
  const { attempt = run } = round.input;
  attempt(service.sid, () => {
    const command = nextStep(service, round);
    if (command === null) return;
    round.decided.add(service.sid);
    round.commands.push(command);
  });
}

function run(_subject: string, decision: () => void): void {
  decision();
}

// ---- disarming ----

/**
 * Disarming takes three steps: all operations in progress finish, then the manager stops managing all resources, and
 * then the nodes may release their watchdogs while resources run. Returns null if the resources are managed as usual.
 * @param round has decided about the resources, so it knows which recoveries have room
 */
function decideDisarm(round: Round): Command[] | null {
  const { disarm } = round.input.state;
  if (disarm === null || disarm.phase === 'disarmed') return null;
  if (round.services.some((service) => isUnderWay(service, round))) return null;
  return letGo(round.services, disarm);
}

/** Returns the last two steps of disarming. */
export function letGo(services: readonly ServiceRecord[], disarm: Disarm): Command[] {
  const state = disarm.mode === 'freeze' ? 'freeze' : 'ignored';
  const commands = services
    .filter((service) => isToBeLetGo(service, disarm.mode))
    .slice(0, commandsPerRound)
    .map((service) => transition(service, state, service.nodeId, 'the cluster is being disarmed'));
  return commands.length > 0 ? commands : [{ type: 'disarmed', expectIndex: disarm.index }];
}

function isToBeLetGo({ state, requested }: ServiceRecord, mode: 'freeze' | 'ignore'): boolean {
  if (state === 'started' || state === 'request_stop') return true;
  return (
    mode === 'ignore' &&
    requested !== 'disabled' &&
    (state === 'stopped' || state === 'freeze' || state === 'request_start')
  );
}

function isUnderWay(service: ServiceRecord, round: Round): boolean {
  // An unreachable node does not learn of the disarm, and nothing could prove it dead afterwards. So the disarm waits
  // until the node is back or fenced.
  if (needsFencing(service.state) && nodeOf(round, service.nodeId)?.state !== 'online') return true;
  if (isHeldByBug(service, round)) return false;
  switch (service.state) {
    case 'fence':
    case 'migrate':
    case 'relocate':
      return true;
    case 'request_stop':
      return answerOfHost(round, service)?.outcome !== 'error' && !isBlocked(service, round);
    case 'recovery': {
      if (round.decided.has(service.sid)) return true;
      // What it waits for is under way itself, or may never start.
      if (waitsFor(round.input.state, service) !== null) return false;
      const query = { sid: service.sid, preference: 'best-score', failedNodeIds: service.failedNodeIds } as const;
      return service.requested === 'started' && selectStart(service, round, query).nodeId !== null;
    }
    case 'started':
      return !service.running && service.requested === 'started';
    default:
      return false;
  }
}

/** True if its host may never finish the operation. A driver's bug is reported for only a few of its resources. */
function isHeldByBug({ sid, nodeId }: ServiceRecord, { input }: Round): boolean {
  const bugs = input.members.get(nodeId ?? 0)?.bugs ?? [];
  const sids = bugs.flatMap(({ part, subject }) => (part === 'driver' ? subject : []));
  return sids.includes(sid) || sids.length >= bugLimits.perPart || bugs.some(({ part }) => part === 'lrm');
}

/** True if its stop waits for a dependant that cannot be stopped. */
function isBlocked({ sid }: ServiceRecord, { held, input }: Round): boolean {
  return input.state.services[held.get(sid)?.by ?? '']?.stopFailed === true;
}
