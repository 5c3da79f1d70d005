/** What the back end needs to know about Holdfast's cluster, as plain data. Its decisions take this and a `Snapshot`. */

import { badPulses } from '../core/links/links.js';
import { hasCaughtUp } from '../core/log/replica.js';
import type { Standing } from '../core/lrm/standing.js';
import type { MigrationBlocker } from '../core/migration-blocker.js';
import { refusalOf } from '../core/node/configuration.js';
import type { LocalNode } from '../core/node/local-node.js';
import { isInView, isWitness } from '../core/node/members.js';
import { stallOf } from '../core/node/progress.js';
import { linkReports } from '../core/node/pulses.js';
import type { ProxmoxReport } from '../core/protocol/messages.js';
import type { ClusterState, ServiceRecord } from '../core/state/cluster-state.js';
import { hasDevice, isDeviceQuorum, isQuorum } from '../core/state/electorate.js';
import { isGuest } from './formats/guests.js';

export interface Host {
  readonly nodeId: number;
  readonly name: string;
  /** Its agent is in this node's view. */
  readonly isReachable: boolean;
  /** It is shutting down. */
  readonly isLeaving: boolean;
  /** Null if its agent is unreachable, has not reported yet, or does not use this back end. */
  readonly report: ProxmoxReport | null;
  /** What keeps guests on it. */
  readonly migrationBlockers: readonly MigrationBlocker[];
  /** Null if this agent has never heard it. */
  readonly heardAgoMs: number | null;
  /** This node misses many of its direct heartbeats. */
  readonly losesPulses: boolean;
}

export interface ClusterView {
  readonly state: ClusterState;
  readonly self: Pick<Host, 'nodeId' | 'name'>;
  /** All nodes but witnesses that are not Proxmox VE hosts. */
  readonly hosts: readonly Host[];
  /** This node knows every committed entry, and the cluster can commit more. */
  readonly isCurrent: boolean;
  /** It is current, and leads. */
  readonly isLeader: boolean;
  readonly standing: Standing;
  readonly isShuttingDown: boolean;
  readonly isWitness: boolean;
  /** Why corosync's configuration allows no resource to run; null if it does. */
  readonly corosyncRefusal: string | null;
  /** Corosync, and with it pmxcfs, has quorum. It counts differently after 'pvecm expected' or a forced quorum. */
  readonly hasCorosyncQuorum: boolean;
  /** The nodes in corosync's ring have a majority of the votes in corosync.conf. */
  readonly hasVotes: boolean;
  /** The time from a node's last sign of life until it is proved to have been reset. */
  readonly takeoverMs: number;
}

/** Returns null until corosync has answered. */
export function viewOf(node: LocalNode, nowMs: number): ClusterView | null {
  const { cluster } = node;
  if (cluster === null) return null;
  const { selfId, replica, configured } = cluster;
  const ringIds = node.membership.quorum?.members ?? [];
  const missing = linkReports(cluster, nowMs)[0]?.missing ?? [];
  const nodes = cluster.electorate.nodes.map(({ nodeId, name }): Host => {
    const isReachable = isInView(cluster, nodeId);
    const heardMs = cluster.heartbeats.heardMs.get(nodeId);
    return {
      nodeId,
      name,
      isReachable,
      isLeaving: isReachable && cluster.peers.get(nodeId)?.heartbeat?.lrm.leaving === true,
      report: (isReachable && cluster.peers.get(nodeId)?.load?.proxmox) || null,
      migrationBlockers: (isReachable && cluster.peers.get(nodeId)?.load?.migrationBlockers) || [],
      heardAgoMs: heardMs === undefined ? null : nowMs - heardMs,
      losesPulses: missing.some((link) => link.nodeId === nodeId && link.pulses >= badPulses),
    };
  });
  const isCurrent = hasCaughtUp(replica) && stallOf(node, cluster) === null;
  return {
    state: node.log.committed,
    self: { nodeId: selfId, name: cluster.configuration.nodes.find(({ nodeId }) => nodeId === selfId)?.name ?? '' },
    hosts: nodes.filter(({ nodeId, report }) => report !== null || !isWitness(cluster, nodeId)),
    isCurrent,
    isLeader: isCurrent && replica.view?.leaderId === selfId,
    standing: cluster.acting.standing,
    isShuttingDown: node.shutdown !== null,
    isWitness: isWitness(cluster, selfId),
    corosyncRefusal: refusalOf(cluster.configuration)?.text ?? null,
    hasCorosyncQuorum: node.membership.quorum?.quorate === true,
    hasVotes: isQuorum(configured, ringIds) || (hasDevice(configured) && isDeviceQuorum(configured, ringIds)),
    takeoverMs: cluster.times.budget.takeoverMs,
  };
}

/** Takes the name or the id of a node. */
export function hostOf({ hosts }: ClusterView, node: string | number | null): Host | undefined {
  return hosts.find(({ name, nodeId }) => name === node || nodeId === node);
}

export function isManaging(host: Host | undefined): boolean {
  return host?.report?.stage === 'managing';
}

export function guestsIn({ services }: ClusterState): ServiceRecord[] {
  return Object.values(services).filter(({ sid }) => isGuest(sid));
}
