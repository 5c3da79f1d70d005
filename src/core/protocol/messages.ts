/**
 * The messages that agents send each other, and what they carry. Every message goes to all agents, its sender included.
 * §3 lists the names of these messages in the papers on viewstamped replication. `src/wire` turns them into bytes, and
 * checks what arrives.
 */

import type { ErrorCode } from '../errors.js';
import type { DiskHearing } from '../links/heartbeat-disk.js';
import type { ClusterState, Command } from '../state/cluster-state.js';
import type { Electorate } from '../state/electorate.js';
import type { NodeLoad, ServiceLoad } from '../state/load.js';

/** One command in its place in the log. */
export interface Entry {
  readonly index: number;
  /** Epoch of the view in which the leader ordered it. */
  readonly epoch: number;
  readonly command: Command;
  /** The request that the command came from; null if the manager decided on it. */
  readonly origin: { readonly nodeId: number; readonly requestId: string } | null;
  /** Wall clock of the leader. It is only ever printed. */
  readonly wallMs: number;
}

export interface Snapshot {
  /** `state` is the result of all commands up to and including this index. */
  readonly index: number;
  readonly state: ClusterState;
}

/** The result of a request to a node's LRM. The `uid` of the service names the request. */
export interface LrmResult {
  readonly sid: string;
  readonly uid: number;
  /**
   * During a migration, `ready` comes from the target: it is protected and waits for the service. `left` comes from the
   * source: the service does not run there any more. `running` from the source means that the service has stayed. With
   * `moving`, the source says how far the migration is. In the state `started`, `left` means that it has vanished.
   */
  readonly outcome: 'running' | 'stopped' | 'error' | 'ready' | 'left' | 'moving';
  /** With `error`: another attempt on this node would fail as well, for instance because it has no such unit. */
  readonly permanent?: boolean | undefined;
  /** With `left`: an error of its storage had paused it, so it has to go on when it has arrived. Absent if not. */
  readonly isHalted?: true | undefined;
  /** With `left`: this agent ran the migration to its end, so without `isHalted`, no storage error had paused it. */
  readonly isWitnessed?: true | undefined;
  /** With `left` or `stopped`: nobody saw it end, so it may run on any other node. Absent if not. */
  readonly hasVanished?: true | undefined;
  /** With `ready`: it already runs on the target. Absent if not, or not known. */
  readonly hasArrived?: true | undefined;
  readonly detail: string;
}

/**
 * The way a node treats its services:
 * - `active`: runs them.
 * - `maintenance`: keeps them running until the manager has moved them away.
 * - `shutdown`: stops them, so that they can be started on other nodes.
 * - `restart`: stops them, to start them again after a reboot.
 * - `disarm`: leaves them alone, because the cluster is disarmed.
 */
export type LrmMode = 'active' | 'maintenance' | 'shutdown' | 'restart' | 'disarm';

/** The node has looked for all services that were added or to be started up to these log indexes, except for those in the list. */
export interface Looking {
  readonly sids: readonly string[];
  readonly addedIndex: number;
  readonly startIndex: number;
}

/** A resource that runs on the reporting node while the log assigns it to another (lrm/duplicates.ts). */
export interface ForeignCopy {
  readonly sid: string;
  /** The probe that the owner is asked to answer, and the service's `uid` at that time. Absent if there is none. */
  readonly sighting?: number;
  readonly uid?: number;
  /** It has been proved to be a second copy. */
  readonly isDuplicate?: true;
  /** Why the last attempt to stop it failed. */
  readonly failure?: string;
}

export interface DownService {
  readonly sid: string;
  readonly detail: string;
  /** How often it has crashed here in quick succession. Absent if this node has stopped it, and from older agents. */
  readonly crashes?: number;
}

export interface HeldService {
  readonly sid: string;
  /** The service that it waits for, and what that is to it. */
  readonly by: string;
  readonly role: 'requirement' | 'dependant';
}

