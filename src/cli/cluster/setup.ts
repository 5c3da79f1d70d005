/** `holdfast cluster`: creates a corosync cluster, and adds and removes nodes. */

import { randomBytes } from 'node:crypto';
import { isIP } from 'node:net';
import { text as readAll } from 'node:stream/consumers';
import { HoldfastError } from '../../core/errors.js';
import { withoutRemedy } from '../../core/problem.js';
import { splitList } from '../../core/state/settings.js';
import { counted, list } from '../../core/text.js';
import { type ConfNode, type CorosyncConf, type NewNode, newConf, withVersion } from '../../host/corosync/conf.js';
import { withAllVotes, withMember, withoutMember } from '../../host/corosync/new-votes.js';
import { type Ring, readRing } from '../../host/corosync/ring.js';
import { systemctl } from '../../host/corosync/service.js';
import {
  decodeToken,
  encodeToken,
  findIds,
  findSelf,
  hear,
  type Installation,
  install,
  isFormed,
  readClusterFiles,
  refuseProxmox,
} from '../../host/corosync/setup.js';
import { hypervisorOf } from '../../host/os/machine.js';
import type { StatusReport } from '../../status/report.js';
import { unfencedVm } from '../../status/vm-nodes.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import {
  type ExitCode,
  exitCodes,
  output,
  paintFor,
  print,
  printable,
  printJson,
  warn,
  withProgress,
} from '../kit/output.js';
import { canAsk, readHidden } from '../kit/question.js';
import { refuseOtherStore } from '../store/store.js';
import { checkClusterName, checkNodeName } from './new-names.js';
import { ssh } from './ssh.js';

export interface SetupOptions extends CommonOptions {
  /** Runs `holdfast cluster join` on the other nodes over ssh, instead of printing a token. */
  readonly ssh: boolean;
  /** The store of a host that joins belongs to this cluster, although its corosync.conf is gone. */
  readonly keepsStore: boolean;
}

// ---- the commands ----

export async function createCluster(
  name: string,
  typed: readonly string[],
  witnesses: readonly string[],
  options: SetupOptions,
): Promise<ExitCode> {
  refuse('pvecm create');
  checkClusterName(name);
  const nodes = [...typed.map((each) => parseNode(each, false)), ...witnesses.map((each) => parseNode(each, true))];
  const wanted = newConf(name, nodes);
  const self = await findSelf(wanted.nodes);
  if (self === undefined) {
    const message = 'none of these addresses belongs to this host: run this on one of the nodes, and name them all';
    throw new HoldfastError('HF_ARGUMENT', message);
  }
  const { conf, key } = await readClusterFiles();
  if (conf !== null && conf.text !== wanted.text) {
    const message = `this host already belongs to the cluster ${conf.clusterName}: use 'holdfast cluster add' to add nodes`;
    throw new HoldfastError('HF_EXISTS', message);
  }
  if (conf === null && key !== null) {
    const message =
      '/etc/corosync/authkey exists, and may belong to another cluster: remove it if it is no longer needed';
    throw new HoldfastError('HF_EXISTS', message);
  }
  if (conf === null && !options.keepsStore) await refuseOtherStore(self.nodeId);
  const next = { conf: wanted, key: key ?? randomBytes(256), with: [self.nodeId] };
  if (options.ssh) await refuseUnreachable(next, self);
  await uninterrupted(async (ended) => {
    await withProgress('corosync', install(next, conf !== null, ended));
    await attendAgent(self.name, conf === null);
    if (options.ssh) await joinAll(next, self);
  });
  await report(next, self, options, `created the cluster ${name}`);
  const advice = adviceForVm(self, hypervisorOf());
  if (advice !== null) warn(advice);
  return exitCodes.done;
}

/** Only its hypervisor can fence a paused VM, and no default can know how to reach that. A witness is never fenced. */
export function adviceForVm({ isWitness }: Pick<ConfNode, 'isWitness'>, hypervisor: string | null): string | null {
  if (hypervisor === null || isWitness === true) return null;
  const vm = unfencedVm(hypervisor);
  return `${withoutRemedy(vm)}: once all nodes have joined, ${vm.remedy}`;
}

