/**
 * Tracks down a resource that has vanished from its node, as a VM does after `virsh migrate`.
 *
 * If another node reports it as a stray, the log records the migration after the fact, and that node adopts it.
 * Otherwise it goes through `request_stop` to `request_start`, in which every node probes it before any starts it. The
 * log records that it has vanished, because its old node may fail meanwhile.
 */

import { type Command, provedDead, type ServiceMemo, type ServiceRecord } from '../../state/cluster-state.js';
import { tracksOwnership } from '../../state/needed-version.js';
import { list } from '../../text.js';
import { ageInViewMs, isWanted } from '../input.js';
import { answerOfHost, hostOf, isProtected, nameOf, type Round, transition } from '../round.js';

/** The target of a migration reports the arrival within this time. Older agents never do. */
const arrivalMs = 10_000;

/** Decides about a started resource. Returns null while the node that runs it is arming its watchdog. */
export function afterVanishing(service: ServiceRecord, round: Round): Command | null {
  const targetId = round.strays.get(service.sid);
  if (targetId === undefined) return search(service, round);
  if (!isProtected(targetId, round)) {
    return round.input.members.get(targetId)?.lrm.canRun === true ? null : search(service, round);
  }
  round.placement.move(service.sid, targetId);
  const reason = `it was migrated to ${nameOf(round, targetId)} outside Holdfast`;
  // Like a requested move, this gives it a new home.
  const memo = { failedMoves: 0, failedNodeIds: [], maintenanceNodeId: null };
  return transition(service, 'migrate', service.nodeId, reason, { targetId, memo });
}

/** Decides about a migrating resource that has vanished from its node, and that the target has not reported. */
export function awaitArrival(service: ServiceRecord, round: Round): Command | null {
  return ageInViewMs(round.input.memory, service, round.input.nowMs) < arrivalMs ? null : search(service, round);
}

export function vanishedFrom({ nodeId }: ServiceRecord, round: Round): string {
  return `it has vanished from ${nameOf(round, nodeId)}, and all nodes have to probe it`;
}

/**
 * Returns why a vanished resource cannot be started, as a clause; null if it can, or has not vanished. libvirt accepts
 * a migration without the agent, so a node that cannot be probed may be running it. An operator can override this by
 * stopping it first.
 */
export function whyNotFound(service: ServiceRecord, round: Round): string | null {
  const hasVanished = service.hasVanished ?? answerOfHost(round, service)?.hasVanished;
  if (!hasVanished || !isWanted(service) || round.strays.has(service.sid)) return null;
  const { state, members, newcomers, inRing, witnessIds } = round.input;
  const unasked = Object.values(state.nodes).filter(({ nodeId, bootId, state: nodeState }) => {
    if (nodeState === 'gone' || members.has(nodeId) || newcomers.has(nodeId) || witnessIds.includes(nodeId))
      return false;
    return inRing.includes(nodeId) || !provedDead(state, nodeId, bootId);
  });
  if (unasked.length === 0) return null;
  const remedy = `start the agent there, or make sure that the resource is not running there and run 'holdfast stop ${service.sid}' and 'holdfast start ${service.sid}'`;
  return `it may have been migrated to ${list(unasked.map(({ name }) => name))}, where it cannot be probed: ${remedy}`;
}

/** Returns what the next transition has to record, if the resource's node has reported that it has vanished. */
export function vanishingOf(service: ServiceRecord, round: Round): Partial<ServiceMemo> {
  return answerOfHost(round, service)?.hasVanished && tracksOwnership(round.input.state) ? { hasVanished: true } : {};
}

function search(service: ServiceRecord, round: Round): Command | null {
  // If the log cannot record that, the resource stays on its node, unless that node is waiting to go down.
  const staysOnNode = !tracksOwnership(round.input.state) && hostOf(round, service)?.lrm.leaving !== true;
  if (staysOnNode && whyNotFound(service, round) !== null) return null;
  const memo = vanishingOf(service, round);
  return transition(service, 'request_stop', service.nodeId, vanishedFrom(service, round), { memo });
}