/** The report of a node's LRM to the manager. */
export interface LrmReport {
  readonly results: readonly LrmResult[];
  /** Services that were found running here although they are not assigned to this node. */
  readonly strays: readonly string[];
  /**
   * Services of which parts were found here although they are not assigned to this node. They have to be stopped here before
   * any node starts them. Absent if there are none.
   */
  readonly remains?: readonly string[];
  /** Services of this node that nobody can look at or stop now, with the reason. Absent if there are none. */
  readonly unseen?: readonly { readonly sid: string; readonly detail: string }[];
  /** Services that run here by the log, but have ended and wait for their restart. Absent if there are none. */
  readonly down?: readonly DownService[];
  /** Services whose start or stop waits for another one (lrm/order.ts). Absent if there are none, as are the next ones. */
  readonly held?: readonly HeldService[];
  /** Services that run, but whose health probe has not succeeded yet or whose start delay is not over. */
  readonly warmingUp?: readonly string[];
  /** Services whose migrate timeout is over. */
  readonly outOfTime?: readonly string[];
  /** The number of services whose monitor is overdue (lrm/queue.ts). */
  readonly overdue?: number;
  /** Absent if there are none. */
  readonly copies?: readonly ForeignCopy[];
  /** Sightings by other nodes after which this node has seen its own copy run. Absent if there are none. */
  readonly confirmed?: readonly { readonly sid: string; readonly nodeId: number; readonly sighting: number }[];
  /** This node has looked for every resource that was added up to this log index. */
  readonly probedThrough: number;
  /**
   * This node has looked again for every service that was to be started up to this log index. Agents of commit 380e5c8 do
   * not look again, and do not send it.
   */
  readonly lookedThrough?: number;
  /** The looks that are not finished. Absent if there are none, or too many to list them. */
  readonly looking?: Looking;
  /** The manager may assign services to this node. */
  readonly canRun: boolean;
  /** The node holds a lease, and its watchdog is armed on it. */
  readonly active: boolean;
  /** Something may run here although no watchdog resets this node, so waiting does not prove that it was reset. */
  readonly exposed: boolean;
  /** An operator has stopped this agent. Absent if not. */
  readonly isEnded?: true;
  readonly mode: LrmMode;
  /** The machine is about to go down. */
  readonly leaving: boolean;
  /** Nothing runs here at this moment. */
  readonly empty: boolean;
  /** Nothing runs here, and this agent will not start anything any more. */
  readonly released: boolean;
  /** Types of resources that this node can migrate without stopping them. */
  readonly migratesLive: readonly string[];
  /** Grows whenever something in this report may have changed, so that others need not compare reports. */
  readonly revision: number;
}

