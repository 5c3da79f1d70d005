/** Which log a node has. Heartbeats, pulses and view changes carry this, so that no two logs are mistaken for one. */

import type { ClusterState, Command, NodeRecord } from './cluster-state.js';
import { hashOf } from './digest.js';
import { machineOf } from './fence-devices.js';

export interface Lineage {
  /** Absent until the sender has committed one. */
  readonly clusterId?: string;
  /** Hashes of some hosts in the log, with their node ids. They identify a log that has no id. Absent if it has none. */
  readonly hosts?: readonly number[];
  /** The index at which quorum was last forced in the log (log/forced-quorum.ts). Absent if it never was. */
  readonly forcedIndex?: number;
  /** Absent once that force can no longer be overruled (node/lineage.ts). */
  readonly provisional?: Provisional;
  /** Absent if the sender knows of none. */
  readonly overruled?: Overruled;
  /** The sender has missed a forced quorum, and keeps its log because that has later changes. Absent if not. */
  readonly contests?: true;
}

export interface Provisional {
  /** The nodes that have no vote in the forced log, and to which the sender listens. */
  readonly absentIds: readonly number[];
  /** The sender has no view and no armed watchdog, so it runs nothing by the forced log. */
  readonly isIdle: boolean;
  /** The sender also listens to the nodes that were removed since. */
  readonly hearsAll?: true;
}

/** The forced quorums in this range are void, because the cluster has continued the log that they were to replace. */
export interface Overruled {
  readonly afterIndex: number;
  readonly throughIndex: number;
}

export const maxHosts = 8;

/** @param unapplied what a halted log has beyond its state. Without that, it could pass for an empty one. */
export function identityOf(state: ClusterState, unapplied: readonly Command[]): Pick<Lineage, 'clusterId' | 'hosts'> {
  let { clusterId } = state;
  const nodes: Record<number, Pick<NodeRecord, 'nodeId' | 'bootId'>> = { ...state.nodes };
  for (const command of unapplied) {
    if (command.type === 'cluster-version') clusterId ??= command.clusterId;
    else if (command.type === 'node-up') nodes[command.nodeId] = command;
  }
  const hosts = Object.values(nodes)
    .slice(0, maxHosts)
    .map(({ nodeId, bootId }) => hashOf(machineOf(bootId), nodeId) >>> 2);
  return { ...(clusterId !== undefined && { clusterId }), ...(hosts.length > 0 && { hosts }) };
}

/** True if these are the logs of two clusters. An empty log belongs to any. */
export function areForeign(a: Lineage, b: Lineage): boolean {
  if (a.clusterId !== undefined && b.clusterId !== undefined) return a.clusterId !== b.clusterId;
  return a.hosts !== undefined && b.hosts !== undefined && !a.hosts.some((host) => b.hosts?.includes(host));
}

export function isVoid(overruled: Overruled | undefined, forcedIndex = 0): boolean {
  return overruled !== undefined && forcedIndex > overruled.afterIndex && forcedIndex <= overruled.throughIndex;
}

/** @param entropy the core has no randomness, so the caller passes what is unique to this moment of this agent */
export function newClusterId(entropy: string): string {
  return [1, 2].map((seed) => (hashOf(entropy, seed << 16) >>> 0).toString(16).padStart(8, '0')).join('');
}
