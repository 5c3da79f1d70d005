/**
 * Finds the interface that carries a floating IP address on this node. Interfaces have different names on different nodes,
 * so the nodes compare their links by subnet.
 */

import { readFile } from 'node:fs/promises';
import { isIP, SocketAddress } from 'node:net';
import { endianness } from 'node:os';
import { join } from 'node:path';
import ipaddr from 'ipaddr.js';
import * as z from 'zod';
import type { Uplink } from '../../ports/guest-networks.js';
import { isSameAddress } from '../os/own-addresses.js';
import type { CommandRunner } from '../os/process.js';
import { runProgram } from '../os/programs.js';
import { linksOf } from './bridges.js';

interface Route {
  readonly device: string;
  readonly first: ipaddr.IPv4 | ipaddr.IPv6;
  readonly length: number;
}

export interface SubnetLink {
  readonly device: string;
  readonly uplinks: readonly Uplink[];
}

/** RTF_GATEWAY, RTF_REJECT and RTF_LOCAL (linux/route.h, linux/ipv6_route.h). */
const notOnLink = 0x2 | 0x200 | 0x8000_0000;
const interfacesSchema = z.array(
  z.object({ ifname: z.string(), addr_info: z.array(z.object({ local: z.string(), prefixlen: z.int() })) }),
);
const interfaceRule = /^(?!\.)[^\s/:]{1,15}$/;

/**
 * Returns a name such as `192.0.2.0/24`, or `192.0.2.0/24@eth1` if the interface is given; null if a part is malformed.
 * @param length null: the address alone
 */
export function subnetName(address: string, length: number | null, device: string | null): string | null {
  // ipaddr.js alone would also take forms such as 127.1, which the resource agents do not.
  const isVersion4 = isIP(address) === 4;
  if (!isVersion4 && (isIP(address) !== 6 || /[.%]/.test(address))) return null;
  const [family, bits] = isVersion4 ? [ipaddr.IPv4, 32] : [ipaddr.IPv6, 128];
  if ((length ?? 0) > bits || (device !== null && !interfaceRule.test(device))) return null;
  const first = family.networkAddressFromCIDR(`${address}/${length ?? bits}`);
  // Nodes compare these names, so all releases must spell them as inet_ntop(3) does.
  const { address: spelled } = new SocketAddress({ address: first.toString(), family: first.kind() });
  return `${spelled}/${length ?? bits}${device === null ? '' : `@${device}`}`;
}

export class Subnets {
  readonly #sys: string;
  readonly #proc: string;
  readonly #run: CommandRunner | undefined;
  #links: ReadonlyMap<string, SubnetLink | null> = new Map();

  constructor(sys: string, proc: string, run?: CommandRunner) {
    this.#run = run;
    this.#sys = sys;
    this.#proc = proc;
  }

