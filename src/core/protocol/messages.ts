/**
 * The messages that agents send each other, and what they carry. Every message goes to all agents, including its
 * sender. §3 lists the names of these messages in the papers on viewstamped replication. `src/wire` serializes them,
 * and validates what arrives.
 */

import type { ErrorCode } from '../errors.js';
import type { DiskHearing } from '../links/heartbeat-disk.js';
import type { MigrationBlocker, MigrationRefusal } from '../migration-blocker.js';
import type { MigrationLinks } from '../migration-links.js';
import type { MigrationAddress } from '../migration-network.js';
import type { Problem } from '../problem.js';
import type { Activity } from '../state/activity.js';
import type { ClusterState, Command } from '../state/cluster-state.js';
import type { DrbdReport } from '../state/drbd.js';
import type { Electorate } from '../state/electorate.js';
import type { Footprint } from '../state/footprint.js';
import type { Lineage } from '../state/lineage.js';
import type { NodeLoad, ServiceLoad } from '../state/load.js';
import type { RebootReport } from './rolling-reboot.js';

/** One command in its place in the log. */
export interface Entry {
  readonly index: number;
  /** Epoch of the view in which the leader ordered it. */
  readonly epoch: number;
  readonly command: Command;
  /** The request that the command came from; null if the manager decided on it. */
  readonly origin: { readonly nodeId: number; readonly requestId: string } | null;
  /** Wall clock of the leader. It is printed, and compared with the time of a forced quorum. */
  readonly wallMs: number;
}

export interface Snapshot {
  /** `state` is the result of all commands up to and including this index. */
  readonly index: number;
  readonly state: ClusterState;
  /** See `changedMsOf` in log/log.ts. Absent if users have changed nothing. */
  readonly changedMs?: number;
}

/** The result of a request to a node's LRM. The resource's `uid` identifies the request. */
export interface LrmResult {
  readonly sid: string;
  readonly uid: number;
  /**
   * During a migration, `ready` comes from the target: it is protected and waiting for the resource. `left` comes from
   * the source: the resource no longer runs there. `running` from the source means that the resource has stayed. With
   * `moving`, the source reports the migration's progress. In the state `started`, `left` means that it has vanished.
   */
  readonly outcome: 'running' | 'stopped' | 'error' | 'ready' | 'left' | 'moving';
  /** With `error`: another attempt on this node would fail as well, for instance because it has no such unit. */
  readonly permanent?: boolean | undefined;
  /** With `left`: it was paused on an I/O error, so it has to be resumed on arrival. Absent if not. */
  readonly isHalted?: true | undefined;
  /**
   * With `left`: this agent ran the migration to completion, so without `isHalted`, it was not paused on an I/O error.
   */
  readonly isWitnessed?: true | undefined;
  /** With `left` or `stopped`: it was not seen to stop, so it may be running on any other node. Absent if not. */
  readonly hasVanished?: true | undefined;
  /** With `stopped`: it did not stop in time, and was forced off. Absent if not. */
  readonly wasForced?: true | undefined;
  /** With `ready`: it is already running on the target. Absent if not, or not known. */
  readonly hasArrived?: true | undefined;
  readonly detail: string;
}

/**
 * How a node treats its resources:
 * - `active`: runs them.
 * - `maintenance`: keeps them running until the manager has moved them away.
 * - `shutdown`: stops them, so that they can be started on other nodes.
 * - `restart`: stops them, to start them again after a reboot.
 * - `disarm`: leaves them alone, because the cluster is disarmed.
 */
export type LrmMode = 'active' | 'maintenance' | 'shutdown' | 'restart' | 'disarm';

/**
 * The node has probed all resources that were added, or whose start was requested, up to these log indexes, except for
 * those in the list.
 */
export interface Looking {
  readonly sids: readonly string[];
  readonly addedIndex: number;
  readonly startIndex: number;
}

