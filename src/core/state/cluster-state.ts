/**
 * The replicated state: the configuration and the manager's decisions. It is the result of the commands in the log, and
 * therefore the same on every node. This file has its types, the commands that change it, and its limits; the files in
 * apply/ carry the commands out.
 */

import type { ErrorCode } from '../errors.js';
import type { Claim } from './claim-index.js';
import type { ClusterShutdown, ShutdownSettings } from './cluster-shutdown.js';
import type { RecordedLocation } from './disk-locations.js';
import type { DrbdClaim, DrbdRecord } from './drbd.js';
import type { Electorate } from './electorate.js';
import type { DeviceSettings, FenceDevice, PowerCycle, PowerStep } from './fence-devices.js';
import type { Footprint } from './footprint.js';
import { acceptsRestart, isHeldForReboot, type RebootCommand, type RollingReboot } from './rolling-reboot.js';
import { mayRun, needsFencing, type ServiceState } from './service-states.js';
import { type ClusterOptions, defaultOptions, type RequestedState, type ResourceSettings } from './settings.js';
import type { StoredTpm } from './tpm.js';
import type { Unstored, UnstoredPart } from './unstored.js';

/** Plain data that survives a JSON round trip. Commands replace the records in it and never change one in place. */
export interface ClusterState {
  /** By node id. */
  readonly nodes: Record<string, NodeRecord>;
  /** By sid. */
  readonly services: Record<string, ServiceRecord>;
  /** Absent until the cluster's first leader has committed one. */
  electorate?: Electorate;
  /** The protocol version that every agent must speak (§7). Absent in a new log, and below version 3. */
  clusterVersion?: number;
  /** Tells this log from those of other clusters, and never changes. Absent until the leader has heard all voters. */
  clusterId?: string;
  /** The log index at which quorum was last forced, see log/forced-quorum.ts. Absent if it never was. */
  forcedIndex?: number;
  /** `freeze-limit` no longer follows the shutdown policy, see freeze-limit.ts. Absent before cluster version 6. */
  isFreezeLimitSet?: true;
  readonly groups: Record<string, Group>;
  readonly rules: Record<string, Rule>;
  /** By id. Absent if there are none. */
  fenceDevices?: Readonly<Record<string, FenceDevice>>;
  /** Log index of the last request to check them. Absent if there was none. */
  deviceCheckIndex?: number;
  options: ClusterOptions;
  /** Absent if there are none. They may contain secrets, so they are not options, which every user may read. */
  channels?: Channels;
  /** Null while the cluster is armed. */
  disarm: Disarm | null;
  /** Absent unless the whole cluster is shutting down, is shut down, or is starting again. */
  shutdown?: ClusterShutdown;
  /** The rolling reboot in progress, or else the last one. Absent before the first. */
  rollingReboot?: RollingReboot;
  /** Log index of the last `arm`. A node arms its watchdog again only when it knows about that entry. */
  armedIndex: number;
  /** Log index of the last change of rules, groups, options or settings. Placement depends on them. */
  configurationIndex: number;
  /** Log index of the last change of where resources run. Loads that were measured before it are stale. */
  placedIndex: number;
}

/** Returns a copy that commands can change. Both share the records, which never change. */
export function copyState(state: ClusterState): ClusterState {
  const { nodes, services, groups, rules, ...others } = state;
  // With thousands of resources, a spread takes three times as long.
  const copied: ClusterState['services'] = {};
  for (const sid in services) copied[sid] = services[sid] as ServiceRecord;
  return { nodes: { ...nodes }, services: copied, groups: { ...groups }, rules: { ...rules }, ...others };
}

/** Where notifications are sent. Null: none of that kind. */
export interface Channels {
  /** A program with its arguments. */
  readonly command: readonly string[] | null;
  /** A URL that accepts JSON. The whole URL may be a secret. */
  readonly webhook: string | null;
}

export const noChannels: Channels = { command: null, webhook: null };

export interface Disarm {
  /** `freeze`: resources stay as they are. `ignore`: the operator may also move them manually. */
  readonly mode: 'freeze' | 'ignore';
  /** `disarmed`: no resource is managed now, and nodes may release their watchdogs although resources run. */
  readonly phase: 'disarming' | 'disarmed';
  /** Log index of the `disarm` command. */
  readonly index: number;
}

