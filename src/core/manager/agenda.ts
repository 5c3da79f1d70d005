/**
 * Selects the resources that a round decides about, so that its cost depends on what has changed, and not on how many
 * resources there are. The invariant: `nextStep` returns null for every resource that is left out. The simulator checks
 * that against a full pass.
 */

import type { PlacementNode } from '../placement/context.js';
import type { ServiceRecord } from '../state/cluster-state.js';
import { seeksNode } from '../state/service-states.js';
import type { ManagerInput } from './input.js';
import type { Round } from './round.js';

/** Every resource is visited once in this time, so that a bug in this file cannot leave one where it is for ever. */
const sweepMs = 60_000;

export function agendaOf(round: Round): readonly ServiceRecord[] {
  const { input, state, pending, placement, steadyBoots } = round;
  const { index, leader, rules, nowMs } = input;
  const known = circumstancesOf(round) === leader.agenda?.circumstances ? index.changed : 'all';
  const changed = known === 'all' ? index.order.filter((sid) => !runsAnywhere(sid, input)) : known;
  const causes = new Set([...changed, ...index.pending, ...(leader.agenda?.awake ?? []), ...reported(round)]);
  for (const [nodeId, boots] of index.resting) {
    const steadyBoot = placement.node(nodeId)?.unavailable === null ? steadyBoots.get(nodeId) : undefined;
    for (const [bootId, sids] of boots)
      if (steadyBoot === undefined || (bootId ?? steadyBoot) !== steadyBoot) for (const sid of sids) causes.add(sid);
  }
  const all = withNeighbours(causes, round);
  // A chain of moves may make room for it.
  if (pending.some((each) => seeksNode(each.state) && rules.sets.get(each.sid)?.antiAffinities.length))
    for (const sid of rules.sets.keys()) all.add(sid);
  for (const sid of swept(index.order, leader.agenda?.atMs ?? nowMs, nowMs)) all.add(sid);
  return index.sorted(state, all);
}

/** True if no change elsewhere in the cluster can give it a next step. */
function runsAnywhere(sid: string, { state, rules }: ManagerInput): boolean {
  const resource = state.services[sid];
  if (resource?.state !== 'started' || resource.maintenanceNodeId !== null || rules.sets.has(sid)) return false;
  return resource.requires.length + resource.failedMoves + resource.failedNodeIds.length === 0;
}

/** Returns those whose turn has come between these times. */
function swept(order: readonly string[], fromMs: number, toMs: number): readonly string[] {
  if (toMs - fromMs >= sweepMs) return order;
  const positionAt = (atMs: number): number => Math.floor(((atMs % sweepMs) / sweepMs) * order.length);
  const [from, to] = [positionAt(fromMs), positionAt(toMs)];
  return toMs % sweepMs >= fromMs % sweepMs ? order.slice(from, to) : [...order.slice(from), ...order.slice(0, to)];
}

/** Takes note that a round has been through its agenda. */
export function closeAgenda(round: Round): void {
  const { index, leader, nowMs: atMs } = round.input;
  const awake = new Set([...round.awake, ...reported(round)]);
  leader.agenda = { awake, circumstances: circumstancesOf(round), atMs };
  index.changed = new Set();
}

/** Everything outside the log on which the next step of any resource may depend. */
function circumstancesOf({ input, placement, steadyBoots }: Round): string {
  const { leader, state, unheard, members } = input;
  const conditionOf = ({ nodeId, unavailable }: PlacementNode): string =>
    `${nodeId} ${unavailable === null} ${steadyBoots.get(nodeId)} ${members.get(nodeId)?.lrm.leaving}`;
  return `${leader.leaderId} ${leader.epoch} ${state.clusterVersion} ${unheard.size} ${placement.nodes.map(conditionOf)}`;
}

function reported({ answers, down, crashing, held, strays, remains }: Round): string[] {
  return [...answers.values(), down, crashing, held, strays, remains].flatMap((bySid) => [...bySid.keys()]);
}

/** Adds those that rules tie to these resources, and all their requirements and dependants. */
function withNeighbours(causes: ReadonlySet<string>, { input: { index, state, rules } }: Round): Set<string> {
  // These loops also visit what they add to their sets.
  const above = new Set(causes);
  for (const sid of above) for (const each of index.dependantsOf(sid)) above.add(each);
  const all = new Set(causes);
  for (const sid of all) for (const each of state.services[sid]?.requires ?? []) all.add(each);
  for (const sid of above) all.add(sid);
  const sets = new Set([...causes].flatMap((sid) => rules.sets.get(sid) ?? []));
  for (const { sids } of new Set([...sets].flatMap(({ antiAffinities }) => antiAffinities)))
    for (const set of sids.flatMap((sid) => rules.sets.get(sid) ?? [])) sets.add(set);
  for (const { sids } of sets) for (const sid of sids) all.add(sid);
  return all;
}