/** A resource that runs on the reporting node while the log assigns it to another (lrm/duplicates.ts). */
export interface ForeignCopy {
  readonly sid: string;
  /** The probe that the owner is asked to answer, and the resource's `uid` at that time. Absent if there is none. */
  readonly sighting?: number;
  readonly uid?: number;
  /** It has been proved to be a second copy. */
  readonly isDuplicate?: true;
  /** It ran before the resource was added, and the addition has chosen another copy. */
  readonly isExpected?: true;
  /** Why the last attempt to stop it failed. */
  readonly failure?: string;
}

export interface DownService {
  readonly sid: string;
  readonly detail: string;
  /** How often it has crashed here in quick succession. Absent if this node has stopped it. */
  readonly crashes?: number;
}

export interface HeldService {
  readonly sid: string;
  /** The resource that it waits for, and how the two are related. */
  readonly by: string;
  readonly role: 'requirement' | 'dependant';
}

/** The report of a node's LRM to the manager. */
export interface LrmReport {
  readonly results: readonly LrmResult[];
  /** Resources that were found running here although they are not assigned to this node. */
  readonly strays: readonly string[];
  /**
   * Resources that were found partly running here although they are not assigned to this node. They have to be stopped
   * here before any node starts them. Absent if there are none.
   */
  readonly remains?: readonly string[];
  /** This node's resources that can be neither monitored nor stopped now, with the reason. Absent if there are none. */
  readonly unseen?: readonly { readonly sid: string; readonly detail: string }[];
  /**
   * Resources that run here according to the log, but are down and waiting for their restart. Absent if there are none.
   */
  readonly down?: readonly DownService[];
  /** Resources that run, but have recently crashed more than once, or as often as `maxCrashes` allows. Absent if none. */
  readonly crashing?: readonly Required<DownService>[];
  /**
   * Resources whose start or stop waits for another one (lrm/order.ts). Absent if there are none, as are the next
   * fields.
   */
  readonly held?: readonly HeldService[];
  /** Resources that run, but whose health probe has not succeeded yet or whose start delay is not over. */
  readonly warmingUp?: readonly string[];
  /** Resources whose health probe has not succeeded yet either, but has had its time. For display only. */
  readonly probesOverdue?: readonly string[];
  /** The resources whose start or stop waits for their storage, with the reason. Absent if there are none. */
  readonly storageWaits?: readonly { readonly sid: string; readonly detail: string }[];
  /** Resources whose migrate timeout is over. */
  readonly outOfTime?: readonly string[];
  /** The number of resources whose monitor is overdue (lrm/queue.ts). */
  readonly overdue?: number;
  /** Absent if there are none. */
  readonly copies?: readonly ForeignCopy[];
  /** Sightings by other nodes after which this node has seen its own copy run. Absent if there are none. */
  readonly confirmed?: readonly { readonly sid: string; readonly nodeId: number; readonly sighting: number }[];
  /** This node has probed every resource that was added up to this log index. */
  readonly probedThrough: number;
  /**
   * This node has probed again every resource whose start was requested up to this log index. Every participant sends it.
   * A heartbeat of protocol 1 does not, and has to be read to show that its sender is too old.
   */
  readonly lookedThrough?: number;
  /** The pending probes. Absent if there are none, or too many to list. */
  readonly looking?: Looking;
  /** The manager may assign resources to this node. */
  readonly canRun: boolean;
  /** The node holds a lease, and its watchdog is armed on it. */
  readonly active: boolean;
  /**
   * Something may be running here although no watchdog will reset this node, so waiting does not prove that it was
   * reset.
   */
  readonly exposed: boolean;
  /** An operator has stopped this agent. Absent if not. */
  readonly isEnded?: true;
  /** This boot was declared fenced, runs nothing, and stays up for its unmanaged guests. Absent if not. */
  readonly awaitsReboot?: true;
  readonly mode: LrmMode;
  /** The node is about to go down. */
  readonly leaving: boolean;
  /** Nothing runs here at this moment. */
  readonly empty: boolean;
  /** Nothing runs here, and this agent will start nothing more. */
  readonly released: boolean;
  /** The resource types that this node can migrate live. */
  readonly migratesLive: readonly string[];
  /** Increases whenever something in this report may have changed, so that others need not compare reports. */
  readonly revision: number;
}

