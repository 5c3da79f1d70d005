/**
 * The reports that `holdfast status`, `holdfast timing` and `holdfast watch` get from an agent. Users' scripts read
 * them too.
 */

import type { BlockedResource } from '../core/explain/blocked.js';
import type { PreviewedMove } from '../core/explain/forecast.js';
import type { QuorumLeft } from '../core/log/usable-votes.js';
import type { RuleNote } from '../core/placement/rules.js';
import type { Problem } from '../core/problem.js';
import type { HostFinding, HostReport, LrmMode, ServerLocks } from '../core/protocol/messages.js';
import type { OkToStop } from '../core/protocol/rolling-reboot.js';
import type { ClusterShutdown } from '../core/state/cluster-shutdown.js';
import type { Disarm, Order } from '../core/state/cluster-state.js';
import type { NodeLoad } from '../core/state/load.js';
import type { ServiceState } from '../core/state/service-states.js';
import type { ClusterOptions, RequestedState } from '../core/state/settings.js';
import type { Incident } from '../incidents/story.js';
import type { KeeperState, Protection, SecondaryWatchdog } from '../ports/watchdog.js';
import type { DrbdStatus } from './drbd.js';
import type { EventCounts } from './event-counts.js';
import type { ClusterProblem } from './problems/cluster-problem.js';
import type { RollingRebootStatus } from './rolling-reboot/report.js';
import type { Activity, Condition } from './states.js';

export interface NodeStatus {
  readonly nodeId: number;
  readonly name: string;
  /** It sums up the fields below. */
  readonly condition: Condition;
  /**
   * The node as the manager sees it. `unknown`: unreachable. `fence`: lost, and about to be fenced. `fenced`: proved to
   * run nothing, and not back yet. `released`: shut down cleanly, or isolated after stopping its resources. `gone`: no
   * longer in corosync's node list.
   */
  readonly state: 'online' | 'maintenance' | 'unknown' | 'released' | 'fence' | 'fenced' | 'gone';
  /** The boot in which it was last online. Absent if it never was. */
  readonly bootId?: string;
  /** It votes and stores the log, but runs no resources. Absent if not. */
  readonly isWitness?: true;
  /** It is `fenced`, but has stayed up for its unmanaged guests, and rejoins after a reboot. Absent if not. */
  readonly awaitsReboot?: true;
  /** The operator has put it into maintenance, whether it is online or not. */
  readonly maintenance: boolean;
  /** The mode of its LRM, which says what it does with its resources; null if the node was not heard. */
  readonly mode: LrmMode | null;
  /** Absent if it has exactly one. */
  readonly votes?: number;
  /** It may run resources without an armed watchdog, so it cannot be fenced by waiting. */
  readonly unprotected: boolean;
  /** Its hypervisor has reported it paused or saved since it was lost, so it cannot be fenced by waiting. Absent if not. */
  readonly isSuspended?: true;
  /** If it is a VM, its UUID, or empty if its firmware has none. Absent otherwise. */
  readonly vmUuid?: string;
  /** Milliseconds since this agent heard the last heartbeat of the node; null if it has heard none. */
  readonly lastHeardAgoMs: number | null;
  /**
   * This agent hears the node over the heartbeat disk, but no longer over the network, so the node is alive but
   * isolated.
   */
  readonly heardOnDiskOnly: boolean;
  readonly protection: Protection | null;
  /** `active` if the node holds a lease and its watchdog is armed. */
  readonly lrm: 'active' | 'idle' | 'unknown';
  readonly storeOk: boolean | null;
  /** The version of its agent; null if the agent is not heard, or does not report it. */
  readonly version: string | null;
  /** The protocol version of its agent; null if the agent is not heard. */
  readonly protocol?: number | null;
  /** Milliseconds until the node can be declared fenced at the earliest; null if it need not be fenced. */
  readonly takeoverInMs: number | null;
  /** Its fence devices are powering it off or on; null if not. */
  readonly power: 'off' | 'on' | null;
  /** The leader has cancelled a validation of its devices, and has begun no power-off of it since. Absent if not. */
  readonly isValidationCancelled?: true;
  /** Number of resources that run there or may run there. */
  readonly services: number;
  /** Resources that cannot leave the node although it is being evacuated, each with the reason as a clause. */
  readonly staying: readonly BlockedResource[];
  /** The node itself reports that it runs none of the cluster's resources; null if it was not heard. */
  readonly empty: boolean | null;
  /** Unmanaged VMs and containers that run there; null if they are not counted. */
  readonly otherGuests: number | null;
  /** The quorum that remains while this node is off; null if this agent cannot determine it. */
  readonly quorumLeft: QuorumLeft | null;
  /** Although no quorum remains, the other nodes are not reset. They only cannot commit. Absent if not, or unknown. */
  readonly othersKeepLeases?: true;
  /** Without it, the others can commit only when the quorum device has voted for them, which takes a while. */
  readonly othersNeedDevice?: true;
  /** Why its vote is of no use, although corosync counts it. Absent if nothing is known against it. */
  readonly voteProblem?: Problem;
  /** Null if it is not measured. */
  readonly load: NodeLoad | null;
  /** Null if it has none. Absent if it is unknown, as are the next fields. */
  readonly watchdog?: HostReport['watchdog'];
  /** The VM storage and networks that it monitors. */
  readonly storage?: readonly MonitoredPart[];
  readonly networks?: readonly MonitoredPart[];
  readonly failover?: FailoverTimes;
  /** Why it needs a reboot, as a clause. Absent if nothing calls for one, or if that is unknown. */
  readonly needsReboot?: string;
  /** Whether its ok-to-stop hooks can spare it. Absent unless it is in maintenance and reachable. */
  readonly okToStop?: OkToStop;
}

