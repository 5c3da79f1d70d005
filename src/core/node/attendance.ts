/** Collects the agents whose votes `mayGoDown` counts (log/usable-votes.ts), and says why a vote is missing. */

import { isTooOld } from '../log/compatibility.js';
import { isLive, silentAfterMs } from '../log/membership.js';
import { type Attendance, canStore, isDeparting, isJoining } from '../log/usable-votes.js';
import { type Problem, problem } from '../problem.js';
import type { Heartbeat } from '../protocol/messages.js';
import { nodeName, votersOf } from '../state/electorate.js';
import { activeReboot, currentNodeId } from '../state/rolling-reboot.js';
import { list } from '../text.js';
import type { ClusterPart, LocalNode } from './local-node.js';

export function attendanceOf({ log }: LocalNode, cluster: ClusterPart): Attendance {
  const { replica, peers, selfId, electorate, disk, links, heartbeats } = cluster;
  // While corosync forms a ring, it delivers nothing. An agent is silent only if this one has been heard meanwhile.
  const deliveredMs = peers.get(selfId)?.heardMs ?? 0;
  const members = new Map<number, Heartbeat>();
  for (const { nodeId, incarnation } of replica.view?.members ?? replica.grantees) {
    const peer = peers.get(nodeId);
    if (peer?.heartbeat?.incarnation !== incarnation || !isLive(peer, selfId, deliveredMs)) continue;
    if (!isTooOld(replica, peers, nodeId)) members.set(nodeId, peer.heartbeat);
  }
  const isolated = new Map<number, number[]>();
  for (const [nodeId, { atMs, pulse }] of disk.slots) {
    if (members.has(nodeId) || atMs === null || links.sentMs - atMs > silentAfterMs) continue;
    // The last pulse of an agent that has exited is about as old as its last heartbeat.
    if (atMs - (heartbeats.heardMs.get(nodeId) ?? 0) <= silentAfterMs) continue;
    const granteeIds = pulse.echoes.map((echo) => echo.nodeId);
    isolated.set(nodeId, granteeIds);
  }
  return { state: log.committed, electorate, members, isolated };
}

/** Returns why the vote of a node in corosync's ring is of no use; null if it counts, or if the node is not in the ring. */
export function whyVoteIsUnusable(
  { membership }: LocalNode,
  { peers }: ClusterPart,
  { members, state, electorate }: Attendance,
  nodeId: number,
): Problem | null {
  if (!membership.quorum?.members.includes(nodeId)) return null;
  const name = nodeName(electorate, nodeId);
  const heartbeat = members.get(nodeId);
  const look = "see 'holdfast status' there";
  if (!peers.has(nodeId)) return problem(`no agent is running on ${name}`, "run 'systemctl start holdfast' there");
  if (heartbeat === undefined) return problem(`the agent of ${name} is not taking part`, look);
  if (isDeparting(state, nodeId, heartbeat)) return problem(`the agent of ${name} is about to exit`, 'bring it back');
  if (heartbeat.isLogHalted) return problem(`the log of ${name} is halted`, look);
  if (isJoining(heartbeat)) return problem(`${name} is still joining`, look);
  return canStore(heartbeat) ? null : problem(`${name} cannot store the log`, look);
}

/** Returns what would bring the missing votes back, one clause for each cause. Empty if none is missing. */
export function voteRemedies(
  node: LocalNode,
  cluster: ClusterPart,
  attendance: Attendance,
  exceptId?: number,
): string[] {
  const all = votersOf(cluster.electorate).filter(({ nodeId, votes }) => votes > 0 && nodeId !== exceptId);
  const run = activeReboot(attendance.state);
  const rebooting = all.find(
    ({ nodeId }) => run?.phase === 'rebooting' && run.pause === null && nodeId === currentNodeId(run),
  );
  const voters = all.filter((each) => each !== rebooting);
  const absent = voters.filter(({ nodeId }) => !node.membership.quorum?.members.includes(nodeId));
  return [
    ...(rebooting === undefined ? [] : [`wait until ${rebooting.name} is back from its reboot`]),
    ...(absent.length > 0 ? [`bring back ${list(absent.map(({ name }) => name))}`] : []),
    ...voters.flatMap(({ nodeId }) => whyVoteIsUnusable(node, cluster, attendance, nodeId)?.text ?? []),
  ];
}
