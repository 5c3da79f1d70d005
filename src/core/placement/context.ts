/**
 * What placement knows in one manager round: the condition of each node, where each resource is or is moving to, and
 * what it uses. The planner adds each of its decisions (`assign`, `move`, `book`), so that the next one takes them into
 * account.
 */

import { assert } from '../errors.js';
import type { MigrationBlocker } from '../migration-blocker.js';
import { compareText } from '../names.js';
import type { Problem } from '../problem.js';
import type { Rivalry } from '../state/claims.js';
import type { ReplicaState } from '../state/drbd.js';
import type { NodeLoad, ServiceLoad } from '../state/load.js';
import { type MemoryLack, type PlacementPool, Pools } from './pools.js';
import type { AntiAffinity, ColocationSet, CompiledRules, NodeChoice } from './rules.js';
import type { Tallied, Tally } from './tallies.js';
import { type Presence, type Scheduling, Usage } from './usage.js';

export interface PlacementNode {
  readonly nodeId: number;
  readonly name: string;
  /** Null if it can take resources now. */
  readonly unavailable: Unavailability | null;
  /** Null if unknown. */
  readonly load: NodeLoad | null;
  /**
   * Returns the memory that managed resources may use here. Absent if there is no limit. A result of at least
   * `enoughBytes` may be only a lower bound, which is much cheaper.
   */
  readonly usableBytes?: ((enoughBytes: number) => number) | undefined;
  /** Memory is a limit, and the node has never reported how much it has. */
  readonly isMemoryUnknown?: boolean;
  /** Its huge pages, which `usableBytes` does not include. */
  readonly pools?: readonly PlacementPool[] | undefined;
  /** Guests on the node that Holdfast does not manage. */
  readonly otherGuests: number;
  /** What its preflight checks have found, by sid. */
  readonly obstacles: ReadonlyMap<string, string>;
  /** By resource, what it reports about a start that has failed there. */
  readonly refusedStarts?: ReadonlyMap<string, string> | undefined;
  /** By resource, why a start here would lose more writes than one on another node. */
  readonly olderReplicas?: ReadonlyMap<string, string> | undefined;
  /** By resource, how its configuration or its program here differs from what it last ran with. */
  readonly differences?: ReadonlyMap<string, string> | undefined;
  /** By resource, why its live migration to this node would fail. */
  readonly migrationObstacles?: ReadonlyMap<string, string> | undefined;
  /** By resource, why its live migration from this node would fail. */
  readonly migrationRefusals?: ReadonlyMap<string, Omit<MigrationBlocker, 'sid'>> | undefined;
  /** Returns why no VM can migrate from it to that node; null if nothing is known. */
  readonly brokenLinkTo?: (node: string) => Problem | null;
  /** What keeps resources on it, by sid. */
  readonly migrationBlockers?: ReadonlyMap<string, Omit<MigrationBlocker, 'sid'>> | undefined;
  /** Returns its DRBD replica of a resource: null if it has none, and undefined if the resource needs none. */
  readonly replicaOf?: (sid: string) => Replica | null | undefined;
  /** Returns what only another node has of a VM, because the cluster could not store it; null if nothing. */
  readonly missingPartOf?: (sid: string) => MissingPart | null;
  readonly faults: readonly NodeFault[];
  /** True if it has yet to check the storage and networks that the resource may need. */
  readonly isUnchecked: (sid: string) => boolean;
  /** Says how often it has crashed, as a clause; null if it is stable. */
  readonly instability: string | null;
  /** A rolling reboot has yet to empty it. Absent if not. */
  readonly awaitsReboot?: true;
  /** A resource that it cannot stop. It will reset itself as soon as that is safe. */
  readonly unstoppableSid: string | null;
}

export interface Replica {
  readonly state: ReplicaState;
  readonly resyncPercent: number | null;
  readonly names: readonly string[];
}

export interface MissingPart {
  /** False: it is state that a live migration carries along, such as that of its TPM. */
  readonly isDefinition: boolean;
  readonly reason: string;
  readonly remedy: string;
}

