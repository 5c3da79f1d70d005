/**
 * Compares what the nodes report about the storage and the networks of guests. If others can use what one node cannot, the fault is
 * at that node. If nobody can, no other node helps its guests.
 */

import type { BridgeHealth, NodeReport, StorageHealth } from '../../protocol/messages.js';

/** Seconds after which a trouble counts. A switch that restarts, or a cable that is changed, is back before that. */
export const lastingS = 30;

/** The error of storage that can still be read. */
export const readOnlyError = 'EROFS';

/** Something that a node cannot use. It counts only after `lastingS`. */
export interface HealthFault {
  /** `uplink`: the bridge has lost its uplink. `silence`: it has one, but no other node is heard there. */
  readonly kind: 'storage' | 'uplink' | 'silence';
  /** The `place` of the storage, or the `bridge`. */
  readonly name: string;
  readonly nodeId: number;
  /** Seconds so far; null if nobody knows. */
  readonly lastsS: number | null;
  /** The last error of the storage, such as `EIO`; null if it gives none. */
  readonly error: string | null;
  /** The nodes that can use it now. */
  readonly better: readonly number[];
  /** A single node that hears others on the bridge. That does not show whose fault the silence is, but that node is no worse. */
  readonly noWorse?: readonly number[];
  /** Other nodes watch it, too. */
  readonly isShared: boolean;
  /** Nothing that needs it may run on the node. */
  readonly isUnused: boolean;
  /** All resources of the cluster that need it. */
  readonly sids: readonly string[];
}

/** Something that a node can use again, but could not within the last minutes. */
export interface RecentFault {
  readonly name: string;
  readonly nodeId: number;
  readonly sids: readonly string[];
}

/** The last load report of each node that counts. */
type Loads = ReadonlyMap<number, Pick<NodeReport, 'supplies'>>;

interface Seen<Supply> {
  readonly nodeId: number;
  readonly supply: Supply;
}

/** Returns the troubles that have lasted for so many seconds, by name and node. */
export function healthFaults(loads: Loads, forS = lastingS): HealthFault[] {
  const all = [
    ...byName(loads, storageOf).flatMap(([place, seen]) => storageFaults(place, seen)),
    ...byName(loads, bridgesOf).flatMap(([bridge, seen]) => bridgeFaults(bridge, seen)),
  ];
  return all.filter(({ lastsS }) => lastsS === null || lastsS >= forS);
}

/** Returns the troubles that people are told about. A node hears nobody while the others are off, and its network may be fine. */
export function faultsToReport(loads: Loads): HealthFault[] {
  return healthFaults(loads).filter(({ kind, isShared, isUnused }) => !isUnused && (kind !== 'silence' || isShared));
}

/** Returns what may fail again soon, as far as other nodes give no cause for that. */
export function recentHealthFaults(loads: Loads): RecentFault[] {
  return [...byName<StorageHealth | BridgeHealth>(loads, storageOf), ...byName(loads, bridgesOf)].flatMap(
    ([name, seen]) => {
      const isProven = seen.some(({ supply }) => supply.sids.length === 0);
      return seen.flatMap(({ nodeId, supply: { isSuspect, sids } }) =>
        isSuspect && isProven ? [{ name, nodeId, sids }] : [],
      );
    },
  );
}

/** True if the node cannot use the storage of the service now. */
export function lacksStorage(loads: Loads, { sid, nodeId }: { readonly sid: string; readonly nodeId: number | null }) {
  const report = nodeId === null ? undefined : loads.get(nodeId);
  return storageOf(report ?? {}).some(([, { silentS, sids }]) => silentS > 0 && sids.includes(sid));
}

/** Returns the cause and the remedy, to follow "its". */
export function wordsForLack({ kind, name, error }: Pick<HealthFault, 'kind' | 'name' | 'error'>): string {
  if (kind !== 'storage') return `network ${name} is cut off: check the cable and the switch`;
  return error === readOnlyError
    ? `storage ${name} is read-only: see the kernel's log, and mount it again`
    : `storage ${name} does not answer: check the node's connection to it`;
}