export interface MonitoredPart {
  readonly name: string;
  readonly state: 'ok' | 'failed' | 'unknown';
  /** Such as `EIO` or `no uplink`. */
  readonly detail: string | null;
  /** Only for NFS whose server keeps the locks. */
  readonly locks?: ServerLocks;
}

/** The time from a node's last sign of life until its resources may start elsewhere. */
export interface FailoverTimes {
  /** Null if no watchdog would reset it. */
  readonly watchdogMs: number | null;
  /** Without the time that the devices take. Null if it has none that are validated, work, and would be used. */
  readonly fenceDeviceMs: number | null;
}

/** The result of asking another node to check its host. `late`: it has not answered in time. */
export type CheckedHost = { readonly node: string } & (
  | { readonly state: 'checked'; readonly findings: readonly HostFinding[] }
  | { readonly state: 'failed'; readonly failure: string }
  | { readonly state: 'unreachable' | 'late' }
);

/** A line of `holdfast doctor`. */
export interface DoctorFinding extends HostFinding {
  /** The nodes whose own checks have found it; empty if it is about the cluster. */
  readonly nodes: readonly string[];
  /** Only in the lines about what the cluster would survive. */
  readonly survives?: 'yes' | 'partly' | 'no' | 'unknown';
}

export interface ServiceStatus {
  readonly sid: string;
  /** What it is doing. It sums up the fields below, and the state of its node. */
  readonly activity: Activity;
  readonly state: string;
  readonly requested: RequestedState;
  readonly group: string | null;
  /** The title of a VM in libvirt. Absent if it has none, as is the comment. */
  readonly title?: string;
  readonly comment?: string;
  /** Absent if it is in none. The lowest part has level 0. */
  readonly stack?: { readonly name: string; readonly level: number };
  readonly node: string | null;
  /** It was seen running on that node. */
  readonly running: boolean;
  /** That node cannot determine whether it runs, or it may run on an unreachable node. Absent if not. */
  readonly isUnknown?: true;
  /** It runs, but its health probe has not succeeded yet, or its start delay is not over. Absent if not. */
  readonly isWarmingUp?: true;
  /** It runs, but is paused, by an operator or an I/O error. Absent if not. */
  readonly isPaused?: true;
  /** It has crashed or failed its health probe, and is about to be restarted on its node. Absent if not. */
  readonly hasFailed?: true;
  /** Absent if it requires nothing. */
  readonly requires?: readonly string[];
  /** A restart was requested, and it has not stopped yet. Absent if not. */
  readonly isRestarting?: true;
  /** Wall clock. Absent unless its health probe is paused now. */
  readonly probePausedUntilMs?: number;
  /** Its new agent or parameters apply only once it has stopped. Absent if not. */
  readonly hasPendingChange?: true;
  /** It is being removed from the cluster. Absent if not. */
  readonly isRemoving?: true;
  /** Why it is not being started or stopped yet, as a clause. Absent if nothing holds it up. */
  readonly waitsFor?: string;
  /** The node to which it is being moved. */
  readonly target: string | null;
  /** A requested move that has not begun. */
  readonly order: { readonly kind: Order['kind']; readonly node: string } | null;
  /** Nodes on which it has failed to start. */
  readonly failedNodes: readonly string[];
  /** The node to which it returns after maintenance. */
  readonly origin: string | null;
  /** How often it has crashed and been restarted. Only the node that runs it knows; null on the others. */
  readonly restarts: number | null;
  /** Adds to the state, for instance that it is starting, what it waits for, or why it failed. */
  readonly detail: string | null;
}

