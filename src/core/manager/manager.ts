/**
 * The manager decides for the whole cluster. It runs on the leader, which calls it repeatedly. Each call reads the
 * committed state and the members' reports, and returns the next steps as commands for the log. The nodes act on a
 * command only when it is committed.
 *
 * A round decides about nodes (nodes.ts), then the resources on its agenda (agenda.ts, resources-round.ts), disarming
 * (disarm.ts) and degraded nodes (health/evacuation.ts). With nothing else to do, it relieves overcommitted nodes
 * (memory/shedding.ts) and balances the load (balancing.ts). All of these leave starts and moves to the planner
 * (planner/planner.ts). While the whole cluster is shut down, cluster-shutdown.ts decides about resources.
 * rolling-reboot/phases.ts advances a rolling reboot.
 */

import type { Command } from '../state/cluster-state.js';
import { activeReboot } from '../state/rolling-reboot.js';
import { agendaOf, closeAgenda } from './agenda.js';
import { balancingIntents } from './balancing.js';
import { decideShutdown } from './cluster-shutdown.js';
import { decideDisarm } from './disarm.js';
import { evacuationIntents, expireEvacuations } from './health/evacuation.js';
import type { ManagerInput } from './input.js';
import { sheddingIntents } from './memory/shedding.js';
import { decideNodes } from './nodes.js';
import { forgetFailedTargets } from './planner/back-off.js';
import { plan } from './planner/planner.js';
import { decideResources } from './resources-round.js';
import { decideRollingReboot } from './rolling-reboot/phases.js';
import { refill } from './rolling-reboot/refill.js';
import { Round } from './round.js';
import { finishStart } from './services/cluster-start.js';
import { noteStableNodes } from './services/crashes.js';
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
  round.attempt('evacuation expiry', () => expireEvacuations(round));
  round.attempt('evacuation', () => plan(evacuationIntents(round), round));
  round.attempt('cluster start', () => round.commands.push(...finishStart(round)));
  // The loads mean little while nodes are still booting.
  const isIdle = (): boolean => round.commands.length === 0 && shutdown === undefined;
  if (isIdle()) round.attempt('memory limit', () => plan(sheddingIntents(round), round));
  // It would fill the nodes that a rolling reboot is about to empty.
  const mayBalance = activeReboot(round.state)?.pause !== null;
  if (isIdle() && mayBalance) round.attempt('balancing', () => plan(balancingIntents(round), round));
  if (isIdle()) round.attempt('refill', () => refill(round));
  round.attempt('rolling reboot', () => round.commands.push(...decideRollingReboot(round)));
  round.attempt('crash counts', () => noteStableNodes(round));
  return round;
}