/** `gone`: no longer in corosync's node list. */
export type NodeState = 'online' | 'unknown' | 'fence' | 'gone';

export interface NodeRecord {
  readonly nodeId: number;
  readonly name: string;
  /** The kernel's id of the boot in which resources may be assigned to the node. */
  readonly bootId: string;
  /** The node's own fence bound. The others wait according to this value, not their own. */
  readonly fenceBoundMs: number;
  readonly state: NodeState;
  /** Boots that were declared fenced, newest last, at most `limits.fencedBootsKept`. */
  readonly fencedBootIds: readonly string[];
  /** The operator wants the node drained. This survives reboots. */
  readonly maintenance: boolean;
  /** When the maintenance began, the operator was told that these VMs cannot migrate, and will be restarted. Absent if none. */
  readonly announcedRestarts?: readonly string[];
  /**
   * The boot in which the node reported that it runs nothing and will start nothing more; null once it is online again.
   */
  readonly releasedBootId: string | null;
  /** The same boot, if it has announced its shutdown and was not isolated. Absent before cluster version 4. */
  readonly shutDownBootId?: string;
  /**
   * Resources may run in this boot without a watchdog, because the cluster was disarmed or the watchdog has gone.
   * Waiting then proves nothing, so the node cannot be declared fenced by waiting.
   */
  readonly unprotected: boolean;
  /** An operator has stopped its agent, and its resources should keep running. Absent if not. */
  readonly isEnded?: true;
  /**
   * Its hypervisor has reported it paused or saved since it was lost. Its watchdog and its clocks stood still for an
   * unknown time, so it cannot be declared fenced by waiting. Absent if not.
   */
  readonly isSuspended?: true;
  /** The last leader has tried in vain to read its state from its hypervisor since it was lost. Absent if not. */
  readonly hasFailedReading?: true;
  /** If the node is a VM, its UUID, or empty if the firmware has none. Absent before cluster version 5. */
  readonly vmUuid?: string;
  /** Absent unless fence devices are power-cycling it. */
  readonly power?: PowerCycle;
  /** A validation was cancelled, and no power-off has begun since. Absent if not, and before cluster version 5. */
  readonly isValidationCancelled?: true;
  /**
   * How often it was lost without a clean shutdown since it was last stable (manager/services/crashes.ts). Absent if
   * never.
   */
  readonly crashes?: number;
}

/** True if a watchdog resets the node within its fence bound, so that waiting proves it dead. */
export function selfFences({ unprotected, isSuspended }: Pick<NodeRecord, 'unprotected' | 'isSuspended'>): boolean {
  return !unprotected && isSuspended !== true;
}

/** Earlier failures and moves that later decisions take into account. */
export interface ServiceMemo {
  /** The number of nodes in a row on which it failed to start. A successful start resets this to 0. */
  readonly failedStarts: number;
  /** The nodes on which it failed to start. They are kept after a successful start, so that it does not move back. */
  readonly failedNodeIds: readonly number[];
  /** The node that it left for maintenance, and to which it returns. */
  readonly maintenanceNodeId: number | null;
  /** Consecutive failed moves. The delay before the next one grows with each. */
  readonly failedMoves: number;
  /**
   * Its last move evacuated it from a degraded node: by an ordinary move, or by killing it because its storage was
   * hung. Absent if not, and an hour later.
   */
  readonly rescue?: EvacuationKind;
  /**
   * It has vanished from its node, and may be running on one that could not be probed (manager/services/adoption.ts).
   * The flag lasts until the resource is assigned again, or the operator stops it while it waits. Absent if not.
   */
  readonly hasVanished?: true;
  /**
   * If a live migration has delivered it paused, an I/O error was the cause, so its new node resumes it
   * (manager/services/pauses.ts). The flag lasts until the resource is reported running. A command clears it with
   * false, which is never stored.
   */
  readonly isToResume?: boolean;
  /** It was forced off before this transition. The flag lasts until its next transition. Absent if not. */
  readonly wasForced?: true;
}

export const rescues = ['move', 'kill'] as const;
export type EvacuationKind = (typeof rescues)[number];

/** Must it be killed, because its storage is hung on its node and works elsewhere? */
export function isToBeKilled({ state, rescue }: ServiceRecord): boolean {
  return state === 'relocate' && rescue === 'kill';
}

