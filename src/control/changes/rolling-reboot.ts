/** Plans the start of a rolling reboot. A run that could not end is refused before it begins. */

import * as z from 'zod';
import { type Survey, surveyIn } from '../../agent/rolling-reboot/survey.js';
import { HoldfastError } from '../../core/errors.js';
import { interruptedBy } from '../../core/explain/forecast.js';
import {
  changesOf,
  noEffect,
  type PlannedTurn,
  type Preview,
  type RebootPlan,
  racingMoves,
} from '../../core/explain/preview.js';
import { type PlayedReboot, playReboot, restartsText } from '../../core/explain/rolling-reboot.js';
import { consequenceOf } from '../../core/log/usable-votes.js';
import { isWanted, type ManagerInput, movesLive } from '../../core/manager/input.js';
import { missingNode } from '../../core/manager/rolling-reboot/waits.js';
import { compareText, typeOf } from '../../core/names.js';
import { prefixed, problem } from '../../core/problem.js';
import { tryOut } from '../../core/state/apply/apply.js';
import { type ClusterState, type Command, limits, type NodeRecord } from '../../core/state/cluster-state.js';
import { activeReboot, type RebootRequest } from '../../core/state/rolling-reboot.js';
import { mayRun } from '../../core/state/service-states.js';
import { counted, list, plural } from '../../core/text.js';
import { managerInputOf } from '../controlled-agent.js';
import { boolean, node, sid } from '../fields.js';
import { serviceNamed } from '../known-names.js';
import { knownNode } from '../known-nodes.js';
import { fulfilled, type PlannedChange, planned, type RowContext } from './planned-change.js';

export const rebootBody = z.strictObject({
  nodes: z.array(node).max(limits.members).default([]),
  ifNeeded: boolean.default(false),
  allowRestart: z.union([z.literal('all'), z.array(sid).max(limits.services)]).default([]),
  stopUnmanaged: boolean.default(false),
});
type RebootBody = z.output<typeof rebootBody>;

const refused = 'no rolling reboot was started, because ';

function refusal(cause: string, remedy?: string): HoldfastError {
  return new HoldfastError('HF_CONFLICT', problem(refused + cause, remedy));
}

/** Returns the state after the command. @throws its refusal */
export function stateAfter(state: ClusterState, command: Command): ClusterState {
  const { result, after } = tryOut(state, command);
  if (!result.ok) throw new HoldfastError(result.code, result.message);
  return after;
}

export async function planRollingReboot(context: RowContext, body: RebootBody): Promise<PlannedChange> {
  const { state, agent } = context;
  const { chosen, omitted } = chosenNodes(context, body.nodes);
  const request = { acceptedRestarts: acceptedRestarts(state, body.allowRestart), stopsUnmanaged: body.stopUnmanaged };
  const commandFor = (nodes: readonly NodeRecord[]) =>
    ({ type: 'rolling-reboot-start', nodeIds: nodes.map(({ nodeId }) => nodeId), ...request }) as const;
  if (isUnderWay(state, commandFor(chosen), body)) return fulfilled('', commandFor(chosen));
  refuseMissingNodes({ ...managerInputOf(agent), state: stateAfter(state, commandFor(chosen)) });
  const surveyOf = await surveys(context, chosen);
  const nodes = chosen.filter((each) => !body.ifNeeded || surveyOf(each).need !== null);
  for (const { name } of chosen.filter((each) => !nodes.includes(each)))
    omitted.push({ node: name, reason: 'it needs no reboot' });
  const command = commandFor(nodes);
  if (nodes.length === 0)
    return { ...fulfilled('', command), preview: { ...noEffect, rollingReboot: { turns: [], refill: [], omitted } } };
  const input = managerInputOf(agent);
  for (const each of nodes) refuseUnready(context, input, each, surveyOf(each), command);
  const played = playReboot(input, command);
  refuseHarm(played, nodes);
  const turns = plannedTurns(input, played, surveyOf);
  return {
    ...planned('', command, [
      ...nodes.flatMap((each) => cautions(each, surveyOf(each))),
      ...downWarnings(played.forecast.state),
    ]),
    preview: previewOf(input.state, played, { turns, refill: played.refill, omitted }),
    alsoAgreed: turns.map(({ node, hooks, unmanagedGuests }, at) => `${at} ${node} ${unmanagedGuests} ${hooks}`),
  };
}