/** @param giveVotes gives the awaited votes on all nodes at once, over ssh, and resolves with the new configuration */
export async function addNode(
  typed: string,
  isWitness: boolean,
  options: SetupOptions,
  giveVotes: () => Promise<CorosyncConf>,
): Promise<ExitCode> {
  refuse('pvecm add');
  const node = parseNode(typed, isWitness);
  const { conf, key, ring, self } = await membership();
  const members = { key, with: [...ring.versions.keys()] };
  const finish = async (next: Installation, done: string): Promise<ExitCode> => {
    const isDue = options.ssh && next.conf.nodes.some(({ awaitsVote }) => awaitsVote);
    await report(isDue ? { ...next, conf: await giveVotes() } : next, self, options, done, conf);
    return exitCodes.done;
  };
  const listed = conf.nodes.find(
    ({ name, addresses }) => name === node.name && addresses.join() === node.addresses.join(),
  );
  if (listed !== undefined) {
    if (isWitness && listed.isWitness !== true) {
      const message = `${node.name} is already in the cluster, and is not a witness: remove it first, then add it again`;
      throw new HoldfastError('HF_EXISTS', message);
    }
    // Each node announces its own votes, so begun on another node, this one would be expected before it is cast.
    if (listed === self && self.awaitsVote && !options.ssh && differences(conf, ring).length === 0) {
      refuseAbsent(conf, ring);
      const next = { ...members, conf: withVersion(withAllVotes(conf), conf.version + 1) };
      await change(conf, next, self, options);
      return finish(next, `gave ${node.name} its vote`);
    }
    // This prints the token again, for a node that has lost it or missed a change.
    const present = { ...members, conf };
    if (options.ssh) await joinAll(present, self);
    return finish(present, `${node.name} is already in the configuration of ${conf.clusterName}`);
  }
  refuseDisagreement(conf, ring);
  const next = { ...members, conf: withMember(conf, node, ring.expectedVotes, options.ssh) };
  refuseAbsent(conf, ring);
  await refuseFault(node.name, conf, next.conf, ring, options);
  await change(conf, next, self, options);
  const risk = options.ssh ? null : riskOfAdding(node.name, conf, next.conf, self);
  if (risk !== null) warn(risk);
  return finish(next, `added ${node.name} to the cluster ${conf.clusterName}`);
}

/** Returns what the cluster does not survive until the token is installed, although it did before; null if nothing. */
export function riskOfAdding(name: string, before: CorosyncConf, after: CorosyncConf, self: ConfNode): string | null {
  const late = before.nodes.find(({ nodeId, awaitsVote }) => awaitsVote && nodeId !== self.nodeId);
  if (late !== undefined)
    return `${late.name} gets its vote with this token, and until then the loss of a node may end the quorum: install it there now`;
  // The algorithm ffsplit counts the nodes in the file, whatever their votes.
  if (!after.hasQuorumDevice || after.deviceAlgorithm === 'lms' || before.nodes.length % 2 === 1) return null;
  return `until ${name} has joined, the quorum device does not vote for half of the other nodes: let it join now, or run 'holdfast cluster remove ${name}'`;
}

export async function removeNode(name: string, options: SetupOptions): Promise<ExitCode> {
  refuse('pvecm delnode');
  const { conf, key, ring, self } = await membership();
  const status = await askAgent(options);
  // After a forced quorum, corosync has none until the lost nodes are removed.
  const isForced = status?.cluster.quorate === true;
  const removed = conf.nodes.find((node) => node.name === name);
  // Without a vote, its removal changes no quorum, and so needs none.
  const hasVote = removed?.awaitsVote !== true;
  refuseDisagreement(conf, { ...ring, quorate: ring.quorate || isForced || !hasVote });
  const next = { conf: withoutMember(conf, name), key, with: [...ring.versions.keys()] };
  if (name === self.name)
    throw new HoldfastError('HF_CONFLICT', `this is ${name}: run this on another node to remove it`);
  if (removed !== undefined && ring.versions.has(removed.nodeId)) {
    const message = `${name} is running: run 'holdfast maintenance enable ${name}', wait until it is empty, then run 'systemctl disable --now holdfast corosync' on it`;
    throw new HoldfastError('HF_CONFLICT', message);
  }
  const losesDevice = next.conf.deviceAlgorithm === 'lms' && next.conf.nodes.length < 2;
  if (removed !== undefined && status !== null && hasVote && needsDeviceVote(conf, ring) && losesDevice) {
    const place = `${name}=${removed.addresses.join()}`;
    const message = `without the quorum device, the other nodes have no quorum, and with the algorithm lms it has no vote for a single node: reinstall ${name}, and run 'holdfast cluster add ${place}' for its token`;
    throw new HoldfastError('HF_CONFLICT', message);
  }
  const services = status?.nodes.find((node) => node.name === name)?.services ?? 0;
  if (services > 0) {
    const message = `${name} may still be running ${services} resources: wait until 'holdfast status' shows that they have failed over`;
    throw new HoldfastError('HF_CONFLICT', message);
  }
  await change(conf, next, self, options);
  await report(next, self, options, `removed ${name} from the cluster ${conf.clusterName}`, conf);
  note(
    `Before you reuse ${name}, delete /etc/corosync/corosync.conf and /etc/corosync/authkey on it, and run 'holdfast store set-aside --offline' there.`,
  );
  return exitCodes.done;
}

