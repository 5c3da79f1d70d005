/** Tells the addresses that belong to this host from those that a cluster manager has added, such as a floating IP. */

import { BlockList, isIP } from 'node:net';
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';
import { familyOf } from './routes.js';

/** IPv6 addresses have several spellings. */
export function isSameAddress(a: string, b: string): boolean {
  if (isIP(a) === 0 || isIP(b) === 0) return false;
  const list = new BlockList();
  list.addAddress(a, familyOf(a));
  return list.check(b, familyOf(b));
}

/**
 * Returns the interface that has the address as its own; null if none does. Nothing marks an address that was added
 * later, but it is not the oldest of its subnet. One without a subnet is own only if the interface has no older one.
 */
export function interfaceOwning(address: string, list = networkInterfaces): string | null {
  // A label such as eth0:1 is listed like an interface.
  const all = Object.entries(list()).flatMap(([label, infos = []]) =>
    infos.map((info) => ({ ...info, name: label.split(':', 1)[0] ?? label })),
  );
  const found = all.find((each) => isSameAddress(each.address, address));
  if (found === undefined) return null;
  const siblings = all.filter(
    ({ name, family, scopeid }) => name === found.name && family === found.family && !scopeid,
  );
  // The kernel lists IPv4 addresses with the oldest first, and IPv6 addresses with the newest first.
  const older = siblings.slice(
    ...(found.family === 'IPv4' ? [0, siblings.indexOf(found)] : [siblings.indexOf(found) + 1]),
  );
  const isAdded = older.some((each) => /\/(32|128)$/.test(found.cidr ?? '') || covers(each, address));
  return isAdded && !found.scopeid ? null : found.name;
}

function covers({ address: base, cidr }: NetworkInterfaceInfo, address: string): boolean {
  const subnet = new BlockList();
  subnet.addSubnet(base, Number(cidr?.split('/')[1] ?? 0), familyOf(base));
  return subnet.check(address, familyOf(address));
}
