/**
 * Monitors what the cluster's resources need from this node: the storage and the bridges of VMs, and the links of
 * floating IP addresses. A node can be quorate and still degraded. The load reports carry the results to the other nodes, and
 * `status/health.ts` compares them.
 */

import { loadsOf, type Peers } from '../../core/log/membership.js';
import { lastingS, subnetLastingS } from '../../core/manager/health/faults.js';
import { compareText, typeOf } from '../../core/names.js';
import type { CompiledRules } from '../../core/placement/rules.js';
import { type Problem, problem } from '../../core/problem.js';
import type { BridgeHealth, HealthReport, StorageHealth } from '../../core/protocol/messages.js';
import { type ClusterState, limits, type ServiceRecord } from '../../core/state/cluster-state.js';
import { wholeSeconds } from '../../core/text.js';
import type { BeaconIdentity, BridgeCondition, GuestNetworks } from '../../ports/guest-networks.js';
import type { HealthNeeds, OperationResult, ResourceDriver } from '../../ports/resource-driver.js';
import type { StorageCondition, StorageWatch } from '../../ports/storage-watch.js';
import { storageLimits } from '../../wire/codec.js';
import { awaitsProvider, mayRunOn, runsOn } from './needs.js';
import { NetworkWatch } from './network-watch.js';

const gapMs = 5_000;
/** The polling interval for changes, which also rate-limits the reports of a flapping link. */
const changeGapMs = 1_000;
/** The batch size for parsing definitions, since each takes up to a millisecond. */
const readAtOnce = 50;
/** A libvirt network or pool may have become active in the meantime. */
const readAgainMs = 600_000;
/** Storage is probed every ten seconds, and may be slow. */
const silentAfterMs = 20_000;
/** VMs wait at most this long for a new agent's first probe. That is enough to read a thousand definitions. */
const firstProbeMs = 120_000;
const lastingMs = lastingS * 1_000;
/** Storage and bridges that have failed may fail again, so nothing fails back to them for this long. */
const suspectMs = 600_000;

const nothing: HealthNeeds = { disks: [], bridges: [] };

type Pause = NonNullable<OperationResult['paused']>;

interface Known {
  /** Its definition, or what its driver has in place of that. */
  readonly version: unknown;
  readonly readMs: number;
  readonly supplies: HealthNeeds;
  /** Null unless it is a floating IP. */
  readonly address: string | null;
}

export interface HealthPorts {
  readonly drivers: ReadonlyMap<string, ResourceDriver>;
  readonly storageWatch?: StorageWatch;
  readonly guestNetworks?: GuestNetworks;
}

/** What the agent knows about its node's place in the cluster. */
export interface Surroundings {
  readonly nodeName: string;
  /** Called only if a resource needs storage or a network. */
  readonly rules: () => CompiledRules;
  readonly peers: Peers;
  /** This agent has not caught up in a view yet, so there may be VMs that it does not know. */
  readonly isBehind?: boolean;
}

/** A disk that this node has probed, with the resources that use it. */
interface Tried {
  readonly condition: StorageCondition;
  readonly sids: readonly string[];
}

export class HealthWatch {
  readonly #ports: HealthPorts;
  readonly #known = new Map<string, Known>();
  readonly #networks = new NetworkWatch();
  /** When each storage and each bridge was last seen failing. */
  readonly #badMs = new Map<string, number>();
  /** The resources here that are paused, each with the reason. */
  readonly #paused = new Map<string, Pause>();
  /**
   * The resources that were last seen not running here. After `virsh migrate`, the log takes a while to reflect that.
   */
  readonly #gone = new Set<string>();
  /** The storage locations that some node has been able to read. */
  readonly #readable = new Set<string>();
  /** By resource, the last time at which it waited for another one to provide its disks here; infinite while it does. */
  readonly #awaitedMs = new Map<string, number>();
  /** The resources that a strict rule keeps off this node. */
  #forbidden: ReadonlySet<string> = new Set();
  #services: ClusterState['services'] = {};
  #isReading = false;
  #hasReadAll = false;
  /** The definitions that were read last come from a log that may be stale. */
  #isBehind = false;
  /** True once the storage and the bridges of all definitions have been handed to the ports. */
  #watchesAll = false;
  /** When the first probe ends, or ended. Null before the first report. */
  #firstProbeEndMs: number | null = null;
  #rejoinedMs = Number.NEGATIVE_INFINITY;
  #lastMs = Number.NEGATIVE_INFINITY;
  /** When `advance` last got to its end. */
  #advancedMs = Number.NEGATIVE_INFINITY;
  /** The `#outline` of the last report; null before the first one. */
  #reported: string | null = null;
  #hasFault = false;
  #comparedMs = Number.NEGATIVE_INFINITY;

