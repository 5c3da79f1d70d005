/**
 * What placement knows in one manager round: which nodes are available, where each resource is or is moving to, and
 * what it uses. The manager adds each of its decisions (`assign`, `move`, `release`), so that the next one takes them
 * into account.
 */

import { compareText } from '../names.js';
import type { NodeLoad, ServiceLoad } from '../state/load.js';
import { type MemoryLack, type PlacementPool, Pools } from './pools.js';
import type { Bundle, CompiledRules, NodeChoice, Separation } from './rules.js';
import { type Presence, type Scheduling, Usage } from './usage.js';

export interface PlacementNode {
  readonly nodeId: number;
  readonly name: string;
  /** Null if it can take resources now. Otherwise the reason, to follow its name: `is in maintenance`. */
  readonly unavailable: string | null;
  /** Null if unknown. */
  readonly load: NodeLoad | null;
  /**
   * Returns the memory that managed resources may use here. Absent if there is no limit. A result of at least
   * `enoughBytes` may be only a lower bound, which is much cheaper.
   */
  readonly usableBytes?: (enoughBytes: number) => number;
  /** Its huge pages, which `usableBytes` does not include. */
  readonly pools?: readonly PlacementPool[] | undefined;
  /** Guests on the node that Holdfast does not manage. */
  readonly otherGuests: number;
  /** The resources that cannot start on the node, each with the reason. */
  readonly barred: ReadonlyMap<string, string>;
  /**
   * The resources for which the node is the last resort, each with the reason. Usually it lacks storage or a network
   * that another node has.
   */
  readonly lacking: ReadonlyMap<string, string>;
  /** Says why a resource that runs elsewhere should move here only as a last resort; null if there is no objection. */
  readonly doubtAbout: (sid: string) => string | null;
  /** Says why a resource that can stay where it runs should not join its colocated resources here yet. */
  readonly doubtAboutJoining?: (sid: string) => string | null;
}

/** A resource that runs or should run. Resources that are stopped and stay stopped are omitted. */
export interface PlacedService {
  readonly sid: string;
  /** Its current or last node; null if it has never had one. */
  readonly nodeId: number | null;
  /** It may be running on that node. False while it waits for a node. */
  readonly occupies: boolean;
  /** The node on which it will most likely start. Its load counts there already. */
  readonly expectedNodeId?: number | null;
  /** The node that it is moving to. */
  readonly targetNodeId: number | null;
  readonly running: boolean;
  /** The measured load of its node includes it. */
  readonly measured: boolean;
  /** The node that it left for maintenance, and to which it returns. */
  readonly originNodeId: number | null;
  readonly load: ServiceLoad | null;
  /** Automatic balancing may move it now. */
  readonly balanced: boolean;
}

export interface PlacementInput {
  readonly rules: CompiledRules;
  readonly nodes: readonly PlacementNode[];
  readonly services: PlacedServices;
  readonly scheduling: Scheduling;
}

/** The resources by sid. The manager derives each one lazily, since it needs few out of thousands. */
export interface PlacedServices {
  get(sid: string): PlacedService | undefined;
  forEach(visit: (service: PlacedService) => void): void;
}

