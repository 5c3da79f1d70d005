/** Finds what identifies the workload of an OCF resource: its address, or else the parameters that are marked unique. */

import { createHash } from 'node:crypto';
import { isIP } from 'node:net';
import ipaddr from 'ipaddr.js';
import type { Claim } from '../../../core/state/claim-index.js';
import { list, plural } from '../../../core/text.js';
import type { ResourceDefinition } from '../../../ports/resource-driver.js';
import { addressOf, interfaceOf } from './floating-ip.js';
import type { AgentMetaData } from './metadata.js';

/** Returns null unless it is a floating IP address. All resource agents for one share its id. */
export function claimOnAddress(resource: ResourceDefinition): Claim | null {
  const { network_namespace: namespace, ...parameters } = resource.parameters;
  const given = addressOf({ ...resource, parameters });
  if (given === null || isIP(given) === 0) return null;
  const address = ipaddr.parse(given);
  const link = address.range() === 'linkLocal' ? interfaceOf(resource) : null;
  return {
    kind: 'workload',
    id: `the address ${address}${link ? ` on ${link}` : ''}${namespace ? ` in ${namespace}` : ''}`,
  };
}

/**
 * The unique parameters count together, because some agents also mark a switch or the name of a parent. With none of them
 * given, there is no claim: many agents tell their instances apart by the resource's name.
 */
export function claimsOnParameters({ agent, parameters }: ResourceDefinition, metaData: AgentMetaData): Claim[] {
  const unique = [...metaData.parameters].filter(([, { isUnique }]) => isUnique);
  const given = unique.map(([name]) => name).filter((name) => Object.hasOwn(parameters, name));
  if (given.length === 0) return [];
  const values = unique.map(([name, parameter]) => [name, parameters[name] ?? parameter.default ?? '']).sort();
  // A value may be a secret.
  const digest = createHash('sha256').update(JSON.stringify(values)).digest('hex').slice(0, 16);
  return [
    {
      kind: 'workload',
      id: `${agent} ${digest}`,
      name: `the same ${plural(given.length, 'parameter', 'parameters')} ${list(given.map((name) => `'${name}'`))}`,
    },
  ];
}
