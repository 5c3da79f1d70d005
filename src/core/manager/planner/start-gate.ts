/** The one gate before every start that the manager assigns, whatever its cause. */

import type { ServiceRecord } from '../../state/cluster-state.js';
import { hasBoundedProbeWait } from '../../state/probes.js';
import { covers } from '../../state/withdrawal.js';
import { isNew, mayBeActive } from '../../state/workloads.js';
import { list } from '../../text.js';
import type { Round } from '../round.js';
import { whyNotFound } from '../services/adoption.js';
import { awaitedProbes } from '../services/probes.js';
import { whyBootWaits, whyPredecessorsWait } from '../services/requirements.js';

type Check = (resource: ServiceRecord, round: Round) => string | null;

const checks: readonly Check[] = [
  whyUnprobed,
  whyUnknown,
  whyIsolated,
  whyNotFound,
  whyNotReplaced,
  whyPredecessorsWait,
  whyBootWaits,
];

/** Returns why the resource must not be started yet, as a clause that could follow "because"; null if it may be. */
export function whyStartWaits(resource: ServiceRecord, round: Round): string | null {
  for (const check of checks) {
    const reason = check(resource, round);
    if (reason !== null) return reason;
  }
  return null;
}

/** True if nothing but probes and `max-booting` can hold it back. Neither has a bearing on where it should start. */
export function awaitsOnlyItsTurn(resource: ServiceRecord, round: Round): boolean {
  return checks.every((check) => check === whyUnprobed || check === whyBootWaits || check(resource, round) === null);
}

/** A relocated resource usually ran on its node until a moment ago. If not, it is probed while it is being stopped. */
function whyUnprobed(resource: ServiceRecord, round: Round): string | null {
  const names = resource.state === 'relocate' ? [] : awaitedProbes(resource, round).map((id) => round.nameOf(id));
  return names.length === 0 ? null : `it is not known yet whether it is already running on ${list(names)}`;
}

export function whyUnknown(resource: ServiceRecord, round: Round): string | null {
  if (!round.mayRunUnreachable(resource)) return null;
  const name = round.nameOf(resource.nodeId);
  return `it may still be running on ${name}, where it was unmanaged: ${howToProve(name)}`;
}

/** A node that is isolated but up may be running a resource that it has not probed. A failover does not wait for that. */
function whyIsolated(resource: ServiceRecord, round: Round): string | null {
  const { isolatedIds = [], withdrawn, witnessIds } = round.input;
  const isUnprobed = (nodeId: number): boolean => {
    const withdrawal = withdrawn.get(nodeId);
    if (witnessIds.includes(nodeId) || round.nodeOf(nodeId)?.maintenance !== false) return false;
    return withdrawal === undefined ? isNew(round.state, resource) : !covers(withdrawal, resource);
  };
  const nodeId = hasBoundedProbeWait(resource) ? undefined : isolatedIds.find(isUnprobed);
  if (nodeId === undefined) return null;
  const name = round.nameOf(nodeId);
  const remedy = `restore its network, or make sure that the resource is not running there and run 'holdfast maintenance enable ${name}'`;
  return `${name} is isolated, and has not probed it: ${remedy}`;
}

export function howToProve(name: string): string {
  return `bring ${name} back, or power it off and run 'holdfast confirm-off ${name}'`;
}

export function whyNotReplaced(resource: ServiceRecord, round: Round): string | null {
  const removed = round.removals.predecessorOf(resource, round.strays.get(resource.sid));
  if (removed === undefined) return null;
  if (!removed.removing) return `${removed.sid} may be the same workload until it has stopped for its new parameters`;
  const remedy = howToFinishRemoval(removed, round);
  return `it may replace ${removed.sid}, which was removed and has not stopped yet${remedy === null ? '' : `: ${remedy}`}`;
}

/** Returns what an operator has to do before the removed resource is gone; null if that only takes time. */
export function howToFinishRemoval(removed: ServiceRecord, round: Round): string | null {
  const { sid, state, stopFailed, nodeId } = removed;
  if (mayBeActive(round.state, removed) && !round.input.members.has(nodeId ?? 0))
    return howToProve(round.nameOf(nodeId));
  if (round.state.disarm !== null) return "run 'holdfast arm'";
  const strayOn = round.strays.get(sid);
  if (strayOn !== undefined && awaitsReboot(strayOn, round)) return `stop ${sid} on ${round.nameOf(strayOn)}`;
  const isUnprobed = state === 'stopped' && awaitedProbes(removed, round).length > 0;
  return stopFailed || isUnprobed ? confirmRemoval(sid) : null;
}

/** True if the node was declared fenced and has stayed up, so that nothing can be assigned to it. */
export function awaitsReboot(nodeId: number, { input }: Round): boolean {
  return input.members.get(nodeId)?.lrm.awaitsReboot === true;
}

export function confirmRemoval(sid: string): string {
  return `stop ${sid} manually, and if it stays listed, run 'holdfast remove ${sid} --purge'`;
}
