/**
 * A resource that cannot be stopped runs nowhere else, because its node may still be running it. Only a reset of that
 * node proves that it is gone. So the manager drains the node (services/moves.ts), and then the node resets itself
 * (node/shutdown/self-reset.ts). Both ask here which node that is. They have the same log and the same reports, so they
 * agree; if they briefly do not, the node only waits longer.
 */

import { mayGoDown } from '../log/usable-votes.js';
import type { PlacementContext } from '../placement/context.js';
import { otherNodeFor } from '../placement/placement.js';
import { isShutDown } from '../state/cluster-shutdown.js';
import { isFenced, provedDead, type ServiceRecord } from '../state/cluster-state.js';
import { lostRequirement } from '../state/dependencies.js';
import { fingerprint } from '../state/electorate.js';
import { lacksStorage } from './health/faults.js';
import type { ManagerInput } from './input.js';

export interface Unstoppable {
  readonly nodeId: number;
  readonly sid: string;
}

/** The part of the manager's input that this depends on. */
export type Presence = Pick<ManagerInput, 'state' | 'electorate' | 'members' | 'unheard' | 'loads'>;

/** After this many resets within a day, the resource is at fault, not the nodes. */
const resetsPerDay = 2;

/** True if nodes have reset themselves for the resource so often that another reset would not help. */
export function hadItsResets(members: Presence['members'], sid: string): boolean {
  const resets = [...members.values()].flatMap(({ resetFor = [] }) => resetFor);
  return resets.filter((each) => each === sid).length >= resetsPerDay;
}

/**
 * True if it could not be killed because its storage was hung, and the storage has recovered. It then dies, and can be
 * stopped.
 */
export function endsByItself(resource: ServiceRecord, loads: Presence['loads']): boolean {
  return resource.rescue === 'kill' && !lacksStorage(loads, resource);
}

/** True if its node has found it stopped since the stop failed. Another stop is then likely to succeed. */
export function hasEnded({ sid, uid, nodeId, bootId }: ServiceRecord, members: Presence['members']): boolean {
  const host = members.get(nodeId ?? 0);
  const answer = host?.bootId === bootId ? host.lrm.results.find((result) => result.sid === sid) : undefined;
  return answer?.uid === uid && answer.outcome === 'stopped';
}

/** True if the resource should run, a stop of it has failed, and its node may be reset because of that. */
export function asksForReset(resource: ServiceRecord): boolean {
  // Every round asks this of every resource.
  if (resource.state !== 'error' || !resource.stopFailed) return false;
  const { bootId, requested, removing, onStopFailure, failedStarts, maxRelocate } = resource;
  const isWanted = requested === 'started' && !removing;
  // If it keeps failing wherever it starts, the nodes are not at fault, and would be reset one after the other.
  const mayWorkElsewhere = failedStarts <= Math.max(1, maxRelocate);
  return bootId !== null && isWanted && onStopFailure === 'reset' && mayWorkElsewhere;
}

/**
 * Returns the node that has to be reset next, with the resource that it cannot stop; null if there is none. A reset
 * must help and must do no harm: another node could run the resource, everything else on the node has a failover target
 * too, it runs no unmanaged guests, the others keep quorum, and no other node is lost now. If several nodes have such a
 * resource, perhaps because of hung storage, they are reset one at a time.
 */
export function nodeToReset(
  { members, state, electorate, unheard, loads }: Presence,
  resources: readonly ServiceRecord[],
  placement: PlacementContext,
): Unstoppable | null {
  const isNeeded = (resource: ServiceRecord): boolean => !endsByItself(resource, loads) && !hasEnded(resource, members);
  const mayHelp = (resource: ServiceRecord): boolean =>
    lostRequirement(state, resource) === null && !hadItsResets(members, resource.sid) && isNeeded(resource);
  const stuck = resources.filter((resource) => asksForReset(resource) && mayHelp(resource));
  if (stuck.length === 0 || !state.options.retryErrors || state.disarm !== null || unheard.size > 0) return null;
  if (isShutDown(state)) return null;
  // A member that is shutting down, is being power-cycled, or was declared fenced and is resetting itself, will be
  // missing in a moment.
  const isMissing = ({ nodeId }: { readonly nodeId: number }): boolean => {
    const member = members.get(nodeId);
    if (member === undefined || state.nodes[nodeId]?.power !== undefined) return true;
    return member.lrm.leaving || (isFenced(state, nodeId, member.bootId) && !member.lrm.awaitsReboot);
  };
  if (electorate.nodes.some(isMissing)) return null;
  // Corosync counts votes by its own configuration, which may give the others fewer than the log does.
  const votes = fingerprint(electorate);
  if ([...members.values()].some(({ configured }) => configured !== votes)) return null;
  const nodeIds = [...new Set(stuck.map(({ nodeId }) => nodeId ?? 0))].sort((a, b) => a - b);
  for (const nodeId of nodeIds) {
    // No other node would restart those guests.
    if ((loads.get(nodeId)?.otherGuests ?? 0) > 0) continue;
    if (!mayGoDown({ state, members, electorate }, [nodeId]).isSafe) continue;
    const hasOtherPlace = ({ sid }: ServiceRecord): boolean => otherNodeFor(placement, sid) !== null;
    const found = stuck.find(
      (resource) =>
        resource.nodeId === nodeId && !provedDead(state, nodeId, resource.bootId) && hasOtherPlace(resource),
    );
    const losesItsPlace = (resource: ServiceRecord): boolean =>
      resource.nodeId === nodeId && resource.state === 'started' && !hasOtherPlace(resource);
    if (found !== undefined && !resources.some(losesItsPlace)) return { nodeId, sid: found.sid };
  }
  return null;
}
