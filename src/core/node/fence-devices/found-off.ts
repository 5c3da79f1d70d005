/**
 * Reads the power state of a node as soon as it falls silent, while corosync is still forming its ring (§2.7).
 * `fence-silence` protects a live node from being powered off. A node that is found off needs no such protection, and a
 * reading harms nobody.
 *
 * Invariant: a reading counts only for the boot that the log had before it was sent. That boot cannot outlive a moment
 * in which its host was off, so the proof never expires. A VM that is saved to disk is suspended, not off.
 */

import { overdueMs } from '../../links/links.js';
import { holdsUpSearch } from '../../manager/fence-devices.js';
import { sometimes } from '../../marks.js';
import type { NodeRecord } from '../../state/cluster-state.js';
import { nodeName } from '../../state/electorate.js';
import { provingLevels } from '../../state/fence-devices.js';
import type { ClusterPart, Turn } from '../local-node.js';
import { isHolder, isWitness } from '../members.js';
import { failuresOf, send, statusLimitMs } from './calls.js';
import { heardAfterMs, noteMisread } from './checks.js';
import { hearsQuorum, lastHeardMs } from './hearing.js';
import type { Readings } from './memory.js';
import { nodesToPing } from './pings.js';
import { confirmMs, neededReadings } from './power-off.js';

/** The first ping has been answered by then. */
const silentMs = overdueMs + 250;
/** A bad link must not keep a BMC busy. */
const restMs = 30_000;

/** Called after every event, on every node. */
export function readSilentNodes(turn: Turn): void {
  const { node, cluster, nowMs } = turn;
  if (node.log.committed.fenceDevices === undefined) return;
  for (const readings of cluster.power.readings.values()) continueReading(turn, readings);
  for (const nodeId of nodesToPing(node, cluster, nowMs)) readHolder(turn, nodeId);
  if (cluster.replica.leadership === null) return;
  for (const record of Object.values(node.log.committed.nodes))
    if (holdsUpSearch(record, node.log.committed, cluster.manager.index)) readIdleNode(turn, record);
}

/** A node that has been silent for days may still be powered off at any time, so the reading is repeated. */
function readIdleNode(turn: Turn, record: NodeRecord): void {
  const { cluster, nowMs } = turn;
  const last = cluster.power.readings.get(record.nodeId);
  const isResting = last !== undefined && (last.round !== null || nowMs - last.beganMs < restMs);
  const heardMs = lastHeardMs(cluster, record.nodeId);
  if (record.power === undefined && !isResting && nowMs - heardMs >= silentMs) beginReading(turn, record, heardMs);
}

function readHolder(turn: Turn, nodeId: number): void {
  const { node, cluster, nowMs } = turn;
  const record = node.log.committed.nodes[nodeId];
  const heardMs = lastHeardMs(cluster, nodeId);
  if (record === undefined || record.power !== undefined || heardMs === 0 || nowMs - heardMs < silentMs) return;
  const last = cluster.power.readings.get(nodeId);
  if (last !== undefined && (last.heardMs === heardMs || nowMs - last.beganMs < restMs)) return;
  if (!isHolder(node, cluster, nodeId) || !hearsQuorum(cluster, nowMs, silentMs) || !isNextLeader(turn)) return;
  beginReading(turn, record, heardMs);
}

function beginReading(turn: Turn, { nodeId, bootId }: NodeRecord, heardMs: number): void {
  const { node, cluster, nowMs } = turn;
  const [devices] = provingLevels(node.log.committed, nodeId, bootId);
  // It may have misread a running node, or lock the account after another wrong password.
  if (devices === undefined || devices.some(({ id }) => cluster.deviceChecks.done.get(id)?.problem != null)) return;
  sometimes('power-state-read');
  const round = send(turn, 'status', devices, statusLimitMs);
  cluster.power.readings.set(nodeId, {
    ...{ nodeId, bootId, devices, heardMs, beganMs: nowMs },
    ...{ round, nextMs: null, answeredMs: nowMs, offReadings: 0 },
  });
}

/** A BMC has few sessions, so only one node reads. After a wrong guess, the leader waits for `fence-silence`. */
export function isNextLeader({ cluster, nowMs }: Turn): boolean {
  const { selfId, otherIds, replica } = cluster;
  const precedes = (nodeId: number): boolean =>
    nodeId < selfId && !isWitness(cluster, nodeId) && nowMs - lastHeardMs(cluster, nodeId) < silentMs;
  return replica.leadership !== null || (!isWitness(cluster, selfId) && !otherIds.some(precedes));
}

/** Any answer but `off` ends the readings. */
function continueReading(turn: Turn, readings: Readings): void {
  const { cluster, nowMs } = turn;
  if (readings.round !== null) {
    const failures = failuresOf(readings.round, 'off', nowMs);
    if (failures === null) return;
    readings.round = null;
    readings.answeredMs = nowMs;
    if (failures.length === 0 && ++readings.offReadings < neededReadings) readings.nextMs = nowMs + confirmMs;
    if (readings.offReadings === neededReadings) sometimes('found-off');
  } else if (readings.nextMs !== null && nowMs >= readings.nextMs) {
    readings.nextMs = null;
    if (isStillSilent(cluster, readings)) readings.round = send(turn, 'status', readings.devices, statusLimitMs);
  } else if (readings.offReadings >= neededReadings && isRefuted(cluster, readings)) {
    readings.offReadings = 0;
    noteMisread(cluster, readings.devices, nodeName(cluster.electorate, readings.nodeId), readings.answeredMs);
  }
}

/** True if the boot that was found off has been heard since. */
function isRefuted({ peers }: ClusterPart, { nodeId, bootId, answeredMs }: Readings): boolean {
  const peer = peers.get(nodeId);
  return peer?.heartbeat?.bootId === bootId && peer.heardMs > answeredMs + heardAfterMs;
}

function isStillSilent(cluster: ClusterPart, { nodeId, heardMs }: Readings): boolean {
  return lastHeardMs(cluster, nodeId) === heardMs;
}

/** Returns the boots that were found off by devices that are still trusted, and have not been heard since. */
export function foundOffBootIds({ node, cluster }: Pick<Turn, 'node' | 'cluster'>): string[] {
  const isProof = (readings: Readings): boolean => {
    const { nodeId, bootId, devices, offReadings } = readings;
    if (offReadings < neededReadings || !isStillSilent(cluster, readings)) return false;
    const [trusted = []] = provingLevels(node.log.committed, nodeId, bootId);
    return trusted.length === devices.length && trusted.every((device, i) => device === devices[i]);
  };
  return [...cluster.power.readings.values()].filter(isProof).map(({ bootId }) => bootId);
}