/** Sent at once when the others should hear of a change, and every second unless pulses repeat it (node/quiet.ts). */
export interface Heartbeat extends Versioned, Lineage, Activity {
  readonly type: 'heartbeat';
  /** Identifies this run of the agent: a random number, a slash and the agent's version. */
  readonly incarnation: string;
  /**
   * `MACHINE.BOOT`: the machine id, and the kernel's random id of this boot. Fencing needs both, because a new boot
   * proves that the previous one has ended only if it is on the same host (`isSameHost`, §2.4).
   */
  readonly bootId: string;
  /** The version that the sender's log needs. Agents of versions 1 and 2 do not send it. */
  readonly logVersion?: number;
  readonly fenceBoundMs: number;
  /** A label for how well the watchdog protects this node. */
  readonly protection: string;
  /** See `NodeRecord`. Absent unless this node is a VM. */
  readonly vmUuid?: string;
  /** Counts the heartbeats of this incarnation, from 1. */
  readonly seq: number;
  /** Epoch of the view that the sender is in; 0 if it is in none. */
  readonly epoch: number;
  readonly enteredEpoch: number;
  readonly commitIndex: number;
  /** The digest of its state at `commitIndex` (log/resync.ts). Absent while commits keep coming. */
  readonly digest?: number;
  /** The member that it asks for a `state-transfer`, because its own state has diverged or its log is halted. */
  readonly resyncFrom?: number;
  /** It cannot apply the entry after `commitIndex`. Absent if it can. */
  readonly isLogHalted?: true;
  /** Absent if there are none. */
  readonly bugs?: readonly BugReport[];
  /** The sender can store the log. */
  readonly storing: boolean;
  /** How long its last write took. Absent unless that was slow. */
  readonly slowSaveMs?: number;
  /** The sender leads only if no other node can, see log/candidates.ts. */
  readonly leadsLast?: true;
  /** Why the sender is a bad choice as the leader (node/leads-last.ts). Absent if it is not, or lacks the quorum device's vote. */
  readonly cannotDecide?: string;
  /** Version of the electorate in the sender's log; empty if its log has none. */
  readonly electorate: string;
  /** Fingerprint of the votes in the sender's corosync configuration. */
  readonly configured: string;
  /** Corosync counts the votes of the quorum device on the sender's node. Absent if not. */
  readonly deviceIsVoting?: boolean;
  /**
   * Voters that have been in no ring with the sender for this long, while it has had quorum without a gap
   * (quorum-hold.ts). Only with a quorum device.
   */
  readonly apart?: readonly { readonly nodeId: number; readonly ms: number }[];
  /** See `wantsNewView` in device-views.ts. */
  readonly wantsNewView?: true;
  /** The last acknowledgement, repeated in case it was lost. */
  readonly stored: Ack | null;
  /** The newest heartbeat of each node that the sender has granted a lease for (§2.1). */
  readonly echoes: readonly { readonly nodeId: number; readonly incarnation: string; readonly seq: number }[];
  /**
   * For each node outside the sender's view, the time since the sender's last grant to it (§2.4), and since the sender
   * last heard it on any path (§2.7). fencing/takeover.ts describes the fields.
   */
  readonly silences: readonly {
    readonly nodeId: number;
    readonly silenceMs: number;
    readonly acrossRingsMs?: number;
    readonly unheardMs?: number;
  }[];
  readonly lrm: LrmReport;
  /**
   * The resources for which the sender's node has reset itself within a day, one for each reset. Absent if there are
   * none.
   */
  readonly resetFor?: readonly string[];
  /** The sender's report, if it has a new one since its last heartbeat or if the view is new; otherwise null. */
  readonly load: NodeReport | null;
}

