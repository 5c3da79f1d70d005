/**
 * The manager decides for the whole cluster. It runs on the leader, which calls it repeatedly. Each call reads the
 * committed state and the members' reports, and returns the next steps as commands for the log. The nodes act on a
 * command only when it is committed.
 *
 * A round decides about nodes (nodes.ts), then the resources on its agenda (agenda.ts, services/services.ts), disarming (below) and degraded nodes
 * (health/evacuation.ts). With nothing else to do, it relieves overcommitted nodes (memory/shedding.ts) and balances
 * the load (balancing.ts). All of these leave starts and moves to the planner (planner/planner.ts). While the whole
 * cluster is shut down, cluster-shutdown.ts decides about resources.
 */

import { bugLimits } from '../protocol/bugs.js';
import type { Command, Disarm, ServiceRecord } from '../state/cluster-state.js';
import { waitsFor } from '../state/dependencies.js';
import { needsFencing, seeksNode } from '../state/service-states.js';
import { agendaOf, closeAgenda } from './agenda.js';
import { balancingIntents } from './balancing.js';
import { decideShutdown } from './cluster-shutdown.js';
import { evacuationIntents } from './health/evacuation.js';
import type { ManagerInput } from './input.js';
import { isRestarting, servicesOf } from './input.js';
import { limitsMemory } from './memory/limit.js';
import { sheddingIntents } from './memory/shedding.js';
import { decideNodes } from './nodes.js';
import { forgetFailedTargets } from './planner/back-off.js';
import type { Intent } from './planner/intents.js';
import { isIntent } from './planner/intents.js';
import { plan, selectStart } from './planner/planner.js';
import { answerOfHost, decideOn, isStopBlocked, newRound, nodeOf, type Round, transition } from './round.js';
import { finishStart } from './services/cluster-start.js';
import { noteStableNodes } from './services/crashes.js';
import { nextStep, startIntent } from './services/services.js';

/** The commands of a round must fit into one message. What is left over is decided in the next round. */
export const commandsPerRound = 128;

export function decide(input: ManagerInput): Command[] {
  const nodes = decideNodes(input);
  // Decisions about resources depend on the committed states of the nodes, so these are committed first.
  if (nodes.length > 0) return nodes.slice(0, commandsPerRound);
  forgetFailedTargets(input);
  const first = newRound(input);
  const { shutdown } = input.state;
  if (shutdown !== undefined && shutdown.phase !== 'starting')
    return decideShutdown(first, shutdown).slice(0, commandsPerRound);
  const round = decideResources(first, agendaOf(first));
  closeAgenda(round);
  const disarming = decideDisarm(round);
  if (disarming !== null) return disarming;
  const { attempt = run } = input;
  attempt('evacuation', () => plan(evacuationIntents(round), round));
  attempt('cluster start', () => round.commands.push(...finishStart(round)));
  // The loads mean little while nodes are still booting.
  if (round.commands.length === 0 && shutdown === undefined)
    attempt('memory limit', () => plan(sheddingIntents(round), round));
  if (round.commands.length === 0 && shutdown === undefined)
    attempt('balancing', () => plan(balancingIntents(round), round));
  attempt('crash counts', () => noteStableNodes(round));
  return round.commands.slice(0, commandsPerRound);
}

/**
 * Resources are placed in the order of their ids, so a small one may take the room that a large one needs. If memory
 * runs short because of that, the round is repeated with the largest resources first. Returns the round that counts.
 */
function decideResources(round: Round, agenda: readonly ServiceRecord[]): Round {
  const lackBeforeBytes = round.placement.usage.lackingMemoryBytes();
  decideInOrder(round, agenda, false);
  const isShort = (each: Round): boolean =>
    each.placement.usage.lackingMemoryBytes() > lackBeforeBytes ||
    (each.commands.length > 0 && each.withoutRoom.size > 0);
  if (!isShort(round)) return round;
  const other = newRound(round.input);
  decideInOrder(other, agenda, true);
  return isShort(other) ? round : other;
}

/** Stopped resources come last, because those that should run get the best nodes. */
function decideInOrder(round: Round, agenda: readonly ServiceRecord[], largestFirst: boolean): void {
  const { state } = round.input;
  const isLimited = limitsMemory(state);
  const intents: Intent[] = [];
  const stopped: ServiceRecord[] = [];
  for (const resource of agenda) {
    if (resource.state === 'stopped') stopped.push(resource);
    const intent = resource.state === 'stopped' ? null : decideOne(round, resource);
    if (intent !== null) intents.push(intent);
    else if (isLimited && (seeksNode(resource.state) || isRestarting(state, resource, round.lost)))
      intents.push({ cause: 'reservation', resource });
  }
  plan(intents, round, largestFirst);
  for (const resource of stopped) decideOne(round, resource);
}

/** Records the next command for the resource, or returns its intent. */
function decideOne(round: Round, resource: ServiceRecord): Intent | null {
  round.awake.add(resource.sid);
  if (round.decided.has(resource.sid)) return null;
  const { attempt = run } = round.input;
  let intent: Intent | null = null;
  attempt(resource.sid, () => {
    const step = nextStep(resource, round);
    if (isIntent(step)) intent = step;
    else if (step === null) round.awake.delete(resource.sid);
    else decideOn(round, resource.sid, step);
  });
  return intent;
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
  const all = servicesOf(round.input);
  return all.some((resource) => isUnderWay(resource, round)) ? null : letGo(all, disarm);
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
      return answerOfHost(round, service)?.outcome !== 'error' && !isStopBlocked(service, round);
    case 'recovery': {
      if (round.decided.has(service.sid)) return true;
      // What it waits for is under way itself, or may never start.
      if (waitsFor(round.input.state, service) !== null) return false;
      return service.requested === 'started' && selectStart(startIntent(service, round), round).nodeId !== null;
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
