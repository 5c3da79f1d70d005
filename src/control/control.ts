/** The interface between the status socket (src/api) and the agent: the changes and queries that clients may send. */

import type { BlockedResource } from '../core/explain/blocked.js';
import type { Explanation } from '../core/explain/explanation.js';
import type { Spread } from '../core/explain/spreading.js';
import type { Problem } from '../core/problem.js';
import type { ClusterState, Group, Rule } from '../core/state/cluster-state.js';
import type { ClusterOptions, RequestedState, ResourceSettings } from '../core/state/settings.js';
import type { Incident } from '../incidents/story.js';
import type { ChannelReport } from '../ports/notifier.js';
import type { AgentDescription } from '../ports/resource-driver.js';
import type { ResetsReport } from '../resets/report.js';
import type { ShutdownStatus } from '../status/cluster-shutdown.js';
import type { Health } from '../status/health-check.js';
import type { ProxmoxStatus } from '../status/proxmox.js';
import type {
  AgentEvent,
  CheckedHost,
  DiskReport,
  DoctorFinding,
  LossReport,
  StatusReport,
  StatusSummary,
  TimingReport,
} from '../status/report.js';
import type { RollingRebootStatus } from '../status/rolling-reboot/report.js';
import type { Task } from '../status/tasks.js';
import type { ClusterChanges } from './changes/cluster-changes.js';
import type { ForcedQuorumPlan } from './changes/forced-quorum.js';
import type { PlannedChange } from './changes/planned-change.js';
import type { Configuration } from './configuration/configuration.js';
import type { DecisionAnswer, DecisionFilter } from './decision-search.js';
import type { CheckedDevice } from './fence-check.js';
import type { GuestList } from './guests.js';
import type { History, NodeRecords } from './node-records.js';
import type { CheckReport, CheckRequest } from './resource-check.js';

export type { AgentDescription, History };

/** The configuration of a resource, without its definition, which other programs show and edit. */
export interface ResourceConfig extends Omit<ResourceSettings, 'requested' | 'definition'> {
  readonly sid: string;
  readonly state: RequestedState;
}

/** A resource as clients see it. Parameter values are null for unprivileged clients. */
export interface ShownResource extends Omit<ResourceConfig, 'parameters'> {
  readonly parameters: Readonly<Record<string, string | null>>;
}

export interface RuleReport {
  readonly rule: Rule;
  /** Why the rule is not in force; null if it is, or if it is disabled. */
  readonly dropped: string | null;
  readonly warnings: readonly string[];
}

/** What a failover would start. */
export interface StoredDefinition {
  readonly sid: string;
  /** The node on which it is defined, and where it can be edited; null if it has none yet. */
  readonly owner: string | null;
  readonly definition: string;
}

/** The reports that the daemon assembles, because they need more than the agent: the watchdog and the reset history. */
export interface NodeReports {
  status(): StatusReport;
  summary(): StatusSummary;
  health(): Health;
  timing(): TimingReport;
  /** Returns when and why this node was reset. */
  resets(): ResetsReport;
  /** Acknowledges all resets. Resolves with the number of unexpected ones that were new. Rejects with HF_STORE. */
  acknowledgeResets(): Promise<number>;
  /** Asks the other nodes to check their hosts. Absent if this agent cannot. */
  checkHosts?(): Promise<readonly CheckedHost[]>;
  /** Runs `holdfast doctor`. Absent if this agent cannot. */
  doctor?(): Promise<readonly DoctorFinding[]>;
}

/** The back end on a Proxmox VE host. */
export interface ProxmoxControl {
  status(): ProxmoxStatus;
  /** Both resolve once the request is stored. The agents then carry it out. */
  takeOver(user: string): Promise<ProxmoxStatus>;
  giveBack(user: string): Promise<ProxmoxStatus>;
  /** Returns why a user may not make this change through Holdfast; null if they may. */
  refusal(change: PlannedChange, state: ClusterState): Problem | null;
}