/** An exception that an agent has contained, see bugs.ts. */
export interface BugReport {
  readonly part: string;
  readonly subject: string;
  readonly message: string;
}

/** A node's load, and the health of what it depends on. It is not replicated. agent/node-report.ts builds it. */
export interface NodeReport {
  /**
   * The node had committed the log up to this index when the measured period began. Later changes to resources may be
   * missing from the figures.
   */
  readonly sinceIndex: number;
  readonly node: NodeLoad;
  /** Guests that run on the node but are not managed by Holdfast. */
  readonly otherGuests: number;
  readonly services: readonly ({ readonly sid: string } & ServiceLoad)[];
  /** The latest findings of this node's checks (agent/checks.ts). */
  readonly obstacles: readonly Obstacle[];
  /** Absent if there are none. */
  readonly migrationBlockers?: readonly MigrationBlocker[];
  /**
   * This node's resources whose live migration is expected to fail. That rules out optional moves. The manager tries any
   * other all the same. Absent if there are none.
   */
  readonly migrationRefusals?: readonly MigrationRefusal[];
  /** Absent while no VM is migrating to the node, see agent/data/arrivals.ts. */
  readonly arrivals?: readonly ArrivalAnswer[];
  /** Absent if the node has no replica that Holdfast promotes. */
  readonly drbd?: readonly DrbdReport[];
  /** For the agents only (src/incidents/book.ts). */
  readonly incidents?: IncidentGossip;
  /**
   * The fence devices that this node cannot use, each with the reason as a clause. For display only. Absent if there
   * are none.
   */
  readonly fenceProblems?: readonly { readonly id: string; readonly problem: string }[];
  /** For display only (src/status/heartbeat-disk/report.ts). */
  readonly storage?: StorageReport;
  /** Absent if the node monitors nothing. */
  readonly supplies?: HealthReport;
  /** For the agents only (src/proxmox). Absent on other hosts. */
  readonly proxmox?: ProxmoxReport;
  /** For display and for `holdfast doctor` (agent/host-checks.ts). */
  readonly host?: HostReport;
  /** Absent while no change waits for the hosts' answers, see agent/inquiries.ts. */
  readonly inquiry?: Inquiry;
  /** Absent while no user's request is being passed between nodes, see agent/forwarding.ts. */
  readonly forwarding?: Exchange<ForwardedRequest, ForwardedReply>;
  /** Absent if its corosync.conf cannot be read. */
  readonly conf?: ConfSummary;
  /** Absent unless the option `migration-network` is set, and on Proxmox VE hosts. */
  readonly migration?: MigrationAddress;
  /** Absent on a node without libvirt. */
  readonly migrationLinks?: MigrationLinks;
  /** Absent if there is nothing to say. */
  readonly reboot?: RebootReport;
}

/** Whether the target of a live migration has the VM's data. */
export interface ArrivalAnswer {
  readonly sid: string;
  /** That of the migration. */
  readonly uid: number;
  /** The cause with its remedy; null if the VM may come. */
  readonly refusal: string | null;
}

export interface ConfSummary {
  /** `totem.config_version`. */
  readonly version: number;
  /** Covers the settings that all nodes have to share. */
  readonly digest: string;
}

/** The open question of a node, and its replies to those of the others, see agent/questions.ts. */
export interface Exchange<Question, Reply> {
  readonly asked?: { readonly id: string; readonly question: Question };
  readonly replies: readonly (Reply & { readonly id: string })[];
}

export type Inquiry = Exchange<HostQuestion, InquiryReply>;

