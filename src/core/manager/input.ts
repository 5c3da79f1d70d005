/** What the manager decides from, and the queries that need nothing else. */

import type { SilenceReport } from '../fencing/takeover.js';
import type { LastReport } from '../log/membership.js';
import { typeOf } from '../names.js';
import type { CompiledRules } from '../placement/rules.js';
import type { Heartbeat } from '../protocol/messages.js';
import type { ClusterState, NodeRecord, ServiceRecord } from '../state/cluster-state.js';
import { type Findings, lostRequirement } from '../state/dependencies.js';
import type { Electorate } from '../state/electorate.js';
import type { ServiceLoad } from '../state/load.js';
import type { Withdrawal } from '../state/withdrawal.js';
import type { LeaderState } from './leader.js';
import type { ResourceIndex } from './resource-index.js';

/**
 * Why waiting does not prove a lost VM dead. `suspended`: its hypervisor has reported it paused or saved. `unwatched`: it
 * may have been, because its hypervisor is not known to be unreachable, and has not seen it run for the takeover time.
 */
export type Suspicion = 'suspended' | 'unwatched';

export interface ManagerInput {
  readonly state: ClusterState;
  readonly electorate: Electorate;
  readonly rules: CompiledRules;
  readonly index: ResourceIndex;
  /** The newest heartbeat of each member of the view, if it was sent in this view. */
  readonly members: ReadonlyMap<number, Heartbeat>;
  /**
   * The heartbeats of members whose node id used to belong to another host, which may still be running resources. They
   * count as absent, but a resource that was started there manually must not be started elsewhere.
   */
  readonly newcomers: ReadonlyMap<number, Heartbeat>;
  /** Members of the view that have not sent a heartbeat in it yet. They are present, but their reports are unknown. */
  readonly unheard: ReadonlySet<number>;
  /** For each node outside the view, the time since each member's last grant to it. */
  readonly silences: ReadonlyMap<number, readonly SilenceReport[]>;
  /** The boots outside the view that have reported over the heartbeat disk that they run nothing. */
  readonly withdrawn: ReadonlyMap<number, Withdrawal>;
  /** The boots that have withdrawn from any view, perhaps an earlier one. That proves nothing. */
  readonly onceWithdrawnBootIds?: readonly string[];
  /** The nodes outside the view that are up, as the heartbeat disk shows. */
  readonly isolatedIds?: readonly number[];
  /** The last load report of each node. */
  readonly loads: ReadonlyMap<number, LastReport>;
  /** The load of each resource, as last reported by its node. */
  readonly serviceLoads: ReadonlyMap<string, ServiceLoad>;
  /** A node that has been lost for longer than this has lost its lease, and cannot resume where it left off. */
  readonly leaseMsOf: (node: NodeRecord) => number;
  /** The nodes in corosync's ring. A node whose corosync is in the ring is alive, whatever its agent does. */
  readonly inRing: readonly number[];
  readonly witnessIds: readonly number[];
  /** A node that no member has heard for this long may be powered off. */
  readonly fenceSilenceMs: number;
  /** The boots that this node's readings of their fence devices have proved dead. */
  readonly foundOffBootIds?: readonly string[];
  /** By boot id, the lost VMs that may have been suspended. */
  readonly suspicions?: ReadonlyMap<string, Suspicion>;
  /** By boot id, whether all readings of a lost VM's state have failed so far. */
  readonly failedReadings?: ReadonlyMap<string, boolean>;
  /** For how long this node has known of the cluster's shutdown or start. Absent if there is none. */
  readonly shutdownAgeMs?: number;
  readonly nowMs: number;
  readonly leader: LeaderState;
  /** Makes the decision about one resource or topic, or skips it (containment.ts). If absent, an exception ends the round. */
  readonly attempt?: (subject: string, decision: () => void) => void;
}

/** With thousands of resources, this is ten times faster than `Object.values`. */
export function resourcesOf({ index, state }: ManagerInput): ServiceRecord[] {
  return index.order.map((sid) => state.services[sid]).filter((resource) => resource !== undefined);
}

/** Returns the resources that are not at rest. */
export function pendingOf({ index, state }: ManagerInput): ServiceRecord[] {
  return index.sorted(state, index.pending);
}

/** Returns the load reports of the reachable nodes. */
export function presentLoads({ loads, members }: ManagerInput): ReadonlyMap<number, LastReport> {
  return new Map([...loads].filter(([nodeId]) => members.has(nodeId)));
}

/** True if the operator wants the resource to run. */
export function isWanted(resource: ServiceRecord): boolean {
  return resource.requested === 'started' && !resource.removing;
}

/** True if it was stopped only for a retry or because of a requirement, and is about to wait for a node again. */
export function isRestarting(state: ClusterState, resource: ServiceRecord, lost: Findings): boolean {
  const shouldRun = resource.state === 'stopped' && state.shutdown === undefined && isWanted(resource);
  return shouldRun && lostRequirement(state, resource, lost) === null;
}

/** True if each start selects the best node, wherever the resource was before. After a shutdown, each has its node. */
export function spreadsStarts({ options, shutdown }: ClusterState): boolean {
  return options.rebalanceOnStart && options.scheduler !== 'basic' && shutdown === undefined;
}

/**
 * True if the resource was evacuated from a degraded node within the last hour. health/evacuation.ts ends that hour.
 */
export function wasEvacuated({ rescue }: ServiceRecord): boolean {
  return rescue !== undefined;
}

/** True if the resource is paused on an I/O error, according to its node's last report. */
export function isHalted({ loads }: ManagerInput, { sid, nodeId }: ServiceRecord): boolean {
  return loads.get(nodeId ?? 0)?.supplies?.halted?.includes(sid) ?? false;
}

/**
 * True if the resource's node can migrate it live. On DRBD that would need two primaries, and if their link failed at the
 * switch-over, the log could not tell which of them has the VM and may go on writing.
 */
export function movesLive({ sid, drbd }: ServiceRecord, host: Heartbeat | undefined): boolean {
  if (drbd !== undefined) return false;
  return host?.lrm.migratesLive.includes(typeOf(sid)) ?? false;
}

/** True if the last report of its node covers the resource as it runs now. */
export function isMeasured({ running, nodeId, uid }: ServiceRecord, { loads }: ManagerInput): boolean {
  return running && (loads.get(nodeId ?? 0)?.sinceIndex ?? 0) >= uid;
}
