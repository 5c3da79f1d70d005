/** Everything that the status is built from. An expensive field may be a getter, so only read those that you need. */

import type { BlockedResource } from '../core/explain/blocked.js';
import { protectionOf } from '../core/node/heartbeats.js';
import type { LocalNode } from '../core/node/local-node.js';
import type { Problem } from '../core/problem.js';
import type { IncidentBook } from '../incidents/book.js';
import type { Clock } from '../ports/clock.js';
import type { KeeperStats, Protection, SecondaryWatchdog, WatchdogInfo } from '../ports/watchdog.js';
import type { EventCounts } from './event-counts.js';
import type { Losses } from './losses.js';
import type { ProxmoxStatus } from './proxmox.js';

/** The resources that cannot leave their node, by node id. */
export type BlockedByNode = ReadonlyMap<number, readonly BlockedResource[]>;

export interface ReportInput {
  readonly node: LocalNode;
  readonly nowMs: number;
  readonly wallMs: number;
  readonly version: string;
  readonly connected: boolean;
  /** The error that has stopped the agent; null if it works. */
  readonly failed: Error | null;
  readonly protection: Protection;
  readonly watchdog: WatchdogInfo | null;
  /** Why there is no usable watchdog, or why it is not trusted. */
  readonly watchdogProblem: Problem | null;
  /** Why the node is protected less well than it could be. */
  readonly watchdogCaveat?: Problem | null;
  readonly secondaryWatchdog?: SecondaryWatchdog | null;
  readonly keeper: KeeperStats | null;
  /** Why the last write of the log has failed. */
  readonly storeProblem: Problem | null;
  readonly stateDir?: string;
  /** The hypervisor, if this node is a VM; otherwise null. */
  readonly hypervisor: string | null;
  readonly resourceTypes: readonly string[];
  /** Returns an empty string for a resource that has no title. */
  readonly titleOf?: (sid: string) => string;
  readonly counts: EventCounts;
  /** Absent if they are not simulated. */
  readonly losses?: Losses;
  /** The VM storage that is not monitored; null or absent if all of it is. */
  readonly unwatched?: Problem | null;
  /** There is no corosync.conf, or only Debian's sample. */
  readonly hasNoCluster?: boolean;
  /** The nodes whose direct heartbeats are signed with another key. */
  readonly otherKeyIds?: readonly number[];
  /** Absent if incidents are not recorded. */
  readonly incidents?: Pick<IncidentBook, 'unseen'>;
  /** Absent unless this is a Proxmox VE host. */
  readonly proxmox?: ProxmoxStatus | undefined;
  /** Why the agent is not using the current holdfast.conf. */
  readonly configProblem?: Problem | null;
  readonly channelProblems?: readonly Problem[];
  /** The unacknowledged resets of this node. */
  readonly resets?: readonly (Problem & { readonly incidentId?: string })[];
  /** Absent unless the status has already checked them. */
  readonly blocked?: BlockedByNode;
  /** The exception that has kept a part of this status from being built. */
  readonly gap?: Problem | undefined;
}

export function presentProtection({ node, protection }: ReportInput): Protection {
  return node.cluster === null ? protection : (protectionOf(node, node.cluster) as Protection);
}

/** Returns what an agent knows without the daemon around it. That covers the cluster, but not this host's watchdog. */
export function bareReportInput(
  clock: Clock,
  {
    node,
    connected,
    failed,
    counts,
    storeProblem,
  }: Pick<ReportInput, 'node' | 'connected' | 'failed' | 'counts' | 'storeProblem'>,
): ReportInput {
  const host = { watchdog: null, watchdogProblem: null, keeper: null, hypervisor: null };
  const about = { nowMs: clock.bootMs(), wallMs: clock.wallMs(), version: '', resourceTypes: [] };
  return { node, connected, failed, counts, storeProblem, protection: 'protected', ...host, ...about };
}