export interface LeaseStatus {
  readonly held: boolean;
  readonly remainingMs: number;
  readonly leaseMs: number;
}

export interface WatchdogStatus {
  readonly device: string | null;
  readonly kind: 'kernel' | 'emulated' | null;
  readonly identity: string | null;
  readonly state: KeeperState | 'refused';
  readonly timeoutS: number | null;
  /** The time from the last pet to the reset, measured or assumed. */
  readonly effectiveMs: number | null;
  readonly lastPetAgoMs: number | null;
  readonly pets: number;
  readonly worstLatenessMs: number;
  readonly wakeups: number;
  readonly realtime: boolean;
  readonly memoryLocked: boolean;
  readonly secondary: SecondaryWatchdog | null;
  /** Why the watchdog was refused or has failed. */
  readonly detail: string | null;
}

/** Storage or a network that a node has lost. */
export interface HealthFaultStatus extends Problem {
  readonly kind: 'storage' | 'bridge' | 'subnet';
  /** A device, a mount point, a bridge, or the subnet of floating IP addresses. */
  readonly name: string;
  readonly node: string;
  /** Some other node can use it. */
  readonly isElsewhere: boolean;
  /** The resources of the node that need it. */
  readonly sids: readonly string[];
}

/** The resources that could not fail over properly if the node failed now. */
export interface NodeLoss {
  readonly node: string;
  /** No other node could take them. */
  readonly nowhere: readonly string[];
  /** They would start on nodes with too little free memory. */
  readonly lackingMemory: readonly string[];
}

/** What happens if a node fails now. */
export interface FailureVerdict {
  /**
   * `suspended`: nothing fails over now, whichever node fails. `no-quorum`: the other nodes self-fence. `no-commit`: they
   * keep running, but decide nothing. `idle`: it runs nothing. `unfenced`: a failover needs an operator.
   */
  readonly outcome: 'unknown' | 'suspended' | 'no-quorum' | 'no-commit' | 'idle' | 'unfenced' | 'failover';
  /** All of this, as clauses. */
  readonly text: string;
  /** From its last sign of life until all its resources may start elsewhere. Null if that is never, or not known. */
  readonly afterMs: number | null;
  /** The part of that which fencing takes, without the time of a fence device itself. Null if nothing can fence it. */
  readonly fenceMs: number | null;
  readonly isByDevice: boolean;
  /** See `FailoverTimes`. */
  readonly watchdogMs: number | null;
  /** Its watchdog is not known to reset it. */
  readonly isUnproved: boolean;
  /** The NFS mounts on which its locks outlast its fencing, with their time. Null: until it has rebooted. */
  readonly locks: readonly { readonly place: string; readonly ms: number | null }[];
  /** Its resources that would find no node, or none with enough memory. */
  readonly stranded: readonly string[];
  /** The resources of which it has the only current DRBD replica. */
  readonly onlyReplicas: readonly string[];
}

