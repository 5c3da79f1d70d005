/**
 * Checks whether the cluster could survive the loss of one more node. If not, that loss ends quorum: every node that
 * runs resources is reset, and nothing fails over.
 */

import { isTooOld } from '../log/compatibility.js';
import { forceQuorum } from '../log/forced-quorum.js';
import { isQuorate } from '../log/membership.js';
import { type Problem, problem, textsOf } from '../problem.js';
import { notice } from '../protocol/effects.js';
import type { ClusterState } from '../state/cluster-state.js';
import {
  type Electorate,
  isDeviceQuorum,
  isQuorum,
  nodeName,
  quorumVotes,
  type Voter,
  type Votes,
  votesOf,
} from '../state/electorate.js';
import { mayRun } from '../state/service-states.js';
import { list } from '../text.js';
import type { ClusterPart, LocalNode, Turn } from './local-node.js';
import { memberIds, reportOf } from './members.js';
import type { RiskWatch } from './memory.js';

/** Corosync also counts the vote of a node whose agent is too old to take part (§7). */
function votingNodes({ membership }: LocalNode, { replica, peers }: ClusterPart): number[] {
  return (membership.quorum?.members ?? []).filter((nodeId) => !isTooOld(replica, peers, nodeId));
}

/** Returns each risk with its remedy. Empty if the cluster survives the loss of any node. */
export function risksOf(node: LocalNode, cluster: ClusterPart): Problem[] {
  const { membership } = node;
  const { electorate, configuration } = cluster;
  if (!isQuorate(membership)) return [];
  const stays = whyShutdownWaits(node, cluster);
  if (stays !== null) return [stays];
  const reachableIds = votingNodes(node, cluster);
  if (electorate.isForced) return [forcedRisk(electorate)];
  if (electorate.former) return changeRisks(electorate.former, reachableIds, configuration.deviceIsVoting === true);
  const voters = electorate.nodes.filter(({ votes }) => votes > 0);
  const present = voters.filter(({ nodeId }) => reachableIds.includes(nodeId));
  const isDeviceGone = (electorate.deviceVotes ?? 0) > 0 && configuration.deviceIsVoting === false;
  const deviceVotes = isDeviceGone ? 0 : (electorate.deviceVotes ?? 0);
  const spareVotes = votesOf(electorate, reachableIds) + deviceVotes - quorumVotes(electorate);
  const needed = present.filter(({ votes }) => votes > spareVotes);
  const device = problem(
    'the quorum device is not voting',
    'check corosync-qdevice on the nodes and corosync-qnetd on its host',
  );
  if (needed.length === 0 || voters.length < 2) return isDeviceGone ? [device] : [];
  const absent = voters.filter(({ nodeId }) => !reachableIds.includes(nodeId)).map(({ name }) => name);
  const loss = needed.length === present.length ? 'any node' : needed.map(({ name }) => name).join(' or ');
  const remedy = isDeviceGone
    ? device.text
    : absent.length > 0
      ? `bring back ${list(absent)}`
      : `add a witness, a quorum device or ${voters.length === 2 ? 'a third' : 'another'} node`;
  return [problem(`if ${loss} fails now, the others lose quorum and all resources stop`, remedy)];
}

function forcedRisk({ nodes }: Electorate): Problem {
  const absent = nodes.filter(({ votes }) => votes === 0).map(({ name }) => name);
  if (absent.length === 0)
    return problem('quorum was forced, and the votes in corosync.conf are not back in force yet');
  return problem(
    `quorum was forced without ${list(absent)}, and resources can run twice if a node boots that cannot reach this one`,
    "connect each node before you power it on, or wipe it and run 'holdfast cluster remove' for it",
  );
}

/** While the votes change, the reachable nodes also need a quorum of the former votes. */
function changeRisks(former: Votes, reachableIds: readonly number[], deviceIsVoting: boolean): Problem[] {
  const deviceVotes = deviceIsVoting ? (former.deviceVotes ?? 0) : 0;
  const spareVotes = votesOf(former, reachableIds) + deviceVotes - quorumVotes(former);
  const voters = former.nodes.filter(({ votes }) => votes > 0);
  const absent = voters.filter(({ nodeId }) => !reachableIds.includes(nodeId)).map(({ name }) => name);
  if (spareVotes < 0) {
    return [
      problem(
        `the cluster cannot commit, because the votes were changing when ${list(absent)} was lost`,
        `bring it back, or ${forceQuorum}`,
      ),
    ];
  }
  const needed = voters.filter(({ nodeId, votes }) => votes > spareVotes && reachableIds.includes(nodeId));
  if (needed.length === 0) return [];
  const names = list(needed.map(({ name }) => name));
  return [
    problem(
      `the votes are changing, and until that is complete the cluster cannot commit without ${names}`,
      'wait about a minute',
    ),
  ];
}

/** A resource that no node has taken by then will not find one. A failover waits up to 15 s for probes. */
const failoverMs = 20_000;

/**
 * Returns why this node has to stay up, although it is empty and about to go down; null if it need not. Without its
 * vote, nodes that run resources would lose quorum, and would be reset.
 *
 * When several nodes go down, each relies on those that the log released after it, and on none that it released before.
 * So no two of them rely on each other and both go down.
 */
