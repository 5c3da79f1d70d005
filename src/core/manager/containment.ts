/** Runs the manager so that an exception costs only the decisions that it concerns, and never the operator's disarm. */

import { type BugContext, contain } from '../protocol/bugs.js';
import { type ClusterState, type Command, provedDead, type ServiceRecord } from '../state/cluster-state.js';
import { needsFencing } from '../state/service-states.js';
import { letGo } from './disarm.js';
import type { ManagerInput } from './input.js';
import { decide } from './manager.js';
import { decideNodes } from './nodes.js';
import { commandsPerRound } from './transitions.js';

/** One for the resources that throw, one for each later step of a round, and one that succeeds. */
const maxRounds = 9;

/** An exception may leave the bookings of a round half done. So that round is dropped, and repeated without what threw. */
export function decideContained(state: ClusterState, inputOf: () => ManagerInput, context: BugContext): Command[] {
  const skipped = new Set<string>();
  let commands: Command[] = [];
  for (let round = 0; round < maxRounds; round++) {
    const known = skipped.size;
    const attempt = (subject: string, decision: () => void): void => {
      // The later steps remember what they have decided, so they do not run in a round that will be dropped.
      if (skipped.has(subject) || (skipped.size > known && state.services[subject] === undefined)) return;
      if (!contain(context, 'manager', subject, decision)) skipped.add(subject);
    };
    const isComplete = contain(context, 'manager', '', () => {
      commands = decide({ attempt, ...inputOf() });
    });
    if (skipped.size > known) continue;
    if (!isComplete) break;
    return commands.length > 0 || known === 0 ? commands : disarmDespite(state, (sid) => skipped.has(sid));
  }
  commands = [];
  contain(context, 'manager', 'nodes', () => {
    commands = decideNodes(inputOf()).slice(0, commandsPerRound);
  });
  return commands.length > 0 ? commands : disarmDespite(state, () => true);
}

/** Disarms without waiting for the resources about which nothing can be decided. It needs no placement. */
export function disarmDespite(state: ClusterState, isSkipped: (sid: string) => boolean): Command[] {
  if (state.disarm?.phase !== 'disarming') return [];
  const resources = Object.values(state.services).filter(({ nodeId, bootId }) => !provedDead(state, nodeId, bootId));
  // As in an ordinary disarm, nothing could prove an unreachable node dead afterwards.
  const isAwaited = (resource: ServiceRecord): boolean =>
    needsFencing(resource.state) &&
    (state.nodes[resource.nodeId ?? 0]?.state !== 'online' ||
      (!isSkipped(resource.sid) && !(resource.state === 'started' && resource.running)));
  return resources.some(isAwaited) ? [] : letGo(resources, state.disarm).slice(0, commandsPerRound);
}
