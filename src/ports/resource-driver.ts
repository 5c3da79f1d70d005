/** Starts, stops and monitors the resources of one type, such as `ocf` or `vm`. */

import type { Outcome } from '../core/lrm/outcome.js';
import type { MigrationBlocker } from '../core/migration-blocker.js';
import type { Problem } from '../core/problem.js';
import { problem } from '../core/problem.js';
import type { HostGuest, Sighting, VmOutline } from '../core/protocol/messages.js';
import type { Claim } from '../core/state/claim-index.js';
import type { DataSite } from '../core/state/data-evidence.js';
import type { DiskOwner, LocatedDisks } from '../core/state/disk-locations.js';
import type { CommonSettings } from '../core/state/settings.js';
import type { TpmState } from '../core/state/tpm.js';
import type { UnstoredPart } from '../core/state/unstored.js';
import type { Finding } from './finding.js';
import type { Observer } from './observer.js';

/** A resource with its settings, which are absent while it is being added. */
export interface ResourceDefinition
  extends Partial<CommonSettings>,
    Pick<DiskOwner, 'diskLocations' | 'footprint' | 'hasRun' | 'lastRun'> {
  /** `type:name`, for instance `ocf:web`. */
  readonly sid: string;
  /** The OCF resource agent, such as `ocf:heartbeat:IPaddr2`; empty for types that need none. */
  readonly agent: string;
  readonly parameters: Readonly<Record<string, string>>;
  /** See core/state/settings.ts. */
  readonly definition: string;
  /** Those that the cluster has recorded. */
  readonly claims?: readonly Claim[];
  /** The node to which the cluster assigns it. During a start, that is this one. */
  readonly nodeId?: number | null;
  /** This node, for a start that has to compare the disks. See `comparesDisksAtStart`. */
  readonly site?: DataSite;
  readonly tpm?: TpmState;
  /** Default: `nowhere`. */
  readonly place?: Place;
  /** Absent: this node is the owner. */
  readonly custody?: Custody;
  /** It is moving to another node, and the operator has cancelled that. */
  readonly isCalledBack?: boolean;
  /** It has arrived here by a migration, paused on an I/O error from its old node. It has to be resumed. */
  readonly isToResume?: boolean;
  /**
   * It is being stopped only because its storage is hung. If the storage has recovered, the stop must leave it alone,
   * with the outcome `running`.
   */
  readonly isStoppedForStorage?: boolean;
  /**
   * It is being stopped only for a move. If it has a job such as a backup, or an edit that cannot be stored, the stop must
   * leave it alone, with the outcome `running` and `hasJob`: the manager may have decided before it knew of that.
   */
  readonly sparesJob?: true;
  /** It is being stopped because its health probe has failed, so it may be unable to shut down. */
  readonly hasFailedProbe?: true;
  /** See `ServiceRecord`. */
  readonly probePausedUntilMs?: number;
}

/**
 * Where a resource is, according to the cluster's record.
 * - `here`: it has been running on this node since its last start.
 * - `assigned`: this boot of the node may run it, but is starting, stopping or moving it.
 * - `elsewhere`: another node runs it.
 * - `nowhere`: no node may run it, or it is migrating to this one.
 * - `being-added`: it has no record, so it is unknown where it has run before.
 */
export type Place = 'here' | 'assigned' | 'elsewhere' | 'nowhere' | 'being-added';

/** True if this boot of the node may run the resource, whether it has started yet or not. */
export function isAssigned({ place }: { readonly place?: Place | undefined }): boolean {
  return place === 'here' || place === 'assigned';
}

