/**
 * The replicated state: the configuration and the manager's decisions. It is the sum of the commands in the log, and
 * therefore the same on every node. This file has its types, the commands that change it, and its limits; the apply-*
 * files carry the commands out.
 */

import type { ErrorCode } from '../errors.js';
import type { RecordedLocation } from './disk-locations.js';
import type { Electorate } from './electorate.js';
import type { DeviceSettings, FenceDevice, PowerCycle, PowerStep } from './fence-devices.js';
import { mayRun, needsFencing, type ServiceState } from './service-states.js';
import { type ClusterOptions, defaultOptions, type ResourceSettings } from './settings.js';

/** Plain data that survives JSON. Commands replace the records in it and never change one in place. */
export interface ClusterState {
  /** By node id. */
  readonly nodes: Record<string, NodeRecord>;
  /** By sid. */
  readonly services: Record<string, ServiceRecord>;
  /** Absent until the cluster's first leader has committed one. */
  electorate?: Electorate;
  /** The protocol version that every agent must speak (§7). Absent below `firstRecordedVersion`. */
  clusterVersion?: number;
  /** The log index at which quorum was last forced, see log/forced-quorum.ts. Absent if it never was. */
  forcedIndex?: number;
  readonly groups: Record<string, Group>;
  readonly rules: Record<string, Rule>;
  /** By id. Absent if there are none. */
  fenceDevices?: Readonly<Record<string, FenceDevice>>;
  options: ClusterOptions;
  /** Null while the cluster is armed. */
  disarm: Disarm | null;
  /** Log index of the last `arm`. A node arms its watchdog again only when it knows about that entry. */
  armedIndex: number;
  /** Log index of the last change of rules, groups, options or settings. Placement depends on them. */
  configurationIndex: number;
  /** Log index of the last change of where services run. Loads that were measured before it are out of date. */
  placedIndex: number;
}

/** Returns a copy that commands can change. Both share the records, which never change. */
export function copyState(state: ClusterState): ClusterState {
  const { nodes, services, groups, rules } = state;
  return { ...state, nodes: { ...nodes }, services: { ...services }, groups: { ...groups }, rules: { ...rules } };
}

export interface Disarm {
  /** `freeze`: services stay as they are. `ignore`: the operator may also move them by hand. */
  readonly mode: 'freeze' | 'ignore';
  /** `disarmed`: no service is managed now, and nodes may release their watchdogs although services run. */
  readonly phase: 'disarming' | 'disarmed';
  /** Log index of the `disarm` command. */
  readonly index: number;
}

/** `gone`: no longer in corosync's node list. */
export type NodeState = 'online' | 'unknown' | 'fence' | 'gone';

export interface NodeRecord {
  readonly nodeId: number;
  readonly name: string;
  /** The kernel's id of the boot in which services may be assigned to the node. */
  readonly bootId: string;
  /** The node's own fence bound. The others wait by this value, not by their own. */
  readonly fenceBoundMs: number;
  readonly state: NodeState;
  /** Boots that were declared fenced, newest last, at most `limits.fencedBootsKept`. */
  readonly fencedBootIds: readonly string[];
  /** The operator wants the node empty. This outlasts reboots. */
  readonly maintenance: boolean;
  /** The boot in which the node said that it runs nothing and will start nothing more; null once it is online again. */
  readonly releasedBootId: string | null;
  /**
   * Services may run in this boot without a watchdog, because the cluster was disarmed or the watchdog has gone. Waiting
   * then proves nothing, so the node cannot be declared fenced by waiting.
   */
  readonly unprotected: boolean;
  /** An operator has stopped its agent, and what runs there is to go on. Absent if not. */
  readonly isEnded?: true;
  /** Absent unless fence devices switch its machine off and on. */
  readonly power?: PowerCycle;
  /** How often it was lost without a clean shutdown since it last was stable (manager/services/crashes.ts). Absent if never. */
  readonly crashes?: number;
}

