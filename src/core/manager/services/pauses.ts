/**
 * Decides whether the target of a live migration resumes a VM that arrives paused. libvirt does not carry the cause of
 * a pause over, so the target cannot distinguish an I/O error from an operator's `virsh suspend`. The answer goes into
 * the log with the move, because either agent, or the source node, may fail before the VM has resumed.
 */

import type { LrmResult } from '../../protocol/messages.js';
import type { ServiceMemo, ServiceRecord } from '../../state/cluster-state.js';
import type { Round } from '../round.js';

/**
 * Returns what the start of a migration records. The storage may still fail after this decision, so every VM is marked
 * for resuming unless its node reports that something else has paused it.
 */
export function resumeAtDeparture({ sid, nodeId }: ServiceRecord, { input }: Round): Partial<ServiceMemo> {
  const supplies = input.loads.get(nodeId ?? 0)?.supplies;
  if (supplies === undefined || supplies.paused?.includes(sid)) return {};
  return { isToResume: true };
}

/** Returns what the end of a migration records. What the source saw when the VM left overrides its earlier report. */
export function resumeAtArrival(resource: ServiceRecord, left: LrmResult): Partial<ServiceMemo> {
  if (left.isHalted) return { isToResume: true };
  return left.isWitnessed ? noResume(resource) : {};
}

/** Also applies to a VM that has stayed on its node, where the driver still sees the cause of a pause. */
export function noResume({ isToResume }: ServiceRecord): Partial<ServiceMemo> {
  return isToResume ? { isToResume: false } : {};
}
