/**
 * The networks of VMs and floating IP addresses. A node can have quorum while one of them has lost its uplink, or while the
 * switch forwards nothing on it. So the nodes send each other beacons on the VM networks. No call here blocks.
 */

import type { ClusterNetwork } from './cluster.js';

export interface GuestNetworks {
  /**
   * Must be called before the first beacon, and may be called often. Beacons carry only a hash of the cluster's name
   * and key. Clusters on the same networks need different ones, or they hear each other.
   */
  configure(identity: BeaconIdentity): void;
  /**
   * Sets the networks to monitor, as in `HealthNeeds`. Each call also checks their uplinks, so it must be called every few
   * seconds.
   * @param floatingIps decide between several interfaces on one subnet
   */
  watch(bridges: readonly string[], floatingIps?: readonly string[]): void;
  /** Returns the latest conditions of these networks. One that has not been checked yet is missing. */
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
  /** A private bridge has none. That is not a fault, and no beacons are sent there. */
  readonly uplinks: readonly Uplink[];
  /** By node id, when the last beacon of each node arrived through an uplink, by CLOCK_BOOTTIME. */
  readonly heardMs: ReadonlyMap<number, number>;
  /** Present if this node neither sends nor receives beacons here, so that silence means nothing. */
  readonly isCarrierOnly?: true;
  /** For a subnet, the interface that leads to it. */
  readonly device?: string;
}

export interface Uplink {
  readonly name: string;
  readonly hasCarrier: boolean;
  /** Changes whenever a link comes up, even if it was down only between two checks. */
  readonly linkUps: number;
}

/** Returns the name of a network in `HealthNeeds`. No interface has a colon in its name. */
export function networkName(device: string, vlan: number | null): string {
  return vlan === null ? device : `${device}:${vlan}`;
}

/** True if the name is that of a floating IP's subnet. No interface has a slash in its name. */
export function isSubnet(name: string): boolean {
  return name.includes('/');
}

export function parseNetworkName(name: string): { readonly device: string; readonly vlan: number | null } {
  const [device = '', vlan] = name.split(':');
  return { device, vlan: vlan === undefined ? null : Number(vlan) };
}