/** Sent every second, and at once when the others should hear of a change. */
export interface Heartbeat extends Versioned, Forced {
  readonly type: 'heartbeat';
  /** Identifies this run of the agent: a random number, a slash and the version of the agent. */
  readonly incarnation: string;
  /**
   * `MACHINE.BOOT`: an id of the machine, and the kernel's random id of this boot. Fencing needs both, because a new boot proves
   * that the previous one has ended only if it is on the same machine (`isSameMachine`, §2.4).
   */
  readonly bootId: string;
  /** The version that the sender's log needs. Agents of versions 1 and 2 do not send it. */
  readonly logVersion?: number;
  readonly fenceBoundMs: number;
  /** A description for people of how well the watchdog protects this node. */
  readonly protection: string;
  /** Counts the heartbeats of this incarnation, from 1. */
  readonly seq: number;
  /** Epoch of the view that the sender is in; 0 if it is in none. */
  readonly epoch: number;
  readonly enteredEpoch: number;
  readonly commitIndex: number;
  /** The sender can store the log. */
  readonly storing: boolean;
  /** The sender leads only if no other node can, see log/candidates.ts. Absent while older agents may take part. */
  readonly leadsLast?: true;
  /** Version of the electorate in the sender's log; empty if its log has none. */
  readonly electorate: string;
  /** Fingerprint of the votes in the sender's configuration of corosync. */
  readonly configured: string;
  /** Corosync counts the votes of the quorum device on the sender's node. Absent if not. */
  readonly deviceIsVoting?: boolean;
  /**
   * Voters that have been in no ring with the sender for so long, while it has had quorum without a gap (quorum-hold.ts). Only
   * with a quorum device. Older agents do not send it.
   */
  readonly apart?: readonly { readonly nodeId: number; readonly ms: number }[];
  /** See `wantsNewView` in device-views.ts. */
  readonly wantsNewView?: true;
  /** The last acknowledgement, repeated in case it was lost. */
  readonly stored: Ack | null;
  /** The newest heartbeat of each node that the sender has granted a lease for (§2.1). */
  readonly echoes: readonly { readonly nodeId: number; readonly incarnation: string; readonly seq: number }[];
  /**
   * For how long the sender has granted each node outside its view nothing (§2.4), and for how long it has heard nothing of it in
   * any way (§2.7). Older agents do not send the latter.
   */
  readonly silences: readonly { readonly nodeId: number; readonly silenceMs: number; readonly unheardMs?: number }[];
  readonly lrm: LrmReport;
  /** The services for which the sender's node has reset itself within a day, one for each reset. Absent if there are none. */
  readonly resetFor?: readonly string[];
  /** The sender's report, if it has a new one since its last heartbeat or if the view is new; otherwise null. */
  readonly load: NodeReport | null;
}

/** A node's load, and the health of what it depends on. It is not replicated. agent/node-report.ts builds it. */
export interface NodeReport {
  /**
   * The node had committed the log up to this index when the measured period began. What services have done since then
   * may be missing from the figures.
   */
  readonly sinceIndex: number;
  readonly node: NodeLoad;
  /** Guests that run on the node but are not managed by Holdfast. */
  readonly otherGuests: number;
  readonly services: readonly ({ readonly sid: string } & ServiceLoad)[];
  /** The newest results of the checks of this node (agent/checks.ts), as far as they have found something. */
  readonly obstacles: readonly Obstacle[];
  /** For the agents only (src/incidents/book.ts). Older ones do not send it. */
  readonly incidents?: IncidentGossip;
  /** The fence devices that this node cannot use, each with the reason as a clause. For people only. Absent if there are none. */
  readonly fenceProblems?: readonly { readonly id: string; readonly problem: string }[];
  /** For people only (src/status/heartbeat-disk/report.ts). Older agents do not send it. */
  readonly storage?: StorageReport;
  /** Absent if the node watches nothing, and from older agents. */
  readonly supplies?: HealthReport;
}

/** The storage and the networks that guests need, as their node sees them. */
export interface HealthReport {
  readonly storage: readonly StorageHealth[];
  /** Those with an uplink. */
  readonly bridges: readonly BridgeHealth[];
  /** The resources here that an error of their storage has paused. They go on where it works. Absent if there are none. */
  readonly halted?: readonly string[];
  /** The resources here that are paused for another reason. A move leaves them paused. Absent if there are none. */
  readonly paused?: readonly string[];
  /** The agent is new, and has not tried everything yet. Absent if it has. */
  readonly isLooking?: true;
}

export interface StorageHealth {
  /** A mount point, a device, a volume group, a pool or an iSCSI target. */
  readonly place: string;
  /** For so many seconds, it has not answered; 0 if it does. */
  readonly silentS: number;
  /** Its last error, such as `EIO`; null if it gives none. */
  readonly error: string | null;
  /** All resources of the cluster that need it; empty while it is well and no suspect. */
  readonly sids: readonly string[];
  /** It is well, but was not within the last ten minutes. Absent if not. */
  readonly isSuspect?: true;
  /** It is lost, but strict rules keep all its users off the node, so that is no cause for alarm. Absent if not. */
  readonly isUnused?: true;
  /** It can be read. Released agents never say so, and their `silentS` is 0 even for storage that refuses them. */
  readonly isRead?: true;
}

