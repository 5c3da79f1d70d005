/** What the nodes will report after a while: their first health checks have ended, and stopped resources have released their memory. */

import { isMeasured, type ManagerInput, resourcesOf } from '../manager/input.js';
import { hugePageBytes, poolFor } from '../manager/memory/huge-pages.js';
import type { NodeReport } from '../protocol/messages.js';
import type { ClusterState } from '../state/cluster-state.js';
import { bytesPerMiB } from '../state/load.js';

/** manager/memory/limit.ts already discounts the guests that a report lists, as long as they are resources. */
export function laterLoads(present: ManagerInput, later: ClusterState): Map<number, NodeReport> {
  const loads = new Map(present.loads);
  for (const [nodeId, report] of present.loads) {
    if (report.supplies?.isLooking !== true) continue;
    const { isLooking: _, ...supplies } = report.supplies;
    loads.set(nodeId, { ...report, supplies });
  }
  for (const resource of resourcesOf(present)) {
    const { sid, uid, nodeId, memoryMiB } = resource;
    const [report, after] = [loads.get(nodeId ?? 0), later.services[sid]];
    if (nodeId === null || report === undefined || after?.uid === uid || !isMeasured(resource, present)) continue;
    // Huge pages stay in their pool.
    if (poolFor(resource, report.node) !== undefined) continue;
    const listedBytes = report.services.find((each) => each.sid === sid)?.memoryBytes ?? 0;
    const freedBytes = listedBytes === 0 ? memoryMiB * bytesPerMiB : after === undefined ? listedBytes : 0;
    if (after?.state === 'ignored' || freedBytes === 0) continue;
    const poolBytes = hugePageBytes(report.node);
    const usedMemoryBytes = Math.max(poolBytes, report.node.usedMemoryBytes - freedBytes);
    loads.set(nodeId, { ...report, node: { ...report.node, usedMemoryBytes } });
  }
  return loads;
}
