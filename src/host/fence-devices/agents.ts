/** The fence agents that Holdfast supports, with the specifics of each kind, and those that it refuses. */

import { HoldfastError } from '../../core/errors.js';
import { nearestName } from '../../core/names.js';

export type Parameters = Readonly<Record<string, string>>;

export interface AgentKind {
  readonly protocol: 'ipmi' | 'redfish' | 'snmp';
  /** The Debian packages of the agent and of the programs that it calls. */
  readonly packages: string;
  /** Parameters with the paths of these programs. The agent's metadata has their defaults. */
  readonly programs: readonly string[];
  /** The `verbose_level` at which the agent logs why it fails, but no password. */
  readonly explainsAt: string;
  /** The parameters without which the device cannot be reached, although some metadata calls them optional. */
  readonly needs: readonly string[];
  /** Parameters that do not apply to this kind of device, with the reason and the remedy. */
  readonly unfit: ReadonlyMap<string, string>;
  /** Parameters, their valid values, and the message for other values. */
  readonly rules: readonly (readonly [string, RegExp, string])[];
  /** An IPv6 address needs brackets, since the agent puts the port after it. */
  readonly needsBrackets: boolean;
  /** Returns a warning about settings that work, but poorly. */
  readonly warningAbout: (parameters: Parameters) => string | null;
}

const noOutlets = 'a BMC has no outlets: give its address as ip, and its port as ipport';
const bmc = {
  needs: ['ip', 'username', 'password'],
  unfit: new Map([
    ['plug', noOutlets],
    ['port_as_ip', noOutlets],
  ]),
};

const ipmi: AgentKind = {
  ...bmc,
  protocol: 'ipmi',
  packages: 'fence-agents ipmitool',
  programs: ['ipmitool_path'],
  explainsAt: '2',
  rules: [['cipher', /^\d{1,2}$/, 'must be a number: use 17, or 3 for an old BMC']],
  needsBrackets: false,
  warningAbout: ({ lanplus = '1', cipher }) =>
    cipher === undefined && isOn(lanplus)
      ? 'without cipher, some BMCs take 45 s to power a node off: set cipher=17, or cipher=3 for an old BMC'
      : null,
};

const redfish: AgentKind = {
  ...bmc,
  protocol: 'redfish',
  packages: 'fence-agents',
  programs: [],
  explainsAt: '1',
  rules: [],
  needsBrackets: true,
  warningAbout: ({ systems_uri: system }) =>
    system === undefined
      ? "without systems_uri, the agent acts on the last system in the BMC's list: set systems_uri to what 'curl -ku USER https://ADDRESS/redfish/v1/Systems' shows"
      : null,
};

const snmp: AgentKind = {
  protocol: 'snmp',
  packages: 'fence-agents snmp',
  programs: ['snmpget_path', 'snmpset_path', 'snmpwalk_path'],
  explainsAt: '1',
  needs: ['ip', 'plug'],
  unfit: new Map(),
  rules: [
    ['plug', /^[^,]+$/, 'must be a single outlet, since only the first would be switched: add a fence device for each'],
    ['snmp_version', /^1$/, 'must be 1, or a nonexistent outlet would count as off: omit it'],
  ],
  needsBrackets: true,
  warningAbout: () => null,
};

const kinds: ReadonlyMap<string, AgentKind> = new Map([
  ['fence_ipmilan', ipmi],
  // The same program under other names, with other defaults.
  ...['ipmilanplus', 'idrac', 'ilo3', 'ilo4', 'ilo5', 'imm'].map((name) => [`fence_${name}`, ipmi] as const),
  ['fence_redfish', redfish],
  ['fence_apc_snmp', snmp],
]);

const forOldBmcs = 'it is for old BMCs, and has not been shown to report the power state reliably';
const cutsStorage = 'it only blocks access to some disks, and the node keeps running';
const switchesNothing = 'it does not power anything off';
/** Why an agent's report does not prove that a node is off, as a clause. */
const refusals: ReadonlyMap<string, string> = new Map([
  ['fence_virsh', 'it can report running VMs as off'],
  ['fence_pve', 'it reports a hibernated VM as off'],
  ['fence_scsi', cutsStorage],
  ['fence_mpath', cutsStorage],
  ['fence_sbd', "it only asks a node to reset itself, which Holdfast's watchdog does anyway"],
  ['fence_kdump', 'it only listens for nodes that have crashed'],
  ['fence_heuristics_ping', switchesNothing],
  // Their names resemble those of supported agents, which are for other devices.
  ...['ilo', 'ilo2', 'drac', 'drac5'].map((name) => [`fence_${name}`, forOldBmcs] as const),
  ['fence_dummy', switchesNothing],
]);

/** What replaces the agents for hypervisors. */
const ownDevices: ReadonlyMap<string, string> = new Map([
  ['virsh', "'holdfast fence scan --libvirt HOST'"],
  ['pve', "'holdfast fence scan --proxmox-ve HOST'"],
]);

/** @throws HF_AGENT if this agent's report would not prove that a node is off */
export function kindOf(agent: string): AgentKind {
  const kind = kinds.get(agent);
  if (kind !== undefined) return kind;
  const name = agent.replace(/^fence_/, '');
  const known = [...kinds.keys()].map((each) => each.replace(/^fence_/, ''));
  const refusal = refusals.get(`fence_${name}`);
  const near = refusal === undefined ? nearestName(name, known) : undefined;
  const why = refusal ?? 'it has not been shown to report the power state reliably';
  const others = `use ${ownDevices.get(name) ?? 'fence_ipmilan, fence_redfish or fence_apc_snmp'}`;
  const remedy = near === undefined ? others : `did you mean fence_${near}?`;
  throw new HoldfastError('HF_AGENT', `${agent} cannot be a fence device, because ${why}: ${remedy}`);
}

/** Adds the little-known settings that an IPMI BMC needs. Explicit settings are kept. */
export function withDefaults(agent: string, parameters: Parameters): Parameters {
  if (kinds.get(agent) !== ipmi) return parameters;
  const all = { lanplus: '1', ...parameters };
  // IPMI 1.5 has no cipher suites.
  return isOn(all.lanplus) ? { cipher: '17', ...all } : all;
}

/** Whether an agent treats an option's value as true. */
export function isOn(value: string): boolean {
  return /^(?:1|yes|on|true)$/i.test(value);
}
