/** Determines how the frames of a VM network leave and reach this node, so that beacons can take the same path. */

import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { z } from 'zod';
import { parseNetworkName, type Uplink } from '../../ports/guest-networks.js';
import { readAttribute } from '../os/files.js';
import { runProgram } from '../os/programs.js';
import type { Lane } from './beacon-client.js';
import { isBridge, uplinksOf } from './bridges.js';

export interface NetworkHost {
  /** The sysfs mount point. */
  readonly sys: string;
  /** That of procfs. Default `/proc`. */
  readonly proc?: string;
  hasIpAddress(device: string): boolean;
  /** Returns the output of `bridge -json -compressvlans vlan show`. Sysfs does not have the VLANs of a port. */
  showVlans(): Promise<string>;
}

export const thisHost: NetworkHost = {
  sys: '/sys',
  hasIpAddress: (device) => networkInterfaces()[device] !== undefined,
  showVlans: async () => {
    const limits = { timeoutMs: 3_000, keepBytes: 4 * 1024 * 1024 };
    const args = ['-json', '-compressvlans', 'vlan', 'show'];
    return (await runProgram({ file: 'bridge', args, ...limits })).stdout;
  },
};

export interface Network {
  readonly uplinks: readonly Uplink[];
  /**
   * Null if beacons cannot be used. A private bridge has no lanes, because beacons there would only disturb the guests.
   */
  readonly lanes: readonly Lane[] | null;
}

const vlanRange = z.object({ vlan: z.int(), vlanEnd: z.int().optional(), flags: z.array(z.string()).default([]) });
const vlanTable = z.array(z.object({ ifname: z.string(), vlans: z.array(vlanRange) }));
type VlanTable = z.infer<typeof vlanTable>;

/**
 * Listening, learning and blocking: the states in which spanning tree on this node blocks a port (linux/if_bridge.h).
 */
const blockedStates: readonly string[] = ['1', '2', '4'];

/** What the networks of one bridge have in common. */
interface Bridge {
  readonly uplinks: readonly Uplink[];
  /** Null for an interface that is not a bridge. */
  readonly ports: readonly Pick<Lane, 'port' | 'source'>[] | null;
  readonly filtersVlans: boolean;
}

/** Returns the networks by name; null for one whose interface does not exist. Never rejects. */
export async function readNetworks(names: readonly string[], host: NetworkHost): Promise<Map<string, Network | null>> {
  const bridges = new Map<string, Bridge | null>();
  for (const { device } of names.map(parseNetworkName)) {
    if (!bridges.has(device)) bridges.set(device, await readBridge(device, host).catch(() => null));
  }
  const table = [...bridges.values()].some((bridge) => bridge?.filtersVlans) ? await readVlans(host) : null;
  return new Map(
    names.map((name) => {
      const { device, vlan } = parseNetworkName(name);
      const bridge = bridges.get(device);
      return [name, bridge ? { uplinks: bridge.uplinks, lanes: lanesOf(device, vlan, bridge, table) } : null];
    }),
  );
}

async function readBridge(device: string, host: NetworkHost): Promise<Bridge | null> {
  const attribute = (of: string, name: string) => readAttribute(join(host.sys, 'class/net', of), name);
  const uplinks = await uplinksOf(device, host.sys);
  if (uplinks === null) return null;
  if (!(await isBridge(device, host.sys))) return { uplinks, ports: null, filtersVlans: false };
  const ports: Pick<Lane, 'port' | 'source'>[] = [];
  for (const { name: port } of uplinks) {
    if (blockedStates.includes((await attribute(port, 'brport/state')) ?? '')) continue;
    // Port security limits the addresses behind a switch port. It knows the bridge's address only if the host sends
    // traffic there.
    const source = await attribute(host.hasIpAddress(device) ? device : port, 'address');
    if (source) ports.push({ port, source });
  }
  return { uplinks, ports, filtersVlans: (await attribute(device, 'bridge/vlan_filtering')) === '1' };
}

async function readVlans(host: NetworkHost): Promise<VlanTable | null> {
  try {
    return vlanTable.parse(JSON.parse(await host.showVlans()));
  } catch {
    return null;
  }
}

function lanesOf(bridge: string, vlan: number | null, { ports, filtersVlans }: Bridge, table: VlanTable | null) {
  if (ports === null || (filtersVlans && table === null)) return null;
  const rangesOf = (port: string) => table?.find(({ ifname }) => ifname === port)?.vlans ?? [];
  // The bridge puts its untagged traffic into its own PVID.
  const id = vlan ?? rangesOf(bridge).find(({ flags }) => flags.includes('PVID'))?.vlan ?? 1;
  return ports.flatMap((port): Lane[] => {
    if (!filtersVlans) return [{ bridge, vlan, ...port, sentTag: 0, heardTags: [0, 0] }];
    const range = rangesOf(port.port).find(({ vlan: first, vlanEnd = first }) => first <= id && id <= vlanEnd);
    // Guest traffic does not pass through this uplink, so a beacon must not either.
    if (range === undefined) return [];
    const sentTag = range.flags.includes('Egress Untagged') ? 0 : id;
    return [{ bridge, vlan, ...port, sentTag, heardTags: [id, range.flags.includes('PVID') ? 0 : id] }];
  });
}
