/** The parts of the help that no declaration has: the daily commands, the topics of options, and background. */

import {
  allowedValues,
  type ClusterOption,
  clusterOptions,
  type ResourceSetting,
  resourceSettings,
  type SettingTopic,
  showOption,
} from '../../core/state/settings.js';
import { optionWords, type ResourceType } from './values.js';

export type HelpItem = readonly [term: string, text: string];
/** Items by their heading. */
export type HelpSections = Readonly<Record<string, readonly HelpItem[]>>;

/** All that `holdfast` alone lists. With an error below it and the prompt, it has to fit on 24 lines. */
export const dailyCommands: HelpSections = {
  Look: [
    ['status', 'show whether all is well, and what runs where'],
    ['explain <resource>', 'say why it is down, or why it runs there'],
    ['incidents', 'show what has failed, and who changed what'],
    ['doctor', 'check the setup, and name the next step'],
  ],
  Change: [
    ['add <resource>', 'protect a VM, container, service or address'],
    ['set|remove <resource...>', 'change its settings, or remove it'],
    ['start|stop <resource...>', 'start or stop it'],
    ['migrate <resource...> <node>', 'move it to another node'],
    ['rules add', 'keep resources apart, together or on a node'],
    ['maintenance enable <node>', 'empty a node; "disable" lets it back in'],
    ['cluster create|join', 'set up a cluster'],
  ],
};

export const exitCodeItems: readonly HelpItem[] = [
  ['0', 'success'],
  [
    '1',
    'failure, or some of several changes were refused; a check such as doctor, status or timing has found a problem',
  ],
  ['2', 'unknown command or option, or an invalid argument; nothing was done'],
  ['3', 'refused: no quorum, too many changes in progress, or a conflict with a rule or a state; nothing was done'],
  ['4', 'unknown outcome: the change may or may not have been made'],
  ['5', 'the agent does not answer on its socket'],
  ['6', 'permission denied: changes need root or the admin group'],
  ['7', 'a check found only warnings, as doctor may'],
  ['130', "the wait of a maintenance or cluster command, or 'simulate --fuzz', was interrupted"],
];

// ---- the topics of options ----

/** The names of options without their dashes, by heading. */
export type OptionTopics = Readonly<Record<string, readonly string[]>>;

const flagsAbout = (topic: SettingTopic): string[] =>
  Object.values<ResourceSetting>(resourceSettings).flatMap((row) => (row.topic === topic ? row.flag : []));

export const settingTopics: OptionTopics = {
  'The resource': ['agent', 'param', 'from', 'state', 'source', 'fix', 'unset', 'delete', ...flagsAbout('resource')],
  Placement: ['node', ...flagsAbout('placement')],
  Dependencies: flagsAbout('dependencies'),
  'Health probe': flagsAbout('probe'),
  Failures: flagsAbout('failures'),
  'Timeouts and monitoring': flagsAbout('operations'),
};

/** For all commands, unless their own topics have the option. */
export const commonTopics: OptionTopics = {
  'Making the change': ['dry-run', 'yes', 'force', 'digest', 'timeout', 'wait', 'no-wait', 'wait-timeout'],
};

/** By command. Options without a topic are listed first, under "Options". */
export const optionTopics: Readonly<Record<string, OptionTopics>> = {
  status: { 'Which resources': ['node', 'state', 'all', 'sort'] },
  decisions: { 'Which decisions': ['service', 'node', 'user'], 'When, and how many': ['since', 'until', 'limit'] },
  add: settingTopics,
  set: settingTopics,
  'fence scan': {
    'Where to look': ['ssh', 'libvirt', 'proxmox-ve'],
    'Adding what it finds': ['add', 'from', 'timeout'],
  },
  export: { Secrets: ['secrets', 'with-secrets'], 'Without an agent': ['store', 'from', 'config'] },
  'watchdog validate': { 'The test': ['yes', 'ssh', 'again', 'timeout', 'load', 'crash'], Results: ['result', 'all'] },
  'sign-off': { 'The test': ['yes', 'load', 'no-crash', 'cancel'], Results: ['result', 'all', 'anonymous'] },
  simulate: {
    Scenarios: ['init', 'seed'],
    'In a browser': ['ui', 'port'],
    'Random faults': ['fuzz', 'seeds', 'nodes', 'jobs', 'fence-devices', 'disk', 'health', 'witness', 'workload'],
  },
};

