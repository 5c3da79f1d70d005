/** Monitors the networks of VMs and floating IP addresses through /sys and holdfast-beacon. */

import { createHash, createHmac } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { type BeaconIdentity, type BridgeCondition, type GuestNetworks, isSubnet } from '../../ports/guest-networks.js';
import { secretOf } from '../corosync/secret.js';
import { BeaconClient, type BeaconSender } from './beacon-client.js';
import { type Network, type NetworkHost, readNetworks, thisHost } from './beacon-lanes.js';
import { type SubnetLink, Subnets } from './subnets.js';

/**
 * More than any cluster has. Without a secret, a guest can forge beacons from any node, and must not exhaust the memory
 * that way.
 */
const maxNodes = 128;

export interface GuestNetworksOptions {
  /** The Unix socket of holdfast-beacon; null turns beacons off. */
  readonly socket: string | null;
  /** Called with a message when beacons can no longer be sent and received, and with null when they can again. */
  readonly onProblem: (problem: string | null) => void;
  /** For tests. */
  readonly host?: NetworkHost;
}

export class HostGuestNetworks implements GuestNetworks {
  readonly #options: GuestNetworksOptions;
  /** Null before the first configuration, and after closing. */
  #identity: BeaconIdentity | null = null;
  /** Null until the key has been read. */
  #sender: BeaconSender | null = null;
  #client: BeaconClient | null = null;
  #problem: string | null = null;
  #isPolling = false;
  /** By name; null if it does not exist. */
  #networks: ReadonlyMap<string, Network | null> = new Map();
  readonly #subnets: Subnets;
  #links: ReadonlyMap<string, SubnetLink | null> = new Map();
  /** By network and node id. */
  readonly #heard = new Map<string, Map<number, number>>();

  constructor(options: GuestNetworksOptions) {
    this.#options = options;
    const { sys, proc = '/proc' } = options.host ?? thisHost;
    this.#subnets = new Subnets(sys, proc);
  }

  configure({ localNodeId, clusterName, network }: BeaconIdentity): void {
    const identity = { localNodeId, clusterName, network };
    if (isDeepStrictEqual(identity, this.#identity)) return;
    this.close();
    this.#identity = identity;
    this.#heard.clear();
    this.#begin(identity);
  }

  async #begin(identity: BeaconIdentity): Promise<void> {
    const { localNodeId, clusterName, network } = identity;
    // Many clusters keep the default name from corosync's package.
    const secret = network === undefined ? '' : await secretOf(network).catch(() => '');
    if (this.#identity !== identity) return;
    // Other clusters and guests need not read the name, and it may be too long.
    const cluster = createHash('sha256').update(`${clusterName}\0`).update(secret).digest('hex').slice(0, 32);
    const key =
      secret.length === 0 ? null : createHmac('sha256', secret).update('holdfast beacon').digest().subarray(0, 16);
    this.#sender = { nodeId: localNodeId, cluster, key };
    this.#send();
  }

  watch(bridges: readonly string[], floatingIps: readonly string[] = []): void {
    if (!this.#isPolling) this.#poll(bridges, floatingIps);
  }

  conditions(): BridgeCondition[] {
    const hasBeacons = this.#options.socket !== null && this.#problem === null;
    const bridges = [...this.#networks].map(
      ([bridge, network]): BridgeCondition => ({
        bridge,
        exists: network !== null,
        uplinks: network?.uplinks ?? [],
        heardMs: new Map(this.#heard.get(bridge)),
        ...((!hasBeacons || network?.lanes === null) && { isCarrierOnly: true }),
      }),
    );
    const subnets = [...this.#links].map(
      ([bridge, link]): BridgeCondition => ({
        bridge,
        exists: link !== null,
        uplinks: [],
        ...link,
        heardMs: new Map(),
        isCarrierOnly: true,
      }),
    );
    return [...bridges, ...subnets];
  }

  close(): void {
    this.#identity = null;
    this.#sender = null;
    this.#client?.close();
    this.#client = null;
  }

  async #poll(names: readonly string[], floatingIps: readonly string[]): Promise<void> {
    this.#isPolling = true;
    this.#links = await this.#subnets.read(names.filter(isSubnet), floatingIps);
    const bridges = names.filter((name) => !isSubnet(name));
    this.#networks = await readNetworks(bridges, this.#options.host ?? thisHost);
    this.#isPolling = false;
    // If a network is needed again later, the time since its last beacon must not count as an outage.
    for (const name of this.#heard.keys()) if (!this.#networks.has(name)) this.#heard.delete(name);
    this.#send();
  }

  #send(): void {
    const { socket } = this.#options;
    const lanes = [...this.#networks.keys()].sort().flatMap((name) => this.#networks.get(name)?.lanes ?? []);
    if (this.#sender === null || socket === null || lanes.length === 0) {
      this.#client?.close();
      this.#client = null;
      this.#report(null);
      return;
    }
    this.#client ??= new BeaconClient(socket, this.#sender, {
      onBeacon: (network, nodeId, heardMs) => this.#hear(network, nodeId, heardMs),
      onProblem: (problem) => this.#report(problem),
    });
    this.#client.watch(lanes);
  }

  #hear(bridge: string, nodeId: number, heardMs: number): void {
    const heard = this.#heard.get(bridge) ?? new Map<number, number>();
    this.#heard.set(bridge, heard);
    // The most recently heard node comes last.
    heard.delete(nodeId);
    heard.set(nodeId, heardMs);
    const [first] = heard.keys();
    if (first !== undefined && heard.size > maxNodes) heard.delete(first);
  }

  #report(problem: string | null): void {
    if (problem === this.#problem) return;
    this.#problem = problem;
    // Time without the program does not count as a network outage.
    if (problem !== null) this.#heard.clear();
    this.#options.onProblem(problem);
  }
}