/** True if maintenance may restart the VM on another node once it has failed to migrate live. */
export function mayRestartForMaintenance(
  state: ClusterState,
  { sid, nodeId, onMigrateFailure }: ServiceRecord,
): boolean {
  const { nodes, rollingReboot } = state;
  if (rollingReboot !== undefined && isHeldForReboot(state, nodeId))
    return onMigrateFailure !== 'wait' && acceptsRestart(rollingReboot, sid);
  if (onMigrateFailure !== 'announced') return onMigrateFailure === 'relocate';
  return nodes[nodeId ?? 0]?.announcedRestarts?.includes(sid) === true;
}

/** Returns the state that the operator has configured, which a restart overrides for a moment. */
export function configuredState({ requested, isRestarting }: ServiceRecord): RequestedState {
  return isRestarting ? 'started' : requested;
}

/** A move that the operator has requested. */
export interface Order {
  readonly kind: 'migrate' | 'relocate';
  readonly nodeId: number;
}

/** A resource as the manager sees it: its settings, its state and its node. */
export interface ServiceRecord extends ResourceSettings, ServiceMemo {
  readonly sid: string;
  readonly state: ServiceState;
  /** The node that runs it, may be running it, or ran it last. Never null in a state in which it may be running. */
  readonly nodeId: number | null;
  /**
   * The boot of that node in which it was assigned. If that boot is fenced, the resource does not run there. In a state
   * that runs nowhere this is null, with one exception: after a resource was ignored, this boot may still be running
   * it.
   */
  readonly bootId: string | null;
  /**
   * The node that it is moving to. In `migrate`, and in `fence` after a `migrate`, it may be running on either node.
   */
  readonly targetId: number | null;
  readonly targetBootId: string | null;
  /** Log index of the last change of `state` or request for probes. It identifies one request to a node, which the node answers once. */
  readonly uid: number;
  /** The node has reported since `uid` that the resource is running. */
  readonly running: boolean;
  /** The reason for this state, as a clause that could follow "because". */
  readonly reason: string;
  /** The operator has removed it. It is stopped first, then forgotten. */
  readonly removing: boolean;
  /** A stop has failed, so it may still be running on its node. */
  readonly stopFailed: boolean;
  /** The timeout of the next stop, in seconds; null for the one that the resource agent states. */
  readonly stopTimeoutS: number | null;
  /** A move that has not begun yet. */
  readonly order: Order | null;
  /** Log index since which it is managed. Before its first start, every node checks whether it is already running. */
  readonly addedIndex: number;
  /** Where the data of its disks is. Absent until a node has recorded that. */
  readonly diskLocations?: readonly RecordedLocation[];
  /** What it was last seen to use. Absent if that is nothing, and before cluster version 7. */
  readonly footprint?: Footprint;
  /** What it must have alone (claims.ts). Absent until that is recorded, and before cluster version 7. */
  readonly claims?: readonly Claim[];
  /** Absent unless Holdfast promotes DRBD for it, and until its replicas have been connected. */
  readonly drbd?: DrbdRecord;
  /**
   * The node that ran it last, and the `uid` of that run. An edit of its definition that another node made before then is
   * stale. Absent if it has not run since cluster version 3, and before version 6 if it has no definition.
   */
  readonly lastRun?: { readonly nodeId: number; readonly uid: number };
  /** Log index at which an operator last replaced its definition. Older edits are stale too. Absent if never. */
  readonly definedIndex?: number;
  /**
   * Its definition may have been edited before cluster version 5, when its size did not follow. Absent after the next change of
   * its size, which its owner proposes.
   */
  readonly mayBeResized?: true;
  /** A secret. Absent until a node is known to have it. */
  readonly tpm?: StoredTpm;
  /** Absent unless a node has a newer definition or state than the cluster could store. */
  readonly unstored?: Unstored;
  /**
   * Holdfast has stopped it although it should run, and no operator has asked for anything since. So the log knows where
   * it ran, and its restart does not wait for probes for ever. Absent if not.
   */
  readonly isInterrupted?: true;
  /** It has been down, and is about to be started or forgotten, so every node probes it (probes.ts). Absent after its next transition. */
  readonly isProbing?: true;
  /** It is requested to stop only for a restart, and to start again once it has. Absent if not. */
  readonly isRestarting?: true;
  /** It is disabled only for a retry, which then requests this state. Absent once any state has been requested. */
  readonly retriedAs?: RequestedState;
  /** Its health probe is not run before this time of its node's wall clock. Absent unless an operator has paused it. */
  readonly probePausedUntilMs?: number;
  /** What it gets as soon as it has stopped (pending-change.ts). It may contain secrets. Absent if nothing. */
  readonly pendingChange?: Pick<ServiceRecord, 'agent' | 'parameters' | 'claims'>;
  /** Absent unless it is being removed. In cluster version 4, also absent unless a node held it at that time. */
  readonly removal?: Removal;
  /** It has run with its present agent and parameters. Absent if not, and before cluster version 5. */
  readonly hasRun?: true;
  /** The log indexes of the removals that it may replace (workloads.ts). Absent if there are none, and once it has run. */
  readonly replaces?: readonly number[];
}