/** Earlier failures and moves that later decisions take into account. */
export interface ServiceMemo {
  /** Nodes on which it failed to start in a row. A successful start sets this to 0. */
  readonly failedStarts: number;
  /** The nodes on which it failed to start. They are kept after a successful start, so that it does not move back. */
  readonly failedNodeIds: readonly number[];
  /** The node that it left because of maintenance, and to which it returns. */
  readonly maintenanceNodeId: number | null;
  /** Moves that failed in a row. The pause before the next one grows with each. */
  readonly failedMoves: number;
  /**
   * Its last move has taken it away from a node that lived but was of no use to it: in the usual way, or by cutting its
   * power because its storage hung. Absent if not, and an hour later.
   */
  readonly rescue?: Rescue;
  /**
   * It has vanished from its node, and may run on one that could not be asked (manager/services/adoption.ts). It lasts until the service
   * is assigned again, or the operator stops it while it waits. Absent if not.
   */
  readonly hasVanished?: true;
  /**
   * If a live migration has delivered it paused, a storage error was the cause, so its new node resumes it (manager/services/pauses.ts).
   * It lasts until the service is reported to run. A command clears it with false, which is never stored.
   */
  readonly isToResume?: boolean;
}

export const rescues = ['move', 'kill'] as const;
export type Rescue = (typeof rescues)[number];

/** Is its power to be cut, because its storage hangs there and works elsewhere? */
export function isToBeKilled({ state, rescue }: ServiceRecord): boolean {
  return state === 'relocate' && rescue === 'kill';
}

/** A move that the operator asked for. */
export interface Order {
  readonly kind: 'migrate' | 'relocate';
  readonly nodeId: number;
}

/** A resource as the manager sees it: its settings, its state and its node. */
export interface ServiceRecord extends ResourceSettings, ServiceMemo {
  readonly sid: string;
  readonly state: ServiceState;
  /** The node that runs it, may run it, or ran it last. Never null in a state in which it may run. */
  readonly nodeId: number | null;
  /**
   * The boot of that node in which it was assigned. If that boot is fenced, the service does not run there. In a state
   * that runs nowhere this is null, with one exception: after a service was ignored, this boot may still run it.
   */
  readonly bootId: string | null;
  /** The node that it is moving to. In `migrate`, and in `fence` after a `migrate`, it may run on either node. */
  readonly targetId: number | null;
  readonly targetBootId: string | null;
  /** Log index of the last change of `state`. It names one request to a node, which the node answers once. */
  readonly uid: number;
  /** The node has reported since `uid` that the service runs. */
  readonly running: boolean;
  /** The reason for this state, as a clause that could follow "because". */
  readonly reason: string;
  /** The operator has removed it. It is stopped first, then forgotten. */
  readonly removing: boolean;
  /** A stop has failed, so it may still run on its node. */
  readonly stopFailed: boolean;
  /** Seconds that the next stop may take; null: the time that the resource agent states. */
  readonly stopTimeoutS: number | null;
  /** A move that has not begun yet. */
  readonly order: Order | null;
  /** Log index since which it is managed. Before its first start, every node checks whether it runs already. */
  readonly addedIndex: number;
  /** Where the data of its disks is. Absent until a node has recorded that. */
  readonly diskLocations?: readonly RecordedLocation[];
  /**
   * The node that ran it last, and the `uid` of that run. An edit of its definition that another node made before then is
   * stale. Absent if it has no definition, or has not run since cluster version 3.
   */
  readonly lastRun?: { readonly nodeId: number; readonly uid: number };
}

/** A change of a definition that an agent has found on its node. */
export interface DefinitionEdit {
  /** What has changed, for people. */
  readonly summary: string;
  /** Refused if the service has changed state since then. Null: the owner has made the edit, so that does not matter. */
  readonly expectUid: number | null;
}

export interface NodePriority {
  readonly name: string;
  /** Higher is preferred. */
  readonly priority: number;
}

/**
 * Is the service to stay where it is, although it is moving? The operator cancels a move by ordering the service back to the
 * node that it has not left yet.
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
  /** The resources do not move back to a preferred node by themselves. */
  readonly nofailback: boolean;
  readonly comment: string;
}

export const fencingProofs = ['takeover', 'reboot', 'operator', 'device'] as const;
export type FencingProof = (typeof fencingProofs)[number];

