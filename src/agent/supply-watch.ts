/**
 * Watches what the guests of the cluster need from this node: the storage behind their disks, and the bridges of their networks.
 * A node can have quorum and still be of no use to its guests. The load reports tell the others, and `supplies.ts` compares them.
 */

import type { BridgeSupply, StorageSupply, SupplyReport } from '../core/log/messages.js';
import { lastingS } from '../core/manager/supplies.js';
import { compareText, typeOf } from '../core/names.js';
import { type ClusterState, limits, type ServiceRecord } from '../core/state/cluster-state.js';
import type { BeaconIdentity, BridgeCondition, GuestNetworks } from '../ports/guest-networks.js';
import type { OperationResult, ResourceDriver, Supplies } from '../ports/resource-driver.js';
import type { StorageCondition, StorageWatch } from '../ports/storage-watch.js';

const gapMs = 5_000;
/** Definitions that are read at a time, since each takes up to a millisecond. */
const readAtOnce = 50;
/** A network or a pool of libvirt may have become active since. */
const readAgainMs = 600_000;
/** Storage is asked every ten seconds, and may be slow. */
const silentAfterMs = 20_000;
/** Beacons come every second. */
const deafAfterMs = 5_000;
/** A new agent reports a silent bridge after this time. It has to do so before the manager trusts its storage, after 25 s. */
const listenMs = 10_000;
/** Machines wait at most this long for a new agent's first look. That is enough to read a thousand definitions. */
const firstLookMs = 120_000;
const lastingMs = lastingS * 1_000;
/** Storage and bridges that were lost may be lost again. For this long, nothing moves back to them. */
const suspectMs = 600_000;

const nothing: Supplies = { disks: [], bridges: [] };

type Pause = NonNullable<OperationResult['paused']>;

interface Known {
  readonly definition: string;
  readonly readMs: number;
  readonly supplies: Supplies;
}

export interface SupplyPorts {
  readonly drivers: ReadonlyMap<string, ResourceDriver>;
  readonly storageWatch?: StorageWatch;
  readonly guestNetworks?: GuestNetworks;
}

export class SupplyWatch {
  readonly #ports: SupplyPorts;
  readonly #known = new Map<string, Known>();
  /** Since when no uplink of the bridge has had a carrier. */
  readonly #downSinceMs = new Map<string, number>();
  /** Since when this agent has listened on each bridge. */
  readonly #listeningSinceMs = new Map<string, number>();
  /** The time at which each storage and each bridge was last seen to be lost. */
  readonly #badMs = new Map<string, number>();
  /** The resources here that are paused, each with the reason. */
  readonly #paused = new Map<string, Pause>();
  #isReading = false;
  #hasReadAll = false;
  /** True once the storage and the bridges of all definitions have been handed to the ports. */
  #watchesAll = false;
  /** The first look ends at this time, or has ended then. Null before the first report. */
  #firstLookEndMs: number | null = null;
  #lastMs = Number.NEGATIVE_INFINITY;

  constructor(ports: SupplyPorts) {
    this.#ports = ports;
  }

