/**
 * Every reason for which this node grants another one a lease (§2.4). None depends on the manager, on a commit or on a
 * write to the store.
 *
 * Invariant: no grant follows a report of silence on which the leader could declare its receiver fenced. So a node
 * outside the last view gets a grant only if it holds nothing, or after a break that is shorter than its fence bound.
 */

import { echoOnlyTo, isGranting, lastingMs, silenceMs } from '../fencing/lease.js';
import { lateMs } from '../links/aside.js';
import { countedPulses, type LinkReport, type Pulse } from '../links/links.js';
import { isExcluded } from '../log/compatibility.js';
import { declaresFenced, registeredBoundMs, registrationOf } from '../log/log.js';
import { isPeerLeaseOnly } from '../log/membership.js';
import { hasCaughtUp } from '../log/replica.js';
import { isHeldByOther, limits } from '../state/cluster-state.js';
import { type Electorate, votersOf } from '../state/electorate.js';
import {
  asksForTime,
  isKeptByOption,
  isReleasedArmed,
  isStalled,
  longestDiskLeaseMs,
} from './heartbeat-disk/grants.js';
import { type ClusterPart, hasHeartbeatDisk, isLeaseOnly, type LocalNode } from './local-node.js';

/** A heartbeat or a pulse, as a request for a lease. */
export interface LeaseRequest {
  readonly fromId: number;
  readonly sender: { readonly incarnation: string; readonly bootId: string; readonly reports?: Pulse['reports'] };
  readonly path: 'network' | 'disk';
  readonly nowMs: number;
}

interface GrantRule {
  readonly reason:
    | 'member'
    | 'joining'
    | 'unstable-ring'
    | 'handing-over'
    | 'handed-over'
    | 'stalled'
    | 'kept'
    | 'lease-only';
  readonly applies: (node: LocalNode, cluster: ClusterPart, request: LeaseRequest) => boolean;
  /** The longest break since the last grant; 0 while the rule is not in force. Absent if no failover rests on the break. */
  readonly longestBreakMs?: (node: LocalNode, cluster: ClusterPart, nowMs: number) => number;
}

const rules: readonly GrantRule[] = [
  {
    // Until another view begins, no member's resources fail over. So this node need not be in that view any more. An
    // agent that was restarted in the same boot counts too, or the watchdog of its predecessor would reset the node.
    reason: 'member',
    applies: (node, { replica }, request) => {
      const member = replica.grantees.find(({ nodeId }) => nodeId === request.fromId);
      return member !== undefined && (member.incarnation === request.sender.incarnation || isKnownBoot(node, request));
    },
  },
  {
    // An agent that only renews leases joins no view (lease-only.ts), so no view can have both nodes.
    reason: 'lease-only',
    applies: (node, cluster, request) =>
      (isLeaseOnly(node) || isPeerLeaseOnly(cluster.peers.get(request.fromId))) &&
      (isBreakKnown(node, cluster, request) || continuesEarlierGrant(node, request)),
    longestBreakMs: (node, { peers, lease }) =>
      isLeaseOnly(node) || [...peers.values()].some(isPeerLeaseOnly) ? lease.leaseMs : 0,
  },
  {
    // It will be a member of the next view, which may have to wait for a slow disk.
    reason: 'joining',
    applies: (node, { peers, grants }, request) =>
      peers.get(request.fromId)?.heartbeat?.enteredEpoch === node.log.record.enteredEpoch &&
      grants.lastGrantMs.has(request.fromId) &&
      isKnownBoot(node, request),
    longestBreakMs: ({ log: { record } }, { times }) => (record.enteredEpoch > record.viewEpoch ? times.boundMs : 0),
  },
  {
    // The ring may leave out healthy nodes for a while, and so may the views (§2.5).
    reason: 'unstable-ring',
    applies: (_node, { grants, electorate }, { fromId, sender, nowMs }) =>
      mayJoinRing(sender.reports?.[0], electorate) && isGranting(grants, fromId, sender.incarnation, nowMs),
    longestBreakMs: (_node, cluster, nowMs) => (isRingUnstable(cluster, nowMs) ? lastingMs : 0),
  },
  {
    // A stop or a probe takes longer than its lease, and a reset would interrupt that (§2.6).
    reason: 'handing-over',
    applies: (node, cluster, request) => isKnownOnDisk(node, cluster, request) && asksForTime(cluster, request.fromId),
    longestBreakMs: (node, cluster) =>
      [...cluster.disk.slots.keys()].some((nodeId) => asksForTime(cluster, nodeId))
        ? longestDiskLeaseMs(node, cluster)
        : 0,
  },
  {
    // It holds nothing, but cannot release its watchdog (§2.6).
    reason: 'handed-over',
    applies: (node, cluster, request) =>
      isKnownOnDisk(node, cluster, request) && isReleasedArmed(node, cluster, request.fromId),
  },
  {
    // It cannot hand over while no view can commit.
    reason: 'stalled',
    applies: isKnownOnDisk,
    longestBreakMs: (node, cluster) =>
      hasHeartbeatDisk(node) && isStalled(cluster) ? longestDiskLeaseMs(node, cluster) : 0,
  },
  {
    reason: 'kept',
    applies: (node, cluster, request) =>
      isKnownOnDisk(node, cluster, request) && isKeptByOption(node, cluster, request.fromId),
    longestBreakMs: (node, cluster) =>
      hasHeartbeatDisk(node) && node.log.committed.options.isolated === 'keep'
        ? longestDiskLeaseMs(node, cluster) / 2
        : 0,
  },
];