type Named<Supply> = readonly (readonly [name: string, supply: Supply])[];

function storageOf({ supplies }: Pick<NodeReport, 'supplies'>): Named<StorageHealth> {
  return (supplies?.storage ?? []).map((each) => [each.place, each]);
}

function bridgesOf({ supplies }: Pick<NodeReport, 'supplies'>): Named<BridgeHealth> {
  return (supplies?.bridges ?? []).map((each) => [each.bridge, each]);
}

function byName<Supply>(
  loads: Loads,
  healthNeedsOf: (load: Pick<NodeReport, 'supplies'>) => Named<Supply>,
): (readonly [string, readonly Seen<Supply>[]])[] {
  const all = new Map<string, Seen<Supply>[]>();
  for (const [nodeId, load] of [...loads].sort(([a], [b]) => a - b)) {
    for (const [name, supply] of healthNeedsOf(load)) {
      const seen = all.get(name);
      if (seen === undefined) all.set(name, [{ nodeId, supply }]);
      else seen.push({ nodeId, supply });
    }
  }
  return [...all].sort(([a], [b]) => (a < b ? -1 : 1));
}

function storageFaults(name: string, seen: readonly Seen<StorageHealth>[]): HealthFault[] {
  const better = seen.flatMap(({ nodeId, supply }) => (supply.silentS === 0 ? nodeId : []));
  const isShared = seen.length > 1;
  return seen.flatMap(({ nodeId, supply: { silentS, error, sids, isUnused = false } }): HealthFault[] =>
    silentS === 0 ? [] : [{ kind: 'storage', name, nodeId, lastsS: silentS, error, better, isShared, isUnused, sids }],
  );
}

function bridgeFaults(name: string, seen: readonly Seen<BridgeHealth>[]): HealthFault[] {
  const beaconing = seen.filter(({ supply }) => !supply.isCarrierOnly);
  const linked = beaconing.filter(({ supply }) => supply.downS === 0);
  const hearing = linked.filter(({ supply }) => supply.deafS === 0).map(({ nodeId }) => nodeId);
  const withCarrier = seen.flatMap(({ nodeId, supply }) => (supply.isCarrierOnly && supply.downS === 0 ? nodeId : []));
  const better = [...(hearing.length === 0 ? lastLinked(linked, beaconing) : hearing), ...withCarrier];
  // Two nodes that do not hear each other cannot tell on which side the fault is.
  const isIsolated = hearing.length > 1;
  const isAnySettling = linked.some(({ supply }) => supply.isSettling);
  return seen.flatMap(({ nodeId, supply }): HealthFault[] => {
    const { downS, deafS, sids, isSettling, isUnused = false } = supply;
    const common = { name, nodeId, error: null, isUnused, sids };
    if (downS > 0) return [{ ...common, kind: 'uplink', lastsS: downS, better, isShared: seen.length > 1 }];
    // If no node hears beacons, and this one never has, the bridges may belong to separate networks.
    if (deafS === 0 || (deafS === null && hearing.length === 0)) return [];
    const lastsS = (isIsolated ? isSettling : isAnySettling) ? Math.min(deafS ?? 0, lastingS - 1) : deafS;
    const others = isIsolated ? { better: hearing } : { better: [], noWorse: hearing };
    return [{ kind: 'silence', ...common, lastsS, ...others, isShared: beaconing.length > 1 }];
  });
}

/** The nodes report every ten seconds, so two reports of one event may differ by this much. */
const reportSkewS = 20;

/**
 * A single node that still has a carrier hears nobody, although its network may work. Returns its id, unless the others went on
 * hearing each other after it had stopped hearing them.
 */
function lastLinked([last, ...more]: readonly Seen<BridgeHealth>[], seen: readonly Seen<BridgeHealth>[]): number[] {
  if (last === undefined || more.length > 0) return [];
  // It may have booted after the others had lost their carrier.
  const lastDeafS = last.supply.deafS ?? 0;
  const wasIsolated = seen.some(({ supply: { deafS } }) => deafS !== null && deafS + reportSkewS < lastDeafS);
  return wasIsolated ? [] : [last.nodeId];
}
