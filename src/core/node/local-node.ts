import type { Grants, Lease } from '../fencing/lease.js';
import type { WatchdogControl, WatchdogEvent } from '../fencing/watchdog-control.js';
import type { Aside } from '../links/aside.js';
import type { DiskLinks, DiskPulse, Isolation } from '../links/heartbeat-disk.js';
import type { Links, Pulse } from '../links/links.js';
import { type Log, type LogOptions, openLog } from '../log/log.js';
import { type Membership, newMembership, type Peers, type RingId } from '../log/membership.js';
import type { InheritedHold } from '../log/quorum-hold.js';
import type { Replica, ViewContext } from '../log/replica.js';
import type { Lrm } from '../lrm/lrm.js';
import type { OperationOutcome } from '../lrm/outcome.js';
import type { Problem } from '../problem.js';
import { type BugContext, type Bugs, newBugs } from '../protocol/bugs.js';
import type { DurableRecord } from '../protocol/durable-record.js';
import type { Effect } from '../protocol/effects.js';
import type { Message, NodeReport } from '../protocol/messages.js';
import type { Command } from '../state/cluster-state.js';
import type { Electorate } from '../state/electorate.js';
import type { PowerAnswer } from '../state/fence-devices.js';
import type { DeviceChecks, Hearing, PowerMemory } from './fence-devices/memory.js';
import type {
  Acting,
  BadLinkWatch,
  FencedBoot,
  Heartbeats,
  LeaseWatch,
  Managing,
  Progress,
  Quiet,
  RiskWatch,
  ShutdownWatch,
  Times,
} from './memory.js';

/**
 * The state of this node in the core, and the events that can happen to it. step.ts changes the state, one event at a
 * time.
 */
export interface LocalNode {
  readonly options: NodeOptions;
  readonly log: Log;
  readonly bugs: Bugs;
  membership: Membership;
  /** Null until corosync has reported this node's id. Until then, nothing can be decided. */
  cluster: ClusterPart | null;
  /** Null unless this agent is about to exit. */
  shutdown: Shutdown | null;
  /** Null unless an operator has stopped this agent. */
  end: AgentEnd | null;
}

/** Facts that the agent knows about itself and its host when it starts. */
export interface NodeOptions extends LogOptions {
  /** See `Heartbeat`. */
  readonly incarnation: string;
  /** `MACHINE.BOOT`, see `Heartbeat`. */
  readonly bootId: string;
  /** The newest protocol version that this agent speaks. Only the simulator passes anything but `protocolVersion`. */
  readonly protocol: number;
  readonly startedMs: number;
  /** The bound in holdfast.conf; null if this node follows the option. The one in force may be longer, see times.ts. */
  readonly fenceBoundMs: number | null;
  /** Null if there is no watchdog. */
  readonly watchdog: WatchdogFacts | null;
  /** A label for how well the watchdog protects this node. */
  readonly protectionLabel: string;
  /** See `NodeRecord`. Absent unless this node is a VM. */
  readonly vmUuid?: string;
  /** Why no resource may run on this node, whatever corosync says; null if they may. */
  readonly refusal: string | null;
  /** Another HA manager is in charge, which would reset this node if its corosync stopped. Absent if not. */
  readonly isObserving?: true;
  /** The resource types that this node can migrate live. */
  readonly migratesLive: readonly string[];
  /** Not null if this node had left the ring when its previous agent exited (§2.5). */
  readonly aside: AsideMemory | null;
  /**
   * Null if this node cannot have a heartbeat disk (§2.6). With `followsOption`, it has one while the cluster option
   * names one; without, always. Use `hasHeartbeatDisk`.
   */
  readonly pulseDisk: { readonly followsOption?: true } | null;
  /** Earlier resets of this node for resources that it could not stop, oldest first. */
  readonly selfResets: readonly SelfReset[];
  /** When earlier agents of this boot last granted each node a lease, as far as that is known. */
  readonly earlierGrantMs?: ReadonlyMap<number, number>;
  /** The previous agent of this boot has held quorum with the vote of a quorum device. */
  readonly inheritedHold?: InheritedHold;
  /** The previous agent has proved that this fenced boot runs nothing. */
  readonly awaitedReboot?: boolean;
}

