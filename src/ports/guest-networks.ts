/**
 * The networks of the guests. A node can have quorum while the bridge of its guests has lost its uplink, or while the switch
 * forwards nothing on it. So the nodes send each other beacons on these networks. No call here waits for anything.
 */

import type { ClusterNetwork } from './cluster.js';

export interface GuestNetworks {
  /**
   * Must be called before the first beacon, and may be called often. Beacons carry only a hash of the name and the key of the
   * cluster. Clusters in the same networks need different ones, or they hear each other.
   */
  configure(identity: BeaconIdentity): void;
  /**
   * Takes all networks that matter here, as in `Supplies`. Each call also looks at their uplinks, so it is due every few seconds.
   * @param unsignedNodeIds the nodes whose agents are too old to sign their beacons
   */
  watch(bridges: readonly string[], unsignedNodeIds?: readonly number[]): void;
  /** Returns the latest conditions of these networks. One that was not looked at yet is missing. */
  conditions(): readonly BridgeCondition[];
  close(): void;
}

/** The part of `ClusterConfiguration` that beacons need. */
export interface BeaconIdentity {
  readonly localNodeId: number;
  readonly clusterName: string;
  readonly network?: ClusterNetwork | undefined;
}

export interface BridgeCondition {
  readonly bridge: string;
  readonly exists: boolean;
  /** A private bridge has none. Nothing is wrong with it, and no beacons are sent there. */
  readonly uplinks: readonly Uplink[];
  /** By node id, the time at which the last beacon of each node arrived through an uplink, by CLOCK_BOOTTIME. */
  readonly heardMs: ReadonlyMap<number, number>;
  /** Present if this node neither sends nor receives beacons here, so that silence means nothing. */
  readonly isCarrierOnly?: true;
}

export interface Uplink {
  readonly name: string;
  readonly hasCarrier: boolean;
  /** Changes whenever a link comes up, even if it was down only between two looks. */
  readonly linkUps: number;
}

/** Returns the name of a network in `Supplies`. No interface has a colon in its name. */
export function networkName(device: string, vlan: number | null): string {
  return vlan === null ? device : `${device}:${vlan}`;
}

export function parseNetworkName(name: string): { readonly device: string; readonly vlan: number | null } {
  const [device = '', vlan] = name.split(':');
  return { device, vlan: vlan === undefined ? null : Number(vlan) };
}
