/**
 * One manager round: what the leader knows when it decides, what it has decided so far, and the queries about nodes and
 * resources that several decisions share.
 */

import type { SilenceReport } from '../fencing/takeover.js';
import { typeOf } from '../names.js';
import { type PlacedService, PlacementContext, type PlacementNode } from '../placement/context.js';
import type { CompiledRules } from '../placement/rules.js';
import type { DownService, Heartbeat, HeldService, LrmReport, LrmResult, NodeReport } from '../protocol/messages.js';
import {
  type ClusterState,
  type Command,
  type NodeRecord,
  provedDead,
  type ServiceMemo,
  type ServiceRecord,
  unmanagedIsGone,
} from '../state/cluster-state.js';
import { type Findings, lostRequirement } from '../state/dependencies.js';
import { type Electorate, nodeName, votesOf } from '../state/electorate.js';
import { bytesPerMiB, type ServiceLoad } from '../state/load.js';
import { mayRun, type ServiceState, seeksNode } from '../state/service-states.js';
import { healthBars, healthDoubts } from './health/bars.js';
import type { HealthFault } from './health/faults.js';
import { poolsOf } from './memory/huge-pages.js';
import { memoryLimits } from './memory/limit.js';
import { asksForReset, nodeToReset, type Unstoppable } from './unstoppable.js';

export interface ManagerInput {
  readonly state: ClusterState;
  readonly electorate: Electorate;
  /** The newest protocol version whose features the manager may use (§7). */
  readonly usableVersion: number;
  readonly rules: CompiledRules;
  /** The ids of all resources, in the order in which the manager processes them. */
  readonly order: readonly string[];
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
  /** The number of resources that the last rounds have tried and failed to evacuate from degraded nodes. */
  triedEvacuations: number;
}

type Sightings = Map<string, { readonly uid: number; readonly atMs: number }>;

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
    triedEvacuations: 0,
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

export interface Round {
  readonly input: ManagerInput;
  /** All resources, in the order in which the manager processes them. */
  readonly services: readonly ServiceRecord[];
  /** The same without those that simply run. Each pass over thousands of records takes a millisecond. */
  readonly notable: readonly ServiceRecord[];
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
  /** The reports of all members, and of those that are about to become members. */
  readonly reports: readonly LrmReport[];
  /** The members' answers to the manager's requests, by node and resource. */
  readonly answers: ReadonlyMap<number, ReadonlyMap<string, LrmResult>>;
  /** For each required resource, the resources that require it and may still be running. */
  readonly dependants: ReadonlyMap<string, readonly string[]>;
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
  const services = servicesOf(input);
  const reports = [...input.members.values(), ...input.newcomers.values()].map(({ lrm }) => lrm);
  const notable = services.filter(isNotable);
  const stuck = notable.filter(asksForReset);
  const withoutStuckNodes = placementOf(input, services, stuck);
  const toReset = stuck.length > 0 ? nodeToReset(input, services, withoutStuckNodes) : null;
  const isResetBlocked = toReset === null && stuck.length > 0;
  const placement = isResetBlocked ? placementOf(input, services, stuck, false) : withoutStuckNodes;
  const calmBoots = calmBootsOf(input);
  if (toReset !== null) calmBoots.delete(toReset.nodeId);
  const warmingUp = reportedByHosts(input, (lrm) => lrm.warmingUp);
  return {
    input,
    services,
    notable,
    placement,
    toReset,
    commands: [],
    calmBoots,
    isFencing: notable.some(({ state }) => state === 'fence'),
    decided: new Set(),
    withoutRoom: new Set(),
    evicted: new Map(),
    strays: placesOf(input, ({ strays }) => strays),
    remains: placesOf(input, ({ remains }) => remains ?? []),
    reports,
    probedThrough: Math.min(...reports.map((lrm) => lrm.probedThrough)),
    lookedThrough: Math.min(...reports.map((lrm) => lrm.lookedThrough ?? Number.POSITIVE_INFINITY)),
    answers: new Map(
      [...input.members].map(([nodeId, { lrm }]) => [
        nodeId,
        new Map(lrm.results.map((result) => [result.sid, result])),
      ]),
    ),
    dependants: dependantsOf(notable),
    down: reportedByHosts(input, ({ down }) => down),
    held: reportedByHosts(input, ({ held }) => held),
    warmingUp,
    booting: bootingOf(input, services, warmingUp),
    lost: new Map(),
    interrupted: new Map(),
  };
}