/** An entry of the log. `proposers.ts` says who may propose which. */
export type Command =
  /** `nodeId` is where to start it if the rules allow that; null: anywhere. */
  | ({ readonly type: 'resource-add'; readonly sid: string; readonly nodeId: number | null } & ResourceSettings &
      Pick<ServiceRecord, 'diskLocations'>)
  /** `unset` names parameters to remove. */
  | {
      readonly type: 'resource-set';
      readonly sid: string;
      readonly changes: Partial<ResourceSettings>;
      readonly unset: readonly string[];
      readonly edit?: DefinitionEdit;
    }
  /** `purge`: also remove it from rules, and from `requires` and `after` of other resources. */
  | { readonly type: 'resource-remove'; readonly sid: string; readonly purge: boolean }
  /** Sets the requested state to `stopped`. A timeout of 0 stops it at once, by force. */
  | { readonly type: 'resource-stop'; readonly sid: string; readonly timeoutS: number | null }
  | { readonly type: 'resource-move'; readonly sid: string; readonly kind: Order['kind']; readonly nodeId: number }
  | { readonly type: 'group-set'; readonly group: Group; readonly mode: 'add' | 'set' }
  | { readonly type: 'group-remove'; readonly name: string }
  | { readonly type: 'rule-set'; readonly rule: Rule; readonly mode: 'add' | 'set' }
  | { readonly type: 'rule-remove'; readonly id: string }
  | { readonly type: 'options-set'; readonly changes: Partial<ClusterOptions> }
  | { readonly type: 'node-maintenance'; readonly nodeId: number; readonly enabled: boolean }
  | { readonly type: 'disarm'; readonly mode: Disarm['mode'] }
  | { readonly type: 'arm' }
  /** Ends an upgrade: features of this version may be used, and older agents are left out. */
  | { readonly type: 'cluster-version'; readonly version: number }
  /** An operator has confirmed that these nodes are off. It only records that: the snapshot before it has the consequences. */
  | { readonly type: 'quorum-forced'; readonly offIds: readonly number[] }
  /** Corosync's configuration has changed, or a change of the electorate is complete. */
  | { readonly type: 'electorate'; readonly electorate: Electorate }
  /** No node manages a service any more, so the cluster is disarmed. `expectIndex` is that of the `disarm` command. */
  | { readonly type: 'disarmed'; readonly expectIndex: number }
  | {
      readonly type: 'node-up';
      readonly nodeId: number;
      readonly name: string;
      readonly bootId: string;
      readonly fenceBoundMs: number;
    }
  | { readonly type: 'node-state'; readonly nodeId: number; readonly state: 'unknown' | 'fence' | 'gone' }
  | {
      readonly type: 'node-fenced';
      readonly nodeId: number;
      readonly bootId: string;
      /**
       * `takeover`: enough nodes have waited for the takeover time (§2.4). `reboot`: the node came back with another
       * boot id. `operator`: somebody has seen that the machine is off. `device`: its fence devices have switched it off.
       */
      readonly proof: FencingProof;
    }
  | { readonly type: 'fence-device-set'; readonly device: DeviceSettings; readonly mode: 'add' | 'set' }
  | { readonly type: 'fence-device-remove'; readonly id: string }
  /** The devices were validated for this machine; or `machine` is null, and `problem` says why they prove nothing. */
  | {
      readonly type: 'fence-device-judged';
      readonly ids: readonly string[];
      readonly machine: string | null;
      readonly problem: string;
    }
  | ({ readonly type: 'node-power' } & PowerStep)
  /** The node said in this view that it runs nothing and will start nothing more in this boot. */
  | { readonly type: 'node-released'; readonly nodeId: number; readonly bootId: string }
  /** The node has armed its watchdog again, after the cluster was disarmed or the watchdog had gone. */
  | { readonly type: 'node-protected'; readonly nodeId: number; readonly bootId: string }
  /**
   * The node has said that no watchdog resets it, although something may run there. `isEnded` is only used where there are fence
   * devices, because older agents do not know it.
   */
  | { readonly type: 'node-unprotected'; readonly nodeId: number; readonly bootId: string; readonly isEnded?: true }
  | { readonly type: 'node-forget'; readonly nodeId: number }
  /** The node has been up for so long that its earlier crashes no longer count. */
  | { readonly type: 'node-stable'; readonly nodeId: number }
  /** Refused if the service has changed state since `expectUid`. */
  | {
      readonly type: 'service-state';
      readonly sid: string;
      readonly expectUid: number;
      readonly state: ServiceState;
      readonly nodeId: number | null;
      readonly targetId: number | null;
      readonly memo: ServiceMemo;
      readonly reason: string;
    }
  /** The operator's move will not happen, for the reason given. */
  | {
      readonly type: 'service-order-dropped';
      readonly sid: string;
      readonly expectUid: number;
      readonly reason: string;
    }
  /** A node found the service running although it is not assigned there. It is not started anywhere else. */
  | { readonly type: 'service-found'; readonly sid: string; readonly expectUid: number; readonly nodeId: number }
  | { readonly type: 'service-running'; readonly sid: string; readonly uid: number }
  /** The service has stayed for an hour since it left a useless node. Older agents could not read that move either. */
  | { readonly type: 'service-rescue-expired'; readonly sid: string; readonly expectUid: number }
  /** The node of the service records where its disks are. Refused if the service has changed state since `expectUid`. */
  | {
      readonly type: 'service-disks-located';
      readonly sid: string;
      readonly expectUid: number;
      readonly diskLocations: readonly RecordedLocation[];
    }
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