/** This node's role in keeping the definition of a resource, according to the log. */
export interface Custody {
  /**
   * - `owner`: the log names this node. Only it has the definition, and its edits go into the cluster.
   * - `other`: the log names another node.
   * - `unowned`: it is ignored, or the log names no node yet. Edits on any node go into the cluster, and no copy is changed.
   * - `unsettled`: it is migrating from or to this node, or this node's log may be outdated.
   */
  readonly role: 'owner' | 'other' | 'unowned' | 'unsettled';
  /** The log index up to which this node knows the cluster. */
  readonly index: number;
  /** A change that was made here before this log index is stale, because another node has begun a run without it. Or 0. */
  readonly ranElsewhereIndex: number;
  /** So is an edit of the XML before this one, because an operator has replaced the definition. */
  readonly definedIndex?: number;
  /** What happens to an edit that this node made as the owner, and could not store in time. */
  readonly lateEdit: 'store' | 'wait' | 'discard';
  /**
   * The log records an edit that the cluster could not store. `here` and `elsewhere` say which node has it. With `accepted`,
   * any node may start the VM without it.
   */
  readonly unstoredEdit?: { readonly digest: string; readonly status: 'here' | 'elsewhere' | 'accepted' };
  /** This node has the newest TPM state, see `tpmSourceOf`. */
  readonly isTpmSource?: boolean;
  /** See `tpmClaimUidOf`. */
  readonly tpmClaimUid?: number | null;
}

/** The cluster's store of TPM states. */
export interface TpmStore {
  hasRoom(sid: string, data: string): boolean;
  /** Resolves when the state is committed. See the command `service-tpm-changed`. */
  put(sid: string, state: TpmState, claimUid: number | null): Promise<void>;
}

/** Makes the state of emulated TPMs follow their VMs. */
export interface TpmKeeper {
  /** Stores all changes there from now on. Null ends that. */
  connect(store: TpmStore | null): void;
  /** Returns the state that a VM has on this node; null if it has none. Rejects if it cannot be read. */
  find(definition: string): Promise<TpmState | null>;
  /** Returns null if the VM has no emulated TPM whose state has to follow it. */
  idOf(definition: string): string | null;
  /** True if it has an emulated TPM whose newest state the cluster lacks. */
  isUnstored(resource: ResourceDefinition): boolean;
}

/** A definition that replaces the one in the cluster. */
export interface DefinitionChange {
  readonly definition: string;
  /** What has changed, for display. It contains no secrets. */
  readonly summary: string;
}

/** The cluster's store of definitions. */
export interface DefinitionStore {
  /** Returns the length to which state may make the definition grow. */
  roomFor(sid: string): number;
  /** Resolves when the change is committed. */
  put(sid: string, change: DefinitionChange): Promise<void>;
}

export interface DefinitionSync {
  readonly change?: DefinitionChange;
  /**
   * What this node has that the cluster cannot store; null if nothing. Absent if that is unknown, or if `change` has an edit,
   * for which the attempt to store it decides.
   */
  readonly unstored?: UnstoredPart | null;
  /** The sync has to be repeated after this time. */
  readonly againMs?: number;
  /** `check` may find something else now. */
  readonly changesFindings?: true;
}

/** Keeps each definition on its owner, and on no other node. */
export interface DefinitionKeeper {
  readonly tpm?: TpmKeeper;
  /** Null ends the connection. */
  connect(store: DefinitionStore | null): void;
  /**
   * Brings this node in line with the cluster, or returns the edit that the cluster lacks. Rejects if that cannot be
   * determined now.
   */
  sync(resource: ResourceDefinition): Promise<DefinitionSync>;
  /** Returns the cluster's definition in the form that the operator's tools read. */
  show(resource: ResourceDefinition): string;
  /** Forgets all resources but these. What this node has of the others is left as it is. */
  retain(sids: ReadonlySet<string>): void;
  /** Calls the listener when a resource needs a sync. */
  onChange(listener: (sid: string) => void): void;
}

/** A definition as `holdfast export` writes it. */
export interface WrittenDefinition {
  readonly text: string;
  /** The UEFI variables, which the guest changes; null if there are none. */
  readonly variables: string | null;
}

