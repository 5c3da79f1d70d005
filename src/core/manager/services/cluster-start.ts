/**
 * The start of the whole cluster after a shutdown (§9). Nodes boot minutes apart, and the first ones must not get
 * everything. So a resource stays `stopped` until its node is back, or has had its time.
 */

import type { Command, ServiceRecord } from '../../state/cluster-state.js';
import { lostRequirement } from '../../state/dependencies.js';
import { votesOf } from '../../state/electorate.js';
import { seeksNode } from '../../state/service-states.js';
import { isWanted, type ManagerInput, resourcesOf } from '../input.js';
import type { Round } from '../round.js';
import { isKnownToBeStopped } from './probes.js';

/** The start ends this long after the wait for the nodes, even if some resource never gets ready. */
const longestStartMs = 600_000;

/** Returns for how much longer resources wait for their nodes; 0 unless the cluster is starting. */
export function nodeWaitLeftMs({ state: { shutdown }, shutdownAgeMs = 0 }: ManagerInput): number {
  return shutdown?.phase === 'starting' ? Math.max(0, shutdown.nodeWaitS * 1_000 - shutdownAgeMs) : 0;
}

/** True if the resource waits for the node that it had before the shutdown. */
export function awaitsItsNode({ nodeId }: ServiceRecord, { input }: Round): boolean {
  const node = input.state.nodes[nodeId ?? 0];
  if (node === undefined || node.maintenance || node.state === 'gone' || nodeWaitLeftMs(input) === 0) return false;
  // An operator has confirmed that it is off.
  if (input.electorate.isForced && votesOf(input.electorate, [node.nodeId]) === 0) return false;
  // Its agent may be up before it can run anything, and one that is powering off will be back.
  const member = input.members.get(node.nodeId);
  if (member !== undefined) return !member.lrm.canRun && !input.witnessIds.includes(node.nodeId);
  return input.unheard.has(node.nodeId) || input.state.shutdown?.boots.some((each) => each.nodeId === nodeId) === true;
}

/** True if the shutdown has stopped the resource, and it has yet to be started. */
function isYetToStart(resource: ServiceRecord, { input: { state } }: Round): boolean {
  if (state.shutdown === undefined || !isWanted(resource)) return false;
  return (
    (resource.state === 'stopped' || resource.state === 'request_stop') && lostRequirement(state, resource) === null
  );
}

/** Ends the start when nothing is in progress any more. A resource that finds no node does not prolong it. */
export function finishStart(round: Round): Command[] {
  const { state, shutdownAgeMs = 0, unheard } = round.input;
  const { shutdown } = state;
  if (shutdown?.phase !== 'starting' || round.commands.length > 0) return [];
  const isBusy = (resource: ServiceRecord): boolean => {
    if (!isWanted(resource)) return false;
    if (isYetToStart(resource, round) || awaitsItsNode(resource, round)) return true;
    if (seeksNode(resource.state)) return !isKnownToBeStopped(resource, round);
    return resource.state === 'started' && (!resource.running || round.warmingUp.has(resource.sid));
  };
  const isOverdue = shutdownAgeMs >= shutdown.nodeWaitS * 1_000 + longestStartMs;
  const isOver = isOverdue || (unheard.size === 0 && !resourcesOf(round.input).some(isBusy));
  return isOver ? [{ type: 'cluster-started', expectIndex: shutdown.index }] : [];
}