// ---- background ----

const typeTexts: Readonly<Record<ResourceType, string>> = {
  vm: "a libvirt VM, by its name; on Proxmox VE, by its number. 'holdfast guests' lists those that you can add",
  ct: 'a systemd-nspawn container in /var/lib/machines; on Proxmox VE, an LXC container by its number',
  unit: 'a systemd service or mount, such as unit:nginx.service; or choose any name, and add unit=UNIT',
  compose: 'a Docker Compose project; needs directory=PATH',
  ocf: 'whatever an OCF resource agent runs, such as a floating IP address or a file system; choose any name, and add --agent and the parameters of that agent',
  drbd: 'a DRBD resource, by its name, as the base of a --stack',
};

const probeForms: readonly HelpItem[] = [
  ['tcp:IP:PORT', 'the port accepts a connection'],
  ['http://IP[:PORT]/PATH', 'the status is below 400; https:// works too'],
  ['guest-agent', "the VM's QEMU guest agent answers"],
  ['"command:/PATH ARGUMENTS"', "the program exits with 0; it runs as root on the resource's node, without a shell"],
];

const ruleTypes: readonly HelpItem[] = [
  ['node-affinity', 'runs --resources on --nodes if possible, or with --strict only there'],
  [
    'resource-affinity',
    'keeps --resources on one node (--affinity positive), or on different nodes (--affinity negative)',
  ],
];

function clusterOptionItem(row: ClusterOption): HelpItem {
  const unit = row.unit ?? 1;
  const typed = 'max' in row ? { ...row, min: row.min / unit, max: row.max / unit } : row;
  const values = row.type === 'choice' ? `one of ${optionWords(row).join(', ')}` : allowedValues(typed);
  const initial = showOption(row, typeof row.default === 'number' ? row.default / unit : row.default);
  return [row.pveName, `${row.help}\n${values}${initial === '' ? '' : `; default ${initial}`}`];
}

/** By command. It follows the arguments. */
export const background: Readonly<Record<string, HelpSections>> = {
  add: {
    'Types of resources': Object.entries(typeTexts).map(([type, text]) => [`${type}:NAME`, text]),
    'Forms of --probe': probeForms,
  },
  set: { 'Forms of --probe': probeForms },
  'rules add': { 'Types of rules': ruleTypes },
  'rules set': { 'Types of rules': ruleTypes },
  options: { 'Cluster options': Object.values<ClusterOption>(clusterOptions).map(clusterOptionItem) },
};

const aResource = 'TYPE:NAME, such as vm:web; the name alone is enough if it is unique';
const aWarning = "the code of a warning, as 'holdfast status' shows it; see holdfast-warnings(7)";
const aParameter = 'a parameter of the resource, such as ip=192.0.2.7';

/** For arguments whose declaration has no description: by `COMMAND NAME`, or else by name. */
export const argumentTexts: Readonly<Record<string, string>> = {
  resource: aResource,
  'add resource': 'TYPE:NAME, with one of the types below',
  'check resource': 'TYPE:NAME, such as vm:web',
  'add name=value': aParameter,
  'set name=value': aParameter,
  'rules add rule': 'a name of your choice',
  code: aWarning,
  'mute name': 'a node, resource or fence device that the warning is about',
  'unmute name': 'a node, resource or fence device that it was muted for',
};

/** Follows the description of an argument that takes several resources. */
export const aboutPatterns = "several names or a pattern such as 'vm:web*' work too";
