/**
 * Checks the time that a stop is given before it is forced: that of `stop --within`, or else the resource's stop timeout, or
 * else the driver's default. It is never longer, and shorter only for a cause that the manual names.
 */

import type { ServiceRecord } from '../../../core/state/cluster-state.js';
import type { SimNode } from '../../world/node.js';
import type { BegunOperation } from '../../world/options.js';
import type { World } from '../../world/world.js';
import type { Verdict } from '../verdict.js';

export function checkStopTime(
  world: World,
  verdict: Verdict,
  { nodeId, sid, operation, limitMs }: BegunOperation,
): void {
  if (operation !== 'stop') return;
  // A host that was replaced may still run under the same id.
  const node =
    world.replaced.find((each) => each.nodeId === nodeId && each.stopsAll && each.running.has(sid)) ??
    world.node(nodeId);
  // A node cannot grant a time that it has not learned of yet.
  const known = node.agent?.node.log.committed.services[sid];
  if (known === undefined) return;
  verdict.exercised.add('wrong-stop-time');
  const [givenMs, dueMs] = [limitMs ?? Number.POSITIVE_INFINITY, dueMsOf(known)];
  if (givenMs === dueMs || (givenMs < dueMs && !sid.startsWith('ocf:') && isInAHurry(node))) return;
  // A second copy that shut down cleanly would write more to the shared disk.
  if (givenMs === 0 && known.nodeId !== nodeId && known.targetId !== nodeId) return;
  const show = (ms: number): string => (Number.isFinite(ms) ? `${ms} ms` : "the driver's default");
  verdict.alarm('wrong-stop-time', `${node.name} gives the stop of ${sid} ${show(givenMs)} instead of ${show(dueMs)}`);
}

/** Infinity stands for the driver's default. */
function dueMsOf({ state, rescue, requested, stopTimeoutS, timeoutStopS }: ServiceRecord): number {
  // A VM on hung storage cannot shut down.
  if (state === 'relocate' && rescue === 'kill') return 0;
  // `--within` belongs to one request.
  if (stopTimeoutS !== null && requested !== 'started') return stopTimeoutS * 1_000;
  return timeoutStopS > 0 ? timeoutStopS * 1_000 : Number.POSITIVE_INFINITY;
}

/** True if the node is isolated, or takes part in a cluster shutdown that has a deadline or that it has to finish alone. */
function isInAHurry({ stopsAll, agent }: SimNode): boolean {
  const shutdown = agent?.node.log.committed.shutdown;
  if (shutdown === undefined || shutdown.phase === 'starting') return stopsAll;
  return stopsAll || shutdown.deadlineS != null || agent?.node.cluster?.shutdownWatch.stopsAll === true;
}
