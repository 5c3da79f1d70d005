/**
 * Pulses over the heartbeat disk (§2.6). They only ever add grants. A failed, hung or slow disk does no harm as long as
 * the network works.
 */

import { grant, noteEcho } from '../../fencing/lease.js';
import type { DiskHearing, DiskPulse, DiskSlot, LedView } from '../../links/heartbeat-disk.js';
import { lineageOf } from '../../log/lineage.js';
import { isLive } from '../../log/membership.js';
import { leads } from '../../log/replica.js';
import type { Effect } from '../../protocol/effects.js';
import { provedDead, type ServiceRecord } from '../../state/cluster-state.js';
import { isVoter } from '../../state/electorate.js';
import { isNew } from '../../state/workloads.js';
import { grantFor } from '../grants.js';
import { hearLineage, hearRemoved } from '../lineage.js';
import { type ClusterPart, hasHeartbeatDisk, type LocalNode } from '../local-node.js';
import { isHolder, isInView, memberIds } from '../members.js';
import { cannotRestart } from './grants.js';
import { hearOfView, needsTime, withdrawal } from './isolation.js';

/**
 * True if this node exchanges pulses with that one over the disk. A voter counts even if corosync.conf has lost it, by a
 * mistake or a removal: corosync then isolates it, and it has to hand over like any isolated node.
 */
function isDiskPeer({ otherIds, selfId, electorate }: ClusterPart, nodeId: number): boolean {
  return otherIds.includes(nodeId) || (nodeId !== selfId && !electorate.isForced && isVoter(electorate, nodeId));
}

/** Writes a pulse with the number `seq`, which was stamped just now. */
export function writeDiskPulse(node: LocalNode, cluster: ClusterPart, seq: number, effects: Effect[]): void {
  if (!followOption(node, cluster)) return;
  const { disk, replica } = cluster;
  const { view } = replica;
  const pulse = plainDiskPulse(node, cluster, seq);
  disk.hearing = listen(cluster, cluster.links.sentMs);
  effects.push({
    type: 'disk-pulse',
    pulse: Object.assign(pulse, {
      leads: view !== null && leads(replica) ? ledView(node, cluster, view.epoch) : null,
      withdrawn: withdrawal(node, cluster),
      hearing: disk.hearing,
      ...(cluster.isolation.phase === 'stopping' && { isHandingOver: true }),
      ...(needsTime(node, cluster, cluster.links.sentMs) && { needsTime: true }),
      ...(cannotRestart(cluster) && { cannotRestart: true }),
    } satisfies Partial<DiskPulse>),
  });
}

/** Returns the next pulse with only what leases need. */
export function plainDiskPulse({ options }: LocalNode, cluster: ClusterPart, seq: number): DiskPulse {
  const { disk, grants, electorate, replica } = cluster;
  return {
    incarnation: options.incarnation,
    bootId: options.bootId,
    number: ++disk.written,
    seq,
    electorate: electorate.version ?? '',
    echoes: [...grants.echoes].flatMap(([nodeId, echo]) => (isDiskPeer(cluster, nodeId) ? [{ nodeId, ...echo }] : [])),
    leads: null,
    withdrawn: null,
    ...lineageOf(replica),
  };
}

/**
 * Forgets what was read from the previous disk if the option has changed, so that the first read of the new one counts
 * for as little as after a restart. Returns true if this node has a disk.
 */
function followOption(node: LocalNode, { disk }: ClusterPart): boolean {
  const { heartbeatDisk } = node.log.committed.options;
  if (node.options.pulseDisk?.followsOption && disk.option !== heartbeatDisk) {
    disk.option = heartbeatDisk;
    disk.slots.clear();
    disk.present.clear();
    disk.hearing = { heardIds: [], missedIds: [] };
  }
  return hasHeartbeatDisk(node);
}

function ledView(node: LocalNode, cluster: ClusterPart, epoch: number): LedView {
  const { committed } = node.log;
  // The log keeps the target of a dead source until it reports, but nothing more can arrive there.
  const isTarget = (id: number): boolean =>
    Object.values(committed.services).some(
      ({ nodeId, bootId, targetId, targetBootId }) =>
        targetId === id && targetBootId !== null && !provedDead(committed, nodeId, bootId),
    );
  const outsideIds = [...new Set([...cluster.otherIds, ...cluster.disk.slots.keys()])].filter(
    (nodeId) => !isInView(cluster, nodeId),
  );
  // A first start waits for the probe of every isolated node, which only a withdrawal reports.
  const isFirstStart = (resource: ServiceRecord): boolean =>
    resource.state === 'request_start' && isNew(committed, resource);
  const asksAll = outsideIds.length > 0 && Object.values(committed.services).some(isFirstStart);
  const holderIds = outsideIds.filter((nodeId) => asksAll || isHolder(node, cluster, nodeId));
  return { epoch, memberIds: memberIds(cluster), targetIds: outsideIds.filter(isTarget), holderIds };
}