export type ForwardedRequest =
  | { readonly kind: 'guests' }
  /** `node` is null for all nodes. */
  | { readonly kind: 'record'; readonly node: string | null; readonly record: NodeRecordKind }
  /** `body` is that of `POST /v1/resources`, as JSON. */
  | {
      readonly kind: 'add';
      readonly node: string;
      readonly body: string;
      readonly user: string | null;
      readonly isDryRun: boolean;
      /** That of the preview which the user has confirmed. */
      readonly digest?: string;
    };

/** `answer` is JSON. A newer agent may know more error codes. */
export const nodeRecordKinds = ['resets', 'history', 'failed-starts', 'warnings'] as const;
export type NodeRecordKind = (typeof nodeRecordKinds)[number];

export type ForwardedReply = { readonly answer: string } | { readonly code: string; readonly message: string };

/** A VM or container that a host has. */
export interface HostGuest {
  readonly sid: string;
  readonly title: string;
  readonly isRunning: boolean;
}

export type HostQuestion =
  | { readonly kind: 'vms'; readonly vms: readonly VmOutline[] }
  | { readonly kind: 'heartbeat-disk'; readonly path: string; readonly clusterName: string }
  /** Only that node is asked. It tests its connections now, and replies with the nodes to which its VMs cannot migrate. */
  | { readonly kind: 'migration-links'; readonly node: string }
  /** Each node tests its connections for live migration, and says whether it needs a reboot and which hooks it has. */
  | { readonly kind: 'reboot' }
  | PrecheckQuestion;

/** It has only one of its three parts. Agents of version 6 ignore the optional ones, and reply with no sighting. */
export interface PrecheckQuestion {
  readonly kind: 'precheck';
  readonly resources: readonly PrecheckedResource[];
  /** Each host says whether it is already running these. */
  readonly sought?: readonly SoughtResource[];
  /** Each host checks this managed resource now. The report that carries its reply has the obstacles. */
  readonly checked?: string;
}

/** A resource that is about to be added. */
export type SoughtResource = Pick<PrecheckedResource, 'sid' | 'agent' | 'parameters'>;

/** A resource as a change would leave it. */
export interface PrecheckedResource {
  /** Its present agent and parameters, if it would be restarted with others. Every host has to probe both. */
  readonly replaced?: Pick<PrecheckedResource, 'agent' | 'parameters'>;
  /** Only if it keeps its parameters, and would be restarted on this other node. */
  readonly targetId?: number;
  /** It is a floating IP, and has not had this address before. */
  readonly hasNewAddress: boolean;
  readonly sid: string;
  readonly nodeId: number | null;
  readonly agent: string;
  readonly parameters: Readonly<Record<string, string>>;
  readonly definition: string;
  readonly requires: readonly string[];
  readonly after: readonly string[];
  /** Only for a resource that is being added: what it uses on the asking node. The others compare themselves with that. */
  readonly footprint?: Footprint;
  /** Only if it keeps running, and gets this health probe. */
  readonly probe?: string;
  readonly probeTimeoutS?: number;
}

/** What decides from which data a VM starts. */
export interface VmOutline {
  readonly sid: string;
  readonly uuid: string;
  readonly disks: readonly string[];
}

export interface InquiryReply {
  /** Null if the host could not be examined. */
  readonly sightings: readonly Sighting[] | null;
}

/** What a host has found. */
export interface Sighting {
  /** A sid, or the kind of a disk's problem. */
  readonly about: string;
  /** Null if the host confirms it. */
  readonly problem: string | null;
  /**
   * Only for a precheck. `harm`: managing it would damage this host. `obstacle`: the resource could not start on this host.
   * `unprobed`: this host cannot tell whether it runs the resource, so no host would start it.
   * `slow`: its monitor takes longer than a precheck may even where it runs well, so `unprobed` means nothing.
   */
  readonly effect?: 'harm' | 'failed-probe' | 'obstacle' | 'unprobed' | 'slow';
  /** Only for a sought resource. `parts`: it has failed on this host, which has to stop what is left. */
  readonly copy?: 'running' | 'parts' | 'none';
}

