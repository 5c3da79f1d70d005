/** Recognizes the resources that are floating IP addresses, so that the address can be checked and its link monitored. */

import { existsSync } from 'node:fs';
import { isIP, isIPv4 } from 'node:net';
import { join } from 'node:path';
import ipaddr from 'ipaddr.js';
import { HoldfastError } from '../../../core/errors.js';
import type { DriverOutcome, ResourceDefinition, ResourceOperation } from '../../../ports/resource-driver.js';
import { Subnets, subnetName } from '../../health/subnets.js';
import { interfaceOwning, isSameAddress } from '../../os/own-addresses.js';

/** Returns the nodes in corosync's configuration. */
export type ClusterNodes = () => Promise<readonly { readonly name: string; readonly addresses: readonly string[] }[]>;

/** The parameter that holds the address, by agent. All of them also take `cidr_netmask` and `nic`. */
const addressParameters: ReadonlyMap<string, string> = new Map([
  ['ocf:heartbeat:IPaddr2', 'ip'],
  ['ocf:heartbeat:IPaddr', 'ip'],
  ['ocf:heartbeat:IPv6addr', 'ipv6addr'],
]);

/** Returns null for any other resource, and for an address in another network namespace, whose links cannot be seen. */
export function addressOf({ agent, parameters }: ResourceDefinition): string | null {
  const name = addressParameters.get(agent);
  return name === undefined || parameters.network_namespace ? null : (parameters[name] ?? null);
}

export function subnetOf(resource: ResourceDefinition): string | null {
  const [address, { cidr_netmask = '' }] = [addressOf(resource), resource.parameters];
  return address === null ? null : subnetName(address, prefixLengthOf(cidr_netmask), interfaceOf(resource));
}

/** `nic` may have a label, as in `eth0:0`. */
export function interfaceOf({ parameters }: ResourceDefinition): string | null {
  return parameters.nic?.split(':', 1)[0] || null;
}

/** The agents also accept a netmask such as 255.255.255.0. */
function prefixLengthOf(netmask: string): number | null {
  if (isIPv4(netmask)) return ipaddr.IPv4.parse(netmask).prefixLengthFromSubnetMask();
  return /^\d+$/.test(netmask) ? Number(netmask) : null;
}

/** @throws HF_ARGUMENT */
export function refuseMalformedAddress(resource: ResourceDefinition): void {
  const [address, netmask = ''] = [addressOf(resource), resource.parameters.cidr_netmask];
  if (address === null) return;
  const refuse = (text: string) => new HoldfastError('HF_ARGUMENT', `${resource.sid} has no valid ${text}`);
  if (isIP(address) === 0) throw refuse('IP address: give one such as 192.0.2.7, and its prefix in cidr_netmask');
  const length = netmask === '' ? 0 : prefixLengthOf(netmask);
  if (length === null || length > (isIPv4(address) ? 32 : 128)) throw refuse('cidr_netmask: give a length such as 24');
}

/**
 * Returns why the agent would find no interface for the address on this node, with a remedy; null if it would. It needs a
 * route to the subnet, unless it is told both the interface and the prefix.
 * @param root prefix of /sys and /proc, for tests
 */
export async function lackOfInterface(resource: ResourceDefinition, root = '/'): Promise<string | null> {
  const [address, nic, { cidr_netmask = '' }] = [addressOf(resource), interfaceOf(resource), resource.parameters];
  if (address === null || address.startsWith('127.')) return null;
  if (nic && !existsSync(join(root, 'sys/class/net', nic)))
    return 'the interface in its parameter nic does not exist: correct that';
  const subnet = nic && cidr_netmask ? null : subnetName(address, prefixLengthOf(cidr_netmask), null);
  const links = await new Subnets(join(root, 'sys'), join(root, 'proc')).read(subnet === null ? [] : [subnet]);
  if (subnet === null || links.get(subnet)) return null;
  return `no interface is on the subnet of ${address}: check the cable, correct the address, or give both nic and cidr_netmask`;
}

/** Returns why the address must not float, with a remedy; null if it may. The agent would adopt it, and delete it with a stop. */
export async function whyTaken(resource: ResourceDefinition, nodes: ClusterNodes): Promise<string | null> {
  const address = addressOf(resource) ?? '';
  const device = interfaceOwning(address);
  const remedy = "choose a free one, or, if it is meant to float, adopt it with 'holdfast apply --force'";
  return (await whyInCorosync(address, nodes)) ?? (device && `${address} is its own address on ${device}: ${remedy}`);
}

async function whyInCorosync(address: string, nodes: ClusterNodes): Promise<string | null> {
  const owner = (await nodes()).find(({ addresses }) => addresses.some((each) => isSameAddress(each, address)));
  return owner === undefined ? null : `${address} is the address of ${owner.name} in corosync: choose a free one`;
}

/**
 * Answers in place of the agent if the resource has corosync's address of a node, however it got that. Deleting the address,
 * or claiming it elsewhere, would reset that node. Returns null if the agent may run.
 */
export async function guardedOutcome(
  operation: ResourceOperation,
  resource: ResourceDefinition,
  nodes: ClusterNodes,
): Promise<DriverOutcome | null> {
  const address = addressOf(resource) ?? '';
  const detail = await whyInCorosync(address, nodes);
  if (detail === null) return null;
  if (operation === 'start') return { outcome: 'unable', detail };
  return interfaceOwning(address) === null ? null : { outcome: 'stopped', detail };
}