/** Where the resources of a node would start if it failed now. */
export interface LossReport {
  readonly node: string;
  /** The node is already unreachable. Absent if not. */
  readonly isOutOfReach?: true;
  /** The other nodes would have no quorum, so their resources would stop, too. Absent if not. */
  readonly endsQuorum?: true;
  /** See `NodeStatus`. */
  readonly othersKeepLeases?: true;
  /** In the order in which they would be placed. */
  readonly resources: readonly {
    readonly sid: string;
    /** Null if no other node could take it. */
    readonly node: string | null;
    /** The node has too little free memory for it. */
    readonly lacksMemory: boolean;
    /** The reason for this node, or for none, as a clause that could follow "because". */
    readonly reason: string;
    /** It gets there only after a delay of its own, such as the wait for a resource that finds no node. Absent if not. */
    readonly isDelayed?: true;
  }[];
  /** What would happen to the resources of other nodes. */
  readonly moves: readonly PreviewedMove[];
  /** Those of them that would be stopped, if only for a while. */
  readonly interrupted: readonly string[];
  readonly verdict?: FailureVerdict;
}

/** Something that is wrong, for instance that this node is not protected. */
export interface Warning extends Problem {
  /** It is stable, and holdfast-warnings(7) lists it. `unknown` if the command has added it, because the agent is older. */
  readonly code: string;
  /** At most 80 characters. */
  readonly title: string;
  /** The node that has the fault. Absent if it is this one, or none in particular. */
  readonly node?: string;
  /** The nodes, resources or fence devices that it is about. Empty if it is about the whole cluster. */
  readonly subjects: readonly string[];
  /** Wall clock; null if it is muted for good. Absent if it is not muted. */
  readonly mutedUntilMs?: number | null;
  /** The unacknowledged incident that tells the same. Absent if there is none. */
  readonly incidentId?: string;
  /** The check of `holdfast doctor` that it belongs to. */
  readonly about:
    | 'agent'
    | 'corosync'
    | 'disk'
    | 'encryption'
    | 'fence-devices'
    | 'links'
    | 'moves'
    | 'nodes'
    | 'notifications'
    | 'proxmox'
    | 'quorum'
    | 'resets'
    | 'services'
    | 'store'
    | 'times'
    | 'versions'
    | 'watchdog';
  /**
   * `problem`: resources are not running, or are not protected. `warning`: that may happen. `note`: nothing needs
   * fixing.
   */
  readonly level: 'problem' | 'warning' | 'note';
  /** Only this node reports it, although its check is about the whole cluster. Absent if not. */
  readonly isLocal?: true;
}

/** During `taking-over` and `giving-back`, neither HA manager recovers a guest. */
export type ProxmoxManager = 'proxmox' | 'taking-over' | 'holdfast' | 'giving-back' | 'unknown';

/** The progress of a rolling upgrade. */
export interface VersionStatus {
  /** The newest protocol version that this agent speaks. */
  readonly protocol: number;
  /** The version that an agent needs to take part. */
  readonly cluster: number;
  /**
   * The oldest release to which a node can still be downgraded; null if no release with an earlier protocol qualifies.
   */
  readonly downgradeTo: string | null;
  /** Milliseconds until the cluster version is raised, if all nodes are reachable then; null unless all are upgraded. */
  readonly finishesInMs: number | null;
  /** The reachable nodes whose agent is too old to take part. */
  readonly leftOut: readonly string[];
}

