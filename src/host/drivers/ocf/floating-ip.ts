/** Recognizes the resources that are floating IP addresses, so that the link below them can be monitored. */

import { isIPv4 } from 'node:net';
import type { ResourceDefinition } from '../../../ports/resource-driver.js';
import { subnetName } from '../../health/subnets.js';

/** The parameter that holds the address, by agent. All of them also take `cidr_netmask` and `nic`. */
const addressParameters: ReadonlyMap<string, string> = new Map([
  ['ocf:heartbeat:IPaddr2', 'ip'],
  ['ocf:heartbeat:IPaddr', 'ip'],
  ['ocf:heartbeat:IPv6addr', 'ipv6addr'],
]);

/** Returns null for any other resource, and for an address in another network namespace, whose links cannot be seen. */
export function subnetOf({ agent, parameters }: ResourceDefinition): string | null {
  const name = addressParameters.get(agent);
  const address = name === undefined ? undefined : parameters[name];
  if (address === undefined || parameters.network_namespace) return null;
  return subnetName(address, prefixLengthOf(parameters.cidr_netmask ?? ''), parameters.nic || null);
}

/** The agents also accept a netmask such as 255.255.255.0. */
function prefixLengthOf(netmask: string): number | null {
  if (!isIPv4(netmask)) return /^\d+$/.test(netmask) ? Number(netmask) : null;
  const bits = netmask.split('.').map((byte) => Number(byte).toString(2));
  return bits.join('').replaceAll('0', '').length;
}