export interface Removal {
  /** Log index of the removal. What the same entry has added may replace the resource. */
  readonly index: number;
  /** The resources that were started on it. They keep requiring it until it is gone, so that they stop first. */
  readonly dependants: readonly string[];
  /** An operator has removed it again, and so vouches that it is gone if its next stop or probe fails. Absent if not. */
  readonly isConfirmed?: true;
}

/** A change of a definition that an agent has found on its node. */
export interface DefinitionEdit {
  /** What has changed, for display. */
  readonly summary: string;
  /**
   * Refused if the resource has changed state since then. Null: the owner has made the edit, so that does not matter.
   */
  readonly expectUid: number | null;
}

export interface NodePriority {
  readonly name: string;
  /** Higher is preferred. */
  readonly priority: number;
}

/**
 * Should the resource stay where it is, although it is moving? The operator cancels a move by requesting a move back to
 * the node that it has not left yet.
 */
export function isCalledBack({ state, order, nodeId }: ServiceRecord): boolean {
  return state === 'migrate' && order !== null && order.nodeId === nodeId;
}

/** Says on which nodes resources may run or should run. */
export interface NodeAffinityRule {
  readonly id: string;
  readonly type: 'node-affinity';
  readonly resources: readonly string[];
  readonly nodes: readonly NodePriority[];
  /** True: the resources never run on other nodes. False: they do if no preferred node is available. */
  readonly strict: boolean;
  /** `negative`: avoid these nodes. */
  readonly affinity: 'positive' | 'negative';
  readonly disabled: boolean;
  readonly comment: string;
}

/** Keeps resources together on one node (`positive`) or on different nodes (`negative`). Never broken. */
export interface ResourceAffinityRule {
  readonly id: string;
  readonly type: 'resource-affinity';
  readonly resources: readonly string[];
  readonly affinity: 'positive' | 'negative';
  readonly disabled: boolean;
  readonly comment: string;
}

export type Rule = NodeAffinityRule | ResourceAffinityRule;

/** Works like a node-affinity rule for the resources that name it in their settings. */
export interface Group {
  readonly name: string;
  readonly nodes: readonly NodePriority[];
  /** The resources never run on other nodes. */
  readonly restricted: boolean;
  /** The resources do not fail back to a preferred node automatically. */
  readonly nofailback: boolean;
  readonly comment: string;
}

export const fencingProofs = ['takeover', 'reboot', 'operator', 'device', 'found-off'] as const;
export type FencingProof = (typeof fencingProofs)[number];

/** What a requested command was planned on. basis.ts has the keys of `reads`. */
export interface Basis {
  /** The commit index of the state that the planner has seen. */
  readonly index: number;
  readonly reads: readonly string[];
  /** The same for all changes of a list. Each was planned on top of those before it, so they do not outdate it. */
  readonly list?: string;
  /** Only on a retry. If that conflicts too, the leader blocks competing changes for this long, so that it cannot starve. */
  readonly holdMs?: number;
}

/** An entry of the log. `proposers.ts` says who may propose which. */
export type Command = (SingleCommand | { readonly type: 'batch'; readonly parts: readonly BatchPart[] }) & {
  /** Only in a request. The leader checks it, and leaves it out of the log. */
  readonly basis?: Basis;
};