export interface Unavailability {
  /** Follows the node's name: `is in maintenance`. */
  readonly reason: string;
  /** Absent if it resolves by itself. */
  readonly remedy?: string;
  /** `maintenance`: nothing else is wrong with it. `idle`: it never runs resources. */
  readonly kind?: 'maintenance' | 'idle' | undefined;
}

/** Storage or a network that a node cannot use, or could not a few minutes ago. */
export interface NodeFault {
  readonly kind: 'storage' | 'network';
  /**
   * `new`: it may be over in a moment. `undated`: the node has heard no beacon since its agent started. `suspected`: the fault
   * may be at another node. `common`: it has no carrier, but no other node is known to be better off.
   */
  readonly phase: 'lasting' | 'new' | 'undated' | 'suspected' | 'common' | 'past';
  /** The resources that need it. */
  readonly sids: ReadonlySet<string>;
  /** Follows "its": `storage /srv is not responding`. */
  readonly text: string;
  readonly remedy: string;
}

/** A resource that runs or should run. Resources that are stopped and stay stopped are omitted. */
export interface PlacedResource {
  readonly sid: string;
  /** Its current or last node; null if it has never had one. */
  readonly nodeId: number | null;
  /** Why it has that node, although its last run was not there: it was added for it, or was assigned to it since. */
  readonly unusedNode?: 'requested' | 'assigned' | undefined;
  /** It may be running on that node. False while it waits for a node. */
  readonly occupies: boolean;
  /** It is started or moving: not waiting, stopping, frozen, fenced or in error. */
  readonly isActive: boolean;
  readonly isStopping: boolean;
  /** It waits for a start that is no failover, so waiting ends nothing that was running. */
  readonly isPlainStart?: boolean;
  /** The node on which it will most likely start. Its load counts there already. */
  readonly expectedNodeId: number | null;
  /** The node that it is moving to. */
  readonly targetNodeId: number | null;
  readonly running: boolean;
  /** The measured load of its node includes it. */
  readonly measured: boolean;
  /** The node that it left for maintenance, and to which it returns. */
  readonly originNodeId: number | null;
  readonly load: ServiceLoad | null;
  /** The nodes on which it has failed to start. */
  readonly failedNodeIds: readonly number[];
  /** The targets of its failed live migrations, the latest last. */
  readonly failedTargetIds: readonly number[];
  /** Its conflicts with resources that may be running. Absent if it has none. */
  readonly rivalries?: ((placement: PlacementContext) => readonly Rivalry[]) | undefined;
  /** Automatic balancing may move it now. */
  readonly balanced: boolean;
}

export interface PlacementInput {
  readonly rules: CompiledRules;
  readonly nodes: readonly PlacementNode[];
  /** By sid. The manager derives each one lazily, since it needs few out of thousands. */
  readonly resources: { get(sid: string): PlacedResource | undefined; keys(): Iterable<string> };
  /** Most of them, already added up for each node, and the others. Absent: all are counted. */
  readonly counted?: { readonly tallies: ReadonlyMap<number, Tally>; readonly others: readonly string[] };
  readonly scheduling: Scheduling;
}

/** Resource counts or bytes, by node id. */
type Counts = Map<number, number>;

interface Places {
  /** A moving resource counts on both nodes. */
  readonly present: Counts;
  /** Those that are expected to start on each node. */
  readonly expected: Counts;
}

const nothing: ReadonlyMap<number, number> = new Map();

/** The step budget for the searches of one round, see room.ts. Using all of it takes about 20 ms. */
const stepsOfRound = 100_000;

/** Nothing runs yet, or any more, and nothing moves. */
const atRest = { expectedNodeId: null, targetNodeId: null, running: false, measured: false };