export interface HostReport {
  /** Null if the agent has none. */
  readonly watchdog: { readonly device: string; readonly identity: string } | null;
  /** Asks the other agents to check their hosts. Absent while nobody waits for that, as is the answer. */
  readonly request?: string;
  readonly answer?: HostAnswer;
}

export interface HostAnswer {
  /** The requests that were open when the checks began. */
  readonly requests: readonly string[];
  readonly findings: readonly HostFinding[];
  /** Why there are no findings, as a clause. Absent if the checks have run. */
  readonly failure?: string;
}

export const findingLevels = ['good', 'note', 'warning', 'problem'] as const;

export interface HostFinding {
  readonly check: string;
  /** `good`: the check has found nothing. The other levels are those of a warning in the status. */
  readonly level: (typeof findingLevels)[number];
  readonly text: string;
  readonly remedy: string | null;
  /** What was never set up, such as `heartbeat disk`. Absent from other findings. */
  readonly missing?: string;
  /** See holdfast-warnings(7). Absent from a note. */
  readonly code?: string;
  /** An operator has muted that warning, so its level is `note`. Absent if not. */
  readonly isMuted?: true;
}

/** How far a Proxmox VE host is on the way from its own HA manager to Holdfast. */
export const proxmoxStages = ['observing', 'switching', 'lrm-stopped', 'daemons-stopped', 'managing'] as const;
export type ProxmoxStage = (typeof proxmoxStages)[number];

export interface ProxmoxReport {
  readonly stage: ProxmoxStage;
  /** That of the package pve-ha-manager; null if it is not known. */
  readonly version: string | null;
  /** Why the host could not manage guests. Like the faults, each is a clause that can follow "on NODE,". */
  readonly obstacles: readonly Problem[];
  readonly faults: readonly Problem[];
  /** The requests from Proxmox VE that this node has refused recently. */
  readonly refusals: readonly Problem[];
}

/** The health of VM storage and networks, as one node sees it. */
export interface HealthReport {
  readonly storage: readonly StorageHealth[];
  /** Those with an uplink. */
  readonly bridges: readonly BridgeHealth[];
  /**
   * The resources here that are paused on an I/O error. They resume where the storage works. Absent if there are none.
   */
  readonly halted?: readonly string[];
  /** The resources here that are paused for another reason. A move leaves them paused. Absent if there are none. */
  readonly paused?: readonly string[];
  /** The agent has just started, and has not checked everything yet. Absent if it has. */
  readonly isLooking?: true;
}

export interface StorageHealth {
  /** A mount point, a device, a volume group, a pool or an iSCSI target. */
  readonly place: string;
  /** Seconds for which it has not responded; 0 if it does. */
  readonly silentS: number;
  /** Its last error, such as `EIO`; null if it gives none. */
  readonly error: string | null;
  /** All resources of the cluster that need it; empty while it is healthy and not suspect. */
  readonly sids: readonly string[];
  /** It is healthy, but had a fault within the last ten minutes. Absent if not. */
  readonly isSuspect?: true;
  /** It is lost, but strict rules keep all its users off the node, so that is no cause for alarm. Absent if not. */
  readonly isUnused?: true;
  /** It can be read. Absent if it has a fault. */
  readonly isRead?: true;
  /** Absent if it has none. */
  readonly locks?: ServerLocks;
}

/** The NFS server keeps the locks on VM disks when their node fails. */
export interface ServerLocks {
  /** For how long; null: until that node has rebooted. */
  readonly leaseS: number | null;
}

