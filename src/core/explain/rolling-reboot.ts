/**
 * Plays a rolling reboot through: the manager evacuates each node in turn, and every node comes back. The preview of a run
 * and the check before each turn both come from here.
 */

import { isWanted, type ManagerInput, resourcesOf } from '../manager/input.js';
import { stepOf } from '../manager/rolling-reboot/phases.js';
import { Round } from '../manager/round.js';
import { typeOf } from '../names.js';
import { type Problem, problem } from '../problem.js';
import {
  acceptsRestart,
  activeReboot,
  currentNodeId,
  type RebootRequest,
  type RollingReboot,
} from '../state/rolling-reboot.js';
import { mayRun } from '../state/service-states.js';
import { list, plural } from '../text.js';
import { blockedResources, sentenceOn } from './blocked.js';
import { whyWaiting } from './explanation.js';
import { Forecast, finished, interruptedBy, type PreviewedMove } from './forecast.js';

/** What happens between the beginning of one turn and that of the next. */
export interface PlayedTurn {
  readonly nodeId: number;
  /** The evacuation of the node, and what its rules bring back afterwards. */
  readonly moves: readonly PreviewedMove[];
  /** Why the turn must not begin; null if it may. Without a remedy, the cause ends by itself. */
  readonly obstacle: Problem | null;
  /** The VMs that would be restarted, although the operator has not accepted that, each with the cause. */
  readonly unaccepted: ReadonlyMap<string, string>;
}

export interface PlayedReboot {
  readonly forecast: Forecast;
  /** They end with the first that has an obstacle. */
  readonly turns: readonly PlayedTurn[];
  /** The moves after the last turn. */
  readonly refill: readonly PreviewedMove[];
}

/** Plays a run that has not begun. Every VM may be restarted in it, so that one pass finds all that would have to be. */
export function playReboot(present: ManagerInput, request: RebootRequest): PlayedReboot {
  const forecast = new Forecast(present);
  finished(forecast.begin());
  forecast.apply({ ...request, type: 'rolling-reboot-start', acceptedRestarts: 'all' });
  return playToEnd(forecast, request);
}

/** Plays the rest of a run that has just been resumed. */
export function playRest(resumed: ManagerInput, run: RollingReboot): PlayedReboot {
  return playToEnd(finished(forecastOf(resumed, run)), run);
}

function playToEnd(forecast: Forecast, request: RebootRequest): PlayedReboot {
  const turns: PlayedTurn[] = [];
  const hasTurn = (run = activeReboot(forecast.state)): boolean => run !== undefined && currentNodeId(run) !== null;
  while (hasTurn() && !turns.some(({ obstacle }) => obstacle)) turns.push(finished(turnSteps(forecast, request)));
  const from = forecast.moves.length;
  if (activeReboot(forecast.state)?.phase === 'refilling') finished(forecast.settle());
  return { forecast, turns, refill: movesSince(forecast, from) };
}

/** Plays only the turn that is about to begin. It yields like a forecast, because the node's agent does it. */
export function* playTurn(present: ManagerInput, run: RollingReboot): Generator<undefined, PlayedTurn> {
  return yield* turnSteps(yield* forecastOf(present, run), run);
}

function* forecastOf(present: ManagerInput, run: RollingReboot): Generator<undefined, Forecast> {
  const forecast = new Forecast(present);
  forecast.state.rollingReboot = { ...run, acceptedRestarts: 'all' };
  yield* forecast.begin();
  return forecast;
}

