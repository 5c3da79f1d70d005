/** The fence agents that Holdfast uses, with what it has to know about each kind of them, and those that it refuses. */

import { HoldfastError } from '../../core/errors.js';
import { nearestName } from '../../core/names.js';

export type Parameters = Readonly<Record<string, string>>;

export interface AgentKind {
  readonly protocol: 'ipmi' | 'redfish' | 'snmp';
  /** Debian's packages with the agent and the programs that it calls. */
  readonly packages: string;
  /** Parameters with the paths of these programs. The agent's metadata has their defaults. */
  readonly programs: readonly string[];
  /** The `verbose_level` with which the agent writes why it fails, but no password. */
  readonly explainsAt: string;
  /** The parameters without which the device cannot be reached, although some metadata calls them optional. */
  readonly needs: readonly string[];
  /** Parameters that do not fit this kind of device, with the reason and the remedy. */
  readonly unfit: ReadonlyMap<string, string>;
  /** Parameters, the values that they may have, and what is wrong with others. */
  readonly rules: readonly (readonly [string, RegExp, string])[];
  /** An IPv6 address needs brackets, since the agent puts the port after it. */
  readonly needsBrackets: boolean;
  /** Returns a sentence about what works, but not well. */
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
      ? 'without cipher, some BMCs take 45 s to switch a machine off: set cipher=17, or cipher=3 for an old BMC'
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
  warningAbout: ({ systems_uri: machine }) =>
    machine === undefined
      ? "without systems_uri, the last machine in the BMC's list is switched: set it to what 'curl -ku USER https://ADDRESS/redfish/v1/Systems' shows"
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
    ['plug', /^[^,]+$/, 'must be one outlet, since only the first would be switched: add a fence device for each'],
    ['snmp_version', /^1$/, 'must be 1, or an outlet that does not exist would count as off: leave it out'],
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

const forOldBmcs = 'it is for old BMCs, and nobody has shown that a node is off when it says so';
const cutsStorage = 'it cuts a node off from some disks only, and the node runs on';
const switchesNothing = 'it switches nothing';
/** The reason why the word of an agent does not prove that a machine is off, as a clause. */
const refusals: ReadonlyMap<string, string> = new Map([
  ['fence_virsh', 'it calls virtual machines off that still run'],
  ['fence_scsi', cutsStorage],
  ['fence_mpath', cutsStorage],
  ['fence_sbd', 'it only asks a node to reset itself, which the watchdog of Holdfast does anyway'],
  ['fence_kdump', 'it only hears from nodes that have crashed'],
  ['fence_heuristics_ping', switchesNothing],
  // Their names resemble those of supported agents, which are for other devices.
  ...['ilo', 'ilo2', 'drac', 'drac5'].map((name) => [`fence_${name}`, forOldBmcs] as const),
  ['fence_dummy', switchesNothing],
]);

/** @throws HF_AGENT if the word of this agent would not prove that a machine is off */
export function kindOf(agent: string): AgentKind {
  const kind = kinds.get(agent);
  if (kind !== undefined) return kind;
  const name = agent.replace(/^fence_/, '');
  const known = [...kinds.keys()].map((each) => each.replace(/^fence_/, ''));
  const refusal = refusals.get(`fence_${name}`);
  const near = refusal === undefined ? nearestName(name, known) : undefined;
  const why = refusal ?? 'nobody has shown that a machine is off when it says so';
  const remedy =
    near === undefined ? 'use fence_ipmilan, fence_redfish or fence_apc_snmp' : `did you mean fence_${near}?`;
  throw new HoldfastError('HF_AGENT', `${agent} cannot be a fence device, because ${why}: ${remedy}`);
}

/** Adds what a BMC with IPMI needs and people do not know. What they have set stays. */
export function withDefaults(agent: string, parameters: Parameters): Parameters {
  if (kinds.get(agent) !== ipmi) return parameters;
  const all = { lanplus: '1', ...parameters };
  // IPMI 1.5 has no cipher suites.
  return isOn(all.lanplus) ? { cipher: '17', ...all } : all;
}

/** Whether an agent takes the value of an option for yes. */
export function isOn(value: string): boolean {
  return /^(?:1|yes|on|true)$/i.test(value);
}
