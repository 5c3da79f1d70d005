/**
 * Reads corosync.conf and edits its node list. An edit touches only the sections and settings that it must, so comments
 * and all other settings are preserved.
 */

import { isIPv4 } from 'node:net';
import ipaddr from 'ipaddr.js';
import { HoldfastError } from '../../core/errors.js';
import {
  breakOf,
  indentOf,
  type Line,
  parseSections,
  type Section,
  type Setting,
  sectionsIn,
  settingsIn,
  unreadable,
  write,
} from './syntax.js';

export interface ConfNode {
  /** 0 if the file does not specify it, see `withIds`. */
  readonly nodeId: number;
  readonly name: string;
  /** One address for each link. */
  readonly addresses: readonly string[];
  /**
   * Its section has `holdfast_role: witness`, which corosync passes through without interpreting it. Otherwise absent.
   */
  readonly isWitness?: true;
  /** It was added without a vote, see new-votes.ts. Otherwise absent. */
  readonly awaitsVote?: true;
}

export interface CorosyncConf {
  /** As `decodeConf` returns it. */
  readonly text: string;
  readonly clusterName: string;
  /** `totem.config_version`. A node whose file is older than that of the others cannot start corosync. */
  readonly version: number;
  readonly nodes: readonly ConfNode[];
  /** The UDP port of the first link. */
  readonly port: number;
  readonly hasQuorumDevice: boolean;
  /** The algorithm of the quorum device; absent if the file names none. */
  readonly deviceAlgorithm?: string;
  /** Its votes; absent if the file leaves them to corosync. */
  readonly deviceVotes?: number;
  /** Corosync accepts messages only from senders that have its key. */
  readonly isAuthenticated: boolean;
  /** It encrypts them too. */
  readonly isEncrypted: boolean;
  /** Null for the default, a file `authkey` beside corosync.conf. */
  readonly keyFile: string | null;
  /** The file has the key itself. Absent if not. */
  readonly hasInlineKey?: true;
  /** The watchdog that corosync itself uses; `off` if it uses none. */
  readonly watchdogDevice: string;
}

export const maxLinks = 8;

/** @throws HF_COROSYNC */
export function parseConf(text: string): CorosyncConf {
  if (text.startsWith('\ufeff')) throw unreadable('it begins with a byte order mark, probably added by an editor');
  const file = parseSections(text);
  if (!file.parts.some((part) => 'parts' in part)) throw unreadable('it has no sections');
  // The older option is a default for the newer one.
  const byDefault = lastIn(file, 'totem.secauth')?.value === 'on' ? 'on' : 'none';
  const uses = (path: string): boolean => (lastIn(file, path)?.value ?? byDefault) !== 'none';
  const deviceAlgorithm = lastIn(file, 'quorum.device.net.algorithm')?.value;
  const deviceVotes = numberOf(lastIn(file, 'quorum.device.votes'));
  return {
    text,
    clusterName: lastIn(file, 'totem.cluster_name')?.value ?? '',
    version: numberOf(lastIn(file, 'totem.config_version')) ?? 0,
    nodes: nodeSections(file).map((sections) => nodeOf(file, sections)),
    port: portOf(file, 0),
    hasQuorumDevice: (lastIn(file, 'quorum.device.model')?.value ?? '') !== '',
    ...(deviceAlgorithm !== undefined && { deviceAlgorithm }),
    ...(deviceVotes !== undefined && { deviceVotes }),
    isAuthenticated: uses('totem.crypto_hash'),
    isEncrypted: uses('totem.crypto_cipher'),
    keyFile: lastIn(file, 'totem.keyfile')?.value ?? null,
    ...(lastIn(file, 'totem.key') && { hasInlineKey: true }),
    watchdogDevice: lastIn(file, 'resources.watchdog_device')?.value ?? 'off',
  };
}

function lastIn(section: Section, path: string): Setting | undefined {
  return settingsIn(section, path).at(-1);
}

/** Corosync accepts only digits and a sign. */
function numberOf(setting: Setting | undefined): number | undefined {
  if (setting === undefined) return undefined;
  if (/^\+?\d+$/.test(setting.value)) return Number(setting.value);
  throw unreadable(`${setting.path} is "${setting.value}", which is not a number`);
}

/** Returns the sections with the settings of a link. There may be several. */
export function interfacesOf(file: Section, link: number): Section[] {
  const linkOf = (section: Section): number =>
    numberOf(lastIn(section, 'totem.interface.linknumber') ?? lastIn(section, 'totem.interface.ringnumber')) ?? 0;
  return sectionsIn(file, 'totem.interface').filter((section) => linkOf(section) === link);
}

export function portOf(file: Section, link: number): number {
  const ports = interfacesOf(file, link).flatMap((section) => settingsIn(section, 'totem.interface.mcastport'));
  return numberOf(ports.at(-1)) ?? 5_405 + link;
}

/**
 * Returns the sections of each node. There are several only if there is more than one nodelist: corosync then numbers
 * the nodes of each list from the start, and merges those with the same number.
 */
