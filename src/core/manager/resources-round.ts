/** Decides about the resources on a round's agenda, and plans again if memory runs short. */

import { nodeForStart } from '../placement/placement.js';
import type { ServiceRecord } from '../state/cluster-state.js';
import { seeksNode } from '../state/service-states.js';
import { isRestarting, isWanted } from './input.js';
import { limitsMemory } from './memory/limit.js';
import { type Intent, isIntent } from './planner/intents.js';
import { type Packing, packings, plan } from './planner/planner.js';
import { packTightly } from './planner/tight-packing.js';
import { Round } from './round.js';
import { nextStep } from './services/services.js';

/**
 * Resources are placed in the order of their ids, so a small one may take the room that a large one needs. If memory
 * runs short because of that, the round is repeated in the other orders of `packings`, and then with the nodes that a
 * search has found. Returns the round that counts.
 */
export function decideResources(round: Round, agenda: readonly ServiceRecord[]): Round {
  const { input } = round;
  const { leader, state } = input;
  for (const sid of leader.keptPlaces.keys())
    if (state.services[sid]?.state !== 'recovery') leader.keptPlaces.delete(sid);
  const lackBeforeBytes = round.placement.usage.lackingMemoryBytes();
  decideInOrder(round, agenda);
  // No order helps a resource that finds no node even if it goes first.
  const couldStart = (sid: string): boolean =>
    nodeForStart(round.once('untouched', () => new Round(input)).placement, sid) !== null;
  const lacksRoom = ({ withoutRoom, unreserved }: Round): boolean =>
    [...withoutRoom, ...unreserved].some(couldStart) ||
    [...leader.keptPlaces].some(([sid, { lacksMemory }]) => lacksMemory && couldStart(sid));
  const isShort = (each: Round): boolean =>
    each.placement.usage.lackingMemoryBytes() > lackBeforeBytes || (each.commands.length > 0 && lacksRoom(each));
  if (!isShort(round)) return round;
  const { keptPlaces } = leader;
  const again = (packing: Packing, targets?: ReadonlyMap<string, number>): Round | null => {
    leader.keptPlaces = new Map();
    const other = new Round(input, targets);
    decideInOrder(other, agenda, packing);
    // A node that is kept while probes are pending is as good as assigned, and must pass the same test.
    const keepsNodes = [...leader.keptPlaces.values()].some(({ nodeId }) => nodeId !== null);
    return isShort(other) || (keepsNodes && lacksRoom(other)) ? null : other;
  };
  for (const packing of packings) {
    const other = again(packing);
    if (other !== null) return other;
  }
  const waiting = agenda.flatMap((each) => (needsMemory(each, round) && isWanted(each) ? each.sid : []));
  const targets = waiting.length < 2 ? null : packTightly(new Round(input).placement, waiting.filter(couldStart));
  const packed = targets && again('largest-first', targets);
  // The orders that were given up must leave no trace.
  if (packed === null) leader.keptPlaces = keptPlaces;
  return packed ?? round;
}

/** Stopped resources come last, because those that should run get the best nodes. */
function decideInOrder(round: Round, agenda: readonly ServiceRecord[], packing?: Packing): void {
  const intents: Intent[] = [];
  for (const resource of agenda) {
    const intent = resource.state === 'stopped' ? null : decideOne(round, resource);
    if (intent !== null) intents.push(intent);
    else if (needsMemory(resource, round)) intents.push({ cause: 'reservation', resource });
  }
  plan(intents, round, packing);
  for (const resource of agenda) if (resource.state === 'stopped') decideOne(round, resource);
}

function needsMemory(resource: ServiceRecord, { state, lost }: Round): boolean {
  return limitsMemory(state) && (seeksNode(resource.state) || isRestarting(state, resource, lost));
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