export async function joinCluster({ json, keepsStore }: SetupOptions): Promise<ExitCode> {
  refuse('pvecm add');
  const token = decodeToken(await readToken());
  const next = { ...token, conf: await findIds(token.conf) };
  const self = await findSelf(next.conf.nodes);
  if (self === undefined) {
    const message = `no node of the cluster ${next.conf.clusterName} has an address of this host: run 'holdfast cluster add' there first`;
    throw new HoldfastError('HF_CONFLICT', message);
  }
  const files = await readClusterFiles();
  refuseOther(files, next);
  if (files.conf === null && !keepsStore) await refuseOtherStore(null);
  const before = await readRing();
  const isMember = next.with.includes(self.nodeId) || (before !== null && isFormed(before, next));
  const ring = await uninterrupted(async (ended) => {
    if (!isMember) await withProgress('the other nodes', hear(self, next.conf, next.with, ended));
    return withProgress('corosync', install(next, isMember, ended));
  });
  await attendAgent(self.name, !isMember);
  const { clusterName, version } = next.conf;
  if (json) await printJson({ cluster: clusterName, node: self.name, version, quorate: ring.quorate });
  else
    await print(
      `${self.name} is in the cluster ${clusterName} (${ring.quorate ? 'quorum OK' : 'no quorum yet'}, ${votesIn(ring)})`,
    );
  if (!json && self.awaitsVote) note(howToGiveVote(self));
  return exitCodes.done;
}

function howToGiveVote({ name, addresses }: ConfNode): string {
  return `${name} has no vote yet. It gets one with the next change of the nodes, or when you run 'holdfast cluster add ${name}=${addresses}' on ${name}.`;
}

/** @throws HF_EXISTS, HF_CONFLICT */
function refuseOther({ conf, key }: Awaited<ReturnType<typeof readClusterFiles>>, next: Installation): void {
  const hasKey = Buffer.from(key ?? '').equals(Buffer.from(next.key ?? ''));
  if ((conf !== null && conf.clusterName !== next.conf.clusterName) || (!hasKey && (conf !== null || key !== null))) {
    const other = conf === null ? 'has the key of another cluster' : `belongs to another cluster, ${conf.clusterName}`;
    const message = `this host ${other}: if that cluster is no longer needed, stop corosync and remove corosync.conf and authkey from /etc/corosync`;
    throw new HoldfastError('HF_EXISTS', message);
  }
  if (conf !== null && conf.text !== next.conf.text && conf.version >= next.conf.version) {
    const message = `this host has version ${conf.version} of the configuration, but the token has ${next.conf.version}: use the newest token`;
    throw new HoldfastError('HF_CONFLICT', message);
  }
}

export async function clusterStatus({ json }: CommonOptions): Promise<ExitCode> {
  needRoot();
  const { conf } = await readClusterFiles();
  if (conf === null) throw noCluster();
  const ring = await readRing();
  const { clusterName, version } = conf;
  const nodes = conf.nodes.map((node) => ({
    ...node,
    inRing: ring?.versions.has(node.nodeId) ?? false,
    version: ring?.versions.get(node.nodeId) ?? null,
    links: ring?.links.get(node.nodeId) ?? null,
  }));
  const problems = problemsOf(conf, ring);
  if (json) {
    const { quorate = false, votes = 0, expectedVotes = 0, quorumVotes = 0 } = ring ?? {};
    await printJson({ cluster: clusterName, version, quorate, votes, expectedVotes, quorumVotes, nodes, problems });
  } else {
    const paint = paintFor();
    const lines = nodes.map(({ nodeId, name, addresses, isWitness, awaitsVote, inRing, links }) => {
      const state = inRing ? paint('good', 'in the ring') : paint('bad', 'NOT in the ring');
      const bad = links?.flatMap((works, link) => (works ? [] : [`, ${paint('bad', `link ${link} is DOWN`)}`])) ?? [];
      return `node ${printable(name)} (id ${nodeId}, ${isWitness ? 'witness, ' : ''}${awaitsVote ? 'no vote yet, ' : ''}${printable(addresses.join(' and '))}, ${state}${bad.join('')})`;
    });
    const quorum = `quorum ${ring?.quorate ? paint('good', 'OK') : paint('bad', 'NONE')} (${ring === null ? 'corosync is not running' : votesIn(ring)})`;
    await print([`cluster ${printable(clusterName)} (configuration ${version})`, quorum, ...lines].join('\n'));
    for (const problem of problems) warn(problem);
  }
  return ring?.quorate && problems.length === 0 ? exitCodes.done : exitCodes.failed;
}