export interface BridgeHealth {
  /** A bridge, `BRIDGE:VLAN`, the NIC below a macvtap device, or the subnet of floating IP addresses. */
  readonly bridge: string;
  /** Present for a subnet: the node's interface on it. */
  readonly device?: string;
  /** Seconds for which none of its uplinks has had a carrier; 0 if one has. */
  readonly downS: number;
  /** Seconds for which no other node was heard on it; 0 if one is; null if none ever was. */
  readonly deafS: number | null;
  /** The node exchanges no beacons there, so its `deafS` of 0 means nothing. Absent if it does. */
  readonly isCarrierOnly?: true;
  /** Its link has just come up, and spanning tree may be the cause of the silence. Absent if not. */
  readonly isSettling?: true;
  /** As in `StorageHealth`, and so are the next fields. */
  readonly sids: readonly string[];
  readonly isSuspect?: true;
  readonly isUnused?: true;
}

/** The storage that a node may share with the others. The core passes it on and does not read it. */
export interface StorageReport {
  /** Null if it has no heartbeat disk configured. */
  readonly pulseDisk: HeartbeatDiskReport | null;
  readonly shared: readonly SharedStorage[];
}

/** The part of `DiskCondition` (src/ports/heartbeat-disk.ts) that the status compares between nodes. */
export interface HeartbeatDiskReport {
  readonly path: string;
  readonly id: string | null;
  readonly tookMs: number | null;
  readonly problem: string | null;
  /** For the nodes that cannot read this on the disk. */
  readonly hearing?: DiskHearing;
}

/** A disk or a directory that other nodes may reach as well. */
export interface SharedStorage {
  /** The same on all nodes, for instance the server and its export, or the serial number of a disk. */
  readonly id: string;
  /** The path here, as `heartbeatDisk` would name it. */
  readonly path: string;
  /** This node cannot determine whether it is a local disk. If another node has it too, it is not. */
  readonly mayBeLocal: boolean;
  /** Why it cannot be the heartbeat disk, as a clause about "it"; null if it can. */
  readonly against: string | null;
}

/** The incidents that a node knows. The core passes them on and does not read them. */
export interface IncidentGossip {
  /** Two nodes with the same digest know the same incidents. */
  readonly digest: string;
  /** Some of the records, for nodes that lack them. */
  readonly records: readonly string[];
}

/** An obstacle to running a resource on a node. */
export interface Obstacle {
  readonly sid: string;
  /** The node is not known to have the resource's data. */
  readonly isAboutData?: true;
  /** The node differs from the resource's footprint. Unless that prevents its start, `concerns` is `start`. */
  readonly isDifference?: true;
  /** The cause and the remedy, to follow "because": `its disk /srv/a is missing: mount it`. */
  readonly text: string;
  /** Where the remedy begins in `text`. Absent if it is not marked. */
  readonly remedyAt?: number;
  /** The resource cannot start there. If false, it can, but something is still wrong. */
  readonly prevents: boolean;
  /**
   * It may start there, and nothing is wrong until it moves. `migration`: a live migration to that node would fail.
   * `start`: it would run there without a medium or a disk. `refusal`: its last start there has failed for no cause that a
   * check finds, which may have passed unseen. Absent otherwise.
   */
  readonly concerns?: 'migration' | 'start' | 'refusal';
}

export interface Versioned {
  /** The newest protocol version that the sender speaks (§7). Agents of versions 1 and 2 do not send it. */
  readonly protocol?: number;
}

/** A candidate asks all agents to enter a new epoch with it as the leader. */
export interface StartViewChange extends Versioned, Lineage {
  readonly type: 'start-view-change';
  readonly epoch: number;
}

