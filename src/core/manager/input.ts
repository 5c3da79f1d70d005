/** What the manager decides from, the timers that it keeps between rounds, and the queries that need nothing else. */

import type { SilenceReport } from '../fencing/takeover.js';
import { typeOf } from '../names.js';
import type { CompiledRules } from '../placement/rules.js';
import type { Heartbeat, NodeReport } from '../protocol/messages.js';
import type { ClusterState, NodeRecord, ServiceRecord } from '../state/cluster-state.js';
import type { Findings } from '../state/dependencies.js';
import { lostRequirement } from '../state/dependencies.js';
import type { Electorate } from '../state/electorate.js';
import type { ServiceLoad } from '../state/load.js';
import type { HealthFault } from './health/faults.js';
import type { ResourceIndex } from './resource-index.js';

export interface ManagerInput {
  readonly state: ClusterState;
  readonly electorate: Electorate;
  /** The newest protocol version whose features the manager may use (§7). */
  readonly usableVersion: number;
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
  readonly withdrawn: ReadonlyMap<number, { readonly bootId: string; readonly commitIndex: number }>;
  /** The last load report of each node. */
  readonly loads: ReadonlyMap<number, NodeReport>;
  /** The load of each resource, as last reported by its node. */
  readonly serviceLoads: ReadonlyMap<string, ServiceLoad>;
  /** A node that has been lost for longer than this has lost its lease, and cannot resume where it left off. */
  readonly leaseMsOf: (node: NodeRecord) => number;
  /** The nodes in corosync's ring. A node whose corosync is in the ring is alive, whatever its agent does. */
  readonly inRing: readonly number[];
  readonly witnessIds: readonly number[];
  /** A node that no member has heard for this long may be powered off. */
  readonly fenceSilenceMs: number;
  /** For how long this node has known of the cluster's shutdown or start. Absent if there is none. */
  readonly shutdownAgeMs?: number;
  readonly nowMs: number;
  readonly memory: ManagerMemory;
  /** Makes the decision about one resource or topic, or skips it (containment.ts). If absent, an exception ends the round. */
  readonly attempt?: (subject: string, decision: () => void) => void;
}

/**
 * Times that the manager measures on the leader's own clock. A new leader starts without them, so whatever depends on
 * them may happen later after a change of leader, but never earlier.
 */
export interface ManagerMemory {
  /** The leader to which these times belong; 0 without a view. */
  leaderId: number;
  /** Epoch of its current view. */
  epoch: number;
  /** The last index of the log with which that view began. */
  baseIndex: number;
  /** When each resource was first seen in its current state, which `uid` identifies. */
  readonly since: Sightings;
  /** The same within the current view, for waits that give its members time to report. */
  readonly sinceInView: Sightings;
  /** Since when the load has been out of balance; null while it is balanced. */
  imbalancedSinceMs: number | null;
  /** Since when the cluster's shutdown has had nothing left to stop; null while it has. */
  settledSinceMs: number | null;
  /** Since when each node has been missing from corosync's node list. */
  readonly goneSinceMs: Map<number, number>;
  /** Since when another node can use what a node cannot, keyed by both nodes and the missing storage or network. */
  readonly lacksSinceMs: Map<string, number>;
  /**
   * The faults of the last round, by node and name, and those that have just ended, with the time when that was
   * detected.
   */
  readonly recentFaults: Map<string, { readonly fault: HealthFault; endedMs: number | null }>;
  /**
   * Like `since`, for resources that were evacuated from a degraded node. It outlasts the view, or each reboot would
   * prolong their hour.
   */
  readonly evacuatedSince: Sightings;
  /** The same for resources in error, whose retry delay a new view must not prolong beyond the maximum. */
  readonly failedSince: Sightings;
  /** Since when each member has had no load report. */
  readonly unmeasuredSinceMs: Map<number, number>;
  /** When each node with crashes was first seen in its present boot. It outlasts the view. */
  readonly upSince: Map<number, { readonly bootId: string; readonly atMs: number }>;
  /** The targets of each resource's failed live migrations, the latest last, with its `uid` and its time. */
  readonly failedTargets: Map<
    string,
    { readonly nodeIds: readonly number[]; readonly uid: number; readonly atMs: number }
  >;
  /** Where the next round continues, if there are more evacuations than one round can try. */
  triedEvacuations: number;
  /** Null before the first round. */
  agenda: LastAgenda | null;
}