  /** Returns the link of each subnet; null if this node has not been seen on it. Never rejects. */
  async read(
    names: readonly string[],
    floatingIps: readonly string[] = [],
  ): Promise<ReadonlyMap<string, SubnetLink | null>> {
    const links = new Map<string, SubnetLink | null>();
    const byDevice = new Map<string, readonly Uplink[] | null>();
    const linkOf = async (device: string): Promise<SubnetLink> => {
      if (!byDevice.has(device)) byDevice.set(device, await linksOf(device, this.#sys));
      return { device, uplinks: byDevice.get(device) ?? [] };
    };
    const routes = names.length === 0 ? [] : await this.#routes();
    let holders: readonly Route[] | undefined;
    for (const name of names) {
      const devices = devicesOf(name, routes);
      // Which of them a resource agent takes depends on its release.
      if (new Set(devices).size > 1) holders ??= await this.#holdersOf(floatingIps);
      const holder = holders?.find((each) => devices.includes(each.device) && isIn(each.first, name));
      const known = this.#links.get(name)?.device;
      const device = holder?.device ?? devices[0] ?? known;
      // systemd-networkd and NetworkManager remove the routes of a link without a carrier. A wider one may match then.
      const last = known === undefined ? null : await linkOf(known);
      const isLost = last !== null && last.uplinks.length > 0 && !last.uplinks.some(({ hasCarrier }) => hasCarrier);
      links.set(name, isLost || device === undefined ? last : await linkOf(device));
    }
    this.#links = links;
    return links;
  }

  /** Returns a host route for each of the addresses that this node has. /proc does not say where an IPv4 address is. */
  async #holdersOf(addresses: readonly string[]): Promise<Route[]> {
    const call = { file: 'ip', args: ['-json', '-brief', 'address'], timeoutMs: 2_000, keepBytes: 4 * 1024 * 1024 };
    const listed = runProgram(call, this.#run).then(({ stdout }) => interfacesSchema.parse(JSON.parse(stdout)));
    return (await listed.catch(() => [])).flatMap(({ ifname: device, addr_info }) =>
      addr_info
        .filter(({ local }) => addresses.some((each) => isSameAddress(each, local)))
        .map(({ local, prefixlen: length }) => ({ device, first: ipaddr.parse(local), length })),
    );
  }

  /** Returns the routes to directly connected networks. */
  async #routes(): Promise<Route[]> {
    const rowsOf = async (file: string): Promise<string[][]> =>
      (await readFile(join(this.#proc, 'net', file), 'latin1').catch(() => ''))
        .split('\n')
        .map((line) => line.trim().split(/\s+/));
    const isOnLink = (flags = ''): boolean => /^[\dA-F]+$/i.test(flags) && (Number(`0x${flags}`) & notOnLink) === 0;
    const isHex = (text: string, digits: number): boolean => text.length === digits && /^[\dA-F]+$/i.test(text);
    const ofVersion4 = (await rowsOf('route')).flatMap(([device = '', first = '', , flags, , , , mask = '']) =>
      isOnLink(flags) && isHex(first, 8) && isHex(mask, 8)
        ? { device, first: hostOrder(first), length: hostOrder(mask).prefixLengthFromSubnetMask() ?? 0 }
        : [],
    );
    const ofVersion6 = (await rowsOf('ipv6_route')).flatMap(([first = '', length, , , , , , , flags, device = '']) =>
      isOnLink(flags) && isHex(first, 32)
        ? { device, first: addressOf(Buffer.from(first, 'hex')), length: Number(`0x${length}`) }
        : [],
    );
    return [...ofVersion4, ...ofVersion6].filter(({ length }) => length > 0);
  }
}

function isIn(address: Route['first'], name: string): boolean {
  const [first, length] = ipaddr.parseCIDR(name.split('@', 1)[0] ?? '');
  return address.kind() === first.kind() && address.match(first, length);
}

/** Returns the interfaces whose routes cover the subnet, the narrowest first, as the resource agents prefer it. */
function devicesOf(name: string, routes: readonly Route[]): string[] {
  const [, address = '', length, device] = /^(.*?)\/(\d+)(?:@(.*))?$/.exec(name) ?? [];
  if (device !== undefined) return [device];
  if (!ipaddr.isValid(address)) return [];
  const first = ipaddr.parse(address);
  const covers = (route: Route): boolean =>
    route.first.kind() === first.kind() && route.length <= Number(length) && first.match(route.first, route.length);
  return routes
    .filter(covers)
    .sort((a, b) => b.length - a.length)
    .map((route) => route.device);
}

/** /proc/net/route prints each address as a number in the host's byte order. */
function hostOrder(hex: string): Route['first'] {
  const bytes = Buffer.from(hex, 'hex');
  return addressOf(endianness() === 'LE' ? bytes.reverse() : bytes);
}

function addressOf(bytes: Buffer): Route['first'] {
  return ipaddr.fromByteArray([...bytes]);
}
