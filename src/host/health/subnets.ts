/**
 * Finds the interface that carries a floating IP address on this node. Interfaces have different names on different nodes,
 * so the nodes compare their links by subnet.
 */

import { readFile } from 'node:fs/promises';
import { isIP, SocketAddress } from 'node:net';
import { endianness } from 'node:os';
import { join } from 'node:path';
import type { Uplink } from '../../ports/guest-networks.js';
import { linksOf } from './bridges.js';

interface Prefix {
  /** The address, as 32 or 128 binary digits. */
  readonly bits: string;
  readonly length: number;
}

interface Route extends Prefix {
  readonly device: string;
}

export interface SubnetLink {
  readonly device: string;
  readonly uplinks: readonly Uplink[];
}

/** RTF_GATEWAY, RTF_REJECT and RTF_LOCAL (linux/route.h, linux/ipv6_route.h). */
const notOnLink = 0x2 | 0x200 | 0x8000_0000;
const interfaceRule = /^(?!\.)[^\s/:]{1,15}$/;

/**
 * Returns a name such as `192.0.2.0/24`, or `192.0.2.0/24@eth1` if the interface is given; null if a part is malformed.
 * @param length null: the address alone
 */
export function subnetName(address: string, length: number | null, device: string | null): string | null {
  const bits = bitsOf(address);
  if (bits === null || (length ?? 0) > bits.length || (device !== null && !interfaceRule.test(device))) return null;
  const first = bits.slice(0, length ?? bits.length).padEnd(bits.length, '0');
  return `${addressOf(first)}/${length ?? bits.length}${device === null ? '' : `@${device}`}`;
}

export class Subnets {
  readonly #sys: string;
  readonly #proc: string;
  #links: ReadonlyMap<string, SubnetLink | null> = new Map();

  constructor(sys: string, proc: string) {
    this.#sys = sys;
    this.#proc = proc;
  }

  /** Returns the link of each subnet; null if this node has not been seen on it. Never rejects. */
  async read(names: readonly string[]): Promise<ReadonlyMap<string, SubnetLink | null>> {
    const links = new Map<string, SubnetLink | null>();
    const byDevice = new Map<string, readonly Uplink[] | null>();
    const linkOf = async (device: string): Promise<SubnetLink> => {
      if (!byDevice.has(device)) byDevice.set(device, await linksOf(device, this.#sys));
      return { device, uplinks: byDevice.get(device) ?? [] };
    };
    const routes = names.length === 0 ? [] : await this.#routes();
    for (const name of names) {
      const known = this.#links.get(name)?.device;
      const device = deviceOf(name, routes) ?? known;
      // systemd-networkd and NetworkManager remove the routes of a link without a carrier. A wider one may match then.
      const last = known === undefined ? null : await linkOf(known);
      const isLost = last !== null && last.uplinks.length > 0 && !last.uplinks.some(({ hasCarrier }) => hasCarrier);
      links.set(name, isLost || device === undefined ? last : await linkOf(device));
    }
    this.#links = links;
    return links;
  }

  /** Returns the routes to directly connected networks. */
  async #routes(): Promise<Route[]> {
    const rowsOf = async (file: string): Promise<string[][]> =>
      (await readFile(join(this.#proc, 'net', file), 'latin1').catch(() => ''))
        .split('\n')
        .map((line) => line.trim().split(/\s+/));
    const isOnLink = (flags = ''): boolean => /^[\dA-F]+$/i.test(flags) && (Number(`0x${flags}`) & notOnLink) === 0;
    const ofVersion4 = (await rowsOf('route')).flatMap(([device = '', first = '', , flags, , , , mask = '']) =>
      isOnLink(flags) ? { device, bits: hostOrder(first), length: hostOrder(mask).replaceAll('0', '').length } : [],
    );
    const ofVersion6 = (await rowsOf('ipv6_route')).flatMap(([first = '', length, , , , , , , flags, device = '']) =>
      isOnLink(flags) ? { device, bits: binary(Buffer.from(first, 'hex')), length: Number(`0x${length}`) } : [],
    );
    return [...ofVersion4, ...ofVersion6].filter(({ length }) => length > 0);
  }
}

/** Like the resource agents, it takes the narrowest route that covers the subnet. */
function deviceOf(name: string, routes: readonly Route[]): string | undefined {
  const [, address = '', length, device] = /^(.*?)\/(\d+)(?:@(.*))?$/.exec(name) ?? [];
  const bits = bitsOf(address) ?? '';
  const covers = (route: Route): boolean =>
    route.bits.length === bits.length &&
    route.length <= Number(length) &&
    bits.startsWith(route.bits.slice(0, route.length));
  return device ?? routes.filter(covers).sort((a, b) => b.length - a.length)[0]?.device;
}

function bitsOf(address: string): string | null {
  if (isIP(address) === 4) return binary(address.split('.').map(Number));
  if (isIP(address) !== 6 || /[.%]/.test(address)) return null;
  const [head = [], tail = []] = address.split('::').map((part) => (part === '' ? [] : part.split(':')));
  const groups = [...head, ...Array<string>(8 - head.length - tail.length).fill('0'), ...tail];
  return binary(Buffer.from(groups.map((group) => group.padStart(4, '0')).join(''), 'hex'));
}

function addressOf(bits: string): string {
  const parts = (size: number): number[] =>
    bits.match(new RegExp(`.{${size}}`, 'g'))?.map((each) => Number(`0b${each}`)) ?? [];
  if (bits.length === 32) return parts(8).join('.');
  const groups = parts(16).map((group) => group.toString(16));
  return new SocketAddress({ address: groups.join(':'), family: 'ipv6' }).address;
}

/** /proc/net/route prints each address as a number in the host's byte order. */
function hostOrder(hex: string): string {
  const bytes = Buffer.from(hex, 'hex');
  return binary(endianness() === 'LE' ? bytes.reverse() : bytes);
}

function binary(bytes: Iterable<number>): string {
  return [...bytes].map((byte) => byte.toString(2).padStart(8, '0')).join('');
}