/** True if the same request has started the run in progress. A paused run is not as requested, and so is refused. */
function isUnderWay(state: ClusterState, request: RebootRequest, { nodes, ifNeeded }: RebootBody): boolean {
  const run = activeReboot(state);
  if (run?.pause !== null || run.stopsUnmanaged !== request.stopsUnmanaged) return false;
  const isWithin = (some: readonly number[], all: readonly number[]): boolean => some.every((id) => all.includes(id));
  const coversAll = ifNeeded || isWithin(request.nodeIds, run.nodeIds);
  const hasNoOthers = nodes.length === 0 || isWithin(run.nodeIds, request.nodeIds);
  return coversAll && hasNoOthers && `${run.acceptedRestarts}` === `${request.acceptedRestarts}`;
}

function cautions({ name, maintenance }: NodeRecord, { refusal }: Survey): string[] {
  return [
    refusal !== null && `${name} would wait for its reboot, because at the moment ${refusal}`,
    maintenance && `${name} is in maintenance, and stays in it after its turn`,
  ].filter((each) => typeof each === 'string');
}

export function plannedTurns(
  { state, loads }: ManagerInput,
  { turns }: PlayedReboot,
  surveyOf: SurveyOf,
): PlannedTurn[] {
  return turns.map(({ nodeId, moves }) => {
    const record = state.nodes[nodeId];
    const { need, hooks } = surveyOf(record);
    return { node: record?.name ?? '', need, moves, hooks, unmanagedGuests: loads.get(nodeId)?.otherGuests ?? 0 };
  });
}

/**
 * Nodes that the operator names keep their order. Otherwise the first is the one with the least to lose, because only its
 * resources move twice, and this one comes as late as it can, so that the operator sees most of the run.
 */
function chosenNodes({ state, agent, selfId, nodeNames }: RowContext, names: readonly string[]) {
  const omitted: RebootPlan['omitted'][number][] = [];
  if (names.length > 0) return { chosen: [...new Set(names)].map((name) => knownNode(state, name)), omitted };
  const { members } = managerInputOf(agent);
  const all = nodeNames.map((name) => knownNode(state, name));
  const isOff = ({ maintenance, nodeId }: NodeRecord): boolean => maintenance && !members.has(nodeId);
  for (const { name } of all.filter(isOff)) omitted.push({ node: name, reason: 'it is down for maintenance' });
  const ranked = all
    .filter((each) => !isOff(each))
    .map((record) => {
      const own = Object.values(state.services).filter((each) => each.nodeId === record.nodeId && mayRun(each.state));
      const restarts = own.filter((each) => !movesLive(each, members.get(record.nodeId))).length;
      return { record, restarts, resources: own.length, isLocal: Number(record.nodeId === selfId) };
    })
    .sort((a, b) => a.isLocal - b.isLocal || compareText(a.record.name, b.record.name));
  const [cheapest] = [...ranked].sort((a, b) => a.restarts - b.restarts || a.resources - b.resources);
  // An empty node is no place for the resources of the others until it has rebooted.
  const isEarly = (each: (typeof ranked)[number]): boolean => each === cheapest || each.resources === 0;
  return {
    chosen: [...ranked.filter(isEarly), ...ranked.filter((each) => !isEarly(each))].map((each) => each.record),
    omitted,
  };
}

function acceptedRestarts(state: ClusterState, names: RebootBody['allowRestart']): RebootRequest['acceptedRestarts'] {
  if (names === 'all') return names;
  return [...new Set(names.map((name) => serviceNamed(state, name)))].map(({ sid, onMigrateFailure }) => {
    if (typeOf(sid) !== 'vm')
      throw new HoldfastError('HF_ARGUMENT', `${sid} is no VM, and is restarted whenever it moves: name only VMs`);
    if (onMigrateFailure !== 'wait') return sid;
    const remedy = `run 'holdfast set ${sid} --on-migrate-failure announced' first`;
    throw refusal(`${sid} must never be restarted for maintenance, according to its settings`, remedy);
  });
}

function refuseMissingNodes(input: ManagerInput): void {
  const run = activeReboot(input.state);
  // A node in maintenance counts as missing only in its own turn.
  for (const position of run?.nodeIds.keys() ?? []) {
    const missing = run && missingNode(input, { ...run, position });
    if (missing) throw new HoldfastError('HF_CONFLICT', prefixed(refused, missing.problem));
  }
}