export class PlacementContext {
  /** All nodes of the cluster, sorted by name. */
  readonly nodes: readonly PlacementNode[];
  /** The nodes that can take resources now, sorted by name. */
  readonly available: readonly PlacementNode[];
  readonly usage: Usage;
  readonly scheduling: Scheduling;
  /** The cached results of room.ts, and its remaining step budget. */
  readonly conflicts = new Map<ColocationSet, readonly ColocationSet[]>();
  stepsLeft = stepsOfRound;
  private readonly rules: CompiledRules;
  private readonly byId: ReadonlyMap<number, PlacementNode>;
  private readonly given: PlacementInput['resources'];
  /** The resources that were queried or changed. */
  private readonly known = new Map<string, PlacedResource | null>();
  private readonly classesOf = new Map<NodeChoice | null, readonly (readonly PlacementNode[])[]>();
  /** Where the resources of each set and anti-affinity rule are, from the first query about it on. */
  private readonly places = new Map<ColocationSet | AntiAffinity, Places>();
  /** The total size of the resources on each node. A moving one counts on both nodes. */
  private readonly reserved: Counts = new Map();
  /** Memory reserved for resources that wait for their turn: the node of each, and the bytes on each node. */
  private readonly booked = new Map<string, number | null>();
  private readonly bookedBytes: Counts = new Map();
  /** How much of both is in huge pages, for the nodes that have some. */
  private readonly pools = new Map<number, Pools>();

  constructor({ rules, nodes, resources, counted, scheduling }: PlacementInput) {
    this.rules = rules;
    this.scheduling = scheduling;
    this.nodes = [...nodes].sort((a, b) => compareText(a.name, b.name));
    this.available = this.nodes.filter((node) => node.unavailable === null);
    this.byId = new Map(nodes.map((node) => [node.nodeId, node]));
    this.usage = new Usage(this.available, scheduling);
    for (const { nodeId, pools } of nodes) if (pools !== undefined) this.pools.set(nodeId, new Pools(pools));
    this.given = resources;
    for (const [nodeId, tally] of counted?.tallies ?? []) this.countTally(nodeId, tally);
    for (const resource of this.resources(counted?.others)) this.count(resource, 1);
  }

  node(nodeId: number | null): PlacementNode | null {
    return this.byId.get(nodeId ?? 0) ?? null;
  }

  resource(sid: string): PlacedResource | null {
    if (!this.known.has(sid)) this.known.set(sid, this.given.get(sid) ?? null);
    return this.known.get(sid) ?? null;
  }

  /** Returns those that run or should run, in their current state; by default of all resources. */
  resources(sids: Iterable<string> = this.given.keys()): PlacedResource[] {
    return Array.from(sids, (sid) => this.resource(sid)).filter((resource) => resource !== null);
  }

  setOf(sid: string): ColocationSet {
    return this.rules.sets.get(sid) ?? { sids: [sid], ruleIds: [], choice: null, antiAffinities: [], failback: true };
  }

  /** Returns the node that the resource cannot leave now; undefined if there is none. */
  blockingNode(sid: string): PlacementNode | undefined {
    return this.nodes.find(({ migrationBlockers }) => migrationBlockers?.has(sid));
  }

  /** Returns the available nodes of each class, without the classes that have none. */
  classes(choice: NodeChoice | null): readonly (readonly PlacementNode[])[] {
    const known = this.classesOf.get(choice);
    if (known !== undefined) return known;
    const named = choice?.classes.map((names) => this.available.filter((node) => names.includes(node.name)));
    const classes = (named ?? [this.available]).filter((nodes) => nodes.length > 0);
    this.classesOf.set(choice, classes);
    return classes;
  }

  /** Returns how many members of a set with rules each node has. A moving one counts on both nodes. */
  placesOf(set: ColocationSet): ReadonlyMap<number, number> {
    return set.sids.length === 1 && set.antiAffinities.length === 0 ? nothing : this.placesIn(set).present;
  }

  /**
   * Returns a rule that keeps the set apart from a resource on the node.
   * @param which `present`: that is there, or is moving to or from it. `expected`: it is only expected to start there.
   */
  conflictOn(set: ColocationSet, nodeId: number, which: keyof Places = 'present'): AntiAffinity | undefined {
    const countOf = (group: ColocationSet | AntiAffinity): number => this.placesIn(group)[which].get(nodeId) ?? 0;
    return set.antiAffinities.find((rule) => countOf(rule) > countOf(set));
  }

