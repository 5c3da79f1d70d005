/** The warnings about single resources. */

import { overdueMs } from '../../core/lrm/queue.js';
import { unseen } from '../../core/lrm/report.js';
import { isWanted } from '../../core/manager/input.js';
import { confirmRemoval } from '../../core/manager/planner/start-gate.js';
import type { ClusterPart, LocalNode } from '../../core/node/local-node.js';
import { memberIds, reportOf } from '../../core/node/members.js';
import { aside, prefixed, problem } from '../../core/problem.js';
import type { Obstacle } from '../../core/protocol/messages.js';
import { nodeName } from '../../core/state/electorate.js';
import { unstoredProblem } from '../../core/state/unstored.js';
import { counted } from '../../core/text.js';
import type { ReportInput } from '../input.js';
import { resourcesIn } from '../listing.js';
import { problemIn } from '../remedies.js';
import type { Found } from './found.js';

export function removalWarnings({ log: { committed } }: LocalNode): Found[] {
  const stuck = resourcesIn(committed).filter(({ removing, stopFailed }) => removing && stopFailed);
  return stuck.map(({ sid, nodeId }) => {
    const text = `${sid} was removed, but may still be running on ${committed.nodes[nodeId ?? 0]?.name}, which cannot stop it`;
    return { ...problem(text, confirmRemoval(sid)), subjects: [sid] };
  });
}

export function unstoredWarnings({ log: { committed } }: LocalNode): Found[] {
  return resourcesIn(committed).flatMap(({ sid, unstored }) => {
    if (unstored === undefined) return [];
    return { ...unstoredProblem(committed, sid, unstored), subjects: [sid] };
  });
}

/** A vanished VM belongs to no node, so the leader speaks for it. */
export function unknownWarnings(cluster: ClusterPart, { node: { log } }: ReportInput): Found[] {
  const { selfId, peers, lrm, replica, electorate } = cluster;
  const warning = (nodeId: number, sid: string, why: string): Found => {
    const cause = `it is unknown whether ${sid} is running${aside(why)}, so it is not restarted`;
    return {
      ...problem(cause, `see 'holdfast explain ${sid}'`, why),
      node: nodeName(electorate, nodeId),
      subjects: [sid],
    };
  };
  const reported = [...new Set([selfId, ...memberIds(cluster)])].flatMap((nodeId) => {
    const all = nodeId === selfId ? unseen(lrm) : (peers.get(nodeId)?.heartbeat?.lrm.unseen ?? []);
    return all.map(({ sid, detail }) => warning(nodeId, sid, detail));
  });
  const vanished = resourcesIn(log.committed).filter((each) => each.hasVanished && isWanted(each));
  return [...reported, ...vanished.map(({ sid, reason }) => warning(replica.view?.leaderId ?? 0, sid, reason))];
}

/** A resource that Holdfast restarts is reported while it is down, which is most of the time. */
export function crashWarnings(cluster: ClusterPart): Found[] {
  return memberIds(cluster).flatMap((nodeId) => {
    const { down = [], crashing = [] } = reportOf(cluster, nodeId)?.lrm ?? {};
    const node = nodeName(cluster.electorate, nodeId);
    return [...down, ...crashing].flatMap(({ sid, crashes = 0, detail }) => {
      const cause = `${sid} has crashed ${crashes} times in a row on ${node}${aside(detail)}`;
      return crashes < 2 ? [] : { ...problem(cause, "see 'holdfast incidents'", detail), node, subjects: [sid] };
    });
  });
}

export function overdueWarnings(cluster: ClusterPart): Found[] {
  return memberIds(cluster).flatMap((nodeId) => {
    const overdue = reportOf(cluster, nodeId)?.lrm.overdue;
    if (overdue === undefined) return [];
    const [what, node] = [counted(overdue, 'monitor is', 'monitors are'), nodeName(cluster.electorate, nodeId)];
    const cause = `${what} more than ${overdueMs / 1_000} s overdue on ${node}, so crashes are detected late`;
    return { ...problem(cause, "raise the option max_workers, or the resources' --monitor-interval"), node };
  });
}

/** Returns the findings of all nodes that do not prevent a start, such as a resource that runs twice or starts at boot. */
export function findingsOfChecks({ peers, electorate }: ClusterPart): Found[] {
  return [...peers.values()].flatMap(({ nodeId, load }) =>
    (load?.obstacles ?? [])
      .filter(({ prevents, concerns, isAboutData }) => !prevents && concerns === undefined && !isAboutData)
      .map((each) => foundOn(nodeName(electorate, nodeId), each)),
  );
}

export function refusalWarnings({ peers, electorate }: ClusterPart): Found[] {
  return [...peers.values()].flatMap(({ nodeId, load }) => {
    const { migrationRefusals = [], obstacles = [] } = load ?? {};
    const own = migrationRefusals.map(({ sid, reason, remedy }) => ({
      ...problem(`${sid}: ${reason}`, remedy),
      subjects: [sid],
    }));
    const incoming = obstacles.filter(({ concerns }) => concerns === 'migration');
    return [...own, ...incoming.map((each) => foundOn(nodeName(electorate, nodeId), each))];
  });
}

function foundOn(node: string, obstacle: Obstacle): Found {
  return { ...prefixed(`${obstacle.sid} on ${node}: `, problemIn(obstacle)), subjects: [obstacle.sid] };
}
