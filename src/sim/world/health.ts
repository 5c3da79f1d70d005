/**
 * The storage and the network that the VMs of a simulated cluster need, as seen from each node. `SimDriver` asks here
 * how they affect an operation, and the agents get ports that see them as on a real node.
 */

import type { BridgeCondition, GuestNetworks } from '../../ports/guest-networks.js';
import type { StorageCondition, StorageWatch } from '../../ports/storage-watch.js';
import type { OperationCall, ResourceFault } from './resource-faults.js';
import type { Timeline, VirtualClock } from './time.js';

/** `sticks`: it hangs, and what waits for it cannot even be killed. */
export type StorageState = 'works' | 'fails' | 'hangs' | 'sticks';
/** `mute`: the link is up, and the switch forwards nothing. */
export type UplinkState = 'works' | 'unplugged' | 'mute';

export const storages = ['/srv/a', '/srv/b'] as const;
export type StorageName = (typeof storages)[number];
const bridge = 'br0';
/** The floating IP addresses use the same uplink as the VMs. */
export const subnet = '192.0.2.0/24';
/** The kernel may deliver the last writes of a killed VM for this long. */
const lateWritesMs = 120_000;
/** Agents poll their links at least this often. */
const pollMs = 7_000;

interface Since<State> {
  readonly state: State;
  readonly sinceMs: number;
  /** It has not worked since then; null: it works. */
  readonly badSinceMs: number | null;
}

const well = { state: 'works', sinceMs: Number.NEGATIVE_INFINITY, badSinceMs: null } as const;

interface Arrival {
  /** An agent ran on the target at that moment. */
  readonly isAttended: boolean;
}

/** The part of a node that its ports need. */
export interface Viewer {
  readonly nodeId: number;
  readonly clock: VirtualClock;
  /** The nodes whose agents send beacons now. */
  readonly senders: () => readonly number[];
}

export class SimHealth {
  readonly #timeline: Timeline;
  readonly #storage = new Map<string, Since<StorageState>>();
  readonly #uplinks = new Map<number, Since<UplinkState>>();
  readonly #carriers = new Map<number, Since<Exclude<UplinkState, 'mute'>>>();
  readonly #flappingSinceMs = new Map<number, number>();
  readonly #linkUps = new Map<number, number>();
  /**
   * When each node last listened on its bridge while no other node was sending beacons. It cannot distinguish that from
   * a fault.
   */
  readonly aloneMs = new Map<number, number>();
  /** VMs that have arrived paused, and that their node has not resumed yet. */
  readonly suspended = new Map<string, Arrival>();

  constructor(timeline: Timeline) {
    this.#timeline = timeline;
  }

  setStorage(nodeId: number, name: StorageName, state: StorageState): void {
    const before = this.storage(nodeId, name);
    if (before.state !== state) this.#storage.set(`${nodeId} ${name}`, this.#next(before, state));
  }

  setUplink(nodeId: number, state: UplinkState): void {
    const before = this.uplink(nodeId);
    if (before.state === state) return;
    this.#uplinks.set(nodeId, this.#next(before, state));
    const carrier = state === 'mute' ? 'works' : state;
    const had = this.carrier(nodeId);
    if (carrier !== had.state) this.#carriers.set(nodeId, this.#next(had, carrier));
    if (state === 'unplugged' && this.#timeline.nowMs - had.sinceMs > pollMs)
      this.#flappingSinceMs.set(nodeId, this.#timeline.nowMs);
    if (before.state === 'unplugged') this.#linkUps.set(nodeId, (this.#linkUps.get(nodeId) ?? 0) + 1);
  }

  #next<State extends string>({ badSinceMs }: Since<State>, state: State): Since<State> {
    const { nowMs } = this.#timeline;
    return { state, sinceMs: nowMs, badSinceMs: state === 'works' ? null : (badSinceMs ?? nowMs) };
  }

  storage(nodeId: number, name: StorageName): Since<StorageState> {
    return this.#storage.get(`${nodeId} ${name}`) ?? well;
  }

  uplink(nodeId: number): Since<UplinkState> {
    return this.#uplinks.get(nodeId) ?? well;
  }

  /** The uplink as far as its carrier shows it. */
  carrier(nodeId: number): Since<Exclude<UplinkState, 'mute'>> {
    return this.#carriers.get(nodeId) ?? well;
  }

  /** Returns how long the node has had no carrier, apart from moments that a poll may miss; 0 if it has one now. */
  withoutCarrierMs(nodeId: number): number {
    const sinceMs = this.#flappingSinceMs.get(nodeId);
    return sinceMs === undefined || this.carrier(nodeId).state === 'works' ? 0 : this.#timeline.nowMs - sinceMs;
  }