/** The answer to `start-view-change`. If it says `entered`, the sender has stored that before it answers. */
export interface DoViewChange extends Versioned, Lineage {
  readonly type: 'do-view-change';
  readonly epoch: number;
  /** The candidate that is answered. Two candidates may ask for the same epoch. */
  readonly to: number;
  readonly incarnation: string;
  /**
   * The sender has entered the epoch for this candidate. If not, it has entered this epoch or a later one for another
   * candidate (see `enteredEpoch`), or it cannot store anything.
   */
  readonly entered: boolean;
  readonly storing: boolean;
  readonly enteredEpoch: number;
  /** `viewEpoch` and `lastIndex` show how new the sender's log is. */
  readonly viewEpoch: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
  /** See `DurableRecord`. */
  readonly storingIds?: readonly number[];
  /** The sender still has everything that it ever acknowledged. False after its store was lost or damaged. */
  readonly valid: boolean;
  /** The sender has never stored anything but the first electorate. */
  readonly blank: boolean;
  /** The last electorate in the sender's log, committed or not; null if there is none. */
  readonly electorate: Electorate | null;
  /** The sender has held quorum without a gap since it was in this view; 0 if there was a gap. See quorum-hold.ts. */
  readonly unbrokenEpoch: number;
  /** The nodes that were still in the view `viewEpoch` after the sender's last gap (`confirmPeer`). Absent if none. */
  readonly confirmedIds?: readonly number[];
  /** How long the sender has held quorum in its current ring. Absent if it does not. */
  readonly heldMs?: number;
}

/** The new leader asks the node with the newest log for the entries after `afterIndex`. */
export interface Fetch {
  readonly type: 'fetch';
  readonly epoch: number;
  readonly from: number;
  readonly afterIndex: number;
}

/** The answer to `fetch`. */
export interface LogPart {
  readonly type: 'log-part';
  readonly epoch: number;
  /** Present if the sender no longer has all entries that were asked for. */
  readonly snapshot: Snapshot | null;
  /** Consecutive. The first one follows the snapshot or, if there is none, `afterIndex` of the request. */
  readonly entries: readonly Entry[];
  readonly commitIndex: number;
}

export interface ViewMember {
  readonly nodeId: number;
  readonly incarnation: string;
}

/** The leader starts a view with these members and with this log. */
export interface StartView {
  readonly type: 'start-view';
  readonly epoch: number;
  readonly members: readonly ViewMember[];
  /** See `DurableRecord`. */
  readonly storingIds?: readonly number[];
  /** The stores of all members count from now on: this is the first view of a new cluster, or quorum was forced. */
  readonly bootstrap: boolean;
  /** Present if some member needs more than `entries`. */
  readonly snapshot: Snapshot | null;
  /** `entries` holds the whole log after this index. */
  readonly afterIndex: number;
  readonly entries: readonly Entry[];
  readonly commitIndex: number;
}

/** The leader orders new commands. */
export interface Append {
  readonly type: 'append';
  readonly epoch: number;
  readonly entries: readonly Entry[];
  readonly commitIndex: number;
}

/** The sender has the log of this view on its disk up to `index`. */
export interface Ack {
  readonly type: 'ack';
  readonly epoch: number;
  readonly index: number;
  /** As in `do-view-change`. Only valid acknowledgements count towards a commit. */
  readonly valid: boolean;
}

/** Everything up to `commitIndex` is committed. */
export interface Commit {
  readonly type: 'commit';
  readonly epoch: number;
  readonly commitIndex: number;
}

/** The answer to `resyncFrom` in a heartbeat: the sender's committed state. */
export interface StateTransfer {
  readonly type: 'state-transfer';
  readonly epoch: number;
  readonly snapshot: Snapshot;
}

/** A user's request for a change, on its way to the leader. */
export interface Request {
  readonly type: 'request';
  readonly requestId: string;
  readonly command: Command;
}

/** The leader has refused the request. It will never be in the log. */
export interface Refusal {
  readonly type: 'refusal';
  readonly to: number;
  readonly requestId: string;
  readonly code: ErrorCode;
  readonly message: string;
}

export type Message =
  | Heartbeat
  | StartViewChange
  | DoViewChange
  | Fetch
  | LogPart
  | StartView
  | Append
  | Ack
  | Commit
  | StateTransfer
  | Request
  | Refusal;
