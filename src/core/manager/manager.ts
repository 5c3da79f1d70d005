/**
 * The manager decides for the whole cluster. It runs on the leader, which calls it repeatedly. Each call reads the
 * committed state and the members' reports, and returns the next steps as commands for the log. The nodes act on a
 * command only when it is committed.
 *
 * A round decides about nodes (nodes.ts), then the resources on its agenda (agenda.ts, services/services.ts), disarming
 * (disarm.ts) and degraded nodes (health/evacuation.ts). With nothing else to do, it relieves overcommitted nodes
 * (memory/shedding.ts) and balances the load (balancing.ts). All of these leave starts and moves to the planner
 * (planner/planner.ts). While the whole cluster is shut down, cluster-shutdown.ts decides about resources.
 */

import type { Command, ServiceRecord } from '../state/cluster-state.js';
import { seeksNode } from '../state/service-states.js';
import { agendaOf, closeAgenda } from './agenda.js';
import { balancingIntents } from './balancing.js';
import { decideShutdown } from './cluster-shutdown.js';
import { decideDisarm } from './disarm.js';
import { evacuationIntents } from './health/evacuation.js';
import { isRestarting, type ManagerInput } from './input.js';
import { limitsMemory } from './memory/limit.js';
import { sheddingIntents } from './memory/shedding.js';
import { decideNodes } from './nodes.js';
import { forgetFailedTargets } from './planner/back-off.js';
import { type Intent, isIntent } from './planner/intents.js';
import { type Packing, packings, plan } from './planner/planner.js';
import { Round } from './round.js';
import { finishStart } from './services/cluster-start.js';
import { noteStableNodes } from './services/crashes.js';
import { nextStep } from './services/services.js';
import { commandsPerRound } from './transitions.js';

export function decide(input: ManagerInput): Command[] {
  return decideAll(input).commands.slice(0, commandsPerRound);
}

type Decisions = Pick<Round, 'commands' | 'starts'>;

/** Returns all decisions of a round, even if they do not fit into one message. */
export function decideAll(input: ManagerInput): Decisions {
  const nodes = decideNodes(input);
  forgetFailedTargets(input);
  // Decisions about resources depend on the committed states of the nodes, so these are committed first.
  return nodes.length > 0 ? { commands: nodes, starts: new Map() } : decideRound(new Round(input));
}

function decideRound(first: Round): Decisions {
  const { shutdown } = first.state;
  if (shutdown !== undefined && shutdown.phase !== 'starting')
    return { commands: decideShutdown(first, shutdown), starts: first.starts };
  const round = decideResources(first, agendaOf(first));
  closeAgenda(round);
  const disarming = decideDisarm(round);
  if (disarming !== null) return { commands: disarming, starts: round.starts };
  round.attempt('evacuation', () => plan(evacuationIntents(round), round));
  round.attempt('cluster start', () => round.commands.push(...finishStart(round)));
  // The loads mean little while nodes are still booting.
  const isIdle = (): boolean => round.commands.length === 0 && shutdown === undefined;
  if (isIdle()) round.attempt('memory limit', () => plan(sheddingIntents(round), round));
  if (isIdle()) round.attempt('balancing', () => plan(balancingIntents(round), round));
  round.attempt('crash counts', () => noteStableNodes(round));
  return round;
}

/**
 * Resources are placed in the order of their ids, so a small one may take the room that a large one needs. If memory
 * runs short because of that, the round is repeated in the other orders of `packings`. Returns the round that counts.
 */
function decideResources(round: Round, agenda: readonly ServiceRecord[]): Round {
  const { leader, state } = round.input;
  for (const sid of leader.keptPlaces.keys())
    if (state.services[sid]?.state !== 'recovery') leader.keptPlaces.delete(sid);
  const lackBeforeBytes = round.placement.usage.lackingMemoryBytes();
  decideInOrder(round, agenda);
  const lacksRoom = (each: Round): boolean =>
    each.withoutRoom.size > 0 || [...leader.keptPlaces.values()].some(({ lacksMemory }) => lacksMemory);
  const isShort = (each: Round): boolean =>
    each.placement.usage.lackingMemoryBytes() > lackBeforeBytes || (each.commands.length > 0 && lacksRoom(each));
  if (!isShort(round)) return round;
  const { keptPlaces } = leader;
  for (const packing of packings) {
    leader.keptPlaces = new Map();
    const other = new Round(round.input);
    decideInOrder(other, agenda, packing);
    if (!isShort(other)) return other;
  }
  // The orders that were given up must leave no trace.
  leader.keptPlaces = keptPlaces;
  return round;
}

/** Stopped resources come last, because those that should run get the best nodes. */
function decideInOrder(round: Round, agenda: readonly ServiceRecord[], packing?: Packing): void {
  const intents: Intent[] = [];
  for (const resource of agenda) {
    const intent = resource.state === 'stopped' ? null : decideOne(round, resource);
    if (intent !== null) intents.push(intent);
    else if (
      limitsMemory(round.state) &&
      (seeksNode(resource.state) || isRestarting(round.state, resource, round.lost))
    )
      intents.push({ cause: 'reservation', resource });
  }
  plan(intents, round, packing);
  for (const resource of agenda) if (resource.state === 'stopped') decideOne(round, resource);
}

/** Records the next command for the resource, or returns its intent. */
function decideOne(round: Round, resource: ServiceRecord): Intent | null {
  round.awake.add(resource.sid);
  if (round.decided.has(resource.sid)) return null;
  let intent: Intent | null = null;
  round.attempt(resource.sid, () => {
    const step = nextStep(resource, round);
    if (isIntent(step)) intent = step;
    else if (step === null) round.awake.delete(resource.sid);
    else round.decide(resource.sid, step);
  });
  return intent;
}
