/**
 * Compares the nodes' health reports on VM storage and networks. If others can use what one node cannot, the fault is
 * at that node. If none can, an evacuation would not help.
 */

import type { BridgeHealth, NodeReport, StorageHealth } from '../../protocol/messages.js';

/** Seconds after which a fault counts. A switch reboot or a cable swap is over before that. */
export const lastingS = 30;
/**
 * The same for the subnet of a floating IP address, which is unreachable meanwhile. Links are polled every five seconds, so
 * the carrier has been missing three times in a row, and a loss on all nodes is known.
 */
export const subnetLastingS = 12;

/** The error of storage that is still readable. */
export const readOnlyError = 'EROFS';

/** Something that a node cannot use. It counts only once `isLasting`. */
export interface HealthFault {
  /**
   * `uplink`: the bridge has lost its uplink. `silence`: it has one, but no other node is heard there. `subnet`: the interface
   * for floating IP addresses has lost its carrier.
   */
  readonly kind: 'storage' | 'uplink' | 'silence' | 'subnet';
  /** The `place` of the storage, or the `bridge`. */
  readonly name: string;
  /** The node's interface on a subnet. */
  readonly device?: string;
  readonly nodeId: number;
  /** Seconds so far; null if unknown. */
  readonly lastsS: number | null;
  /** The last error of the storage, such as `EIO`; null if it gives none. */
  readonly error: string | null;
  /** The nodes that can use it now. */
  readonly better: readonly number[];
  /**
   * A single node that hears others on the bridge. That does not show which node is at fault, but that one is no worse.
   */
  readonly noWorse?: readonly number[];
  /** Another node still hears beacons, or kept hearing them after this one had stopped. */
  readonly isSingledOut?: boolean;
  /** Other nodes monitor it too. */
  readonly isShared: boolean;
  /** Nothing that needs it may run on the node. */
  readonly isUnused: boolean;
  /** All resources of the cluster that need it. */
  readonly sids: readonly string[];
}

/** Something that a node can use again, but could not within the last minutes. */
export interface RecentFault {
  readonly kind: 'storage' | 'network';
  readonly name: string;
  readonly nodeId: number;
  readonly sids: readonly string[];
}

/** The last load report of each node that counts. */
type Loads = ReadonlyMap<number, Pick<NodeReport, 'supplies'>>;

type Supplies = NonNullable<NodeReport['supplies']>;

interface Seen<Health> {
  readonly nodeId: number;
  readonly health: Health;
}

/** Returns all faults, however new, by name and node. */
export function healthFaults(loads: Loads): HealthFault[] {
  return [
    ...byName(loads, ({ storage }) => storage).flatMap(([place, seen]) => storageFaults(place, seen)),
    ...byName(loads, ({ bridges }) => bridges).flatMap(([bridge, seen]) => bridgeFaults(bridge, seen)),
  ];
}

/** True if the fault is known to have lasted long enough to act on it. */
export function isLasting({ kind, lastsS }: HealthFault): boolean {
  return lastsS !== null && lastsS >= (kind === 'subnet' ? subnetLastingS : lastingS);
}

/** Returns the faults that are not known to be new. */
export function oldFaults(loads: Loads): HealthFault[] {
  return healthFaults(loads).filter((fault) => fault.lastsS === null || isLasting(fault));
}

/**
 * Returns the faults that are reported to the operator. A node hears no beacons while the others are off, although its
 * network may be fine.
 */
export function faultsToReport(loads: Loads): HealthFault[] {
  return oldFaults(loads).filter(({ kind, isShared, isUnused }) => !isUnused && (kind !== 'silence' || isShared));
}

/**
 * Returns the recent faults that may recur, as long as some other node shows that the storage or network itself is
 * sound.
 */
export function recentHealthFaults(loads: Loads): RecentFault[] {
  const all = [...byName(loads, ({ storage }) => storage), ...byName(loads, ({ bridges }) => bridges)];
  return all.flatMap(([name, seen]: [string, readonly Seen<StorageHealth | BridgeHealth>[]]) => {
    const isProven = seen.some(({ health }) => health.sids.length === 0);
    return seen.flatMap(({ nodeId, health }): RecentFault[] => {
      const kind = 'place' in health ? 'storage' : 'network';
      return health.isSuspect && isProven ? [{ kind, name, nodeId, sids: health.sids }] : [];
    });
  });
}

/** True if the node cannot use the resource's storage now. */
export function lacksStorage(loads: Loads, { sid, nodeId }: { readonly sid: string; readonly nodeId: number | null }) {
  const storage = loads.get(nodeId ?? 0)?.supplies?.storage ?? [];
  return storage.some(({ silentS, sids }) => silentS > 0 && sids.includes(sid));
}

