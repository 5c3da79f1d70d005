/** Memory as a limit: how much of it a node has for managed resources. `lackOfMemory` in placement/situation.ts enforces that. */

import type { LoadReport } from '../log/messages.js';
import type { ClusterState, ServiceRecord } from '../state/cluster-state.js';
import { managesWorkloads } from '../state/needed-version.js';
import { mayRun } from '../state/service-states.js';

export const bytesPerMiB = 1024 * 1024;

export function limitsMemory(state: ClusterState): boolean {
  return managesWorkloads(state) && !state.options.overcommit;
}

/**
 * Returns the memory of a node, less what everything but the resources with a known size uses. Those count with their full size
 * instead, because a VM that has just booted uses little of it.
 */
export function usableBytes(
  nodeId: number,
  report: LoadReport,
  services: readonly ServiceRecord[],
  strays: readonly string[],
): number {
  const measured = new Map(report.services.map((load) => [load.sid, load]));
  let otherBytes = report.node.usedMemoryBytes;
  let strayBytes = 0;
  for (const { sid, state, nodeId: hostId, memoryMiB } of services) {
    const { memoryBytes = 0, maxMemoryBytes = 0 } = measured.get(sid) ?? {};
    const sizeBytes = memoryMiB * bytesPerMiB || maxMemoryBytes;
    if (sizeBytes === 0 || state === 'ignored') continue;
    const isStray = strays.includes(sid);
    if (isStray) strayBytes += sizeBytes;
    // Nobody measures an OCF resource, so it is assumed to use what was stated.
    otherBytes -= memoryBytes || ((hostId === nodeId && mayRun(state)) || isStray ? sizeBytes : 0);
  }
  return report.node.memoryBytes - Math.max(0, otherBytes) - strayBytes;
}