  /** Returns how long the node has had everything that the resource needs; 0 if it lacks something now. */
  healthyForMs(sid: string, nodeId: number): number {
    const needs: Since<string>[] = needsStorageAndNetwork(sid)
      ? [this.storage(nodeId, storageOf(sid)), this.uplink(nodeId)]
      : [];
    if (isFloatingIp(sid)) needs.push(this.carrier(nodeId));
    const sinceMs = needs.map((each) => (each.state === 'works' ? each.sinceMs : this.#timeline.nowMs));
    return this.#timeline.nowMs - Math.max(...sinceMs);
  }

  // ---- operations ----

  isPausedOnError(sid: string, nodeId: number): boolean {
    return needsStorageAndNetwork(sid) && this.storage(nodeId, storageOf(sid)).state === 'fails';
  }

  /** Returns how the storage affects an operation, as the real VM driver would report it. */
  faultOf({ sid, operation, nodeId, runs }: Omit<OperationCall, 'targetId'>): ResourceFault | null {
    const { state } = this.storage(nodeId, storageOf(sid));
    if (!needsStorageAndNetwork(sid) || state === 'works' || operation === 'monitor') return null;
    const detail = 'simulated: its disk does not answer';
    if (operation === 'start') return { kind: 'fail', permanent: true, detail };
    if (operation === 'migrate') return state === 'fails' ? null : { kind: 'fail', detail };
    if (!runs) return null;
    return state === 'sticks' ? { kind: 'fail', detail } : { kind: 'killed', waitMs: lateWritesMs };
  }

  // ---- what agents see ----

  storageWatch({ nodeId, clock }: Viewer): StorageWatch {
    const beganMs = clock.bootMs();
    /** The clock of a paused node stands still, so its agent cannot date a fault further back than its last good read. */
    const goodMs = new Map<StorageName, number>();
    const condition = (place: StorageName): StorageCondition => {
      const { state, badSinceMs } = this.storage(nodeId, place);
      const nowMs = clock.bootMs();
      if (badSinceMs === null) goodMs.set(place, nowMs);
      const lastMs = Math.max(
        nowMs - (this.#timeline.nowMs - (badSinceMs ?? this.#timeline.nowMs)),
        goodMs.get(place) ?? -1,
      );
      // There were no reads before this agent started.
      const answeredMs = lastMs < beganMs ? null : lastMs;
      return { place, answeredMs, watchedMs: beganMs, error: state === 'fails' ? 'EIO' : null };
    };
    return {
      watch: () => undefined,
      conditions: () => new Map(storages.map((place) => [`${place}/disk`, condition(place)])),
      leftOut: [],
      close: () => undefined,
    };
  }

  guestNetworks({ nodeId, clock, senders }: Viewer): GuestNetworks {
    const heardMs = new Map<number, number>();
    const beganMs = clock.bootMs();
    /** Beacons arrive continuously, not only when the agent polls. */
    const lastHeardMs = (other: number): number => {
      const { nowMs } = this.#timeline;
      const endsMs = [nodeId, other].map((each) => this.uplink(each).badSinceMs ?? nowMs);
      return clock.bootMs() - (nowMs - Math.min(...endsMs));
    };
    const uplinksNow = () => [
      { name: 'eth1', hasCarrier: this.carrier(nodeId).state === 'works', linkUps: this.#linkUps.get(nodeId) ?? 0 },
    ];
    let subnets: BridgeCondition[] = [];
    return {
      configure: () => undefined,
      // As on a real node, the carrier of a subnet is as old as the last poll.
      watch: (names) => {
        const link = { device: 'eth1', exists: true, uplinks: uplinksNow(), isCarrierOnly: true } as const;
        subnets = names.includes(subnet) ? [{ bridge: subnet, ...link, heardMs: new Map() }] : [];
      },
      conditions: () => {
        if (senders().every((other) => other === nodeId)) this.aloneMs.set(nodeId, this.#timeline.nowMs);
        for (const other of senders()) {
          const atMs = lastHeardMs(other);
          if (other !== nodeId && atMs > (heardMs.get(other) ?? beganMs)) heardMs.set(other, atMs);
        }
        return [{ bridge, exists: true, uplinks: uplinksNow(), heardMs }, ...subnets];
      },
      close: () => undefined,
    };
  }
}

/** Only VMs have disks and a network that are monitored. */
export function needsStorageAndNetwork(sid: string): boolean {
  return sid.startsWith('vm:');
}

export function isFloatingIp(sid: string): boolean {
  return sid.startsWith('ocf:vip');
}

export function storageOf(sid: string): StorageName {
  return Number(sid.slice(-1)) % 2 === 1 ? '/srv/a' : '/srv/b';
}

export function healthNeedsOf(sid: string) {
  return { disks: [`${storageOf(sid)}/disk`], bridges: [bridge] };
}
