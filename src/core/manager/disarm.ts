/**
 * Disarming takes three steps: all operations in progress finish, then the manager stops managing all resources, and
 * then the nodes may release their watchdogs while resources run.
 */

import { bugLimits } from '../protocol/bugs.js';
import type { Command, Disarm, ServiceRecord } from '../state/cluster-state.js';
import { waitsFor } from '../state/dependencies.js';
import { needsFencing } from '../state/service-states.js';
import { resourcesOf } from './input.js';
import { selectStart } from './planner/planner.js';
import type { Round } from './round.js';
import { startIntent } from './services/services.js';
import { transition } from './transitions.js';

/**
 * Returns null if the resources are managed as usual.
 * @param round has decided about the resources, so it knows which recoveries have room
 */
export function decideDisarm(round: Round): Command[] | null {
  const { disarm } = round.state;
  if (disarm === null || disarm.phase === 'disarmed') return null;
  const all = resourcesOf(round.input);
  return all.some((resource) => isUnderWay(resource, round)) ? null : letGo(all, disarm);
}

/** Returns the last two steps of disarming. */
export function letGo(resources: readonly ServiceRecord[], { mode, index }: Disarm): Command[] {
  const isIdle = ({ state, requested }: ServiceRecord): boolean =>
    requested !== 'disabled' && (state === 'stopped' || state === 'freeze' || state === 'request_start');
  const commands = resources
    .filter((each) => each.state === 'started' || each.state === 'request_stop' || (mode === 'ignore' && isIdle(each)))
    .map((each) => transition(each, mode === 'freeze' ? 'freeze' : 'ignored', 'the cluster is being disarmed'));
  return commands.length > 0 ? commands : [{ type: 'disarmed', expectIndex: index }];
}

function isUnderWay(resource: ServiceRecord, round: Round): boolean {
  const { sid, state, nodeId, running, requested } = resource;
  // An unreachable node does not learn of the disarm, and nothing could prove it dead afterwards. So the disarm waits
  // until the node is back or fenced.
  if (needsFencing(state) && round.nodeOf(nodeId)?.state !== 'online') return true;
  if (isHeldByBug(resource, round)) return false;
  if (state === 'started') return !running && requested === 'started';
  if (state === 'request_stop')
    return round.answerOfHost(resource)?.outcome !== 'error' && !round.isStopBlocked(resource);
  if (state !== 'recovery') return state === 'fence' || state === 'migrate' || state === 'relocate';
  // What it waits for is under way itself, or may never start.
  const mayStart = requested === 'started' && waitsFor(round.state, resource) === null;
  return round.decided.has(sid) || (mayStart && selectStart(startIntent(resource, round), round).nodeId !== null);
}

/** True if its host may never finish the operation. A driver's bug is reported for only a few of its resources. */
function isHeldByBug({ sid, nodeId }: ServiceRecord, { input }: Round): boolean {
  const bugs = input.members.get(nodeId ?? 0)?.bugs ?? [];
  const sids = bugs.flatMap(({ part, subject }) => (part === 'driver' ? subject : []));
  return sids.includes(sid) || sids.length >= bugLimits.perPart || bugs.some(({ part }) => part === 'lrm');
}