/** The commands that can be part of a batch, which takes effect as a whole or not at all. */
export const batchPartTypes = [
  'resource-add',
  'resource-set',
  'resource-remove',
  'group-set',
  'group-remove',
  'rule-set',
  'rule-remove',
  'options-set',
  'channels-set',
  'fence-device-set',
  'fence-device-remove',
] as const;
export type BatchPart = SingleCommand & { readonly type: (typeof batchPartTypes)[number] };

export function isBatchPart(command: Command): command is BatchPart {
  return batchPartTypes.some((type) => type === command.type);
}

/** Returns the parts of a batch, or the command itself. */
export function partsOf(command: Command): readonly SingleCommand[] {
  return command.type === 'batch' ? command.parts : [command];
}

export type SingleCommand =
  /**
   * `nodeId` is where to start it if the rules allow that; null: anywhere. `mayBeRunning`: another manager may have left it
   * running there, so it starts nowhere else until that node has probed it, or has rebooted.
   */
  | ({
      readonly type: 'resource-add';
      readonly sid: string;
      readonly nodeId: number | null;
      readonly mayBeRunning?: true;
    } & ResourceSettings &
      Pick<ServiceRecord, 'diskLocations' | 'claims' | 'tpm'>)
  /** `unset` names parameters to remove. With `claims`, it is refused if they conflict. */
  | {
      readonly type: 'resource-set';
      readonly sid: string;
      readonly changes: Partial<ResourceSettings>;
      readonly unset: readonly string[];
      readonly edit?: DefinitionEdit;
      readonly claims?: readonly Claim[];
      readonly retriedAs?: RequestedState;
    }
  /** `purge`: also remove it from rules, and from `requires` and `after` of other resources. */
  | { readonly type: 'resource-remove'; readonly sid: string; readonly purge: boolean }
  /** Sets the requested state to `stopped`. A timeout of 0 force-stops it at once. */
  | { readonly type: 'resource-stop'; readonly sid: string; readonly timeoutS: number | null }
  /** Stops it as `resource-stop` does, and so after its dependants. Then the requested state is `started` again. */
  | { readonly type: 'resource-restart'; readonly sid: string }
  /** Null ends the pause. */
  | { readonly type: 'resource-pause-probe'; readonly sid: string; readonly untilMs: number | null }
  | { readonly type: 'resource-move'; readonly sid: string; readonly kind: Order['kind']; readonly nodeId: number }
  | { readonly type: 'group-set'; readonly group: Group; readonly mode: 'add' | 'set' }
  | { readonly type: 'group-remove'; readonly name: string }
  | { readonly type: 'rule-set'; readonly rule: Rule; readonly mode: 'add' | 'set' }
  | { readonly type: 'rule-remove'; readonly id: string }
  | { readonly type: 'options-set'; readonly changes: Partial<ClusterOptions> }
  | { readonly type: 'channels-set'; readonly channels: Channels }
  | {
      readonly type: 'node-maintenance';
      readonly nodeId: number;
      readonly enabled: boolean;
      readonly announcedRestarts?: readonly string[];
    }
  | { readonly type: 'disarm'; readonly mode: Disarm['mode'] }
  | { readonly type: 'arm' }
  /** Stops all resources, without changing their requested states. */
  | ({ readonly type: 'cluster-shutdown' } & ShutdownSettings)
  | { readonly type: 'cluster-start'; readonly nodeWaitS: number }
  /** The shutdown or the start is complete. `expectIndex` is that of the command that began it. */
  | { readonly type: 'cluster-stopped'; readonly expectIndex: number }
  | { readonly type: 'cluster-started'; readonly expectIndex: number }
  | RebootCommand
  /** Finishes an upgrade: features of this version may be used, and older agents are excluded. The first `clusterId` stays. */
  | { readonly type: 'cluster-version'; readonly version: number; readonly clusterId?: string }
  /**
   * An operator has confirmed that these nodes are off. This is only a record: the snapshot before it has the
   * consequences.
   */
  | { readonly type: 'quorum-forced'; readonly offIds: readonly number[] }
  /** Corosync's configuration has changed, or a change of the electorate is complete. */
  | { readonly type: 'electorate'; readonly electorate: Electorate }
  /** No node manages a resource any more, so the cluster is disarmed. `expectIndex` is that of the `disarm` command. */
  | { readonly type: 'disarmed'; readonly expectIndex: number }
  | {
      readonly type: 'node-up';
      readonly nodeId: number;
      readonly name: string;
      readonly bootId: string;
      readonly fenceBoundMs: number;
      readonly vmUuid?: string;
    }
  | { readonly type: 'node-state'; readonly nodeId: number; readonly state: 'unknown' | 'fence' | 'gone' }
  | {
      readonly type: 'node-fenced';
      readonly nodeId: number;
      readonly bootId: string;
      /**
       * `takeover`: enough nodes have waited for the takeover time (§2.4). `reboot`: the node came back with another
       * boot id. `operator`: an operator has confirmed that the node is off. `device`: its fence devices have powered
       * it off.
       */
      readonly proof: FencingProof;
    }
  | { readonly type: 'fence-device-set'; readonly device: DeviceSettings; readonly mode: 'add' | 'set' }
  | { readonly type: 'fence-device-remove'; readonly id: string }
  /**
   * The devices were validated for this machine id; or `machine` is null, and `problem` says why they prove nothing.
   */
  | {
      readonly type: 'fence-device-judged';
      readonly ids: readonly string[];
      readonly machine: string | null;
      readonly problem: string;
    }
  /** Every node checks the devices now, instead of at its next turn. */
  | { readonly type: 'fence-devices-check' }
  /**
   * `endsMaintenance` begins the validation of the node on which the request was made, where no command is left to end
   * it. The node takes no resources before the cycle is over anyway. `isCancelled` ends a validation without a result.
   */
  | ({ readonly type: 'node-power'; readonly endsMaintenance?: true; readonly isCancelled?: true } & PowerStep)
  /** The node reported in this view that it runs nothing and will start nothing more in this boot. */
  | { readonly type: 'node-released'; readonly nodeId: number; readonly bootId: string }
  /** The node has armed its watchdog again, after the cluster was disarmed or the watchdog had gone. */
  | { readonly type: 'node-protected'; readonly nodeId: number; readonly bootId: string }
  /**
   * The node has reported that no watchdog will reset it, although something may be running there. `isEnded` is only
   * used where there are fence devices.
   */
  | { readonly type: 'node-unprotected'; readonly nodeId: number; readonly bootId: string; readonly isEnded?: true }
  /** Its hypervisor reports the lost node as paused or saved. */
  | { readonly type: 'node-suspended'; readonly nodeId: number; readonly bootId: string }
  | { readonly type: 'node-forget'; readonly nodeId: number }
  /** The hypervisor of a lost VM has not reported its state, or has after all. */
  | { readonly type: 'node-reading'; readonly nodeId: number; readonly bootId: string; readonly hasFailed: boolean }
  /** The node has been up for so long that its earlier crashes no longer count. */
  | { readonly type: 'node-stable'; readonly nodeId: number }
  /** Refused if the resource has changed state since `expectUid`. */
  | {
      readonly type: 'service-state';
      readonly sid: string;
      readonly expectUid: number;
      readonly state: ServiceState;
      readonly nodeId: number | null;
      readonly targetId: number | null;
      readonly memo: ServiceMemo;
      /** The proof for `recovery` if its node or the target of its move is not proved dead: that node's withdrawal covers the resource (§2.6). */
      readonly isWithdrawn?: true;
      readonly reason: string;
    }
  /** The operator's move will not happen, for the reason given. */
  | {
      readonly type: 'service-order-dropped';
      readonly sid: string;
      readonly expectUid: number;
      readonly reason: string;
    }
  /** A node found the resource running although it is not assigned there. It is not started anywhere else. */
  | { readonly type: 'service-found'; readonly sid: string; readonly expectUid: number; readonly nodeId: number }
  /** Gives the resource a new `uid`, after which every node probes it. */
  | { readonly type: 'service-probe'; readonly sid: string; readonly expectUid: number }
  /** No node runs the resource with its old agent and parameters, so its `pendingChange` replaces them. */
  | { readonly type: 'service-change-applied'; readonly sid: string; readonly expectUid: number }
  | { readonly type: 'service-running'; readonly sid: string; readonly uid: number }
  /** An hour has passed since the resource was evacuated from a degraded node. */
  | { readonly type: 'service-rescue-expired'; readonly sid: string; readonly expectUid: number }
  /** The resource's node records where its disks are. Refused if the resource has changed state since `expectUid`. */
  | {
      readonly type: 'service-disks-located';
      readonly sid: string;
      readonly expectUid: number;
      readonly diskLocations: readonly RecordedLocation[];
    }
  /** The resource's node records what it has seen it use, and what is behind those paths. Refused like the last one. */
  | {
      readonly type: 'service-observed';
      readonly sid: string;
      readonly expectUid: number;
      readonly footprint: Footprint;
      readonly diskLocations: readonly RecordedLocation[];
    }
  /** The resource's node records what it claims, even if that conflicts. Refused if it has changed state since `expectUid`. */
  | {
      readonly type: 'service-claims-changed';
      readonly sid: string;
      readonly expectUid: number;
      readonly claims: readonly Claim[];
    }
  /** From the source, or with `claimUid` from a node that sees the VM running (tpm.ts). Empty data marks it outdated. */
  | {
      readonly type: 'service-tpm-changed';
      readonly sid: string;
      readonly tpm: StoredTpm;
      readonly claimUid: number | null;
    }
  /** The node has a part of the VM that the cluster could not store; null: it no longer has. */
  | {
      readonly type: 'service-unstored';
      readonly sid: string;
      readonly expectUid: number;
      readonly nodeId: number;
      readonly part: UnstoredPart | null;
    }
  /** Other nodes may start the VM without the unstored part that has this digest. */
  | { readonly type: 'resource-accept-older'; readonly sid: string; readonly digest: string }
  | { readonly type: 'service-drbd-changed'; readonly sid: string; readonly nodeId: number; readonly claim: DrbdClaim }
  | { readonly type: 'service-forget'; readonly sid: string; readonly expectUid: number };

