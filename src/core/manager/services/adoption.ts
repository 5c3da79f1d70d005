/**
 * Tracks down a resource that has vanished from its node, as a VM does after `virsh migrate`, and says when a new one has
 * too many copies to adopt any.
 *
 * If another node reports a vanished one as a stray, the log records the migration after the fact, and that node
 * adopts it. Otherwise it goes through `request_stop` to `request_start`, in which every node probes it before any starts
 * it. The log records that it has vanished, because its old node may fail meanwhile.
 */

import { sometimes } from '../../marks.js';
import { type Command, provedDead, type ServiceMemo, type ServiceRecord } from '../../state/cluster-state.js';
import { isNew } from '../../state/workloads.js';
import { list } from '../../text.js';
import { isWanted } from '../input.js';
import type { Round } from '../round.js';
import { transition } from '../transitions.js';

/** The target of a migration reports the arrival within this time. */
const arrivalMs = 10_000;

/** Decides about a started resource. Returns null while the node that runs it is arming its watchdog. */
export function afterVanishing(resource: ServiceRecord, round: Round): Command | null {
  const targetId = round.strays.get(resource.sid);
  if (targetId === undefined) return search(resource, round);
  if (!round.isProtected(targetId))
    return round.input.members.get(targetId)?.lrm.canRun ? null : search(resource, round);
  sometimes('migration-adopted');
  round.placement.move(resource.sid, targetId);
  const reason = `it was migrated to ${round.nameOf(targetId)} outside Holdfast`;
  // Like a requested move, this gives it a new home.
  const memo = { failedMoves: 0, failedNodeIds: [], maintenanceNodeId: null };
  return transition(resource, 'migrate', reason, { targetId, ...memo });
}

/** Decides about a migrating resource that has vanished from its node, and that the target has not reported. */
export function awaitArrival(resource: ServiceRecord, round: Round): Command | null {
  return round.ageInViewMs(resource) < arrivalMs ? null : search(resource, round);
}

export function vanishedFrom({ nodeId }: ServiceRecord, round: Round): string {
  return `it has vanished from ${round.nameOf(nodeId)}, and all nodes have to probe it`;
}

/**
 * Returns why a vanished resource cannot be started, as a clause; null if it can, or has not vanished. libvirt accepts
 * a migration without the agent, so a node that cannot be probed may be running it. An operator can override this by
 * stopping it first.
 */
export function whyNotFound(resource: ServiceRecord, round: Round): string | null {
  const hasVanished = resource.hasVanished ?? round.answerOfHost(resource)?.hasVanished;
  if (!hasVanished || !isWanted(resource) || round.strays.has(resource.sid)) return null;
  const { state, members, newcomers, inRing, witnessIds } = round.input;
  const unasked = Object.values(state.nodes).filter(({ nodeId, bootId, state: nodeState }) => {
    if (nodeState === 'gone' || members.has(nodeId) || newcomers.has(nodeId) || witnessIds.includes(nodeId))
      return false;
    return inRing.includes(nodeId) || !provedDead(state, nodeId, bootId);
  });
  if (unasked.length === 0) return null;
  const lost = unasked.find(({ nodeId }) => !inRing.includes(nodeId));
  const ifOff =
    lost === undefined ? '' : `if ${lost.name} is powered off, run 'holdfast confirm-off ${lost.name}'; otherwise `;
  const remedy = `${ifOff}start the agent there, or make sure that the resource is not running there and run 'holdfast stop ${resource.sid}' and 'holdfast start ${resource.sid}'`;
  return `it may have been migrated to ${list(unasked.map(({ name }) => name))}, where it cannot be probed: ${remedy}`;
}

/**
 * Returns why none of the copies of a new resource is adopted, as a clause; null if one may be. The others would be stopped,
 * and nothing shows which of them is in production.
 */
export function whyNoCopyIsKept(resource: ServiceRecord, round: Round): string | null {
  const nodeIds = round.severalCopies.get(resource.sid);
  if (nodeIds === undefined || !isNew(round.state, resource) || nodeIds.includes(resource.nodeId ?? 0)) return null;
  const names = nodeIds.map((nodeId) => round.nameOf(nodeId)).sort();
  return `it is already running on ${list(names)}: stop all copies but the right one, which is then adopted`;
}

/** Returns what the next transition has to record, if the resource's node has reported that it has vanished. */
export function vanishingOf(resource: ServiceRecord, round: Round): Partial<ServiceMemo> {
  return round.answerOfHost(resource)?.hasVanished ? { hasVanished: true } : {};
}

function search(resource: ServiceRecord, round: Round): Command {
  sometimes('resource-vanished');
  return transition(resource, 'request_stop', vanishedFrom(resource, round), vanishingOf(resource, round));
}
