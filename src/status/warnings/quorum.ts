/** The warnings about corosync, the quorum and the lease. */

import { isEnforced } from '../../core/fencing/watchdog-control.js';
import { forceQuorum } from '../../core/log/forced-quorum.js';
import { isInquorate } from '../../core/log/membership.js';
import { heartbeatMs } from '../../core/node/heartbeats.js';
import type { ClusterPart } from '../../core/node/local-node.js';
import { memberIds } from '../../core/node/members.js';
import { type Stall, stallOf } from '../../core/node/progress.js';
import { linkReports } from '../../core/node/pulses.js';
import { reportsNoDeviceVote } from '../../core/node/quorum-device/vote.js';
import { type Problem, problem } from '../../core/problem.js';
import { isQuorum, nodeName } from '../../core/state/electorate.js';
import type { ReportInput } from '../input.js';
import { isolationOf, isolationWarning } from '../isolation.js';
import { withMarkedRemedy } from '../remedies.js';
import { logConflicts } from '../replicas.js';
import type { IsolationStatus } from '../report.js';
import { forceObstacle, onlyWitnesses } from '../store.js';
import type { Found } from './found.js';

export const noCluster = problem(
  'this host has no cluster in corosync.conf, so nothing can fail over',
  "run 'holdfast cluster create NAME' on the first node, and 'holdfast cluster join' on the others",
);

export function noClusterWarning({ hasNoCluster }: ReportInput): Problem | null {
  return hasNoCluster ? noCluster : null;
}

export function singleNodeWarning({ otherIds }: ClusterPart, { hasNoCluster }: ReportInput): Problem | null {
  if (hasNoCluster || otherIds.length > 0) return null;
  return problem('there is no other node, so nothing can fail over', "add one with 'holdfast cluster add'");
}

export function notConnected({ connected, hasNoCluster, node: { cluster } }: ReportInput): Problem | null {
  // Without a configuration, starting corosync is no remedy.
  if (connected || hasNoCluster) return null;
  return (cluster?.aside.state ?? 'in') === 'in'
    ? problem('corosync does not answer, so this status may be out of date', 'start corosync, or check its journal')
    : problem(
        'corosync was stopped on this node because of bad links, and will be restarted when they recover',
        'check the network',
      );
}

/** Corosync delivers every message to its sender too, so silence means that it is hung. */
export function deliversNothing(cluster: ClusterPart, { nowMs, connected }: ReportInput): Problem | false {
  const silentMs = nowMs - (cluster.heartbeats.heardMs.get(cluster.selfId) ?? nowMs);
  if (!connected || silentMs < 3 * heartbeatMs) return false;
  const silence = `corosync has delivered nothing for ${Math.round(silentMs / 1_000)} s`;
  const { otherIds, links } = cluster;
  const isHeard = (nodeId: number): boolean => nowMs - (links.heard.get(nodeId)?.atMs ?? 0) < 3 * heartbeatMs;
  // After a network failure, its ring takes a few seconds to form again.
  if (otherIds.length > 0 && !otherIds.some(isHeard)) {
    return problem(
      `${silence}, and no other node is reachable over the network`,
      "check the network, then corosync's journal",
    );
  }
  return problem(`${silence}, so this status may be out of date`, "check corosync's journal");
}

export function deviceVoteWarnings(cluster: ClusterPart): Found[] {
  return memberIds(cluster).flatMap((nodeId) => {
    const node = nodeName(cluster.electorate, nodeId);
    const cause = `${node} cannot reach the quorum device, so it cannot run resources and may delay a failover`;
    return reportsNoDeviceVote(cluster, nodeId) ? { ...problem(cause, 'check corosync-qdevice there'), node } : [];
  });
}