function isNotable(service: ServiceRecord): boolean {
  return service.state !== 'started' || service.requires.length > 0 || wasEvacuated(service);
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
  services: readonly ServiceRecord[],
  warmingUp: Round['warmingUp'],
): Set<string> {
  if (state.options.maxBooting === 0) return new Set();
  const isBooting = ({ sid, state, running, nodeId }: ServiceRecord): boolean =>
    state === 'started' && (!running || warmingUp.has(sid)) && typeOf(sid) === 'vm' && members.has(nodeId ?? 0);
  return new Set(services.filter(isBooting).map(({ sid }) => sid));
}

/** With thousands of resources, this is ten times faster than `Object.values`. */
export function servicesOf({ order, state }: ManagerInput): ServiceRecord[] {
  const services: ServiceRecord[] = [];
  for (const sid of order) {
    const service = state.services[sid];
    if (service !== undefined) services.push(service);
  }
  return services;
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

function dependantsOf(services: readonly ServiceRecord[]): Map<string, string[]> {
  const dependants = new Map<string, string[]>();
  for (const { sid, state, requires } of services) {
    if (requires.length === 0 || !mayRun(state)) continue;
    if (state === 'error' || state === 'fence' || state === 'freeze') continue;
    for (const required of requires) if (!dependants.get(required)?.push(sid)) dependants.set(required, [sid]);
  }
  return dependants;
}

// ---- placement ----

/**
 * @param mayReset a node that cannot stop a resource is about to be reset, which requires all nodes to be present.
 * Otherwise it still takes what can run nowhere else.
 */
export function placementOf(
  input: ManagerInput,
  services: readonly ServiceRecord[],
  stuck: readonly ServiceRecord[] = services.filter(asksForReset),
  mayReset = input.electorate.nodes.every(({ nodeId }) => input.members.has(nodeId)),
): PlacementContext {
  const lost: Findings = new Map();
  const placedService = (service: ServiceRecord): PlacedService =>
    placed(service, input, input.serviceLoads.get(service.sid));
  return new PlacementContext({
    rules: input.rules,
    nodes: placementNodes(input, services, stuck, mayReset),
    services: {
      get: (sid) => {
        const service = input.state.services[sid];
        return service !== undefined && isPlaced(input.state, service, lost) ? placedService(service) : undefined;
      },
      forEach: (visit) => {
        for (const service of services) if (isPlaced(input.state, service, lost)) visit(placedService(service));
      },
    },
    scheduling: input.state.options.scheduler,
  });
}

/** True if the resource has a node or will need one. One that cannot run must not claim room for its bundle. */
function isPlaced(state: ClusterState, service: ServiceRecord, lost: Findings): boolean {
  if (service.state === 'stopped') return isRestarting(state, service, lost);
  return seeksNode(service.state) ? lostRequirement(state, service, lost) === null : service.state !== 'ignored';
}

/** True if it was stopped only because of a requirement, and is about to wait for a node again. */
export function isRestarting(state: ClusterState, service: ServiceRecord, lost: Findings): boolean {
  return (
    service.state === 'stopped' &&
    service.requires.length > 0 &&
    state.shutdown === undefined &&
    isWanted(service) &&
    lostRequirement(state, service, lost) === null
  );
}

/** True if each start selects the best node, wherever the resource was before. After a shutdown, each has its node. */
export function spreadsStarts({ options, shutdown }: ClusterState): boolean {
  return options.rebalanceOnStart && options.scheduler !== 'basic' && shutdown === undefined;
}

function placed(service: ServiceRecord, input: ManagerInput, measured: ServiceLoad | undefined): PlacedService {
  const { sid, nodeId, state, running, cpus, memoryMiB } = service;
  const stated = cpus > 0 || memoryMiB > 0;
  const load: ServiceLoad | null =
    measured === undefined && !stated
      ? null
      : {
          maxCpus: cpus > 0 ? cpus : (measured?.maxCpus ?? 0),
          maxMemoryBytes: memoryMiB > 0 ? memoryMiB * bytesPerMiB : (measured?.maxMemoryBytes ?? 0),
          cpus: measured?.cpus ?? 0,
          memoryBytes: measured?.memoryBytes ?? 0,
        };
  const occupies = mayRun(state);
  // A resource that is moving or stopping has been running.
  const hasRun = occupies && state !== 'started';
  // Its node was lost during a live migration.
  const mayHaveArrived = state === 'fence' && service.targetBootId !== null;
  const measuredSince = input.loads.get(nodeId ?? 0)?.sinceIndex ?? 0;
  return {
    sid,
    nodeId,
    occupies,
    expectedNodeId: state === 'request_start' ? expectedNode(service, input) : null,
    targetNodeId: state === 'migrate' || state === 'relocate' || mayHaveArrived ? service.targetId : null,
    running: running || hasRun,
    measured: hasRun || (running && measuredSince >= service.uid),
    originNodeId: service.maintenanceNodeId,
    load,
    balanced: input.state.options.autoRebalance && mayBeBalanced(service, input),
  };
}

function mayBeBalanced(service: ServiceRecord, { members }: ManagerInput): boolean {
  if (service.state !== 'started' || !service.running || !service.autoRebalance) return false;
  return !wasEvacuated(service) && movesLive(service, members.get(service.nodeId ?? 0));
}

/**
 * Returns the node on which a waiting resource will most likely start: its previous one, or the only one that its rules
 * allow. It counts there already, so that resources that start before it do not take its place. Returns null if there
 * are several.
 */
function expectedNode({ sid, nodeId }: ServiceRecord, { rules, state, members }: ManagerInput): number | null {
  if (nodeId === null || spreadsStarts(state)) return null;
  const allowed = rules.bundles.get(sid)?.choice?.classes.flat();
  if (allowed === undefined || allowed.includes(state.nodes[nodeId]?.name ?? '')) return nodeId;
  const present = [...members.keys()].filter((each) => allowed.includes(state.nodes[each]?.name ?? ''));
  return present.length === 1 ? (present[0] ?? null) : null;
}

function placementNodes(
  input: ManagerInput,
  services: readonly ServiceRecord[],
  stuck: readonly ServiceRecord[],
  mayReset: boolean,
): PlacementNode[] {
  const stuckOn = new Map(stuck.map(({ nodeId, sid }) => [nodeId, sid]));
  const loads = presentLoads(input);
  const memoryLimitOf = memoryLimits(input, services);
  const bars = healthBars(loads, input.state, input.rules);
  const doubtAbout = healthDoubts(loads, input.state, input.rules, input.members);
  // A VM that has lost its storage or network is no better off where it is.
  const isOnDegradedNode = (sid: string): boolean =>
    bars.get(input.state.services[sid]?.nodeId ?? 0)?.lacking.has(sid) === true;
  return Object.values(input.state.nodes).map((record) => {
    const report = input.loads.get(record.nodeId);
    const stuckSid = stuckOn.get(record.nodeId);
    const stuckReason = stuckSid === undefined || mayReset ? null : `that node cannot stop ${stuckSid}`;
    const lastResort =
      stuckReason === null
        ? []
        : services.flatMap(({ sid }) => (isOnDegradedNode(sid) ? [] : [[sid, stuckReason] as const]));
    return {
      nodeId: record.nodeId,
      name: record.name,
      unavailable: unavailability(record, input, mayReset ? stuckSid : undefined),
      load: report?.node ?? null,
      pools: poolsOf(input.state, record.nodeId, report),
      ...memoryLimitOf(record.nodeId),
      otherGuests: report?.otherGuests ?? 0,
      barred: new Map([
        ...(report?.obstacles.flatMap(({ sid, text, prevents }) => (prevents ? [[sid, text] as const] : [])) ?? []),
        ...(bars.get(record.nodeId)?.barred ?? []),
      ]),
      lacking: new Map([...lastResort, ...(bars.get(record.nodeId)?.lacking ?? [])]),
      doubtAbout: (sid) =>
        instabilityOf(record) ?? doubtAbout(record.nodeId, sid, false) ?? (isOnDegradedNode(sid) ? stuckReason : null),
      doubtAboutJoining: (sid) => doubtAbout(record.nodeId, sid, true),
    };
  });
}

/** One crash may be a one-off. services/crashes.ts resets the count. */
export function instabilityOf({ name, crashes = 0 }: NodeRecord): string | null {
  return crashes < 2 ? null : `${name} has crashed ${crashes} times, and has not been up for two hours since`;
}

/** Returns the load reports of the reachable nodes. */
export function presentLoads({ loads, members }: ManagerInput): ReadonlyMap<number, NodeReport> {
  return new Map([...loads].filter(([nodeId]) => members.has(nodeId)));
}

/**
 * True if the resource was evacuated from a degraded node within the last hour. health/evacuation.ts ends that hour.
 */
export function wasEvacuated({ rescue }: ServiceRecord): boolean {
  return rescue !== undefined;
}

/** Keeps that hour running through the next change of state, which would otherwise end it. */
export function evacuationOf({ rescue }: ServiceRecord): Partial<ServiceMemo> {
  return rescue === undefined ? {} : { rescue };
}

/** True if the resource is paused on an I/O error, according to its node's last report. */
export function isHalted({ loads }: ManagerInput, { sid, nodeId }: ServiceRecord): boolean {
  return loads.get(nodeId ?? 0)?.supplies?.halted?.includes(sid) ?? false;
}

/**
 * Returns why the node cannot take resources now, as the rest of a sentence that begins with its name; null if it can.
 */
function unavailability(
  record: NodeRecord,
  { members, state, witnessIds, electorate }: ManagerInput,
  stuckSid: string | undefined,
): string | null {
  const heartbeat = members.get(record.nodeId);
  if (record.state === 'gone') return 'is no longer part of the cluster';
  if (witnessIds.includes(record.nodeId)) return 'is a witness';
  if (heartbeat === undefined) return 'is unreachable';
  if (record.state !== 'online' || record.bootId !== heartbeat.bootId) return 'is still joining the cluster';
  // With an earlier log, such a node could get a lease from a quorum device, for which the forced votes do not wait.
  if (electorate.isForced && votesOf(electorate, [record.nodeId]) === 0) return 'has no vote while quorum is forced';
  if (record.maintenance) return 'is in maintenance';
  if (record.power !== undefined) return 'is being power-cycled';
  if (heartbeat.lrm.leaving) return 'is shutting down';
  if (stuckSid !== undefined) return `cannot stop ${stuckSid}`;
  if (state.disarm?.phase === 'disarmed') return 'is disarmed';
  return heartbeat.lrm.canRun ? null : "may not run resources (see 'holdfast status' on that node)";
}

/** True if the resource's node can migrate it live. */
export function movesLive({ sid }: ServiceRecord, host: Heartbeat | undefined): boolean {
  return host?.lrm.migratesLive.includes(typeOf(sid)) ?? false;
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

/** Returns the resources that rules keep on the same node, including this one. */
export function bundleOf({ sid }: ServiceRecord, { placement, input }: Round): ServiceRecord[] {
  return placement.bundle(sid).sids.flatMap((each) => input.state.services[each] ?? []);
}

/** True if the operator wants the resource to run. */
export function isWanted(service: ServiceRecord): boolean {
  return service.requested === 'started' && !service.removing;
}

// ---- decisions ----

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

export function inOrder(state: ClusterState): string[] {
  return Object.keys(state.services).sort(compareSids);
}

/** Sorts numbers by value and everything else alphabetically: `vm:101` comes before `vm:1000`. */
export function compareSids(a: string, b: string): number {
  const nameAt = a.indexOf(':') + 1;
  const numbers = Number(a.slice(nameAt)) - Number(b.slice(nameAt));
  if (Number.isFinite(numbers) && numbers !== 0 && b.startsWith(a.slice(0, nameAt))) return numbers;
  return a < b ? -1 : a > b ? 1 : 0;
}
