/**
 * Memory as a limit: how much of it a node has for managed resources. `lackOfMemory` in placement/memory.ts enforces
 * that.
 */

import type { PlacementNode } from '../../placement/context.js';
import type { NodeReport } from '../../protocol/messages.js';
import type { ClusterState, ServiceRecord } from '../../state/cluster-state.js';
import { bytesPerMiB } from '../../state/load.js';
import { mayRun } from '../../state/service-states.js';
import { isMeasured, type ManagerInput, resourcesOf } from '../input.js';
import { hugePageBytes, poolFor } from './huge-pages.js';

export function limitsMemory(state: ClusterState): boolean {
  return !state.options.overcommit;
}

/** A node that has just joined reports its load within this time. One that does not is assumed to have room for what has to move. */
const loadWaitMs = 25_000;

/** Returns the limit of each node. Most rounds place nothing, so the figures are computed lazily. */
export function memoryLimits(input: ManagerInput): (nodeId: number) => PlacementNode['usableBytes'] {
  const { state, loads, members, leader, nowMs } = input;
  let hosted: Map<number | null, ServiceRecord[]> | undefined;
  return (nodeId) => {
    const [report, heartbeat] = [loads.get(nodeId), members.get(nodeId)];
    const isAwaited = limitsMemory(state) && heartbeat !== undefined && report === undefined;
    const waitedMs = leader.inView.ageMs(`load of ${nodeId}`, isAwaited, nowMs);
    if (!limitsMemory(state) || heartbeat === undefined || report?.node.memoryBytes === 0) return undefined;
    if (report === undefined) return waitedMs < loadWaitMs ? () => 0 : undefined;
    let usable: number | undefined;
    return (enoughBytes) => {
      const unusedBytes = report.node.memoryBytes - report.node.usedMemoryBytes;
      if (unusedBytes >= enoughBytes && heartbeat.lrm.strays.length === 0) return unusedBytes;
      hosted ??= byNode(input);
      usable ??= usableBytes(state, report, hosted.get(nodeId) ?? [], heartbeat.lrm.strays);
      return usable;
    };
  };
}

/** Returns the resources of known size that each node's report covers. One that has started since then uses none of it. */
function byNode(input: ManagerInput): Map<number | null, ServiceRecord[]> {
  const hosted = new Map<number | null, ServiceRecord[]>();
  for (const resource of resourcesOf(input)) {
    const isCovered = resource.state === 'started' ? isMeasured(resource, input) : mayRun(resource.state);
    if (resource.memoryMiB === 0 || !isCovered) continue;
    if (!hosted.has(resource.nodeId)) hosted.set(resource.nodeId, []);
    hosted.get(resource.nodeId)?.push(resource);
  }
  return hosted;
}

/**
 * Returns a node's memory, minus what is used by everything other than resources of known size. Those count with their
 * full size instead, because a VM that has just booted uses little of it. Huge pages are no part of it.
 */
function usableBytes(
  { services }: ClusterState,
  report: NodeReport,
  hosted: readonly ServiceRecord[],
  strays: readonly string[],
): number {
  const isPooled = (sid: string): boolean => poolFor(services[sid], report.node) !== undefined;
  const statedBytes = (sid: string): number => (isPooled(sid) ? 0 : (services[sid]?.memoryMiB ?? 0) * bytesPerMiB);
  const measured = new Set<string>();
  let otherBytes = report.node.usedMemoryBytes;
  for (const { sid, memoryBytes, maxMemoryBytes } of report.services) {
    const resource = memoryBytes === 0 ? undefined : services[sid];
    if (resource === undefined || resource.state === 'ignored' || isPooled(sid)) continue;
    if (resource.memoryMiB > 0) measured.add(sid);
    else if (maxMemoryBytes === 0) continue;
    otherBytes -= memoryBytes;
  }
  // An OCF resource is not measured, so it is assumed to use its configured size.
  for (const { sid } of hosted) if (!measured.has(sid)) otherBytes -= statedBytes(sid);
  const strayBytes = strays.reduce((sum, sid) => sum + statedBytes(sid), 0);
  const poolBytes = hugePageBytes(report.node);
  return report.node.memoryBytes - Math.max(poolBytes + strayBytes, otherBytes);
}