/** Records which agents are running, and returns which nodes this agent hears through the disk. */
function listen({ disk, peers, otherIds, selfId }: ClusterPart, nowMs: number): DiskHearing {
  const heardIds: number[] = [];
  const missedIds: number[] = [];
  for (const nodeId of otherIds) {
    const peer = peers.get(nodeId);
    if (peer === undefined || !isLive(peer, selfId, nowMs)) disk.present.delete(nodeId);
    else if (disk.present.get(nodeId)?.incarnation !== peer.incarnation) {
      disk.present.set(nodeId, { incarnation: peer.incarnation, sinceMs: nowMs });
    }
    if (isFresh(disk.slots.get(nodeId), nowMs)) heardIds.push(nodeId);
    else if (nowMs - (disk.present.get(nodeId)?.sinceMs ?? nowMs) >= slotLifeMs) missedIds.push(nodeId);
  }
  return { heardIds, missedIds };
}

/**
 * Records the content of another node's slot; returns null if there is nothing new. A slot keeps its content for years.
 * So what this agent has first `found` there is not a sign of life: its writer may have died long ago.
 */
export function noteSlot(
  node: LocalNode,
  cluster: ClusterPart,
  fromId: number,
  pulse: DiskPulse,
  nowMs: number,
): 'found' | 'written' | null {
  const { disk } = cluster;
  if (!followOption(node, cluster) || !isDiskPeer(cluster, fromId)) return null;
  const { incarnation, number } = pulse;
  const known = disk.slots.get(fromId);
  const numbers = known?.numbers ?? new Map<string, number>();
  if (number <= (numbers.get(incarnation) ?? 0)) return null;
  numbers.set(incarnation, number);
  disk.slots.set(fromId, { numbers, atMs: known === undefined ? null : nowMs, pulse });
  return known === undefined ? 'found' : 'written';
}

/** Handles the content of another node's slot. For leases, it counts like a heartbeat. */
export function onDiskPulse(
  node: LocalNode,
  cluster: ClusterPart,
  fromId: number,
  pulse: DiskPulse,
  nowMs: number,
  effects: Effect[],
): void {
  const { selfId, grants, lease } = cluster;
  if (!cluster.otherIds.includes(fromId)) {
    // A slot is delivered again only when it has changed.
    const isCurrent = cluster.replica.removed.has(fromId);
    hearRemoved(cluster, { fromId, lineage: pulse, isCurrent, isWorking: pulse.leads !== null }, nowMs, effects);
  }
  const news = noteSlot(node, cluster, fromId, pulse, nowMs);
  if (news === null) return;
  // The disk lags behind the network.
  const isCurrent = news === 'written' && !cluster.peers.has(fromId);
  hearLineage(cluster, { fromId, lineage: pulse, isCurrent }, nowMs, effects);
  if (news === 'found' || cluster.replica.conflicts.has(fromId)) return;
  if (grantFor(node, cluster, { fromId, sender: pulse, path: 'disk', nowMs }) !== null)
    grant(grants, fromId, pulse.incarnation, pulse.seq, nowMs);
  const echo = pulse.echoes.find(({ nodeId }) => nodeId === selfId);
  if (echo !== undefined) noteEcho(lease, fromId, echo.incarnation, echo.seq, pulse.electorate);
  hearOfView(node, cluster, fromId, pulse, nowMs);
}

/** A slot that has not changed for longer than this is stale. A slow disk may need a few seconds. */
export const slotLifeMs = 12_000;

function isFresh(slot: DiskSlot | undefined, nowMs: number): boolean {
  return slot?.atMs != null && nowMs - slot.atMs < slotLifeMs;
}

/**
 * A node that dies falls silent on both paths at once. An isolated one keeps writing to the disk for longer than this.
 */
const onlyDiskMs = 5_000;

/** True if this node hears that one over the heartbeat disk, but no longer over the network. */
export function isHeardOnDiskOnly({ disk, links, heartbeats }: ClusterPart, nodeId: number, nowMs: number): boolean {
  const atMs = disk.slots.get(nodeId)?.atMs ?? null;
  const networkMs = Math.max(links.startedMs, heartbeats.heardMs.get(nodeId) ?? 0, links.heard.get(nodeId)?.atMs ?? 0);
  return atMs !== null && nowMs - atMs < slotLifeMs && atMs - networkMs >= onlyDiskMs;
}

/** Heartbeats and pulses come every second. */
const networkSilentMs = 5_000;

/**
 * Returns how long no other node has been heard over the network, provided that some are heard over the disk now;
 * otherwise null.
 */
export function withoutNetworkMs({ disk, links, heartbeats, otherIds }: ClusterPart, nowMs: number): number | null {
  if (![...disk.slots.values()].some((slot) => isFresh(slot, nowMs))) return null;
  const lastMs = Math.max(
    links.startedMs,
    ...otherIds.map((id) => Math.max(heartbeats.heardMs.get(id) ?? 0, links.heard.get(id)?.atMs ?? 0)),
  );
  return nowMs - lastMs < networkSilentMs ? null : nowMs - lastMs;
}

/** The last pulses of a dying node arrive at most this long after its last heartbeat. */
const lastPulsesMs = 5_000;

/**
 * True if a node's agent is certainly alive although corosync does not reach it: its pulses continue, over the network
 * or the disk.
 */
export function livesOutside({ disk, links, heartbeats }: ClusterPart, nodeId: number, nowMs: number): boolean {
  const pulseMs = Math.max(disk.slots.get(nodeId)?.atMs ?? 0, links.heard.get(nodeId)?.atMs ?? 0);
  return nowMs - pulseMs < slotLifeMs && pulseMs - (heartbeats.heardMs.get(nodeId) ?? 0) > lastPulsesMs;
}
