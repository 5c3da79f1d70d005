/**
 * An agent that is ready to exit, because it was stopped or its node is going down, stays while nodes that run
 * resources need its vote.
 *
 * When several agents exit, each relies only on those that come after it in an order on which they agree. So no two of
 * them rely on each other and both go. A shutdown and a stop have no common order, and neither relies on the other.
 */

import { type Attendance, mayGoDown, type Prospect } from '../../log/usable-votes.js';
import { type Problem, problem } from '../../problem.js';
import type { Heartbeat } from '../../protocol/messages.js';
import { type NodeRecord, provedDead } from '../../state/cluster-state.js';
import { nodeName } from '../../state/electorate.js';
import { list } from '../../text.js';
import { attendanceOf, voteRemedies } from '../attendance.js';
import { type ClusterPart, isLrmBroken, type LocalNode } from '../local-node.js';
import { isHolder, isInView } from '../members.js';
import { stallOf } from '../progress.js';

/** A resource that no node has taken by then will not find one. A failover waits up to 15 s for probes. */
const failoverMs = 20_000;
/**
 * The limit for a wait that prevents no reset. One hung resource must not keep all nodes from shutting down. This is far
 * longer than a resource takes to stop, or the votes to change.
 */
export const longestStayMs = 600_000;

/** A node that has been in no view for this long cannot hand its resources over. It stops them and goes down. */
const aloneMs = 5_000;

export function isAlone({ shutdown }: LocalNode, nowMs: number): boolean {
  return shutdown?.aloneSinceMs != null && nowMs - shutdown.aloneSinceMs >= aloneMs;
}

const disarm = "run 'holdfast disarm' to let their resources keep running unprotected";

/** Returns why this node has to stay up, although it is empty and about to go down; null if it need not. */
export function whyShutdownWaits(node: LocalNode, cluster: ClusterPart, nowMs: number): Problem | null {
  const { log, shutdown } = node;
  const { committed } = log;
  if (shutdown === null || shutdown.prepared || committed.disarm?.phase === 'disarmed') return null;
  const alone = isAlone(node, nowMs);
  if (shutdown.doneSinceMs === null || alone) {
    // The log usually records the release at once.
    const isDue = shutdown.stoppedSinceMs !== null && (alone || nowMs - shutdown.stoppedSinceMs >= aloneMs);
    return isDue || isLrmBroken(node) ? whyUnreleasedWaits(node, cluster) : null;
  }
  const { selfId } = cluster;
  const attendance = attendanceOf(node, cluster);
  const releasedAt = (nodeId: number): number => log.releasedAt.get(nodeId) ?? 0;
  const isLater = (nodeId: number, { bootId, lrm }: Heartbeat): boolean =>
    lrm.leaving && (committed.nodes[nodeId]?.releasedBootId !== bootId || releasedAt(nodeId) > releasedAt(selfId));
  const prospect = mayGoDown(attendance, [selfId], isLater);
  if (prospect.isSafe) return null;
  const stayedMs = nowMs - shutdown.doneSinceMs;
  const areVotesChanging = cluster.electorate.isForced || cluster.electorate.former;
  if (
    areVotesChanging &&
    stayedMs < longestStayMs &&
    mayGoDown({ ...attendance, electorate: cluster.configured }, [selfId]).isSafe
  )
    return problem(
      'this node is delaying its shutdown, because the others need its vote until the vote change is complete',
    );
  // What this node has just released may start on any of them in a moment.
  const isFailingOver =
    stayedMs < failoverMs &&
    Object.values(committed.services).some((each) => each.state === 'recovery' && each.nodeId === selfId);
  const inNeed = othersOf(node, cluster).filter(
    (other) =>
      (isThere(cluster, attendance, other) && needsLease(node, cluster, other)) ||
      (isFailingOver && attendance.members.get(other.nodeId)?.lrm.canRun === true),
  );
  return delayFor(node, cluster, inNeed, prospect);
}

/** The log may never record the release, so only the leases of the others count, and node ids give the order. */
function whyUnreleasedWaits(node: LocalNode, cluster: ClusterPart): Problem | null {
  const { selfId, connected } = cluster;
  const attendance = attendanceOf(node, cluster);
  const isLater = (nodeId: number, { bootId, lrm }: Heartbeat): boolean =>
    lrm.leaving && nodeId > selfId && node.log.committed.nodes[nodeId]?.releasedBootId !== bootId;
  const prospect = mayGoDown(attendance, [selfId], isLater);
  if (!connected || prospect.keepsLeases || !mayGoDown(attendance, [], () => true).keepsLeases) return null;
  const inNeed = othersOf(node, cluster).filter(({ nodeId }) => {
    const lrm = attendance.members.get(nodeId)?.lrm;
    // Broken LRMs stop nothing, and would wait for each other for ever.
    return lrm?.active === true && !(lrm.leaving && (lrm.released || lrm.empty || isLrmBroken(node)));
  });
  return delayFor(node, cluster, inNeed, prospect);
}

