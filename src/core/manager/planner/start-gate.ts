/** The one gate before every start that the manager assigns, whatever its cause. */

import type { ServiceRecord } from '../../state/cluster-state.js';
import { hasStartGate } from '../../state/needed-version.js';
import { mayRun } from '../../state/service-states.js';
import { isStoppable } from '../../state/stop-order.js';
import { list } from '../../text.js';
import type { Round } from '../round.js';
import { whyNotFound } from '../services/adoption.js';
import { awaitedProbes } from '../services/probes.js';
import { whyOrderWaits } from '../services/requirements.js';

type Check = (resource: ServiceRecord, round: Round) => string | null;

const checks: readonly Check[] = [whyUnprobed, whyUnknown, whyNotFound, whyNotReplaced, whyOrderWaits];

/** Returns why the resource must not be started yet, as a clause that could follow "because"; null if it may be. */
export function whyStartWaits(resource: ServiceRecord, round: Round): string | null {
  for (const check of checks) {
    const reason = check(resource, round);
    if (reason !== null) return reason;
  }
  return null;
}

/** A relocated resource ran on its node until a moment ago, and every second of waiting is downtime. */
function whyUnprobed(resource: ServiceRecord, round: Round): string | null {
  const names = resource.state === 'relocate' ? [] : awaitedProbes(resource, round).map((id) => round.nameOf(id));
  return names.length === 0 ? null : `it is not known yet whether it is already running on ${list(names)}`;
}

export function whyUnknown(resource: ServiceRecord, round: Round): string | null {
  if (!round.mayRunUnreachable(resource)) return null;
  const name = round.nameOf(resource.nodeId);
  return `it may still be running on ${name}, where it was unmanaged: ${howToProve(name)}`;
}

export function howToProve(name: string): string {
  return `bring ${name} back, or power it off and run 'holdfast confirm-off ${name}'`;
}

/** A renamed resource is the same program, and no probe need notice that. */
export function whyNotReplaced({ addedIndex, uid }: ServiceRecord, round: Round): string | null {
  const removed = round.removals.get(addedIndex) ?? (uid === addedIndex ? unlinkedRemoval(round) : undefined);
  if (removed === undefined) return null;
  const { sid, stopFailed, nodeId } = removed;
  const isAway = !round.input.members.has(nodeId ?? 0);
  const manually = stopFailed ? `: stop that manually, and run 'holdfast remove ${sid} --purge'` : '';
  const remedy = isAway ? `: ${howToProve(round.nameOf(nodeId))}` : manually;
  return `it may replace ${sid}, which was removed and has not stopped yet${remedy}`;
}

/**
 * Before cluster version 4, the log does not say which entry has removed a resource, so any new one may replace it. Such
 * a stop may still be in progress when the version is raised.
 */
function unlinkedRemoval(round: Round): ServiceRecord | undefined {
  const isAwaited = (each: ServiceRecord): boolean =>
    hasStartGate(round.state) ? isStoppable(each) && round.hostOf(each) !== undefined : mayRun(each.state);
  return round.pending.find((each) => each.removing && each.removal === undefined && isAwaited(each));
}