  /** Returns how much memory the resource's whole set may use. */
  memoryOfSetBytes(sid: string): number {
    return this.setOf(sid).sids.reduce((sum, each) => sum + sizeOf(this.resource(each)), 0);
  }

  /**
   * Returns how much the node's huge pages can give to these resources, or the figures if they are too few.
   * @param sid the resource that asks, see `spareBytes`
   */
  hugePagesFor(
    nodeId: number,
    sid: string,
    resources: readonly PlacedResource[],
    leaving: readonly PlacedResource[] = [],
  ): number | MemoryLack {
    return this.pools.get(nodeId)?.cover(resources, this.booked.get(sid) !== nodeId, leaving) ?? 0;
  }

  /** Returns how much ordinary memory these resources take on the node. */
  ordinaryBytesOf(nodeId: number, resources: readonly PlacedResource[]): number {
    const pools = this.pools.get(nodeId);
    return resources.reduce((sum, each) => sum + (pools?.holds(each.sid) ? 0 : sizeOf(each)), 0);
  }

  reservedBytes(nodeId: number): number {
    return this.reserved.get(nodeId) ?? 0;
  }

  /**
   * Returns how much ordinary memory the resource may use on the node. Infinite if that is not a limit, or unknown.
   * Reservations give way to a resource that has one there itself, or two of them could wait for each other.
   * @param neededBytes a result of at least this may be only a lower bound
   */
  spareBytes(nodeId: number, sid: string, neededBytes: number): number {
    const bookedBytes = this.booked.get(sid) === nodeId ? 0 : (this.bookedBytes.get(nodeId) ?? 0);
    const takenBytes =
      this.reservedBytes(nodeId) + bookedBytes - (this.pools.get(nodeId)?.takenBytes(bookedBytes > 0) ?? 0);
    return (this.byId.get(nodeId)?.usableBytes?.(takenBytes + neededBytes) ?? Number.POSITIVE_INFINITY) - takenBytes;
  }

  /** True if the node's resources need more memory than it has in total. */
  isOverfull(nodeId: number): boolean {
    return this.reservedBytes(nodeId) > (this.byId.get(nodeId)?.load?.memoryBytes || Number.POSITIVE_INFINITY);
  }

  /** Reserves memory on the node for a resource that cannot start yet. Null cancels the reservation. */
  book(sid: string, nodeId: number | null): void {
    const charge = (id: number | null | undefined, sign: 1 | -1): void => {
      if (id === null || id === undefined) return;
      add(this.bookedBytes, id, sign * sizeOf(this.resource(sid)));
      this.pools.get(id)?.add(sid, 'booked', sign * sizeOf(this.resource(sid)));
    };
    charge(this.booked.get(sid), -1);
    charge(nodeId, 1);
    this.booked.set(sid, nodeId);
  }

  /** Returns the node on which memory is reserved for the resource; null if there is none. */
  bookedNodeOf(sid: string): number | null {
    return this.booked.get(sid) ?? null;
  }

  /** Takes a resource whose start is blocked out of the load of the node where it last ran. */
  expectNowhere(sid: string): void {
    this.change(sid, { expectedNodeId: null });
  }

  /** The resource will run on this node, and no longer occupies another one. */
  assign(sid: string, nodeId: number): void {
    assert(this.byId.has(nodeId), `${sid} is assigned to an unknown node`);
    this.book(sid, null);
    this.change(sid, { nodeId, occupies: true, isActive: true, ...atRest });
  }

  /** The resource moves to this node. It counts on both nodes until it has arrived. */
  move(sid: string, targetNodeId: number): void {
    assert(this.resource(sid)?.occupies === true, `${sid} moves, although it is on no node`);
    this.change(sid, { targetNodeId });
  }

  /** The resource no longer occupies any node. */
  release(sid: string): void {
    this.change(sid, { occupies: false, isActive: false, ...atRest });
  }