export function refuse(code: ErrorCode, message: string): ApplyResult {
  return { ok: false, code, message };
}

// ---- proofs that a boot of a node runs nothing ----

export function isFenced(state: ClusterState, nodeId: number, bootId: string): boolean {
  return state.nodes[nodeId]?.fencedBootIds.includes(bootId) ?? false;
}

/**
 * A boot id names a machine and one boot of it: `MACHINE.BOOT`. A node id does not name a machine. When a node is removed
 * from the cluster, corosync may give its id to the next one, while the old machine still runs services.
 */
export function isSameMachine(bootId: string, otherBootId: string): boolean {
  const machineOf = (id: string): string => id.slice(0, Math.max(0, id.indexOf('.')));
  return bootId === otherBootId || machineOf(bootId) === machineOf(otherBootId);
}

/**
 * True if another machine had the node's id before, and may still run services. The node has to wait until that machine is
 * proved dead. Its own boot id proves nothing about the other machine.
 */
export function isHeldByOther(state: ClusterState, nodeId: number, bootId: string): boolean {
  const node = state.nodes[nodeId];
  if (node === undefined || isSameMachine(node.bootId, bootId)) return false;
  const { bootId: otherId } = node;
  const isDead = provedDead(state, nodeId, otherId);
  return Object.values(state.services).some((service) => {
    const isHost = service.nodeId === nodeId && service.bootId === otherId;
    const isTarget = service.targetId === nodeId && service.targetBootId === otherId;
    // No watchdog guards a service that is not managed.
    return isHost && !mayRun(service.state) ? true : (isHost || isTarget) && !isDead;
  });
}

/**
 * True if this boot of the node runs none of the services that were assigned to it: it was declared fenced, it said
 * that it runs nothing, or the machine has booted again since.
 */
export function provedDead(state: ClusterState, nodeId: number | null, bootId: string | null): boolean {
  if (nodeId === null || bootId === null) return false;
  const node = state.nodes[nodeId];
  if (node === undefined) return false;
  return node.bootId !== bootId || node.releasedBootId === bootId || node.fencedBootIds.includes(bootId);
}

/** Returns the nodes that may run a service and so have to be proved dead before it can run elsewhere. */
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
 * True if a frozen or failed resource waits for this node to return. It never will once another machine has its node id, so it
 * then has to be fenced like one of `holdersOf`.
 */
export function isWaitedFor({ services }: ClusterState, nodeId: number): boolean {
  return Object.values(services).some((each) => each.nodeId === nodeId && each.bootId !== null && mayRun(each.state));
}

/** True if a service that is to run could start elsewhere if only its node were proved dead. */
function isHeldInError({ state, bootId, requested, removing }: ServiceRecord): boolean {
  return state === 'error' && bootId !== null && requested === 'started' && !removing;
}

