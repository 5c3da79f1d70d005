/** Commands about nodes: they come up, are lost, are declared fenced, shut down, and go into maintenance. */

import { tookPart } from '../cluster-shutdown.js';
import {
  type ApplyResult,
  type ClusterState,
  type Command,
  done,
  isHeldByOther,
  isSameHost,
  limits,
  type NodeRecord,
  provedDead,
  refuse,
  type ServiceRecord,
} from '../cluster-state.js';
import type { Electorate } from '../electorate.js';
import { devicesOf } from '../fence-devices.js';
import {
  countsCrashesPerHost,
  hasStartGate,
  managesWorkloads,
  recordsShutdowns,
  renamesNodes,
} from '../needed-version.js';
import { mayRun, needsFencing } from '../service-states.js';
import { noteReturn } from './cluster-shutdown.js';
import { powerCycleInProgress, removeDevice } from './fence-devices.js';
import { newNames, renameNodes } from './rename.js';
import { followMaintenance } from './rolling-reboot.js';

export function noSuchNode(nodeId: number): ApplyResult {
  return refuse('HF_NOT_FOUND', `there is no node with id ${nodeId}: 'holdfast status' lists the nodes`);
}

export function raiseNode(state: ClusterState, command: Command & { type: 'node-up' }): ApplyResult {
  const { nodeId, name, bootId, fenceBoundMs, vmUuid } = command;
  const old = state.nodes[nodeId];
  if (old?.fencedBootIds.includes(bootId)) {
    return refuse('HF_CONFLICT', `${name} was declared fenced in this boot (${bootId}): it has to reboot first`);
  }
  if (isHeldByOther(state, nodeId, bootId)) {
    return refuse('HF_CONFLICT', `another host had the node id of ${name}, and may still be running resources`);
  }
  const lost = Object.values(state.services).some((service) => mayRunInOtherBoot(state, service, nodeId, bootId));
  if (lost)
    return refuse('HF_CONFLICT', `${name} held resources in an earlier boot, which has to be declared fenced first`);
  const sameBoot = old?.bootId === bootId;
  const isReplaced = countsCrashesPerHost(state) && !isSameHost(old?.bootId ?? bootId, bootId);
  state.nodes[nodeId] = {
    nodeId,
    name,
    bootId,
    fenceBoundMs,
    state: 'online',
    fencedBootIds: old?.fencedBootIds ?? [],
    // A node that was removed from the cluster was put into maintenance for that, and now starts afresh.
    maintenance: old !== undefined && old.state !== 'gone' && old.maintenance,
    releasedBootId: null,
    // Nothing runs in a new boot yet, and nothing will be started in it without a watchdog.
    unprotected: sameBoot && (old?.unprotected ?? false),
    ...(vmUuid !== undefined && { vmUuid }),
    ...(sameBoot && old.announcedRestarts && { announcedRestarts: old.announcedRestarts }),
    ...(old?.power === undefined ? {} : { power: old.power }),
    ...(old?.isValidationCancelled && old.state !== 'gone' && { isValidationCancelled: true }),
    ...(old?.crashes !== undefined && old.state !== 'gone' && !isReplaced && { crashes: old.crashes }),
  };
  if (old !== undefined && !sameBoot) forgetFailures(state, nodeId);
  noteReturn(state, nodeId);
  return done;
}

/** A resource that failed to start on the node may start there after the reboot. */
export function forgetFailures(state: ClusterState, nodeId: number): void {
  for (const service of Object.values(state.services)) {
    if (service.failedStarts > 0 || !service.failedNodeIds.includes(nodeId)) continue;
    const failedNodeIds = service.failedNodeIds.filter((id) => id !== nodeId);
    state.services[service.sid] = { ...service, failedNodeIds };
  }
}

/** True if the resource may still be running in another boot of the node, which is not proved dead. */
function mayRunInOtherBoot(state: ClusterState, service: ServiceRecord, nodeId: number, bootId: string): boolean {
  if (!needsFencing(service.state)) return false;
  const asHost = service.nodeId === nodeId && service.bootId !== bootId && !provedDead(state, nodeId, service.bootId);
  const asTarget =
    service.targetId === nodeId &&
    service.targetBootId !== null &&
    service.targetBootId !== bootId &&
    !provedDead(state, nodeId, service.targetBootId);
  return asHost || asTarget;
}

export function setNodeState(state: ClusterState, nodeId: number, to: 'unknown' | 'fence' | 'gone'): ApplyResult {
  const node = state.nodes[nodeId];
  if (node === undefined) return noSuchNode(nodeId);
  state.nodes[nodeId] = { ...node, state: to };
  if (to === 'gone' && renamesNodes(state)) for (const { id } of devicesOf(state, nodeId)) removeDevice(state, id);
  return done;
}

