/** What protects a node, and what it depends on, whether or not anything is wrong. */

import { neededSilenceMs } from '../core/fencing/takeover.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import type { BridgeHealth, NodeReport, StorageHealth } from '../core/protocol/messages.js';
import { hasDevice } from '../core/state/electorate.js';
import { powerFencingMs } from './fence-devices.js';
import { deviceWaitMs, newRingMs } from './quorum-device.js';
import type { FailoverTimes, MonitoredPart, NodeStatus } from './report.js';

/** @param report the node's current report; a part that it lacks stays absent, which means unknown */
export function reportedDetails(
  report: Partial<NodeReport> | undefined,
): Pick<NodeStatus, 'watchdog' | 'storage' | 'networks'> {
  const { host, supplies } = report ?? {};
  return {
    ...(host && { watchdog: host.watchdog }),
    ...(supplies && { storage: supplies.storage.map(storagePart), networks: supplies.bridges.map(networkPart) }),
  };
}

function storagePart({ place: name, silentS, error, isRead, locks }: StorageHealth): MonitoredPart {
  const part = { name, ...(locks && { locks }) };
  if (silentS > 0 || error !== null) return { ...part, state: 'failed', detail: error ?? 'no response' };
  return { ...part, state: isRead ? 'ok' : 'unknown', detail: null };
}

function networkPart({ bridge: name, downS, deafS, isCarrierOnly, isSettling }: BridgeHealth): MonitoredPart {
  if (downS > 0) return { name, state: 'failed', detail: 'no uplink' };
  if (isCarrierOnly) return { name, state: 'ok', detail: 'only the carrier is monitored' };
  if (deafS === 0) return { name, state: 'ok', detail: null };
  return { name, state: deafS === null || isSettling ? 'unknown' : 'failed', detail: 'no beacons' };
}

/** Returns how long the resources of a node would wait if it failed now; null if the cluster does not know the node. */
export function failoverTimes(node: LocalNode, cluster: ClusterPart, nodeId: number): FailoverTimes | null {
  const record = node.log.committed.nodes[nodeId];
  if (record === undefined) return null;
  const silenceMs = neededSilenceMs(cluster.electorate, record.fenceBoundMs);
  const watchdogMs = hasDevice(cluster.electorate)
    ? newRingMs(cluster) + Math.max(deviceWaitMs(cluster), silenceMs)
    : Math.max(silenceMs, cluster.times.budget.rideThroughMs);
  return { watchdogMs: record.unprotected ? null : watchdogMs, fenceDeviceMs: powerFencingMs(node, cluster, record) };
}