/** Resource counts, by node id. */
type Counts = Map<number, number>;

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
  readonly rivals = new Map<Bundle, readonly Bundle[]>();
  stepsLeft = stepsOfRound;
  private readonly rules: CompiledRules;
  private readonly byId: ReadonlyMap<number, PlacementNode>;
  private readonly given: PlacedServices;
  /** The resources that were queried or changed. */
  private readonly known = new Map<string, PlacedService | null>();
  private readonly classesOf = new Map<NodeChoice | null, readonly (readonly PlacementNode[])[]>();
  /** The number of a bundle's resources that will be on each node once all moves are done. */
  private readonly heading = new Map<Bundle, Counts>();
  /** The number of resources of a bundle or separation on each node. A moving one counts on both nodes. */
  private readonly present = new Map<Bundle | Separation, Counts>();
  /** The number of resources of a bundle or separation that are expected to start on each node. */
  private readonly expected = new Map<Bundle | Separation, Counts>();

  /** The total size of the resources on each node, in bytes. A moving one counts on both nodes. */
  private readonly reserved: Counts = new Map();

  /** Memory reserved for resources that wait for their turn: the node of each, and the bytes on each node. */
  private readonly booked = new Map<string, number>();
  private readonly bookedBytes: Counts = new Map();

  /** How much of both is in huge pages, for the nodes that have some. */
  private readonly pools = new Map<number, Pools>();

  constructor({ rules, nodes, services, scheduling }: PlacementInput) {
    this.rules = rules;
    this.scheduling = scheduling;
    this.nodes = [...nodes].sort((a, b) => compareText(a.name, b.name));
    this.available = this.nodes.filter((node) => node.unavailable === null);
    this.byId = new Map(nodes.map((node) => [node.nodeId, node]));
    this.usage = new Usage(this.available, scheduling);
    for (const { nodeId, pools } of nodes) if (pools !== undefined) this.pools.set(nodeId, new Pools(pools));
    this.given = services;
    services.forEach((service) => {
      this.count(service, 1);
    });
  }

  node(nodeId: number): PlacementNode | null {
    return this.byId.get(nodeId) ?? null;
  }

  service(sid: string): PlacedService | null {
    let service = this.known.get(sid);
    if (service !== undefined) return service;
    service = this.given.get(sid) ?? null;
    this.known.set(sid, service);
    return service;
  }

  /** All resources that were given to this context, in their current state. */
  allServices(): PlacedService[] {
    const all: PlacedService[] = [];
    this.given.forEach((service) => {
      all.push(this.known.get(service.sid) ?? service);
    });
    return all;
  }

  /** True if no rule applies to the resource, and its node can keep it. */
  mayStay(sid: string, nodeId: number): boolean {
    return !this.rules.bundles.has(sid) && this.byId.get(nodeId)?.unavailable === null;
  }

  bundle(sid: string): Bundle {
    return this.rules.bundles.get(sid) ?? { sids: [sid], ruleIds: [], choice: null, separations: [], failback: true };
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

  /** Returns how many other resources of the bundle each node has or will have. */
  mates(sid: string, bundle: Bundle): ReadonlyMap<number, number> {
    if (bundle.sids.length === 1) return nothing;
    const own = this.service(sid);
    const mates = new Map(this.heading.get(bundle));
    const at = own === null ? null : headingFor(own);
    if (at !== null) add(mates, at, -1);
    // A running resource does not move to a node only because others are expected to start there.
    if (own?.occupies) return mates;
    for (const [nodeId, count] of this.expected.get(bundle) ?? []) add(mates, nodeId, count);
    const awaited = own === null ? null : expectedAt(own);
    if (awaited !== null) add(mates, awaited, -1);
    return mates;
  }

  /** Returns how many resources of a bundle with rules each node has. A moving one counts on both nodes. */
  placesOf(bundle: Bundle): ReadonlyMap<number, number> {
    return this.present.get(bundle) ?? nothing;
  }

  /** True if a resource that a rule keeps apart from the bundle is on the node, or is moving to or from it. */
  isKeptApart(bundle: Bundle, nodeId: number): boolean {
    return hasOthers(this.present, bundle, nodeId);
  }

  /**
   * True if such a resource is expected to start on the node. This resource must not wait for that, because the other
   * one may be waiting for this one.
   */
  isExpectedApart(bundle: Bundle, nodeId: number): boolean {
    return hasOthers(this.expected, bundle, nodeId);
  }

  /** Returns how much memory the resource may use together with those that rules keep on the same node. */
  memoryOfBundleBytes(sid: string): number {
    return this.bundle(sid).sids.reduce((sum, each) => sum + (this.service(each)?.load?.maxMemoryBytes ?? 0), 0);
  }

  /** Returns how much more memory the node would need to run the whole bundle. Unknown figures count as 0. */
  memoryNeededBytes(bundle: Bundle, nodeId: number, sid: string): number {
    let bytes = 0;
    for (const member of bundle.sids) {
      const service = this.service(member);
      const waits = service !== null && headingFor(service) !== nodeId;
      if (waits || (member === sid && service === null)) bytes += service?.load?.maxMemoryBytes ?? 0;
    }
    return bytes;
  }

  /**
   * Returns how much the node's huge pages can give to the resource, or the figures if they are too few.
   * @param withBundle also to the rest of its bundle, as far as that is not there yet
   */
  hugePagesFor(nodeId: number, sid: string, withBundle: boolean): number | MemoryLack {
    const pools = this.pools.get(nodeId);
    if (pools === undefined) return 0;
    const sizeOf = (each: string): number => {
      const service = this.service(each);
      return service === null || headingFor(service) === nodeId ? 0 : (service.load?.maxMemoryBytes ?? 0);
    };
    return pools.cover(withBundle ? this.bundle(sid).sids : [sid], sizeOf, this.booked.get(sid) !== nodeId);
  }

  reservedBytes(nodeId: number): number {
    return this.reserved.get(nodeId) ?? 0;
  }

  /**
   * Returns how much ordinary memory the resource may use on the node. Infinite if that is not a limit, or unknown.
   * Reservations give way to a resource that has one there itself, or two of them could wait for each other.
   * @param neededBytes a result of at least this may be only a lower bound
   */
  spareBytes(nodeId: number, sid: string, neededBytes = Number.POSITIVE_INFINITY): number {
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
    const bytes = this.service(sid)?.load?.maxMemoryBytes ?? 0;
    const before = this.booked.get(sid);
    if (before !== undefined) {
      add(this.bookedBytes, before, -bytes);
      this.pools.get(before)?.add(sid, 'booked', -bytes);
    }
    if (nodeId === null) this.booked.delete(sid);
    else {
      this.booked.set(sid, nodeId);
      add(this.bookedBytes, nodeId, bytes);
      this.pools.get(nodeId)?.add(sid, 'booked', bytes);
    }
  }

  /** Takes a resource whose start is blocked out of the load of the node where it last ran. */
  expectNowhere(sid: string): void {
    this.change(sid, { expectedNodeId: null });
  }

  /** The resource will run on this node, and no longer occupies another one. */
  assign(sid: string, nodeId: number): void {
    this.book(sid, null);
    this.change(sid, { nodeId, occupies: true, ...atRest });
  }

  /** The resource moves to this node. It counts on both nodes until it has arrived. */
  move(sid: string, targetNodeId: number): void {
    this.change(sid, { targetNodeId });
  }

  /** The resource no longer occupies any node. */
  release(sid: string): void {
    this.change(sid, { occupies: false, ...atRest });
  }

  private change(sid: string, changes: Partial<PlacedService>): void {
    const service = this.service(sid) ?? unplaced(sid);
    this.count(service, -1);
    const changed = { ...service, ...changes };
    this.known.set(sid, changed);
    this.count(changed, 1);
  }

  private countLoad(
    { sid, load }: PlacedService,
    nodeId: number,
    presence: Presence,
    isReserved: boolean,
    sign: 1 | -1,
  ): void {
    const bytes = load !== null && isReserved ? sign * load.maxMemoryBytes : 0;
    if (bytes !== 0) add(this.reserved, nodeId, bytes);
    const isPooled = load !== null && this.pools.size > 0 && this.pools.get(nodeId)?.add(sid, 'reserved', bytes);
    // The measured load includes a whole pool, used or not.
    const added = isPooled && this.scheduling !== 'static' ? { ...load, memoryBytes: 0, maxMemoryBytes: 0 } : load;
    this.usage.change(nodeId, added, presence, sign);
  }

  private count(service: PlacedService, sign: 1 | -1): void {
    const { nodeId, targetNodeId, occupies, running, measured } = service;
    const awaited = expectedAt(service);
    const countsAt = occupies ? nodeId : awaited;
    if (countsAt !== null) this.countLoad(service, countsAt, measured ? 'measured' : 'starting', occupies, sign);
    if (targetNodeId !== null) this.countLoad(service, targetNodeId, running ? 'arriving' : 'starting', true, sign);
    const bundle = this.rules.bundles.get(service.sid);
    if (bundle === undefined || (bundle.sids.length === 1 && bundle.separations.length === 0)) return;
    const heading = headingFor(service);
    if (heading !== null) add(countsOf(this.heading, bundle), heading, sign);
    const groups = [bundle, ...bundle.separations];
    for (const place of placesOf(service)) for (const group of groups) add(countsOf(this.present, group), place, sign);
    if (awaited !== null) for (const group of groups) add(countsOf(this.expected, group), awaited, sign);
  }
}