/** Returns the cause, to follow "its", and the remedy. */
export function wordsForLack({ kind, name, error }: HealthFault): { readonly text: string; readonly remedy: string } {
  if (kind !== 'storage') return { text: `network ${name} is down`, remedy: 'check the cable and the switch' };
  return error === readOnlyError
    ? { text: `storage ${name} is read-only`, remedy: 'check the kernel log, and remount it' }
    : { text: `storage ${name} is not responding`, remedy: "check the node's connection to it" };
}

/** Returns what each node reports about each storage or bridge, sorted by its name, and then by node. */
function byName<Health extends StorageHealth | BridgeHealth>(
  loads: Loads,
  listed: (supplies: Supplies) => readonly Health[],
) {
  const all = new Map<string, Seen<Health>[]>();
  for (const [nodeId, { supplies }] of [...loads].sort(([a], [b]) => a - b)) {
    for (const health of supplies === undefined ? [] : listed(supplies)) {
      const name = 'place' in health ? health.place : health.bridge;
      all.set(name, [...(all.get(name) ?? []), { nodeId, health }]);
    }
  }
  return [...all].sort(([a], [b]) => (a < b ? -1 : 1));
}

function storageFaults(name: string, seen: readonly Seen<StorageHealth>[]): HealthFault[] {
  const better = seen.flatMap(({ nodeId, health }) => (health.silentS === 0 ? nodeId : []));
  const isShared = seen.length > 1;
  return seen.flatMap(({ nodeId, health: { silentS, error, sids, isUnused = false } }): HealthFault[] =>
    silentS === 0 ? [] : [{ kind: 'storage', name, nodeId, lastsS: silentS, error, better, isShared, isUnused, sids }],
  );
}

function bridgeFaults(name: string, seen: readonly Seen<BridgeHealth>[]): HealthFault[] {
  const beaconing = seen.filter(({ health }) => !health.isCarrierOnly);
  const linked = beaconing.filter(({ health }) => health.downS === 0);
  const hearing = linked.filter(({ health }) => health.deafS === 0).map(({ nodeId }) => nodeId);
  const withCarrier = seen.flatMap(({ nodeId, health }) => (health.isCarrierOnly && health.downS === 0 ? nodeId : []));
  const better = [...(hearing.length === 0 ? lastLinked(linked, beaconing) : hearing), ...withCarrier];
  // Two nodes that do not hear each other cannot tell on which side the fault is.
  const isIsolated = hearing.length > 1;
  const isAnySettling = linked.some(({ health }) => health.isSettling);
  return seen.flatMap(({ nodeId, health }): HealthFault[] => {
    const { downS, deafS, device, sids, isSettling, isUnused = false } = health;
    const common = { name, nodeId, error: null, isUnused, sids };
    const link = device === undefined ? ({ kind: 'uplink' } as const) : ({ kind: 'subnet', device } as const);
    if (downS > 0) return [{ ...common, ...link, lastsS: downS, better, isShared: seen.length > 1 }];
    // If no node hears beacons, and this one never has, the bridges may belong to separate networks.
    if (deafS === 0 || (deafS === null && hearing.length === 0)) return [];
    const lastsS = (isIsolated ? isSettling : isAnySettling) ? Math.min(deafS ?? 0, lastingS - 1) : deafS;
    const others = isIsolated ? { better: hearing } : { better: [], noWorse: hearing };
    const isSingledOut = hearing.length > 0 || wentDeafFirst(health, beaconing);
    return [{ kind: 'silence', ...common, lastsS, ...others, isSingledOut, isShared: beaconing.length > 1 }];
  });
}

/** The nodes report every ten seconds, so two reports of one event may differ by this much. */
const reportSkewS = 20;

/**
 * The last node with a carrier hears no beacons, although its network may work. Returns its id, unless the others kept
 * hearing each other after it had stopped hearing them.
 */
function lastLinked([last, ...more]: readonly Seen<BridgeHealth>[], seen: readonly Seen<BridgeHealth>[]): number[] {
  return last === undefined || more.length > 0 || wentDeafFirst(last.health, seen) ? [] : [last.nodeId];
}

function wentDeafFirst(own: BridgeHealth, seen: readonly Seen<BridgeHealth>[]): boolean {
  // A node that has never heard a beacon may have booted after the others had lost their carrier.
  const ownDeafS = own.deafS ?? 0;
  return seen.some(({ health: { deafS } }) => deafS !== null && deafS + reportSkewS < ownDeafS);
}