/** Translates between the stored definition and the written one. */
export interface DefinitionFormat {
  /** Returns a short digest of `after`, which reveals no secret; null unless an operator has made the difference. */
  revisionAfter(before: string, after: string): string | null;
  /** Returns a digest of the edit that has led to `after`; null if only the VM's other state differs. */
  editIn(before: string, after: string): string | null;
  outlineOf(definition: string): Omit<VmOutline, 'sid'>;
  sizeOf(definition: string): Omit<FoundResource, 'definition'>;
  /** @param hide returns the text that stands for a secret */
  write(definition: string, hide: (name: string, secret: string) => string): WrittenDefinition;
  /**
   * Returns `current` itself as the definition if nothing differs, and otherwise also a summary without secrets.
   * @param current the stored definition; null for a new resource
   * @param keepsSize it runs with the size that it has, whatever the new definition says
   * @throws HoldfastError if the text is invalid, or would make the resource use other data than it does now
   */
  read(
    written: WrittenDefinition,
    current: string | null,
    keepsSize?: boolean,
  ): FoundResource & { readonly summary?: string };
}

/** The settings that a driver finds when a resource is added. */
export interface FoundResource {
  readonly definition: string;
  readonly cpus: number;
  readonly memoryMiB: number;
}

/** A resource agent's description of itself. */
export interface AgentDescription {
  /** Such as `ocf:heartbeat:IPaddr2`. */
  readonly agent: string;
  /** A few words; empty if it has none. */
  readonly summary: string;
  readonly parameters: readonly {
    readonly name: string;
    readonly summary: string;
    readonly required: boolean;
    /** `string`, `integer`, `boolean`, or any other text. */
    readonly type: string;
    /** Null if there is none. */
    readonly default: string | null;
  }[];
}

/** See `Sighting`. */
export interface Precheck {
  readonly effect: 'obstacle' | 'unprobed';
  readonly problem: string;
}

/** A setting in a resource's definition that may cause harm one day. The resource can still run. */
export interface Flaw {
  /** Says what may happen. */
  readonly text: string;
  /** Fixes it on this node, effective at the next start. Returns the new definition, for the cluster. */
  readonly fix: () => Promise<string>;
}

/** Finding for a resource that runs on this node although its place is `elsewhere`. */
export const runsTwice: Finding = {
  ...problem('it is running there too, so it runs twice', 'stop that copy, which was started outside Holdfast'),
  effect: 'unsafe',
};

/** Reaches the agent inside a VM. */
export interface GuestAgent {
  /** Returns why it cannot be reached according to the definition, with a remedy; null if it can. */
  obstacleOf(definition: ResourceDefinition): string | null;
  /** Resolves with the reason for a failure; null on success. Rejects if the result says nothing about the guest. */
  ping(definition: ResourceDefinition, timeoutMs: number): Promise<string | null>;
}

/** Tracks a migration, and can cancel it. */
export interface MoveWatch {
  /** Cancels the migration, even one that has not begun. The resource then stays, unless it has already left. */
  readonly cancelled: AbortSignal;
  /**
   * Called with a short description whenever the migration has made progress.
   * @param isWaiting it has not begun, because a user's job is running. Its timeout does not run until the next call
   */
  readonly onProgress: (detail: string, isWaiting?: boolean) => void;
}

export type ResourceOperation = 'start' | 'stop' | 'monitor';

/** The result of an operation. `Outcome` says what each one proves. */
export type OperationResult = DriverOutcome & { readonly durationMs: number };

/** A result without its duration. */
export type DriverOutcome = Outcome & {
  /** One sentence for the operator, in the words of the resource agent if it gave a reason. */
  readonly detail: string;
  /**
   * The resource is paused, so it cannot be expected to answer. `storage`: it is paused on an I/O error, and resumes as
   * soon as the storage works. If it was so when it migrated away, its new node has to resume it.
   */
  readonly paused?: 'storage' | 'other';
  /** The program that has failed, and what it has printed. Unlike `detail`, that may contain secrets, and is for root alone. */
  readonly failure?: { readonly command: string | null; readonly exitStatus: number | null; readonly output: string };
  /** The guest has rebooted since the last operation. */
  readonly hasRebooted?: true;
  /** Present if the definition was edited on this node. It replaces the one in the cluster. */
  readonly definition?: string;
  /** With `definition`: what has changed. */
  readonly summary?: string;
};

/** The storage and networks that a resource needs from its node while it runs, according to its definition. */
export interface HealthNeeds {
  /**
   * The files and block devices behind its disks, and its network disks under names that only `StorageWatch` parses.
   */
  readonly disks: readonly string[];
  /** Bridges, their VLANs, the NICs below macvtap devices, and subnets. See `networkName` and `isSubnet`. */
  readonly bridges: readonly string[];
}