/** This node has reset itself because it could not stop the resource. */
export interface SelfReset {
  readonly sid: string;
  /** Negative if it was before the current boot. */
  readonly atMs: number;
}

/** What the next agent needs to wait for good links while corosync is stopped. It survives a reset. */
export interface AsideMemory {
  readonly configuration: Configuration;
  readonly returns: number;
  /** The boot in which corosync was stopped. */
  readonly bootId: string;
}

/** See `BudgetInput` for the first three. */
export interface WatchdogFacts {
  readonly kappa: number;
  readonly minTimeoutS: number;
  readonly maxTimeoutS: number;
  /** The device was counting down when this agent started, because an earlier agent had armed it. */
  readonly active: boolean;
}

/** Corosync's configuration. */
export interface Configuration {
  readonly localNodeId: number;
  readonly clusterName: string;
  readonly nodes: Electorate['nodes'];
  /** Absent if there are none. */
  readonly witnessIds?: readonly number[];
  readonly expectedVotes: number;
  /** Votes of the quorum device; 0 if there is none. */
  readonly deviceVotes: number;
  readonly tokenMs: number;
  readonly consensusMs: number;
  /** Names of the enabled votequorum options. */
  readonly quorumOptions: readonly string[];
  /** Corosync's quorum.device.timeout and quorum.device.sync_timeout. If absent, corosync uses its defaults. */
  readonly deviceTimeoutMs?: number;
  readonly deviceSyncTimeoutMs?: number;
  /** The quorum device currently votes for this node's ring. */
  readonly deviceIsVoting?: boolean;
  /** Whether corosync signs its messages (`hash`), or also encrypts them (`cipher`). */
  readonly crypto?: 'none' | 'hash' | 'cipher';
}

/**
 * The part of a node's state that exists once the node knows its id.
 *
 * Each group from memory.ts has one owner. It is `Readonly` here, so that the compiler rejects an assignment in any other part.
 * The owner binds it to the mutable type first: `const times: Times = cluster.times`.
 */
export interface ClusterPart {
  // Written by configuration.ts.
  readonly selfId: number;
  configuration: Configuration;
  /** The votes in corosync's configuration. */
  configured: Electorate;
  /** All other nodes in corosync's configuration. */
  otherIds: readonly number[];
  /** Why no resource is started on this node; null if resources may run here. */
  refusal: string | null;
  /** The electorate in force, see `electorateOf`. step.ts also updates it from the log. */
  electorate: Electorate;
  /** The change of the electorate that is committed but not yet complete, and when this agent learned of it. */
  electorateChange: { readonly version: string; readonly sinceMs: number } | null;
  /** While quorum is forced: since when each agent has been in the view and able to store the log. */
  readonly steadySinceMs: Map<number, number>;

  // Written by step.ts.
  /** The agent is connected to corosync, and since when it is or was. */
  connected: boolean;
  connectedMs: number;
  /** When something other than routine last happened here, see news.ts. */
  newsMs: number;

  // The state of the other folders of the core.
  readonly peers: Peers;
  readonly replica: Replica;
  readonly lease: Lease;
  readonly grants: Grants;
  readonly watchdog: WatchdogControl;
  readonly links: Links;
  readonly aside: Aside;
  readonly disk: DiskLinks;
  readonly isolation: Isolation;
  readonly lrm: Lrm;

  // The groups of memory.ts.
  readonly heartbeats: Readonly<Heartbeats>;
  readonly times: Readonly<Times>;
  readonly manager: Readonly<Managing>;
  readonly acting: Readonly<Acting>;
  readonly leaseWatch: Readonly<LeaseWatch>;
  readonly fencedBoot: Readonly<FencedBoot>;
  readonly progress: Readonly<Progress>;
  readonly badLinks: Readonly<BadLinkWatch>;
  readonly quiet: Quiet;
  readonly risks: Readonly<RiskWatch>;
  readonly shutdownWatch: Readonly<ShutdownWatch>;

