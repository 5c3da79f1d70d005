/** Checks a change of the cluster options. */

import { type ErrorCode, HoldfastError } from '../../core/errors.js';
import { silentAfterMs } from '../../core/log/membership.js';
import { livesOutside } from '../../core/node/heartbeat-disk/exchange.js';
import { isReleasedArmed } from '../../core/node/heartbeat-disk/grants.js';
import type { ClusterPart, LocalNode } from '../../core/node/local-node.js';
import { isHolder, isInView } from '../../core/node/members.js';
import { textsOf } from '../../core/problem.js';
import { type NodeRecord, provedDead } from '../../core/state/cluster-state.js';
import { nodeName } from '../../core/state/electorate.js';
import { type ClusterOptions, clusterOptions } from '../../core/state/settings.js';
import { list, plural } from '../../core/text.js';
import { boundRisks } from '../../status/fence-bound.js';
import type { RowContext } from '../changes/planned-change.js';
import { eachPart, type Part, partsIn, type Scene } from './scene.js';

export async function reviewOptions(scene: Scene): Promise<void> {
  const { agent } = scene;
  if (agent === undefined) return;
  await eachPart(scene, partsIn(scene, 'options-set'), async (part) => {
    refuseHarmfulOptions({ ...scene, agent }, part.changes);
    await reviewDisk(scene, agent.node, part);
    return optionWarnings({ ...scene, agent }, part.changes);
  });
}

/** Refuses a heartbeat disk that this node or most others cannot use. */
async function reviewDisk(scene: Scene, { cluster }: LocalNode, part: Part<'options-set'>): Promise<void> {
  const { heartbeatDisk: path = '' } = part.changes;
  if (path === '' || path === scene.state.options.heartbeatDisk || cluster === null) return;
  const { clusterName } = cluster.configuration;
  const replies = await scene.hosts.askHosts({ kind: 'heartbeat-disk', path, clusterName });
  // A witness usually has no shared storage.
  const servers = cluster.electorate.nodes.filter(({ nodeId }) => !scene.isWitness(nodeId)).map(({ name }) => name);
  const asked = replies.filter(({ node, sightings }) => sightings !== null && servers.includes(node));
  const failed = asked.flatMap(({ node, sightings }) =>
    (sightings ?? []).map(({ about, problem }) => ({ node, about, problem })),
  );
  const self = nodeName(cluster.electorate, cluster.selfId);
  const first = failed.find(({ node }) => node === self) ?? failed[0];
  if (first === undefined) return;
  const alike = failed.filter(({ problem }) => problem === first.problem).map(({ node }) => node);
  const text = `on ${list(alike)}, the heartbeat disk ${path} ${first.problem}`;
  const code = diskErrors[first.about] ?? 'HF_CONFLICT';
  if (first.node === self || 2 * failed.length >= asked.length) scene.object(part, new HoldfastError(code, text));
  else scene.warn(text);
}

const diskErrors: Readonly<Record<string, ErrorCode>> = { missing: 'HF_NOT_FOUND', unprepared: 'HF_UNPREPARED' };

/**
 * An isolated node cannot learn of another heartbeat disk. It would stay on the old one alone, and lose its lease.
 * @throws HF_CONFLICT
 */
function refuseHarmfulOptions({ agent, state }: RowContext, { heartbeatDisk }: Partial<ClusterOptions>): void {
  const { options } = state;
  if (heartbeatDisk === undefined || heartbeatDisk === options.heartbeatDisk || options.heartbeatDisk === '') return;
  const { node } = agent;
  const { cluster } = node;
  // Without a view, every change is refused, with the better reason.
  if (!cluster?.replica.view) return;
  const needy = Object.values(state.nodes).filter((record) => mayDependOnDisk(node, cluster, record));
  if (needy.length === 0) return;
  const who = `${list(needy.map(({ name }) => name))} ${plural(needy.length, 'is', 'are')}`;
  const why = `the heartbeat disk cannot be changed now, because ${who} unreachable over the network, and may be reset without the present disk`;
  const handOver = options.isolated === 'keep' ? "run 'holdfast options isolated=stop' and " : '';
  const otherwise = needy.some(({ nodeId }) => isHolder(node, cluster, nodeId))
    ? `${handOver}wait until the resources have failed over`
    : `power ${plural(needy.length, 'it', 'them')} off`;
  throw new HoldfastError('HF_CONFLICT', `${why}: repair the network, or ${otherwise}`);
}

/** A node with resources counts even if this one does not hear it on the disk, because others may. */
function mayDependOnDisk(node: LocalNode, cluster: ClusterPart, { nodeId, bootId, unprotected }: NodeRecord): boolean {
  const { links, heartbeats, selfId } = cluster;
  // The view lists a lost node until the next ring forms.
  const heardMs = Math.max(heartbeats.heardMs.get(nodeId) ?? 0, links.heard.get(nodeId)?.atMs ?? 0);
  if (nodeId === selfId || (isInView(cluster, nodeId) && links.sentMs - heardMs <= silentAfterMs)) return false;
  if (isReleasedArmed(node, cluster, nodeId)) return livesOutside(cluster, nodeId, links.sentMs);
  return isHolder(node, cluster, nodeId) && !unprotected && !provedDead(node.log.committed, nodeId, bootId);
}

function optionWarnings({ agent: { node }, state }: RowContext, changes: Partial<ClusterOptions>): string[] {
  const options = { ...state.options, ...changes };
  const affectsBound = (changes.fenceBoundS ?? changes.fenceSilenceS ?? changes.heartbeatDisk) !== undefined;
  const ofBound = affectsBound && node.cluster !== null ? textsOf(boundRisks(node, node.cluster, options)) : [];
  return [...ofBound, ...balancingWarnings(options, changes), ...proxmoxWarnings(node, changes)];
}

/** Proxmox VE carries out the migrations of its guests, with its own settings. */
function proxmoxWarnings({ cluster }: LocalNode, changes: Partial<ClusterOptions>): string[] {
  if (cluster?.heartbeats.report?.proxmox === undefined) return [];
  const settings = [
    ['migrationNetwork', 'migration: network=CIDR'],
    ['migrationTrusted', 'migration: type=insecure'],
    ['migrationMiBPerS', 'bwlimit: migration=KIB_PER_S'],
  ] as const;
  return settings
    .filter(([name]) => changes[name])
    .map(
      ([name, own]) => `${clusterOptions[name].pveName} has no effect on Proxmox VE: set '${own}' in datacenter.cfg`,
    );
}

function balancingWarnings(options: ClusterOptions, changes: Partial<ClusterOptions>): string[] {
  const settings = [
    ['autoRebalance', 'ha-auto-rebalance'],
    ['rebalanceOnStart', 'ha-rebalance-on-start'],
  ] as const;
  return settings
    .filter(([name]) => options[name] && options.scheduler === 'basic' && (changes[name] ?? changes.scheduler))
    .map(([, typed]) => `${typed} has no effect with ha=basic: run 'holdfast options ha=static', or use ha=dynamic`);
}
