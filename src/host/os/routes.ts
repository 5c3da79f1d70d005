/** Finds the addresses of this host, and the NICs that its traffic takes. */

import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { readdir } from 'node:fs/promises';
import { BlockList, isIP, isIPv6 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';

export const familyOf = (address: string) => (isIPv6(address) ? 'ipv6' : 'ipv4');

/**
 * Returns the first address of this host in a network, or null. Interfaces that are down or have no carrier are not listed.
 * @param network in CIDR notation
 * @param avoided addresses that do not count
 */
export function addressIn(network: string, avoided: readonly string[] = [], list = networkInterfaces): string | null {
  const [base = '', bits] = network.split('/');
  const family = familyOf(base);
  const [inside, excluded] = [new BlockList(), new BlockList()];
  inside.addSubnet(base, Number(bits), family);
  for (const address of avoided) if (isIP(address) !== 0) excluded.addAddress(address, familyOf(address));
  // Another host cannot use a link-local address without naming an interface.
  excluded.addSubnet('fe80::', 10, 'ipv6');
  const own = Object.values(list()).flatMap((all) => (all ?? []).filter(({ internal }) => !internal));
  const isUsable = (address: string) => inside.check(address, family) && !excluded.check(address, family);
  return own.find(({ address }) => familyOf(address) === family && isUsable(address))?.address ?? null;
}

/** Returns null if there is no route. */
export async function localAddressTowards(server: string): Promise<string | null> {
  const socket = createSocket(isIPv6(server) ? 'udp6' : 'udp4');
  try {
    // Any port will do, because nothing is sent.
    socket.connect(9, server);
    await once(socket, 'connect');
    return socket.address().address;
  } catch {
    return null;
  } finally {
    socket.close();
  }
}

/** Returns the name of the local interface that has the address; null if none has it. */
export function interfaceWith(address: string | null): string | null {
  const found = Object.entries(networkInterfaces()).find(([, has]) => has?.some((each) => each.address === address));
  return found?.[0] ?? null;
}

/** Returns the NICs below an interface, which may be a VLAN, a bridge or a bond. */
export async function nicsOf(name: string | null): Promise<string[]> {
  if (name === null) return [];
  const entries = await readdir(join('/sys/class/net', name)).catch(() => []);
  const lower = entries.filter((entry) => entry.startsWith('lower_')).map((entry) => entry.slice('lower_'.length));
  return lower.length === 0 ? [name] : (await Promise.all(lower.map(nicsOf))).flat();
}