/** All errors, thrown or rejected, are HoldfastErrors. A `signal` ends the work on a request whose client has gone. */
export interface AgentControl {
  /** While it stays the same, so do all answers, except for elapsed times. */
  readonly revision: number;
  /** False if this node may have missed changes, because it is in no view or has no quorum. */
  readonly isCurrent: boolean;
  readonly reports: NodeReports;
  readonly changes: Pick<ClusterChanges, 'mutate' | 'mutateAll' | 'preview' | 'previewAll' | 'rehearse'>;
  readonly nodeRecords: Pick<NodeRecords, 'of' | 'failedStarts' | 'warnings'>;
  readonly configuration: Pick<Configuration, 'export' | 'preview' | 'apply'>;
  /** @throws HF_CONFLICT unless this is a Proxmox VE host */
  proxmox(): ProxmoxControl;
  /** @throws HF_NOT_FOUND */
  loss(node: string, signal?: AbortSignal): Promise<LossReport>;
  disks(): DiskReport;
  /** @throws HF_CONFLICT, HF_BUSY or HF_NO_QUORUM if quorum cannot be forced now */
  forcedQuorumPlan(): ForcedQuorumPlan;
  /** See `Agent.setAside`. Rejects with HF_CONFLICT, HF_BUSY or HF_STORE. */
  setAside(): Promise<string | null>;
  /** @throws HF_NO_QUORUM without corosync */
  clusterShutdown(): ShutdownStatus;
  /** Returns the one in progress, or else the last one; null if there never was one. */
  rollingReboot(): RollingRebootStatus | null;
  /** Sorted by name. */
  resources(): readonly ResourceConfig[];
  /** @throws HF_NOT_FOUND with the most similar name; HF_NO_QUORUM while this node knows nothing of the cluster */
  resource(sid: string): ResourceConfig;
  /** @throws HF_ARGUMENT if the cluster keeps no definition of it */
  definition(sid: string): StoredDefinition;
  groups(): readonly Group[];
  /** @throws HF_NOT_FOUND with the most similar name */
  group(name: string): Group;
  rules(): readonly RuleReport[];
  /** @throws HF_NOT_FOUND with the most similar name */
  rule(id: string): RuleReport;
  options(): ClusterOptions;
  /** Returns the names of the cluster's notification channels, without secrets. */
  channelNames(): readonly string[];
  /** @throws HF_NOT_FOUND; HF_NO_QUORUM while this node knows nothing of the cluster */
  explain(sid: string, signal?: AbortSignal): Promise<Explanation>;
  /** Plans the moves that would rebalance the nodes. @throws HF_NO_QUORUM; HF_CONFLICT while disarmed */
  spread(interrupts: boolean, signal?: AbortSignal): Promise<Spread>;
  /**
   * Checks which nodes can run a resource. Rejects with HF_NOT_FOUND or HF_ARGUMENT.
   * @param user who requests it, for the log, because a fix may change the resource
   */
  check(request: CheckRequest, user?: string, signal?: AbortSignal): Promise<CheckReport>;
  /** See `DrbdRecorder.fencePeer`. */
  fenceDrbdPeer(name: string): Promise<string>;
  /** Asks the fence devices of a node, or all, for the power state. Rejects with HF_NOT_FOUND. */
  checkFenceDevices(node: string | null, isLocal?: boolean): Promise<readonly CheckedDevice[]>;
  /** Asks all nodes for their unmanaged VMs and containers. Rejects with HF_NO_QUORUM without corosync. */
  guests(): Promise<GuestList>;
  /** Returns the names of the resource agents on this node, sorted. */
  agents(): Promise<readonly string[]>;
  /** Returns the parameters of a resource agent, which requires executing it. Rejects with HF_ARGUMENT or HF_AGENT. */
  describeAgent(agent: string): Promise<AgentDescription>;
  decisions(filter: DecisionFilter): DecisionAnswer;
  history(afterNumber: number): History;
  /** Those in progress come first, then the newest that have ended. */
  tasks(): readonly Task[];
  /** Oldest first. @param sinceMs omits those that ended earlier, unless they are unacknowledged */
  incidents(sinceMs: number): readonly Incident[];
  /**
   * Acknowledges these incidents, or all. Returns the number of those that were new.
   * @throws HF_NOT_FOUND, and acknowledges none, if one of the ids is unknown
   */
  acknowledgeIncidents(ids: readonly string[] | null, user: string): number;
  /** Sends a test message through every channel of this node. A concurrent call shares the result of the first. */
  testNotifications(): Promise<readonly ChannelReport[]>;
  /** Returns the resources that would stop with this node, because no other node can take them. */
  previewShutdown(kind: 'reboot' | 'poweroff', signal?: AbortSignal): Promise<readonly BlockedResource[]>;
  /**
   * Applies the shutdown policy to this node. Resolves when no resource runs here any more. A second call waits for the
   * same preparation.
   */
  prepareShutdown(kind: 'reboot' | 'poweroff'): Promise<void>;
  /** Calls the listener, which must not block, for each event. Returns the function that unsubscribes. */
  subscribe(listener: (event: AgentEvent) => void): () => void;
}