  // Written in fence-devices/.
  readonly power: PowerMemory;
  readonly hearing: Hearing;
  readonly deviceChecks: DeviceChecks;

  /** Written by shutdown/self-reset.ts. `due` is the reset that this node has to perform, as found at `checkedMs`. */
  readonly unstoppable: {
    checkedMs: number;
    due: SelfReset | null;
    isResetting: boolean;
    /** For each resource, the request of its first move since the reset became due, and its last progress. */
    readonly firstMoves: Map<string, { readonly uid: number; readonly progress: string | null }>;
    /** When one of these moves was last seen in progress. */
    movedMs: number;
  };
  /** Written by cluster-version.ts. Null unless all voters run a newer version than the log has recorded. */
  upgrade: PendingUpgrade | null;
  /** Written by members.ts. The nodes that may be running resources, by the state at this commit index. */
  holders: { readonly commitIndex: number; readonly nodeIds: ReadonlySet<number> };
}

/** Every voter has announced at least this version, which the log has not recorded yet. */
export interface PendingUpgrade {
  readonly version: number;
  /** By this agent's clock. All nodes keep it, so that a change of leader does not restart the wait. */
  readonly sinceMs: number;
}

/** With `restart` only the agent exits, and resources keep running. With the others, the node goes down. */
export type ShutdownKind = 'restart' | 'reboot' | 'poweroff';

/** The progress of a shutdown. shutdown/shutdown.ts explains the steps. */
export interface Shutdown {
  readonly kind: ShutdownKind;
  readonly sinceMs: number;
  /** Since when this node has been in no view; null while it is in one. */
  aloneSinceMs: number | null;
  /** Since when nothing runs here; null before that. */
  stoppedSinceMs: number | null;
  /** Since when nothing runs here and the cluster knows it; null before that. */
  doneSinceMs: number | null;
  /** Since when only unstoppable resources are left; null if there are others, or none. */
  stuckSinceMs: number | null;
  /** The agent was notified that the node can go down. */
  prepared: boolean;
}

/** The exit of an agent that will not be restarted soon. shutdown/agent-end.ts explains the steps. */
export interface AgentEnd {
  readonly sinceMs: number;
  /** Heartbeats from this number on report that no watchdog protects this node. */
  readonly firstSeq: number;
  /** When the confirmation was last requested; null if it has not been. */
  requestedMs: number | null;
  /** The log was searched for the confirmation up to this index. */
  searchedIndex: number;
  isConfirmed: boolean;
  /** The watchdog was released or is not counting down, and this agent does not arm it again. */
  hasLeftWatchdog: boolean;
  /** The agents that had not announced a stop when corosync delivered this one's announcement; null until it has. */
  laterIncarnations: readonly string[] | null;
  /** This agent has begun to wait, because other nodes need its vote. */
  isNeeded: boolean;
  /** Why the agent does not exit; null unless that is for the operator to solve. */
  delay: Problem | null;
  /** The agent can exit, and no node is reset because of that. */
  isPrepared: boolean;
}