function delayFor(
  node: LocalNode,
  cluster: ClusterPart,
  inNeed: readonly NodeRecord[],
  prospect: Prospect,
): Problem | null {
  if (inNeed.length === 0) return null;
  return problem(
    `this node is delaying its shutdown, because ${harmTo(inNeed, cluster, prospect)}`,
    remedyOf(node, cluster, 'shut down the others too'),
  );
}

/** Returns why this agent has to keep running, although an operator has stopped it; null if it need not. */
export function whyStopWaits(node: LocalNode, cluster: ClusterPart): Problem | null {
  const { end, log } = node;
  if (end === null || log.committed.disarm?.phase === 'disarmed') return null;
  const { selfId, heartbeats, links } = cluster;
  const attendance = attendanceOf(node, cluster);
  const isLater = (_: number, { incarnation, lrm }: Heartbeat): boolean =>
    lrm.isEnded === true && !lrm.leaving && end.laterIncarnations?.includes(incarnation) === true;
  const prospect = mayGoDown(attendance, [selfId], isLater);
  if (prospect.isSafe) return null;
  // A minority is no better off with this agent. But a wait that has begun outlasts a restart of the other agent, or of corosync.
  const present = mayGoDown(attendance, [], () => true);
  if (!end.isNeeded && !present.isSafe && present.keepsLeases === prospect.keepsLeases) return null;
  const mayReturn = ({ nodeId, fenceBoundMs }: NodeRecord): boolean =>
    links.sentMs - (heartbeats.heardMs.get(nodeId) ?? Number.NEGATIVE_INFINITY) < fenceBoundMs;
  const inNeed = othersOf(node, cluster).filter(
    (other) => (isThere(cluster, attendance, other) || mayReturn(other)) && needsLease(node, cluster, other),
  );
  if (inNeed.length === 0) return null;
  return problem(
    `this agent is delaying its exit, because ${harmTo(inNeed, cluster, prospect)}`,
    remedyOf(node, cluster, 'stop the other agents too'),
  );
}

/** Without a commit, the cluster cannot be disarmed, and the others cannot leave without a reset. */
function remedyOf(node: LocalNode, cluster: ClusterPart, leaveTogether: string): string {
  const votes = voteRemedies(node, cluster, attendanceOf(node, cluster), cluster.selfId);
  if (stallOf(node, cluster) === null) return [...votes, leaveTogether, `or ${disarm}`].join(', ');
  return [...votes, "see 'holdfast status' for why the cluster cannot commit"].join(', or ');
}

function othersOf({ log }: LocalNode, { selfId }: ClusterPart): NodeRecord[] {
  return Object.values(log.committed.nodes).filter(({ nodeId }) => nodeId !== selfId);
}

function isThere(cluster: ClusterPart, { members, isolated }: Attendance, { nodeId }: NodeRecord): boolean {
  const isRestarting = isInView(cluster, nodeId) && cluster.peers.has(nodeId);
  return members.has(nodeId) || isRestarting || isolated?.has(nodeId) === true;
}

/** True if its watchdog is armed, or is about to be. It stays armed for some seconds after the last resource. */
function needsLease(node: LocalNode, cluster: ClusterPart, { nodeId, bootId, unprotected }: NodeRecord): boolean {
  if (provedDead(node.log.committed, nodeId, bootId)) return false;
  const lrm = cluster.peers.get(nodeId)?.heartbeat?.lrm;
  const staysUnprotected = unprotected && (lrm === undefined || lrm.isEnded === true);
  return lrm?.active === true || (isHolder(node, cluster, nodeId) && !staysUnprotected);
}

function harmTo(inNeed: readonly NodeRecord[], { electorate }: ClusterPart, { keepsLeases }: Prospect): string {
  const names = list(inNeed.map(({ nodeId }) => nodeName(electorate, nodeId)));
  return keepsLeases
    ? `${names} could not commit without it, so nothing would fail over`
    : `${names} would lose quorum without it and be reset`;
}