export function fenceNode(state: ClusterState, command: Command & { type: 'node-fenced' }, index: number): ApplyResult {
  const { nodeId, bootId, proof } = command;
  const node = state.nodes[nodeId];
  if (node === undefined || node.bootId !== bootId) {
    return refuse('HF_NOT_FOUND', `node ${nodeId} is no longer in boot ${bootId}`);
  }
  if (proof === 'takeover' && node.unprotected) {
    return refuse(
      'HF_CONFLICT',
      `${node.name} had no armed watchdog when it was lost, so waiting does not prove that it was reset`,
    );
  }
  if (proof === 'takeover' && node.isSuspended)
    return refuse('HF_CONFLICT', `${node.name} was suspended, so waiting does not prove that it was reset`);
  if (proof === 'operator' && node.state === 'online') {
    return refuse('HF_CONFLICT', `${node.name} is online, so it is not powered off: check the node name`);
  }
  if ((proof === 'device' || proof === 'found-off') && node.state === 'online') {
    return refuse('HF_CONFLICT', `${node.name} is online, although its fence devices report it as off`);
  }
  const fencedBootIds = [...node.fencedBootIds.filter((id) => id !== bootId), bootId].slice(-limits.fencedBootsKept);
  const isPlanned = node.maintenance || node.power?.testedLevel != null || tookPart(state, nodeId, bootId);
  const isCrash = managesWorkloads(state) && !isPlanned && !provedDead(state, nodeId, bootId);
  state.nodes[nodeId] = {
    ...withoutReadings(node),
    state: node.state === 'gone' ? 'gone' : 'unknown',
    fencedBootIds,
    ...(isCrash && { crashes: (node.crashes ?? 0) + 1 }),
    // It is powered on like any node that its devices have fenced.
    ...(proof === 'found-off' && { power: node.power ?? { bootId, phase: 'on', testedLevel: null } }),
  };
  // The start of the cluster does not wait for a node that is confirmed to be off.
  if (proof === 'operator' && state.shutdown?.phase === 'starting' && hasStartGate(state))
    state.shutdown = { ...state.shutdown, boots: state.shutdown.boots.filter((each) => each.nodeId !== nodeId) };
  for (const service of Object.values(state.services)) {
    if (service.nodeId === nodeId && service.bootId === bootId && needsFencing(service.state)) {
      // The new uid makes the target of a move check again, because the resource may have arrived since its last
      // answer.
      state.services[service.sid] = { ...service, state: 'fence', uid: index, running: false };
    }
    // An unmanaged resource had no watchdog, so waiting does not prove that it stopped. The other proofs do.
    const isUnmanaged = service.nodeId === nodeId && service.bootId === bootId && !mayRun(service.state);
    if (isUnmanaged && proof !== 'takeover') state.services[service.sid] = { ...service, bootId: null };
  }
  return done;
}

/**
 * The node has reported that it runs nothing, so its resources can be recovered without fencing. Frozen resources stay
 * as they are and wait for the node.
 */
export function releaseNode(state: ClusterState, nodeId: number, bootId: string, index: number): ApplyResult {
  const node = state.nodes[nodeId];
  if (node === undefined || node.bootId !== bootId) return noSuchNode(nodeId);
  // A node that shuts down usually reports this while it is in the view. An isolated one does so over the heartbeat
  // disk.
  const why = node.state === 'unknown' ? 'runs nothing any more' : 'has shut down with nothing running';
  const reason = `${node.name} ${why}`;
  const shutdown = node.state !== 'unknown' && recordsShutdowns(state) && { shutDownBootId: bootId };
  state.nodes[nodeId] = { ...withoutReadings(node), state: 'unknown', releasedBootId: bootId, ...shutdown };
  for (const service of Object.values(state.services)) {
    if (service.nodeId !== nodeId || service.bootId !== bootId || !needsFencing(service.state)) continue;
    if (service.state === 'migrate') continue;
    if (service.targetBootId !== null) {
      // It may already have arrived on the target of its move. The new uid makes the target check again.
      state.services[service.sid] = { ...service, uid: index };
      continue;
    }
    state.services[service.sid] = {
      ...service,
      state: 'recovery',
      bootId: null,
      targetId: null,
      uid: index,
      running: false,
      reason,
    };
  }
  return done;
}