export function emptyState(): ClusterState {
  return {
    nodes: {},
    services: {},
    groups: {},
    rules: {},
    options: defaultOptions,
    disarm: null,
    armedIndex: 0,
    configurationIndex: 0,
    placedIndex: 0,
  };
}

/** The result of a command. A refused command has changed nothing. */
export type ApplyResult =
  | { readonly ok: true }
  | { readonly ok: false; readonly code: ErrorCode; readonly message: string };

export const done: ApplyResult = { ok: true };

export function refuse(code: ErrorCode, message: string): ApplyResult & { readonly ok: false } {
  return { ok: false, code, message };
}

// ---- proofs that a boot of a node runs nothing ----

export function isFenced(state: ClusterState, nodeId: number, bootId: string): boolean {
  return state.nodes[nodeId]?.fencedBootIds.includes(bootId) ?? false;
}

/**
 * A boot id identifies a host and one boot of it: `MACHINE.BOOT`. A node id does not identify a host. When a node is
 * removed from the cluster, corosync may give its id to the next one, while the old host is still running resources.
 */
export function isSameHost(bootId: string, otherBootId: string): boolean {
  const machineOf = (id: string): string => id.slice(0, Math.max(0, id.indexOf('.')));
  return bootId === otherBootId || machineOf(bootId) === machineOf(otherBootId);
}

