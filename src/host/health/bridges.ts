/** The uplinks of Linux bridges, and the links below bonds and VLAN interfaces, as /sys shows them. */

import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Uplink } from '../../ports/guest-networks.js';
import { readAttribute } from '../os/files.js';

/**
 * Returns the uplinks of a bridge; null if it does not exist. A private bridge has none. The carrier of the bridge
 * itself means nothing, because a guest's port keeps it up. Any other interface is its own uplink, as for a macvtap
 * device on it.
 * @param sys the sysfs mount point, for tests
 */
export async function uplinksOf(device: string, sys = '/sys'): Promise<readonly Uplink[] | null> {
  const place = join(sys, 'class/net', device);
  if ((await namesIn(place)) === null) return null;
  const uplinks: Uplink[] = [];
  // Sequentially: a node may have hundreds of guests, and the agent needs the same threads for other files.
  for (const port of (await namesIn(join(place, 'brif'))) ?? [device]) {
    if (await leadsOutside(port, sys)) uplinks.push(...(await linkOf(port, sys)));
  }
  return uplinks;
}

/**
 * Returns the links on which an address of this interface depends; null if it does not exist. Unlike a bridge port, it needs
 * no NIC below it: in a container, a veth is the way out.
 */
export async function linksOf(device: string, sys = '/sys'): Promise<readonly Uplink[] | null> {
  if ((await namesIn(join(sys, 'class/net', device))) === null) return null;
  return ((await isBridge(device, sys)) ? uplinksOf : linkOf)(device, sys);
}

export async function isBridge(device: string, sys = '/sys'): Promise<boolean> {
  return (await namesIn(join(sys, 'class/net', device, 'brif'))) !== null;
}

async function leadsOutside(port: string, sys: string): Promise<boolean> {
  const place = join(sys, 'class/net', port);
  const entries = (await namesIn(place)) ?? [];
  if (entries.includes('tun_flags')) return false;
  if (entries.includes('device') || lowerIn(entries).length > 0) return true;
  // A container's veth has neither a device nor another interface below it. Nor has a tunnel, but that names its type.
  const [, type] = /^DEVTYPE=(.*)$/m.exec((await readAttribute(place, 'uevent')) ?? '') ?? [];
  // Open vSwitch does not show its ports here.
  return type !== undefined && type !== 'openvswitch';
}

/**
 * Returns the state of an interface, or nothing if it ends in a private bridge. Its own carrier is not enough: a bond without
 * `miimon` keeps it when all its members are down, and a VLAN interface of a bridge has that of the bridge.
 */
async function linkOf(name: string, sys: string): Promise<readonly Uplink[]> {
  const place = join(sys, 'class/net', name);
  const lower = lowerIn((await namesIn(place)) ?? []);
  const below: Uplink[] = [];
  for (const each of lower) {
    below.push(...((await ((await isBridge(each, sys)) ? uplinksOf : linkOf)(each, sys)) ?? []));
  }
  if (lower.length > 0 && below.length === 0) return [];
  const hasOwnCarrier = (await readAttribute(place, 'carrier')) === '1';
  const ownUps = Number(await readAttribute(place, 'carrier_up_count')) || 0;
  const hasCarrier = hasOwnCarrier && (lower.length === 0 || below.some((link) => link.hasCarrier));
  return [{ name, hasCarrier, linkUps: below.reduce((sum, link) => sum + link.linkUps, ownUps) }];
}

function lowerIn(entries: readonly string[]): string[] {
  return entries.filter((entry) => entry.startsWith('lower_')).map((entry) => entry.slice('lower_'.length));
}

/** Returns null if there is no such directory. */
function namesIn(directory: string): Promise<string[] | null> {
  return readdir(directory).catch(() => null);
}
