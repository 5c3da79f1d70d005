/**
 * One manager round: what the leader knows when it decides, what it has decided so far, and the queries about nodes and
 * resources that several decisions share.
 */

import { assert } from '../errors.js';
import { typeOf } from '../names.js';
import type { PlacementContext } from '../placement/context.js';
import type { DownService, Heartbeat, HeldService, LrmReport, LrmResult } from '../protocol/messages.js';
import {
  type Command,
  type NodeRecord,
  provedDead,
  type ServiceMemo,
  type ServiceRecord,
  unmanagedIsGone,
} from '../state/cluster-state.js';
import type { Findings } from '../state/dependencies.js';
import { nodeName } from '../state/electorate.js';
import type { ServiceState } from '../state/service-states.js';
import { awaitedDependant, isStoppable } from '../state/stop-order.js';
import type { ManagerInput } from './input.js';
import { pendingOf, servicesOf } from './input.js';
import { placementOf } from './planner/context.js';
import { asksForReset, nodeToReset, type Unstoppable } from './unstoppable.js';

export interface Round {
  readonly input: ManagerInput;
  /** The resources that are not at rest, in the order in which the manager processes them. */
  readonly pending: readonly ServiceRecord[];
  /** Resources that have had a next step, or whose decision was skipped. See agenda.ts. */
  readonly awake: Set<string>;
  /** Tracks the decisions of this round, so that each one takes the earlier ones into account. */
  readonly placement: PlacementContext;
  readonly commands: Command[];
  /** The node that has to be drained, because it will be reset for a resource that it cannot stop. */
  readonly toReset: Unstoppable | null;
  /** The boots of the nodes in normal operation, by node id. */
  readonly calmBoots: ReadonlyMap<number, string>;
  /** True if some resource is in the state `fence`. */
  readonly isFencing: boolean;
  /** Resources that this round has already decided on. */
  readonly decided: Set<string>;
  /** Resources for which this round has found no node with enough memory. */
  readonly withoutRoom: Set<string>;
  /** The number of resources that are moving, including those that this round moves. */
  moving: number;
  /** What this round has found not to fit on a rebooted node, by node id. See memory/reboot.ts. */
  readonly evicted: Map<number, ReadonlySet<string>>;
  /** The strays, each with the node on which it runs. */
  readonly strays: ReadonlyMap<string, number>;
  /** Resources with leftovers on a node that does not own them, each with that node. */
  readonly remains: ReadonlyMap<string, number>;
  /** All members have probed every resource that was added up to this log index. */
  readonly probedThrough: number;
  /** All members have probed again every resource whose start was requested up to this log index. */
  readonly lookedThrough: number;
  /** By log index, a resource that this entry has removed, and that is not gone yet. */
  readonly removals: ReadonlyMap<number, ServiceRecord>;
  /** The members' answers to the manager's requests, by node and resource. */
  readonly answers: ReadonlyMap<number, ReadonlyMap<string, LrmResult>>;
  /** Returns the resources that stop before this one. */
  readonly dependantsOf: (sid: string) => readonly ServiceRecord[];
  /** What the nodes report about the resources that are assigned to them, by sid. See `LrmReport`. */
  readonly down: ReadonlyMap<string, DownService>;
  readonly held: ReadonlyMap<string, HeldService>;
  readonly warmingUp: ReadonlyMap<string, string>;
  /**
   * The VMs that count towards `maxBooting`, including those that this round starts. Empty if there is no such limit.
   */
  readonly booting: Set<string>;
  /** What this round has found among requirements: those that cannot run, and those that are interrupted. */
  readonly lost: Findings;
  readonly interrupted: Findings;
}

export function newRound(input: ManagerInput): Round {
  const { index, state } = input;
  const reports = [...input.members.values(), ...input.newcomers.values()].map(({ lrm }) => lrm);
  const pending = pendingOf(input);
  const isStuck = pending.some(asksForReset);
  const withoutStuckNodes = placementOf(input, pending);
  const toReset = isStuck ? nodeToReset(input, servicesOf(input), withoutStuckNodes) : null;
  const placement = isStuck && toReset === null ? placementOf(input, pending, false) : withoutStuckNodes;
  const calmBoots = calmBootsOf(input);
  if (toReset !== null) calmBoots.delete(toReset.nodeId);
  const warmingUp = reportedByHosts(input, (lrm) => lrm.warmingUp);
  return {
    input,
    pending,
    awake: new Set(),
    placement,
    toReset,
    commands: [],
    calmBoots,
    isFencing: pending.some(({ state }) => state === 'fence'),
    decided: new Set(),
    withoutRoom: new Set(),
    moving: pending.filter(({ state }) => state === 'migrate' || state === 'relocate').length,
    evicted: new Map(),
    strays: placesOf(input, ({ strays }) => strays),
    remains: placesOf(input, ({ remains }) => remains ?? []),
    removals: new Map(pending.flatMap((service) => (service.removal ? [[service.removal.index, service]] : []))),
    probedThrough: Math.min(...reports.map((lrm) => lrm.probedThrough)),
    lookedThrough: Math.min(...reports.map((lrm) => lrm.lookedThrough ?? Number.POSITIVE_INFINITY)),
    answers: new Map(
      [...input.members].map(([nodeId, { lrm }]) => [
        nodeId,
        new Map(lrm.results.map((result) => [result.sid, result])),
      ]),
    ),
    dependantsOf: (sid) =>
      [...index.dependantsOf(sid)].flatMap((each) => state.services[each] ?? []).filter(isStoppable),
    down: reportedByHosts(input, ({ down }) => down),
    held: reportedByHosts(input, ({ held }) => held),
    warmingUp,
    booting: bootingOf(input, pending, warmingUp),
    lost: new Map(),
    interrupted: new Map(),
  };
}

