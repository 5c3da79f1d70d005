/** Pacemaker's configuration in the comparison, and what its status says. */

import { numberOf } from '../agents.js';
import { machines } from '../cluster/lab.js';

type Values = Readonly<Record<string, string | number>>;

function pairs(tag: string, id: string, values: Values): string {
  const lines = Object.entries(values).map(
    ([name, value]) => `<nvpair id="${id}-${name}" name="${name}" value="${value}"/>`,
  );
  return `<${tag} id="${id}">${lines.join('')}</${tag}>`;
}

function monitor(id: string, intervalS: number): string {
  return `<operations><op id="${id}-monitor" name="monitor" interval="${intervalS}s" timeout="20s"/></operations>`;
}

/** Is monitored as often as Holdfast does it, which follows the agent's recommendation. */
export function ocfResource(id: string, provider: string, type: string, parameters: Values = {}): string {
  const inner = pairs('instance_attributes', `${id}-parameters`, parameters) + monitor(id, 10);
  return `<primitive id="${id}" class="ocf" provider="${provider}" type="${type}">${inner}</primitive>`;
}

/** Outweighs the stickiness, so that the resources return to this node. */
export function preference(id: string, pattern: string, node: number): string {
  return `<rsc_location id="${id}" rsc-pattern="^${pattern}$" node="node${node}" score="1000"/>`;
}

function bmc(node: number): string {
  const id = `bmc${node}`;
  const login = {
    ip: '10.77.0.250',
    ipport: 6230 + node,
    username: 'holdfast',
    password: 'secret',
    lanplus: 1,
    cipher: 3,
  };
  const parameters = pairs('instance_attributes', `${id}-parameters`, {
    ...login,
    power_wait: 0,
    pcmk_host_list: `node${node}`,
  });
  const meta = pairs('meta_attributes', `${id}-meta`, { 'target-role': 'Started' });
  return `<primitive id="${id}" class="stonith" type="fence_ipmilan">${parameters}${meta}${monitor(id, 300)}</primitive>`;
}

const fencingOptions = {
  // Like Holdfast, it does not wait for the node to be on again.
  bmc: { 'stonith-action': 'off' },
  // Twice the timeout of sbd, as recommended.
  sbd: { 'stonith-watchdog-timeout': '10s' },
  none: { 'stonith-enabled': 'false' },
} as const;

export interface Configuration {
  readonly fencing: keyof typeof fencingOptions;
  readonly resources: readonly string[];
  readonly constraints: readonly string[];
  readonly targetRole: 'Started' | 'Stopped';
}

export function cibOf({ fencing, resources, constraints, targetRole }: Configuration): string {
  const options = {
    // Otherwise it slows down by the load of the whole host, which all three nodes share.
    'load-threshold': '10000%',
    // As many operations on a node at a time as Holdfast runs.
    'node-action-limit': 4,
    // Only shortens the first election.
    'dc-deadtime': '5s',
    ...fencingOptions[fencing],
  };
  const fenced = fencing === 'bmc' ? machines : [];
  const elsewhere = (node: number) =>
    `<rsc_location id="bmc${node}-elsewhere" rsc="bmc${node}" node="node${node}" score="-INFINITY"/>`;
  return `<cib validate-with="pacemaker-3.5" admin_epoch="0" epoch="1" num_updates="0"><configuration>
<crm_config>${pairs('cluster_property_set', 'cib-bootstrap-options', options)}</crm_config>
<nodes>${machines.map((node) => `<node id="${node}" uname="node${node}"/>`).join('')}</nodes>
<resources>${[...fenced.map(bmc), ...resources].join('\n')}</resources>
<constraints>${[...fenced.map(elsewhere), ...constraints].join('\n')}</constraints>
<rsc_defaults>${pairs('meta_attributes', 'defaults', { 'resource-stickiness': 100, 'target-role': targetRole })}</rsc_defaults>
</configuration><status/></cib>
`;
}

/** Reads the XML of crm_mon. */
export function membershipIn(status: string): { readonly dc: number | null; readonly online: number[] } {
  const dc = /<current_dc present="true"[^>]* name="(node\d+)"/.exec(status)?.[1];
  const online = [
    ...status.matchAll(/<node name="node(\d+)"[^>]* online="true"[^>]* pending="false" unclean="false"/g),
  ];
  return { dc: dc === undefined ? null : numberOf(dc), online: online.map(([, node]) => Number(node)) };
}
