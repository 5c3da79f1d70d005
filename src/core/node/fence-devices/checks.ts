/**
 * Checks the fence devices periodically (§2.7), so that a fault is reported before a node is lost. The leader checks
 * often, and the others rarely, in case one of them becomes the leader. A running node must read `on`.
 */

import { isSettledLeader } from '../../log/replica.js';
import { propose } from '../../log/replication.js';
import { limits } from '../../state/cluster-state.js';
import type { FenceDevice, PowerAnswer } from '../../state/fence-devices.js';
import type { ClusterPart, LocalNode, Turn } from '../local-node.js';
import { isInView, isWitness } from '../members.js';
import { statusLimitMs } from './calls.js';
import type { Failure } from './memory.js';

const leaderIntervalMs = 300_000;
const memberIntervalMs = 3_600_000;
/** A failure may be transient, for instance while a BMC restarts. */
const repeatMs = 30_000;
/** A fault counts from its second occurrence. */
const certainFailures = 2;
/** A message may arrive this long after its sender has died. */
export const heardAfterMs = 2_000;
/** A BMC has few sessions, so the nodes check a new device one at a time. */
const staggerMs = 3_000;

export function checkDevices(turn: Turn): void {
  const { node, cluster, nowMs, effects } = turn;
  const { deviceChecks, replica, selfId, power } = cluster;
  const { fenceDevices } = node.log.committed;
  if (fenceDevices === undefined) {
    deviceChecks.done.clear();
    return;
  }
  // A witness need not reach the devices, because it hardly ever leads.
  if (replica.view === null || (replica.leadership === null && isWitness(cluster, selfId))) return;
  distrust(turn);
  const place = replica.view.members.findIndex(({ nodeId }) => nodeId === selfId);
  noteRequests(turn, nowMs + place * staggerMs);
  if (deviceChecks.call !== null && nowMs - deviceChecks.call.sinceMs < 2 * statusLimitMs) return;
  if (nowMs - node.options.startedMs < place * staggerMs) return;
  const intervalMs = replica.leadership === null ? memberIntervalMs : leaderIntervalMs;
  const isDue = (device: FenceDevice): boolean => {
    const last = deviceChecks.done.get(device.id);
    if (last === undefined || !isSameWay(last.device, device)) return true;
    const { dueMs } = deviceChecks.request;
    if (last.atMs < dueMs && dueMs <= nowMs) return true;
    // A BMC may lock an account after a few wrong passwords, so one that has never worked is not asked more often.
    const isRetried = last.failures === 1 || (last.failures > 1 && last.hasWorked);
    return (
      nowMs - last.atMs >= (isRetried ? Math.min(leaderIntervalMs, repeatMs * 2 ** (last.failures - 1)) : intervalMs)
    );
  };
  // Its node is being power-cycled.
  const isBusy = ({ nodeId }: FenceDevice): boolean => node.log.committed.nodes[nodeId]?.power !== undefined;
  const device = Object.values(fenceDevices).find((each) => isDue(each) && !isBusy(each));
  if (device === undefined) return;
  const callId = ++power.calls;
  deviceChecks.call = { callId, device, sinceMs: nowMs };
  const { agent, parameters } = device;
  effects.push({ type: 'power', callId, device: { agent, parameters }, action: 'status', limitMs: statusLimitMs });
}

/** A check is due on request, and when a power cycle has ended: a device that failed during it may have worked since. */
function noteRequests({ node, cluster: { deviceChecks } }: Turn, dueMs: number): void {
  const { deviceCheckIndex: index = 0, nodes } = node.log.committed;
  const cycledIds = Object.values(nodes).flatMap(({ nodeId, power }) => (power === undefined ? [] : nodeId));
  const hasRecovered = [...deviceChecks.done.values()].some(
    ({ device: { nodeId }, problem }) =>
      problem !== null && deviceChecks.cycledIds.includes(nodeId) && !cycledIds.includes(nodeId),
  );
  if (hasRecovered || index !== deviceChecks.request.index) deviceChecks.request = { index, dueMs };
  deviceChecks.cycledIds = cycledIds;
}

export function misreading(name: string): string {
  return `reports ${name} as off although it is running: check the device's address and outlet`;
}

function isSameWay(a: FenceDevice, b: FenceDevice): boolean {
  return a.agent === b.agent && a.parameters === b.parameters;
}