/**
 * True if another host had the node's id before, and may still be running resources. The node has to wait until that
 * host is proved dead. Its own boot id proves nothing about the other host.
 */
export function isHeldByOther(state: ClusterState, nodeId: number, bootId: string): boolean {
  const node = state.nodes[nodeId];
  if (node === undefined || isSameHost(node.bootId, bootId)) return false;
  const { bootId: otherId } = node;
  const isDead = provedDead(state, nodeId, otherId);
  return Object.values(state.services).some((service) => {
    const isHost = service.nodeId === nodeId && service.bootId === otherId;
    const isTarget = service.targetId === nodeId && service.targetBootId === otherId;
    // No watchdog guards an unmanaged resource.
    return isHost && !mayRun(service.state) ? true : (isHost || isTarget) && !isDead;
  });
}

/**
 * True if this boot of the node runs none of the resources that were assigned to it: it was declared fenced, it
 * reported that it runs nothing, or the host has rebooted since.
 */
export function provedDead(state: ClusterState, nodeId: number | null, bootId: string | null): boolean {
  if (nodeId === null || bootId === null) return false;
  const node = state.nodes[nodeId];
  if (node === undefined) return false;
  return node.bootId !== bootId || node.releasedBootId === bootId || node.fencedBootIds.includes(bootId);
}

