/**
 * Selects the resources that a round decides about, so that its cost depends on what has changed, and not on how many
 * resources there are. The invariant: `nextStep` returns null for every resource that is left out. The simulator checks
 * that against a full pass.
 */

import type { ServiceRecord } from '../state/cluster-state.js';
import { seeksNode } from '../state/service-states.js';
import { type LastAgenda, servicesOf } from './input.js';
import type { Round } from './round.js';

/** A bug in this file must not leave a resource where it is for ever. */
const fullPassGapMs = 60_000;

export function agendaOf(round: Round): readonly ServiceRecord[] {
  const { input, pending, placement, calmBoots } = round;
  const { index, state, memory } = input;
  if (index.changed === 'all' || memory.agenda === null || isFullPassDue(round, memory.agenda))
    return servicesOf(input);
  const causes = new Set([...index.changed, ...index.pending, ...memory.agenda.awake, ...reported(round)]);
  for (const [nodeId, boots] of index.resting) {
    const isSteady = calmBoots.has(nodeId) && placement.node(nodeId)?.unavailable === null;
    for (const [bootId, sids] of boots)
      if (!isSteady || (bootId !== null && bootId !== calmBoots.get(nodeId))) for (const sid of sids) causes.add(sid);
  }
  const all = withNeighbours(causes, round);
  // A chain of moves may make room for it.
  if (pending.some(({ sid, state }) => seeksNode(state) && input.rules.sets.get(sid)?.antiAffinities.length))
    for (const sid of input.rules.sets.keys()) all.add(sid);
  return index.sorted(state, all);
}

/** Takes note that a round has been through its agenda. */
export function closeAgenda(round: Round): void {
  const { index, memory, nowMs } = round.input;
  const last = memory.agenda;
  const isFull = index.changed === 'all' || last === null || isFullPassDue(round, last);
  memory.agenda = {
    awake: new Set([...round.awake, ...reported(round)]),
    circumstances: circumstancesOf(round),
    fullPassMs: isFull ? nowMs : last.fullPassMs,
  };
  index.changed = new Set();
}

function isFullPassDue(round: Round, last: LastAgenda): boolean {
  return round.input.nowMs - last.fullPassMs >= fullPassGapMs || circumstancesOf(round) !== last.circumstances;
}

/** Everything outside the log on which the next step of any resource may depend. */
function circumstancesOf({ input: { memory, usableVersion, unheard, members }, placement, calmBoots }: Round): string {
  const nodes = placement.nodes.map(
    ({ nodeId, unavailable }) =>
      `${nodeId} ${unavailable === null} ${calmBoots.get(nodeId)} ${members.get(nodeId)?.lrm.leaving}`,
  );
  return `${memory.leaderId} ${memory.epoch} ${usableVersion} ${unheard.size} ${nodes}`;
}

function reported({ answers, down, held, strays, remains }: Round): string[] {
  return [...answers.values(), down, held, strays, remains].flatMap((bySid) => [...bySid.keys()]);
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