export interface BridgeHealth {
  /** A bridge, `BRIDGE:VLAN`, or the NIC below a macvtap device. */
  readonly bridge: string;
  /** For so many seconds, none of its uplinks has had a carrier; 0 if one has. */
  readonly downS: number;
  /** For so many seconds, no other node was heard on it; 0 if one is; null if none ever was. */
  readonly deafS: number | null;
  /** The node takes no part in the beacons there, so its `deafS` of 0 means nothing. Absent if it does. */
  readonly isCarrierOnly?: true;
  /** Its link has just come up, and spanning tree may be the cause of the silence. Absent if not. */
  readonly isSettling?: true;
  /** As with `StorageHealth`, and so are the next ones. */
  readonly sids: readonly string[];
  readonly isSuspect?: true;
  readonly isUnused?: true;
}

/** The storage that a node may share with the others. The core passes it on and does not read it. */
export interface StorageReport {
  /** Null if its configuration names no pulse disk. */
  readonly pulseDisk: HeartbeatDiskReport | null;
  readonly shared: readonly SharedStorage[];
}

/** The part of `DiskCondition` (src/ports/heartbeat-disk.ts) that people compare. */
export interface HeartbeatDiskReport {
  readonly path: string;
  readonly id: string | null;
  readonly tookMs: number | null;
  readonly problem: string | null;
  /** For the nodes that cannot read this on the disk. Agents of protocol 2 do not send it. */
  readonly hearing?: DiskHearing;
}

/** A disk or a directory that other nodes may reach as well. */
export interface SharedStorage {
  /** The same on all nodes, for instance the server and its export, or the serial number of a disk. */
  readonly id: string;
  /** The path here, as `heartbeatDisk` would name it. */
  readonly path: string;
  /** Nothing here tells whether it is a local disk. If another node has it too, it is not. */
  readonly mayBeLocal: boolean;
  /** The reason why it cannot be the pulse disk, as a clause about "it"; null if there is none. */
  readonly against: string | null;
}

/** The incidents that a node knows. The core passes them on and does not read them. */
export interface IncidentGossip {
  /** Two nodes with the same digest know the same. */
  readonly digest: string;
  /** Some of the records, for those who lack them. */
  readonly records: readonly string[];
}

/** Something that speaks against running a resource on a node. */
export interface Obstacle {
  readonly sid: string;
  /** The cause and the remedy, to follow "because": `its disk /srv/a is missing: mount it`. */
  readonly text: string;
  /** Where the remedy begins in `text`. Absent if it is not marked, as by released agents. */
  readonly remedyAt?: number;
  /** The resource cannot start there. If false, it can, but something is wrong all the same. */
  readonly prevents: boolean;
}

export interface Versioned {
  /** The newest protocol version that the sender speaks (§7). Agents of versions 1 and 2 do not send it. */
  readonly protocol?: number;
}

export interface Forced {
  /** The index at which quorum was last forced in the sender's log (forced-quorum.ts). Absent if it never was. */
  readonly forcedIndex?: number;
}

/** A candidate asks all agents to enter a new epoch with it as the leader. */
export interface StartViewChange extends Versioned, Forced {
  readonly type: 'start-view-change';
  readonly epoch: number;
}

/** The answer to `start-view-change`. If it says `entered`, the sender has stored that before it answers. */
export interface DoViewChange extends Versioned, Forced {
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
  /** `viewEpoch` and `lastIndex` tell how new the sender's log is. */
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

/** A change that a user asks for, on its way to the leader. */
export interface Request {
  readonly type: 'request';
  readonly requestId: string;
  readonly command: Command;
}

/** The leader has not taken the request. It will never be in the log. */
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
  | Request
  | Refusal;