/** The CPU time and memory that a resource uses, and its limits. */
export interface ResourceUsage {
  /** CPU time since the resource was started, milliseconds. */
  readonly cpuMs: number;
  /** Null if unknown. */
  readonly memoryBytes: number | null;
  /** 0 if unknown or unlimited. */
  readonly maxCpus: number;
  readonly maxMemoryBytes: number;
}

/** Reads the usage from the kernel, within a millisecond. Returns null once the resource has stopped. */
export type UsageReader = () => ResourceUsage | null;

/** What only a driver with resource agents has. */
export interface ResourceAgents {
  /** Returns the names of those on this node, sorted. */
  list(): Promise<readonly string[]>;
  /**
   * Returns the full name of one on this node: `ocf:heartbeat:IPaddr2` for `IPaddr2`. Rejects with a HoldfastError if there
   * is none, or more than one.
   */
  named(name: string): Promise<string>;
  /** Asks one for its parameters, within a time limit. Rejects with HF_ARGUMENT or HF_AGENT. */
  describe(agent: string): Promise<AgentDescription>;
}

/** What only the driver for libvirt has, whose VMs are defined in the cluster. */
export interface DefinedVms {
  readonly definitions: DefinitionKeeper;
  readonly format: DefinitionFormat;
  /** For the health probe `guest-agent`. */
  readonly guestAgent: GuestAgent;
  /** Finds a VM that is defined on this node, when it is added. Rejects with a HoldfastError if there is none. */
  find(sid: string): Promise<FoundResource>;
  /** Compares VMs that are about to be added with their definitions on this node. */
  sightingsOf(vms: readonly VmOutline[]): Promise<readonly Sighting[]>;
  /** Checks a definition that an operator has written to replace a working one. Rejects with a HoldfastError. */
  validateReplacement(before: string, after: string): Promise<void>;
  flawOf(definition: ResourceDefinition): Flaw | null;
  /** Returns the title of a managed VM from memory; empty if it has none. */
  titleOf(sid: string): string;
}

/** What the guests of a hypervisor need from their node, and what keeps them on it or off it. None of it may block. */
export interface Guests {
  /** Reads the definition, and touches nothing that it names. */
  healthNeedsOf(definition: ResourceDefinition): Promise<HealthNeeds>;
  /** Returns a value that changes with those needs. */
  versionOfNeeds(definition: ResourceDefinition): unknown;
  /**
   * Returns what keeps every guest of this type from starting here now; null if nothing does. Unlike a finding of `check`, it
   * ends for all of them at once.
   */
  commonObstacle(): Problem | null;
  /** Returns what keeps guests of this type on this node. The list is the same object until it changes. */
  migrationBlockers(): readonly MigrationBlocker[];
}

export function hasDisks(driver: ResourceDriver | undefined, resource: ResourceDefinition): boolean {
  return driver?.locateDisks !== undefined && driver.hasDisks?.(resource) !== false;
}

