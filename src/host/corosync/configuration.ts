/** Derives the configuration of the running corosync from the keys of its cmap, and from what votequorum says. */

import type { ClusterConfiguration, ClusterNetwork } from '../../ports/cluster.js';
import type { NativeConfiguration } from '../os/native.js';
import { maxLinks } from './conf.js';

type Keys = NativeConfiguration['keys'];

/**
 * The options of votequorum(5), sorted, each with its flag in corosync/votequorum.h, or 0. The flags also show what another
 * option implies: two_node implies wait_for_all.
 */
const quorumOptions = [
  ['allow_downscale', 0x20],
  ['auto_tie_breaker', 0x10],
  ['device.master_wins', 0],
  ['expected_votes_tracking', 0],
  ['last_man_standing', 0x8],
  ['two_node', 0x1],
  ['wait_for_all', 0x4],
] as const;

export function configurationOf(native: NativeConfiguration): ClusterConfiguration {
  const { keys, localNodeId, deviceVotes, deviceIsVoting } = native;
  const nodes = nodesIn(keys);
  const witnessIds = nodes.filter(({ isWitness }) => isWitness).map(({ nodeId }) => nodeId);
  const configuredVotes = nodes.reduce((sum, { votes }) => sum + votes, deviceVotes);
  return {
    localNodeId,
    clusterName: textAt(keys, 'totem.cluster_name') ?? '',
    nodes: nodes.map(({ nodeId, name, votes }) => ({ nodeId, name, votes })),
    ...(witnessIds.length > 0 && { witnessIds }),
    // Votequorum's figure may be too low. It lacks the votes of a quorum device that has not registered, both before the
    // first ring with several nodes and after a reload (measured). `corosync-quorumtool -e` can lower it as well.
    expectedVotes: Math.max(native.highestExpectedVotes, configuredVotes),
    deviceVotes,
    // The defaults are those of votequorum(5).
    ...(deviceVotes > 0 && {
      deviceTimeoutMs: numberAt(keys, 'quorum.device.timeout') ?? 10_000,
      deviceSyncTimeoutMs: numberAt(keys, 'quorum.device.sync_timeout') ?? 30_000,
      deviceIsVoting,
    }),
    tokenMs: numberAt(keys, 'runtime.config.totem.token') ?? 0,
    crypto: cryptoIn(keys),
    consensusMs: numberAt(keys, 'runtime.config.totem.consensus') ?? 0,
    quorumOptions: quorumOptions
      .filter(([name, flag]) => (numberAt(keys, `quorum.${name}`) ?? 0) !== 0 || (native.quorumFlags & flag) !== 0)
      .map(([name]) => name),
    network: { nodes: nodes.map(({ nodeId, addresses }) => ({ nodeId, addresses })), ...keyIn(keys) },
  };
}

/** The positions in the node list may have gaps. */
function nodesIn(keys: Keys) {
  const positions = Object.keys(keys).flatMap((key) => /^nodelist\.node\.(\d+)\.nodeid$/.exec(key)?.[1] ?? []);
  return positions
    .sort((a, b) => Number(a) - Number(b))
    .flatMap((position) => {
      const prefix = `nodelist.node.${position}`;
      const nodeId = numberAt(keys, `${prefix}.nodeid`);
      if (nodeId === undefined) return [];
      const links = Array.from({ length: maxLinks }, (_, link) => textAt(keys, `${prefix}.ring${link}_addr`) ?? '');
      return {
        nodeId,
        name: textAt(keys, `${prefix}.name`) ?? textAt(keys, `${prefix}.ring0_addr`) ?? String(nodeId),
        votes: numberAt(keys, `${prefix}.quorum_votes`) ?? 1,
        isWitness: textAt(keys, `${prefix}.holdfast_role`) === 'witness',
        addresses: links.slice(0, links.findLastIndex((address) => address !== '') + 1),
      };
    });
}

/** The older option secauth is only a default for the newer ones. */
function cryptoIn(keys: Keys): 'none' | 'hash' | 'cipher' {
  const uses = (key: string): boolean => isOn(textAt(keys, key) ?? textAt(keys, 'totem.secauth'));
  if (!uses('totem.crypto_hash')) return 'none';
  return uses('totem.crypto_cipher') ? 'cipher' : 'hash';
}

/** Corosync prefers totem.keyfile to totem.key, and without both it reads the default file (corosync.conf(5)). */
function keyIn(keys: Keys): Pick<ClusterNetwork, 'keyFile' | 'key'> {
  const hasKey = ['crypto_cipher', 'crypto_hash', 'secauth'].some((name) => isOn(textAt(keys, `totem.${name}`)));
  if (!hasKey) return { keyFile: '', key: '' };
  const keyFile = textAt(keys, 'totem.keyfile');
  const key = keyFile === undefined ? (textAt(keys, 'totem.key') ?? '') : '';
  return { keyFile: key === '' ? (keyFile ?? '/etc/corosync/authkey') : '', key };
}

function isOn(value = 'none'): boolean {
  return value !== 'none' && value !== 'off';
}

function textAt(keys: Keys, key: string): string | undefined {
  const value = keys[key];
  return typeof value === 'string' ? value : undefined;
}

function numberAt(keys: Keys, key: string): number | undefined {
  const value = keys[key];
  return typeof value === 'number' ? Math.max(0, value) : undefined;
}