type SurveyOf = (record: NodeRecord | undefined) => Survey;

/** Asks all hosts. Unknown is not "needs no reboot", so each of the chosen ones has to answer. */
export async function surveys({ hosts, agent }: RowContext, chosen: readonly NodeRecord[]): Promise<SurveyOf> {
  const replies = await hosts.askHosts({ kind: 'reboot' });
  agent.refresh?.();
  const silent = replies.filter(
    ({ node, sightings }) => sightings === null && chosen.some(({ name }) => name === node),
  );
  if (silent.length > 0) {
    const cause = `${list(silent.map(({ node }) => node))} did not report the hooks and the migration links in time`;
    throw new HoldfastError('HF_BUSY', `${refused}${cause}: see 'holdfast status', and try again`);
  }
  return (record) => surveyIn(replies.find(({ node }) => node === record?.name)?.sightings ?? []);
}

function refuseUnready(
  { state, mayGoDown, nodeNames }: RowContext,
  { loads }: ManagerInput,
  { nodeId, name }: NodeRecord,
  { faults: [fault] }: Survey,
  { stopsUnmanaged }: RebootRequest,
): void {
  if (fault !== undefined) throw refusal(`on ${name}, ${fault}`);
  const prospect = mayGoDown([nodeId]);
  if (prospect?.isSafe === false && Object.values(state.services).some(({ state }) => mayRun(state))) {
    if (nodeNames.length === 1) throw refusal(`${name} is the only node`, "run 'systemctl reboot' there");
    const remedy = nodeNames.length === 2 ? 'add a witness or a quorum device' : 'bring back the missing votes';
    throw refusal(`without ${name}, ${consequenceOf(prospect)}`, remedy);
  }
  const guests = loads.get(nodeId)?.otherGuests ?? 0;
  if (guests === 0 || stopsUnmanaged) return;
  const cause = `the reboot of ${name} would stop ${counted(guests, 'unmanaged guest')}`;
  throw refusal(cause, "'holdfast guests' lists them; stop or move them, or accept that with --stop-unmanaged");
}

function refuseHarm({ turns }: PlayedReboot, nodes: readonly NodeRecord[]): void {
  const obstacle = turns.at(-1)?.obstacle;
  if (obstacle?.remedy !== undefined) throw refusal(obstacle.text);
  if (obstacle != null) throw refusal(obstacle.text, `try again later, or leave out ${nodes[turns.length - 1]?.name}`);
  const unaccepted = new Map(turns.flatMap((turn) => [...turn.unaccepted]));
  const restarts = restartsText(unaccepted);
  const names = unaccepted.size > maxNamed ? 'all' : [...unaccepted.keys()].join(',');
  if (restarts !== null) throw refusal(restarts, `fix that, or accept it with '--allow-restart ${names}'`);
}

/** Nobody would type more. */
const maxNamed = 10;

export function previewOf(state: ClusterState, { forecast }: PlayedReboot, plan: RebootPlan): Preview {
  const moves = [...plan.turns.flatMap((turn) => turn.moves), ...plan.refill];
  const interrupted = interruptedBy(moves, state);
  // The plan fixes the order of the turns, so only the moves within one can race.
  const racing = plan.turns.flatMap((turn) => {
    const sids = new Set(turn.moves.map(({ sid }) => sid));
    const failedMigrations = new Map([...forecast.failedMigrations].filter(([sid]) => sids.has(sid)));
    return racingMoves({ failedMigrations }, turn.moves);
  });
  const doubts = racing.length > 0 && {
    unchecked: [...new Set(racing.map(({ sid }) => sid))],
    warnings: [...new Set(racing.map(({ warning }) => warning))],
  };
  return { ...noEffect, ...changesOf(state, state, forecast), moves, interrupted, ...doubts, rollingReboot: plan };
}

export function downWarnings({ rollingReboot: run, services }: ClusterState): string[] {
  const down = (run?.downSids ?? []).filter((sid) => services[sid] !== undefined && isWanted(services[sid]));
  const them = plural(down.length, 'it', 'them');
  return down.length === 0
    ? []
    : [
        `${list(down)} ${plural(down.length, 'is', 'are')} not running, and the rolling reboot does not wait for ${them}`,
      ];
}
