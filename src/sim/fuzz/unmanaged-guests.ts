/** Guests that Holdfast does not manage. A fenced node that has some stays up, until an operator reboots it. */

import type { TimedFault } from '../faults.js';
import { Random } from '../world/time.js';
import { bootstrapMs, type FuzzPlan, withFaults } from './plan.js';

/** Keeps these draws independent of all others. */
const guestsSalt = 211 * 2 ** 32;

export function withUnmanagedGuests(plan: FuzzPlan): FuzzPlan {
  const random = new Random(plan.seed + guestsSalt);
  if (!random.chance(0.25)) return plan;
  const hosts = plan.nodes.filter(() => random.chance(0.7));
  return withFaults(
    plan,
    hosts.map(
      ({ nodeId }): TimedFault => ({ atMs: bootstrapMs, fault: { kind: 'unmanaged-guests', node: nodeId, count: 2 } }),
    ),
  );
}