/** A report about a resource that the node no longer owns is stale. */
function reportedByHosts<Item extends string | { readonly sid: string }>(
  { members, state }: ManagerInput,
  listed: (lrm: LrmReport) => readonly Item[] | undefined,
): Map<string, Item> {
  const items = new Map<string, Item>();
  for (const [nodeId, { lrm }] of members) {
    for (const item of listed(lrm) ?? []) {
      const sid = typeof item === 'string' ? item : item.sid;
      if (state.services[sid]?.nodeId === nodeId) items.set(sid, item);
    }
  }
  return items;
}

function bootingOf(
  { state, members }: ManagerInput,
  pending: readonly ServiceRecord[],
  warmingUp: Round['warmingUp'],
): Set<string> {
  if (state.options.maxBooting === 0) return new Set();
  const isBooting = ({ sid, state, running, nodeId }: ServiceRecord): boolean =>
    state === 'started' && (!running || warmingUp.has(sid)) && typeOf(sid) === 'vm' && members.has(nodeId ?? 0);
  const started = [...warmingUp.keys()].flatMap((sid) => state.services[sid] ?? []);
  return new Set([...pending, ...started].filter(isBooting).map(({ sid }) => sid));
}

function calmBootsOf({ members, state }: ManagerInput): Map<number, string> {
  const boots = new Map<number, string>();
  for (const [nodeId, { bootId, lrm }] of members) {
    const isActive = lrm.mode === 'active' && !lrm.leaving;
    const isCurrent = state.nodes[nodeId]?.state === 'online' && state.nodes[nodeId].bootId === bootId;
    if (isActive && isCurrent && !provedDead(state, nodeId, bootId)) boots.set(nodeId, bootId);
  }
  return boots;
}

/** Returns the resources that the nodes list in their reports, each with the first node that lists it. */
function placesOf(
  { members, newcomers }: ManagerInput,
  listed: (lrm: LrmReport) => readonly string[],
): Map<string, number> {
  const places = new Map<string, number>();
  for (const [nodeId, { lrm }] of [...members, ...newcomers]) {
    for (const sid of listed(lrm)) if (!places.has(sid)) places.set(sid, nodeId);
  }
  return places;
}

/** Keeps that hour running through the next change of state, which would otherwise end it. */
export function evacuationOf({ rescue }: ServiceRecord): Partial<ServiceMemo> {
  return rescue === undefined ? {} : { rescue };
}

// ---- nodes and resources ----

export function nodeOf(round: Round, nodeId: number | null): NodeRecord | undefined {
  return nodeId === null ? undefined : round.input.state.nodes[nodeId];
}

export function nameOf({ input }: Round, nodeId: number | null): string {
  if (nodeId === null) return 'no node';
  return input.state.nodes[nodeId]?.name ?? nodeName(input.electorate, nodeId);
}

/**
 * Returns the heartbeat of the resource's node, if the node is in the view and still in the boot that owns the
 * resource.
 */
export function hostOf({ input }: Round, service: ServiceRecord): Heartbeat | undefined {
  const heartbeat = service.nodeId === null ? undefined : input.members.get(service.nodeId);
  return heartbeat?.bootId === service.bootId ? heartbeat : undefined;
}

/** Returns the answer of the resource's node to the current request, if any. */
export function answerOfHost(round: Round, service: ServiceRecord): LrmResult | undefined {
  return hostOf(round, service) === undefined ? undefined : answerOf(round, service, service.nodeId);
}

/** Returns the answer of the move's target to the current request, if any. */
export function answerOfTarget(round: Round, service: ServiceRecord): LrmResult | undefined {
  const heartbeat = service.targetId === null ? undefined : round.input.members.get(service.targetId);
  return heartbeat?.bootId === service.targetBootId ? answerOf(round, service, service.targetId) : undefined;
}

function answerOf(round: Round, { sid, uid }: ServiceRecord, nodeId: number | null): LrmResult | undefined {
  const answer = nodeId === null ? undefined : round.answers.get(nodeId)?.get(sid);
  return answer?.uid === uid ? answer : undefined;
}

