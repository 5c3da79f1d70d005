/**
 * Decides for which nodes the heartbeat disk works. Successful writes prove little: a node may write to a copy of the
 * disk, or to a slot that another cluster overwrites. A node is `ok` only if it and the others hear each other through
 * the disk.
 */

import type { DiskHearing, DiskLinks } from '../../core/links/heartbeat-disk.js';
import { isLive } from '../../core/log/membership.js';
import type { ClusterPart, Configuration } from '../../core/node/local-node.js';
import { isWitness } from '../../core/node/members.js';
import type { NodeReport } from '../../core/protocol/messages.js';
import { isQuorum, nodeName } from '../../core/state/electorate.js';
import { list } from '../../core/text.js';
import type { HeartbeatDiskStatus, NodeHeartbeatDisk } from '../report.js';

/** The part of the cluster that knows the reports of all nodes. */
export interface Reporters extends Pick<ClusterPart, 'electorate' | 'peers' | 'selfId'> {
  readonly heartbeats: Pick<ClusterPart['heartbeats'], 'report'>;
  readonly configuration: Pick<Configuration, 'witnessIds'>;
  readonly disk: Pick<DiskLinks, 'slots' | 'hearing'>;
  /** `disk.hearing` is as of the last pulse. */
  readonly links: Pick<ClusterPart['links'], 'sentMs'>;
}

/** A node's state according to its own report. `ok` here only means that nothing is wrong at its end. */
interface Claim extends NodeHeartbeatDisk {
  readonly nodeId: number;
  readonly hearing: DiskHearing | undefined;
}

/** Returns null if no node has a heartbeat disk. */
export function heartbeatDiskStatus(cluster: Reporters): HeartbeatDiskStatus | null {
  const nodeIds = diskUsers(cluster);
  const disks = nodeIds.flatMap((nodeId) => loadOf(cluster, nodeId)?.storage?.pulseDisk ?? []);
  if (disks.length === 0) return null;
  const usualId = mostFrequent(disks.flatMap((disk) => (disk.problem === null ? (disk.id ?? []) : [])));
  const claims = nodeIds.map((nodeId) => claimOf(cluster, nodeId, usualId));
  const nodes = claims.map((claim) => verified(claim, claims));
  const okIds = nodeIds.filter((_, i) => nodes[i]?.state === 'ok');
  return { isReachedByMajority: isQuorum(cluster.electorate, okIds), nodes };
}

/** Returns the nodes that should share the disk. A witness has nothing to keep running, and counts only if it has the disk. */
export function diskUsers(cluster: Reporters): number[] {
  const uses = (nodeId: number): boolean =>
    !isWitness(cluster, nodeId) || loadOf(cluster, nodeId)?.storage?.pulseDisk != null;
  return cluster.electorate.nodes.map(({ nodeId }) => nodeId).filter(uses);
}

/** Returns null if the agent is not heard over the network now. */
export function loadOf({ peers, selfId, heartbeats, links }: Reporters, nodeId: number): NodeReport | null {
  // This node's last report may not have been delivered back to it yet.
  if (nodeId === selfId) return heartbeats.report;
  const peer = peers.get(nodeId);
  return peer !== undefined && isLive(peer, selfId, links.sentMs) ? peer.load : null;
}

/** Returns the most frequent text; the first one in case of a tie. */
function mostFrequent(texts: readonly string[]): string | undefined {
  const countOf = (text: string): number => texts.filter((each) => each === text).length;
  return [...texts].sort((a, b) => countOf(b) - countOf(a))[0];
}

function claimOf(cluster: Reporters, nodeId: number, usualId: string | undefined): Claim {
  const load = loadOf(cluster, nodeId);
  const known = { nodeId, node: nodeName(cluster.electorate, nodeId), hearing: hearingOf(cluster, nodeId) };
  if (load === null && cluster.disk.hearing.heardIds.includes(nodeId)) {
    // Without a network it has no report, but it writes to the disk that this node reads.
    const { path = null, id = null } = cluster.heartbeats.report?.storage?.pulseDisk ?? {};
    return { ...known, state: 'ok', path, id, tookMs: null, problem: null };
  }
  const { path = null, id = null, tookMs = null, problem = null } = load?.storage?.pulseDisk ?? {};
  return {
    ...known,
    state: claimedState(load, usualId),
    ...(load === null && { isUnreachable: true }),
    path,
    id,
    tookMs,
    problem,
  };
}

function claimedState(load: NodeReport | null, usualId: string | undefined): NodeHeartbeatDisk['state'] {
  if (load === null) return 'unknown';
  const pulseDisk = load.storage?.pulseDisk ?? null;
  if (pulseDisk === null) return 'none';
  if (pulseDisk.problem !== null) return 'failed';
  if (pulseDisk.id === null) return 'unknown';
  return pulseDisk.id === usualId ? 'ok' : 'other';
}

/**
 * Returns the nodes that a node hears, from its slot on the disk, which is fresher and needs no network, or else from
 * its report.
 */
function hearingOf(cluster: Reporters, nodeId: number): DiskHearing | undefined {
  const { selfId, disk } = cluster;
  if (nodeId === selfId) return disk.hearing;
  const { heardIds } = disk.hearing;
  const pulse = heardIds.includes(nodeId) ? disk.slots.get(nodeId)?.pulse : undefined;
  return pulse?.hearing ?? loadOf(cluster, nodeId)?.storage?.pulseDisk?.hearing;
}

/**
 * One node that hears nothing must not put the blame on all the others, so a node is faulty only if most of its paths
 * are broken.
 */
function verified(claim: Claim, claims: readonly Claim[]): NodeHeartbeatDisk {
  const { nodeId: _id, hearing: _hearing, ...seen } = claim;
  if (seen.state !== 'ok' || claims.length === 1) return seen;
  const others = claims.filter((other) => other !== claim && other.state === 'ok');
  const broken = others.filter((other) => says('missedIds', claim, other) || says('missedIds', other, claim));
  const working = others.filter((other) => says('heardIds', claim, other) && says('heardIds', other, claim));
  if (broken.length <= working.length) return working.length > 0 ? seen : { ...seen, state: 'unknown' };
  const fault = `accepts writes, but ${seen.node} exchanges no heartbeats through it with ${list(broken.map(({ node }) => node))}`;
  const remedy = 'check that it is the same storage on all nodes and not a copy, and that no other cluster uses it';
  return { ...seen, state: 'failed', problem: `${fault}: ${remedy}` };
}

function says(what: keyof DiskHearing, listener: Claim, speaker: Claim): boolean {
  return listener.hearing?.[what].includes(speaker.nodeId) ?? false;
}
