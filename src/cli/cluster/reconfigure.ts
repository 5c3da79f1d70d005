/** `holdfast cluster rename`, `set-address`, `add-link`, `rotate-key` and `sync`. Resources keep running throughout. */

import { randomBytes } from 'node:crypto';
import { isIP } from 'node:net';
import { HoldfastError } from '../../core/errors.js';
import { nearestName } from '../../core/names.js';
import { list } from '../../core/text.js';
import type { ConfNode, CorosyncConf, NewNode } from '../../host/corosync/conf.js';
import { freeLink, type Links, linksIn, withLinks, withName } from '../../host/corosync/edits.js';
import { withAllVotes } from '../../host/corosync/new-votes.js';
import { isSame } from '../../host/corosync/pulse-socket.js';
import { refuseProxmox } from '../../host/corosync/setup.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { printAnswer } from '../kit/answers.js';
import { type ExitCode, exitCodes, printable, warn, withProgress } from '../kit/output.js';
import { polled } from '../kit/polling.js';
import { checkNodeName } from './new-names.js';
import type { Files, Surveyed } from './rollout.js';
import { askAgent, maxAddresses, membership, needRoot, parseNode } from './setup.js';
import { type Change, synchronize, transact } from './transaction.js';

export interface ReconfigureOptions extends CommonOptions {
  readonly dryRun: boolean;
}

/** The leader commits a new name as soon as corosync has reloaded. */
const renameMs = 60_000;

function refuseHere(): void {
  needRoot();
  refuseProxmox('editor /etc/pve/corosync.conf');
}

/** @param done says what has been done, and `warnings` what is left to do */
async function conclude(
  next: Files | null,
  done: string,
  warnings: readonly string[],
  options: ReconfigureOptions,
): Promise<ExitCode> {
  const { json, dryRun } = options;
  const text =
    next === null ? 'nothing to change' : dryRun ? 'all nodes are ready; nothing was changed (dry run)' : done;
  const shown = next === null ? [] : warnings;
  await printAnswer({ changed: next !== null, warnings: shown }, json, () => [printable(text)]);
  if (!json) for (const warning of shown) warn(warning);
  return exitCodes.done;
}

function nodeNamed({ nodes }: CorosyncConf, name: string): ConfNode {
  const node = nodes.find((each) => each.name === name);
  if (node !== undefined) return node;
  const near = nearestName(
    name,
    nodes.map((each) => each.name),
  );
  const remedy = near === undefined ? "'holdfast cluster status' lists them" : `did you mean ${near}?`;
  throw new HoldfastError('HF_NOT_FOUND', `there is no node ${name} in corosync.conf: ${remedy}`);
}

/** The last step of `cluster add --ssh`. All nodes load the new vote at once, so it is never missing. */
export async function giveVotes(): Promise<CorosyncConf> {
  await transact({ plan: ({ conf, key }) => ({ conf: withAllVotes(conf), key }) }, false).catch((error: unknown) => {
    if (!(error instanceof HoldfastError)) throw error;
    const message = `the new node has joined, but has no vote yet (${error.message}); then repeat this command`;
    throw new HoldfastError(error.code, message);
  });
  return (await membership()).conf;
}