/** True if the resource may have been left running, unmanaged, on a node that is now unreachable. */
export function mayRunUnreachable({ nodeId, bootId }: ServiceRecord, { input }: Round): boolean {
  return nodeId !== null && !input.members.has(nodeId) && !unmanagedIsGone(input.state, nodeId, bootId);
}

/**
 * True if the node holds a lease and has its watchdog armed, so that it cannot keep running a resource after it is
 * lost.
 */
export function isProtected(nodeId: number, round: Round): boolean {
  return nodeOf(round, nodeId)?.state === 'online' && round.input.members.get(nodeId)?.lrm.active === true;
}

/** Returns the members of the resource's colocation set, including this one. */
export function membersOf({ sid }: ServiceRecord, { placement, input }: Round): ServiceRecord[] {
  return placement.setOf(sid).sids.flatMap((each) => input.state.services[each] ?? []);
}

/** Returns the members that the resource requires: the lower parts of its stack, or what a rule keeps together with it. */
export function basesOf({ sid, requires }: ServiceRecord, { input, placement }: Round): ServiceRecord[] {
  if (requires.length === 0) return [];
  const { sids } = placement.setOf(sid);
  return requires.filter((each) => sids.includes(each)).flatMap((each) => input.state.services[each] ?? []);
}

/** True if the resource's node is being drained: for maintenance, a shutdown or a reset. */
export function isDrained(resource: ServiceRecord, round: Round): boolean {
  return isNodeLeaving(resource, round) || nodeOf(round, resource.nodeId)?.maintenance === true;
}

/** True if the resource's node is about to shut down, or to reset itself. */
export function isNodeLeaving(resource: ServiceRecord, round: Round): boolean {
  return round.toReset?.nodeId === resource.nodeId || hostOf(round, resource)?.lrm.leaving === true;
}

/** Returns the node to which the resource returns after maintenance: the first one that it had to leave. */
export function originOf(resource: ServiceRecord, round: Round): number | null {
  return resource.maintenanceNodeId ?? (isDrained(resource, round) ? resource.nodeId : null);
}

/** Forgets that node if the resource is back there. */
export function forgetOrigin({ maintenanceNodeId }: ServiceRecord, nodeId: number | null): Partial<ServiceMemo> {
  return maintenanceNodeId === nodeId ? { maintenanceNodeId: null } : {};
}

/** True if the resource's stop has to wait. The manager itself stops these dependants, on whichever node they are. */
export function awaitsDependants({ sid }: ServiceRecord, round: Round): boolean {
  const dependants = round.dependantsOf(sid).map((record) => ({ record, activity: 'active' as const }));
  return awaitedDependant('request', dependants, 0) !== undefined;
}

/** True if its stop waits for a dependant that cannot be stopped. */
export function isStopBlocked({ sid }: ServiceRecord, { held, input }: Round): boolean {
  return input.state.services[held.get(sid)?.by ?? '']?.stopFailed === true;
}

// ---- decisions ----

/** Adds the one decision that a round makes about a resource. */
export function decideOn(round: Round, sid: string, command: Command): void {
  assert(!round.decided.has(sid), `${sid} is decided twice in one round`);
  round.decided.add(sid);
  round.commands.push(command);
}

/** In characters. A reason may name many nodes, and the log limits the length of a command. */
const reasonLimit = 2_048;

/**
 * The command that puts the resource into another state. The reason is shown in the log, in `holdfast status` and in
 * explanations: a short clause that could follow "because" and that calls the resource "it".
 */
export function transition(
  service: ServiceRecord,
  state: ServiceState,
  nodeId: number | null,
  reason: string,
  more: { readonly targetId?: number | null; readonly memo?: Partial<ServiceMemo> } = {},
): Command {
  const { failedStarts, failedNodeIds, maintenanceNodeId, failedMoves } = service;
  return {
    type: 'service-state',
    sid: service.sid,
    expectUid: service.uid,
    state,
    nodeId,
    targetId: more.targetId ?? null,
    memo: { failedStarts, failedNodeIds, maintenanceNodeId, failedMoves, ...more.memo },
    reason: reason.slice(0, reasonLimit),
  };
}

/**
 * Removes a resource that has stopped for good. If it may be running on an unreachable node, it has to wait: if it were
 * added again, only the reachable nodes would probe it.
 */
export function forget(service: ServiceRecord, round: Round): Command | null {
  if (mayRunUnreachable(service, round)) return null;
  return { type: 'service-forget', sid: service.sid, expectUid: service.uid };
}

export function isToBeIgnored(service: ServiceRecord): boolean {
  return service.requested === 'ignored' && !service.removing;
}

export function ignore(service: ServiceRecord): Command {
  return transition(service, 'ignored', service.nodeId, asRequested(service));
}

/** The reason for an action that the manager takes only on the operator's request. */
export function asRequested({ requested, removing }: ServiceRecord): string {
  return removing ? 'it is being removed' : `the requested state is ${requested}`;
}
