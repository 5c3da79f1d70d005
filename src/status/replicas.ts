/** The warnings about the agents themselves and their copies of the log: bugs, slow disks, and logs that differ. */

import { forceQuorum } from '../core/log/forced-quorum.js';
import { currentConflicts, describeConflict, isOverruled, overruledHere } from '../core/log/lineage.js';
import { replicaGroups } from '../core/log/resync.js';
import { describeCause } from '../core/node/leads-last.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import { isWitness, reportOf } from '../core/node/members.js';
import { type Problem, problem } from '../core/problem.js';
import { describeBug, reportsOfBugs } from '../core/protocol/bugs.js';
import type { BugReport } from '../core/protocol/messages.js';
import { nodeName } from '../core/state/electorate.js';
import { list } from '../core/text.js';
import type { Found } from './warnings/found.js';

export const reportBug = "attach 'holdfast report' to a bug report";

function bugProblem(name: string, bug: BugReport): Problem {
  const remedies: Readonly<Record<string, string>> = {
    manager: `undo the change that triggers it or run 'holdfast disarm', and ${reportBug}`,
    entry: `if the log stays halted, undo a recent upgrade or ${forceQuorum} to drop that entry, and ${reportBug}`,
  };
  return problem(describeBug(name, bug), Object.hasOwn(remedies, bug.part) ? remedies[bug.part] : reportBug);
}

export function bugWarnings({ bugs, cluster }: LocalNode): Found[] {
  const own = reportsOfBugs(bugs);
  if (cluster === null) return own.map((bug) => ({ ...bugProblem('this node', bug), subjects: [bug.part] }));
  const { configured, peers, selfId } = cluster;
  return configured.nodes.flatMap(({ nodeId, name: node }) => {
    const all = nodeId === selfId ? own : (peers.get(nodeId)?.heartbeat?.bugs ?? []);
    return all.map((bug) => ({ ...bugProblem(node, bug), node, subjects: [node, bug.part] }));
  });
}

export function leadershipWarnings(cluster: ClusterPart): Found[] {
  return cluster.configured.nodes.flatMap(({ nodeId, name: node }) => {
    const found = leadershipWarning(cluster, nodeId);
    return found === null ? [] : { ...found, node };
  });
}

/** Says why the usual leader does not lead, or why one that is failing still does. */
function leadershipWarning(cluster: ClusterPart, nodeId: number): Problem | null {
  const { replica, configured } = cluster;
  const report = reportOf(cluster, nodeId);
  if (report?.cannotDecide === undefined || replica.view === null) return null;
  const { leaderId } = replica.view;
  const [name, cause] = [nodeName(configured, nodeId), describeCause(report.cannotDecide)];
  const hasThrown = report.cannotDecide === 'exceptions';
  if (nodeId !== leaderId) {
    const wouldLead = !isWitness(cluster, nodeId) && (nodeId < leaderId || isWitness(cluster, leaderId));
    if (!report.leadsLast || !wouldLead) return null;
    return problem(
      `${name} leaves the lead to ${nodeName(configured, leaderId)}, because ${cause}`,
      hasThrown ? `${reportBug}, and restart holdfast on ${name} once the cause is removed` : reportBug,
    );
  }
  const isFailing = hasThrown ? report.bugs !== undefined : report.isLogHalted || report.resyncFrom !== undefined;
  if (!isFailing || report.leadsLast) return null;
  return problem(`${name} still leads although ${cause}, because no other node can take over`, reportBug);
}

export function slowDiskWarnings({ peers, configured }: ClusterPart): Found[] {
  return [...peers.values()].flatMap(({ nodeId, heartbeat }) => {
    if (heartbeat?.slowSaveMs === undefined) return [];
    const took = `its last write of the log took ${(heartbeat.slowSaveMs / 1_000).toFixed(1)} s`;
    const node = nodeName(configured, nodeId);
    const cause = `${node} has a slow disk (${took}), which can delay changes and failovers`;
    return { ...problem(cause, 'check the load on the disk of its state directory'), node };
  });
}

/** Foreign, forked and diverged logs. */
export function logConflicts({ replica, peers, configured }: ClusterPart, nowMs: number): Problem[] {
  const namesOf = (nodeIds: readonly number[]): string => list(nodeIds.map((id) => nodeName(configured, id)).sort());
  if (isOverruled(replica)) return [overruledHere];
  const conflicts = currentConflicts(replica, nowMs);
  const problems = conflicts.flatMap((conflict) => {
    const alike = conflicts.filter(
      ({ kind, lineage }) => kind === conflict.kind && lineage.clusterId === conflict.lineage.clusterId,
    );
    return alike[0] === conflict ? describeConflict(replica, conflict, namesOf(alike.map(({ nodeId }) => nodeId))) : [];
  });
  const groups = replicaGroups(replica, peers);
  if (groups.length < 2) return problems;
  const cause = `the replicas have diverged (${groups.map(namesOf).sort().join(' against ')})`;
  return [...problems, problem(cause, 'they are resynchronized once all nodes are online and upgraded')];
}