export interface ResourceDriver {
  /** The part of a sid before the colon. */
  readonly type: string;
  readonly agents?: ResourceAgents;
  readonly vms?: DefinedVms;
  readonly guests?: Guests;
  /** Absent if the definition says all that a resource of this type uses. */
  readonly observer?: Observer | undefined;
  /** Checks the definition, for instance against the metadata of its resource agent. Rejects with a HoldfastError. */
  validate(definition: ResourceDefinition): Promise<void>;
  /**
   * Checks for obstacles to running a resource on this node, without changing anything. Rejects if that cannot be
   * determined now.
   */
  check?(definition: ResourceDefinition): Promise<readonly Finding[]>;
  /**
   * Says what will not work as the operator may expect, such as what a resource loses when it moves, as sentences with a
   * remedy. `holdfast add` shows them. Absent if the type has nothing to say.
   */
  remarks?(definition: ResourceDefinition): Promise<readonly string[]>;
  /**
   * Finds the storage behind all that it writes to or builds on. Rejects if the storage does not respond. Absent if the
   * type has no disks.
   */
  locateDisks?(definition: ResourceDefinition): Promise<LocatedDisks>;
  /**
   * Returns what no other resource may have, apart from the claims that `locateDisks` finds. It has to be there for those to
   * count in a change. Rejects if that cannot be determined now.
   */
  claimsOf?(definition: ResourceDefinition): Promise<readonly Claim[]>;
  /** For a type of which only some resources have disks. Must not block, and is called often. */
  hasDisks?(definition: ResourceDefinition): boolean;
  /**
   * Its disks may be unreadable until the lock of a failed node has expired. So its start waits for that, and then asks
   * `dataRefusal` itself. For any other type, the agent asks before the start.
   */
  readonly comparesDisksAtStart?: true;
  /** Returns the subnet of a floating IP address, whose link is then monitored; null for any other resource. Called often. */
  subnetOf?(definition: ResourceDefinition): string | null;
  /** Returns the address of a floating IP; null for any other resource. */
  addressOf?(definition: ResourceDefinition): string | null;
  /** Returns what managing it would destroy on this node, as a clause; null if nothing. */
  harmOf?(definition: ResourceDefinition): Promise<string | null>;
  /**
   * Looks for what would keep it from starting with new parameters, beyond `check`. It may run beside an operation on the
   * resource, and changes nothing. Resolves with null if it finds nothing.
   */
  precheck?(definition: ResourceDefinition, timeoutMs: number): Promise<Precheck | null>;
  /** A start reads files that an operator edits for a restart. So its node's `precheck` comes before that. */
  readonly readsFilesAtStart?: true;
  /** Runs its health probe once. Resolves with the reason for a failure; null on success, or if the probe cannot be launched. */
  tryProbe?(definition: ResourceDefinition, timeoutMs: number): Promise<string | null>;
  /** Returns the DRBD devices that it opens, which the agent then promotes. Must not block, and is called often. */
  drbdDevicesOf?(definition: ResourceDefinition): readonly string[];
  /**
   * Carries out one operation. Never rejects: failures are in the result. The caller must run only one operation per
   * resource at a time. `timeoutMs` replaces the default of the type or the resource agent, whether longer or shorter.
   * The limits in a systemd unit file still apply. A timeout of 0 force-stops the resource at once, if its type
   * supports that.
   */
  run(operation: ResourceOperation, definition: ResourceDefinition, timeoutMs?: number): Promise<OperationResult>;
  /** Returns what a node has to do before the resource migrates to it; null if nothing. Must not block. */
  arrivalWorkFor?(definition: ResourceDefinition): (() => Promise<void>) | null;
  /**
   * Migrates a running resource live to another node. The outcome is `stopped` if it has left this node and runs on the
   * other, and `running` if it has stayed. Absent if the type does not support this.
   */
  migrate?(definition: ResourceDefinition, targetNode: string, watch?: MoveWatch): Promise<OperationResult>;
  /**
   * Calls the listener when a resource that was monitored here may have changed. That saves most of the polling, but
   * not all: a change may be missed. Absent if the type reports no changes.
   */
  onChange?(listener: (sid: string) => void): void;
  /** Returns the monitor interval of the resource agent's metadata, milliseconds. */
  monitorIntervalMs(definition: ResourceDefinition): Promise<number>;
  /**
   * Finds where the usage of a resource on this node can be read; null if it does not run. Absent if the type has no such
   * place. May take a minute, or reject, if systemd does not answer.
   */
  findUsage?(definition: ResourceDefinition): Promise<UsageReader | null>;
  /**
   * Counts the running VMs or containers of this type that are not among `managed`. Absent if it has neither. It reads
   * only files in memory, so that it answers while storage or a daemon hangs, which is when a reset depends on it.
   */
  countOtherGuests?(managed: readonly ResourceDefinition[]): number;
  /** Lists the VMs or containers that this host has, except those that are managed under another name. Absent if it has neither. */
  listGuests?(): Promise<readonly HostGuest[]>;
  /** The defaults on this host, if they differ from the usual ones. */
  readonly defaults?: Partial<CommonSettings>;
}