export interface StatusReport {
  readonly version: string;
  readonly versions: VersionStatus;
  /** Wall clock of this node when it made the report. */
  readonly wallMs: number;
  readonly cluster: {
    readonly name: string | null;
    readonly connected: boolean;
    readonly quorate: boolean;
    readonly votes: number;
    readonly expectedVotes: number;
    readonly quorumVotes: number;
    /** Those of `votes` whose node has a `voteProblem`. Absent if there are none. */
    readonly unusableVotes?: number;
  };
  readonly local: { readonly nodeId: number | null; readonly name: string | null; readonly bootId: string };
  /** Null if this node is in no view. */
  readonly leader: string | null;
  readonly epoch: number;
  readonly commitIndex: number;
  readonly protection: Protection;
  readonly watchdog: WatchdogStatus;
  readonly lease: LeaseStatus;
  /** Null unless this node has lost the network, and survives on the heartbeat disk. */
  readonly cutOff: IsolationStatus | null;
  readonly store: {
    /** It can be written. */
    readonly ok: boolean;
    readonly detail: string | null;
    /** Null if the agent is too old to say. */
    readonly state: StoreState | null;
    /** Null until the log has one. */
    readonly clusterId: string | null;
  };
  /** Null if no node has one. */
  readonly pulseDisk: HeartbeatDiskStatus | null;
  /** Empty if there are none. */
  readonly fenceDevices: readonly FenceDeviceStatus[];
  /** The nodes whose loss has been simulated, by name. Each takes up to ten seconds to be refreshed. */
  readonly losses: readonly NodeLoss[];
  readonly lostSupplies: readonly HealthFaultStatus[];
  /** The resources for which Holdfast promotes DRBD. Absent if there are none. */
  readonly drbd?: readonly DrbdStatus[];
  /** Unacknowledged failures, oldest first. */
  readonly incidents: readonly Pick<
    Incident,
    'id' | 'beganMs' | 'endedMs' | 'title' | 'outcome' | 'node' | 'resources'
  >[];
  /** The HA manager that is in charge of a Proxmox VE cluster. Absent on other hosts. */
  readonly proxmox?: ProxmoxManager;
  /** Must be shown with every status. */
  readonly warnings: readonly Warning[];
  /** Those that an operator has muted. They are not among `warnings`. */
  readonly mutedWarnings: readonly Warning[];
  /** All that is wrong, with one entry for each cause. The gravest comes first. */
  readonly problems: readonly ClusterProblem[];
  readonly nodes: readonly NodeStatus[];
  /** The lossy links. `lost` is the fraction of lost messages, 0 to 1, in the worse direction. */
  readonly badLinks: readonly { readonly nodes: readonly [string, string]; readonly lost: number }[];
  readonly services: readonly ServiceStatus[];
  /** Null if the cluster is armed. */
  readonly disarm: Pick<Disarm, 'mode' | 'phase'> | null;
  /** The phase of a shutdown of the whole cluster, or of the start after it. Absent while the cluster is running. */
  readonly shutdown?: ClusterShutdown['phase'];
  /** Absent unless a rolling reboot is in progress, or has left something to do. */
  readonly rollingReboot?: RollingRebootStatus;
  /** Absent unless a shorter fence bound than this node's would be safe. */
  readonly shorterBound?: BoundAdvice;
  /** For how long this node may stand still and yet not be reset or powered off. Absent without corosync. */
  readonly survivedStallMs?: number;
  readonly options: ClusterOptions;
  /** Rules that are not in force, with the reason. */
  readonly rulesDropped: readonly RuleNote[];
  /** The types of resources for which this node has a driver. */
  readonly resourceTypes: readonly string[];
  /** The number of nodes and of resources in each state. */
  readonly states: {
    readonly nodes: Readonly<Record<NodeStatus['state'], number>>;
    readonly resources: Readonly<Record<ServiceState, number>>;
  };
  readonly counts: EventCounts;
}

/** The part of the status that is cheap to build, however many resources there are. */
export type StatusSummary = Omit<
  StatusReport,
  'problems' | 'nodes' | 'badLinks' | 'services' | 'rulesDropped' | 'rollingReboot'
>;

export type ServiceFacts = Omit<ServiceStatus, 'activity'>;
export type NodeFacts = Omit<NodeStatus, 'condition'>;

/** The status before `interpreted` has summed it up. */
export interface StatusFacts extends Omit<StatusReport, 'problems' | 'nodes' | 'services'> {
  readonly nodes: readonly NodeFacts[];
  readonly services: readonly ServiceFacts[];
}

export interface IsolationStatus {
  /**
   * `no-network`: no node reaches another, and all resources keep running. Otherwise the cluster continues without this
   * node. `empty`: it runs nothing. `kept`: its resources keep running, because of the option `isolated`. `waiting`: it
   * will stop them soon. `stopping`: it is stopping them. `withdrawn`: it has stopped them, and the others know.
   */
  readonly kind: 'no-network' | 'empty' | 'kept' | 'waiting' | 'stopping' | 'withdrawn';
  /** `no-network`: for how long. `waiting`: until the resources are stopped. Otherwise null. */
  readonly ms: number | null;
}