type Sightings = Map<string, { readonly uid: number; readonly atMs: number }>;

/** What the last round has left for the next one. See agenda.ts. */
export interface LastAgenda {
  /** The resources that had a next step or a report. */
  readonly awake: ReadonlySet<string>;
  /** What held for the whole cluster. */
  readonly circumstances: string;
  readonly atMs: number;
}

export function newManagerMemory(): ManagerMemory {
  return {
    leaderId: 0,
    epoch: 0,
    baseIndex: 0,
    since: new Map(),
    sinceInView: new Map(),
    imbalancedSinceMs: null,
    settledSinceMs: null,
    goneSinceMs: new Map(),
    lacksSinceMs: new Map(),
    recentFaults: new Map(),
    evacuatedSince: new Map(),
    failedSince: new Map(),
    unmeasuredSinceMs: new Map(),
    upSince: new Map(),
    failedTargets: new Map(),
    triedEvacuations: 0,
    agenda: null,
  };
}

export function beginView(memory: ManagerMemory, epoch: number, baseIndex = 0): void {
  memory.epoch = epoch;
  memory.baseIndex = baseIndex;
  memory.sinceInView.clear();
  memory.settledSinceMs = null;
  memory.unmeasuredSinceMs.clear();
}

/** These timers outlast a view change as long as the leader stays. Otherwise one flapping node could postpone them for ever. */
export function changeLeader(memory: ManagerMemory, leaderId: number): void {
  memory.leaderId = leaderId;
  memory.since.clear();
  memory.imbalancedSinceMs = null;
  memory.goneSinceMs.clear();
  memory.lacksSinceMs.clear();
  memory.recentFaults.clear();
  memory.failedTargets.clear();
}

/** Returns for how many milliseconds this leader has seen the resource in its current state. */
export function ageMs(
  memory: Pick<ManagerMemory, 'since'>,
  service: { readonly sid: string; readonly uid: number },
  nowMs: number,
): number {
  const seen = memory.since.get(service.sid);
  if (seen?.uid === service.uid) return nowMs - seen.atMs;
  memory.since.set(service.sid, { uid: service.uid, atMs: nowMs });
  return 0;
}

/** The same within the current view. */
export function ageInViewMs(memory: ManagerMemory, service: ServiceRecord, nowMs: number): number {
  return ageMs({ since: memory.sinceInView }, service, nowMs);
}

/** With thousands of resources, this is ten times faster than `Object.values`. */
export function servicesOf({ index: { order }, state }: ManagerInput): ServiceRecord[] {
  const services: ServiceRecord[] = [];
  for (const sid of order) {
    const service = state.services[sid];
    if (service !== undefined) services.push(service);
  }
  return services;
}

/** Returns the resources that are not at rest. */
export function pendingOf({ index, state }: ManagerInput): ServiceRecord[] {
  return index.sorted(state, index.pending);
}

/** Returns the load reports of the reachable nodes. */
export function presentLoads({ loads, members }: ManagerInput): ReadonlyMap<number, NodeReport> {
  return new Map([...loads].filter(([nodeId]) => members.has(nodeId)));
}

/** True if the operator wants the resource to run. */
export function isWanted(service: ServiceRecord): boolean {
  return service.requested === 'started' && !service.removing;
}

/** True if it was stopped only for a retry or because of a requirement, and is about to wait for a node again. */
export function isRestarting(state: ClusterState, service: ServiceRecord, lost: Findings): boolean {
  return (
    service.state === 'stopped' &&
    state.shutdown === undefined &&
    isWanted(service) &&
    lostRequirement(state, service, lost) === null
  );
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

/** True if the resource's node can migrate it live. */
export function movesLive({ sid }: ServiceRecord, host: Heartbeat | undefined): boolean {
  return host?.lrm.migratesLive.includes(typeOf(sid)) ?? false;
}