export function nodeSections(file: Section): Section[][] {
  const lists = sectionsIn(file, 'nodelist').map((list) => sectionsIn(list, 'nodelist.node'));
  const count = Math.max(0, ...lists.map(({ length }) => length));
  return Array.from({ length: count }, (_, number) => lists.flatMap((nodes) => nodes[number] ?? []));
}

function nodeOf(file: Section, sections: readonly Section[]): ConfNode {
  const settingOf = (key: string) => sections.flatMap((each) => settingsIn(each, `nodelist.node.${key}`)).at(-1);
  const addresses = linksOf(sections).map((link) => settingOf(`ring${link}_addr`)?.value ?? '');
  const name = settingOf('name')?.value || (addresses[0] ?? '');
  const nodeId = numberOf(settingOf('nodeid')) || derivedId(file, addresses[0] ?? '');
  const isWitness = settingOf('holdfast_role')?.value === 'witness';
  const awaitsVote = settingOf('holdfast_vote')?.value === 'pending' && settingOf('quorum_votes')?.value === '0';
  return { nodeId, name, addresses, ...(isWitness && { isWitness }), ...(awaitsVote && { awaitsVote }) };
}

/** Returns the numbers of the links that a node has an address for. A cluster may have lost its first link. */
export function linksOf(sections: readonly Section[]): number[] {
  const has = (link: number) => sections.some((each) => lastIn(each, `nodelist.node.ring${link}_addr`));
  return Array.from({ length: maxLinks }, (_, link) => link).filter(has);
}

/** Returns the id that corosync derives from the IPv4 address of a node without one; 0 if it derives none. */
function derivedId(file: Section, address: string): number {
  if (transportOf(file) === 'knet' || !isIPv4(address)) return 0;
  const id = Buffer.from(ipaddr.IPv4.parse(address).octets).readUInt32BE();
  return lastIn(file, 'totem.clear_node_high_bit')?.value === 'yes' ? id % 2 ** 31 : id;
}

export function transportOf(file: Section): string {
  return lastIn(file, 'totem.transport')?.value ?? 'knet';
}

/**
 * Returns the configuration with the ids that corosync derives for nodes whose address is a host name.
 * @param lookUp returns the IPv4 address of a host; anything else if it has none
 * @throws HF_COROSYNC if corosync cannot derive an id for a node either
 */
export async function withIds(conf: CorosyncConf, lookUp: (host: string) => Promise<string>): Promise<CorosyncConf> {
  if (conf.nodes.every(({ nodeId }) => nodeId !== 0)) return conf;
  const file = parseSections(conf.text);
  const found = async (node: ConfNode): Promise<ConfNode> => {
    const nodeId = node.nodeId || derivedId(file, await lookUp(node.addresses[0] ?? ''));
    if (nodeId === 0) throw unreadable(`node ${node.name} has no nodeid`);
    return { ...node, nodeId };
  };
  return { ...conf, nodes: await Promise.all(conf.nodes.map(found)) };
}

/** A node that is not in a cluster yet. */
export type NewNode = Omit<ConfNode, 'nodeId'>;

/**
 * Corosync drops a lost node after 2.2 tokens. With three nodes that is 3.6 s instead of 8 s, and so before the default
 * `fence-silence` has passed. A shorter token would gain nothing, and cost CPU time.
 */
const newTokenMs = { base: 1_500, perNode: 125 } as const;

/** While a ring forms, each node repeats a message to all others every `join` ms: 20,000 packets a second with 32 nodes. */
function joinSetting(nodes: number): string {
  const [defaultMs, joinMs] = [50, Math.round(nodes ** 2 / 3)];
  const why = '# With the default, a ring of this many nodes floods the network while it forms.';
  return joinMs > defaultMs ? `\n  ${why}\n  join: ${joinMs}` : '';
}

/**
 * Returns the configuration of a new cluster.
 * @throws HF_ARGUMENT
 */
export function newConf(clusterName: string, nodes: readonly NewNode[]): CorosyncConf {
  const empty = `# Change the nodes with 'holdfast cluster'. This file is the same on all of them.
totem {
  version: 2
  config_version: 0
  cluster_name: ${clusterName}
  transport: knet
  crypto_cipher: aes256
  crypto_hash: sha256
  # A failover waits for corosync to drop the lost node. A ring that re-forms by mistake resets no node.
  token: ${newTokenMs.base}
  token_coefficient: ${newTokenMs.perNode}
  # The token rests after this many rotations without a message. The default of 30 costs more CPU time than the messages.
  seqno_unchanged_const: 5${joinSetting(nodes.length)}
}
quorum {
  provider: corosync_votequorum
}
resources {
  # The watchdog belongs to holdfastd.
  watchdog_device: off
}
logging {
  to_syslog: yes
}
nodelist {
}
`;
  return withVersion(nodes.reduce(withNode, parseConf(empty)), 1);
}

/** Settings that would be wrong on the new node, or with one more node. */
const obstacles = [
  ['quorum.expected_votes', 'let corosync count the nodes'],
  ['totem.keyfile', 'move the key to /etc/corosync/authkey'],
] as const;