export function leaseWarning({ node, nowMs, keeper }: ReportInput): Problem | null {
  const { cluster } = node;
  if (keeper?.state === 'expired') return problem('the lease has expired, and this node is about to self-fence');
  if (!cluster?.leaseWatch.isRunningOut || !isEnforced(cluster.watchdog) || isolationOf(node, cluster, nowMs))
    return null;
  const leftS = Math.max(0, Math.round((cluster.lease.deadlineMs - nowMs) / 1_000));
  const next = `this node will self-fence in ${leftS} s unless it reaches enough other nodes again`;
  return { ...problem(next, 'check its network'), next };
}

/** Returns null unless no node reaches another over the network. */
export function outageOf({ node, nowMs }: ReportInput): IsolationStatus | null {
  const cutOff = node.cluster && isolationOf(node, node.cluster, nowMs);
  return cutOff?.kind === 'no-network' ? cutOff : null;
}

export function outageWarning(input: ReportInput): Problem | null {
  const outage = outageOf(input);
  return outage && isolationWarning(outage);
}

export function isolatedWarning(cluster: ClusterPart, { node, nowMs }: ReportInput): Problem | null {
  const cutOff = isolationOf(node, cluster, nowMs);
  return cutOff === null || cutOff.kind === 'no-network' ? null : isolationWarning(cutOff);
}

export function noQuorumWarning(cluster: ClusterPart, input: ReportInput): Problem | false | null {
  return isInquorate(input.node.membership) && stallWarning(cluster, input);
}

/** A node without quorum does not know whether the others can commit. One without corosync knows from their pulses. */
export function noCommitWarning(cluster: ClusterPart, input: ReportInput): Problem | false | null {
  if (input.connected) return !isInquorate(input.node.membership) && stallWarning(cluster, input);
  const others = linkReports(cluster, input.nowMs).filter(({ nodeId }) => nodeId !== cluster.selfId);
  const inRing = others.flatMap(({ nodeId, inRing }) => (inRing ? nodeId : []));
  const cause = 'the cluster cannot commit, because corosync runs on too few of the reachable nodes';
  return !isQuorum(cluster.electorate, inRing) && problem(cause, 'start corosync on each node');
}

function stallWarning(cluster: ClusterPart, { node, nowMs, connected }: ReportInput): Problem | null {
  const stall = connected && isolationOf(node, cluster, nowMs) === null ? stallOf(node, cluster) : null;
  if (stall?.cause !== 'no-device-vote') return stall && wordsFor(stall, cluster, nowMs);
  const cause = 'this node has no quorum without the vote of the quorum device';
  return isInquorate(node.membership) ? problem(cause, 'check its network, and corosync-qdevice') : null;
}

/** A cluster that is merely forming has a view by then. */
const unexplainedMs = 30_000;

function wordsFor(stall: Stall, cluster: ClusterPart, nowMs: number): Problem {
  const { progress, replica } = cluster;
  const obstacle = forceObstacle(cluster, nowMs);
  if (stall.cause === 'no-quorum')
    return problem(
      'there is no quorum, so nothing can be committed and this status may be out of date',
      obstacle === onlyWitnesses
        ? obstacle.remedy
        : `bring back the missing nodes, or this node's connection to them${obstacle === null ? `; only if they are powered off for good, ${forceQuorum}` : ''}`,
    );
  if (stall.cause === 'no-view' && logConflicts(cluster, nowMs).length > 0)
    return problem('this node cannot commit while the logs are in conflict');
  // Only the candidate knows why no view starts, and a view that cannot commit gives no cause.
  const isUnexplained = replica.waitingFor === null && progress.stalledMs > unexplainedMs;
  const hint = isUnexplained
    ? (obstacle?.remedy ??
      `see 'holdfast status' on the other nodes, and if nodes or stores are lost for good, ${forceQuorum}`)
    : undefined;
  if (stall.cause === 'no-view' && replica.waitingFor !== null)
    return withMarkedRemedy(`the cluster cannot commit yet: ${replica.waitingFor}`);
  return problem(`the cluster cannot commit${stall.cause === 'no-view' ? ' yet' : ''} (${stall.text})`, hint);
}