export async function renameNode(old: string, name: string, options: ReconfigureOptions): Promise<ExitCode> {
  refuseHere();
  checkNodeName(name);
  const status = await askAgent(options);
  const sids = status?.services.map(({ sid }) => sid) ?? (await storedSids());
  const migrates = sids.some((sid) => sid.startsWith('vm:'));
  const change: Change = {
    names: () => (migrates ? [name] : []),
    plan: ({ conf, key }) => {
      const { nodeId } = nodeNamed(conf, old);
      if (conf.nodes.some((node) => node.name === name && node.nodeId !== nodeId))
        throw new HoldfastError('HF_EXISTS', `another node is called ${name}: choose another name`);
      return { key, conf: withName(conf, nodeId, name) };
    },
    check: ({ member, state }) => {
      if (member.name === old) return;
      // Corosync finds its own entry by the host name first.
      if (state.hostname.split('.')[0] === name.split('.')[0])
        throw new HoldfastError('HF_CONFLICT', `${name} is the host name of ${member.name}: choose another name`);
      if (state.unresolved.length === 0) return;
      const harm = `${member.name} cannot resolve ${name}, so no VM could migrate there`;
      throw new HoldfastError('HF_CONFLICT', `${harm}: add it to DNS, or to /etc/hosts on all nodes`);
    },
  };
  const next = await transact(change, options.dryRun);
  const warnings = migrates
    ? [`VMs migrate to the new name: run 'holdfast doctor' to check ssh or TLS for ${name}`]
    : [];
  if (status?.drbd !== undefined)
    warnings.push(
      'DRBD knows a node by its host name: if you change that too, change /etc/drbd.d on every node with it',
    );
  if (next !== null && !options.dryRun && status !== null && !(await isKnownToAgent(name, options)))
    warnings.push(`the rules and 'holdfast status' follow as soon as the cluster can commit`);
  return conclude(next, `renamed ${old} to ${name}`, warnings, options);
}

/** For a node whose agent is down. */
async function storedSids(): Promise<readonly string[]> {
  const [{ loadConfig }, { pathOfStored, storedState }] = await Promise.all([
    import('../../host/config.js'),
    import('../../host/store/offline.js'),
  ]);
  const state = await storedState(pathOfStored(loadConfig(undefined).stateDir, 'store')).catch(() => null);
  return Object.keys(state?.services ?? {});
}

async function isKnownToAgent(name: string, { socket }: CommonOptions): Promise<boolean> {
  const read = async () => (await new AgentClient(socket).get('/v1/nodes')).nodes.some((node) => node.name === name);
  const wait = polled({ waitMs: renameMs, lookMs: 250 }, read, async (isKnown) => isKnown);
  return withProgress('the commit', wait).then(
    ({ last }) => last,
    () => false,
  );
}

/** @throws HF_ARGUMENT, HF_NOT_FOUND */
function addressesByName(conf: CorosyncConf, given: readonly NewNode[], count: number): Map<string, readonly string[]> {
  const addresses = new Map<string, readonly string[]>();
  for (const node of given) {
    const { name } = nodeNamed(conf, node.name);
    if (addresses.has(name)) throw new HoldfastError('HF_ARGUMENT', `${name} is named twice: name it once`);
    if (node.addresses.length !== count)
      throw new HoldfastError(
        'HF_ARGUMENT',
        `${name} needs ${count === 1 ? 'one address' : `${count} addresses, one for each link`}`,
      );
    addresses.set(name, node.addresses);
  }
  return addresses;
}

/** Returns the change that gives the cluster these links. */
function relink(linksFor: (conf: CorosyncConf) => Links, given: readonly NewNode[]): Change {
  let movesFirstLink = false;
  return {
    names: ({ conf }) => conf.nodes.map(({ name }) => name),
    plan: ({ conf, key }) => {
      const links = linksFor(conf);
      movesFirstLink = links.get(0)?.join() !== linksIn(conf).get(0)?.join();
      const all = [...links.values()].flat();
      const twice = all.find((address, at) => all.indexOf(address) !== at);
      if (twice !== undefined)
        throw new HoldfastError('HF_ARGUMENT', `${twice} would be used twice: give each node and link its own address`);
      for (const [link, addresses] of links) {
        if (new Set(addresses.map(isIP).filter((family) => family !== 0)).size > 1)
          throw new HoldfastError(
            'HF_ARGUMENT',
            `link ${link} would mix IPv4 and IPv6: change the addresses of all nodes at once`,
          );
      }
      return { key, conf: withLinks(conf, links) };
    },
    check: ({ member, state }: Surveyed) => {
      // While link 0 is removed, corosync can find its own entry only by the name.
      const isFound =
        state.hostname.split('.')[0] === member.name.split('.')[0] || state.ownNames.includes(member.name);
      if (movesFirstLink && !isFound) {
        const cause = `corosync on ${member.name} would not find its own entry, because its host name is ${state.hostname}`;
        throw new HoldfastError(
          'HF_CONFLICT',
          `${cause}: change that, or make ${member.name} resolve to an address of that node`,
        );
      }
      const wanted = given.find(({ name }) => name === member.name)?.addresses ?? [];
      const missing = wanted.find((address) => !state.addresses.some((own) => isSame(own, address)));
      if (missing === undefined) return;
      throw new HoldfastError(
        'HF_CONFLICT',
        `${member.name} does not have the address ${missing}: configure it there first, beside the present one`,
      );
    },
  };
}