/** Returns the problems that keep the nodes from working together. */
function problemsOf(conf: CorosyncConf, ring: Ring | null): readonly string[] {
  if (ring === null) return ["corosync is not running: run 'systemctl start corosync'"];
  return [...differences(conf, ring), ...fragility(conf)];
}

/** Warns of a two-node cluster. */
function fragility({ nodes, hasQuorumDevice }: CorosyncConf): readonly string[] {
  if (nodes.length !== 2 || hasQuorumDevice) return [];
  if (nodes.some(({ isWitness }) => isWitness))
    return ['with one server and a witness, the loss of either stops all resources: add a second server'];
  return [
    "with two nodes, the loss of either stops the resources of both: add a witness with 'holdfast cluster add --witness', or a third node",
  ];
}

function differences({ nodes, version }: CorosyncConf, { versions, selfId }: Ring): readonly string[] {
  return nodes.flatMap(({ nodeId, name, addresses }) => {
    const used = versions.get(nodeId) ?? version;
    if (used === version) return [];
    const remedy =
      nodeId === selfId
        ? "run 'corosync-cfgtool -R'"
        : `run 'holdfast cluster join' there, with the token of 'holdfast cluster add ${name}=${addresses}'`;
    return [`${name} uses version ${used} of the configuration, but the file here is version ${version}: ${remedy}`];
  });
}

function votesIn({ votes, expectedVotes, quorumVotes }: Ring): string {
  return `${votes} of ${counted(expectedVotes, 'vote')}, ${quorumVotes} needed`;
}

// ---- checks ----

function refuse(pvecm: string): void {
  needRoot();
  refuseProxmox(pvecm);
}

export function needRoot(): void {
  if (process.getuid?.() === 0) return;
  throw new HoldfastError('HF_FORBIDDEN', 'only root may query corosync or change the cluster: run this as root');
}

export const maxAddresses = 2;

/** Reads `node1=192.0.2.1` or `node1=192.0.2.1,198.51.100.1`. */
export function parseNode(typed: string, isWitness: boolean): NewNode {
  const [name = '', text = ''] = typed.split(/=(.*)/s);
  const addresses = splitList(text);
  const isFine =
    addresses.length >= 1 && addresses.length <= maxAddresses && addresses.every((address) => isIP(address) !== 0);
  if (name === '' || !isFine) {
    const message = `"${typed}" must be written NODE=ADDRESS, or NODE=ADDRESS,ADDRESS for two links, with IP addresses`;
    throw new HoldfastError('HF_ARGUMENT', message);
  }
  checkNodeName(name);
  return { name, addresses, ...(isWitness && { isWitness }) };
}

interface Membership {
  readonly conf: CorosyncConf;
  readonly key: Uint8Array | null;
  readonly ring: Ring;
  readonly self: ConfNode;
}

/** @throws HF_NOT_FOUND, HF_COROSYNC */
export async function membership(): Promise<Membership> {
  const { conf, key } = await readClusterFiles();
  if (conf === null) throw noCluster();
  const ring = await readRing();
  const self = conf.nodes.find(({ nodeId }) => nodeId === ring?.selfId);
  if (ring === null || self === undefined) {
    throw new HoldfastError(
      'HF_COROSYNC',
      `corosync is not running with corosync.conf: run 'systemctl restart corosync'`,
    );
  }
  return { conf, key, ring, self };
}