export type NodeEvent =
  /** Time has passed. */
  | { readonly type: 'tick' }
  /** `isRemembered`: it does not come from corosync, but was saved before this node left the ring. */
  | { readonly type: 'configuration'; readonly configuration: Configuration; readonly isRemembered?: boolean }
  /** From corosync's quorum service. */
  | { readonly type: 'quorum'; readonly quorate: boolean; readonly ring: RingId; readonly members: readonly number[] }
  /** From corosync's process group: messages are delivered in this ring from now on. */
  | { readonly type: 'ring'; readonly ring: RingId; readonly members: readonly number[] }
  /** Agents have joined or left the process group. */
  | {
      readonly type: 'group';
      readonly members: readonly { readonly nodeId: number }[];
      readonly joined: readonly { readonly nodeId: number }[];
    }
  | { readonly type: 'disconnected'; readonly reason: string }
  /** Only on a VM: names its connection to the quorum device; null if there is none. */
  | { readonly type: 'device-connection'; readonly id: string | null }
  | { readonly type: 'message'; readonly fromId: number; readonly message: Message }
  /** A message could not be decoded; `detail` says why. */
  | { readonly type: 'malformed'; readonly fromId: number; readonly detail: string }
  /** Another device has taken over, so `NodeOptions.protectionLabel` no longer holds. */
  | { readonly type: 'protection'; readonly label: string }
  /** The answer to `watchdog-retime`. `problem` is null if the device has the new timeout. */
  | { readonly type: 'retimed'; readonly problem: string | null }
  | { readonly type: 'pulse'; readonly fromId: number; readonly pulse: Pulse }
  /** A node has written a new pulse into its slot on the heartbeat disk. */
  | { readonly type: 'disk-pulse'; readonly fromId: number; readonly pulse: DiskPulse }
  /** Answers to a `save` effect. */
  | { readonly type: 'saved'; readonly record: DurableRecord }
  | { readonly type: 'save-failed'; readonly detail: string }
  /** An operation on a resource has finished. */
  | { readonly type: 'outcome'; readonly outcome: OperationOutcome }
  /** A migration is in progress; `detail` says how far it has got. */
  | { readonly type: 'progress'; readonly operationId: number; readonly detail: string; readonly isWaiting?: boolean }
  /** The driver has reported that a resource may have changed. */
  | { readonly type: 'changed'; readonly sid: string }
  | { readonly type: 'watchdog'; readonly event: WatchdogEvent }
  /** A fence device has answered. */
  | { readonly type: 'powered'; readonly callId: number; readonly answer: PowerAnswer }
  /** A user on this node requests a change. */
  | { readonly type: 'request'; readonly requestId: string; readonly command: Command }
  /** The agent has built a new report of this node. */
  | { readonly type: 'report'; readonly report: NodeReport }
  /** An operator gives up this node's log, see lineage.ts. */
  | { readonly type: 'set-aside' }
  /** An operator has stopped the agent. The resources here keep running without it. */
  | { readonly type: 'end' }
  /** The agent is about to exit. */
  | { readonly type: 'shutdown'; readonly kind: ShutdownKind };

/** `bootMs` is CLOCK_BOOTTIME, which all leases and timeouts use. `wallMs` is printed, and orders forced quorums. */
export interface Now {
  readonly bootMs: number;
  readonly wallMs: number;
}

/**
 * What each part of the node gets during one step. The facts of the `ViewContext` are a snapshot, so step.ts begins a new turn
 * once the event has been applied.
 */
export interface Turn extends ViewContext, BugContext {
  readonly node: LocalNode;
  readonly cluster: ClusterPart;
  /** The effects of this step so far. Parts only append to it. */
  readonly effects: Effect[];
}

export function newNode(options: NodeOptions, record: DurableRecord): LocalNode {
  return {
    options,
    log: openLog(record, options),
    bugs: newBugs(options.failpoint),
    membership: newMembership(),
    cluster: null,
    shutdown: null,
    end: null,
  };
}

export function hasHeartbeatDisk({ options: { pulseDisk }, log }: LocalNode, options = log.committed.options): boolean {
  return pulseDisk !== null && (!pulseDisk.followsOption || options.heartbeatDisk !== '');
}

/** True after an exception in the LRM or around it. Its state may be inconsistent, so it proves nothing any more (containment.ts). */
export function isLrmBroken({ bugs }: LocalNode): boolean {
  return bugs.broken.has('lrm') || bugs.broken.has('core');
}

/** True after an exception that no smaller part has contained (lease-only.ts). */
export function isLeaseOnly({ bugs }: LocalNode): boolean {
  return bugs.broken.has('core');
}