/** Returns the configuration with one more node. @throws HF_ARGUMENT, HF_EXISTS, HF_CONFLICT */
export function withNode(conf: CorosyncConf, { name, addresses, isWitness, awaitsVote }: NewNode): CorosyncConf {
  const { text, nodes, version } = conf;
  const twin = nodes.find((node) => node.name === name || node.addresses.some((each) => addresses.includes(each)));
  if (twin !== undefined) {
    const message = `${twin.name} (${twin.addresses.join(', ')}) is already in the cluster: use a different name and different addresses`;
    throw new HoldfastError('HF_EXISTS', message);
  }
  const count = nodes[0]?.addresses.length ?? addresses.length;
  if (addresses.length !== count) {
    const message = `${name} has ${addresses.length} and ${nodes[0]?.name} has ${count} addresses: give every node one address for each link`;
    throw new HoldfastError('HF_ARGUMENT', message);
  }
  const file = parseSections(text);
  // Use the longest list: in any other, the new node could get the number of an existing node.
  const nodesIn = (list: Section) => sectionsIn(list, 'nodelist.node');
  const [nodelist] = sectionsIn(file, 'nodelist').sort((a, b) => nodesIn(b).length - nodesIn(a).length);
  if (nodelist === undefined || transportOf(file) !== 'knet') {
    throw new HoldfastError('HF_CONFLICT', 'corosync.conf has no nodelist for knet: add the node by hand on all nodes');
  }
  for (const [path, remedy] of obstacles) {
    if (lastIn(file, path) === undefined) continue;
    throw new HoldfastError('HF_CONFLICT', `corosync.conf sets ${path}: ${remedy}, and remove it on all nodes`);
  }
  const links = linksOf(nodeSections(file)[0] ?? []);
  const settings = [
    `nodeid: ${Math.max(0, ...nodes.map(({ nodeId }) => nodeId)) + 1}`,
    `name: ${name}`,
    ...addresses.map((address, i) => `ring${links[i] ?? i}_addr: ${address}`),
    ...(isWitness ? ['holdfast_role: witness'] : []),
    ...(awaitsVote ? ['quorum_votes: 0', 'holdfast_vote: pending'] : []),
  ];
  const changes = new Map([[nodelist.closing, newNodeText(nodelist, settings) + nodelist.closing.text]]);
  // Corosync accepts this option only with two nodes.
  const twoNode = nodes.length >= 2 ? settingsIn(file, 'quorum.two_node').filter((each) => numberOf(each) !== 0) : [];
  for (const setting of twoNode) changes.set(setting, `${indentOf(setting)}# ${setting.text.trimStart()}`);
  return withVersion(parseConf(write(file, changes)), version + 1);
}

/** Returns the section of a new node, indented like the last one in the list. */
function newNodeText(nodelist: Section, settings: readonly string[]): string {
  const last = sectionsIn(nodelist, 'nodelist.node').at(-1);
  const outer = last ? indentOf(last.opening) : `${indentOf(nodelist.opening)}  `;
  const example = last?.parts.find((part) => 'value' in part);
  const inner = example ? indentOf(example) : `${outer}  `;
  const lines = [`${outer}node {`, ...settings.map((setting) => inner + setting), `${outer}}`];
  return lines.map((line) => line + breakOf(nodelist.opening)).join('');
}

/** Returns the configuration without a node. @throws HF_NOT_FOUND */
export function withoutNode({ text, nodes, version }: CorosyncConf, name: string): CorosyncConf {
  const file = parseSections(text);
  const number = nodes.findIndex((node) => node.name === name);
  const sections = nodeSections(file)[number];
  if (sections === undefined) {
    const names = nodes.map((node) => node.name).join(', ');
    throw new HoldfastError('HF_NOT_FOUND', `there is no node ${name} in corosync.conf: the nodes are ${names}`);
  }
  const rest = write(file, new Map(sections.map((section) => [section, ''])));
  return withVersion({ ...parseConf(rest), nodes: nodes.filter((_, at) => at !== number) }, version + 1);
}

export function withVersion({ text, nodes }: CorosyncConf, version: number): CorosyncConf {
  const file = parseSections(text);
  const setting = lastIn(file, 'totem.config_version');
  const opening = sectionsIn(file, 'totem')[0]?.opening ?? file.opening;
  const line = `config_version: ${version}`;
  const change: [Line, string] = setting
    ? [setting, indentOf(setting) + line + breakOf(setting)]
    : [opening, `${opening.text}${indentOf(opening)}  ${line}${breakOf(opening)}`];
  // The node ids may have come from a DNS lookup.
  return { ...parseConf(write(file, new Map([change]))), nodes };
}

/** Returns whether this is Debian's stock file, whose only node has a loopback address and so has no peers. */
export function isDebianDefault({ nodes }: CorosyncConf): boolean {
  const addresses = nodes.flatMap((node) => node.addresses);
  return addresses.length > 0 && addresses.every((address) => address.startsWith('127.') || address === '::1');
}