/** @throws HF_NO_QUORUM, HF_CONFLICT unless there is a quorum, and all nodes in the ring have the same configuration */
function refuseDisagreement(conf: CorosyncConf, ring: Ring): void {
  if (!ring.quorate) {
    const message = `this node has no quorum (${votesIn(ring)}): start the other nodes, and see 'holdfast cluster status'`;
    throw new HoldfastError('HF_NO_QUORUM', message);
  }
  const [difference] = differences(conf, ring);
  if (difference !== undefined) throw new HoldfastError('HF_CONFLICT', difference);
}

export function noCluster(): HoldfastError {
  const message =
    "this host is not in a cluster: run 'holdfast cluster create', or 'holdfast cluster join' with a token";
  return new HoldfastError('HF_NOT_FOUND', message);
}

/** @throws HF_CONFLICT unless all nodes are in the ring */
function refuseAbsent({ nodes }: CorosyncConf, ring: Ring): void {
  // A node that comes back with the old list does not answer the new node, so no ring can form (corosync issue 760).
  const off = nodes.filter(({ nodeId }) => !ring.versions.has(nodeId)).map((node) => node.name);
  if (off.length > 0) {
    const message = `${list(off)} would miss the change, and disrupt the cluster on its return: start it first, or remove it`;
    throw new HoldfastError('HF_CONFLICT', message);
  }
}

/** @throws HF_NO_QUORUM, HF_CONFLICT if the new votes would end the quorum */
async function refuseFault(
  name: string,
  { nodes }: CorosyncConf,
  next: CorosyncConf,
  ring: Ring,
  options: CommonOptions,
): Promise<void> {
  const newVotes = votersIn(next.nodes).length - votersIn(nodes).length;
  const neededVotes = Math.floor((ring.expectedVotes + newVotes) / 2) + 1;
  if (ring.votes >= neededVotes) return;
  const late = nodes.find(({ awaitsVote }) => awaitsVote);
  if (late !== undefined) {
    const message = `with ${name}, a quorum needs the vote that ${late.name} does not have yet: first run 'holdfast cluster add ${late.name}=${late.addresses} --ssh'`;
    throw new HoldfastError('HF_NO_QUORUM', message);
  }
  if (nodes.length > 1) {
    const message = `with ${name}, a quorum needs ${neededVotes} votes, but only ${ring.votes} are present: check the quorum device`;
    throw new HoldfastError('HF_NO_QUORUM', message);
  }
  const status = await askAgent(options);
  if (status === null || status.disarm?.phase === 'disarmed' || status.services.length === 0) return;
  const message = `this node would have no quorum until ${name} has joined, and would self-fence: add --ssh, or run 'holdfast disarm' first, and 'holdfast arm' afterwards`;
  throw new HoldfastError('HF_CONFLICT', message);
}

function votersIn<Node extends Pick<ConfNode, 'awaitsVote'>>(nodes: readonly Node[]): Node[] {
  return nodes.filter(({ awaitsVote }) => !awaitsVote);
}

/** True if the nodes in the ring have a quorum only together with a quorum device. No node of such a cluster has two votes. */
export function needsDeviceVote(
  { nodes }: { readonly nodes: readonly Pick<ConfNode, 'nodeId' | 'awaitsVote'>[] },
  { versions, expectedVotes, quorumVotes }: Pick<Ring, 'versions' | 'expectedVotes' | 'quorumVotes'>,
): boolean {
  const voters = votersIn(nodes);
  return expectedVotes > voters.length && voters.filter(({ nodeId }) => versions.has(nodeId)).length < quorumVotes;
}

/** Returns null if no agent runs here. */
export async function askAgent({ socket }: CommonOptions): Promise<StatusReport | null> {
  try {
    return await new AgentClient(socket).get('/v1/status');
  } catch (error) {
    if (error instanceof HoldfastError && error.code === 'HF_UNREACHABLE') return null;
    throw error;
  }
}

// ---- distributing a change ----

/** Changes the configuration here and, with --ssh, on the other nodes. If one of them fails, all are rolled back. */
async function change(before: CorosyncConf, next: Installation, self: ConfNode, options: SetupOptions): Promise<void> {
  if (options.ssh) await refuseUnreachable(next, self);
  await uninterrupted(async (ended) => {
    await withProgress('corosync', install(next, true, ended));
    if (!options.ssh) return;
    await joinAll(next, self, before).catch(async (error: unknown) => {
      const former = { ...next, conf: withVersion(before, next.conf.version + 1) };
      await install(former, true, new AbortController().signal);
      const members = othersOf(former, self).filter(({ nodeId }) => former.with.includes(nodeId));
      for (const node of members) await joinBySsh(node, former).catch((failure: Error) => warn(failure.message));
      throw error;
    });
  });
}