export interface FenceDeviceStatus {
  /** `NODE/NUMBER` */
  readonly id: string;
  readonly node: string;
  readonly level: number;
  readonly agent: string;
  /** Null: the value is a secret. */
  readonly parameters: Readonly<Record<string, string | null>>;
  /**
   * `validated`: it is used. `new`: it was never validated. `doubted`: it is untrusted, for the reason in `problem`.
   */
  readonly state: 'validated' | 'new' | 'doubted';
  readonly problem: string | null;
  /** The nodes that cannot use it now. The problem is a clause about the device. */
  readonly failures: readonly { readonly node: string; readonly problem: string }[];
}

export interface HeartbeatDiskStatus {
  /** The nodes in the state `ok` have a quorum. Without that, the disk protects no node. */
  readonly isReachedByMajority: boolean;
  readonly nodes: readonly NodeHeartbeatDisk[];
}

export interface NodeHeartbeatDisk {
  readonly node: string;
  /**
   * `ok`: the node and the others hear each other through the disk. `failed`: see `problem`. `other`: it sees a
   * different disk from most nodes. `none`: none is configured.
   * `unknown`: the node is unreachable, has only just started, or no other node can confirm that it is heard.
   */
  readonly state: 'ok' | 'failed' | 'other' | 'none' | 'unknown';
  /** It is `unknown` because it is heard neither over the network nor through the disk. Absent if not. */
  readonly isUnreachable?: true;
  readonly path: string | null;
  /** Random, in the header of the disk. */
  readonly id: string | null;
  /** The duration of the last write plus the read that followed. */
  readonly tookMs: number | null;
  /** The fault with its remedy, as a clause about the disk. */
  readonly problem: string | null;
}

/** The answer to `holdfast disk`. */
export interface DiskReport {
  readonly pulseDisk: HeartbeatDiskStatus | null;
  /** Storage that several nodes may reach, the most suitable first. */
  readonly candidates: readonly DiskCandidate[];
}

export interface DiskCandidate {
  /** The same on all nodes, for instance the server and its export, or the serial number of a disk. */
  readonly id: string;
  /** As `heartbeatDisk` would name it. */
  readonly path: string;
  /** The nodes that do not have it. Unreachable nodes are not listed. */
  readonly missingOn: readonly string[];
  /** The reasons that rule it out, as clauses about "it". */
  readonly against: readonly string[];
}

/** One line of the budget (§2.3). */
export interface TimingLine {
  readonly name: string;
  readonly valueMs: number;
  /** The origin of the value: a key of the configuration or of corosync's cmap, a measurement or a formula. */
  readonly source: string;
}

export interface TimingReport {
  readonly lines: readonly TimingLine[];
  /** There are no problems. */
  readonly fits: boolean;
  /** Sentences that say what makes a failover late or impossible, and what to change. */
  readonly problems: readonly string[];
  /** Absent if corosync has not answered yet. */
  readonly shortestBound?: BoundAdvice;
}

/** The shortest fence bound that is safe on this cluster. The text says what it gains, or why there is none. */
export interface BoundAdvice extends Problem {
  /** Null if nothing shorter than the default is known to be safe. */
  readonly boundMs: number | null;
  /** From a node's last sign of life until its resources may start elsewhere, without a fence device. */
  readonly failoverMs: number | null;
  /** What the cluster would no longer survive, as sentences. */
  readonly costs: readonly string[];
}

/** An event as `/v1/events` sends it. */
export interface AgentEvent {
  /** Increases by one with each event of this agent. */
  readonly number: number;
  readonly type: 'service' | 'node' | 'lease' | 'watchdog' | 'view' | 'cluster' | 'store';
  /** Boot clock of this node when its agent learned of the event. */
  readonly bootMs: number;
  /** Wall clock at the event: the leader's for a command of the log, and this node's for anything else. */
  readonly wallMs: number;
  readonly level: 'info' | 'warn' | 'error';
  readonly text: string;
  readonly detail: Readonly<Record<string, string | number | boolean | null>>;
}

/** See holdfast-store(7). */
export type StoreState = 'ok' | 'failed' | 'halted' | 'lost' | 'empty' | 'conflict' | 'slow';