  /** Looks at the next definitions, and watches what they need. */
  goOn({ services }: ClusterState, identity: BeaconIdentity, nowMs: number): void {
    const { storageWatch, guestNetworks } = this.#ports;
    if ((storageWatch ?? guestNetworks) === undefined || nowMs - this.#lastMs < gapMs) return;
    this.#lastMs = nowMs;
    for (const sid of this.#known.keys()) if (services[sid] === undefined) this.#known.delete(sid);
    for (const sid of this.#paused.keys()) if (!isLookedAt(services[sid])) this.#paused.delete(sid);
    if (!this.#isReading) this.#read(services, nowMs);
    this.#watchesAll = this.#hasReadAll;
    storageWatch?.watch(this.#needed('disks'));
    guestNetworks?.configure(identity);
    guestNetworks?.watch(this.#needed('bridges'));
    for (const condition of guestNetworks?.conditions() ?? []) this.#noteCarrier(condition, nowMs);
  }

  async #read(services: ClusterState['services'], nowMs: number): Promise<void> {
    this.#isReading = true;
    const news = Object.values(services).filter(({ sid, definition }) => {
      const known = this.#known.get(sid);
      return known?.definition !== definition || nowMs - known.readMs >= readAgainMs;
    });
    for (const service of news.slice(0, readAtOnce)) {
      const driver = this.#ports.drivers.get(typeOf(service.sid));
      const supplies = (await driver?.suppliesOf?.(service).catch(() => nothing)) ?? nothing;
      this.#known.set(service.sid, { definition: service.definition, readMs: nowMs, supplies });
    }
    this.#isReading = false;
    this.#hasReadAll = news.length <= readAtOnce;
  }

  #needed(kind: keyof Supplies): string[] {
    return sorted([...this.#known.values()].flatMap(({ supplies }) => supplies[kind]));
  }

  #noteCarrier({ bridge, uplinks }: BridgeCondition, nowMs: number): void {
    if (!this.#listeningSinceMs.has(bridge)) this.#listeningSinceMs.set(bridge, nowMs);
    const isDown = !uplinks.some(({ hasCarrier }) => hasCarrier);
    if (!isDown) this.#downSinceMs.delete(bridge);
    else if (!this.#downSinceMs.has(bridge)) this.#downSinceMs.set(bridge, nowMs);
  }

  /** Notes after each operation whether the resource is paused here. */
  notePause(sid: string, pause: Pause | undefined): void {
    if (pause === undefined) this.#paused.delete(sid);
    else this.#paused.set(sid, pause);
  }

  /** Returns what the others have to know, for the load report. */
  report(nowMs: number): { readonly supplies?: SupplyReport } {
    const { storageWatch, guestNetworks } = this.#ports;
    if ((storageWatch ?? guestNetworks) === undefined) return {};
    const storage = this.#storage(nowMs).slice(0, limits.supplies);
    const bridges = this.#bridges(nowMs).slice(0, limits.supplies);
    const [halted, paused] = [this.#pausedBy('storage'), this.#pausedBy('other')];
    const pauses = { ...(halted.length > 0 && { halted }), ...(paused.length > 0 && { paused }) };
    return { supplies: { storage, bridges, ...pauses, ...(this.#isLooking(storage, nowMs) && { isLooking: true }) } };
  }

  /** True until this agent knows for the first time whether each storage and each bridge works. */
  #isLooking(reported: readonly StorageSupply[], nowMs: number): boolean {
    this.#firstLookEndMs ??= nowMs + firstLookMs;
    if (nowMs >= this.#firstLookEndMs) return false;
    const { storageWatch, guestNetworks } = this.#ports;
    const [disks, bridges] = [storageWatch?.conditions(), guestNetworks?.conditions()];
    const isDiskKnown = (path: string): boolean =>
      disks === undefined || reported.some(({ place }) => place === disks.get(path)?.place);
    const isBridgeKnown = (name: string): boolean =>
      bridges?.some((each) => each.bridge === name && !this.#hasJustBegun(each, nowMs)) ?? true;
    const isDone =
      this.#watchesAll && this.#needed('disks').every(isDiskKnown) && this.#needed('bridges').every(isBridgeKnown);
    if (isDone) this.#firstLookEndMs = nowMs;
    return !isDone;
  }

  /** True if this agent has not listened on the bridge for long enough to say that nobody is heard. */
  #hasJustBegun({ bridge, heardMs }: BridgeCondition, nowMs: number): boolean {
    return heardMs.size === 0 && nowMs - (this.#listeningSinceMs.get(bridge) ?? nowMs) < listenMs;
  }

  #pausedBy(reason: Pause): string[] {
    return [...this.#paused].flatMap(([sid, pause]) => (pause === reason ? sid : [])).slice(0, limits.services);
  }

  #storage(nowMs: number): StorageSupply[] {
    const places = new Map<string, StorageCondition>();
    const pathsOf = new Map<string, Set<string>>();
    for (const [path, condition] of this.#ports.storageWatch?.conditions() ?? []) {
      places.set(condition.place, condition);
      pathsOf.set(condition.place, (pathsOf.get(condition.place) ?? new Set()).add(path));
    }
    return [...places.values()].flatMap((condition): StorageSupply[] => {
      const silentMs = silenceOf(condition, nowMs);
      if (silentMs === null) return [];
      const { place, error, answeredMs } = condition;
      const isSilent = silentMs >= silentAfterMs;
      // This agent has only begun to ask.
      if (answeredMs === null && !isSilent) return [];
      const paths = pathsOf.get(place);
      const users = this.#usersOf(place, silentMs >= lastingMs, isSilent, nowMs, ({ disks }) =>
        disks.some((disk) => paths?.has(disk)),
      );
      return [{ place, silentS: isSilent ? seconds(silentMs) : 0, error: isSilent ? error : null, ...users }];
    });
  }

  #bridges(nowMs: number): BridgeSupply[] {
    return (this.#ports.guestNetworks?.conditions() ?? []).flatMap((condition): BridgeSupply[] => {
      const { bridge, uplinks, heardMs } = condition;
      // A private bridge has no uplink. If others were heard on it, it has lost its card.
      if (uplinks.length === 0 && heardMs.size === 0) return [];
      if (this.#hasJustBegun(condition, nowMs)) return [];
      const heardAgoMs = heardMs.size === 0 ? null : Math.max(0, nowMs - Math.max(...heardMs.values()));
      const downS = this.#downS(condition, nowMs);
      const deafS = heardAgoMs === null ? null : heardAgoMs < deafAfterMs ? 0 : seconds(heardAgoMs);
      const isBad = Math.max(downS, deafS ?? 0) * 1_000 >= lastingMs;
      const isWell = downS === 0 && deafS === 0;
      const users = this.#usersOf(bridge, isBad, !isWell, nowMs, ({ bridges }) => bridges.includes(bridge));
      return [{ bridge, downS, deafS, ...users }];
    });
  }

  /** Returns for how long the bridge has had no uplink. Carriers are read only now and then, but each beacon proves an uplink. */
  #downS({ bridge, uplinks, heardMs }: BridgeCondition, nowMs: number): number {
    const sinceMs = this.#downSinceMs.get(bridge);
    if (sinceMs === undefined || uplinks.some(({ hasCarrier }) => hasCarrier)) return 0;
    const workedMs = Math.max(sinceMs, ...heardMs.values());
    const isBack = workedMs > sinceMs && nowMs - workedMs < deafAfterMs;
    return isBack ? 0 : Math.max(1, seconds(nowMs - workedMs));
  }

  /**
   * Returns the resources that need a storage or a bridge, unless it has been well for a while.
   * @param isBad the trouble has lasted for so long that the next one may follow soon
   */
  #usersOf(
    name: string,
    isBad: boolean,
    isLost: boolean,
    nowMs: number,
    uses: (supplies: Supplies) => boolean,
  ): Pick<StorageSupply, 'sids' | 'isSuspect'> {
    if (isBad) this.#badMs.set(name, nowMs);
    const badMs = this.#badMs.get(name);
    const isSuspect = badMs !== undefined && nowMs - badMs < suspectMs;
    if (!isLost && !isSuspect) return { sids: [] };
    const sids = [...this.#known].flatMap(([sid, { supplies }]) => (uses(supplies) ? sid : []));
    return isLost ? { sids } : { sids, isSuspect: true };
  }

  /** Says as a sentence what is not watched; null if all is. */
  get problem(): string | null {
    const { storageWatch } = this.#ports;
    if (storageWatch === undefined) return null;
    const isUnreachable = [...storageWatch.conditions().values()].some(({ error }) => error?.startsWith('connect '));
    if (isUnreachable) {
      return "nobody sees whether the storage of guests hangs, because holdfast-probe does not run: run 'systemctl enable --now holdfast-probe.socket'";
    }
    const { length } = storageWatch.leftOut;
    return length === 0
      ? null
      : `nobody sees whether ${length} disks of guests hang, because they are on too many devices: watch them in another way`;
  }

  close(): void {
    this.#ports.storageWatch?.close();
    this.#ports.guestNetworks?.close();
  }
}

/** Nobody would notice that a service goes on while it is ignored or frozen. */
function isLookedAt(service: ServiceRecord | undefined): boolean {
  return service !== undefined && service.state !== 'ignored' && service.state !== 'freeze';
}

/** Returns for how long the storage has not answered; null if nobody has asked it. */
function silenceOf({ answeredMs, watchedMs }: StorageCondition, nowMs: number): number | null {
  return watchedMs === null ? null : Math.max(0, nowMs - Math.max(answeredMs ?? 0, watchedMs));
}

function seconds(ms: number): number {
  return Math.round(ms / 1_000);
}

function sorted(texts: readonly string[]): string[] {
  return [...new Set(texts)].sort(compareText);
}