export function protectNode(state: ClusterState, nodeId: number, bootId: string): ApplyResult {
  const node = state.nodes[nodeId];
  if (node === undefined || node.bootId !== bootId) return noSuchNode(nodeId);
  if (state.disarm?.phase === 'disarmed') return refuse('HF_CONFLICT', 'the cluster is disarmed');
  const { isEnded: _, ...rest } = node;
  state.nodes[nodeId] = { ...rest, unprotected: false };
  return done;
}

export function exposeNode(state: ClusterState, command: Command & { type: 'node-unprotected' }): ApplyResult {
  const { nodeId, bootId, isEnded } = command;
  const node = state.nodes[nodeId];
  if (node === undefined || node.bootId !== bootId) return noSuchNode(nodeId);
  state.nodes[nodeId] = { ...node, unprotected: true, ...(isEnded === undefined ? {} : { isEnded }) };
  return done;
}

export function suspendNode(state: ClusterState, nodeId: number, bootId: string): ApplyResult {
  return changeLostNode(state, nodeId, bootId, (node) => ({ ...node, isSuspended: true }));
}

export function noteReading(state: ClusterState, command: Command & { type: 'node-reading' }): ApplyResult {
  const { nodeId, bootId, hasFailed } = command;
  return changeLostNode(state, nodeId, bootId, ({ hasFailedReading: _, ...rest }) =>
    hasFailed ? { ...rest, hasFailedReading: true } : rest,
  );
}

function changeLostNode(
  state: ClusterState,
  nodeId: number,
  bootId: string,
  change: (node: NodeRecord) => NodeRecord,
): ApplyResult {
  const node = state.nodes[nodeId];
  if (node === undefined || node.bootId !== bootId) return noSuchNode(nodeId);
  if (node.state === 'online' || provedDead(state, nodeId, bootId))
    return refuse('HF_CONFLICT', `no failover is waiting for ${node.name}`);
  state.nodes[nodeId] = change(node);
  return done;
}

/** What was read from a node's hypervisor matters only until the node is back or proved dead. */
function withoutReadings({ isSuspended: _, hasFailedReading: _failed, ...rest }: NodeRecord): NodeRecord {
  return rest;
}

export function setMaintenance(state: ClusterState, command: Command & { type: 'node-maintenance' }): ApplyResult {
  const { nodeId, enabled, announcedRestarts } = command;
  const node = state.nodes[nodeId];
  if (node === undefined) return noSuchNode(nodeId);
  // Resources would move there just before it is powered off.
  if (!enabled && node.power !== undefined) return refuse('HF_BUSY', powerCycleInProgress(node.name));
  const refusal = followMaintenance(state, nodeId, enabled);
  if (refusal !== null) return refusal;
  const { announcedRestarts: _, ...rest } = node;
  state.nodes[nodeId] = { ...rest, maintenance: enabled, ...(enabled && announcedRestarts && { announcedRestarts }) };
  // An operator who ends maintenance is assumed to have repaired the node.
  return node.maintenance && !enabled ? forgetCrashes(state, nodeId) : done;
}

/** A node was put into maintenance to be removed. It may be added again long before it counts as `gone`. */
export function setElectorate(state: ClusterState, electorate: Electorate): ApplyResult {
  const removed = managesWorkloads(state) ? (state.electorate?.nodes ?? []) : [];
  for (const { nodeId } of removed.filter((old) => !electorate.nodes.some((each) => each.nodeId === old.nodeId))) {
    const node = state.nodes[nodeId];
    if (node?.maintenance && node.state !== 'online') state.nodes[nodeId] = { ...node, maintenance: false };
  }
  renameNodes(state, newNames(state, electorate.nodes));
  state.electorate = electorate;
  return done;
}

export function forgetCrashes(state: ClusterState, nodeId: number): ApplyResult {
  const node = state.nodes[nodeId];
  if (node === undefined) return noSuchNode(nodeId);
  const { crashes: _, ...rest } = node;
  state.nodes[nodeId] = rest;
  return done;
}

export function forgetNode(state: ClusterState, nodeId: number): ApplyResult {
  const node: NodeRecord | undefined = state.nodes[nodeId];
  if (node === undefined) return noSuchNode(nodeId);
  if (node.state !== 'gone' || isMentioned(state, nodeId))
    return refuse('HF_CONFLICT', `${node.name} is still in corosync's node list, or has resources`);
  delete state.nodes[nodeId];
  for (const { id } of devicesOf(state, nodeId)) removeDevice(state, id);
  return done;
}

/** True if a resource was there last, is moving there, or will return there. */
export function isMentioned(state: ClusterState, nodeId: number): boolean {
  return Object.values(state.services).some(
    (service) => service.nodeId === nodeId || service.targetId === nodeId || service.maintenanceNodeId === nodeId,
  );
}