/** True if the node has resources of a separation that are not in the bundle itself. */
function hasOthers(counts: ReadonlyMap<Bundle | Separation, Counts>, bundle: Bundle, nodeId: number): boolean {
  return bundle.separations.some((separation) => {
    const all = counts.get(separation)?.get(nodeId) ?? 0;
    return all > (counts.get(bundle)?.get(nodeId) ?? 0);
  });
}

function expectedAt({ expectedNodeId }: PlacedService): number | null {
  return expectedNodeId ?? null;
}

/** Returns the node on which the resource will be once its move is done, or null if that is not decided. */
export function headingFor(service: PlacedService): number | null {
  return service.targetNodeId ?? (service.occupies ? service.nodeId : null);
}

function placesOf({ nodeId, targetNodeId, occupies }: PlacedService): number[] {
  const places = new Set([occupies ? nodeId : null, targetNodeId]);
  return [...places].filter((place) => place !== null);
}

function unplaced(sid: string): PlacedService {
  return {
    sid,
    nodeId: null,
    occupies: false,
    targetNodeId: null,
    running: false,
    measured: false,
    originNodeId: null,
    load: null,
    balanced: false,
  };
}

function countsOf<K>(counts: Map<K, Counts>, key: K): Counts {
  const known = counts.get(key);
  if (known !== undefined) return known;
  const fresh: Counts = new Map();
  counts.set(key, fresh);
  return fresh;
}

function add(counts: Counts, nodeId: number, difference: number): void {
  const count = (counts.get(nodeId) ?? 0) + difference;
  if (count > 0) counts.set(nodeId, count);
  else counts.delete(nodeId);
}