/** Returns the nodes that may be running a resource, and so have to be proved dead before it can run elsewhere. */
export function holdersOf({ services, options }: ClusterState): ReadonlySet<number> {
  const holders = new Set<number>();
  for (const sid in services) {
    const service = services[sid];
    if (service === undefined || !(needsFencing(service.state) || (options.retryErrors && isHeldInError(service))))
      continue;
    if (service.nodeId !== null) holders.add(service.nodeId);
    if (service.targetId !== null && service.targetBootId !== null) holders.add(service.targetId);
  }
  return holders;
}

/**
 * True if a frozen or failed resource waits for this node to return. It never will once another host has its node id,
 * so it then has to be fenced like one of `holdersOf`.
 */
export function isWaitedFor({ services }: ClusterState, nodeId: number): boolean {
  return Object.values(services).some((each) => each.nodeId === nodeId && each.bootId !== null && mayRun(each.state));
}

/** True if a resource that should run could start elsewhere if only its node were proved dead. */
function isHeldInError({ state, bootId, requested, removing }: ServiceRecord): boolean {
  return state === 'error' && bootId !== null && requested === 'started' && !removing;
}

/**
 * True if this boot of the node no longer runs a resource that was unmanaged there. No watchdog guarded such a
 * resource, and the node's report that it runs nothing does not cover it, so only another boot proves this. If an
 * operator has confirmed that the node is off, `fenceNode` has already set the resource's boot id to null.
 */
export function unmanagedIsGone(state: ClusterState, nodeId: number | null, bootId: string | null): boolean {
  if (nodeId === null || bootId === null) return true;
  const node = state.nodes[nodeId];
  return node !== undefined && node.bootId !== bootId;
}

// ---- limits ----

/** Limits that keep the state bounded, and with it every message and file. */
export const limits = {
  services: 20_000,
  groups: 1_000,
  rules: 2_000,
  /** Resources or nodes in one rule, nodes in one group. */
  members: 1_000,
  /** A program with its arguments, in a notification channel. */
  commandWords: 32,
  /** Resources in `requires`, and in `after`. */
  dependencies: 32,
  parameters: 64,
  /** Characters in a comment, in the value of a parameter, or in a reason. */
  text: 4_096,
  /** Characters in the definition of a resource. That of a large VM has 20 000. */
  definition: 65_536,
  /** Characters in the state of a TPM. A new one has up to 12 000. */
  tpmState: 65_536,
  /** Disks of one resource whose location is recorded. */
  diskLocations: 256,
  /** Disks below one of them that are recorded. */
  backends: 16,
  /** Traits in the footprint of one resource. */
  traits: 256,
  /** Claims of one resource, and the parents of each. */
  claims: 1_024,
  claimParents: 64,
  /** Resources whose DRBD replicas a node reports. Others cannot start there. */
  drbdReports: 1_024,
  /** DRBD resources of one VM. */
  drbdNames: 256,
  /** The highest priority of a node in a rule or group. */
  nodePriority: 1_000_000,
  /** Shortest and longest fence bound of a node. The others wait for as long as a lost node has announced. */
  shortestFenceBoundMs: 12_000,
  longestFenceBoundMs: 600_000,
  fencedBootsKept: 8,
  /** Per node. A reset takes minutes, so a day does not have many more. */
  selfResetsKept: 64,
  /** Pending probes that a node lists by name. With more, the manager waits for all. */
  probesListed: 64,
  /** A node with two power supplies and a BMC has three. */
  fenceDevices: 1_024,
  fenceLevel: 9,
  /** Problems with fence devices that a node reports. */
  fenceProblems: 32,
  /**
   * Obstacles that a node reports. The limit is harmless: if a start fails on an unreported one, another node tries.
   */
  obstacles: 256,
  obstacleText: 512,
  /** Mounts and devices, and bridges, that a node reports. */
  supplies: 64,
  /** In the baseline of a node: those, with two for each bridge, the heartbeat disk and the migration network. */
  workingParts: 194,
  /** Per resource. More than any sensible `maxRelocate`. */
  failedNodesKept: 128,
  /**
   * Characters in all definitions, parameters, comments, dependencies, rules and groups together. A node that joins gets
   * all of them in one message, which has to fit into corosync's queue.
   */
  settingsSize: 4 * 1024 * 1024,
} as const;