/**
 * True if this boot of the node no longer runs a service that is not managed there. No watchdog guarded such a service,
 * and the node's word that it runs nothing does not cover it, so only another boot proves this. If an operator has seen
 * that the machine is off, `fenceNode` has already set the service's boot id to null.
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
  /** Resources in `requires`, and in `after`. */
  dependencies: 32,
  parameters: 64,
  /** Characters in a comment, in the value of a parameter, or in a reason. */
  text: 4_096,
  /** Characters in the definition of a resource. That of a large virtual machine has 20 000. */
  definition: 65_536,
  /** Disks of one resource whose location is recorded. */
  diskLocations: 256,
  /** The highest priority of a node in a rule or group. */
  nodePriority: 1_000_000,
  /** Shortest and longest fence bound of a node. The others wait for as long as a lost node says. */
  shortestFenceBoundMs: 12_000,
  longestFenceBoundMs: 600_000,
  fencedBootsKept: 8,
  /** Per node. A reset takes minutes, so a day does not have many more. */
  selfResetsKept: 64,
  /** Looks under way that a node lists by name. With more, the manager waits for all. */
  probesListed: 64,
  /** A machine with two power supplies and a BMC has three. */
  fenceDevices: 1_024,
  fenceLevel: 9,
  /** Problems with fence devices that a node reports. */
  fenceProblems: 32,
  /** Obstacles that a node reports. A service that it cannot start is not lost by this limit: another node tries then. */
  obstacles: 256,
  obstacleText: 512,
  /** Mounts and devices, and bridges, that a node reports. */
  supplies: 64,
  /** Per service. More than any sensible `maxRelocate`. */
  failedNodesKept: 128,
  /**
   * Characters in all definitions, parameters, comments, dependencies, rules and groups together. A node that joins gets
   * all of them in one message, which has to fit into corosync's queue.
   */
  settingsSize: 4 * 1024 * 1024,
} as const;

/** Refuses a change that replaces `removed` characters of settings with `added` ones if the total became too large. */
export function refuseTooLarge(state: ClusterState, removed: number, added: number): ApplyResult | null {
  if (added <= removed || sizeOfSettings(state) - removed + added <= limits.settingsSize) return null;
  return refuse(
    'HF_CONFLICT',
    `definitions, parameters, comments, rules and groups together may not exceed ${limits.settingsSize} characters: shorten or remove some`,
  );
}

function sizeOfSettings({ services, rules, groups, fenceDevices = {} }: ClusterState): number {
  let size = 0;
  for (const service of Object.values(services)) size += sizeOfResource(service);
  for (const rule of Object.values(rules)) size += sizeOfRule(rule);
  for (const group of Object.values(groups)) size += sizeOfGroup(group);
  for (const { parameters } of Object.values(fenceDevices)) size += sizeOfParameters(parameters);
  return size;
}

type Sized = Pick<ResourceSettings, 'parameters' | 'definition' | 'probe' | 'comment' | 'requires' | 'after'> &
  Pick<ServiceRecord, 'diskLocations'>;

export function sizeOfResource(resource: Sized): number {
  const { parameters, definition, probe, comment, requires, after, diskLocations } = resource;
  return (
    (diskLocations === undefined ? 0 : JSON.stringify(diskLocations).length) +
    sizeOfParameters(parameters) +
    definition.length +
    probe.length +
    comment.length +
    lengthOf(requires) +
    lengthOf(after)
  );
}

export function sizeOfParameters(parameters: Readonly<Record<string, string>>): number {
  return Object.entries(parameters).reduce((sum, [name, value]) => sum + name.length + value.length, 0);
}

export function sizeOfRule(rule: Rule): number {
  const nodes = rule.type === 'node-affinity' ? lengthOf(rule.nodes.map(({ name }) => name)) : 0;
  return rule.id.length + rule.comment.length + lengthOf(rule.resources) + nodes;
}

export function sizeOfGroup({ name, comment, nodes }: Group): number {
  return name.length + comment.length + lengthOf(nodes.map((node) => node.name));
}

function lengthOf(texts: readonly string[]): number {
  return texts.reduce((sum, text) => sum + text.length, 0);
}