  constructor(ports: HealthPorts) {
    this.#ports = ports;
  }

  /**
   * Reads the next definitions, and monitors what they need.
   * @param surroundings called only every few seconds
   */
  advance(
    { services }: ClusterState,
    identity: BeaconIdentity,
    nowMs: number,
    surroundings?: () => Surroundings,
  ): void {
    const { storageWatch, guestNetworks } = this.#ports;
    this.#services = services;
    if ((storageWatch ?? guestNetworks) === undefined) return;
    if (nowMs - this.#lastMs < gapMs) {
      // A new VM may be sent here at once, unless the others know that it needs what this node has lost.
      if (this.#hasFault && !this.#isReading) this.#read(services, nowMs);
      return;
    }
    this.#lastMs = nowMs;
    for (const bySid of [this.#known, this.#awaitedMs, this.#gone]) {
      for (const sid of bySid.keys()) if (services[sid] === undefined) bySid.delete(sid);
    }
    for (const sid of this.#paused.keys()) if (!isMonitored(services[sid])) this.#paused.delete(sid);
    const around = surroundings?.();
    if (!this.#isReading) this.#read(services, nowMs);
    const wasBehind = this.#isBehind;
    this.#isBehind = around?.isBehind === true;
    if (wasBehind) this.#firstProbeEndMs = null;
    this.#watchesAll = this.#hasReadAll && !wasBehind && !this.#isBehind;
    if (around !== undefined) this.#takeIn(around, identity.localNodeId, nowMs);
    this.#watchDisks(identity.localNodeId);
    guestNetworks?.configure(identity);
    guestNetworks?.watch(
      this.#needed('bridges'),
      [...this.#known.values()].flatMap(({ address }) => address ?? []),
    );
    this.#networks.note(guestNetworks?.conditions() ?? [], nowMs);
    this.#advancedMs = nowMs;
  }

  #takeIn({ nodeName: name, rules, peers }: Surroundings, nodeId: number, nowMs: number): void {
    const forbidden = new Set<string>();
    let compiled: CompiledRules | undefined;
    for (const [sid, { supplies }] of this.#known) {
      const service = this.#services[sid];
      if (service === undefined || supplies.disks.length + supplies.bridges.length === 0) continue;
      compiled ??= rules();
      if (!mayRunOn(service, { nodeId, name }, compiled)) forbidden.add(sid);
      if (awaitsProvider(service, nodeId, this.#services)) this.#awaitedMs.set(sid, Number.POSITIVE_INFINITY);
      else if ((this.#awaitedMs.get(sid) ?? 0) > nowMs) this.#awaitedMs.set(sid, nowMs);
    }
    this.#forbidden = forbidden;
    const watched = new Set([...(this.#ports.storageWatch?.conditions().values() ?? [])].map(({ place }) => place));
    for (const { supplies } of loadsOf(peers, nowMs).values()) {
      for (const { place, isRead } of supplies?.storage ?? []) if (isRead) this.#readable.add(place);
    }
    for (const place of this.#readable) if (!watched.has(place)) this.#readable.delete(place);
  }

  #watchDisks(selfId: number): void {
    const users = this.#usersBy('disks');
    const runsHere = (sid: string): boolean => {
      const service = this.#services[sid];
      return service !== undefined && runsOn(service, selfId) && !this.#gone.has(sid);
    };
    // This is called before each read, so it must use the latest state.
    const isInUse = (disk: string): boolean => users.get(disk)?.some(runsHere) ?? false;
    const disks = this.#needed('disks');
    this.#ports.storageWatch?.watch([...disks.filter(isInUse), ...disks.filter((disk) => !isInUse(disk))], isInUse);
  }

  async #read(services: ClusterState['services'], nowMs: number): Promise<void> {
    this.#isReading = true;
    const driverOf = ({ sid }: ServiceRecord) => this.#ports.drivers.get(typeOf(sid));
    const subnetOf = (service: ServiceRecord): string | null => driverOf(service)?.subnetOf?.(service) ?? null;
    const versionOf = (service: ServiceRecord): unknown =>
      subnetOf(service) ?? driverOf(service)?.guests?.versionOfNeeds(service);
    const unread = Object.values(services).filter((service) => {
      const known = this.#known.get(service.sid);
      return known === undefined || known.version !== versionOf(service) || nowMs - known.readMs >= readAgainMs;
    });
    for (const service of unread.slice(0, readAtOnce)) {
      const [subnet, version] = [subnetOf(service), versionOf(service)];
      const ofGuest = await driverOf(service)
        ?.guests?.healthNeedsOf(service)
        .catch(() => nothing);
      const supplies = subnet === null ? (ofGuest ?? nothing) : { disks: [], bridges: [subnet] };
      this.#known.set(service.sid, {
        version,
        readMs: nowMs,
        supplies,
        address: driverOf(service)?.addressOf?.(service) ?? null,
      });
    }
    this.#isReading = false;
    this.#hasReadAll = unread.length <= readAtOnce;
  }

  #needed(kind: keyof HealthNeeds): string[] {
    return sorted([...this.#known.values()].flatMap(({ supplies }) => supplies[kind]));
  }

  /** Returns the resources that use each disk, or each bridge. */
  #usersBy(kind: keyof HealthNeeds): ReadonlyMap<string, readonly string[]> {
    const users = new Map<string, string[]>();
    for (const [sid, { supplies }] of this.#known) {
      for (const name of supplies[kind]) if (!users.get(name)?.push(sid)) users.set(name, [sid]);
    }
    return users;
  }

  /** Records after each operation whether the resource is paused here, or gone. */
  noteResult(sid: string, { outcome, paused }: Pick<OperationResult, 'outcome' | 'paused'>): void {
    if (outcome === 'running' && paused !== undefined) this.#paused.set(sid, paused);
    else this.#paused.delete(sid);
    if (outcome === 'stopped' && this.#known.has(sid)) this.#gone.add(sid);
    else if (outcome === 'running') this.#gone.delete(sid);
  }

  /** The node may have been paused, with its clock: what worked a second ago by that clock may have failed long since. */
  noteRejoin(nowMs: number): void {
    this.#rejoinedMs = nowMs;
  }

  /** Returns the health part of the load report. */
  report(nowMs: number): { readonly supplies?: HealthReport } {
    const { storageWatch, guestNetworks } = this.#ports;
    if ((storageWatch ?? guestNetworks) === undefined) return {};
    this.#reported = this.#outline(nowMs);
    const storage = faultsFirst(this.#storage(nowMs));
    const bridges = faultsFirst(this.#bridges(nowMs));
    const [halted, paused] = [this.#pausedBy('storage'), this.#pausedBy('other')];
    const pauses = { ...(halted.length > 0 && { halted }), ...(paused.length > 0 && { paused }) };
    // While `advance` keeps throwing, the storage and networks of new definitions are missing from the report.
    const isLooking = this.#isProbing(nowMs) || this.#isRechecking(nowMs) || nowMs - this.#advancedMs > 3 * gapMs;
    return { supplies: { storage, bridges, ...pauses, ...(isLooking && { isLooking: true }) } };
  }

  /**
   * True if something has failed, recovered, paused or resumed since the last report. That cannot wait for the next
   * periodic one: the manager compares the reports of all nodes, and would move a VM based on a mix of old and new
   * facts.
   */
  hasChanged(nowMs: number): boolean {
    if (this.#reported === null || nowMs - this.#comparedMs < changeGapMs) return false;
    this.#comparedMs = nowMs;
    this.#networks.note(this.#ports.guestNetworks?.conditions() ?? [], nowMs);
    return this.#outline(nowMs) !== this.#reported;
  }

  /** Returns what works and what does not, without the durations, which change all the time. */
  #outline(nowMs: number): string {
    const { storageWatch, guestNetworks } = this.#ports;
    const failing = [...(storageWatch?.conditions() ?? [])].flatMap(([disk, condition]) =>
      works(condition, nowMs) ? [] : disk,
    );
    const lost: string[] = [];
    const bridges = (guestNetworks?.conditions() ?? []).map((condition) => {
      const state = this.#networks.stateOf(condition, nowMs);
      if (state !== null && isLost(state)) lost.push(condition.bridge);
      const isDue = state?.device !== undefined && state.downS >= subnetLastingS;
      return state && [condition.bridge, state.downS === 0, state.deafS === 0, isDue];
    });
    this.#hasFault = failing.length + lost.length > 0;
    const faults = [this.#withUsers('disks', failing), this.#withUsers('bridges', lost)];
    return JSON.stringify([faults, bridges, [...this.#paused], this.#isRechecking(nowMs)]);
  }

  #withUsers(kind: keyof HealthNeeds, names: readonly string[]): unknown[] {
    const users = names.length > 0 ? this.#usersBy(kind) : undefined;
    return names.map((name) => [name, users?.get(name)]);
  }

  /** True until every storage and bridge has been probed once, or has turned out not to be monitored. */
  #isProbing(nowMs: number): boolean {
    this.#firstProbeEndMs ??= nowMs + firstProbeMs;
    const leftMs = this.#firstProbeEndMs - nowMs;
    if (leftMs <= 0) return false;
    // A monitor that fails to start gets as long as storage that does not answer.
    const hasRetried = firstProbeMs - leftMs >= silentAfterMs;
    const { storageWatch, guestNetworks } = this.#ports;
    const [disks, bridges] = [storageWatch?.conditions(), guestNetworks?.conditions()];
    const leftOut = new Set(storageWatch?.leftOut);
    const isDiskKnown = (disk: string): boolean =>
      disks === undefined ||
      leftOut.has(disk) ||
      isTried(disks.get(disk), nowMs) ||
      (hasRetried && lacksMonitor(disks.get(disk)));
    const isBridgeKnown = (name: string): boolean =>
      bridges?.some((each) => each.bridge === name && !this.#networks.hasJustBegun(each, nowMs)) ?? true;
    const isDone =
      this.#watchesAll && this.#needed('disks').every(isDiskKnown) && this.#needed('bridges').every(isBridgeKnown);
    if (isDone) this.#firstProbeEndMs = nowMs;
    return !isDone;
  }

  /** True while a storage or a network counts as healthy only because it was so before this node rejoined. */
  #isRechecking(nowMs: number): boolean {
    if (nowMs - this.#rejoinedMs >= silentAfterMs) return false;
    const { storageWatch, guestNetworks } = this.#ports;
    const isOld = (disk: StorageCondition): boolean => works(disk, nowMs) && (disk.answeredMs ?? 0) < this.#rejoinedMs;
    const isUnheard = (bridge: BridgeCondition): boolean =>
      this.#networks.isUnheardSince(bridge, this.#rejoinedMs, nowMs);
    return (
      [...(storageWatch?.conditions().values() ?? [])].some(isOld) ||
      (guestNetworks?.conditions() ?? []).some(isUnheard)
    );
  }

  #pausedBy(reason: Pause): string[] {
    return [...this.#paused].flatMap(([sid, pause]) => (pause === reason ? sid : [])).slice(0, limits.services);
  }

  #storage(nowMs: number): StorageHealth[] {
    const users = this.#usersBy('disks');
    // The volumes of a group may be on different disks, so one place can have several conditions.
    const places = new Map<string, Tried[]>();
    for (const [disk, condition] of this.#ports.storageWatch?.conditions() ?? []) {
      if (!isTried(condition, nowMs)) continue;
      const tried = { condition, sids: users.get(disk) ?? [] };
      if (!places.get(condition.place)?.push(tried)) places.set(condition.place, [tried]);
    }
    return [...places].flatMap(([place, disks]) => this.#storageAt(place, disks, nowMs) ?? []);
  }

  /** Returns null if the storage is known neither to work nor to be faulty here. */
  #storageAt(place: string, disks: readonly Tried[], nowMs: number): StorageHealth | null {
    const faults = disks.flatMap(({ condition, sids }) =>
      sids.flatMap((sid) => {
        const silentMs = this.#faultMs(condition, sid, nowMs);
        const isSilent = silentMs >= silentAfterMs;
        return isSilent ? { sid, silentMs, error: condition.error } : [];
      }),
    );
    const locks = disks[0]?.condition.locks;
    const named = { place: place.slice(0, storageLimits.pathCharacters), ...(locks && { locks }) };
    const [worst] = [...faults].sort((a, b) => b.silentMs - a.silentMs);
    if (worst !== undefined) {
      const users = this.#usersOf(
        place,
        worst.silentMs >= lastingMs,
        true,
        nowMs,
        faults.map(({ sid }) => sid),
      );
      return { ...named, silentS: wholeSeconds(worst.silentMs), error: worst.error, ...users };
    }
    if (!disks.some(({ condition }) => works(condition, nowMs))) return null;
    const users = this.#usersOf(
      place,
      false,
      false,
      nowMs,
      disks.flatMap(({ sids }) => sids),
    );
    return { ...named, silentS: 0, error: null, isRead: true, ...users };
  }

  /** Returns how long the storage has been faulty, as far as the resource is concerned. */
  #faultMs(condition: StorageCondition, sid: string, nowMs: number): number {
    if (condition.refusal !== undefined && !this.#readable.has(condition.place)) return 0;
    const silentMs = silenceOf(condition, nowMs) ?? 0;
    // An inactive volume returns errors, but never hangs.
    const awaitedMs = condition.error === null ? undefined : this.#awaitedMs.get(sid);
    return awaitedMs === undefined ? silentMs : Math.min(silentMs, nowMs - awaitedMs);
  }

  #bridges(nowMs: number): BridgeHealth[] {
    const users = this.#usersBy('bridges');
    return (this.#ports.guestNetworks?.conditions() ?? []).flatMap((condition): BridgeHealth[] => {
      const state = this.#networks.stateOf(condition, nowMs);
      if (state === null) return [];
      const { bridge } = condition;
      const { downS, deafS, isSettling } = state;
      const isBad = Math.max(downS, isSettling ? 0 : (deafS ?? 0)) >= lastingS;
      return [{ bridge, ...state, ...this.#usersOf(bridge, isBad, isLost(state), nowMs, users.get(bridge) ?? []) }];
    });
  }

  /**
   * Returns the resources that need a storage or a bridge, unless it has been healthy for a while. This includes those
   * that may not run here, because a rule change can send them here at once.
   * @param isBad the fault has lasted long enough that another may follow soon
   */
  #usersOf(
    name: string,
    isBad: boolean,
    isFailing: boolean,
    nowMs: number,
    users: readonly string[],
  ): Pick<StorageHealth, 'sids' | 'isSuspect' | 'isUnused'> {
    if (isBad) this.#badMs.set(name, nowMs);
    const badMs = this.#badMs.get(name);
    const isSuspect = badMs !== undefined && nowMs - badMs < suspectMs;
    if (!isFailing && !isSuspect) return { sids: [] };
    const sids = [...new Set(users)];
    if (!isFailing) return { sids, isSuspect: true };
    return sids.every((sid) => this.#forbidden.has(sid)) ? { sids, isUnused: true } : { sids };
  }

  /** Describes what is not monitored; null if everything is. */
  get problem(): Problem | null {
    const { storageWatch } = this.#ports;
    if (storageWatch === undefined) return null;
    const conditions = [...storageWatch.conditions()];
    if (conditions.some(([, { error }]) => error?.startsWith('connect '))) {
      return problem(
        'VM storage is not monitored because holdfast-probe is not running',
        "run 'systemctl enable --now holdfast-probe.socket'",
      );
    }
    const users = this.#usersBy('disks');
    const isNeeded = (disk: string): boolean =>
      users.get(disk)?.some((sid) => !this.#forbidden.has(sid) && (this.#awaitedMs.get(sid) ?? 0) <= this.#lastMs) ??
      false;
    for (const [disk, condition] of conditions) {
      if (!isNeeded(disk)) continue;
      const { place, refusal, error } = condition;
      if (lacksMonitor(condition)) {
        return problem(
          `the storage ${place} is not monitored on this node (${error})`,
          'install the package qemu-utils',
        );
      }
      if (refusal === undefined || this.#readable.has(place)) continue;
      return problem(
        `the storage ${place} is not monitored, because no node has been able to read it (${refusal})`,
        'check the storage and its permissions',
      );
    }
    const { length } = storageWatch.leftOut.filter(isNeeded);
    if (length === 0) return null;
    return problem(
      `${length} VM disks are not monitored on this node, because it monitors at most ${limits.supplies} storage locations`,
      'consolidate the disks into fewer volume groups or file systems',
    );
  }

  close(): void {
    this.#ports.storageWatch?.close();
    this.#ports.guestNetworks?.close();
  }
}

/** An ignored or frozen resource is not monitored, so a resume would go unnoticed. */
function isMonitored(service: ServiceRecord | undefined): boolean {
  return service !== undefined && service.state !== 'ignored' && service.state !== 'freeze';
}

/** Returns how long the storage has not answered; null if it has not been probed. */
function silenceOf({ answeredMs, watchedMs }: StorageCondition, nowMs: number): number | null {
  return watchedMs === null ? null : Math.max(0, nowMs - Math.max(answeredMs ?? 0, watchedMs));
}

/** False while the first probe is pending. */
function isTried(condition: StorageCondition | undefined, nowMs: number): boolean {
  if (condition === undefined) return false;
  const { answeredMs, isAbsent, refusal } = condition;
  const silentMs = silenceOf(condition, nowMs);
  if (silentMs === null) return isAbsent === true;
  return silentMs >= silentAfterMs || (answeredMs !== null && refusal === undefined);
}

/** True if the program that reads the storage could not be started, or has ended. */
function lacksMonitor(condition: StorageCondition | undefined): boolean {
  return condition?.watchedMs === null && condition.error !== null;
}

function works(condition: StorageCondition, nowMs: number): boolean {
  return !condition.isAbsent && (silenceOf(condition, nowMs) ?? silentAfterMs) < silentAfterMs;
}

/** Truncates a list to what fits into a report. */
function faultsFirst<Item extends StorageHealth | BridgeHealth>(supplies: readonly Item[]): readonly Item[] {
  if (supplies.length <= limits.supplies) return supplies;
  return [...supplies].sort((a, b) => b.sids.length - a.sids.length).slice(0, limits.supplies);
}

function sorted(texts: readonly string[]): string[] {
  return [...new Set(texts)].sort(compareText);
}

function isLost({ downS, deafS }: Pick<BridgeHealth, 'downS' | 'deafS'>): boolean {
  return downS > 0 || deafS !== 0;
}