function* turnSteps(forecast: Forecast, request: RebootRequest): Generator<undefined, PlayedTurn> {
  const { state } = forecast;
  const run = activeReboot(state);
  const nodeId = (run && currentNodeId(run)) ?? 0;
  const hasBegun = run?.phase !== 'waiting';
  // The moves away from a node that is already in maintenance belong to its turn.
  if (!hasBegun && !state.nodes[nodeId]?.maintenance) yield* forecast.settle();
  const from = forecast.moves.length;
  const wereRunning = Object.values(state.services).flatMap(({ sid, running }) => (running ? sid : []));
  if (!hasBegun) completePhase(forecast);
  yield* forecast.settle();
  const obstacle = obstacleOf(forecast, nodeId, wereRunning);
  if (obstacle === null) forecast.reboot(nodeId);
  while (obstacle === null && activeReboot(state)?.position === run?.position) completePhase(forecast);
  // After the last turn, the failbacks count among the moves that end the run.
  if (obstacle === null && activeReboot(state)?.phase === 'waiting') yield* forecast.settle();
  const moves = movesSince(forecast, from);
  return { nodeId, moves, obstacle, unaccepted: unacceptedIn(moves, forecast, request) };
}

function completePhase(forecast: Forecast): void {
  const run = activeReboot(forecast.state);
  if (run !== undefined) forecast.apply(stepOf({ input: forecast.input() }, run));
}

/** A forecast marks all that follows its first delay, which says nothing about a later turn. */
function movesSince({ moves }: Forecast, from: number): PreviewedMove[] {
  return moves.slice(from).map(({ isDelayed: _, ...move }) => move);
}

function obstacleOf(forecast: Forecast, nodeId: number, wereRunning: readonly string[]): Problem | null {
  const round = new Round(forecast.input());
  const name = round.nameOf(nodeId);
  const blocked = blockedResources(round).get(nodeId) ?? [];
  const first = blocked.find(({ remedy }) => remedy !== undefined) ?? blocked[0];
  const failure = forecast.failedMigrations.get(first?.sid ?? '');
  if (first !== undefined && failure !== undefined && round.state.services[first.sid]?.onMigrateFailure === 'wait') {
    const cause = `${first.sid} cannot migrate live (${failure}), and its settings forbid a restart`;
    return problem(cause, `fix that, or run 'holdfast set ${first.sid} --on-migrate-failure announced' first`);
  }
  if (first?.remedy !== undefined) return sentenceOn(first, name);
  if (first !== undefined) return problem(`${first.sid} cannot leave ${name} yet, because ${first.reason}`);
  const left = resourcesOf(round.input).find((each) => each.nodeId === nodeId && mayRun(each.state));
  if (left !== undefined) return problem(`${left.sid} would not leave ${name}`, `see 'holdfast explain ${left.sid}'`);
  const down = round.recordsOf(wereRunning).find((each) => isWanted(each) && !each.running);
  if (down === undefined) return null;
  const cause = `${down.sid} would not run while ${name} is down, because ${whyWaiting(down, round) ?? down.reason}`;
  return problem(cause, `fix that, or stop ${down.sid} first`);
}

function unacceptedIn(
  moves: readonly PreviewedMove[],
  forecast: Forecast,
  request: RebootRequest,
): Map<string, string> {
  const { state } = forecast;
  const causeOf = (sid: string): string =>
    forecast.failedMigrations.get(sid) ??
    (state.services[sid]?.drbd === undefined ? 'it stops with a resource that it depends on' : 'it is on DRBD');
  const vms = interruptedBy(moves, state).filter((sid) => typeOf(sid) === 'vm');
  return new Map(vms.flatMap((sid) => (acceptsRestart(request, sid) ? [] : [[sid, causeOf(sid)]])));
}

/** Names the VMs that would be restarted, with the cause of the first; null if there are none. */
export function restartsText(unaccepted: PlayedTurn['unaccepted']): string | null {
  const [first] = unaccepted;
  if (first === undefined) return null;
  const [sid, cause] = first;
  const which = unaccepted.size === 1 ? '' : `${sid}: `;
  const them = plural(unaccepted.size, 'it', 'they');
  return `${list([...unaccepted.keys()])} would be restarted, because ${them} cannot migrate live (${which}${cause})`;
}