export function onChecked(
  { node, cluster, nowMs }: Pick<Turn, 'node' | 'cluster' | 'nowMs'>,
  callId: number,
  answer: PowerAnswer,
): void {
  const { deviceChecks } = cluster;
  const { call, done } = deviceChecks;
  if (call?.callId !== callId) return;
  deviceChecks.call = null;
  const { device } = call;
  const name = 'power' in answer && answer.power === 'off' ? runningNode(node, cluster, device) : null;
  const problem = 'problem' in answer ? answer.problem : name === null ? (answer.flaw ?? null) : misreading(name);
  const before = done.get(device.id);
  const known = before !== undefined && isSameWay(before.device, device) ? before : null;
  const failures = known?.failures ?? 0;
  done.set(device.id, {
    device,
    atMs: nowMs,
    failures: problem === null ? 0 : failures + 1,
    hasWorked: problem === null || known?.hasWorked === true,
    problem,
    misreadings: name === null ? 0 : (failures > 0 ? (before?.misreadings ?? 0) : 0) + 1,
  });
}

/** Returns the name of the device's node if that node is up, else null. */
function runningNode({ log }: LocalNode, cluster: ClusterPart, { nodeId }: FenceDevice): string | null {
  const record = log.committed.nodes[nodeId];
  return isInView(cluster, nodeId) && record?.state === 'online' && record.power === undefined ? record.name : null;
}

/** Marks a device as untrusted after it has twice reported a running node as off. */
function distrust(turn: Turn): void {
  const { node, cluster, effects } = turn;
  const { deviceChecks, replica } = cluster;
  if (!isSettledLeader(replica)) return;
  const { fenceDevices = {} } = node.log.committed;
  for (const { device, atMs, problem, misreadings } of deviceChecks.done.values()) {
    const present = fenceDevices[device.id];
    // A node that has just lost power counts as present until corosync detects the loss.
    const wasHeard = (cluster.heartbeats.heardMs.get(device.nodeId) ?? 0) > atMs + heardAfterMs;
    if (misreadings < certainFailures || !wasHeard || present?.machine == null || !isSameWay(device, present)) continue;
    const command = { type: 'fence-device-judged', ids: [device.id], machine: null, problem: `it ${problem}` } as const;
    propose(replica, [{ command, origin: null }], turn, effects);
    return;
  }
}

/** Records devices that have twice reported a running node as off, by this time. The leader then distrusts them. */
export function noteMisread(
  { deviceChecks }: ClusterPart,
  devices: readonly FenceDevice[],
  name: string,
  atMs: number,
): void {
  const counts = { failures: certainFailures, misreadings: certainFailures };
  for (const device of devices)
    deviceChecks.done.set(device.id, { device, atMs, problem: misreading(name), hasWorked: true, ...counts });
}

/** Records devices that failed when they were needed. */
export function noteFailures({ deviceChecks }: ClusterPart, failures: readonly Failure[], nowMs: number): void {
  for (const { device, problem } of failures) {
    if (problem === null) continue;
    const { misreadings = 0, hasWorked = false } = deviceChecks.done.get(device.id) ?? {};
    deviceChecks.done.set(device.id, {
      ...{ device, atMs: nowMs, problem, misreadings },
      ...{ failures: certainFailures, hasWorked },
    });
  }
}

/** Records devices that have just powered their node on, whatever they did before. */
export function noteSuccess({ deviceChecks }: ClusterPart, devices: readonly FenceDevice[], nowMs: number): void {
  for (const device of devices) {
    // Only a check can clear a misreading.
    if (deviceChecks.done.get(device.id)?.misreadings !== 0) continue;
    deviceChecks.done.set(device.id, {
      device,
      atMs: nowMs,
      failures: 0,
      hasWorked: true,
      problem: null,
      misreadings: 0,
    });
  }
}

/** Returns the devices that this node cannot use now, each with its problem. */
export function deviceProblems({ deviceChecks }: ClusterPart): { readonly id: string; readonly problem: string }[] {
  const problems = [...deviceChecks.done.values()].flatMap(({ device, failures, hasWorked, problem }) =>
    problem === null || (hasWorked && failures < certainFailures) ? [] : { id: device.id, problem },
  );
  return problems.slice(0, limits.fenceProblems);
}