export async function setAddresses(typed: readonly string[], options: ReconfigureOptions): Promise<ExitCode> {
  refuseHere();
  const given = typed.map((each) => parseNode(each, false));
  const linksFor = (conf: CorosyncConf): Links => {
    const present = linksIn(conf);
    const addresses = addressesByName(conf, given, present.size);
    const entries = [...present].map(
      ([link, old], at) =>
        [link, conf.nodes.map(({ name }, node) => addresses.get(name)?.[at] ?? old[node] ?? '')] as const,
    );
    return new Map(entries);
  };
  const next = await transact(relink(linksFor, given), options.dryRun);
  const rest = 'before you remove the old addresses, update DNS or /etc/hosts, and whatever else uses them';
  return conclude(next, `corosync uses the new addresses of ${list(given.map(({ name }) => name))}`, [rest], options);
}

export async function addLink(typed: readonly string[], options: ReconfigureOptions): Promise<ExitCode> {
  refuseHere();
  const given = typed.map((each) => parseNode(each, false));
  const linksFor = (conf: CorosyncConf): Links => {
    const present = linksIn(conf);
    const addresses = addressesByName(conf, given, 1);
    const missing = conf.nodes.flatMap(({ name }) => (addresses.has(name) ? [] : name));
    if (missing.length > 0)
      throw new HoldfastError('HF_ARGUMENT', `a link connects all nodes: also give an address for ${list(missing)}`);
    const added = conf.nodes.flatMap(({ name }) => addresses.get(name) ?? []);
    if ([...present.values()].some((link) => link.join() === added.join())) return present;
    if (present.size >= maxAddresses)
      throw new HoldfastError(
        'HF_EXISTS',
        `the cluster has ${present.size} links already: change one with 'holdfast cluster set-address'`,
      );
    return new Map([...present, [freeLink(present), added]]);
  };
  return conclude(
    await transact(relink(linksFor, given), options.dryRun),
    'the new link connects all nodes',
    [],
    options,
  );
}

export async function rotateKey(options: ReconfigureOptions): Promise<ExitCode> {
  refuseHere();
  const plan = ({ conf, key }: Files): Files => {
    if (conf.isAuthenticated && key !== null && conf.keyFile === null && !conf.hasInlineKey)
      return { conf, key: randomBytes(256) };
    const remedy = 'set crypto_cipher and crypto_hash, and neither key nor keyfile, in corosync.conf on all nodes';
    throw new HoldfastError('HF_CONFLICT', `corosync does not use /etc/corosync/authkey: ${remedy}`);
  };
  return conclude(
    await transact({ plan }, options.dryRun),
    'all nodes use a new key, and earlier join tokens are void',
    [],
    options,
  );
}

export async function syncFiles({ json }: CommonOptions): Promise<ExitCode> {
  refuseHere();
  const { changed, outside } = await synchronize();
  const warnings = outside.map((name) => `${name} is not in the ring: run 'systemctl restart corosync' there`);
  await printAnswer({ changed, warnings }, json, () => [
    changed ? 'all nodes now have the same corosync.conf and key' : 'nothing to change',
  ]);
  if (!json) for (const warning of warnings) warn(warning);
  return exitCodes.done;
}