/**
 * Returns the other nodes, those in the ring first, because a new node may start only when all of them know it. One that gets
 * its vote is the very first, because that vote is missing until then.
 */
function othersOf({ conf, with: members }: Installation, self: ConfNode, before = conf): readonly ConfNode[] {
  const lateId = before.nodes.find(({ awaitsVote }) => awaitsVote)?.nodeId;
  const rank = ({ nodeId }: ConfNode) => (members.includes(nodeId) ? Number(nodeId !== lateId) : 2);
  return conf.nodes.filter(({ nodeId }) => nodeId !== self.nodeId).sort((a, b) => rank(a) - rank(b));
}

/** A rollback could not reach such a node either, and its corosync would refuse to start with its older version. */
async function refuseUnreachable(next: Installation, self: ConfNode): Promise<void> {
  for (const { name, addresses } of othersOf(next, self)) {
    const [address = ''] = addresses;
    const { status } = await withProgress(name, ssh(address, 'holdfast --version'));
    if (status === 0) continue;
    const cause = `${name} cannot be reached ('ssh root@${address} holdfast --version' exited with ${status})`;
    throw new HoldfastError('HF_COROSYNC', `nothing was changed, because ${cause}: fix that, or omit --ssh`);
  }
}

async function joinAll(next: Installation, self: ConfNode, before = next.conf): Promise<void> {
  for (const node of othersOf(next, self, before)) await joinBySsh(node, next);
}

/** Reports what was done, and prints the token with which the other nodes get the new configuration. */
async function report(
  next: Installation,
  self: ConfNode,
  options: SetupOptions,
  done: string,
  before = next.conf,
): Promise<void> {
  const { json } = options;
  const { clusterName: cluster, version } = next.conf;
  const join = options.ssh ? [] : othersOf(next, self, before).map(({ name }) => name);
  const token = join.length > 0 ? encodeToken(next) : null;
  if (json) await printJson({ cluster, version, join, token });
  else note(done);
  if (!json && token !== null) {
    const where = `on ${join.join(', ')}${join.length > 1 ? ', in this order' : ''}`;
    note(`Now run 'holdfast cluster join' ${where}, and paste this token. Keep it as secret as a password.`);
    await print(token);
  }
  for (const warning of fragility(next.conf)) warn(warning);
}

/** Prints on standard error, so that only the token is on standard output and can be piped. */
export function note(text: string): void {
  output.stderr.write(`${printable(text)}\n`);
}

async function joinBySsh({ name, addresses: [address = ''] }: ConfNode, next: Installation): Promise<void> {
  const { status } = await withProgress(name, ssh(address, 'holdfast cluster join', `${encodeToken(next)}\n`));
  if (status === 0) return;
  const message = `${name} has not installed the configuration ('ssh root@${address} holdfast cluster join' exited with ${status}): fix that, or omit --ssh`;
  throw new HoldfastError('HF_COROSYNC', message);
}

/**
 * Enables and starts the agent of a node that has just joined; a host that was removed earlier has it disabled. On a member,
 * an operator may have stopped it on purpose. The cluster files stay either way, so a failure is only a warning.
 */
async function attendAgent(name: string, isNew: boolean): Promise<void> {
  const command = isNew ? ['enable', '--now'] : ['is-active', '--quiet'];
  await withProgress('holdfastd', systemctl([...command, 'holdfast'], '')).catch(() =>
    warn(
      `the agent of ${name} is not running, so that node runs no resources: run 'systemctl enable --now holdfast' there`,
    ),
  );
}

/** Reads the token from standard input. It is a secret, and all local users can see the arguments of a command. */
function readToken(): Promise<string> {
  return canAsk() ? readHidden('Paste the token (input is hidden): ') : readAll(process.stdin);
}

/** Runs an action that must be able to undo its changes. Ctrl-C, SIGTERM and a lost terminal do not kill it, but abort its signal. */
export async function uninterrupted<Result>(action: (ended: AbortSignal) => Promise<Result>): Promise<Result> {
  const controller = new AbortController();
  const end = () => controller.abort();
  process.on('SIGINT', end).on('SIGTERM', end).on('SIGHUP', end);
  try {
    return await action(controller.signal);
  } finally {
    process.off('SIGINT', end).off('SIGTERM', end).off('SIGHUP', end);
  }
}
