/**
 * Compares what the nodes report about the storage and the networks of guests. If others can use what one node cannot, the fault is
 * at that node. If nobody can, no other node helps its guests.
 */

import type { BridgeSupply, LoadReport, StorageSupply } from '../log/messages.js';

/** Seconds after which a trouble counts. A switch that restarts, or a cable that is changed, is back before that. */
export const lastingS = 30;

/** Something that a node cannot use. It counts only after `lastingS`. */
export interface SupplyTrouble {
  /** `uplink`: the bridge has lost its uplink. `silence`: it has one, but no other node is heard there. */
  readonly kind: 'storage' | 'uplink' | 'silence';
  /** The device, the point where a file system is mounted, or the bridge. */
  readonly name: string;
  readonly nodeId: number;
  /** Seconds so far; null if nobody knows. */
  readonly lastsS: number | null;
  /** The last error of the storage, such as `EIO`; null if it gives none. */
  readonly error: string | null;
  /** The nodes that can use it now. */
  readonly better: readonly number[];
  /** Other nodes watch it, too. */
  readonly isShared: boolean;
  /** All resources of the cluster that need it. */
  readonly sids: readonly string[];
}

/** Something that a node can use again, but could not within the last minutes. */
export interface SupplySuspicion {
  readonly name: string;
  readonly nodeId: number;
  readonly sids: readonly string[];
}

/** The last load report of each node that counts. */
type Loads = ReadonlyMap<number, Pick<LoadReport, 'supplies'>>;

interface Seen<Supply> {
  readonly nodeId: number;
  readonly supply: Supply;
}

/** Returns the troubles that have lasted for so many seconds, by name and node. */
export function supplyTroubles(loads: Loads, forS = lastingS): SupplyTrouble[] {
  const all = [
    ...byName(loads, storageOf).flatMap(([place, seen]) => storageTroubles(place, seen)),
    ...byName(loads, bridgesOf).flatMap(([bridge, seen]) => bridgeTroubles(bridge, seen)),
  ];
  return all.filter(({ lastsS }) => lastsS === null || lastsS >= forS);
}

/** Returns the troubles that people are told about. A node hears nobody while the others are off, and its network may be fine. */
export function troublesToTell(loads: Loads): SupplyTrouble[] {
  return supplyTroubles(loads).filter(({ kind, isShared }) => kind !== 'silence' || isShared);
}

/** Returns what may fail again soon, as far as other nodes give no cause for that. */
export function supplySuspicions(loads: Loads): SupplySuspicion[] {
  return [...byName<StorageSupply | BridgeSupply>(loads, storageOf), ...byName(loads, bridgesOf)].flatMap(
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
export function wordsForLack({ kind, name }: Pick<SupplyTrouble, 'kind' | 'name'>): string {
  return kind === 'storage'
    ? `storage ${name} does not answer: check the way to it`
    : `network ${name} is cut off: check the cable and the switch`;
}

type Named<Supply> = readonly (readonly [name: string, supply: Supply])[];

function storageOf({ supplies }: Pick<LoadReport, 'supplies'>): Named<StorageSupply> {
  return (supplies?.storage ?? []).map((each) => [each.place, each]);
}

function bridgesOf({ supplies }: Pick<LoadReport, 'supplies'>): Named<BridgeSupply> {
  return (supplies?.bridges ?? []).map((each) => [each.bridge, each]);
}

function byName<Supply>(
  loads: Loads,
  suppliesOf: (load: Pick<LoadReport, 'supplies'>) => Named<Supply>,
): (readonly [string, readonly Seen<Supply>[]])[] {
  const all = new Map<string, Seen<Supply>[]>();
  for (const [nodeId, load] of [...loads].sort(([a], [b]) => a - b)) {
    for (const [name, supply] of suppliesOf(load)) {
      const seen = all.get(name);
      if (seen === undefined) all.set(name, [{ nodeId, supply }]);
      else seen.push({ nodeId, supply });
    }
  }
  return [...all].sort(([a], [b]) => (a < b ? -1 : 1));
}

function storageTroubles(name: string, seen: readonly Seen<StorageSupply>[]): SupplyTrouble[] {
  const better = seen.flatMap(({ nodeId, supply }) => (supply.silentS === 0 ? nodeId : []));
  const isShared = seen.length > 1;
  return seen.flatMap(({ nodeId, supply: { silentS, error, sids } }): SupplyTrouble[] =>
    silentS === 0 ? [] : [{ kind: 'storage', name, nodeId, lastsS: silentS, error, better, isShared, sids }],
  );
}

function bridgeTroubles(name: string, seen: readonly Seen<BridgeSupply>[]): SupplyTrouble[] {
  const linked = seen.filter(({ supply }) => supply.downS === 0);
  const hearing = linked.filter(({ supply }) => supply.deafS === 0).map(({ nodeId }) => nodeId);
  const better = hearing.length === 0 ? lastLinked(linked, seen) : hearing;
  const isShared = seen.length > 1;
  return seen.flatMap(({ nodeId, supply: { downS, deafS, sids } }): SupplyTrouble[] => {
    const common = { name, nodeId, error: null, isShared, sids };
    if (downS > 0) return [{ ...common, kind: 'uplink', lastsS: downS, better }];
    // Two nodes that do not hear each other cannot tell on which side the fault is. Where nobody was ever heard, the bridges
    // may belong to separate networks.
    const isCutOff = hearing.length > 1;
    if (deafS === 0 || (deafS === null && !isCutOff)) return [];
    return [{ ...common, kind: 'silence', lastsS: deafS, better: isCutOff ? hearing : [] }];
  });
}

/** The nodes report every ten seconds, so two reports of one event may differ by this much. */
const reportSkewS = 20;

/**
 * A single node that still has a carrier hears nobody, although its network may work. Returns its id, unless the others went on
 * hearing each other after it had stopped hearing them.
 */
function lastLinked([last, ...more]: readonly Seen<BridgeSupply>[], seen: readonly Seen<BridgeSupply>[]): number[] {
  const lastDeafS = last?.supply.deafS ?? null;
  if (last === undefined || lastDeafS === null || more.length > 0) return [];
  const wasCutOff = seen.some(({ supply: { deafS } }) => deafS !== null && deafS + reportSkewS < lastDeafS);
  return wasCutOff ? [] : [last.nodeId];
}