/** Returns why the sender gets a lease; null if it gets none. */
export function grantFor(node: LocalNode, cluster: ClusterPart, request: LeaseRequest): GrantRule['reason'] | null {
  const { fromId, sender, nowMs } = request;
  if (fromId === cluster.selfId || isBarred(node, cluster, fromId, sender.bootId)) return null;
  for (const { reason, applies, longestBreakMs } of rules) {
    if (!applies(node, cluster, request)) continue;
    if (longestBreakMs === undefined) return reason;
    const boundMs = node.log.committed.nodes[fromId]?.fenceBoundMs ?? limits.shortestFenceBoundMs;
    if (silenceMs(cluster.grants, fromId, nowMs) < Math.min(longestBreakMs(node, cluster, nowMs), boundMs))
      return reason;
  }
  return null;
}

/** Stops echoing the heartbeats of nodes to which no rule can apply any more. */
export function limitEchoes(node: LocalNode, cluster: ClusterPart, nowMs: number): void {
  const {
    grants: { echoes },
    replica,
  } = cluster;
  if (replica.grantees.filter(({ nodeId }) => echoes.has(nodeId)).length === echoes.size) return;
  const grantees = new Set(replica.grantees.map(({ nodeId }) => nodeId));
  for (const nodeId of cluster.disk.slots.keys()) if (isReleasedArmed(node, cluster, nodeId)) grantees.add(nodeId);
  let sparedMs = 0;
  for (const { longestBreakMs } of rules) sparedMs = Math.max(sparedMs, longestBreakMs?.(node, cluster, nowMs) ?? 0);
  echoOnlyTo(cluster.grants, grantees, sparedMs, nowMs);
}

/** True if this boot must not be granted anything, whatever rule applies. */
function isBarred({ log }: LocalNode, { replica, peers }: ClusterPart, nodeId: number, bootId: string): boolean {
  if (isExcluded(replica, peers, nodeId) || declaresFenced(log, nodeId, bootId)) return true;
  // The silence towards a node id has to count for the host that had it before.
  return registrationOf(log, nodeId)?.bootId !== bootId && isHeldByOther(log.committed, nodeId, bootId);
}

/**
 * A node that sends but hears no other one joins no ring, and does not learn that its links are bad. Grants would keep it
 * from being fenced or handing over, for as long as the fault lasts.
 */
function mayJoinRing(report: LinkReport | undefined, electorate: Electorate): boolean {
  if (report?.inRing !== true) return false;
  const unheardIds = report.missing.flatMap(({ nodeId, pulses }) => (pulses === countedPulses ? nodeId : []));
  return votersOf(electorate).some(({ nodeId }) => nodeId !== report.nodeId && !unheardIds.includes(nodeId));
}

function isKnownBoot({ log }: LocalNode, { fromId, sender }: LeaseRequest): boolean {
  return registrationOf(log, fromId)?.bootId === sender.bootId;
}

function isKnownOnDisk(node: LocalNode, cluster: ClusterPart, request: LeaseRequest): boolean {
  return request.path === 'disk' && isBreakKnown(node, cluster, request);
}

/**
 * A restarted agent counts the break from its start. Its predecessor may have reported a longer silence, so it first
 * has to catch up in a view, which settles any declaration that rests on that report.
 */
function isBreakKnown(node: LocalNode, { grants, replica }: ClusterPart, request: LeaseRequest): boolean {
  if (!isKnownBoot(node, request)) return false;
  return grants.lastGrantMs.has(request.fromId) || hasCaughtUp(replica);
}

/** True if an earlier agent has granted a lease so recently that none can have reported the takeover time since. */
function continuesEarlierGrant(node: LocalNode, { fromId, sender, nowMs }: LeaseRequest): boolean {
  const breakMs = nowMs - (node.options.earlierGrantMs?.get(fromId) ?? Number.NEGATIVE_INFINITY);
  return breakMs < (registeredBoundMs(node.log, fromId, sender.bootId) ?? 0);
}

/**
 * Pulses show a bad link only if agents have been running at both ends for a few seconds. A node that has just booted
 * disrupts the ring before that, so a ring that delivers nothing counts too.
 */
function isRingUnstable(cluster: ClusterPart, nowMs: number): boolean {
  return cluster.badLinks.present || stuckMsOf(cluster, nowMs) > lateMs;
}

/** Corosync delivers heartbeats to their sender too. With a quorum device, this may be the only node left. */
export function stuckMsOf({ connected, connectedMs, heartbeats, selfId }: ClusterPart, nowMs: number): number {
  return connected ? nowMs - Math.max(heartbeats.heardMs.get(selfId) ?? 0, connectedMs) : 0;
}