  private placesIn(group: ColocationSet | AntiAffinity): Places {
    const known = this.places.get(group);
    if (known !== undefined) return known;
    const places: Places = { present: new Map(), expected: new Map() };
    for (const member of this.resources(group.sids)) countPlace(places, member, 1);
    this.places.set(group, places);
    return places;
  }

  /** Which resources use a node's huge pages depends on its pools, so there they are counted one by one. */
  private countTally(nodeId: number, tally: Tally): void {
    if (this.pools.has(nodeId)) {
      for (const each of tally.resources.values())
        this.countLoad(each, nodeId, each.measured ? 'measured' : 'starting', 1);
    } else {
      add(this.reserved, nodeId, tally.all.memoryBytes);
      this.usage.addTally(nodeId, tally);
    }
  }

  private change(sid: string, changes: Partial<PlacedResource>): void {
    const resource = this.resource(sid) ?? unplaced(sid);
    this.count(resource, -1);
    const changed = { ...resource, ...changes };
    this.known.set(sid, changed);
    this.count(changed, 1);
  }

  private countLoad({ sid, load }: Tallied, nodeId: number, presence: Presence, sign: 1 | -1): void {
    const bytes = load !== null && presence !== 'expected' ? sign * load.maxMemoryBytes : 0;
    if (bytes !== 0) add(this.reserved, nodeId, bytes);
    const isPooled = load !== null && this.pools.size > 0 && this.pools.get(nodeId)?.add(sid, 'reserved', bytes);
    // The measured load includes a whole pool, used or not.
    const added = isPooled && this.scheduling !== 'static' ? { ...load, memoryBytes: 0, maxMemoryBytes: 0 } : load;
    this.usage.change(nodeId, added, presence, sign);
  }

  private count(resource: PlacedResource, sign: 1 | -1): void {
    const { nodeId, targetNodeId, expectedNodeId, occupies, running, measured } = resource;
    if (occupies && nodeId !== null) this.countLoad(resource, nodeId, measured ? 'measured' : 'starting', sign);
    if (!occupies && expectedNodeId !== null) this.countLoad(resource, expectedNodeId, 'expected', sign);
    if (targetNodeId !== null) this.countLoad(resource, targetNodeId, running ? 'arriving' : 'starting', sign);
    const set = this.rules.sets.get(resource.sid);
    for (const group of set === undefined ? [] : [set, ...set.antiAffinities]) {
      const places = this.places.get(group);
      if (places !== undefined) countPlace(places, resource, sign);
    }
  }
}

function countPlace({ present, expected }: Places, resource: PlacedResource, sign: 1 | -1): void {
  const { nodeId, targetNodeId, expectedNodeId, occupies } = resource;
  if (occupies && nodeId !== null) add(present, nodeId, sign);
  if (targetNodeId !== null) add(present, targetNodeId, sign);
  if (expectedNodeId !== null) add(expected, expectedNodeId, sign);
}

/** Returns the node on which the resource will be once its move is done, or null if that is not decided. */
export function headingFor(resource: PlacedResource): number | null {
  return resource.targetNodeId ?? (resource.occupies ? resource.nodeId : null);
}

/** True if the resource is on the node, or is moving to or from it. */
export function isPresentOn(resource: PlacedResource | null, nodeId: number): boolean {
  return resource !== null && (resource.targetNodeId === nodeId || (resource.occupies && resource.nodeId === nodeId));
}

/** Returns how much memory the resource may use; 0 if that is unknown. */
export function sizeOf(resource: PlacedResource | null): number {
  return resource?.load?.maxMemoryBytes ?? 0;
}

export function unplaced(sid: string): PlacedResource {
  const history = { originNodeId: null, failedNodeIds: [], failedTargetIds: [] };
  const activity = { occupies: false, isActive: false, isStopping: false, ...atRest };
  return { sid, nodeId: null, load: null, balanced: false, ...activity, ...history };
}

function add(counts: Counts, nodeId: number, difference: number): void {
  const count = (counts.get(nodeId) ?? 0) + difference;
  if (count > 0) counts.set(nodeId, count);
  else counts.delete(nodeId);
}