export function whyShutdownWaits({ log, shutdown }: LocalNode, cluster: ClusterPart): Problem | null {
  const { committed } = log;
  if (shutdown?.doneSinceMs == null || shutdown.prepared || committed.disarm?.phase === 'disarmed') return null;
  const { electorate, peers, selfId } = cluster;
  const others = memberIds(cluster).filter((nodeId) => nodeId !== selfId);
  const isReleased = (nodeId: number): boolean =>
    committed.nodes[nodeId]?.releasedBootId === peers.get(nodeId)?.heartbeat?.bootId;
  const releases = log.record.entries.flatMap(({ command }) =>
    command.type === 'node-released' ? command.nodeId : [],
  );
  const isLater = (nodeId: number): boolean => releases.lastIndexOf(nodeId) > releases.lastIndexOf(selfId);
  const staying = others.filter((nodeId) => !isReleased(nodeId) || isLater(nodeId));
  if (hasQuorum(electorate, staying, cluster.configuration.deviceIsVoting)) return null;
  const services = Object.values(committed.services);
  const holders = new Set(services.map((each) => (mayRun(each.state) ? each.nodeId : null)));
  // What this node has just released may start on any of them in a moment.
  const isFailingOver = services.some((each) => each.state === 'recovery' && each.nodeId === selfId);
  const mayTake = (nodeId: number): boolean =>
    isFailingOver &&
    cluster.heartbeats.last.atMs - (shutdown.doneSinceMs ?? 0) < failoverMs &&
    reportOf(cluster, nodeId)?.lrm.canRun === true;
  const inNeed = others.filter((nodeId) => (holders.has(nodeId) || mayTake(nodeId)) && !isReleased(nodeId));
  if (inNeed.length === 0) return null;
  const absent = electorate.nodes.filter(({ nodeId }) => nodeId !== selfId && !others.includes(nodeId));
  const back = absent.length === 0 ? '' : `bring back ${list(absent.map(({ name }) => name))}, `;
  const names = list(inNeed.map((nodeId) => nodeName(electorate, nodeId)));
  return problem(
    `this node is delaying its shutdown, because ${names} would lose quorum without it and be reset`,
    `${back}shut down the others too, or run 'holdfast disarm' to let their resources keep running unprotected`,
  );
}

/** True if these nodes have a quorum, if need be with the vote of the quorum device. */
function hasQuorum(electorate: Electorate, nodeIds: readonly number[], deviceIsVoting = true): boolean {
  return isQuorum(electorate, nodeIds) || (deviceIsVoting && isDeviceQuorum(electorate, nodeIds));
}

/** The quorum of the other nodes if one is powered off: it survives a further loss, it survives none, or it is lost. */
export type QuorumLeft = 'spare' | 'bare' | 'none';

/** Returns null while this node has no quorum itself, and cannot know. */
export function quorumWithout(node: LocalNode, cluster: ClusterPart, nodeId: number): QuorumLeft | null {
  if (!isQuorate(node.membership)) return null;
  const { electorate, configuration } = cluster;
  const left = votingNodes(node, cluster).filter((each) => each !== nodeId);
  const suffice = (nodeIds: readonly number[]): boolean => hasQuorum(electorate, nodeIds, configuration.deviceIsVoting);
  if (!suffice(left)) return 'none';
  return left.every((lost) => suffice(left.filter((each) => each !== lost))) ? 'spare' : 'bare';
}

/**
 * Returns a warning if the nodes in maintenance cannot all be powered off at the same time; null if they can. `nodeId`
 * is about to enter maintenance.
 */
export function riskOfMaintenance({ nodes, electorate }: ClusterState, nodeId: number): string | null {
  if (electorate === undefined) return null;
  const isPresent = (voter: Voter): boolean => voter.nodeId === nodeId || nodes[voter.nodeId]?.state === 'online';
  const present = electorate.nodes.filter((voter) => isPresent(voter) && voter.votes > 0);
  const idle = present.filter((voter) => voter.nodeId === nodeId || nodes[voter.nodeId]?.maintenance === true);
  const busy = present.filter((voter) => !idle.includes(voter)).map((voter) => voter.nodeId);
  if (busy.length === 0 || hasQuorum(electorate, busy)) return null;
  const names = list(idle.map(({ name }) => name));
  const remedy = "run 'holdfast disarm' before you power off the last of them, or wait until other nodes are back";
  const what = idle.length === 1 ? `${names} is powered off` : `${names} are powered off together`;
  return `if ${what}, the other nodes lose quorum and all resources stop: ${remedy}`;
}

/** A rebooting node, or a reconnecting device, is back before that. */
const lastingMs = 120_000;

/** Logs a risk once it persists, and at once if a shutdown is waiting for it. */
export function logRisks({ node, cluster, nowMs, effects }: Turn): void {
  const risks: RiskWatch = cluster.risks;
  const text = textsOf(risksOf(node, cluster)).join('; ');
  if (text !== risks.text) Object.assign(risks, { text, sinceMs: nowMs });
  const isUrgent = text !== '' && whyShutdownWaits(node, cluster) !== null;
  if (text === risks.logged || (nowMs - risks.sinceMs < lastingMs && !isUrgent)) return;
  risks.logged = text;
  if (text !== '') notice(effects, 'cluster', 'warn', text);
}
